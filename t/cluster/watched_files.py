#!/usr/bin/python3
"""Another program removes, moves or overwrites each file that a running node keeps for itself.

t/system/renewal.py has the operator's files, and t/system/persist.py the log and the snapshots.
"""

import os
import pathlib
import sys
import tempfile

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import tap  # noqa: E402
import tenants  # noqa: E402
from cluster import Cluster, Node  # noqa: E402
from server import program_exists, wait_until  # noqa: E402

OTHER = b"bytes of another program\n"


def remove(path: pathlib.Path) -> None:
    path.unlink()


def move(path: pathlib.Path) -> None:
    path.rename(path.with_name("moved-" + path.name))


def overwrite(path: pathlib.Path) -> None:
    path.write_bytes(OTHER)


def replace(path: pathlib.Path) -> None:
    move(path)
    overwrite(path)


def is_own(path: pathlib.Path) -> bool:
    try:
        return path.read_bytes() not in (b"", OTHER)
    except FileNotFoundError:
        return False


def states_are_written_again() -> None:
    with tenants.files() as files, \
            Cluster(3, data_dir=f"{files.folder}/data-%d", write_level="quorum", replicas=3,
                    **files.settings) as c:
        paths = [files.folder / "data-0" / name for name in ("owner", "facts", "votes", ".logins")]
        c.rest()
        wait_until(lambda: all(map(is_own, paths)))
        for slip in remove, move, overwrite:
            for path in paths:
                slip(path)
            for path in paths:
                tap.ok(wait_until(lambda path=path: is_own(path)), f"{slip.__name__} {path.name}")


def lost_count(node: Node) -> int:
    with node.conn() as conn:
        return int(conn.stats(b"metrics")["file_removed"])


def loss_of_an_open_file_is_reported() -> None:
    for option, slips in (("--data-dir={}", [move, replace]),
                          ("--flash-path={}:16m", [move, replace, remove]),
                          ("--memory-file={}", [move, replace, remove])):
        with tempfile.TemporaryDirectory() as folder:
            path = pathlib.Path(folder) / "file"
            with Node(0, "-m", 8, option.format(path)) as node:
                for slip in slips:
                    node.once(b"version\r\n")
                    slip(path)
                    tap.ok(wait_until(lambda node=node: lost_count(node) > 0),
                           f"{option}: {slip.__name__}")
                    if slip is not remove:
                        path.unlink(missing_ok=True)
                        path.with_name("moved-file").rename(path)
                        tap.ok(wait_until(lambda node=node: lost_count(node) == 0), "it is back")


if __name__ == "__main__":
    program_exists()
    tap.run([states_are_written_again, loss_of_an_open_file_is_reported])
