#!/usr/bin/python3
"""Settings change while the node runs: magpiectl config, SIGHUP, and the effect of each change."""

import json
import os
import re
import signal
import socket
import subprocess
import sys
import tempfile
import threading

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import tap  # noqa: E402
from server import DEADLINE, Conn, Server, exits, program_exists, wait_until  # noqa: E402

CTL = os.path.abspath(os.environ.get("MAGPIECTL", "./magpiectl"))
# Every setting that 0.1.0 called live, with a value that is not its default.
LIVE = dict(pair.split("=") for pair in """
    memory_limit=128m max_items=9 default_ttl=1h slab_reassign=no slab_automove=2
    slab_automove_ratio=0.5 slab_automove_window=5 slab_automove_freeratio=0.5 lru_crawler=no
    lru_crawler_sleep=1ms lru_crawler_tocrawl=9 lru_segmented=no hot_lru_pct=9 warm_lru_pct=9
    hot_max_factor=9 warm_max_factor=9 temp_lru=yes temporary_ttl=9 udp_rate=1k peer_error=error
    peer_timeout=9s remove_dead_after=9m drain_timeout=9s write_level=all rereplicate_after=9s
    resync_rate=9m on_disk_error=stop snapshot_after=9m snapshot_rate=9m verbosity=1
    detail_enabled=yes slow_log=9s failed_logins=9 login_timeout=9s""".split())


def ctl(s, *words):
    done = subprocess.run([CTL, "--timeout", "60", "-s", "127.0.0.1:%d" % s.port, *words],
                          stdout=subprocess.PIPE, stderr=subprocess.STDOUT, timeout=3 * DEADLINE,
                          check=False)
    return done.returncode, done.stdout.decode()


def shown(s, *words):
    """{name: (value, source)} of a config command."""
    return {row["name"]: ({True: "yes", False: "no"}.get(row["value"], row["value"]), row["source"])
            for row in json.loads(ctl(s, "--json", "config", *words)[1])["settings"]}


def change(c, text):
    tap.is_(c.ask(b"config set %s\r\n" % text.encode()), b"OK\r\n", text)


def logs(s, text, name=None):
    tap.ok(wait_until(lambda: text in s.stderr()), name or "log: " + text, s.stderr())


def reload(s, path, text):
    with open(path, "w") as file:
        file.write(text)
    os.kill(s.pid, signal.SIGHUP)


def values_that_a_restart_would_undo_are_listed():
    def lists(names, why):
        wait_until(lambda: c.stats(b"node").get("unsaved_settings") == names)
        tap.is_(c.stats(b"node").get("unsaved_settings"), names, why)

    with tempfile.NamedTemporaryFile() as file:
        os.chmod(file.name, 0o644)
        with Server("--config=" + file.name, "-m", "32") as s, s.conn() as c:
            lists(None, "none at the start")
            change(c, "slow_log=9s replicas=3")
            for line in b"cache_memlimit 48", b"lru mode flat", b"verbosity 1":
                c.ask(line + b"\r\n")
            lists("memory_limit,lru_segmented,replicas,verbosity,slow_log", "from any command")
            reload(s, file.name, "slow_log = 9s\nreplicas = 3\nmemory_limit = 48m\n")
            lists("memory_limit,lru_segmented,verbosity", "the file saves all but options")
            change(c, "memory_limit=32m lru_segmented=yes verbosity=0")
            lists(None, "the others are set back")


def every_live_setting_changes():
    with Server("--http-token=hush") as s:
        tap.is_(shown(s, "set", *("%s=%s" % pair for pair in LIVE.items())),
                {name: (value, "live") for name, value in LIVE.items()}, "all 34 at once")
        tap.ok(wait_until(lambda: s.stderr().count("changed from") == 34), "logged", s.stderr())
        logs(s, "settings: slow_log changed from 0 to 9s (live, by tcp:127.0.0.1:")
        tap.is_(shown(s, "set", "copy_rate", "1m"), {"resync_rate": ("1m", "live")}, "NAME VALUE")
        tap.is_(ctl(s, "config", "set", "threads=2"), (3, "magpiectl: threads needs a restart\n"),
                "what cannot change says so")
        code, said = ctl(s, "config", "set", "memory_limit=16t")
        tap.ok(code == 3 and "MiB exceed" in said, "checked as at the start", said)
        code, said = ctl(s, "config", "get", "maxmemory")
        tap.ok(code == 2 and "did you mean 'memory_limit'" in said, "a hint", said)
        said = ctl(s, "config", "get")[1] + ctl(s, "config", "diff")[1]
        tap.ok(said.count("(secret)") == 2 and "hush" not in said, "no secret is shown", said)


def changes_of_the_store_take_effect():
    with Server() as s, s.conn() as c:
        c.ask(b"".join(b"set k%d 0 0 %d noreply\r\n%s\r\n" % (i, i % 300, b"x" * (i % 300))
                       for i in range(5000)) + b"mn\r\n")
        change(c, "max_items=100")
        tap.ok(wait_until(lambda: int(c.stats()["curr_items"]) <= 100 + 4 * 16), "without a write",
               c.stats()["curr_items"])
        change(c, "max_items=0 default_ttl=1h memory_limit=100")
        c.set(b"a", b"1")
        tap.between(int(c.ask(b"mg a t\r\n")[4:]), 3500, 3600, "default_ttl")
        tap.is_(int(c.stats()["limit_maxbytes"]), 100 << 20, "memory_limit")
    with Server("-o", "no_slab_reassign") as s, s.conn() as c:
        tap.ok(b"disabled" in c.ask(b"slabs reassign 1 1\r\n"), "slab_reassign=no")
        change(c, "slab_reassign=yes")
        tap.ok(c.ask(b"slabs reassign 1 1\r\n").startswith(b"SAME"), "and yes")
        change(c, "slow_log=1us")
        tap.ok(wait_until(lambda: c.set(b"big", b"x" * 900000) and c.stats(b"settings all") and
                          "took longer than slow_log" in s.stderr()), "slow_log")
        c.ask(b"cache_memlimit 32\r\n")
        tap.is_(shown(s, "get", "memory_limit"), {"memory_limit": ("32m", "live")},
                "memcached's commands take the same path")


def changes_of_the_network_take_effect():
    def stranger(s, request):
        with Conn(s.socket()) as conn:
            return conn.ask(request)

    with Server("-U", "-1") as s, socket.socket(type=socket.SOCK_DGRAM) as udp:
        udp.settimeout(DEADLINE)
        udp.connect(("127.0.0.1", s.ports["UDP INET"][0]))
        udp.send(b"\0\1\0\0\0\1\0\0config set udp_rate=0\r\n")
        tap.ok(b"not allowed" in udp.recv(1500), "no change by UDP")
    with tempfile.NamedTemporaryFile("w") as users:
        users.write("me:right\n")
        users.flush()
        login = b"set a 0 0 8\r\nme %s\r\n"
        with Server("-Y", users.name, "--login-timeout=0", "--failed-logins=0",
                    login=login % b"right") as s, s.conn() as c, s.socket() as silent:
            tap.ok(b"ERROR" in stranger(s, b"config set slow_log=1s\r\n"), "log in first")
            change(c, "failed_logins=1")
            tap.ok(wait_until(lambda: b"too many" in stranger(s, login % b"wrong")), "failed_logins")
            change(c, "login_timeout=1ms")
            tap.is_(silent.recv(1), b"", "login_timeout closes an open connection")


def running_snapshot_follows_its_rate():
    """At 64 KiB/s the snapshot would take longer than DEADLINE."""
    def snapshots(folder):
        return [name for name in os.listdir(folder) if "snap" in name]

    with tempfile.TemporaryDirectory() as folder:
        with Server("--data-dir", folder, "--snapshot-rate=64k") as s, s.conn() as c:
            wait_until(lambda: c.set(b"a", b"1") == b"STORED\r\n")
            for i in range(200):
                c.set(b"k%d" % i, os.urandom(50000))
            before = snapshots(folder)
            change(c, "snapshot_after=64k")
            begun = wait_until(lambda: set(snapshots(folder)) - set(before))
            tap.ok(begun, "snapshot_after starts one", os.listdir(folder))
            change(c, "snapshot_rate=1g")
            tap.ok(wait_until(lambda: not begun & set(snapshots(folder))), "snapshot_rate ends it",
                   os.listdir(folder))


def reload_applies_what_changed_in_the_file():
    names = ("slow_log", "max_items", "udp_rate", "peer_timeout", "default_ttl", "threads")
    with tempfile.NamedTemporaryFile("w") as file:
        rest = "udp_rate = 1k\npeer_timeout = 1s\ndefault_ttl = 1m\n"
        file.write("slow_log = 1s\nmax_items = 5\n" + rest)
        file.flush()
        with Server("--config", file.name, "--udp-rate=2k",
                    env={"MAGPIE_PEER_TIMEOUT": "2s"}) as s:
            ctl(s, "config", "set", "default_ttl=2m", "slow_log=9s")
            reload(s, file.name, "slow_log = 2s\nthreads = 2\nhttp_token = hush\n" + rest)
            logs(s, "settings: slow_log changed from 9s to 2s (file)")
            want = {"slow_log": ("2s", "file"), "max_items": ("0", "default"),
                    "udp_rate": ("2k", "command line"), "peer_timeout": ("2s", "environment"),
                    "default_ttl": ("2m", "live"), "threads": ("4", "default")}
            tap.is_(shown(s, "get", *names), want, "values and sources")
            logs(s, "settings: threads changed in the file and needs a restart")
            logs(s, "settings: udp_rate in the file is overridden (command line)")
            logs(s, "settings: default_ttl in the file is overridden (live)")
            for count, (bad, why) in enumerate((
                    ("slowlog = 1", "line 2: no setting"), ("hot_lru_pct = 70", "80% combined"),
                    ("fsync = often", "fsync:"), ("http_token hush=", "not of the form"),
                    ("http_token = " + "hush" * 99, "must have"), ("memory_limit = 16t", "exceed"))):
                reload(s, file.name, "max_items = 7\n%s\n" % bad)
                wait_until(lambda: s.stderr().count("nothing changed") > count)
                tap.ok(why in s.stderr().splitlines()[-1], "a bad file: " + why, s.stderr())
            tap.is_(shown(s, "get", *names), want, "has changed nothing")
            tap.ok("hush" not in s.stderr(), "the log has no secret", s.stderr())


def concurrent_changes_keep_the_settings_valid():
    """Each value is allowed with the other's low one only."""
    def toggle(s, name, sums):
        with s.conn() as c:
            for _ in range(200):
                if c.ask(b"config set %s=60\r\n" % name) == b"OK\r\n":
                    now = c.stats(b"settings")
                    sums.add(int(now["hot_lru_pct"]) + int(now["warm_lru_pct"]))
                c.ask(b"config set %s=10\r\n" % name)

    with Server("-o", "hot_lru_pct=10,warm_lru_pct=10") as s:
        sums = set()
        threads = [threading.Thread(target=toggle, args=(s, name, sums))
                   for name in (b"hot_lru_pct", b"warm_lru_pct")]
        for thread in threads:
            thread.start()
        while any(thread.is_alive() for thread in threads):
            os.kill(s.pid, signal.SIGHUP)
            threads[0].join(0.005)
            threads[1].join(0.005)
        tap.is_(sums, {70}, "two clients and reloads")


def many_tuning_commands_hide_no_change():
    def counted():
        log = s.stderr()
        return log.count("changed from") + sum(map(int, re.findall(r"(\d+) changes came too", log)))

    with Server() as s, s.conn() as c:
        c.ask(b"lru_crawler sleep 101\r\nlru_crawler sleep 100\r\n" * 500 +
              b"config set max_items=7\r\n")
        logs(s, "settings: max_items changed from 0 to 7")
        tap.ok(wait_until(lambda: counted() == 1001), "the others are logged or counted", counted())


def wrong_names_get_hints():
    for args, env, hint in (
            (["--max-memory-mb=5"], {}, "Did you mean --memory-limit?"),
            (["-o", "replicas=3"], {}, "Did you mean --replicas?"),
            ([], {"MAGPIE_REPLICATION_FACTOR": "3"}, "did you mean 'replicas'?")):
        code, said = exits("-l", "127.0.0.1", "-p", "-1", "--http=no", *args, env=env)
        tap.ok(code == 64 and hint in said, hint, said)
    with Server("magpie.conf", env={"MAX_MEMORY_MB": "512"}) as s:
        logs(s, "variable MAX_MEMORY_MB is ignored; did you mean MAGPIE_MEMORY_LIMIT?")
        logs(s, "Did you mean --config=magpie.conf?")
        said = s.once(b"POST / HTTP/1.1\r\nHost: a\r\n\r\nset a 0 0 1\r\n1\r\n")
        tap.ok(said.startswith(b"HTTP/1.0 400 ") and b"--http" in said, "HTTP gets a hint", said)
        tap.is_(s.once(b"get a\r\n"), b"END\r\n", "and its body is not executed")


program_exists()
tap.run([every_live_setting_changes, changes_of_the_store_take_effect,
         changes_of_the_network_take_effect, running_snapshot_follows_its_rate,
         reload_applies_what_changed_in_the_file, concurrent_changes_keep_the_settings_valid,
         many_tuning_commands_hide_no_change, wrong_names_get_hints,
         values_that_a_restart_would_undo_are_listed])
