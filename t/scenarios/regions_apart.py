#!/usr/bin/python3
"""Expiries, flushes, clocks and bad links in one region cost the others no key."""

import os
import struct
import sys

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import machines  # noqa: E402
import tap  # noqa: E402
from cluster import WAIT, Cluster, poll  # noqa: E402
from regions import Regions, keys_of, read, rows_of, write  # noqa: E402
from regions_trouble import (  # noqa: E402
    ROWS,
    SESSIONS,
    configure,
    count,
    findings,
    is_in_sync,
    states,
)
from server import program_exists  # noqa: E402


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
            tap.ok(poll(lambda: all(rows_of(node)["eu:in_sync"] == "no"
                                    for node in r["us"].running())), "the metric agrees")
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
    tap.run([expiries_in_a_local_pool_end_no_session,
             expiries_in_a_cache_that_travels_end_no_session,
             flush_stays_at_home_where_a_region_says_so, warning_of_a_flush_outlasts_restarts,
             repeat_spares_the_deleting_region, regions_recover_when_a_clock_is_right_again,
             second_cluster_of_a_name_is_refused, refused_cluster_brings_its_deletes_but_no_flush,
             errors_of_a_link_are_not_those_of_applications, link_leaves_a_gateway_without_nodes])
