#!/usr/bin/python3
"""Tests regions under cuts, crashes, restarts, wrong settings and changes, on real processes."""

import os
import subprocess
import sys
import time

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import certs  # noqa: E402
import flash_files  # noqa: E402
import tap  # noqa: E402
from cluster import Cluster, poll  # noqa: E402
from regions import POOLS, Regions, keys_of, read, rows_of, write  # noqa: E402
from server import Server, program_exists  # noqa: E402

CTL = os.path.abspath(os.environ.get("MAGPIECTL", "./magpiectl"))
SESSIONS, PAGES = keys_of(b"session:", 2000), keys_of(b"page:", 2000)


def fill(r):
    write(r["eu"], SESSIONS, b"old")
    for name in r.names:
        write(r[name], PAGES, b"old")
    tap.ok(r.sync(), "in sync")


def change(region):
    write(region, SESSIONS[:200], b"new")
    write(region, SESSIONS[200:400] + PAGES[:200], None)


def check(r, what, changed=(b"new",)):
    tap.ok(r.sync(), "in sync " + what, r.describe())
    for name in r.names:
        sessions = read(r[name], SESSIONS)
        tap.ok(set(sessions[:200]) <= set(changed), "%s has the writes" % name, set(sessions[:200]))
        tap.is_(set(sessions[200:400] + read(r[name], PAGES[:200])), {None}, "and the deletes")
        tap.is_(set(sessions[400:]), {b"old"}, "and all other sessions")


def says(r, name, other, state, words):
    return poll(lambda: all(is_in == state and words in reason
                            for is_in, reason in r.states(name, other)))


def configure(region, **settings):
    for node in region.running():
        line = " ".join("%s=%s" % row for row in settings.items())
        tap.is_(node.once(b"config set %s\r\n" % line.encode()), b"OK\r\n", "config set " + line)


def adopt(r, name):
    r.set_pools(name, POOLS)
    tap.ok(poll(lambda: all(b"regions=" in node.once(b"stats pools\r\n")
                            for node in r[name].running())), name + " has the pools")


def cut_and_rolling_restart_need_no_comparison():
    with Regions("eu", "us", nodes=3, delay=0.02) as r:
        fill(r)
        r.cut("eu", "us")
        change(r["eu"])
        tap.ok(says(r, "us", "eu", "unreachable", ""), "the cut shows")
        tap.ok(all(node.cluster()["sync_status"] == "all" for node in r.nodes()),
               "sync-status ignores it")
        gaps = r.gaps(["us"])
        r.heal()
        check(r, "after the cut")
        for index in range(3):
            write(r["eu"], PAGES[:200], None)
            r["eu"].leave(index)
            r["eu"].restart(index)
            r["eu"].agree()
            r["eu"].rest()
        check(r, "after the restarts")
        tap.is_(r.gaps(["us"]), gaps, "no comparison")
        tap.is_(set(read(r["us"], PAGES[200:])), {b"old"}, "no miss")


def stop_hands_its_repeats_over():
    pools = "default regions=deletes lag=8s repeat=everywhere\n"
    with Regions("eu", "us", nodes=2, pools=pools) as r:
        write(r["eu"], PAGES, None)
        gaps = r.gaps(["us"])
        r["eu"].leave(1)
        tap.ok(r.sync(), "in sync")
        write(r["eu"], PAGES, b"from a lagging database")
        tap.ok(poll(lambda: not any(read(r["eu"], PAGES))), "all deletes are repeated")
        tap.is_(r.gaps(["us"]), gaps, "no comparison")


def full_queue_is_repaired():
    with Regions("eu", "us", "ap", nodes=2) as r:
        fill(r)
        r.cut("us")
        tap.ok(says(r, "eu", "us", "unreachable", ""), "the cut shows")
        for turn in range(4):
            write(r["eu"], keys_of(b"session:%d" % turn + b"x" * 200, 1500), b"x")
            tap.ok(r.sync("eu", "ap"), "the queue for the third region has room")
        tap.ok(poll(lambda: all(rows_of(node)["us:queue_full"] == "yes"
                                for node in r.nodes(["eu"]))), "the queues are full")
        gaps = r.gaps(["ap"])
        change(r["eu"])
        tap.ok(r.sync("eu", "ap"), "the other two regions stay in sync")
        tap.is_(r.gaps(["ap"]), gaps, "and do not compare meanwhile")
        r.heal()
        check(r, "after the cut")


def restarts_during_a_cut_cost_the_other_regions_nothing():
    with Regions("eu", "us", "ap", nodes=2) as r:
        fill(r)
        r.cut("us")
        tap.ok(says(r, "eu", "us", "unreachable", ""), "the cut shows")
        change(r["eu"])
        gaps = r.gaps(["ap"])
        for index in range(2):
            r["eu"].leave(index)
            r["eu"].restart(index)
            r["eu"].agree()
            r["eu"].rest()
        tap.ok(r.sync("eu", "ap"), "the other two regions are in sync")
        tap.is_(r.gaps(["ap"]), gaps, "without a comparison")
        r.heal()
        check(r, "after the cut")


def crash_with_unsent_changes_is_repaired():
    with Regions("eu", "us", "ap", nodes=3) as r:
        fill(r)
        r.cut("eu", "us")
        change(r["eu"])
        r["eu"].rest()
        r["eu"].kill(0)
        r.heal()
        check(r, "while the node is dead")


def third_region_repairs_what_an_empty_one_has_lost():
    with Regions("eu", "us", "ap", nodes=2) as r:
        fill(r)
        r.cut("eu", "us")
        change(r["eu"])
        tap.ok(r.sync("eu", "ap"), "one region has the changes")
        r["eu"].power_off()
        for index in range(2):
            r["eu"].restart(index)
        r["eu"].agree()
        r.heal()
        check(r, "after the empty return")


def files_bring_lost_changes_back():
    with Regions("eu", "us", nodes=2, data_dirs=True, fsync="always") as r:
        fill(r)
        r.cut("eu", "us")
        change(r["eu"])
        r["eu"].power_off()
        for index in range(2):
            r["eu"].restart(index)
        r["eu"].agree()
        r.heal()
        check(r, "after a power cut")


def values_come_from_flash():
    with flash_files.Files() as files, Regions("eu", "us", env=files.env, wait=False) as r:
        values = {b"session:%d" % n: flash_files.value(b"%d" % n, 20000) for n in range(1000)}
        r.cut("eu", "us")
        r["eu"].leave(0)
        node = r["eu"].restart(0, memory_limit=flash_files.MEMORY, flash_path=files.path + ":64m")
        r["eu"].agree()
        flash_files.fill(node, values)
        with node.conn() as c:
            tap.ok(int(c.stats(b"flash")["items"]) > 0, "values are on flash")
        r.heal()
        tap.ok(r.sync(), "in sync")
        tap.ok(read(r["us"], list(values)) == list(values.values()), "all have arrived")


def value_that_does_not_fit_removes_the_older_one():
    with Regions("eu", "us") as r:
        configure(r["us"], item_size_max="64k")
        write(r["eu"], [b"session:1"], b"old")
        tap.ok(r.sync() and read(r["us"], [b"session:1"]) == [b"old"], "a short value arrives")
        write(r["eu"], [b"session:1"], b"x" * 200000)
        tap.ok(r.sync(), "in sync")
        tap.is_(read(r["us"], [b"session:1"]), [None], "the long one is a miss")
        tap.ok(read(r["eu"], [b"session:1"])[0], "and stays in its own region")


def delayed_flush_travels():
    with Regions("eu", "us") as r:
        fill(r)
        write(r["us"], [b"local:1"], b"x")
        r["eu"].node(0).once(b"flush_all 2\r\n")
        tap.ok(poll(lambda: not any(read(r["eu"], SESSIONS[:1]))) and r.sync(), "it has applied")
        tap.is_(set(read(r["us"], SESSIONS + PAGES)), {None}, "in the other region too")
        tap.is_(read(r["us"], [b"local:1"]), [b"x"], "except for a pool that does not travel")


def flush_of_a_team_that_stays_at_home_needs_no_comparison():
    pools = "sessions prefix=session: regions=writes\nhome prefix=home: regions=none users=team\n"
    with Regions("eu", "us", pools=pools) as r, \
            r["eu"].gateway("--tenant=team", "--key-prefix=home:a:") as gateway:
        gaps = r.gaps()
        tap.ok(poll(lambda: gateway.once(b"set k 0 0 1\r\nx\r\n") == b"STORED\r\n"), "it serves")
        tap.is_(gateway.once(b"flush_all 1\r\n"), b"OK\r\n", "a delayed flush within its pool")
        tap.ok(poll(lambda: gateway.once(b"mg k\r\n") == b"EN\r\n") and r.sync(), "has applied")
        tap.is_(r.gaps(), gaps, "no comparison")
        with Server() as old:
            done = subprocess.run([CTL, "-s", "127.0.0.1:%d" % gateway.port, "takeover",
                                   "127.0.0.1:%d" % old.port, "--move", "false"],
                                  capture_output=True, text=True, check=False)
        tap.ok("--move" in done.stderr and "travel" not in done.stderr,
               "a takeover for that team gets as far as its move", done.stderr)


def write_that_misses_in_a_full_region_costs_no_session():
    with Regions("eu", "us", nodes=2, memory_limit="8m", compression="no") as r:
        write(r["us"], keys_of(b"local:", 3000), b"x" * 10000)
        r.cut("eu", "us")
        write(r["eu"], SESSIONS[:50], b"x")
        r["eu"].rest()
        with r["us"].conn() as c:
            tap.is_({c.ask(b"touch %s 900\r\n" % key) for key in SESSIONS[:50]},
                    {b"NOT_FOUND\r\n"}, "the other side of a cut lacks new sessions")
            for request in (b"incr %s 1", b"cas %s 0 0 1 7\r\ny", b"replace %s 0 0 1\r\ny",
                            b"append %s 0 0 1\r\ny"):
                tap.is_({c.ask(request % key + b"\r\n")[:4] for key in SESSIONS[:50]}, {b"NOT_"},
                        "%r fails there" % request)
        r["eu"].kill(1)
        r.heal()
        tap.ok(r.sync(), "in sync")
        tap.is_(set(read(r["eu"], SESSIONS[:50])), {b"x"}, "they outlast a comparison")


def witness_holds_no_region_up():
    with Regions("eu", "us", nodes=2) as r:
        r.fronts = {"eu": r["eu"].running()}
        for name, settings in ("with the settings", {}), ("without", {"regions": None}):
            r["eu"].add(witness="yes", zone="third", **settings)
            r["eu"].agree()
            write(r["eu"], SESSIONS[:50], name.encode())
            for region in r.names:
                code, said = r[region].node(0).ctl("regions", "--wait", "60")
                tap.is_(code, 0, "%s is in sync beside a witness %s" % (region, name), said)
            r["eu"].kill(len(r["eu"].nodes) - 1)
            tap.ok(r.sync(), "and after its death", r.describe())
            tap.is_(set(read(r["us"], SESSIONS[:50])), {name.encode()}, "the changes arrive")


def regions_and_pools_are_added_and_removed():
    with Regions("eu", "us", "ap", nodes=2, pools="local prefix=local:\n", regions="",
                 wait=False) as r:
        r["us"].node(0).once(b"flush_all\r\n")
        write(r["eu"], SESSIONS[:1000], b"eu")
        write(r["us"], SESSIONS[1000:], b"us")
        for name in ("eu", "us"):
            adopt(r, name)
            configure(r[name], regions=r.others(name, ("eu", "us")))
        tap.ok(r.sync("eu", "us"), "two running clusters become regions", r.describe())
        both = [b"eu"] * 1000 + [b"us"] * 1000
        tap.ok(read(r["eu"], SESSIONS) == read(r["us"], SESSIONS) == both, "with all sessions")
        adopt(r, "ap")
        for name in r.names:
            configure(r[name], regions=r.others(name))
        tap.ok(r.sync() and read(r["ap"], SESSIONS) == both, "a third one gets them")
        for name in ("eu", "us"):
            configure(r[name], regions=r.others(name, ("eu", "us")))
        tap.ok(r.sync("eu", "us") and says(r, "ap", "eu", "refused", "lacks ap"), "it is removed")
        write(r["eu"], SESSIONS[:100], None)
        write(r["ap"], SESSIONS[100:200], None)
        tap.ok(r.sync("eu", "us") and read(r["us"], SESSIONS) == [None] * 100 + both[100:],
               "and its changes no longer arrive")
        for name in ("eu", "us"):
            configure(r[name], regions=r.others(name))
        tap.ok(r.sync(), "it is added again")
        tap.ok(all(read(r[name], SESSIONS) == [None] * 200 + both[200:] for name in r.names),
               "no region has a session that another has deleted meanwhile")


def removed_region_brings_no_session_back():
    """All its nodes are replaced meanwhile, as by a rollout without the setting."""
    with Regions("eu", "us", "ap", nodes=2) as r:
        fill(r)
        for name in r.names:
            configure(r[name], regions=r.others(name, ("eu", "us")) if name != "ap" else "")
        tap.ok(r.sync("eu", "us"), "a region is removed")
        for index in range(2):
            r["ap"].leave(index)
            r["ap"].start(index, regions="")
            r["ap"].agree()
            r["ap"].rest()
        tap.is_(set(read(r["ap"], SESSIONS)), {b"old"}, "it keeps its sessions")
        r["eu"].node(0).once(b"delete_prefix session:1\r\n")
        flushed = time.monotonic()
        tap.ok(poll(lambda: time.monotonic() > flushed + 5 and r.sync("eu", "us")),
               "the marks of the others pass a deletion")
        left = read(r["us"], SESSIONS)
        for name in r.names:
            configure(r[name], regions=r.others(name))
        tap.ok(r.sync() and set(left) == {None, b"old"}, "it is added again", r.describe())
        for name in r.names:
            tap.ok(read(r[name], SESSIONS) == left, name + " has just the sessions that were left")


def old_items_are_not_loaded_over_those_of_other_regions():
    with Regions("eu", "us") as r, Server() as old, r["eu"].gateway() as gateway:
        fill(r)
        old.once(b"set session:1 0 0 3\r\nold\r\n")
        tap.is_(r["eu"].node(0).ctl("backup", r.path("backup"))[0], 0, "a backup")
        loads = ("restore", r.path("backup")), ("warm-from", "127.0.0.1:%d" % old.port)

        def refuses(words, reason):
            for server in r["eu"].node(0), gateway:
                done = subprocess.run([CTL, "-s", "127.0.0.1:%d" % server.port, *words],
                                      capture_output=True, text=True, check=False)
                tap.ok(done.returncode != 0 and reason in done.stderr, words[0] + " is refused",
                       done.stderr)

        refuses(("takeover", loads[1][1], "--move", "true"), "travel between regions")
        r.cut("eu")
        tap.ok(says(r, "eu", "us", "unreachable", ""), "a cut")
        for words in loads:
            refuses(words, "not in sync")
        r.heal()
        tap.ok(r.sync(), "it heals")
        for words in loads:
            tap.is_(r["eu"].node(0).ctl(*words)[0], 0, words[0] + " works then")


def flush_of_an_outsider_costs_no_session():
    with Regions("eu", "us", "ap", nodes=2) as r:
        for keeps_setting in True, False:
            fill(r)
            for name in ("eu", "us"):
                configure(r[name], regions=r.others(name, ("eu", "us")))
            configure(r["ap"], regions=r.others("ap") if keeps_setting else "")
            tap.ok(r.sync("eu", "us"), "a region is removed")
            tap.is_(r["ap"].node(0).once(b"flush_all\r\n"), b"OK\r\n", "and flushed")
            tap.ok(not keeps_setting or asks_again(r["ap"]), "it is still refused")
            for name in r.names:
                configure(r[name], regions=r.others(name))
            tap.ok(r.sync(), "it is added again")
            tap.is_(set(read(r["eu"], SESSIONS) + read(r["us"], SESSIONS)), {b"old"},
                    "the others have all sessions")


def asks_again(region):
    """True once each link has got the answer to a question from after the call.

    The first question that shows may be older, and the third follows the answer to the second.
    """
    def sent():
        return [int(value) for node in region.running() for key, value in rows_of(node).items()
                if key.endswith(":sent_bytes")]

    def asks():
        before = sent()
        return poll(lambda: all(now > was for now, was in zip(sent(), before)))

    return all(asks() for _ in range(3))


def wrong_settings_are_named():
    with Regions("eu", "us", "ap") as r, Cluster(1) as plain:
        port = {name: r[name].node(0).port for name in r.names}
        for address, words in ((port["ap"], "leads to region ap"), (port["eu"], "own address"),
                               (plain.node(0).port, "lacks the setting regions")):
            configure(r["eu"], regions=r.others("eu", ["ap"]) + ",us=notls:127.0.0.1:%d" % address)
            tap.ok(says(r, "eu", "us", "refused", words), words, r.states("eu", "us"))
        write(r["eu"], SESSIONS, b"x")
        tap.is_(set(read(plain, SESSIONS)), {None}, "nothing goes to a wrong address")
        configure(r["eu"], regions=r.others("eu"))
        tap.ok(r.sync() and set(read(r["us"], SESSIONS)) == {b"x"}, "the changes have waited")
        r.set_pools("us", POOLS.replace("lag=1s", "lag=2s"))
        tap.ok(says(r, "eu", "us", "refused", "pools differ"), "other pools")
        r.set_pools("us", POOLS)
        tap.ok(r.sync(), "in sync again")
        if r["us"].node(0).once(b"debugtime 60\r\n") == b"OK\r\n":
            tap.ok(says(r, "eu", "us", "refused", "ahead"), "a wrong clock", r.states("eu", "us"))


def node_without_the_setting_is_named():
    with Regions("eu", "us", nodes=2) as r:
        fill(r)
        r["eu"].node(1).once(b"config set regions=\r\n")
        change(r["eu"])
        since = time.time() * 1000
        tap.ok(poll(lambda: "other regions or none" in rows_of(r["eu"].node(0))["us:reason"]),
               "its region names it")
        tap.ok(all(int(rows_of(node)["eu:synced_until"]) < since for node in r.nodes(["us"])),
               "the other one is not in sync")
        configure(r["eu"], regions=r.others("eu"))
        check(r, "once it has the setting")


def login_reaches_only_the_pools_that_travel():
    with Regions(wait=False) as files:
        ca = certs.Authority()
        cert = ca.issue("cache")
        for name, text in (("users", "region:secret\nshop:secret\nadmin:secret\n"),
                           ("password", "secret\n")):
            with open(files.path(name), "w") as out:
                out.write(text)
        options = "--tls=yes", "--tls-cert=" + cert.cert, "--tls-key=" + cert.key
        with Regions("eu", "us", tls=True, wait=False, login=b"set auth 0 0 12\r\nadmin secret\r\n",
                     pools=POOLS.replace("level=all", "users=shop"), region_ca=ca.cert,
                     auth_file=files.path("users"), operators="admin",
                     region_password_file=files.path("password")) as r:
            with r["eu"].gateway("-Y", files.path("users"), *options) as to_eu, \
                    r["us"].gateway("-Y", files.path("users"), *options) as to_us:
                r.fronts = {"eu": [to_eu], "us": [to_us]}
                fill(r)
                change(r["eu"])
                check(r, "through gateways with TLS")
            node = r["us"].node(0)
            for setting in b"region_password_file=/dev/null", b"regions=eu=notls:127.0.0.1:1":
                with node.conn() as c:
                    tap.ok(b"ERROR" in c.ask(b"config set %s\r\n" % setting),
                           "no client can make a node give a secret away: %r" % setting)
            for user, request, is_allowed in (
                    (b"region", b"mg session:1", True), (b"region", b"mg local:1", False),
                    (b"region", b"config set verbosity=1", False),
                    (b"region", b"delete_prefix cA== b no_count region=1", False),
                    (b"shop", b"mr session:1 MG", False),
                    (b"shop", b"mw session:1 1 E9\r\nx", False)):
                node.login = b"set auth 0 0 %d\r\n%s secret\r\n" % (len(user) + 7, user)
                with node.conn() as c:
                    reply = c.ask(request + b"\r\n")
                tap.is_(b"ERROR" not in reply, is_allowed, "%r: %r" % (user, request), reply)


if __name__ == "__main__":
    program_exists()
    certs.program_exists()
    tap.run([cut_and_rolling_restart_need_no_comparison, stop_hands_its_repeats_over,
             full_queue_is_repaired, restarts_during_a_cut_cost_the_other_regions_nothing,
             crash_with_unsent_changes_is_repaired,
             third_region_repairs_what_an_empty_one_has_lost, files_bring_lost_changes_back,
             values_come_from_flash, value_that_does_not_fit_removes_the_older_one,
             delayed_flush_travels, flush_of_a_team_that_stays_at_home_needs_no_comparison,
             write_that_misses_in_a_full_region_costs_no_session, witness_holds_no_region_up,
             regions_and_pools_are_added_and_removed, removed_region_brings_no_session_back,
             old_items_are_not_loaded_over_those_of_other_regions,
             flush_of_an_outsider_costs_no_session,
             wrong_settings_are_named, node_without_the_setting_is_named,
             login_reaches_only_the_pools_that_travel])
