#!/usr/bin/python3
"""A lost line auth_file or listen opens nothing, and a lost line join splits no cluster."""

import contextlib
import os
import pathlib
import re
import signal
import socket
import subprocess
import sys
import tempfile

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import tap  # noqa: E402
import web  # noqa: E402
from cluster import Cluster, Node, free_ports, poll  # noqa: E402
from logins import login  # noqa: E402
from netns import private_address  # noqa: E402
from server import DEADLINE, program_exists  # noqa: E402
from setups import NET, Site, edit  # noqa: E402

ROOT = login(b"pw", b"root")
SET = b"set key 0 0 1\r\nx\r\n"


@contextlib.contextmanager
def folder():
    """Yields a new folder with the files users and password."""
    with tempfile.TemporaryDirectory(prefix="magpie-t-") as name:
        top = pathlib.Path(name)
        for file, text in ("users", "root:pw\n"), ("password", "pw"):
            (top / file).write_text(text)
            (top / file).chmod(0o600)
        yield top


def is_shut(server):
    return b"has lost the setting auth_file" in server.once(b"get key\r\n")


def serves(server):
    return server.once(SET) == b"STORED\r\n"


def node_refuses_clients_until_the_line_is_back():
    with folder() as top, Cluster(1, auth_file=top / "users", operators="root", login=ROOT) as c:
        conf, line = top / "conf", f"auth_file = {top}/users\n"
        conf.write_text(line)
        own = {"auth_file": None, "config": conf, "data_dir": top / "data", "http": "127.0.0.1:0"}
        c.add(**own)
        assert poll((top / f"data/.had_logins-{c.client_ports[1]}").exists)
        c.kill(1)
        conf.write_text("#" + line)
        node = c.restart(1, **own)
        node.login = None
        tap.ok(is_shut(node), "it refuses a client at once")
        tap.ok(poll(lambda: "[critical: auth_file_missing]" in c.node(0).ctl(
            "--user", "root", "--password-file", top / "password", "status")[1]),
            "status names the mistake at another node")
        tap.ok(is_shut(node), "it also refuses as a member")
        tap.is_(web.status(node, "GET", "/get/key"), 401, "and in HTTP")
        tap.is_([web.status(node, "GET", path) for path in ("/health", "/health/ready")],
                [503, 503], "it stops a rolling update")
        with c.conn() as conn:
            tap.ok(poll(lambda: all(conn.set(b"k%d" % i, b"x") == b"STORED\r\n"
                                    for i in range(50))), "its keys work through the other node")
        conf.write_text(line)
        node.proc.send_signal(signal.SIGHUP)
        tap.ok(poll(lambda: node.once(ROOT + b"mg k0\r\n") == b"STORED\r\nHD\r\n"),
               "the line needs no restart")
        tap.ok(poll(lambda: web.status(node, "GET", "/health/ready") == 200), "it is ready then")


def each_kind_of_folder_remembers_logins():
    starts = (("operators = root\n", True, "it has never had users"),
              ("operators = root\nauth_file = {}/users\n", False, "it requires logins"),
              ("operators = root\n", None, "it has lost them"),
              ("operators = root\n", None, "a further restart changes nothing"),
              ("operators = root\nrequire_login = no\n", True, "logins are turned off"),
              ("operators = root\n", True, "that is remembered too"),
              ("auth_file = {}/users\n", False, "it requires logins without operators"),
              ("", True, "which end with the line, as in memcached"))
    for variable in "STATE_DIRECTORY", "RUNTIME_DIRECTORY", "TMPDIR", "MAGPIE_DATA_DIR":
        with folder() as top:
            port = free_ports(1)[0]
            (top / "kept").mkdir()
            for text, admits, reason in starts:
                (top / "conf").write_text(text.format(top))
                with Node(0, "-t1", "-p", port, f"--config={top}/conf",
                          env={variable: str(top / "kept")}) as node:
                    tap.ok(is_shut(node) if admits is None else
                           poll(lambda n=node, a=admits: serves(n) == a and not is_shut(n)),
                           f"{variable}: {reason}")


def process_that_never_had_users_serves():
    """As in 0.5.0."""
    absent = f"--join=127.0.0.1:{free_ports(1)[0]}"
    with folder() as top, Cluster(1, auth_file=top / "users", operators="root", login=ROOT) as c:
        for seeds, reason in (absent, "alone"), ("--join=" + c.seeds(None), "beside logins"):
            with Node(-1, seeds, f"--cluster-port={free_ports(1)[0]}", "--operators=root") as node:
                tap.ok(not is_shut(node) and poll(lambda n=node: serves(n)), "a node " + reason)
        with c.gateway("--operators=root", "-l", "0x7f.0.0.1") as remote:  # judging by the text
            tap.ok(not is_shut(remote) and poll(lambda: serves(remote)), "and a gateway")


def new_node_of_init_is_shut_without_the_line():
    with Site() as site:
        assert site.init("N1 N2")[0] == 0
        edit(site.cache / "node/magpie.conf", "auth_file", "#auth_file")
        assert site.install("node", "m", NET + "1")[0] == 0
        tap.ok(is_shut(site.start("m", NET + "1", "--tls=no")), "before it has met any node")


def node_of_init_does_not_start_without_join():
    with Site() as site:
        assert site.init("N1 N2 --plain")[0] == site.install("node", "m", NET + "1")[0] == 0
        conf = site.top / "m/etc/magpie/magpie.conf"
        edit(conf, "\njoin", "\n#join")
        done = subprocess.run([site.magpied, "--config", conf, "-l", NET + "1"],
                              capture_output=True, text=True, timeout=DEADLINE, check=False)
        tap.ok(done.returncode == 64 and "set join" in done.stderr, "it says why", done.stderr)


def standalone_server_with_cluster_keys_is_not_healthy():
    """A folder from the init of 0.5.0 has no line require_join."""
    with Site() as site:
        assert site.init("N1 N2")[0] == site.ctl("install", "cache/operator")[0] == 0
        edit(site.cache / "node/magpie.conf", "\njoin", "\n#join")
        edit(site.cache / "node/magpie.conf", "require_join=yes", "")
        assert site.install("node", "m", NET + "1")[0] == 0
        site.start("m", NET + "1")
        said = site.ctl("status")[1]
        tap.ok("[warning: join_missing]" in said, "status names the mistake", said)


def accepts(address):
    with socket.socket() as probe:
        return probe.connect_ex((address, 11211)) == 0


def expect_no_restart_for_listen(gateway, conf):
    was = conf.read_text()
    conf.write_text(was.replace("#listen", "listen = 127.0.0.1") + "slow_log = 123ms\n")
    gateway.proc.send_signal(signal.SIGHUP)
    assert gateway.logs("slow_log changed"), gateway.stderr()
    tap.ok("needs a restart" not in gateway.stderr(),
           "the restored line needs no restart", gateway.stderr())


def gateway_of_a_team_stays_on_loopback():
    with private_address() as address, Site() as site:
        if not address:
            tap.skip("a gateway on all addresses", "needs root and iproute2")
            return
        assert site.init("N1 --team shop")[0] == site.ctl("install", "cache/operator")[0] == 0
        assert site.install("node", "m", NET + "1")[0] == 0
        site.start("m", NET + "1")

        def is_open_with(machine, line):
            conf = site.top / machine / "etc/magpie/magpied-gateway.conf"
            conf.write_text(re.sub(r"(?m)^#?listen.*", line, conf.read_text()))
            with site.start(machine, None, "-p", 11211, binds=False) as gateway:
                assert poll(lambda: serves(gateway))
                if not accepts(address):
                    assert line[0] != "#" or gateway.logs("the setting listen is missing")
                    if line[0] == "#":
                        expect_no_restart_for_listen(gateway, site.top / machine / conf.name)
                    return False
                said = "(listen = *) has the keys of the tenant shop, without a login"
                tap.ok(gateway.logs(said) and poll(lambda: said in site.ctl("status")[1]),
                       "log and status say what is open", site.ctl("status")[1])
                return True

        assert site.install("gateway-shop", "new")[0] == 0
        tap.ok(not is_open_with("new", "#listen"), "the line is lost before the first start")
        tap.ok(not is_open_with("new", "#listen"), "a further restart changes nothing")
        tap.ok(is_open_with("new", "listen = *"), "the operator can open it")
        edit(site.cache / "gateway-shop/magpied-gateway.conf", "recognizes", "")
        assert site.install("gateway-shop", "old")[0] == 0
        tap.ok(is_open_with("old", "#listen"), "a gateway of 0.5.0 without the line stays open")
        assert not is_open_with("old", "listen = 127.0.0.1")
        tap.ok(not is_open_with("old", "#listen"), "unless it has once had it")


if __name__ == "__main__":
    program_exists()
    tap.run([node_refuses_clients_until_the_line_is_back, each_kind_of_folder_remembers_logins,
             process_that_never_had_users_serves, new_node_of_init_is_shut_without_the_line,
             node_of_init_does_not_start_without_join,
             standalone_server_with_cluster_keys_is_not_healthy,
             gateway_of_a_team_stays_on_loopback])
