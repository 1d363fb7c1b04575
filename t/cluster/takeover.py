#!/usr/bin/python3
"""magpiectl takeover: what clients do after the move wins over the copy, and slips are refused.

The command of --move stands in for the clients.  t/integration/takeover_load.py moves real ones.
"""

import os
import subprocess
import sys
import tempfile

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import tap  # noqa: E402
from cluster import CTL, Cluster  # noqa: E402
from fake_servers import Fake  # noqa: E402
from machines import Load, read, records, write  # noqa: E402
from server import Server, program_exists  # noqa: E402
from takeovers import DONE, FAILED, SPLIT, USAGE, begun, sends, takeover, words  # noqa: E402
from warming import MEMCACHED, item, warm  # noqa: E402

NEVER = "--move", "echo THE MOVE HAS RUN"
# Each leaves its client thinking that the key is absent.
REMOVALS = (b"delete %s\r\n", b"incr %s 1\r\n", b"replace %s 0 0 1\r\n2\r\n", b"touch %s -1\r\n",
            b"append %s 0 0 1\r\n2\r\n", b"cas %s 0 0 1 7\r\n2\r\n", b"md %s I\r\n", b"ma %s\r\n",
            b"gat -1 %s\r\n", b"touch %s 1000000000\r\n", b"gat 1000000000 %s\r\n",
            b"mg %s T1000000000\r\n")


def is_refused(result, text, name, status=FAILED):
    tap.ok(result[0] == status and text in result[2] and "THE MOVE" not in result[2], name, result)


def changes_win_over_the_copy(gateway, old):
    removed = {b"removed-%d" % i: request for i, request in enumerate(REMOVALS)}
    write(old, {**records(b"same"), **dict.fromkeys(removed, b"1"), b"new": b"1"})
    with old.conn() as conn:
        conn.set(b"ttl", b"x", 77, 1000)
    move = sends(gateway, b"".join(request % key for key, request in removed.items())
                 + b"set new 0 0 1\r\n2\r\ntouch same-1 900\r\nmg same-2 T900\r\n")
    status, counts, said = takeover(gateway, old, "--move", move)
    tap.is_((status, counts.get("copied"), counts.get("changed")), (DONE, 501, len(removed) + 1),
            "the counts", said)
    tap.is_(read(gateway, [*removed, b"new"]), {**dict.fromkeys(removed), b"new": b"2"},
            "no changed key has its old value")
    tap.is_(read(gateway, records(b"same")), records(b"same"), "all others have arrived")
    with gateway.conn() as conn:
        _, flags, _, ttl = item(conn, b"ttl")
    tap.ok(flags == 77 and 800 < ttl <= 1000, "with their flags and TTLs", (flags, ttl))
    is_refused(takeover(gateway, old, *NEVER), "way back", "a second takeover is refused")


def client_that_stays_ends_the_run(gateway, old):
    write(old, records(b"key", 400, b"x" * 100))
    run = begun(words(gateway, old, "--move", "true", "--rate", "32k"))
    write(old, {b"key-1": None})
    said = run.communicate()[0]
    tap.ok(run.returncode == SPLIT and "two caches" in said, "it exits with 1", said)
    is_refused(takeover(gateway, old, "--resume"), "two caches", "and so does --resume", SPLIT)


def interrupted_run_resumes(gateway, old):
    values = records(b"key", 400, b"x" * 100)
    write(old, values)
    is_refused(takeover(gateway, old, "--resume", *NEVER), "no record", "nothing to resume")
    is_refused(takeover(gateway, old, "--move", "false"), "has failed", "the move fails")
    run = begun(words(gateway, old, "--resume", "--move", "true", "--rate", "8k"))
    run.kill()
    run.communicate()
    deleted = records(b"key", 200, None)
    write(gateway, deleted)
    status, _, said = takeover(gateway, old, "--resume", *NEVER)
    tap.ok(status == DONE and "THE MOVE" not in said, "it resumes without a second move", said)
    tap.is_(read(gateway, values), {**values, **deleted}, "deletes in between stay")


def unfinished_move_resumes_only_without_writes(gateway, old):
    for end in "false", "kill -9 $PPID":
        gateway.ctl("flush")
        takeover(gateway, old, "--move", sends(gateway, b"set key 0 0 1\r\n1\r\n") + "; " + end)
        write(old, {b"key": b"2"})
        is_refused(takeover(gateway, old, "--resume", *NEVER), "two caches", end, SPLIT)


def move_that_has_moved_no_client_can_be_mended(gateway, old):
    for move, status in ("false", FAILED), ("true", SPLIT):
        gateway.ctl("flush")
        with Load(lambda _: write(old, {b"key": b"1"})):
            is_refused(takeover(gateway, old, "--move", move), "add --resume", move, status)
        write(old, {b"key": b"2"})
        result = takeover(gateway, old, "--resume", "--move", "echo MENDED")
        tap.ok(result[0] == DONE and "MENDED" in result[2], "the new command runs", result)
        tap.is_(read(gateway, [b"key"]), {b"key": b"2"}, "the last value arrives")


def idle_remote_client_fails_the_run(gateway, _):
    def answer(line):
        if line == b"stats conns\r\n":
            return (b"STAT 9:addr tcp:192.0.2.1:7\r\nSTAT 9:state conn_waiting\r\n"
                    b"STAT 9:secs_since_last_cmd 99\r\nEND\r\n")
        return {b"mg": b"EN\r\n", b"mn": b"MN\r\n"}.get(line[:2], b"END\r\n")

    is_refused(takeover(gateway, Fake(answer), "--move", "true"), "from tcp:192.0.2.1:7",
               "a connection that it cannot close", SPLIT)


def slow_move_fails_only_after_writes_to_both(gateway, old):
    to_new, to_old = (sends(server, b"set key 0 0 1\r\n1\r\n") for server in (gateway, old))
    result = takeover(gateway, old, "--move", "sleep 0.3; %s; %s" % (to_old, to_new))
    tap.is_(result[0], DONE, "the gateway gets the last write", result)
    gateway.ctl("flush")
    is_refused(takeover(gateway, old, "--move", "%s; sleep 0.6; %s" % (to_new, to_old)), "flush",
               "the old server gets it", SPLIT)
    is_refused(takeover(gateway, old, "--resume", *NEVER), "flush", "no way around it", SPLIT)
    gateway.ctl("flush")
    takeover(gateway, old, "--move", to_new + "; false")
    is_refused(takeover(gateway, old, "--resume", "--move", to_old), "flush",
               "the old server gets it during a second attempt", SPLIT)


def idle_client_is_named(gateway, old):
    with tempfile.TemporaryDirectory() as folder, \
            Server("-s", folder + "/s", program=MEMCACHED, tcp=False, unix=folder + "/s") as local:
        for server, name in (old, "from tcp:127.0.0.1:"), (local, "from unix:"):
            with server.conn() as idle:
                idle.set(b"key", b"1")
                is_refused(takeover(gateway, server, "--move", "true"), name, name, SPLIT)
            result = takeover(gateway, server, "--resume")
            tap.is_(result[0], DONE, "it ends well once that client is gone", result)


def slips_are_refused_before_the_move(gateway, old):
    write(old, records(b"key", 400, b"x" * 1000))
    is_refused(takeover(gateway, old), "needs --move", "no command", USAGE)
    is_refused(takeover(gateway, old, *NEVER, "--used-within", "a day"), "2h", "no time", USAGE)
    is_refused(takeover(old, old, *NEVER), "with -s", "the target is memcached")
    is_refused(takeover(gateway, gateway, *NEVER), "name the old", "the source is the gateway")
    is_refused(takeover(gateway, old, *NEVER, "--rate", "2k"), "tombstone_life=1h", "a slow copy")
    with Server() as alone, Server("-X", program=MEMCACHED) as silent:
        is_refused(takeover(alone, old, *NEVER), "with -s", "a standalone target")
        is_refused(takeover(gateway, silent, *NEVER), "-X", "a source that lists no keys")
    with Server(program=MEMCACHED) as flushed:
        flushed.once(b"flush_all 600\r\n")
        is_refused(takeover(gateway, flushed, *NEVER), "delayed flush", "a flush that is not due")
    write(old, {b"magpie:takeover": b"x"})
    is_refused(takeover(gateway, old, *NEVER), "filled from", "a source with a cluster's keys")
    write(old, {b"magpie:takeover": None})
    write(gateway, {b"trial": b"1"})
    is_refused(takeover(gateway, old, *NEVER), "after a trial", "a target with keys")
    gateway.ctl("set", "magpie:takeover", "")
    with tempfile.NamedTemporaryFile() as password:
        password.write(b"secret")
        password.flush()
        result = takeover(gateway, old, "--move", "true", "--user", "a", "--password-file",
                          password.name)
    tap.is_(result[0], DONE, "the operator overrides that", result)
    tap.is_(old.once(b"stats\r\n").count(b"STAT cmd_set 401\r\n"), 1, "it has got no login")


def recent_keys_come_first(gateway, _):
    ages = {b"k%d" % age: age for age in (5000, 0, 90000, 60, 7, 86400, 3, 600)}
    asked = []

    def answer(line):
        if line.startswith(b"mg "):
            if b"magpie:takeover" in line:
                return b"EN\r\n"
            asked.append(line.split()[1])
            return b"VA 1 f0 t-1\r\nx\r\n"
        if line.startswith(b"lru_crawler metadump"):
            return b"".join(b"key=%s exp=-1 la=%d cas=1\n" % (key, 100000 - age)
                            for key, age in ages.items()) + b"END\r\n"
        return b"MN\r\n" if line == b"mn\r\n" else b"STAT time 100000\r\nEND\r\n"

    status, counts, said = takeover(gateway, Fake(answer), "--move", "true", "--used-within", "24h")
    tap.is_((status, counts.get("unused")), (DONE, 1), "one key is older than a day", said)
    tap.is_(asked, sorted(ages, key=ages.get)[:-1], "the others are read by their last use")
    tap.ok("warning: --used-within" in said, "it warns of that time", said)
    gateway.ctl("flush")
    status, counts, said = takeover(gateway, Fake(answer), "--move", "true")
    tap.is_((status, counts.get("copied")), (DONE, len(ages)), "by default, all are copied", said)


def other_copies_warn(gateway, old):
    write(old, records(b"key", 300, b"x" * 100))
    with Load(lambda _: write(old, {b"key-1": b"new"})):
        said = warm(gateway, old.port, "--rate", "64k")[2]
    tap.ok("still write" in said and "takeover" in said, "warm-from of a server in use", said)
    write(gateway, records(b"key", 300, None) | {b"other": b"1"})
    script = "'{0}' -s 127.0.0.1:{1} backup - | '{0}' -s 127.0.0.1:{2} restore -"
    said = subprocess.getoutput(script.format(CTL, gateway.port, old.port))
    tap.ok("outdated" in said and "flush" in said, "restore into a server with items", said)


def main():
    program_exists()
    with Cluster(3, "-t", "2") as c, c.gateway() as gateway:
        c.rest()
        for test in (changes_win_over_the_copy, client_that_stays_ends_the_run,
                     interrupted_run_resumes, unfinished_move_resumes_only_without_writes,
                     move_that_has_moved_no_client_can_be_mended, idle_client_is_named,
                     idle_remote_client_fails_the_run, slow_move_fails_only_after_writes_to_both,
                     slips_are_refused_before_the_move,
                     recent_keys_come_first, other_copies_warn):
            if tap.is_wanted(test):
                tap.is_(gateway.ctl("flush")[0], DONE, "flush")
                with Server(program=MEMCACHED) as old:
                    tap.guarded(test, gateway, old)
    tap.done()


main()
