#!/usr/bin/env python3
"""The scripts of contrib/release publish a signed release, and nothing if it is incomplete.

The registry runs on loopback, with TLS and a login.  Nothing is compiled: small files take the
place of the packages and the images.
"""

import base64
import contextlib
import hashlib
import io
import json
import os
import pathlib
import shutil
import ssl
import subprocess
import sys
import tarfile
import tempfile
import urllib.request

sys.path.insert(0, os.path.join(os.path.dirname(__file__), "..", "lib"))
import pages
import tap
import yaml
from cluster import free_ports
from server import wait_until

TOP = pathlib.Path(pages.TOP).resolve()
PATH = f"{TOP}/build-check/release-tools/bin:{os.environ['PATH']}"
VERSION = subprocess.check_output([TOP / "contrib/version"], text=True).strip()
ARCHITECTURES = ["amd64", "arm64"]
LOGIN = "test:$2b$04$RimhjYpxge7KUy26ncweDuB71iy4XofzYXcm6stfIHNNblLNjf5pm"  # password: test
SOURCES = "COPYING NEWS compose.yaml configure.ac contrib debian"
DOCKER = "application/vnd.docker.distribution.manifest"


def tar_of(files):
    data = io.BytesIO()
    with tarfile.open(fileobj=data, mode="w") as archive:
        for name, content in files.items():
            entry = tarfile.TarInfo(name)
            entry.size = len(content)
            entry.type = tarfile.DIRTYPE if name.endswith("/") else tarfile.REGTYPE
            archive.addfile(entry, io.BytesIO(content))
    return data.getvalue()


def image_of(architecture):
    """Returns a Docker archive with a health check, and with the record of one package."""
    record = (f"Package: libc6\nStatus: install ok installed\nArchitecture: {architecture}\n"
              "Version: 2.36\nDescription: C library\n\n")
    layer = tar_of({
        "etc/os-release": b"ID=debian\nVERSION_ID=12\n",
        "var/lib/dpkg/status.d/": b"",
        "var/lib/dpkg/status.d/libc6": record.encode()})
    config = {"architecture": architecture, "os": "linux",
              "config": {"Healthcheck": {"Test": ["CMD", "true"]}},
              "rootfs": {"type": "layers",
                         "diff_ids": ["sha256:" + hashlib.sha256(layer).hexdigest()]}}
    manifest = [{"Config": "config.json", "Layers": ["layer.tar"], "RepoTags": ["magpie:test"]}]
    return tar_of({"layer.tar": layer, "config.json": json.dumps(config).encode(),
                   "manifest.json": json.dumps(manifest).encode()})


class Release:
    """A tagged checkout with the results of the steps that compile, and the registry's address."""

    def __init__(self, home):
        self.home = home
        self.registry = "127.0.0.1:%d" % free_ports(1)[0]
        self.env = {"PATH": f"{home}/contrib/release:{PATH}", "HOME": str(home),
                    "SSL_CERT_FILE": f"{home}/tls.crt", "COSIGN_PASSWORD": "", "GOMAXPROCS": "1",
                    "version": VERSION, "to": self.registry + "/Some-Owner",
                    "files": f"{home}/build-release/files"}
        self.must(f"""
            tar -C '{TOP}' -c {SOURCES} | tar -x
            git init -q && git config user.name test && git config user.email test@example.org
            git add . && git commit -qm test && git tag -am test v$version
            mkdir -p $files build-release/images
            git archive --prefix=magpie-$version/ -o $files/magpie-$version.tar.gz HEAD
            cosign generate-key-pair
            openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=test \
                -addext subjectAltName=IP:127.0.0.1 -keyout tls.key -out tls.crt""")
        for name in ARCHITECTURES:
            (home / f"build-release/images/{name}.tar").write_bytes(image_of(name))
            for package in ("magpied", "magpie-tools"):
                (home / f"build-release/files/{package}_{VERSION}_{name}.deb").write_text(name)

    def run(self, script):
        return subprocess.run(["sh", "-ec", script], cwd=self.home, env=self.env, text=True,
                              stdin=subprocess.DEVNULL, capture_output=True, timeout=300,
                              check=False)

    def must(self, script):
        done = self.run(script)
        assert done.returncode == 0, done.stdout + done.stderr
        return done.stdout

    def refuses(self, name, script, message):
        done = self.run(script)
        tap.ok(done.returncode != 0 and message in done.stderr, "refused: " + name, done)

    def get(self, path):
        request = urllib.request.Request(f"https://{self.registry}/v2/{path}", headers={
            "Accept": f"{DOCKER}.list.v2+json, {DOCKER}.v2+json",
            "Authorization": "Basic " + base64.b64encode(b"test:test").decode()})
        context = ssl.create_default_context(cafile=self.home / "tls.crt")
        with urllib.request.urlopen(request, context=context, timeout=60) as reply:
            return json.load(reply)


@contextlib.contextmanager
def registry_of(release):
    home = release.home
    (home / "logins").write_text(LOGIN)
    (home / "registry.yml").write_text(yaml.safe_dump({
        "version": "0.1", "storage": {"filesystem": {"rootdirectory": f"{home}/registry"}},
        "auth": {"htpasswd": {"realm": "test", "path": "logins"}},
        "http": {"addr": release.registry, "tls": {"certificate": "tls.crt", "key": "tls.key"}}}))
    log = home / "registry.log"
    with log.open("w") as file, subprocess.Popen(["docker-registry", "serve", "registry.yml"],
                                                 cwd=home, stdout=file, stderr=file) as server:
        try:
            assert wait_until(lambda: "listening on" in log.read_text()), log.read_text()
            release.must(f"echo test | cosign login {release.registry} -u test --password-stdin")
            yield
        finally:
            server.kill()


def faulty_release_is_not_pushed(release):
    release.refuses("the tag of another version", "check-tag v0.0.1", "configure.ac has version")
    release.refuses("an owner without a registry", "chart owner", "REGISTRY/OWNER")
    release.refuses("another owner's chart", "publish $to-2 cosign.key", "the chart names")
    release.refuses("a wrong password", "COSIGN_PASSWORD=x publish $to cosign.key", "decrypt")
    image = "build-release/images/arm64.tar"
    for name, fault, repair, message in (
            ("a commit after the tag", "git commit --allow-empty -m later", "git reset HEAD^",
             "does not have the tag"),
            ("a changed file", "echo >> NEWS", "git checkout NEWS", "not committed"),
            ("a missing image", f"mv {image} aside", f"mv aside {image}", "arm64.tar is missing")):
        release.refuses(name, fault + "; publish $to cosign.key", message)
        release.must(repair)
    tap.is_(release.get("_catalog")["repositories"], [], "the registry is still empty")


def published_chart_names_image_of_both_architectures(release):
    prefix = release.registry + "/some-owner"
    text = release.must(f"helm template oci://{prefix}/charts/magpie --version $version")
    tap.ok(f'image: "{prefix}/magpie:{VERSION}"' in text, "the chart names the image", text)
    entries = release.get("some-owner/magpie/manifests/" + VERSION)["manifests"]
    tap.is_([entry["platform"]["architecture"] for entry in entries], ARCHITECTURES, "platforms")
    for entry in entries:
        manifest = release.get("some-owner/magpie/manifests/" + entry["digest"])
        config = release.get("some-owner/magpie/blobs/" + manifest["config"]["digest"])
        tap.ok("Healthcheck" in config["config"], "the image keeps its health check", config)
        tap.is_({layer["mediaType"] for layer in manifest["layers"]},
                {"application/vnd.docker.image.rootfs.diff.tar.gzip"}, "its layers are compressed")


def commands_of_manual_verify_only_unchanged_files(release):
    def block(word):
        return next(text for text in pages.blocks("doc/install.md", "sh") if word in text)

    setup = (f"cd $files; registry={release.registry}/some-owner\n"
             'signer="--key $HOME/cosign.pub --insecure-ignore-tlog"\n')
    output = release.must(setup + block("verify-blob") + block("cosign verify "))
    tap.is_(output.count(": OK\n"), 8, "all files, the image and the chart are signed", output)
    change = setup + "echo >> magpie-$version.tar.gz\n"
    release.refuses("a changed tarball", change + block("verify-blob"), "did NOT match")
    release.refuses("changed checksums",
                    change + "sha256sum magpie* > SHA256SUMS\n" + block("verify-blob"), "signature")


def notes_have_only_this_version(release):
    notes = release.must("notes $to")
    first = (TOP / "NEWS").read_text().splitlines()[2]
    tap.ok(f"/some-owner/magpie:{VERSION}`" in notes and "\n0.3.0\n" not in notes and
           (first[0].isdigit() or first in notes), "the notes have the first entry of NEWS", notes)


def only_job_after_all_others_may_write():
    workflow = yaml.safe_load((TOP / ".github/workflows/release.yml").read_text())
    publish = workflow["jobs"].pop("publish")
    tap.ok("write" not in str(workflow), "the other jobs only read")
    tap.is_((publish["needs"], publish.get("if")), (["check", "debs", "image"], None),
            "publishing waits for the release check")


def main():
    for tool in ("buildah", "cosign", "docker-registry", "git", "helm", "syft"):
        if not shutil.which(tool, path=PATH):
            tap.skip_all("missing: " + tool)
    tap.guarded(only_job_after_all_others_may_write)
    with tempfile.TemporaryDirectory() as home:
        release = Release(pathlib.Path(home))
        with registry_of(release):
            release.must("chart $to; sbom")
            tap.guarded(faulty_release_is_not_pushed, release)
            release.must("publish $to cosign.key")
            tap.guarded(published_chart_names_image_of_both_architectures, release)
            tap.guarded(commands_of_manual_verify_only_unchanged_files, release)
            tap.guarded(notes_have_only_this_version, release)
    tap.done()


if __name__ == "__main__":
    main()
