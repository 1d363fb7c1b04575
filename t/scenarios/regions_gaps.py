#!/usr/bin/python3
"""Only a region that has missed deletes pays for them, and the loss is reported."""

import os
import sys

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import tap  # noqa: E402
from cluster import poll  # noqa: E402
from regions import POOLS, Regions, keys_of, rows_of, write  # noqa: E402
from regions_trouble import (  # noqa: E402
    ROWS,
    SESSIONS,
    configure,
    count,
    fill_both,
    findings,
    is_in_sync,
    restart_all,
    states,
)
from server import program_exists  # noqa: E402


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


if __name__ == "__main__":
    program_exists()
    tap.run([region_that_starts_empty_during_a_cut_has_lost_its_deletes,
             quick_return_without_data_is_noted,
             return_without_data_after_a_cut_is_a_lasting_warning,
             region_that_is_added_again_costs_no_row,
             removal_of_a_dead_region_by_restarts_costs_no_row, deletes_outlast_a_slip_in_the_pools,
             flush_hides_no_lost_delete, hot_keys_and_writes_crowd_out_no_delete,
             overflow_of_deletes_costs_only_the_region_that_missed_them])
