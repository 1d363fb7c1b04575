#!/usr/bin/python3
"""magpiectl takeover compares both sides first, drops duplicates, and can move without a copy."""

import os
import sys

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import tap  # noqa: E402
from cluster import Cluster, free_row  # noqa: E402
from fake_servers import Fake  # noqa: E402
from logins import login, user_file  # noqa: E402
from machines import read, records, write  # noqa: E402
from server import Server, program_exists  # noqa: E402
from takeovers import DONE, FAILED, USAGE, sends, takeover  # noqa: E402
from warming import MEMCACHED  # noqa: E402

MARK = b"magpie:takeover"


def check_lists_both_sides_and_changes_nothing(gateway):
    with Server("-c", 500, program=MEMCACHED) as old:
        write(old, records(b"key"))
        status, plan, said = takeover(gateway, old, "--check", "--move", "echo THE MOVE")
        tap.ok(status == DONE and "THE MOVE" not in said, "it runs no command", said)
        tap.is_((plan["memcached"], plan["gateway"]["max_connections"], plan["refusals"]),
                ({"max_connections": 500, "item_size_max": 1 << 20, "addresses": ["127.0.0.1"]},
                 1024, []), "the limits and addresses")
        tap.ok(plan["version"].startswith("1.6") and plan["free_bytes"] > plan["bytes"] > 0,
               "the version and the memory", plan)
        tap.is_(set(read(gateway, [MARK, b"key-1"]).values()), {None}, "the cluster stays empty")
        with old.conn() as conn:
            conn.get(b"key-1")
            said = takeover(gateway, old, "--check")[2]
        tap.ok("does not move 1 clients" in said, "a client of this user would stay", said)


def difference_is_refused_before_the_move(gateway):
    for options, remedy in ((("-I", "4m"), "item_size_max = 4194304"),
                            (("-c", 1025), "max_connections = 1025"),
                            (("-F",), "flush_enabled = no"),
                            (("-l", "127.0.0.1,127.0.0.2"), "does not listen on 127.0.0.2")):
        with Server(*options, "-p", free_row(1, "0.0.0.0"), program=MEMCACHED) as old:
            for words in ("--check",), ("--move", "echo THE MOVE"):
                status, _, said = takeover(gateway, old, *words)
                tap.ok(status == FAILED and remedy in said and "THE MOVE" not in said,
                       "%s: %s" % (words[0], remedy), said)
    with Server("-I", "4m", "-c", 1025, program=MEMCACHED) as old:
        tap.is_(len(takeover(gateway, old, "--check")[1]["refusals"]), 2, "one run names all")
    tap.is_(read(gateway, [MARK]), {MARK: None}, "no takeover has begun")


def gateway_without_the_old_login_is_refused(gateway):
    with user_file() as (folder, users), \
            Server("-Y", users, program=MEMCACHED, login=login()) as old:
        password = os.path.join(folder, "password")
        with open(password, "w") as file:
            file.write("s3cret")
        said = takeover(gateway, old, "--check", "--user", "bob", "--password-file", password)[2]
        tap.ok("only the old server asks for a login" in said, "it would let all in", said)


def key_of_two_servers_is_dropped(gateway):
    with Server(program=MEMCACHED) as a, Server(program=MEMCACHED) as b, \
            Server(program=MEMCACHED) as c:
        twice, thrice = records(b"twice", 300, b"a"), records(b"thrice", 10, b"a")
        write(a, {**twice, **thrice, b"a": b"a", b"deleted": b"a", b"new": b"a"})
        write(b, dict.fromkeys([*twice, *thrice, b"b", b"deleted", b"written", b"new"], b"b"))
        write(c, dict.fromkeys([*thrice, b"c"], b"c"))
        tap.is_(takeover(gateway, a, "--move", "true")[0], DONE, "the first server")
        write(gateway, {b"deleted": None, b"written": b"client"})
        status, counts, said = takeover(gateway, b, "--move",
                                        sends(gateway, b"set new 0 0 6\r\nclient\r\n"))
        tap.is_((status, counts.get("copied"), counts.get("duplicates"), counts.get("changed")),
                (DONE, 1, 311, 2), "the second server", said)
        tap.is_(takeover(gateway, c, "--move", "true")[0], DONE, "the third server")
        gone = dict.fromkeys([*twice, *thrice, b"deleted", b"written"])
        tap.is_(read(gateway, gone), gone, "no server's value is left")
        tap.is_(takeover(gateway, b, "--resume")[0], DONE, "a second pass")
        kept = {b"a": b"a", b"b": b"b", b"c": b"c", b"new": b"client"}
        tap.is_(read(gateway, kept), kept, "single keys and a write after the move stay")


def move_without_a_copy_leaves_all_keys(gateway):
    with Server("-X", program=MEMCACHED) as unlisted, Server(program=MEMCACHED) as old:
        write(old, {b"key": b"1"})
        tap.is_(takeover(gateway, old, "--no-copy", "--used-within", "1h")[0], USAGE, "a slip")
        tap.is_(takeover(gateway, old, "--no-copy", "--move", "false")[0], FAILED, "a failed move")
        status, counts, said = takeover(gateway, old, "--resume", "--move", "echo MOVED")
        tap.ok(status == DONE and "MOVED" in said and counts["copied"] == 0 and
               read(gateway, [b"key"]) == {b"key": None}, "--resume copies nothing either", said)
        result = takeover(gateway, unlisted, "--no-copy", "--move", "true")
        tap.is_((result[0], result[2]), (DONE, ""), "it needs no list of keys")
    ancient = Fake(lambda line: b"END\r\n" if line.startswith(b"stats") else b"ERROR\r\n")
    said = takeover(gateway, ancient, "--check")[2]
    tap.ok("before 1.6 needs --no-copy" in said, "a copy needs meta commands", said)
    result = takeover(gateway, ancient, "--no-copy", "--move", "true")
    tap.is_(result[0], DONE, "a move without a copy does not", result)


def main():
    program_exists()
    with Cluster(1, "-t", "1", tombstone_life="1h") as c, c.gateway() as gateway:
        c.rest()
        for test in (check_lists_both_sides_and_changes_nothing,
                     difference_is_refused_before_the_move,
                     gateway_without_the_old_login_is_refused, key_of_two_servers_is_dropped,
                     move_without_a_copy_leaves_all_keys):
            if tap.is_wanted(test):
                tap.is_(gateway.ctl("flush")[0], DONE, "flush")
                tap.guarded(test, gateway)
    tap.done()


main()
