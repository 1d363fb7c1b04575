#!/usr/bin/python3
"""This build installs, extends and runs the folders of a release's init, and reads its profile."""

import os
import sys

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import releases  # noqa: E402
import tap  # noqa: E402
from cluster import WAIT, poll  # noqa: E402
from pages import CTL  # noqa: E402
from server import PROGRAM, program_exists, wait_until  # noqa: E402
from setups import FIRST, NET, Site, files  # noqa: E402

OLD = {version: (releases.magpiectl(commit), releases.magpied(commit))
       for version, commit in releases.since("0.5.0").items()}
MEMBERS = {1: "node", 2: "node", 3: "node", 9: "witness"}
TEAMS = "shop", "blog"


def must(result):
    """Returns the output of a magpiectl command. Raises an error if it has failed."""
    assert result[0] == 0, result
    return result[1]


def install(site, members, teams):
    """Installs the folders of these machines, and the operator's."""
    for number, role in members.items():
        must(site.install(role, f"m{number}", f"{NET}{number}"))
    for team in teams:
        must(site.install("gateway-" + team, team))
    must(site.ctl("install", "cache/operator"))


def start(site, number):
    return site.start(f"m{number}", f"{NET}{number}")


def in_sync(site, count, what):
    """Waits until sync-status counts all members, and warns of nothing."""
    wanted = 0, f"in sync: {count} nodes, each key on 3\n"
    found = poll(lambda: site.ctl("sync-status") == wanted)
    tap.ok(found, what, found or site.ctl("sync-status"))


def team_writes(site, team, key):
    """Starts a team's gateway, and stores the team's name. Returns the connection."""
    conn = site.enter_context(site.start(team).conn())
    tap.ok(wait_until(lambda: conn.set(key, team.encode()) == b"STORED\r\n"), f"{team} writes")
    return conn


def lost_lines(before, after):
    """Returns the files that lack one of their earlier lines."""
    return [name for name, text in before.items()
            if set(text.splitlines()) - set(after.get(name, "").splitlines())]


def folders_are_installed_extended_and_run():
    """The release only writes the folders."""
    for version, (magpiectl, _) in OLD.items():
        with Site() as site:
            site.magpiectl = magpiectl
            must(site.init(FIRST))
            site.magpiectl = CTL
            install(site, MEMBERS, TEAMS)
            for number in MEMBERS:
                start(site, number)
            in_sync(site, 4, f"the folders of {version} run")
            shop, blog = (team_writes(site, team, b"k") for team in TEAMS)
            for key, level in ("shop:s:1", "all"), ("shop:lock:1", "quorum"):
                tap.ok(level in must(site.ctl("explain", key)), f"{key} has the level {level}")

            before = files(site.cache)
            must(site.init("N4@west --team wiki"))
            tap.is_([name for name in lost_lines(before, files(site.cache))
                     if not name.endswith("node.pem")], [], "init keeps all but the certificate")
            install(site, {**MEMBERS, 4: "node"}, (*TEAMS, "wiki"))
            for number in MEMBERS:
                site.localize(f"m{number}", "magpie.conf")
            start(site, 4)
            in_sync(site, 5, "a further node joins")
            wiki = team_writes(site, "wiki", b"k")
            tap.is_([conn.get(b"k") for conn in (shop, blog, wiki)], [b"shop", b"blog", b"wiki"],
                    "each team has its own key")


def installed_cluster_is_upgraded():
    """The release also installs and runs the folders. Its records tell which files were edited."""
    for version, programs in OLD.items():
        with Site() as site:
            site.magpiectl, site.magpied = programs
            must(site.init(FIRST))
            install(site, MEMBERS, TEAMS)
            servers = {number: start(site, number) for number in MEMBERS}
            in_sync(site, 4, f"{version} runs")
            shop = team_writes(site, "shop", b"s:1")
            site.magpiectl, site.magpied = CTL, PROGRAM
            for number, server in servers.items():
                tap.is_(server.stop(), 0, f"member {number} stops")
                start(site, number)
                in_sync(site, 4, "it returns, as the release's profile shows")
            tap.is_((shop.get(b"s:1"), team_writes(site, "shop", b"k").get(b"s:1")), (b"shop",) * 2,
                    "the old and a new gateway have the session")
            on_node = {"MAGPIECTL_PROFILE": str(site.top / "m2/etc/magpie/magpiectl.conf")}
            said = must(site.ctl("get", "shop:s:1", **on_node))  # it names the server that it chose
            tap.is_(said.splitlines()[-1], "shop", "a node's profile works")

            installed = site.top / "m1/etc/magpie"
            edited = (installed / "magpie.conf").read_text() + "idle_timeout = 1h\n"
            (installed / "magpie.conf").write_text(edited)
            certificate = (installed / "node.pem").read_text()
            must(site.init("--renew"))
            install(site, MEMBERS, TEAMS)
            tap.ok(certificate != (installed / "node.pem").read_text() ==
                   (site.cache / "node/node.pem").read_text(), "install replaces the certificate")
            tap.is_((installed / "magpie.conf").read_text(), edited, "and keeps an edited one")


def profile_keeps_all_its_names():
    """The node requires a client certificate, and the profile's first server is down."""
    for version, (magpiectl, _) in OLD.items():
        with Site() as site:
            site.magpiectl = magpiectl
            must(site.init("N1 N2"))
            install(site, {2: "node"}, ())
            site.start("m2", f"{NET}2", "--join=", "--tls-verify=2",
                       f"--tls-ca={site.cache}/node/ca.pem")
            with open(site.top / ".config/magpie/magpiectl.conf", "a") as profile:
                profile.write("cert = ../../cache/node/node.pem\nkey = ../../cache/node/node.key\n")
            for name, site.magpiectl in (version, magpiectl), ("this build", CTL):
                code, said = site.ctl("stats")
                tap.ok(code == 0 and "curr_items" in said, f"{name} reaches the node", said)


def region_of_the_release_gets_a_peer():
    """eu has the folders and programs of the release. The regions use TLS and their login."""
    def ctl(name, *words):
        return site.ctl(*words, MAGPIECTL_PROFILE=str(site.top / name / "operator/magpiectl.conf"))

    for version, programs in OLD.items():
        with Site() as site:
            site.magpiectl = programs[0]
            must(site.init(f"N1 --sessions s: --region eu=N1:{site.port}", "eu"))
            site.magpiectl = CTL
            must(site.init(f"N2 --sessions s: --region us=N2:{site.port} --peer eu/peer", "us"))
            must(site.init("--peer us/peer", "eu"))
            for name, number, site.magpied in ("eu", 1, programs[1]), ("us", 2, PROGRAM):
                must(site.install(site.top / name / "node", f"m{number}", f"{NET}{number}"))
                start(site, number)
            for here, there in ("eu", "us"), ("us", "eu"):
                must(ctl(here, "sync-status", "--wait", WAIT))
                must(ctl(here, "regions", "--wait", WAIT))
                for words, wanted in (("set", "s:1", "v"), 0), (("delete", "s:1"), 1):
                    must(ctl(here, *words))
                    must(ctl(there, "regions", "--wait", WAIT))
                    tap.is_(ctl(there, "get", "s:1")[0], wanted,
                            f"beside {version}: a {words[0]} in {here} reaches {there}")


def region_of_the_release_keeps_its_flushes():
    for version, (magpiectl, _) in OLD.items():
        with Site() as site:
            line = "N1 --sessions s: --region eu=N1:1"
            site.magpiectl = magpiectl
            must(site.init(line))
            before = files(site.cache)["node/magpie.conf"]
            site.magpiectl = CTL
            must(site.init(line + " --sessions t:"))
            tap.is_(files(site.cache)["node/magpie.conf"], before, f"{version}: the settings stay")


if __name__ == "__main__":
    program_exists()
    tap.run([folders_are_installed_extended_and_run, installed_cluster_is_upgraded,
             profile_keeps_all_its_names, region_of_the_release_gets_a_peer,
             region_of_the_release_keeps_its_flushes])
