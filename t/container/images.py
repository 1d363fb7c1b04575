#!/usr/bin/python3
"""Loads images into the machines of sandbox.py, which reach no registry.

usage: images.py BUILD-DIRECTORY [NAME:TAG]     loads Magpie's image; the default is magpie:test
"""

import hashlib
import os
import re
import shutil
import sys
import tempfile
from pathlib import Path

sys.dont_write_bytecode = True
sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "lib"))

import sandbox  # noqa: E402
from kube import TOP, read, run  # noqa: E402

MAGPIE = "magpie:test"
USER = "65532:65532"


def load(name, root, **config):
    """Loads an image with the files of root, in the format of "docker save"."""
    with tempfile.TemporaryDirectory() as scratch:
        run("tar", "-cf", "layer", "-C", root, ".", cwd=scratch)
        digest = hashlib.sha256(Path(scratch, "layer").read_bytes()).hexdigest()
        sandbox.write(Path(scratch, "config"), {
            "os": "linux", "architecture": run("dpkg", "--print-architecture").strip(),
            "rootfs": {"type": "layers", "diff_ids": ["sha256:" + digest]},
            "config": {"User": USER, **config}})
        sandbox.write(Path(scratch, "manifest.json"),
                      [{"RepoTags": [name], "Config": "config", "Layers": ["layer"]}])
        run("tar", "-cf", "image", *os.listdir(scratch), cwd=scratch)
        for machine in sandbox.MACHINES:
            run("ctr", "-a", sandbox.runtime_socket(machine), "-n", "k8s.io", "images", "import",
                "image", cwd=scratch)


def load_program(name, program, *arguments):
    """Loads an image that runs a program of this host."""
    path = os.path.abspath(shutil.which(program) or program)
    with tempfile.TemporaryDirectory() as root:
        os.chmod(root, 0o755)
        run("cp", "--parents", "-L", *re.findall(r"\s(/\S+)", run("ldd", path)), root)
        shutil.copy(path, root)
        load(name, root, Entrypoint=["/" + os.path.basename(path), *arguments])


def load_magpie(build, name=MAGPIE):
    """Loads what the last stage of the Containerfile builds, and the image that all pods need."""
    load_program(sandbox.PAUSE_IMAGE, "sleep", "infinity")
    variables = re.findall(r"(?m)^ENV (.*)", read("contrib/container/Containerfile"))[-1].split()
    with tempfile.TemporaryDirectory() as scratch:
        root = scratch + "/root"
        run(TOP + "/contrib/container/rootfs", os.path.abspath(build), root)
        run("chown", USER, root + "/data")
        load(name, root, Entrypoint=["magpied"], Env=variables, Volumes={"/data": {}})


if __name__ == "__main__":
    if len(sys.argv) not in (2, 3) or not sandbox.is_active():
        sys.exit(__doc__)
    load_magpie(*sys.argv[1:])
