#!/usr/bin/python3
"""Tests nodes that crash, leave or join late.

While it happens clients go on, and what they are answered is checked: a value is one that was
stored last, or a miss that a fault explains, or an error.
t/sim/cluster/failover_times.c checks how long they wait.
"""

import os
import sys

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import cluster  # noqa: E402
import tap  # noqa: E402
from cluster import Cluster  # noqa: E402
from loads import Loads, first_part, go_on, member_id, start_again  # noqa: E402
from server import program_exists  # noqa: E402


def replicas_serve_keys_of_a_killed_node():
    """Replicas serve the keys of a dead node, and it comes back.  At level one, its last
    writes could be lost."""
    with Cluster(3, write_level="all") as c:
        ids = {n.index: member_id(c, n.index) for n in c.running()}
        with Loads(c, (0, 1)) as loads:
            first_part(c, loads)
            c.kill(2)
            gone = loads.mark()
            c.agree(2)
            go_on(loads)
            kinds = loads.kinds((0, 1, 2), gone)
            tap.is_({k: n for k, n in kinds.items() if k not in ("hit", "stored")}, {},
                    "with copies: everything is served all the time", loads.told())
            tap.ok(loads.kinds((2,), gone)["hit"] > 10, "the dead node's keys too")
            back = loads.mark()
            start_again(c, loads, ids)
            kinds = loads.kinds((0, 1, 2), back)
            tap.is_({k: n for k, n in kinds.items() if k not in ("hit", "stored")}, {},
                    "nor is anything missed when it comes back", loads.told())
        tap.is_(loads.wrong(), [], "no answer was a wrong one")


def leaving_node_causes_no_errors():
    """SIGTERM of one node under load: it hands over its keys, and no client gets an error."""
    with Cluster(3) as c:
        c.rest()
        with Loads(c, (0, 1)) as loads:
            first_part(c, loads)
            told = loads.mark()
            code = c.leave(2)
            tap.is_(code, 0, "a node that leaves ends with 0")
            c.agree(2)
            go_on(loads)
            kinds = loads.kinds((0, 1, 2), told)
            tap.is_(kinds["error"] + kinds["unstored"], 0, "meanwhile nothing failed", loads.told())
            since = go_on(loads)
            its = loads.kinds((2,), since)
            tap.ok(its["hit"] > 20 and its["stored"] > 5, "its keys are kept by others now", its)
            kept = loads.kinds((0, 1), told)
            tap.ok(kept["miss"] <= kept["hit"] / 20, "and those of others stay where they are",
                   kept)
            tap.ok(not any("dead" in cluster.states(n).values() for n in c.running()),
                   "it is not dead but gone", [cluster.states(n) for n in c.running()])
            c.restart(2)
            c.agree(3)
            since = go_on(loads)
            kinds = loads.kinds((0, 1, 2), since)
            tap.is_(kinds["error"] + kinds["unstored"], 0, "and may come back")
        tap.is_(loads.wrong(), [], "no answer was a wrong one")


def joining_node_causes_no_errors():
    """A fourth node joins under load."""
    with Cluster(3) as c:
        with Loads(c, (0, 1)) as loads:
            first_part(c, loads)
            began = loads.mark()
            index = c.add()
            c.agree(4)
            go_on(loads)
            kinds = loads.kinds((0, 1, 2), began)
            tap.is_(kinds["error"] + kinds["unstored"], 0, "nothing fails while it joins")
            since = go_on(loads)
            kinds = loads.kinds((0, 1, 2), since)
            tap.ok(kinds["hit"] > 100, "what is stored is found", kinds)
        tap.is_(loads.wrong(), [], "no answer was a wrong one")
        owners = c.owners([b"late-%d" % i for i in range(400)])
        tap.between(list(owners.values()).count(index), 50, 150, "it owns about a quarter")


if __name__ == "__main__":
    program_exists()
    tap.run([replicas_serve_keys_of_a_killed_node, leaving_node_causes_no_errors,
             joining_node_causes_no_errors])
