#!/usr/bin/python3
"""With one replica, the keys of a dead node miss or fail, and all other keys work."""

import os
import re
import sys

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import cluster  # noqa: E402
import tap  # noqa: E402
from loads import Loads, first_part, go_on, member_id, start_again  # noqa: E402
from server import program_exists  # noqa: E402


def set_peer_error(c, value):
    for node in c.running():
        tap.is_(node.ctl("config", "set", "peer_error=" + value)[0], 0, "peer_error=" + value)


def kill_one(c, loads, peer_error, word):
    """SIGKILL of one of three under load."""
    c.kill(2)
    gone, misses = loads.mark(), c.stat("get_misses")
    c.agree(2)
    go_on(loads)
    others, its = loads.kinds((0, 1), gone), loads.kinds((2,), gone)
    tap.is_({k: n for k, n in others.items() if k not in ("hit", "stored")}, {},
            word + "the others' keys are served")
    failed = "miss" if peer_error == "miss" else "error"
    tap.is_(set(its), {failed, "unstored"}, word + "gets and sets of its keys")
    tap.ok(its[failed] > 10 and its["unstored"] > 5, word + "and there were some", its)
    tap.is_(c.stat("get_misses") - misses, 0, word + "these are not counted as misses")
    counted = c.total("forward_misses" if peer_error == "miss" else "forward_errors")
    tap.ok(counted >= its[failed], word + "but apart", [n.cluster() for n in c.running()])


def killed_and_back(c, peer_error):
    set_peer_error(c, peer_error)
    ids = {n.index: member_id(c, n.index) for n in c.running()}
    with Loads(c, (0, 1)) as loads:
        first_part(c, loads)
        kill_one(c, loads, peer_error, "peer-error=%s: " % peer_error)
        start_again(c, loads, ids)
    tap.is_(loads.wrong(), [], "no answer was a wrong one")


def keys_of_a_killed_node_miss(c):
    killed_and_back(c, "miss")


def keys_of_a_killed_node_give_errors(c):
    killed_and_back(c, "error")


def multiget_survives_a_dead_node(c):
    """A get of many keys, some of a dead node."""
    keys = [b"many-%d" % i for i in range(60)]
    owners = c.owners(keys)
    c.kill(2)
    c.agree(2)
    left = [k for k in keys if owners[k] != 2]
    values = b"".join(b"VALUE %s 0 %d\r\n%s\r\n" % (k, len(k), k) for k in left)
    for peer_error in ("miss", "error"):
        set_peer_error(c, peer_error)
        with c.conn(0) as conn:
            conn.send(b"get %s\r\nmn\r\n" % b" ".join(keys))
            got = conn.until(b"MN\r\n")[:-4]
            if peer_error == "miss":
                tap.is_(got, values + b"END\r\n", "a multiget without the dead node's keys")
            else:
                tap.ok(re.search(rb"SERVER_ERROR [^\r]*\r\n$", got) and b"END" not in got,
                       "a multiget that ends with an error", got[-200:])
            got = conn.ask(b"gets %s\r\nmn\r\n" % b" ".join(keys), b"MN\r\n")
            tap.ok(re.search(rb"SERVER_ERROR [^\r]*\r\nMN\r\n$", got),
                   "gets is an error with peer-error=%s" % peer_error, got[-200:])
            dead = next(k for k in keys if owners[k] == 2)
            for request in (b"incr %s 1\r\n", b"delete %s\r\n", b"touch %s 1\r\n",
                            b"append %s 0 0 1\r\nx\r\n", b"ms %s 1\r\nx\r\n", b"md %s\r\n"):
                got = conn.ask(request % dead)
                tap.ok(got.startswith(b"SERVER_ERROR "), "an error: %r" % request, got)
            conn.send(b"set %s 0 0 1 noreply\r\nx\r\nget %s\r\n" % (dead, left[0]))
            tap.is_(conn.until(b"END\r\n"), b"VALUE %s 0 %d\r\n%s\r\nEND\r\n" % (
                left[0], len(left[0]), left[0]), "noreply says nothing of it")


if __name__ == "__main__":
    program_exists()
    cluster.run([keys_of_a_killed_node_miss, keys_of_a_killed_node_give_errors,
                 multiget_survives_a_dead_node], 3, replicas=1)
