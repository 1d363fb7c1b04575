#!/usr/bin/python3
"""Tests that the chart's pods start with the server of each release, whatever the image's tag."""

import os
import pathlib
import re
import sys
import tempfile

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import releases  # noqa: E402
import tap  # noqa: E402
from chart import REGION, has, pod_of, render, variables  # noqa: E402
from server import PROGRAM, Server, program_exists  # noqa: E402

# with-zone and wait-for-seeds only run the rest of the command.
VALUES = "image.tag=stable,zones.source=none,redis.enabled=true,persistence.enabled=true"
LOCAL = {"MAGPIE_HTTP": "no", "MAGPIE_RESP_PORT": "0", "MAGPIE_JOIN": None,
         "MAGPIE_HOST": "127.0.0.1", "MAGPIE_CLUSTER": "yes", "MAGPIE_CLUSTER_PORT": "-1"}
LOGIN = b"set auth 0 0 10\r\ndefault pw\r\n"


def start(pod, magpied, top):
    """Runs the command of a pod on loopback, with its files below top."""
    def local(text):
        return re.sub(r"(/etc/magpie|/run/magpie|/data/)", top + r"\1", text)

    for folder in "etc/magpie", "run/magpie", "run/magpie-runtime", "data":
        os.makedirs(os.path.join(top, folder))
    pathlib.Path(top, "etc/magpie/cluster.keys").write_text("A" * 43 + "=\n")
    pathlib.Path(top, "etc/magpie/password").write_text("pw")
    env = {name: local(value or "test").replace("$(POD_NAMESPACE)", "test")
           for name, value in variables(pod).items()}
    env.update(LOCAL, PATH=os.path.dirname(magpied) + ":" + os.environ["PATH"])
    *under, name = [local(word) for word in pod["containers"][0]["command"][1:]]
    return Server(env=env, under=under, program=name)


def each_release_starts_with_the_settings_that_it_has():
    """Operators of 0.5.0 and later must not get lost: other logins would gain all rights."""
    servers = {version: releases.magpied(commit)
               for version, commit in releases.since("0.2.0").items()}
    for has_logins in False, True:
        objects = render(VALUES + f",auth.enabled={has_logins}".lower())
        pod = objects["StatefulSet"]["spec"]["template"]["spec"]
        for version, magpied in {**servers, "this build": PROGRAM}.items():
            with tempfile.TemporaryDirectory(prefix="magpie-t-") as top, \
                    start(pod, magpied, top) as node:
                said = node.once(LOGIN * has_logins + b"stats settings all\r\n").decode()
                is_before_050 = version in ("0.2.0", "0.3.0", "0.4.0")
                tap.is_(("STAT installation test/a-magpie\r" in said,
                         "STAT operators default\r" in said,
                         "ignoring MAGPIE_OPERATORS" in node.stderr()),
                        (version != "0.2.0", has_logins and not is_before_050,
                         has_logins and is_before_050),
                        f"{version} starts with auth.enabled={has_logins}", node.stderr())


def region_starts_with_a_server_that_lacks_region_flush():
    pod = pod_of(render(f"{VALUES},{REGION},regionFlush=true"))
    pod["containers"][0]["env"] = [row for row in pod["containers"][0]["env"]
                                   if row["name"] != "MAGPIE_POOLS_FILE"]
    for magpied, knows in (releases.magpied(releases.RELEASES["0.5.0"]), False), (PROGRAM, True):
        with tempfile.TemporaryDirectory(prefix="magpie-t-") as top, \
                start(pod, magpied, top) as node:
            said = node.once(LOGIN + b"stats settings all\r\n").decode()
            tap.is_(("STAT region eu\r" in said, "STAT region_flush yes\r" in said,
                     "ignoring MAGPIE_REGION_FLUSH" in node.stderr()), (True, knows, not knows),
                    "this build" if knows else "0.5.0", node.stderr())


if __name__ == "__main__":
    program_exists()
    tap.run([each_release_starts_with_the_settings_that_it_has,
             region_starts_with_a_server_that_lacks_region_flush] if has("chart", "helm") else [])
