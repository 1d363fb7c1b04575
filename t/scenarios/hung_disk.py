#!/usr/bin/python3
"""A node keeps answering while its data directory hangs, and recovers when the directory does.

The directory is a FUSE mount. Its server is suspended, so every call waits, as with NFS.
"""

import contextlib
import os
import pathlib
import shutil
import signal
import subprocess
import sys
import tempfile

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import certs  # noqa: E402
import keyrings  # noqa: E402
import sealed  # noqa: E402
import tap  # noqa: E402
import tenants  # noqa: E402
from cluster import Cluster, Node, poll, states  # noqa: E402
from file_server import FileServer  # noqa: E402
from logins import login  # noqa: E402
from machines import read, records, store  # noqa: E402
from server import Conn, Server, program_exists  # noqa: E402

LARGE = b"v" * 50000


def state(node: Node) -> str:
    """Uses a new connection, which the main thread has to accept."""
    with node.conn() as conn:
        return conn.stats(b"persist")["state"]


def reaches(node: Node, wanted: str) -> None:
    tap.ok(poll(lambda: state(node) == wanted), "the state is " + wanted, node.stderr())


def node_serves_from_memory_and_recovers() -> None:
    """The writes fill the buffers of the log many times."""
    for fsync in "interval=1000", "always":
        with FileServer() as disk:
            options = f"--data-dir={disk.path}", "--fsync=" + fsync, "-m", 64
            node = Node(0, *options)
            values = store(node, records(b"key", 10))
            with disk.hangs():
                values.update(store(node, records(b"large", 600, LARGE)))
                values.update(store(node, {b"key-1": b"second", b"key-2": None}))
                tap.is_(state(node), "failed", "the disk counts as failed")
                tap.ok(read(node, values) == values, "all values are served")
            tap.ok(node.logs("snapshot complete"), "a snapshot closes the gap of the log")
            reaches(node, "ok")
            node.kill()
            with Node(0, *options) as node:
                reaches(node, "ok")
                tap.ok(read(node, values) == values, "a crash afterwards loses nothing")


def hang_under_light_load_is_a_finding_and_leaves_no_gap() -> None:
    with FileServer() as disk, Node(0, f"--data-dir={disk.path}") as node:
        with disk.hangs():
            store(node, records(b"key", 1))
            reaches(node, "failed")
            text = node.ctl("status")[1]
            tap.ok(str(disk.path) in text, "status names the directory", text)
        reaches(node, "ok")
        tap.ok("incomplete" not in node.stderr(), "the log is whole", node.stderr())


def readonly_refuses_writes_until_the_disk_answers() -> None:
    with FileServer() as disk, \
            Node(0, f"--data-dir={disk.path}", "--on-disk-error=readonly") as node:
        values = store(node, records(b"key", 1))
        with disk.hangs():
            reaches(node, "readonly")
            tap.ok(node.once(b"set a 0 0 1\r\nx\r\n").startswith(b"SERVER_ERROR"), "a write fails")
            tap.is_(read(node, values), values, "a read works")
        reaches(node, "ok")
        store(node, values)


def stop_ends_the_node() -> None:
    with FileServer() as disk:
        node = Node(0, f"--data-dir={disk.path}", "--on-disk-error=stop")
        store(node, records(b"key", 1))
        with disk.hangs():
            tap.ok(node.logs("s; stopping (on_disk_error)"), "the node stops", node.stderr())
        tap.is_(node.wait(), os.EX_IOERR, "with the status of a failed disk")


def has_login(node: Node, name: bytes) -> bool:
    return node.once(login(b"pw", name)) == b"STORED\r\n"


def cluster_node_answers_beside_its_files_of_keys_and_logins() -> None:
    """As with "magpiectl init", the key file is in the data directory."""
    with FileServer() as disk, tenants.files() as files:
        (disk.folder / "data-1").mkdir()
        keyrings.new_key("first")
        for index in range(2):
            shutil.copy(keyrings.path("first"), disk.folder / f"data-{index}" / ".keys")
        with Cluster(2, "-v", login=login(b"pw", b"admin"), **files.settings,
                     data_dir=f"{disk.folder}/data-%d",
                     cluster_keys=f"{disk.folder}/data-%d/.keys") as c:
            node = c.node(0)
            with disk.hangs():
                reaches(node, "failed")
                with files.users.open("a") as users:
                    users.write("late:pw\n")
                node.proc.send_signal(signal.SIGHUP)
                tap.ok(poll(lambda: has_login(node, b"late")), "SIGHUP loads other files")
                with c.conn(1) as conn:
                    conn.ask(b"cluster keys install\r\n")
                tap.ok(poll(lambda: len(keyrings.ring(node)) == 2), "the node takes a new key")
                values = store(c.node(1), records(b"key"))
                tap.is_(read(node, values), values, "it serves")
                tap.is_(set(states(c.node(1)).values()), {"alive"}, "and answers pings")
            reaches(node, "ok")
            tap.ok(poll(lambda: len(sealed.keys_in(disk.export / ".keys")) == 2),
                   "the new key is saved")


def waits_for_fuse(node: Node, thread: str = "*") -> bool:
    """thread: its id; that of the main thread is the pid."""
    for path in pathlib.Path(f"/proc/{node.proc.pid}/task").glob(thread + "/wchan"):
        with contextlib.suppress(OSError):
            if path.read_text().startswith(("request_wait_answer", "fuse_")):
                return True
    return False


def sighup_leaves_the_node_answering_if_stat_is_cached() -> None:
    with FileServer(cache_seconds=600) as disk:
        users = disk.path / "users"
        users.write_text("first:pw\n")
        with Node(0, f"--auth-file={users}") as node:
            with disk.hangs():
                node.proc.send_signal(signal.SIGHUP)
                tap.ok(poll(lambda: waits_for_fuse(node)), "a thread waits for the file")
                tap.ok(not waits_for_fuse(node, str(node.proc.pid)), "it is not the main thread")
            tap.ok(has_login(node, b"first"), "the users stay")


def configuration_that_names_a_hanging_file_is_loaded_later() -> None:
    with FileServer() as disk, tempfile.TemporaryDirectory() as folder:
        users, config = pathlib.Path(folder) / "users", pathlib.Path(folder) / "magpie.conf"
        users.write_text("first:pw\n")
        (disk.path / "users").write_text("second:pw\n")
        config.write_text(f"auth_file = {users}\n")
        with Node(0, f"--config={config}") as node:
            with disk.hangs():
                config.write_text(f"auth_file = {disk.path}/users\n")
                tap.ok(poll(lambda: "timed out" in node.stderr()), "the reload fails")
                tap.ok(has_login(node, b"first"), "the node takes connections")
            tap.ok(poll(lambda: has_login(node, b"second")), "it is repeated")


def refresh_certs_fails_while_the_certificate_hangs() -> None:
    ca = certs.Authority()
    with FileServer() as disk:
        issued = ca.issue("server")
        both = shutil.copy(issued.both, disk.path)
        with Server("-Z", "-t", "1", f"--tls-cert={both}") as server, \
                Conn(issued.connect(server.port)) as conn:
            with disk.hangs():
                tap.ok(b"timed out" in conn.ask(b"refresh_certs\r\n"), "the command fails")
                tap.is_(conn.set(b"key", b"value"), b"STORED\r\n", "the worker serves")
            tap.ok(poll(lambda: conn.ask(b"refresh_certs\r\n") == b"OK\r\n"), "it works again")


def stop_does_not_wait_for_an_input_that_hangs() -> None:
    """The configuration shares its file system with the data directory, which works."""
    with FileServer() as disk, tempfile.TemporaryDirectory() as folder:
        users, config = disk.path / "users", pathlib.Path(folder) / "magpie.conf"
        users.write_text("first:pw\n")
        config.write_text(f"auth_file = {users}\ndata_dir = {folder}/data\n")
        node = Node(0, f"--config={config}", "--drain-timeout=0")
        with disk.hangs():
            tap.ok(poll(lambda: waits_for_fuse(node)), "a thread waits for the file")
            tap.is_(node.stop(), 0, "the node stops in order")


def stop_gives_up_a_write_of_the_key_file_that_hangs() -> None:
    with FileServer() as disk:
        keyrings.new_key("alone")
        shutil.copy(keyrings.path("alone"), disk.path / "keys")
        with Cluster(1, cluster_keys=f"{disk.path}/keys") as c, disk.hangs():
            node = c.node(0)
            node.once(b"cluster keys install\r\n")
            tap.ok(poll(lambda: len(keyrings.ring(node)) == 2), "the node takes a new key")
            tap.is_(node.stop(), 0, "it stops")
            tap.ok("cannot save changed keys" in node.stderr(), "and warns", node.stderr())


def tenant_does_not_find_the_directory_in_a_finding() -> None:
    with FileServer() as disk, tenants.files() as files, \
            Node(0, f"--data-dir={disk.path}", *files.options) as node, disk.hangs():
        def findings(name: str) -> str:
            return tenants.User(node, name).say(b"stats findings\r\n").decode()

        tap.ok(poll(lambda: str(disk.path) in findings("admin")), "an operator does")
        text = findings("shop")
        tap.ok("disk_failed" in text and str(disk.path) not in text, "a tenant does not", text)


def can_mount() -> bool:
    """Root in a container may lack the right to mount, or to open the device."""
    if os.geteuid() != 0 or not all(map(shutil.which, ("bindfs", "setpriv", "unshare"))):
        return False
    command = "unshare", "--mount", "sh", "-c", ": <> /dev/fuse"
    return os.path.exists("/dev/fuse") and \
        subprocess.run(command, capture_output=True, check=False).returncode == 0


if __name__ == "__main__":
    program_exists()
    if not can_mount():
        tap.skip_all("a FUSE mount needs root, /dev/fuse and bindfs")
    if not os.environ.get("HAS_OWN_MOUNTS"):
        os.environ["HAS_OWN_MOUNTS"] = "yes"
        # The leak check at exit suspends all threads, and waits for one that hangs in FUSE.
        os.environ["LSAN_OPTIONS"] = "detect_leaks=0"
        os.execvp("unshare", ["unshare", "--mount", sys.executable, *sys.argv])
    tap.run([node_serves_from_memory_and_recovers, readonly_refuses_writes_until_the_disk_answers,
             hang_under_light_load_is_a_finding_and_leaves_no_gap, stop_ends_the_node,
             cluster_node_answers_beside_its_files_of_keys_and_logins,
             sighup_leaves_the_node_answering_if_stat_is_cached,
             configuration_that_names_a_hanging_file_is_loaded_later,
             refresh_certs_fails_while_the_certificate_hangs,
             stop_does_not_wait_for_an_input_that_hangs,
             stop_gives_up_a_write_of_the_key_file_that_hangs,
             tenant_does_not_find_the_directory_in_a_finding])
