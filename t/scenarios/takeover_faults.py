#!/usr/bin/python3
"""A takeover brings no deleted key back when notes are forgotten or lost, or a clock is ahead.

Arguments name the scenarios to run.
"""

import os
import shutil
import signal
import sys
import time

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import resp  # noqa: E402
import tap  # noqa: E402
import tenant_gateways  # noqa: E402
from cluster import CTL, Cluster, option  # noqa: E402
from fake_servers import Fake  # noqa: E402
from machines import Load, Machines, read, records, run, store, write  # noqa: E402
from server import Server  # noqa: E402
from takeovers import DONE, FAILED, SPLIT, begun, sends, takeover, words  # noqa: E402
from warming import MEMCACHED  # noqa: E402

VALUES, DELETED = records(b"key", 600, b"x" * 100), records(b"key", 300, None)


def version_now(node):
    with node.conn() as conn:
        return int(conn.ask(b"ms mark 1 c\r\nx\r\n").split(b" c")[1])


def version_after(c):
    """Returns a version that the clocks of all nodes have passed."""
    version = version_now(c.node(0))
    for node in c.running():
        with node.conn() as conn:
            c.until(lambda: int(conn.stats(b"node")["version_clock"]) > version, "its clock passes")
    return version


def offered(node, keys, version, more=b""):
    """Returns the keys that "ms MV" stores."""
    with node.conn() as conn:
        conn.send(b"".join(b"ms %s 1 MV E%d%s\r\nx\r\n" % (key, version, more) for key in keys))
        return [key for key in keys if conn.line() == b"HD\r\n"]


def deletes_outlast_their_tombstones():
    with Machines(3, tombstone_life="1s") as forgets, Machines(3, tombstone_life="1s") as keeps:
        tap.is_(keeps.node(0).ctl("config", "set", "--all", "tombstone_life=1h")[0], DONE,
                "tombstone_life is live")
        versions = {}
        for c in forgets, keeps:
            c.synced()
            versions[c] = version_now(c.node(0))
            store(c.node(0), DELETED)
        # Nodes forget nothing for a minute after a member has joined. A later note drops old ones.
        count = iter(range(10 ** 6))
        forgets.until(lambda: time.sleep(1) or write(forgets.node(0), VALUES, ttl=1) and
                      write(forgets.node(0), records(b"more%d" % next(count), 3000, None)) and
                      not offered(forgets.node(0), records(b"probe%d" % next(count), 30),
                                  versions[forgets]), "old versions are refused", 240)
        for c in forgets, keeps:
            tap.is_(offered(c.node(0), DELETED, versions[c]), [], "no deleted key comes back")
        others = list(records(b"other"))
        tap.is_(offered(keeps.node(0), others, versions[keeps]), others, "others are taken")
        tap.between(len(offered(forgets.node(0), others, versions[forgets], b" Lrestore=0")), 450,
                    500, "a restore of old files works, but for doubts by recent deletes")


def with_a_crash(replicas, disks):
    """Returns the unchanged keys that arrive if a node crashes and returns before the copy."""
    with Machines(3, replicas=replicas, disks=disks, write_level="all", tombstone_life="1h") as c:
        c.synced()
        version = version_now(c.node(0))
        store(c.node(0), DELETED)
        c.kill(1)
        c.agree()
        tap.is_(offered(c.node(0), DELETED, version), [], "no key is back while the node is dead")
        c.restart(1)
        c.synced()
        tap.is_(offered(c.node(0), DELETED, version), [], "nor after its return")
        return len(offered(c.node(0), records(b"same", 1000), version))


def notes_outlast_a_crash():
    for disks in False, True:
        tap.is_(with_a_crash(2, disks), 1000, "unchanged keys arrive")


def lost_notes_refuse_copies():
    tap.between(with_a_crash(1, False), 0, 700, "the node that has lost its notes takes no copy")


def loss_of_notes_reaches_other_nodes():
    with Machines(3, replicas=2, write_level="all", tombstone_life="1h") as c:
        c.synced()
        version = version_now(c.node(0))
        store(c.node(0), DELETED)
        for index in 1, 2:
            c.kill(index)
        for index in 1, 2:
            c.restart(index)
            c.synced()
        tap.is_(offered(c.node(0), DELETED, version), [], "no key is back after two crashes")
        c.add()
        c.synced()
        tap.is_(offered(c.node(0), DELETED, version), [], "nor at a new node")
        later = list(records(b"later"))
        tap.is_(offered(c.node(0), later, version_after(c)), later, "a later takeover works")


def missed_touch_spares_an_absent_copy():
    with Machines(3, replicas=2, disks=True, fsync="always", write_level="all") as c:
        c.synced()
        sessions = store(c.node(0), records(b"session"))
        for index in 1, 2:
            c.kill(index)
        shutil.rmtree(os.path.join(c.folder, "data-1"))
        c.agree()
        c.restart(1)
        c.agree()
        with c.conn() as conn:
            c.until(lambda: {b"TOUCHED\r\n", b"NOT_FOUND\r\n"} == {
                conn.ask(b"touch %s 1000\r\n" % key) for key in sessions}, "some touches miss")
        c.restart(2)
        c.synced()
        c.expect(sessions, "all sessions are back")


def missed_removals_of_redis_refuse_copies():
    removals = ("EXPIREAT @ 1000000000", "GETEX @ EXAT 1000000000", "MULTI;GET @;DEL @;EXEC",
                "MULTI;GET @;EXPIRE @ -1;EXEC", "GETDEL @")
    with Cluster(1, resp.PORT) as c, resp.connect(resp.port_of(c.node(0))) as conn:
        c.rest()
        version = version_now(c.node(0))
        for i, lines in enumerate((*removals, "MULTI;GET @;EXPIRE @ 900;EXEC")):
            for line in lines.replace("@", "key%d" % i).split(";"):
                resp.ask(conn, *line.split())
        keys = [b"key%d" % i for i in range(len(removals) + 1)]
        tap.is_(offered(c.node(0), keys, version), keys[-1:], "only a later expiry spares the key")


def flush_during_the_copy():
    with Machines(3, tombstone_life="1h") as c, Server(program=MEMCACHED) as old:
        c.synced()
        write(old, records(b"key", 3000, b"x" * 100))
        process = begun(words(c.node(0), old, "--move", "true", "--rate", "100k"))
        c.node(1).ctl("flush")
        said = process.communicate()[0]
        tap.ok(process.returncode != DONE and "flushed" in said, "the run stops", said)
        tap.is_(set(read(c.node(0), records(b"key", 3000)).values()), {None}, "no key is back")


def small_cluster_fails_the_run():
    with Machines(1, memory_limit="8m", compression="no") as c, Server(program=MEMCACHED) as old:
        c.synced()
        write(old, records(b"key", 300, b"x" * 100000))
        status, counts, said = takeover(c.node(0), old, "--move", "true")
        tap.ok(status == FAILED and counts["failed"] > 150 and "memory" in said,
               "evicted copies count as failed", (status, counts, said))


def lost_node_fails_the_run():
    """The node is lost during the copy, with its copies and its notes."""
    values = records(b"key", 3000, b"x" * 100)
    with Machines(3, replicas=1, tombstone_life="1h") as c, Server(program=MEMCACHED) as old:
        c.synced()
        write(old, values)
        entry = c.node(0)
        process = begun(words(entry, old, "--move", "true", "--rate", "100k"))
        c.until(lambda: c.stat("curr_items") > 500, "some copies have arrived")
        process.send_signal(signal.SIGSTOP)
        lost = 2 if any(b"takeover" in key for key in c.node(1).held()) else 1
        c.kill(lost)
        c.restart(lost)
        c.synced()
        process.send_signal(signal.SIGCONT)
        said = process.communicate()[0]
        missing = list(read(entry, values).values()).count(None)
        tap.ok(process.returncode == FAILED and "changed      0," in said and
               "failed       %d\n" % missing in said, "lost keys have failed", (missing, said))
        changed = store(entry, records(b"key", 100, b"new"))
        status, counts, said = takeover(entry, old, "--resume")
        missing = list(read(entry, values).values()).count(None)
        tap.is_((status, counts["failed"], counts["changed"]), (FAILED, missing, 3000 - missing),
                "--resume tells them from changed keys", said)
        tap.is_(read(entry, changed), changed, "which stay")


def deleted_copies_have_not_failed():
    values = records(b"key", 1000, b"x" * 100)
    with Machines(3, tombstone_life="1h") as c, Server(program=MEMCACHED) as old:
        c.synced()
        write(old, values)
        process = begun(words(c.node(0), old, "--move", "true", "--rate", "50k"))
        c.until(lambda: c.stat("curr_items") > 500, "some copies have arrived")
        store(c.node(0), dict.fromkeys(values))
        said = process.communicate()[0]
        tap.is_(process.returncode, DONE, "it ends well", said)


def move_to_a_shared_gateway_must_be_quick():
    with Cluster(1) as c, c.gateway() as gateway:
        c.rest()
        store(gateway, {b"magpie:takeover": b""})
        with Load(lambda _: write(gateway, {b"other": b"1"})):
            for pause, status in (0.2, DONE), (1.1, SPLIT):
                with Server(program=MEMCACHED) as old:
                    move = "sleep %s; '%s' -s 127.0.0.1:%d set key 1" % (pause, CTL, old.port)
                    result = takeover(gateway, old, "--move", move)
                    tap.is_(result[0], status, "a write after %s s" % pause, result)


def busy_clients_must_reach_the_gateway():
    """The old server counts a get at each look, until the command of --move has run."""
    with Cluster(1, tombstone_life="1h") as c, c.gateway() as gateway:
        c.rest()
        moved, gets = os.path.join(gateway.dir, "moved"), [0]

        def answer(line):
            if line == b"stats\r\n":
                gets[0] += not os.path.exists(moved)
                return b"STAT cmd_get %d\r\nEND\r\n" % gets[0]
            return {b"mg": b"EN\r\n", b"mn": b"MN\r\n"}.get(line[:2], b"END\r\n")

        old = Fake(answer)
        status, _, said = takeover(gateway, old, "--move", "touch " + moved)
        tap.ok(status == SPLIT and "none has reached" in said and "to undo the move" in said,
               "the clients have vanished", said)
        os.remove(moved)
        move = "touch %s; %s" % (moved, sends(gateway, b"get key\r\n"))
        result = takeover(gateway, old, "--resume", "--move", move)
        tap.is_(result[0], DONE, "a mended move ends well", result)


def rare_client_that_stays_is_noticed():
    """The old server has had a get each five seconds, and counts the next as long after the
    move."""
    with Cluster(1, tombstone_life="1h") as c, c.gateway() as gateway:
        c.rest()
        moved = os.path.join(gateway.dir, "moved")

        def answer(line):
            if line == b"stats\r\n":
                is_due = os.path.exists(moved) and time.time() > os.path.getmtime(moved) + 5
                return b"STAT uptime 500\r\nSTAT cmd_get %d\r\nEND\r\n" % (100 + is_due)
            return {b"mg": b"EN\r\n", b"mn": b"MN\r\n"}.get(line[:2], b"END\r\n")

        status, _, said = takeover(gateway, Fake(answer), "--move", "touch " + moved)
        tap.ok(status != DONE and "still gets commands" in said, "the run fails", said)


def clock_of_one_node_is_ahead():
    for ahead in range(3):
        with Machines(3, clocks={ahead: 3}) as c, Server(program=MEMCACHED) as old:
            c.synced()
            write(old, VALUES)
            move = sends(c.node(0), b"".join(b"delete %s\r\n" % key for key in DELETED))
            tap.is_(takeover(c.node(0), old, "--move", move)[0], DONE, "it ends well")
            tap.is_(read(c.node(0), VALUES), {**VALUES, **DELETED}, "each delete wins")


def tenant_takes_over_beside_others():
    with tenant_gateways.cluster(3) as (_, c):
        keys = option("cluster_keys", tenant_gateways.derive("shop"))
        with Server(program=MEMCACHED) as old:
            result = takeover(c.node(0), old, "--move", "true")
            tap.ok("team's gateway" in result[2], "a node is refused as the target", result)
        for prefix, setting, options in ((b"", ["--key-prefix=shop:a:"], ()),
                                         (b"shop:b:", [], ("--prefix", "shop:b:"))):
            with c.gateway(keys, *setting) as gateway, Server(program=MEMCACHED) as old:
                tenant_gateways.stores(gateway, prefix + b"probe")
                write(gateway, {prefix + b"probe": None})
                values = records(prefix + b"key")
                write(old, values)
                result = takeover(gateway, old, "--move", "true", *options)
                tap.is_(result[0], DONE, "the keys of other tenants do not count", result)
                tap.is_(read(gateway, values), values, "its keys arrive")


run([deletes_outlast_their_tombstones, notes_outlast_a_crash, lost_notes_refuse_copies,
     loss_of_notes_reaches_other_nodes, missed_touch_spares_an_absent_copy,
     missed_removals_of_redis_refuse_copies,
     lost_node_fails_the_run, deleted_copies_have_not_failed,
     small_cluster_fails_the_run, flush_during_the_copy, move_to_a_shared_gateway_must_be_quick,
     busy_clients_must_reach_the_gateway, rare_client_that_stays_is_noticed,
     clock_of_one_node_is_ahead, tenant_takes_over_beside_others],
    sys.argv[1:])
