#!/usr/bin/python3
"""Tests `magpiectl install`, without a server."""

import gzip
import io
import itertools
import os
import pathlib
import re
import shutil
import socket
import subprocess
import sys
import tarfile

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import tap  # noqa: E402
from pages import TOP  # noqa: E402
from server import program_exists  # noqa: E402
from setups import NET, Site, edit, files  # noqa: E402


def install_keeps_what_the_machine_has():
    """It refuses before it writes anything."""
    def refused(want, *words, **more):
        before = files(site.top)
        code, said = site.install(*words, **more)
        tap.ok(code == 2 and want in said and files(site.top) == before, want, said)

    with Site() as site:
        site.init("N1 N2 --team shop --team blog")
        etc, node = site.top / "m/etc/magpie", ("node", "m", NET + "1")
        etc.mkdir(parents=True)
        (etc / "magpie.conf").write_text("listen = 127.0.0.1\nmemory_limit = 8g\n")
        refused("magpie.conf has edits", *node)
        (etc / "magpie.conf").write_text("# the package's\nlisten = 127.0.0.1\n")
        refused("name this node's address", "node", "m")
        refused("name this node's address", "node", "m", NET + "3")
        refused("name a role's folder", "", "m")
        tap.is_((site.install(*node)[0], files(etc)["magpie.conf.old"][:5]), (0, "# the"),
                "the package's file is replaced, and saved")
        for path in etc / "magpie.conf", site.top / "m/var/lib/magpie/.cluster.keys":
            path.write_text(path.read_text() + "# changed here\n")
        (etc / "pools").chmod(0o640)
        site.init("--team wiki --renew")
        tap.is_(sorted(re.findall(r"wrote .*/(.*)", site.install(*node)[1])),
                ["node.pem", "pools", "users"], "edits and keys stay while other files change")
        tap.is_((etc / "pools").stat().st_mode & 0o777, 0o640, "so does a mode")
        site.init("--team news --sessions shop=s:")
        refused("magpie.conf has edits", *node)
        refused("would stop this machine's node", "gateway-shop", "m", "--start")
        site.install("gateway-shop", "g")
        refused("of another team", "gateway-blog", "g")
        shutil.rmtree(site.cache)
        site.init("N1")
        refused("of another cluster", *node)


def node_leaves_memcached_its_memory():
    """The machine has 16,000 MiB."""
    def installed(*processes):
        proc = site.top / "m/proc"
        shutil.rmtree(proc, ignore_errors=True)
        proc.mkdir(parents=True)
        (proc / "meminfo").write_text("MemTotal:       16384000 kB\n")
        for pid, (line, resident_mib) in enumerate(processes):
            (proc / str(pid)).mkdir()
            for name, text in (("comm", line.split()[0] + "\n"),
                               ("cmdline", line.replace(" ", "\0") + "\0"),
                               ("status", f"Name:\tx\nVmRSS:\t {resident_mib * 1024} kB\n")):
                (proc / str(pid) / name).write_text(text)
        assert site.install("node", "m", NET + "1")[0] == 0
        text = (site.top / "m/etc/magpie/magpie.conf").read_text()
        return re.search(r"memory_limit = (\w+)", text)[1]

    with Site() as site:
        site.init("N1")
        for processes, want, why in (
                ([("memcached -m 12000 -p 11211", 5)], "3000m", "memcached will still grow"),
                ([("memcached -m4000", 5), ("memcached --memory-limit=4000", 5)], "6000m", "two"),
                ([("memcached", 8000)], "6000m", "its limit was raised at run time"),
                ([("memcached -m 99999", 5)], "2m", "it leaves nothing"),
                ([("java -m 12000", 8000)], "auto", "memcached has stopped")):
            tap.is_(installed(*processes), want, why)
            tap.is_("memory_max = 16000m" in (site.top / "m/etc/magpie/magpie.conf").read_text(),
                    want != "auto", "room to grow, but no ceiling for auto")
        conf = site.cache / "node/magpie.conf"
        conf.write_text(conf.read_text().replace("= auto", "= 9g"))
        tap.is_(installed(("memcached -m 12000", 5)), "9g", "the operator's number stays")


def files_that_would_stop_the_next_start_are_refused():
    with Site() as site:
        site.init("N1 N2 --team shop --sessions shop=s:")
        node = "node", "m", NET + "1"
        tap.ok("warning" not in site.install(*node)[1], "the files of init are installed")
        before = files(site.top / "m")
        for role, name, old, new, want in (
                ("node", "pools", "level=all", "levle=all", 'unknown option "levle"'),
                ("node", "users", "shop:", "shop ", "users: "),
                ("node", "magpie.conf", "\njoin", "\n#join", "set join"),
                ("node", "magpie.conf", "\ntls_cert", "\n#tls_cert", "would not start"),
                ("gateway-shop", "magpied-gateway.conf", "\njoin", "\n#join", "set join")):
            edit(site.cache / role / name, old, new)
            code, said = site.install(role, *node[1:])
            tap.ok(code == 2 and want in said and files(site.top / "m") == before, name, said)
            edit(site.cache / role / name, new, old)
        edit(site.cache / "node/magpie.conf", "\njoin", "\n#join")
        (site.top / "m/etc/default").mkdir()
        (site.top / "m/etc/default/magpied").write_text(f"MAGPIE_JOIN={NET}2\n")
        tap.is_(site.install(*node)[0], 0, "the unit's variables may complete the settings")
        edit(site.cache / "node/pools", "users=shop", "users=shpo")
        code, said = site.install(*node)
        tap.ok(code == 0 and "unknown user shpo" in said, "a tenant without a login is named", said)
        edit(site.cache / "node/magpie.conf", "/node.pem", "/nod.pem")
        tap.ok("/nod.pem is missing" in site.install(*node)[1], "so is a misspelled path")


def install_reads_tar_and_starts_the_unit():
    """A script stands in for systemctl."""
    def tar(*names):
        return subprocess.run(["tar", "c", *names], cwd=site.top, stdout=subprocess.PIPE,
                              check=True).stdout

    with Site() as site:
        site.init("N1")
        (site.top / "systemctl").write_text('#!/bin/sh\necho "$@" >> calls\n')
        (site.top / "systemctl").chmod(0o755)
        path, host = {"PATH": str(site.top)}, NET + "1"
        site.install("node", "a", host, **path)
        site.install("-", "b", host, "--start", data=tar("cache/node"), **path)
        site.install("-", "g", "--start", data=tar("cache/gateway-default"), **path)
        tap.ok(files(site.top / "a") == files(site.top / "b") != {}, "tar gives the same files")
        tap.is_((site.top / "calls").read_text().splitlines(),
                ["enable magpied", "restart magpied", "disable --now magpied",
                 "enable magpied-gateway", "restart magpied-gateway"], "only --start starts")
        for name, data in {"all roles": tar("cache"), "a part": tar("cache/node")[:3000],
                           "nothing": b"", "no archive": b"7" * 2000}.items():
            tap.is_((site.install("-", "c", host, data=data)[0], (site.top / "c").exists()),
                    (2, False), name)


def own_address_is_found_if_one_machine_has_it():
    """Each row: the nodes, and the one that is this machine."""
    name = socket.gethostname()
    rows = [("N1 127.0.0.1 N2", "127.0.0.1"), ("N1 N2", None)]
    if re.fullmatch(r"[a-z][a-z0-9.-]{0,62}", name):
        rows += [(f"N1 {name}", name), (f"127.0.0.1 {name}", None)]
    wrong = []
    for nodes, own in rows:
        with Site() as site:
            site.init(nodes)
            said = site.install("node", "m")[1]
            conf = files(site.top).get("m/etc/magpie/magpie.conf", "")
            if not (conf.startswith(f"host = {own}\n") if own else "name this node's" in said):
                wrong.append((nodes, said))
    tap.is_(wrong, [], "by an address or the host name")


def archive(site, form, folder, *more):
    """Returns a gateway's files as macOS packs them, after more (header, content) pairs."""
    out = io.BytesIO()
    with tarfile.open(fileobj=out, mode="w", format=form, pax_headers={"comment": "global"}) as tar:
        for info, data in more:
            info.size = len(data)
            tar.addfile(info, io.BytesIO(data))
        for name, text in files(site.cache / "gateway-default").items():
            for path, data in ("._" + name, b"\0\5\26\7"), (name, text.encode()):
                info = tarfile.TarInfo(f"{folder}/{path}")
                info.size, info.pax_headers = len(data), {"SCHILY.xattr.com.apple.x": "a\nb"}
                tar.addfile(info, io.BytesIO(data))
    return out.getvalue()


def each_tar_format_gives_the_same_files():
    """Each format has its own way for a long path."""
    with Site() as site:
        site.init("N1")
        site.install("gateway-default", "want")
        for form in "USTAR", "GNU", "PAX":
            for folder in ".", "../../x", "a" * 60 + "/" + "b" * 60:
                data = archive(site, getattr(tarfile, form + "_FORMAT"), folder)
                said = site.install("-", "got", data=data)[1]
                tap.ok(files(site.top / "got") == files(site.top / "want") != {},
                       f"{form} {folder[:9]}", said)
                shutil.rmtree(site.top / "got", ignore_errors=True)


def bad_archive_is_refused():
    """Each row: what is wrong, the archive, and a part of the error."""
    def after(kind, data=b""):
        info = tarfile.TarInfo("first")
        info.type = kind
        return archive(site, tarfile.USTAR_FORMAT, "g", (info, data))

    with Site() as site:
        site.init("N1")
        good, huge = archive(site, tarfile.USTAR_FORMAT, "g"), tarfile.TarInfo("huge")
        huge.size = 8**11 - 1
        for name, data, want in (
            ("a part of a header", good[:511], "complete"),
            ("a part of a file", good[:514], "complete"),
            ("no end mark", good[:1024], "complete"),
            ("a size beyond the end", huge.tobuf() + good, "complete"),
            ("a changed header", b"X" + good[1:], "damaged"),
            ("gzip", gzip.compress(good, 0), "compressed"),
            ("a link", after(tarfile.SYMTYPE), "tar -h"),
            ("a pax record beyond its header", after(tarfile.XHDTYPE, b"99 path=a\n"), "pax"),
            ("an empty pax record", after(tarfile.XHDTYPE, b"0 path=a\n"), "pax"),
            ("a pax record without a length", after(tarfile.XHDTYPE, b"path"), "pax"),
        ):
            code, said = site.install("-", "m", data=data)
            tap.ok(code == 2 and want in said and not (site.top / "m").exists(), name, said)


def second_attempt_is_told_how_to_go_on():
    """Follows the advice. Each row: the options of the two attempts."""
    def gateway_files():
        return {name: text for name, text in files(site.top / "m").items() if "gateway" in name}

    for first, second in ("", ""), ("--plain", ""), ("", "--plain"):
        with Site() as site:
            roles = ("node", "m", NET + "1"), ("gateway-default", "g"), ("operator", "o")
            site.init("N1 " + first)
            assert not any(site.install(*role)[0] for role in roles)
            assert site.install("gateway-default", "m")[0] == 0
            kept = gateway_files()
            shutil.rmtree(site.cache)
            site.init("N1 " + second)
            for role in roles[:: 2 if first else 1]:  # a plain gateway has nothing to lose
                before = files(site.top)
                code, said = site.install(*role)
                tap.ok(code == 2 and files(site.top) == before and "install again" in said,
                       f"{role[0]}, {first or 'secure'} to {second or 'secure'}: refused", said)
                advice = re.search(r"systemctl stop magpied; (.*)|(\S+) is of another", said)
                command = advice[1] or "rm -r " + advice[2]
                assert all(w.startswith(str(site.top)) for w in command.split() if "/" in w)
                subprocess.run(command, shell=True, check=True)
                tap.is_(gateway_files(), kept, "it leaves the gateway on the node's machine")
                tap.is_(site.install(*role)[0], 0, "the advice works")


def only_a_later_rotation_replaces_a_key():
    """Each row: the stamp of the machine's file, and whether the folder's stamp 5 replaces it."""
    with Site() as site:
        site.init("N1")
        (site.cache / "node/cluster.keys").write_text("stamp 5\n" + "A" * 43 + "=\n")
        site.init("")
        for role, target in ((("gateway-default", "g"), "g/var/lib/magpied-gateway/tenant.keys"),
                             (("node", "m", NET + "1"), "m/var/lib/magpie/.cluster.keys")):
            site.install(*role)
            offered = (site.top / target).read_text()
            for stamp, replaces in (1, True), (6, False), (0, False):
                own = re.sub(r"\S{43}=", "B" * 42 + "A=", offered)
                own = own.replace("stamp 5", f"stamp {stamp}")
                (site.top / target).write_text(own)
                code, said = site.install(*role)
                tap.is_((code, (site.top / target).read_text(), "kept" in said),
                        (0, offered if replaces else own, not replaces), f"{role[0]}: {stamp}")


def gateway_refuses_another_cluster_after_a_rotation_in_either():
    """The second cluster may have the addresses of the first."""
    for stamps, second in itertools.product(((5, 6), (6, 5)), ("N2", "N1")):
        with Site() as site:
            for node, stamp, letter in zip(("N1", second), stamps, "AB"):
                shutil.rmtree(site.cache, ignore_errors=True)
                site.init(node)
                (site.cache / "node/cluster.keys").write_text(f"stamp {stamp}\n{letter * 42}A=\n")
                site.init("")
                before = files(site.top)
                code, said = site.install("gateway-default", "g")
            tap.ok(code == 2 and "another cluster" in said and files(site.top) == before,
                   f"stamps {stamps}, {second}", said)


def failed_start_gives_the_reason_and_disables_the_unit():
    """Scripts stand in for systemd. Its status speaks if the journal has nothing."""
    systemctl = 'echo "$@" >> calls; [ $1 != status ] || echo exited with 71; [ $1 != restart ]'
    with Site() as site:
        site.init("N1")
        for role, unit, journal, want in (
            (("node", "m", NET + "1"), "magpied", "echo port in use", "port in use"),
            (("gateway-default", "g"), "magpied-gateway", "", "exited with 71"),
        ):
            for name, script in ("journalctl", journal), ("systemctl", systemctl):
                (site.top / name).write_text(f"#!/bin/sh\n{script}\n")
                (site.top / name).chmod(0o755)
            code, said = site.install(*role, "--start", PATH=f"{site.top}:/usr/bin:/bin")
            tap.ok(code == 3 and want in said and "is now disabled" in said, want, said)
            tap.is_((site.top / "calls").read_text().splitlines()[-1], "disable --now " + unit,
                    unit)


def start_ends_if_the_other_nodes_have_another_key():
    """The script stands in for a systemd that waits without end."""
    with Site() as site:
        site.init("N1")
        (site.top / "systemctl").write_text(
            '#!/bin/sh\necho "$@" >> calls\ncase $1 in restart) exec sleep 100 ;;\n'
            "show) echo waiting: no cluster key in common ;; esac\n")
        (site.top / "journalctl").write_text("#!/bin/sh\n")
        for name in "systemctl", "journalctl":
            (site.top / name).chmod(0o755)
        code, said = site.install("node", "m", NET + "1", "--start",
                                  PATH=f"{site.top}:/usr/bin:/bin")
        tap.ok(code == 3 and "another cluster key" in said and said.endswith("with --start\n"),
               "it gives the reason", said)
        tap.is_((site.top / "calls").read_text().splitlines()[-1], "disable --now magpied",
                "nothing stays enabled")


def unchanged_gateway_is_told_about_rotations():
    with Site() as site:
        site.init("N1")
        said = [site.install("gateway-default", "g") for _ in range(2)]
        tap.is_([(code, "missed a key rotation" in text) for code, text in said],
                [(0, False), (0, True)], "only by a run that changes nothing")


def file_of_the_package_is_no_edit():
    """Also where the folder has another value."""
    with Site() as site:
        site.init("N1")
        edit(site.cache / "gateway-default/magpied-gateway.conf", "threads = 1", "threads = 4")
        (site.top / "g/etc/magpie").mkdir(parents=True)
        shutil.copy(TOP + "/systemd/magpied-gateway.conf", site.top / "g/etc/magpie")
        tap.is_(site.install("gateway-default", "g")[0], 0, "install replaces it")


def purge_removes_what_install_wrote():
    """Runs the package's script below another root."""
    with Site() as site:
        site.init("N1 --sessions s: --region eu=h:1")
        (site.top / "m/etc/magpie").mkdir(parents=True)
        for name in "magpie.conf", "mine.conf":
            (site.top / "m/etc/magpie" / name).write_text("listen = 127.0.0.1\n")
        assert site.install("node", "m", NET + "1")[0] == 0
        assert site.install("gateway-default", "m")[0] == 0
        script = pathlib.Path(TOP, "debian/magpied.postrm").read_text()
        assert not re.search(r'[ "]/(var|run|etc)/', script), "it would leave its root"
        for action, want in (("remove", sorted(files(site.top / "m"))),
                             ("purge", ["etc/magpie/mine.conf"])):
            subprocess.run(["sh", "-c", script, "postrm", action], check=True,
                           env={"PATH": os.defpath, "DPKG_ROOT": str(site.top / "m")})
            tap.is_(sorted(files(site.top / "m")), want, action)


if __name__ == "__main__":
    program_exists()
    tap.run([install_keeps_what_the_machine_has, install_reads_tar_and_starts_the_unit,
             files_that_would_stop_the_next_start_are_refused,
             own_address_is_found_if_one_machine_has_it, each_tar_format_gives_the_same_files,
             node_leaves_memcached_its_memory, bad_archive_is_refused,
             second_attempt_is_told_how_to_go_on, only_a_later_rotation_replaces_a_key,
             gateway_refuses_another_cluster_after_a_rotation_in_either,
             failed_start_gives_the_reason_and_disables_the_unit, file_of_the_package_is_no_edit,
             start_ends_if_the_other_nodes_have_another_key,
             unchanged_gateway_is_told_about_rotations, purge_removes_what_install_wrote])
