#!/usr/bin/python3
"""Trouble in one region costs the others no key, and ends by itself. Real processes."""

import json
import os
import struct
import sys

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import machines  # noqa: E402
import tap  # noqa: E402
from cluster import WAIT, Cluster, poll  # noqa: E402
from regions import POOLS, Regions, keys_of, read, rows_of, write  # noqa: E402
from server import program_exists  # noqa: E402

SESSIONS, ROWS = keys_of(b"session:", 1000), keys_of(b"row:", 1000)


def count(region, keys):
    return sum(value is not None for value in read(region, keys))


def is_in_sync(r, what):
    tap.ok(r.sync(), "in sync " + what, r.describe())


def states(r):
    return r.states("eu", "us") | r.states("us", "eu")


def findings(region):
    report = json.loads(region.running()[0].ctl("status", "--json")[1])
    return {one["name"] for one in report["findings"]}


def configure(region, line):
    for node in region.running():
        tap.is_(node.once(b"config set %s\r\n" % line.encode()), b"OK\r\n", line)


def fill_both(r):
    for name in r.names:
        write(r[name], ROWS, b"row")


def restart_all(region):
    region.power_off()
    for index in range(len(region.nodes)):
        region.restart(index)
    region.agree()


def returning_standby_costs_no_row():
    for data_dirs in False, True:
        with Regions("eu", "us", nodes=2, data_dirs=data_dirs) as r:
            write(r["us"], ROWS[:100], b"old")
            r.cut("us")
            write(r["eu"], ROWS[:100], None)
            write(r["eu"], ROWS, b"row")
            restart_all(r["us"])
            r.heal()
            is_in_sync(r, "after the return")
            tap.is_([count(r[name], ROWS) for name in r.names], [1000, 0],
                    f"eu keeps its rows, and us gets the deletes; files: {data_dirs}")


def crash_loses_no_delete_and_costs_no_other_row():
    with Regions("eu", "us", nodes=3, data_dirs=True) as r:
        r.cut("eu", "us")
        fill_both(r)
        write(r["us"], ROWS[:200], None)
        write(r["us"], ROWS[:200], b"refilled")
        r["us"].rest()
        r["us"].kill(0)
        r.heal()
        for step in "while the node is dead", "after its return":
            is_in_sync(r, step)
            tap.is_((count(r["eu"], ROWS[:200]), count(r["eu"], ROWS[200:])), (0, 800),
                    "eu lacks just the deleted rows " + step)
            if r["us"].nodes[0] is None:
                r["us"].restart(0)
                r["us"].agree()


def power_cut_of_a_third_region_costs_the_others_no_row():
    with Regions("eu", "us", "ap", data_dirs=True, fsync="always",
                 pools="default regions=deletes lag=3s\n") as r:
        write(r["eu"], [b"gone"], None)
        is_in_sync(r, "while ap has a repeat to do")
        restart_all(r["ap"])
        for name in r.names:
            write(r[name], ROWS, b"row")
        is_in_sync(r, "after its return")
        tap.is_((count(r["eu"], ROWS), count(r["us"], ROWS)), (1000, 1000), "the others have all")


def two_crashes_at_once_are_reported():
    with Regions("eu", "us", nodes=3) as r:
        r.cut("eu", "us")
        write(r["eu"], ROWS, b"old")
        write(r["us"], ROWS, None)
        tap.ok(poll(lambda: r.states("us", "eu") and all(
            state == "unreachable" for state, _ in r.states("us", "eu"))), "the deletes wait")
        for index in 1, 2:
            r["us"].pause(index)
        for index in 1, 2:
            r["us"].kill(index)
        for index in 1, 2:
            r["us"].restart(index)
        r["us"].agree()
        write(r["us"], ROWS, b"refilled")
        r.heal()
        is_in_sync(r, "after the crashes")
        tap.is_(count(r["eu"], ROWS), 0, "eu has compared for the lost deletes")


def restarts_during_a_cut_lose_no_delete():
    with Regions("eu", "us", nodes=2) as r:
        r.cut("eu", "us")
        write(r["eu"], ROWS, b"old")
        write(r["us"], ROWS[:200], None)
        for index in range(2):
            r["us"].rest()
            r["us"].kill(index)
            r["us"].restart(index)
            r["us"].agree()
        r["us"].rest()
        r.heal()
        is_in_sync(r, "after two crashes")
        tap.is_(count(r["eu"], ROWS[:200]), 0, "eu has compared for the lost deletes")


def rolling_restart_during_a_cut_hands_the_deletes_over():
    for nodes in 2, 3:
        with Regions("eu", "us", "ap", nodes=nodes) as r:
            tagged = keys_of(b"tagged:", 50)
            r.cut("eu")
            fill_both(r)
            write(r["eu"], tagged, b"old")
            write(r["us"], ROWS[:200], None)
            r["us"].node(0).once(b"delete_prefix tagged:\r\n")
            write(r["us"], ROWS[:200], b"refilled")
            for index in range(nodes):
                r["us"].leave(index)
                r["us"].restart(index)
                r["us"].agree()
                r["us"].rest()
            r.heal()
            is_in_sync(r, "after the restarts")
            tap.is_((count(r["eu"], ROWS[:200] + tagged), count(r["eu"], ROWS[200:])), (0, 800),
                    f"eu lacks just the deleted rows; {nodes} nodes")
            tap.is_(count(r["us"], ROWS), 1000, "and us keeps the refilled ones")


def handed_delete_does_not_return_to_its_region():
    with Regions("eu", "us", "ap", nodes=2) as r:
        r.cut("eu")
        write(r["ap"], ROWS, None)
        write(r["ap"], ROWS, b"held")
        tap.ok(poll(lambda: all(int(rows_of(node)["eu:queued"]) >= 1000
                                for node in r.nodes(["us"]))), "us is to pass the deletes on")
        r["us"].leave(0)
        r["us"].restart(0)
        r["us"].agree()
        r.heal()
        is_in_sync(r, "after the cut")
        with r["eu"].conn() as c:
            c.wait_seconds(3, shift=False)  # eu passes deletes on when it repeats them
        is_in_sync(r, "after the lag")
        tap.is_(count(r["ap"], ROWS), 1000, "ap keeps what it has stored since")


def slow_start_without_a_cut_costs_no_row():
    with Regions("eu", "us", nodes=2, pools=POOLS.replace("lag=1s", "lag=8s")) as r:
        write(r["eu"], ROWS, b"row")
        r["us"].power_off()
        r["us"].restart(0)
        r["us"].restart(1)
        r["us"].agree()
        write(r["us"], ROWS, b"row")
        with r["us"].conn() as c:
            c.wait_seconds(5, shift=False)
        r["us"].rest()
        r["us"].kill(1)
        r["us"].restart(1)
        r["us"].agree()
        is_in_sync(r, "after the start")
        tap.is_(count(r["eu"], ROWS), 1000, "eu keeps the rows that us has filled too")


def region_that_starts_empty_during_a_cut_has_lost_its_deletes():
    for is_used in True, False:
        with Regions("eu", "us", nodes=2) as r:
            r.cut("eu", "us")
            write(r["eu"], ROWS, b"old")
            write(r["us"], ROWS[:200 * is_used], None)
            restart_all(r["us"])
            write(r["us"], ROWS[:200 * is_used], b"refilled")
            tap.ok(poll(lambda: r.states("us", "eu") == {("unreachable", "no answer for 5 s")}),
                   "the cut goes on")
            r.heal()
            is_in_sync(r, "after it")
            tap.is_((count(r["eu"], ROWS[:200]), count(r["eu"], ROWS[200:])),
                    (0 if is_used else 200, 800), f"eu drops what us has filled; used: {is_used}")
            for name in r.names:
                tap.ok(poll(lambda name=name: "region_lost_changes" in findings(r[name])),
                       name + " warns that logouts are lost")


def returns_named(region):
    return findings(region) & {"region_started_empty", "region_lost_changes"}


def quick_return_without_data_is_noted():
    for data_dirs, wanted in (False, {"region_started_empty"}), (True, set()):
        with Regions("eu", "us", data_dirs=data_dirs) as r:
            tap.is_((returns_named(r["eu"]), r.gaps()), (set(), 0), "a new pair has no past")
            restart_all(r["us"])
            is_in_sync(r, "after the return")
            tap.ok(poll(lambda w=wanted: returns_named(r["eu"]) == w), f"files: {data_dirs}",
                   returns_named(r["eu"]))
            tap.ok(r.gaps(["eu"]) > 0, "eu counts the gap")


def return_without_data_after_a_cut_is_a_lasting_warning():
    for is_one_way in True, False:
        with Regions("eu", "us", nodes=2) as r:
            def warns(what, is_one_way=is_one_way):
                is_in_sync(r, what)
                tap.ok(poll(lambda: returns_named(r["eu"]) == {"region_lost_changes"}),
                       f"eu warns {what}; one way: {is_one_way}", returns_named(r["eu"]))

            write(r["eu"], SESSIONS + ROWS, b"x")
            is_in_sync(r, "at first")
            r.balancers["us", "eu"].is_cut = True
            r.balancers["eu", "us"].is_cut = not is_one_way
            write(r["us"], SESSIONS[:300], None)
            tap.ok(poll(lambda: all(float(rows_of(node)["us:behind"]) > 3.5
                                    for node in r.nodes(["eu"]))), "the logouts wait")
            r["us"].power_off()
            r.heal()
            for index in range(2):
                r["us"].restart(index)
            warns("after the return")
            tap.is_(count(r["eu"], SESSIONS + ROWS), 2000, "and has lost no key")
            if is_one_way:
                restart_all(r["us"])
                warns("after a second one")
            else:
                for index in range(2):
                    r["eu"].rest()
                    r["eu"].leave(index)
                    r["eu"].restart(index)
                    r["eu"].agree()
                warns("after its own rolling restart")


def region_that_is_added_again_costs_no_row():
    with Regions("eu", "us", "ap", nodes=2, data_dirs=True) as r:
        write(r["ap"], ROWS[:100], b"old")
        r["ap"].rest()
        r.cut("ap")
        for name in "eu", "us":
            write(r[name], ROWS[:50], None)
            configure(r[name], "regions=" + r.others(name, ("eu", "us")))
        tap.ok(r.sync("eu", "us"), "a region is removed")
        for name in "eu", "us":
            write(r[name], ROWS[100:], b"row")
        write(r["eu"], ROWS[50:100], None)
        r.heal()
        for name in "eu", "us":
            configure(r[name], "regions=" + r.others(name))
        is_in_sync(r, "with all three")
        tap.is_([count(r[name], ROWS) for name in r.names], [900, 900, 0],
                "only that region pays for the deletes that it has missed")


def removal_of_a_dead_region_by_restarts_costs_no_row():
    with Regions("eu", "us", "ap", nodes=2, data_dirs=True) as r:
        r["ap"].power_off()
        for name in "eu", "us":
            write(r[name], ROWS, b"row")
        for name in "eu", "us":
            for index in range(2):
                write(r[name], keys_of(b"gone:", 50), None)
                r[name].leave(index)
                r[name].restart(index, regions=r.others(name, ("eu", "us")))
                r[name].agree()
                r[name].rest()
        tap.ok(r.sync("eu", "us"), "in sync without it", r.describe())
        tap.is_((count(r["eu"], ROWS), count(r["us"], ROWS)), (1000, 1000), "both have all rows")


def deletes_outlast_a_slip_in_the_pools():
    with Regions("eu", "us", nodes=2) as r:
        fill_both(r)
        r.set_pools("us", POOLS.replace("default regions=deletes lag=1s\n", ""))
        tap.ok(poll(lambda: all("pools differ" in why for _, why in states(r))), "it is named")
        write(r["eu"], ROWS[:200], None)
        tap.ok(poll(lambda: all(rows_of(n)["us:queued"] == "0" for n in r.nodes(["eu"]))), "sent")
        r.set_pools("us", POOLS)
        is_in_sync(r, "after the repair")
        tap.is_((count(r["us"], ROWS[:200]), count(r["eu"], ROWS)), (0, 800), "only us pays")


def flush_hides_no_lost_delete():
    with Regions("eu", "us", data_dirs=True) as r:
        configure(r["eu"], "flush_enabled=no")
        write(r["eu"], SESSIONS + ROWS, b"x")
        is_in_sync(r, "at first")
        r.cut("eu", "us")
        write(r["us"], SESSIONS[:300] + ROWS[:300], None)
        r["us"].node(0).once(b"flush_all\r\n")
        r["us"].leave(0)
        r["us"].restart(0)
        r.heal()
        is_in_sync(r, "after a restart has lost the queues")
        tap.is_((count(r["eu"], SESSIONS[:300] + ROWS[:300]), count(r["eu"], SESSIONS[300:])),
                (0, 700), "eu has the deletes, and its other sessions")


def hot_keys_and_writes_crowd_out_no_delete():
    with Regions("eu", "us") as r:
        r.cut("eu", "us")
        fill_both(r)
        for _ in range(60):
            write(r["eu"], SESSIONS, b"x")
            write(r["eu"], ROWS[:500], None)
        tap.is_(rows_of(r["eu"].node(0))["us:queue_full"], "no", "a queue keeps a key once")
        write(r["eu"], keys_of(b"session:" + b"x" * 200, 6000), b"x")
        tap.ok(poll(lambda: rows_of(r["eu"].node(0))["us:queue_full"] == "yes"), "many fill it")
        write(r["eu"], ROWS[500:600], None)
        r.heal()
        is_in_sync(r, "after the cut")
        tap.is_((count(r["us"], ROWS[:600]), count(r["us"], ROWS[600:])), (0, 400),
                "us lacks just the deleted rows")


def overflow_of_deletes_costs_only_the_region_that_missed_them():
    with Regions("eu", "us", "ap") as r:
        r.cut("ap")
        many = keys_of(b"row:" + b"x" * 200, 4000)
        write(r["ap"], many, b"old")
        for at in range(0, len(many), 1000):
            write(r["eu"], many[at:at + 1000], None)
            tap.ok(r.sync("eu", "us"), "the connected region keeps up")
        fill_both(r)
        r.heal()
        is_in_sync(r, "after the cut")
        tap.is_(count(r["ap"], many), 0, "ap serves no deleted row")
        tap.is_((count(r["eu"], ROWS), count(r["us"], ROWS)), (1000, 1000), "the others pay none")


def expiries_in_a_local_pool_end_no_session():
    sessions_outlast_expiries("limits prefix=l: level=all\n")


def expiries_in_a_cache_that_travels_end_no_session():
    sessions_outlast_expiries("pages prefix=l: level=one regions=writes\n")


def sessions_outlast_expiries(pool):
    pools = "sessions prefix=session: level=all reserve=40% regions=writes\n" + pool
    with Regions("eu", "us", nodes=2, pools=pools, memory_limit="16m", data_dirs=True) as r:
        sessions = keys_of(b"session:" + b"x" * 200, 9000)
        write(r["eu"], SESSIONS, b"x")
        is_in_sync(r, "at first")
        r.cut("eu", "us")
        write(r["eu"], sessions, b"x")
        configure(r["us"], "tombstone_life=1s")
        write(r["us"], SESSIONS[:100], None)
        with r["us"].conn() as c:
            for at in range(0, 500000, 2000):
                c.send(b"".join(b"set l:%d 0 1 100 noreply\r\n%100d\r\n" % (n, n)
                                for n in range(at, at + 2000)))
                c.ask(b"mn\r\n")
        for index in range(2):  # the notes pass through the files and the other node
            r["us"].rest()
            r["us"].leave(index)
            r["us"].restart(index)
            r["us"].agree()
        r.heal()
        is_in_sync(r, "after the cut")
        for name in r.names:
            tap.between(count(r[name], sessions), 8900, 9000, name + " has the new sessions")
            tap.is_(count(r[name], SESSIONS[:100]), 0, "and none that has ended")
        if "regions=writes" not in pool:
            tap.ok("region_crowded" not in findings(r["eu"]), "nothing warns of a loss")


def flush_stays_at_home_where_a_region_says_so():
    for line, rows_left in ("region_flush=no", 0), ("flush_enabled=no", 1000):
        with Regions("eu", "us", nodes=2) as r:
            tap.ok(poll(lambda: "foreign_flushes" in findings(r["eu"])), "status has the advice")
            configure(r["eu"], line)
            tap.ok(poll(lambda: "foreign_flushes" not in findings(r["eu"])), "until it is taken")
            write(r["eu"], SESSIONS + ROWS, b"x")
            is_in_sync(r, "before the flush")
            tap.is_(r["us"].node(0).once(b"flush_all\r\n"), b"OK\r\n", "us is flushed")
            is_in_sync(r, "after it")
            tap.is_((count(r["eu"], SESSIONS), count(r["eu"], ROWS)), (1000, rows_left), line)
            tap.ok(poll(lambda: "region_flushed" in findings(r["us"])), "us warns of its lack")
            code, text = r["us"].node(0).ctl("regions", "--json", "--wait", "2", "eu")
            tap.ok(code == 1 and "local flush" in text and '"in_sync":false' in text
                   and ':"in_sync"' not in text, "and a wait to move users there fails", text)
            tap.is_(r["eu"].node(0).ctl("regions", "--wait", WAIT)[0], 0, "but not in eu")
            with r["eu"].conn() as c:
                assert {c.ask(b"touch %s 900\r\n" % key) for key in SESSIONS} == {b"TOUCHED\r\n"}
            r["us"].node(0).once(b"delete_prefix session:1\r\n")
            is_in_sync(r, "after a deletion by prefix")
            tap.is_(count(r["eu"], SESSIONS), 889, "which travels")
            r["us"].kill(0)
            is_in_sync(r, "after a comparison")
            tap.is_(count(r["eu"], SESSIONS), 889, "which does not bring the flush either")


def warning_of_a_flush_outlasts_restarts():
    for has_files in False, True:
        with Regions("eu", "us", nodes=2, region_flush="no", data_dirs=has_files) as r:
            write(r["eu"], SESSIONS, b"x")
            is_in_sync(r, "before the flush")
            r["us"].node(0).once(b"flush_all\r\n")
            tap.ok(poll(lambda: all("local flush" in (reason or "")
                                    for _, reason in r.states("us", "eu"))), "each node warns")
            r.cut("eu", "us")  # so that no comparison finds the lack again
            for index in range(2):
                r["us"].rest()
                r["us"].leave(index)
                if not has_files:
                    r["us"].restart(index)
                    r["us"].agree()
            for index in range(2 * has_files):
                r["us"].restart(index)
            tap.ok(poll(lambda: "region_flushed" in findings(r["us"])),
                   "after a stop of all nodes" if has_files else "after a rolling restart")


def repeat_spares_the_deleting_region():
    for option, left in ("", 2), (" repeat=everywhere", 0):
        with Regions("eu", "us", nodes=2, pools=f"default regions=deletes lag=3s{option}\n") as r:
            keys = [b"lock", b"warm"]
            write(r["eu"], keys[:1], None)
            r["eu"].node(0).once(b"delete_prefix wa\r\n")
            write(r["eu"], keys, b"since")
            is_in_sync(r, "after the deletes")
            write(r["us"], keys, b"from a lagging database")
            tap.ok(poll(lambda k=keys: count(r["us"], k) == 0), "the other region repeats both")
            is_in_sync(r, "after that")
            tap.is_(count(r["eu"], keys), left, "the deleting region" + option)


def regions_recover_when_a_clock_is_right_again():
    for ahead in 3600, -3600:
        with Regions("eu", "us", nodes=2) as r:
            clock = r.path("clock")
            r["us"].more["env"] = machines.environment(clock)
            for index in range(2):
                r["us"].leave(index)
                r["us"].restart(index)
                r["us"].agree()
                r["us"].rest()
            write(r["eu"], SESSIONS, b"old")
            is_in_sync(r, "at first")
            with open(clock, "r+b", buffering=0) as file:
                os.pwrite(file.fileno(), struct.pack("=q", ahead), 0)
                tap.ok(poll(lambda: all("its clock" in why for _, why in states(r))), "it is named")
                write(r["us"], SESSIONS[:200] + ROWS, b"saved")
                write(r["eu"], SESSIONS[:100] + ROWS, None)
                write(r["us"], SESSIONS[100:200], None)
                tap.ok(poll(lambda: not any(count(r[n], SESSIONS[:200] + ROWS) for n in r.names)),
                       f"deletes travel while a clock is {ahead} s ahead")
                write(r["us"], SESSIONS[200:300], b"us")
                os.pwrite(file.fileno(), struct.pack("=q", 0), 0)
            tap.ok(poll(lambda: read(r["eu"], SESSIONS[200:300]) == read(r["us"], SESSIONS[200:300])
                        and states(r) == {("in_sync", "-")}),
                   "they are in sync once it is right", r.describe())
            for here, there in r.names, r.names[::-1]:
                value = b"later in " + here.encode()
                write(r[here], SESSIONS[200:300], value)
                tap.ok(poll(lambda v=value, t=there: set(read(r[t], SESSIONS[200:300])) == {v}),
                       f"later writes of {here} win")
            tap.is_(count(r["eu"], SESSIONS[300:]), 700, "and no other session is lost")


def second_cluster_of_a_name_is_refused():
    with Regions("eu", "us", nodes=2) as r, \
            Cluster(1, pools_file=r.path("us.pools"), region="us", regions=r.others("us")) as new:
        def is_refused(cluster):
            return poll(lambda: all("leads to another cluster" in rows_of(node)["eu:reason"]
                                    for node in cluster.running()))

        old = r["us"]
        write(r["eu"], SESSIONS, b"x")
        write(old, ROWS, b"old")
        tap.ok(is_refused(new), "a cluster that the address does not lead to is refused")
        tap.ok(poll(lambda: "region_rival" in findings(r["eu"])), "the other region says so too")
        for now, other in (new, old), (old, new):
            r.clusters["us"] = now
            r["eu"].leave(0)  # the other node keeps its connection
            r["eu"].restart(0)
            r["eu"].agree()
            tap.ok(is_refused(other), "the load balancer is turned")
            is_in_sync(r, "with its cluster")
            if now is new:
                tap.is_(count(new, SESSIONS), 1000, "which gets the sessions")
                write(r["eu"], SESSIONS[:500] + ROWS[:500], None)
                is_in_sync(r, "after deletes")
        tap.is_(count(old, SESSIONS[:500] + ROWS[:500]) + count(r["eu"], SESSIONS[:500]), 0,
                "the old one makes up for the deletes that it has missed")


def refused_cluster_brings_its_deletes_but_no_flush():
    with Regions("eu", "us") as r, \
            Cluster(1, pools_file=r.path("us.pools"), region="us", regions=r.others("us")) as new:
        write(r["eu"], SESSIONS + ROWS, b"x")
        tap.ok(poll(lambda: "region_rival" in findings(r["eu"])), "the cluster is refused")
        write(new, SESSIONS[200:300] + ROWS[200:300], None)
        new.node(0).once(b"delete_prefix session:1\r\n")
        new.node(0).once(b"flush_all\r\n")
        with new.conn() as c:
            c.wait_seconds(2, shift=False)
        old, r.clusters["us"] = r["us"], new
        old.power_off()
        is_in_sync(r, "once the address leads to it")
        tap.is_((count(r["eu"], SESSIONS), count(r["eu"], ROWS)), (789, 900),
                "eu lacks just the deleted keys")


def errors_of_a_link_are_not_those_of_applications():
    with Regions("eu", "us") as r, r["us"].gateway() as gateway:
        def failures():
            with gateway.conn() as c:
                return [int(c.stats(b"apps")[name]) for name in ("errors", "unanswered")]

        r["us"].kill(0)
        tap.ok(b"SERVER_ERROR" in gateway.once(b"mr eu MS\r\n"), "a link gets an error")
        tap.is_(failures(), [0, 0], "which does not count")
        gateway.once(b"delete k\r\n")
        tap.is_(failures(), [1, 1], "unlike that of a client")


def link_leaves_a_gateway_without_nodes():
    with Regions("eu", "us", wait=False) as r, Cluster(1) as gone, gone.gateway() as stranded:
        gone.kill(0)
        r.fronts = {"us": [stranded]}
        r["eu"].kill(0)
        r["eu"].restart(0)
        tap.ok(poll(lambda: "SERVER_ERROR" in rows_of(r["eu"].node(0))["us:reason"]),
               "the link has reached a gateway that answers, but has no nodes", r.describe())
        r.fronts = {}
        is_in_sync(r, "through another server of the load balancer")


if __name__ == "__main__":
    program_exists()
    tap.run([returning_standby_costs_no_row, crash_loses_no_delete_and_costs_no_other_row,
             power_cut_of_a_third_region_costs_the_others_no_row, two_crashes_at_once_are_reported,
             restarts_during_a_cut_lose_no_delete, region_that_is_added_again_costs_no_row,
             removal_of_a_dead_region_by_restarts_costs_no_row, deletes_outlast_a_slip_in_the_pools,
             flush_hides_no_lost_delete, hot_keys_and_writes_crowd_out_no_delete,
             overflow_of_deletes_costs_only_the_region_that_missed_them,
             rolling_restart_during_a_cut_hands_the_deletes_over,
             handed_delete_does_not_return_to_its_region, slow_start_without_a_cut_costs_no_row,
             region_that_starts_empty_during_a_cut_has_lost_its_deletes,
             expiries_in_a_cache_that_travels_end_no_session,
             expiries_in_a_local_pool_end_no_session, flush_stays_at_home_where_a_region_says_so,
             warning_of_a_flush_outlasts_restarts,
             repeat_spares_the_deleting_region, regions_recover_when_a_clock_is_right_again,
             quick_return_without_data_is_noted, refused_cluster_brings_its_deletes_but_no_flush,
             return_without_data_after_a_cut_is_a_lasting_warning,
             errors_of_a_link_are_not_those_of_applications,
             second_cluster_of_a_name_is_refused, link_leaves_a_gateway_without_nodes])
