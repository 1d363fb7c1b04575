#!/usr/bin/python3
"""What operators see of a node with flash: memcached's statistics, /health and the status."""

import json
import os
import sys

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import flashing  # noqa: E402
import tap  # noqa: E402
from server import program_exists, wait_until  # noqa: E402
from web import ask  # noqa: E402

# In the order of memcached 1.6.45.
KEYS = """get_extstore get_aborted_extstore get_oom_extstore recache_from_extstore
    miss_from_extstore badcrc_from_extstore""".split() + ["extstore_" + name for name in """
    memory_pressure compact_lost compact_rescues compact_resc_cold compact_resc_old compact_skipped
    page_allocs page_evictions page_reclaims pages_free pages_used objects_evicted objects_read
    objects_written objects_used bytes_evicted bytes_written bytes_read bytes_used bytes_fragmented
    limit_maxbytes io_queue""".split()]


def fill_and_read(conn, count):
    """Until the node has read a value from flash. A read that times out is a miss."""
    keys = flashing.fill(conn, count)

    def has_hit():
        flashing.read(conn, keys)
        return conn.stats(b"flash")["state"] == "ok" and conn.stats()["get_extstore"] != "0"
    wait_until(has_hit)


def statistics_are_memcached_s():
    with flashing.node() as node, node.conn() as conn:
        fill_and_read(conn, 100)
        stats = conn.stats()
        tap.is_([name for name in stats if "extstore" in name], KEYS, "names and order")
        tap.between(int(stats["get_extstore"]), 1, int(stats["get_hits"]), "hits on flash")
        regions = int(stats["extstore_pages_free"]) + int(stats["extstore_pages_used"])
        tap.is_(list(conn.stats(b"extstore")),
                ["%d:%s" % (region, name) for region in range(regions)
                 for name in ("version", "bytes", "bucket", "free_bucket")], "a page is a region")

        def adds_up():
            pages, stats = conn.stats(b"extstore"), conn.stats()
            used = [at for at in range(regions) if int(pages["%d:version" % at]) > 0]
            return (len(used), sum(int(pages["%d:bytes" % at]) for at in used)) == (
                int(stats["extstore_pages_used"]), int(stats["extstore_bytes_used"]))
        tap.ok(wait_until(adds_up), "the pages add up to the totals", conn.stats(b"extstore"))


def failing_device_is_reported_and_fails_no_probe():
    with flashing.node("--http=127.0.0.1:0") as node, node.conn() as conn:
        fill_and_read(conn, 20)
        flash = json.loads(flashing.status(node, "--json"))["flash"]
        tap.is_([name for name in ("items", "bytes", "hits", "bytes_written", "p99_us")
                 if not flash[name] > 0], [], "status has the figures")
        flashing.fail_writes(node, conn)
        code, _, body = ask(node, "GET", "/health")
        tap.is_((code, body),
                (200, {"live": True, "ready": True, "state": "ready", "flash": "failing",
                       "problem": "the flash device is failing"}), "/health")
        tap.ok("warning      the flash device is failing" in flashing.status(node),
               "status warns")


program_exists()
tap.run([statistics_are_memcached_s, failing_device_is_reported_and_fails_no_probe])
