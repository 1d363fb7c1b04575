#!/usr/bin/python3
"""Tests `magpiectl init`, without a server."""

import fcntl
import json
import os
import re
import shutil
import sys

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import tap  # noqa: E402
from server import program_exists  # noqa: E402
from setups import FIRST, NET, PLAIN, Site, edit, files  # noqa: E402

EU = "N1 --sessions s: --region eu=eu.example.com:1"
US = "N2 --sessions s: --region us=[2001:db8::1]:2"


def changed(before, after):
    """Returns the names of the files that are new, gone or different."""
    return sorted(name for name in {*before, *after} if before.get(name) != after.get(name))


def each_role_has_only_its_secrets():
    """Searches all files for each secret."""
    with Site() as site:
        site.init(FIRST)
        made = files(site.cache)
        passwords = dict(line.split(":") for line in made["node/users"].split())
        for name, secret, roles in (
            ("the CA's key", made["ca.key"], {"ca.key"}),
            ("the cluster key", re.search(r"\S{43}=", made["node/cluster.keys"])[0],
             {"node", "witness"}),
            ("the certificate's key", made["node/node.key"], {"node", "witness"}),
            ("the operator's password", passwords["admin"], {"node", "witness", "operator"}),
            ("a team's password", passwords["shop"], {"node"}),
            ("a team's key", made["gateway-shop/tenant.keys"], {"gateway-shop"}),
        ):
            tap.is_({path.split("/")[0] for path in made if secret in made[path]}, roles, name)
        tap.is_({p.stat().st_mode & 0o777 for p in (site.cache, *site.cache.rglob("*"))},
                {0o600, 0o700}, "only the owner reads the folders")
        site.install("node", "m", NET + "3")
        tap.is_({p.name for p in (site.top / "m").rglob("*") if p.is_file()
                 and p.stat().st_mode & 0o077},
                {"ca.pem", "node.pem", "magpie.conf", "magpiectl.conf", "pools"}, "installed modes")
        tap.ok(f"host = {NET}3\nzone = west\n" in files(site.top / "m")["etc/magpie/magpie.conf"],
               "the machine gets its address and zone")


def later_runs_only_add():
    """Each row: the arguments, and the files that they change."""
    with Site() as site:
        site.init(FIRST)
        for name, old, new in (("node/pools", "reserve=15% users=blog\n", "users=blog\n# mine\n"),
                               ("node/magpie.conf", "auto", "8g"),
                               ("node/users", "blog:", "blog:x"),
                               ("node/magpie.conf", "replicas = 3\n", "")):
            (site.cache / name).write_text((site.cache / name).read_text().replace(old, new))
        certs = ["node/node.pem", "witness/node.pem"]
        lists = ["node/machines", "node/magpiectl.conf",
                 "operator/magpiectl.conf", "witness/magpiectl.conf"]
        for line, want in (
            (FIRST, []), ("", []), ("N2@east --team blog", []), ("--renew", certs),
            ("N4@west", certs + lists), ("--sessions shop=a%20b", ["node/pools"]),
            ("--sessions shop=a%20b", []),
            ("--team wiki", ["gateway-wiki/magpied-gateway.conf", "gateway-wiki/tenant.keys",
                             "node/pools", "node/users"]),
        ):
            before = files(site.cache)
            code, said = site.init(line)
            after = files(site.cache)
            tap.is_((code, changed(before, after)), (0, sorted(want)), f"init {line}", said)
            tap.ok(all(after[n].startswith(before[n]) for n in before if n not in certs),
                   "every earlier line stays")
        (site.cache / "node/node.pem").write_text("of another CA")
        tap.is_((site.init("N5@west")[0], site.init("--renew")[0], files(site.cache)[certs[0]]),
                (0, 2, "of another CA"), "so does a certificate that is not from init")


def same_command_completes_an_interrupted_run():
    """Keeps only the files that a run has written up to some point."""
    for line in FIRST, "N1", EU, PLAIN:
        with Site() as site:
            order = re.findall(r"wrote cache/(.*)", site.init(line)[1])
            wrong = []
            for count in range(len(order)):
                for name in order[count:]:
                    (site.cache / name).unlink()
                before = files(site.cache)
                code = site.init(line)[0]
                if (code, changed(before, files(site.cache))) != (0, sorted(order[count:])):
                    wrong.append(order[count])
            tap.is_((len(order) > 10, wrong), (True, []), line)


def bad_input_writes_nothing():
    """Each row: earlier arguments, a file to remove, the arguments, and a part of the error."""
    for earlier, removed, line, want in (
        ("", "", "", "name the nodes"), ("", "", "N1:11211", "--port sets"),
        ("", "", "N256", "expected HOST"), ("", "", "0.0.0.0", "expected HOST"),
        ("", "", "a,b", "expected HOST"), ("", "", "N1@", "zone"), ("", "", "N1@a N2", "all nodes"),
        ("", "", "N1 --witness N2", "needs zones"), ("", "", "N1@a --witness N2@a", "its own"),
        ("", "", "N1 --team ../x", "a name consists"), ("", "", "N1 --team admin", "not admin"),
        ("", "", "N1 N2 --locks l:", "three nodes"), ("", "", "N1 --sessions x=s:", "the teams"),
        ("", "", "N1 --team a --sessions s:", "TEAM=PREFIX"),
        ("", "", "N1 --sessions %", "invalid"), ("", "", "[::1]", "expected HOST"),
        ("", "", "N1 N2 N3 --sessions k --locks k", "invalid"),
        ("", "", "N1 --team region", "not admin or region"), ("", "", "N1 --peer x", "--region"),
        ("", "", "N1 --region eu=h:1", "no pool would travel"), ("", "", "N1 --region eu", "HOST"),
        ("", "", "N1 --region eu=h:", "HOST:PORT"), ("", "", "N1 --region eu=::1:2", "HOST:PORT"),
        ("", "", "N1 --region eu=notls:h:1", "HOST:PORT"), ("", "", "N1 --region =h:1", "a name"),
        ("", "", EU + " --region us=h:1", "expected one"), ("", "", EU + " --deletes x", "teams"),
        (EU, "", "--deletes default.sessions", "another regions="),
        (EU, "", "--region us=h:1", "is the region eu"), (EU, "peer", "", "--region again"),
        (EU, "", "--peer cache/peer", "only the other"), (EU, "", "--peer x", "the file peer"),
        (EU, "", "--peer cache/node/ca.pem", "the file peer"),
        ("N1@a", "", "N1@b", "another zone"), ("N1", "ca.key", "N2", "put it back"),
        ("N1", "node/cluster.keys", "", "put it back"), ("N1", "node/users", "", "put it back"),
        ("N1", "node/node.key", "--renew", "put it back"),
        ("N1", "", "--plain", "has a secure cluster"),
        ("N1", "node/cluster.keys", "--plain", "has a secure cluster"),
        ("", "", "N1 --plain --team a", "needs a secure"), ("N1 --plain", "", EU, "needs a secure"),
        ("N1 --plain", "", "--renew", "needs a secure"),
        ("N1 --plain", "", "--sessions a=s:", "the teams"),
        ("N1 N2", "", "--remove N3", "expected a host"), ("N1", "", "--remove N1", "last node"),
        (FIRST, "", "--remove N3", "three nodes"), (FIRST, "", "--replace N3=N4@third", "its own"),
        ("N1 N2", "", "--replace N3=N4", "OLD=NEW"), ("N1 N2", "", "--replace N3=N2", "OLD=NEW"),
        ("N1", "", "--replace N1", "OLD=NEW"), ("N1", "", "--replace N1=N1", "just install"),
        ("N1", "", "--replace N1=a:1", "expected HOST"),
        (FIRST, "", "--replace N1=N2", "in the cluster already"),
        (FIRST, "", "--remove-team wiki", "the teams"), (FIRST, "", "--remove-team admin", "teams"),
        ("N1", "", "--remove-team default", "last team"),
        (FIRST, "", "--replace-team shop=blog", "taken"),
        (FIRST, "", "--replace-team shop=shop", "taken"),
        (FIRST, "", "--replace-team shop=../x", "a name consists"),
        (FIRST, "", "--replace-team wiki=x", "OLD=NEW"),
        ("N1", "", "--replace-team default=x", "keeps its name"),
    ):
        with Site() as site:
            assert not earlier or site.init(earlier)[0] == 0
            if removed:
                (site.cache / removed).unlink()
            before = files(site.top)
            code, said = site.init(line)
            tap.ok(code == 2 and want in said and files(site.top) == before and
                   site.cache.exists() == bool(earlier), f"{removed} {line}", said)


def regions_exchange_only_their_peer_files():
    """The folder "cache" is eu."""
    with Site() as site:
        site.init("N1 N3 N4 --sessions s: --locks l:")
        for line, folder in ((EU, "cache"), (US + " --peer cache/peer", "us"),
                             ("--peer us/peer", "cache")):
            tap.is_(site.init(line, folder)[0], 0, line)
        made = files(site.top)
        tap.is_(re.findall(r"(\S+) regions=(\w+)", made["cache/node/pools"]),
                [("default.sessions", "writes")], "only the sessions travel")
        tap.ok("regions = us=[2001:db8::1]:2\n" in made["cache/node/magpie.conf"]
               and made["us/node/ca.pem"] in made["cache/node/region-ca.pem"], "eu knows us")
        for secret, want in (
            (made["cache/ca.key"], {"cache/ca.key"}),
            (re.search(r"\S{43}=", made["cache/node/cluster.keys"])[0],
             {"cache/node/cluster.keys"}),
            (made["cache/node/region.password"].strip(),
             {f"{folder}/{name}" for folder in ("cache", "us")
              for name in ("peer", "node/users", "node/region.password")}),
        ):
            tap.is_({path for path in made if secret in made[path]}, want, min(want))
        tap.is_(site.init(EU + " --peer us/peer"), (0, ""), "a second run changes nothing")
        site.init("--region us=us.example.com:3", "us")
        tap.is_(site.init("--peer us/peer"), (0, "wrote cache/node/magpie.conf\n"), "new address")
        for name, old, new in (("pools", " regions=writes", ""), ("magpie.conf", "regions", "#")):
            path = site.cache / "node" / name
            path.write_text(path.read_text().replace(old, new))
        site.init("--sessions t: --deletes default")
        made = files(site.cache)
        tap.is_(re.findall(r"(\S+) regions=(\w+)", made["node/pools"]),
                [("default", "deletes"), ("default.sessions2", "writes")], "an edit stays")
        tap.ok("BEGIN" not in made["node/region-ca.pem"], "a removed region's CA is not trusted")


def new_team_gets_no_pool_that_has_other_users():
    with Site() as site:
        site.init("N1 --team default --team shop=x")
        tap.ok("delete --prefix" in site.init("--remove-team shop")[1],
               "a removal names what stays")
        before = files(site.top)
        code, said = site.init("--team shop=y")
        tap.ok(code == 2 and "has other users" in said and files(site.top) == before,
               "the name is refused", said)


def reused_team_name_needs_a_rotation():
    for removal in "--remove-team blog", "--replace-team blog=new":
        for rotates in False, True:
            with Site() as site:
                site.init("N1 --team shop --team blog")
                tap.ok("keys rotate" in site.init(removal)[1], removal + " says so")
                if rotates:
                    (site.cache / "node/cluster.keys").write_text("stamp 5\n" + "A" * 43 + "=\n")
                code, said = site.init("--team blog=b.")
                tap.is_((code, "keys rotate" in said), (0, not rotates), "so does the reuse", said)


def region_keeps_its_second_password():
    with Site() as site:
        site.init(EU)
        users, password = site.cache / "node/users", site.cache / "node/region.password"
        users.write_text(users.read_text() + "region:second\n")
        password.write_text("second\n")
        site.init("")
        tap.is_(password.read_text(), "second\n", "init keeps a password that the login has")


def only_a_new_region_gets_region_flush():
    """Each row: the first run, the line that the folder has then, the next run, and the result."""
    for reason, first, line, second, want in (
        ("no region", "N1 --sessions s:", "", "", []),
        ("a cluster becomes a region", "N1 --sessions s:", "", EU, ["no"]),
        ("the operator has chosen before", "N1 --sessions s:", "region_flush = yes\n", EU, ["yes"]),
        ("a region without the line, as of 0.5.0", EU, "", EU + " --sessions t:", []),
        ("a region with an edited line", EU, "region_flush = yes\n", EU, ["yes"]),
    ):
        with Site() as site:
            site.init(first)
            conf = site.cache / "node/magpie.conf"
            tap.is_("region_flush = no\n" in conf.read_text(), first == EU, "the first run")
            conf.write_text(conf.read_text().replace("region_flush = no\n", "") + line)
            tap.is_((site.init(second)[0], re.findall(r"region_flush = (.*)", conf.read_text())),
                    (0, want), reason)


def peer_that_does_not_fit_is_refused():
    """Each row: how the peer's folder is made, and a part of the error."""
    with Site() as site:
        site.init(EU)
        shutil.copytree(site.cache, site.top / "0")
        peer = (site.cache / "peer").read_text()
        (site.top / "0/peer").write_text(peer.replace("name = eu", "name = ap"))
        site.init(US + " --peer cache/peer", "us")
        site.init("--peer us/peer")
        for folder, (line, want) in enumerate((
            ("", "do not copy"), (US, "another CA"),
            ("N3 --sessions s: --region ap=h:1", "another password"),
            ("N3 --sessions t: --region ap=h:1", "other pools"),
        )):
            assert not line or site.init(line, folder)[0] == 0
            before = files(site.cache)
            code, said = site.init(f"--peer {folder}/peer")
            tap.ok(code == 2 and want in said and files(site.cache) == before, want, said)


def damaged_file_is_an_error():
    """Init reads each file of the folder node."""
    with Site() as site:
        site.init(FIRST)
        for path in sorted((site.cache / "node").iterdir()):
            text = path.read_text()
            path.write_text("\0")
            tap.is_(site.init("N4@west"),
                    (2, f"magpiectl: cache/node/{path.name} is not a text file\n"), path.name)
            path.write_text("")
            tap.ok(f"{path.name} is empty" in site.init("N4@west")[1], "also an empty one")
            if path.name == "magpie.conf":
                tap.is_(site.install("node", "m", NET + "1")[0], 2, "install starts no open node")
            path.write_text(text)


def second_run_on_a_folder_is_refused():
    """The test holds the lock, as a running init does."""
    with Site() as site:
        site.init("N1")
        before, lock = files(site.top), os.open(site.cache, os.O_RDONLY)
        fcntl.flock(lock, fcntl.LOCK_EX)
        tap.is_((site.init("N2"), files(site.top) == before),
                ((3, "magpiectl: cache: another init is running; try again\n"), True), "locked")
        os.close(lock)
        tap.is_(site.init("N2")[0], 0, "free")


def json_names_the_written_files():
    """Of init and of install."""
    with Site() as site:
        tap.is_(sorted(json.loads(site.init("N1 --json")[1])["files"]), sorted(files(site.top)),
                "init")
        tap.is_(json.loads(site.init("--json")[1]), {"files": []}, "a run without a change")
        tap.is_(json.loads(site.install("gateway-default", "g", "--json")[1])["files"],
                [f"{site.top}/g/var/lib/magpied-gateway/tenant.keys",
                 f"{site.top}/g/etc/magpie/magpied-gateway.conf"], "install")


def files_with_crlf_and_a_bom_mean_the_same():
    """As an editor on Windows saves them."""
    with Site() as site:
        site.init(FIRST)
        site.install("node", "a", NET + "1")
        for name, text in files(site.cache).items():
            (site.cache / name).write_bytes(b"\xef\xbb\xbf" + text.replace("\n", "\r\n").encode())
        tap.is_(site.init(FIRST), (0, ""), "init finds nothing to add")
        tap.is_(site.install("node", "a", NET + "1"), (0, ""), "nor does install")
        for data, want in (("a node".encode("utf-16"), "UTF-16"), (b"#\na nod", "line 2: expected"),
                           (b"a node b c", "line 1: expected"), (b"a,b node", "expected HOST"),
                           (b"a node\na node", "listed already")):
            (site.cache / "node/machines").write_bytes(data)
            code, said = site.init("")
            tap.ok(code == 2 and want in said, want, said)


def rotated_key_reaches_the_other_folders():
    """A key file with a later stamp stands for that of a node after a rotation."""
    with Site() as site:
        site.init(FIRST)
        site.install("node", "m", NET + "1")
        rotated = "stamp 5\n" + "A" * 43 + "=\n"
        (site.top / "m/var/lib/magpie/.cluster.keys").write_text(rotated)
        tap.ok("keys are outdated" in site.install("node", "m", NET + "1")[1], "install warns")
        (site.cache / "node/cluster.keys").write_text(rotated)
        before = files(site.cache)
        tap.is_((site.init("")[0], changed(before, files(site.cache))),
                (0, ["gateway-blog/tenant.keys", "gateway-shop/tenant.keys",
                     "witness/cluster.keys"]), "init derives them again")
        tap.is_(site.install("node", "m", NET + "1"), (0, ""), "the warning is gone")


def respellings(text):
    """Yields other spellings of a configuration, each with its name."""
    for name, pattern, new in (
        ("comments", r"^(\w+ = .*)", r"\1  # was: a = b"),
        ("quotes", r"^(\w+) = (.*)", r'\1 = "\2"'),
        ("hyphens", r"^([a-z]+)_", r"\1-"), ("no blanks", r"^(\w+) = ", r"\1="),
        ("tabs", r"^(\w+) = ", "\t\\1\t=\u00a0"),
        ("other words for yes", r"^(tls|witness) = yes", r"\1 = on"),
        ("an earlier line", r"^(port|region|witness) = ", r"\1 = 1\n\g<0>"),
        ("a default", r"^memory_limit = ", r"witness = no\n\g<0>"),
    ):
        yield name, re.sub(pattern, new, text, flags=re.M)


def spelling_of_a_configuration_changes_nothing():
    """Respells all of them, also the profiles. A run adds sessions and replaces a node."""
    def result():
        said = [site.init("--sessions shop=t: --locks blog=l: --replace N3=N4"),
                site.install("node", "m", NET + "1"), site.install("witness", "w", NET + "9")]
        made = files(site.top)
        for machine in "m", "w":
            shutil.rmtree(site.top / machine, ignore_errors=True)
        counts = {name: [len(re.findall(pattern, text)) for pattern in (
            "data.dir", "replicas", "region.ca", "server\\s*=", NET + "3:", NET + "4:")]
            for name, text in made.items() if name.endswith(".conf")}
        return [code for code, _ in said], sorted(made), made.get("m/etc/magpie/pools"), counts

    with Site() as site:
        site.init(FIRST + " --region eu=h:1")
        first, want = files(site.cache), result()
        tap.is_(want[0], [0, 0, 0], "the control")
        spelled = {path: dict(respellings(text)) for path, text in first.items()
                   if path.endswith(".conf")}
        for name in spelled["node/magpie.conf"]:
            for path, text in first.items():
                (site.cache / path).write_text(spelled[path][name] if path in spelled else text)
            tap.is_(result(), want, name)


def edits_reach_new_files():
    """Each row: a file, its edit, the next run, and what another file then has."""
    gateway = "gateway-wiki/magpied-gateway.conf"
    for name, old, new, line, other, want in (
        ("node/magpie.conf", "port =", "cluster-port = 7\nport =", "--team wiki", gateway, "1:7,"),
        ("node/magpie.conf", "port =", "cluster_name = a\nport =", "--team wiki", gateway, '"a"'),
        ("gateway-shop/magpied-gateway.conf", "= shop:", '= "shop:*"', "--sessions shop=s:",
         "node/pools", "prefix=shop:%2As: "),
        ("node/users", "admin:", "#admin:old\nadmin: #", "--witness N9@b",
         "witness/password", " #"),
        ("node/pools", "default reserve", "default\u00a0near=2s readers=shop reserve",
         "--team a=x", "node/pools",
         "a prefix=x near=2s readers=shop reserve=15% users=a,default\n"),
        ("node/pools", "default\n", "default\ndefault.x prefix=xusers= users=default\n",
         "--team a=x", "node/pools", "prefix=xusers= users=a,default\n"),
    ):
        with Site() as site:
            site.init("N1@a N2@a --team default --team shop")
            edit(site.cache / name, old, new)
            said = site.init(line)[1]
            tap.ok(want in files(site.cache).get(other, ""), repr(new), said)


def line_that_the_daemon_refuses_is_an_error():
    with Site() as site:
        site.init("N1")
        edit(site.cache / "node/magpie.conf", "tls = yes", "tls = perhaps")
        for code, said in site.init("N2"), site.install("node", "m", NET + "1"):
            tap.ok(code == 2 and "magpie.conf: line 7: tls" in said, "it is named", said)


def teams_get_equal_reserves():
    """t/scenarios/init_limits.py goes to the limits."""
    with Site() as site:
        site.init("N1 N2 N3 --team t0 --sessions t0=s:")
        edit(site.cache / "node/pools", "reserve=15%", "reserve=8%")
        said = [site.init(f"--team t{n} --sessions t{n}=s:") for n in range(1, 9)]
        tap.is_([(code, "have shrunk" in text) for code, text in said],
                [(0, False)] + [(0, True)] * 7, "init says when it lowers reserves")
        found = site.reserves()
        tap.is_((found.pop("t0"), set(found.values())), (8, {3.3, 2.2}),
                "the edited reserve stays, and all other teams get the same")
        site.init(" ".join(f"--remove-team t{n}" for n in range(2, 9)))
        tap.is_(site.reserves(), {"t0": 8, "t0.sessions": 10, "t1": 15, "t1.sessions": 10},
                "the reserves grow back")
    with Site() as site:
        site.init("N1")
        edit(site.cache / "node/pools", "15%", "90%")
        tap.ok("leave no room" in site.init("--team more")[1], "edited reserves take all")


def machine_leaves_all_files():
    """Each row: the first run, the second, the host that leaves, and the seeds afterwards."""
    for first, second, gone, seeds in (
        (FIRST, "--replace N1=N4", "N1", "N2 N3 N4"), (PLAIN, "--replace N1=N4", "N1", "N2 N3 N4"),
        (FIRST, "N4@west --remove N2", "N2", "N1 N3 N4"), ("N1", "--replace N1=a", "N1", "a"),
        (FIRST, "--replace N9=N8", "N9", "N1 N2 N3"), (FIRST, "--remove N9", "N9", "N1 N2 N3"),
        ("N1 N11 2001:db8::1", "--remove 2001:db8::1 --remove N1", "2001:db8::1", "N11"),
    ):
        with Site() as site:
            site.init(first)
            code, said = site.init(second)
            made, gone = files(site.cache), gone.replace("N", NET)
            tap.is_((code, [name for name in made if gone in made[name]]), (0, []), second, said)
            joins = {join for text in made.values() for join in re.findall("join = (.*)", text)}
            tap.is_(joins, {",".join(f"{host}:{site.port + 10000}"
                                     for host in seeds.replace("N", NET).split())}, "the seeds")
            tap.is_(site.init(""), (0, ""), "nothing is left to do")
    with Site() as site:
        site.init(FIRST)
        conf = (site.cache / "gateway-shop/magpied-gateway.conf").read_text()
        site.init("--replace N3=N4 --replace N9=N8")
        for role, host, zone in ("node", "4", "west"), ("witness", "8", "third"):
            site.install(role, role, NET + host)
            tap.ok(f"zone = {zone}" in files(site.top)[role + "/etc/magpie/magpie.conf"],
                   f"the new {role} has the zone of the old one")
        (site.cache / "gateway-shop/magpied-gateway.conf").write_text(conf)
        tap.is_(site.init("--replace N3=N4"),
                (0, "wrote cache/gateway-shop/magpied-gateway.conf\n"),
                "the same command completes an interrupted run")
        removed = json.loads(site.init("--remove N8 --json")[1])["removed"]
        tap.ok("cache/witness/node.key" in removed and not (site.cache / "witness").exists(),
               "the last witness takes its folder along")


def team_leaves_and_no_other_gains_its_keys():
    """Each row: the runs, and the pools afterwards."""
    shop = "N1 --team shop --team blog --sessions shop=s:"
    blog, default = "blog prefix=blog: reserve=15% users=blog", "default reserve=15% users=default"
    both = "N1 --team default --team shop"
    for runs, want in (
        ([shop, "--remove-team shop"], [blog]),
        ([both, "--remove-team shop"], [default, "shop prefix=shop:"]),
        ([both, "--remove-team shop", "--team shop"],
         [default, "shop reserve=15% users=shop prefix=shop:"]),
        ([both + "=x", "--remove-team shop"], [default, "shop prefix=x reserve=15% users=default"]),
        ([both + "=x", "--remove-team default", ""], ["shop prefix=x reserve=15% users=shop"]),
        ([shop, "--replace-team shop=new", "--sessions new=t:"],
         ["new prefix=shop: reserve=15% users=new", blog,
          "new.sessions prefix=shop:s: level=all reserve=10% users=new",
          "new.sessions2 prefix=shop:t: level=all reserve=10% users=new"]),
    ):
        with Site() as site:
            said = [site.init(line) for line in runs]
            made = files(site.cache)
            tap.is_(([code for code, _ in said if code], made["node/pools"].splitlines()),
                    ([], want), "; ".join(runs), said)
            teams = set(",".join(re.findall(r"users=(\S+)", made["node/pools"])).split(","))
            tap.is_(({path.name for path in site.cache.glob("gateway-*")},
                     set(re.findall("^(.*):", made["node/users"], re.M))),
                    ({"gateway-" + team for team in teams}, {"admin", *teams}),
                    "folders and logins")


if __name__ == "__main__":
    program_exists()
    tap.run([each_role_has_only_its_secrets, later_runs_only_add,
             same_command_completes_an_interrupted_run, bad_input_writes_nothing,
             damaged_file_is_an_error, second_run_on_a_folder_is_refused,
             json_names_the_written_files, files_with_crlf_and_a_bom_mean_the_same,
             rotated_key_reaches_the_other_folders, regions_exchange_only_their_peer_files,
             reused_team_name_needs_a_rotation,
             region_keeps_its_second_password,
             new_team_gets_no_pool_that_has_other_users, peer_that_does_not_fit_is_refused,
             only_a_new_region_gets_region_flush, spelling_of_a_configuration_changes_nothing,
             edits_reach_new_files, line_that_the_daemon_refuses_is_an_error,
             teams_get_equal_reserves, machine_leaves_all_files,
             team_leaves_and_no_other_gains_its_keys])
