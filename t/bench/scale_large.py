"""Takes a node with 200 million items through its life, beside one with a tenth of them.

It needs 22 GB of memory, and 30 GB in BENCH_DIR. BENCH_ONLY="20 million" runs only the small one.
"""

from __future__ import annotations

import contextlib
import os
import tempfile
import time
from typing import Iterator

import harness
import page
from cluster import Cluster
from harness import UNCOMPRESSED, Settings
from scale_node import Gauge, fill, is_settled, stat, until

VALUE = 40  # bytes


class Life:
    """The cells of one node's column."""

    def __init__(self, folder: str) -> None:
        self.gauge = Gauge(folder)
        self.cells: dict[str, list[str]] = {}

    @contextlib.contextmanager
    def stage(self, name: str) -> Iterator[None]:
        self.gauge.take()
        began = time.monotonic()
        yield
        turns, long_turns, longest = self.gauge.take()
        self.cells[name] = [page.number(time.monotonic() - began), "%s of %s; %.1f" % (
            format(long_turns, ","), format(turns, ","), longest / 1e6)]
        harness.progress(page.row([name, *self.cells[name]]))


def live(life: Life, c: Cluster, items: int, folder: str) -> None:
    tenth = items // 10
    own = {"memory_limit": items * 86 >> 20, "data_dir": folder + "/data", "fsync": "no",
           "snapshot_after": "1t", "weight": 9}
    node = c.node(c.add(**own))
    with life.stage("fill, with a log"):
        fill(node, items - tenth, VALUE)
        fill(node, tenth, VALUE, b"p:")
    with life.stage("stop, with a snapshot"):
        c.leave(0)
    with life.stage("start from that"):
        node = c.restart(0, **own) or c.node(0)
        until(lambda: node.once(b"mg k:000000000\r\n") == b"HD\r\n", "start")
    if stat(node, "curr_items") != items:
        raise harness.Failed("%d of %d items are left" % (stat(node, "curr_items"), items))
    with life.stage("delete a tenth by prefix, and count them"), node.conn() as conn:
        if conn.ask(b"delete_prefix p:\r\n") != b"DELETED %d\r\n" % tenth:
            raise harness.Failed("the count is wrong")
    with life.stage("write a tenth with a TTL of 2 s, until all are freed"):
        fill(node, tenth, VALUE, b"t:", 2)
        until(lambda: stat(node, "curr_items") == items - tenth, "expiry")
    with life.stage("a node joins, and takes a tenth"):
        c.add(memory_limit=tenth * 120 >> 20, weight=1)
        until(lambda: is_settled(c.running()) and c.stat("curr_items") == items - tenth, "join")
    c.power_off()


def tables(settings: Settings) -> page.Tables:
    head, columns = [""], []
    for millions in (1,) if settings.is_short else (20, 200):
        if settings.only not in "%d million items" % millions:
            continue
        with tempfile.TemporaryDirectory(dir=os.environ.get("BENCH_DIR") or None) as folder:
            life = Life(folder)
            with Cluster(0, "-t", "2", wait=False, env={**UNCOMPRESSED, **life.gauge.env},
                         replicas=1, drop_privileges="no", gossip_profile="lan",
                         peer_timeout="30s") as c:
                live(life, c, millions * 1000000, folder)
        head += ["%d million items, s" % millions, "turns over 1 ms; the longest, ms"]
        columns.append(life.cells)
    rows = [[name, *(cell for cells in columns for cell in cells[name])]
            for name in (columns[0] if columns else ())]
    return {"large": page.table(head, rows)}
