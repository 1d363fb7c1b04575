#!/usr/bin/python3
"""Crashes and restarts in one region lose no delete, and cost the others no key."""

import os
import sys

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import tap  # noqa: E402
from cluster import poll  # noqa: E402
from regions import POOLS, Regions, keys_of, rows_of, write  # noqa: E402
from regions_trouble import ROWS, count, fill_both, is_in_sync, restart_all  # noqa: E402
from server import program_exists  # noqa: E402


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


if __name__ == "__main__":
    program_exists()
    tap.run([returning_standby_costs_no_row, crash_loses_no_delete_and_costs_no_other_row,
             power_cut_of_a_third_region_costs_the_others_no_row, two_crashes_at_once_are_reported,
             restarts_during_a_cut_lose_no_delete,
             rolling_restart_during_a_cut_hands_the_deletes_over,
             handed_delete_does_not_return_to_its_region, slow_start_without_a_cut_costs_no_row])
