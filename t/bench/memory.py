"""How many items fit into -m, and what they cost: more keys are stored than fit, and counted.

Resident memory is that of the whole process: tables, threads and connections as well.
"""

import harness
import page
import server

MIB = 1024
SHORT_MIB = 16
SHAPES = [(20, 32), (40, 200), (20, 1024)]  # bytes of key and value


def fill(settings, program, key, value):
    """Items held and MiB resident when every key was stored once."""
    mib = SHORT_MIB if settings.is_short else MIB
    keys = mib * (1 << 20) * 3 // 2 // (key + value + 16 + 10)  # by half more than we could hold
    with server.Server("-t", "1", "-m", mib, program=program, env=harness.UNCOMPRESSED) as full:
        harness.load(settings, full.port, "--keys", str(keys), "--key-size", str(key),
                     "--value-size", str(value), "--gets", "100", "--connections", "1",
                     "--requests", "1")
        with full.conn() as conn:
            rows = conn.stats()
        if int(rows["evictions"]) == 0:
            raise harness.Failed("%s is not full" % program)
        return int(rows["curr_items"]), full.status("VmRSS") / 1024


def cells(settings, key, value):
    """The figures of a row."""
    (items, rss), (their_items, their_rss) = (
        fill(settings, program, key, value) for program in (settings.ours, settings.theirs))
    return ["%.2f" % (items / their_items), "%d / %d" % (items, their_items),
            "%.1f / %.1f" % (rss * (1 << 20) / items, their_rss * (1 << 20) / their_items),
            "%.0f / %.0f" % (rss, their_rss)]


def tables(settings):
    """The table of memory."""
    names = {"items in memory: keys of %d, values of %d bytes" % shape: shape for shape in SHAPES}
    return {"memory": page.table(
        ["load", "items, ratio", "items", "resident bytes an item", "resident, MiB"],
        [[name, *cells(settings, *shape)] for name, shape in names.items()
         if settings.only in name])}
