"""Fills a node no faster than it compresses, however slow the machine is."""

from server import wait_until

BATCH = 400
PAGE = 64 << 10


def figure(node, name):
    """A number of "stats compression"."""
    with node.conn() as c:
        return int(c.stats(b"compression")[name])


def is_built_in(node):
    """False if the build lacks libzstd."""
    return b"libzstd" not in node.once(b"stats compression\r\n")


def store(conn, items, flags=0, ttl=0):
    """Stores pairs of key and value."""
    conn.send(b"".join(b"set %s %d %d %d noreply\r\n%s\r\n" % (key, flags, ttl, len(value), value)
                       for key, value in items))
    line = conn.ask(b"mn\r\n")
    if line != b"MN\r\n":
        raise AssertionError("a set is answered %r" % line)


def free_share(conn):
    """The share of the memory that any slab class can take without an eviction."""
    general, slabs = conn.stats(), conn.stats(b"slabs")
    limit = int(general["limit_maxbytes"])
    free = limit - int(conn.stats(b"compression")["dictionary_bytes"])
    free -= max(0, int(general["hash_bytes"]) - limit // 20)  # that much of the table is exempt
    for name, per_page in slabs.items():
        if name.endswith(":chunks_per_page"):
            pages, chunks = (int(slabs[name.replace("chunks_per_page", what)])
                             for what in ("total_pages", "free_chunks"))
            free -= (pages - chunks // int(per_page)) * PAGE
    return free / limit


def has_room(conn):
    """The first dictionary needs free memory too: without any, it waits for an eviction."""
    has_dictionary = int(conn.stats(b"compression")["dictionaries"]) > 0
    return free_share(conn) > (1 / 40 if has_dictionary else 1 / 8)


def fill(node, items, flags=0, ttl=0):
    """Stores a list of pairs. Before each batch, the compressor refills most of its reserve."""
    with node.conn() as c:
        for at in range(0, len(items), BATCH):
            if not wait_until(lambda: has_room(c)):
                raise AssertionError("no room after %d items: %s" % (at, c.stats(b"compression")))
            store(c, items[at:at + BATCH], flags, ttl)
