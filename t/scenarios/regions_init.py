#!/usr/bin/python3
"""Runs regions from the files of `magpiectl init`, with TLS and the login region."""

import os
import ssl
import sys

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import tap  # noqa: E402
from cluster import AGREE, poll  # noqa: E402
from server import DEADLINE, Conn, Server, program_exists  # noqa: E402
from setups import NET, Site  # noqa: E402

NUMBERS = {"eu": (11, 12, 13), "us": (21, 22, 23), "ap": (31, 32, 33)}  # the first ones run
POOLS = "--sessions s: --locks lock:"
FRONT = NET + "40"  # of ap; only --region puts it into the certificate


class World(Site):
    """Each region has one running node, on a machine of the region's name."""

    def __init__(self):
        super().__init__()
        self.nodes = {}

    def must(self, folder, line):
        code, said = self.init(line, folder)
        assert code == 0, said

    def create(self, name, more=""):
        self.must(name, " ".join(f"N{n}" for n in NUMBERS[name]) + f" {POOLS} {more}")
        conf, seed = self.top / name / "node/magpie.conf", f"{NET}{NUMBERS[name][0]}"
        lines = [f"join = {seed}:{self.port + 10000}" if line.startswith("join") else line
                 for line in conf.read_text().splitlines()]
        conf.write_text("\n".join(lines) + "\n")

    def deploy(self, name):
        """Installs a region's folder. A node that runs is not restarted."""
        host, machine = f"{NET}{NUMBERS[name][0]}", "m-" + name
        code, said = self.install(self.top / name / "node", machine, host)
        assert code == 0, said
        if name in self.nodes:
            self.localize(machine, "magpie.conf")
        else:
            self.nodes[name] = self.start(machine, host)

    def login(self, name, user, server=None, password=None):
        """Returns a connection, or None if the login is refused."""
        server, folder = server or self.nodes[name], self.top / name / "node"
        context = ssl.create_default_context(cafile=folder / "ca.pem")
        conn = Conn(context.wrap_socket(server.socket(), server_hostname=server.host))
        self.enter_context(conn)
        users = dict(line.split(":") for line in (folder / "users").read_text().split())
        reply = conn.set(b"login", f"{user} {password or users[user]}".encode())
        return conn if reply == b"STORED\r\n" else None

    def start_front(self, name):
        """Starts a gateway for the other regions, with the settings that the chart gives it."""
        folder = self.top / name / "node"
        (self.top / "users").write_text("region:" + (folder / "region.password").read_text())
        (self.top / "users").chmod(0o600)
        (self.top / "front.keys").write_text((folder / "cluster.keys").read_text())
        (self.top / "front.keys").chmod(0o600)
        return self.enter_context(Server(
            "-p", self.port, "-t", 1, "--weight=0", "--tenant=region", "--key-prefix=", "--tls=yes",
            f"--join={self.nodes[name].host}:{self.port + 10000}", "--cluster-commands=no",
            f"--auth-file={self.top}/users", f"--cluster-keys={self.top}/front.keys",
            f"--tls-cert={folder}/node.pem", f"--tls-key={folder}/node.key", host=FRONT))


def session_travels(world, key, *names):
    """Writes a session in the first region, and deletes it in the last."""
    admins = [world.login(name, "admin") for name in names]

    def in_sync():
        return all(conn.stats(b"regions").get(other + ":state") == "in_sync"
                   for name, conn in zip(names, admins) for other in names if other != name)

    tap.ok(poll(in_sync, AGREE), f"in sync: {names}", str([c.stats(b"regions") for c in admins]))
    conns = [world.login(name, "default") for name in names]
    tap.is_(conns[0].set(key, b"v"), b"STORED\r\n", "a session is written")
    tap.ok(poll(lambda: all(c.get(key) == b"v" for c in conns), AGREE), "all regions have it")
    tap.is_(conns[-1].ask(b"delete %s\r\n" % key), b"DELETED\r\n", "another region deletes it")
    tap.ok(poll(lambda: all(c.get(key) is None for c in conns), AGREE), "no region has it")


def login_is_limited(conn, where):
    tap.is_(conn.set(b"s:own", b"v"), b"STORED\r\n", f"{where}: region writes a session")
    for line in (b"get lock:1", b"add lock:1 0 0 1\r\nx", b"get page", b"delete page",
                 b"cluster drain", b"config set slow_log 1"):
        tap.is_(conn.ask(line + b"\r\n")[:12], b"CLIENT_ERROR", f"{where}: {line}")


def regions_are_added_and_removed():
    """eu runs before it becomes a region. The others reach ap through a gateway."""
    with World() as w:
        w.create("eu")
        w.deploy("eu")
        w.must("eu", f"--region eu=N11:{w.port}")
        w.create("us", f"--region us=N21:{w.port} --peer eu/peer")
        w.must("eu", "--peer us/peer")
        w.deploy("eu")
        w.deploy("us")
        session_travels(w, b"s:1", "eu", "us")
        login_is_limited(w.login("us", "region"), "a node")

        w.create("ap", f"--region ap=N40:{w.port} --peer eu/peer --peer us/peer")
        for name in "eu", "us":
            w.must(name, "--peer ap/peer")
        for name in NUMBERS:
            w.deploy(name)
        front = w.start_front("ap")
        session_travels(w, b"s:2", "us", "eu", "ap")
        login_is_limited(w.login("ap", "region", front), "a gateway")
        tap.is_(w.login("ap", "admin", front), None, "the gateway has no other login")
        findings = w.login("ap", "admin").stats(b"findings")
        tap.is_([key for key, value in findings.items() if key.endswith(":gateway")
                 and value == "yes"], [], "and causes no finding", str(findings))

        old = (w.top / "eu/node/region.password").read_text().strip()
        for name in "eu", "us":
            for file, gone, new in (("magpie.conf", f"ap={FRONT}:{w.port},", ""),
                                    ("users", old, "another")):
                path = w.top / name / "node" / file
                path.write_text(path.read_text().replace(gone, new))
            w.must(name, "")
            w.deploy(name)
        admins = [w.login(name, "admin") for name in ("eu", "us")]
        tap.ok(poll(lambda: all("ap:state" not in c.stats(b"regions") for c in admins), AGREE)
               and poll(lambda: all(w.login(n, "region") for n in ("eu", "us")), AGREE),
               "ap is removed, and the password is changed")
        tap.is_(w.login("eu", "region", password=old), None, "ap's password is refused")
        session_travels(w, b"s:3", "us", "eu")


def start_teams(world):
    """Starts eu and us with two teams. Returns a connection to each gateway, by region and team."""
    teams = "--team shop --team default --sessions shop=s: --sessions s: --deletes shop"
    world.must("eu", f"N11 {teams} --deletes default --region eu=N11:{world.port}")
    world.must("us", f"N21 {teams} --deletes default --region us=N21:{world.port} --peer eu/peer")
    world.must("eu", "--peer us/peer")
    conns = {}
    for name in "eu", "us":
        world.deploy(name)
        for team in "shop", "default":
            code, said = world.install(world.top / name / f"gateway-{team}", f"{name}-{team}")
            assert code == 0, said
            conns[name, team] = world.enter_context(world.start(f"{name}-{team}").conn())
    for conn in conns.values():
        assert poll(lambda conn=conn: conn.set(b"ready", b"v") == b"STORED\r\n", AGREE)
    return conns


def flush_in_one_region_ends_no_session_in_another():
    """Through the gateway of a team with key_prefix, of one without, and at a node."""
    def sync(name):
        profile = str(w.top / name / "operator/magpiectl.conf")
        code, said = w.ctl("regions", "--wait", int(DEADLINE), MAGPIECTL_PROFILE=profile)
        assert code == 0, said

    with World() as w:
        conns = start_teams(w)
        sync("us")  # after its first flush, us says that it lacks sessions of eu
        for where, team, flusher in (("shop's gateway", "shop", conns["us", "shop"]),
                                     ("default's gateway", "default", conns["us", "default"]),
                                     ("a node", "shop", w.login("us", "admin"))):
            eu, us = conns["eu", team], conns["us", team]
            session, page = b"s:%d" % len(where), b"page%d" % len(where)
            sync("eu")
            for key in session, page:
                eu.set(key, b"v")
            assert poll(lambda us=us, session=session: us.get(session), AGREE)
            tap.is_((us.get(session), flusher.ask(b"flush_all\r\n"), us.get(session)),
                    (b"v", b"OK\r\n", None), f"{where}: a flush ends the session in us")
            sync("eu")
            tap.is_((eu.get(session), eu.get(page)), (b"v", None),
                    f"{where}: eu keeps the session, and loses the page")


if __name__ == "__main__":
    program_exists()
    tap.run([regions_are_added_and_removed, flush_in_one_region_ends_no_session_in_another])
