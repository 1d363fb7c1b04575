"""Checks what the HTTP port of one node shows of a cluster of three, and does to it."""

import tap
from cluster import Cluster
from server import wait_until
from web import Stream, ask, status


def members(**settings):
    """What one node shows of others."""
    with Cluster(3, http="127.0.0.1:0", **settings) as c:
        nodes = c.nodes
        stream = Stream(nodes[0], "/events?mutations=")

        def all_are_shown():  # the stream watches a node later if that node is slow to answer
            for number in range(30):
                status(nodes[number % 3], "POST", "/set?key=k%d&value=%d" % (number, number))
            return {data.get("key") for _, data in list(stream.events)} >= {
                "k%d" % number for number in range(30)}
        tap.ok(wait_until(all_are_shown), "every node's writes are shown by one", stream.events)
        got = [ask(nodes[(number + 1) % 3], "GET", "/get/k%d" % number)[2] for number in range(30)]
        tap.is_([int(g["value"]) for g in got], list(range(30)), "each key from another node")
        tap.is_(len({g["node"] for g in got}), 3, "all of them own some")
        where = [ask(nodes[0], "GET", "/where/k%d" % n)[2] for n in range(30)]
        tap.is_([w["acting"]["node"] for w in where], [g["node"] for g in got], "where says so too")
        tap.ok(all(len(w["holders"]) == 2 for w in where), "two hold each")
        data = ask(nodes[1], "GET", "/cluster")[2]
        tap.is_(({m["client"] for m in data["members"]}, data["ready"]),
                ({"127.0.0.1:%d" % n.port for n in nodes}, True), "the members")
        tap.is_(round(sum(m["share"] for m in data["members"]), 2), 1.0, "and their shares")
        ring = ask(nodes[2], "GET", "/ring")[2]
        tap.is_(sum(r["last"] - r["first"] + 1 for r in ring["ranges"]), 4096, "the whole ring")
        wait_until(lambda: not c.astray([b"k%d" % number for number in range(30)]))

        def of_all():  # a node that does not answer in time has an error instead
            rows = ask(nodes[0], "GET", "/stats?node=all")[2]["nodes"]
            return all("stats" in row for row in rows) and rows
        rows = wait_until(of_all)
        tap.is_(sum(r["stats"]["curr_items"] for r in rows), 60, "statistics of all")
        tap.ok(wait_until(lambda: ask(nodes[0], "GET", "/stats?node=" + rows[2]["node"])[2].get(
            "client") == rows[2]["client"]), "and of one")
        gone = "127.0.0.1:%d" % nodes[2].port
        tap.is_(status(nodes[0], "POST", "/cluster/forget", {"node": gone}), 409,
                "a live node cannot be forgotten")
        tap.is_(status(nodes[0], "POST", "/cluster/forget", {"node": "x:1"}), 404, "unknown")
        tap.is_([status(nodes[0], "POST", "/cluster/" + w, b) for w, b in
                 (("join", {"place": "a b"}), ("join", None), ("forget", {"place": "x"}))],
                [400, 400, 400], "no words")
        c.kill(2)
        tap.ok(stream.has("member", event="died", client=gone), "its death is shown", stream.events)
        tap.ok("error" in [r for r in ask(nodes[0], "GET", "/stats?node=all")[2]["nodes"]
                           if r["client"] == gone][0], "it has no statistics")
        tap.is_(status(nodes[0], "POST", "/cluster/forget", {"node": gone}), 202, "forget")
        c.start(2)
        c.agree()

        def shown():
            status(nodes[2], "POST", "/set?key=back&value=1")
            return any(data.get("key") == "back" for _, data in list(stream.events))
        tap.ok(wait_until(shown), "a node that is back is watched again", stream.events[-5:])
        stream.close()
        tap.is_(status(nodes[1], "POST", "/cluster/drain"), 202, "drain")
        tap.is_(nodes[1].wait(), 0, "the node ends")
