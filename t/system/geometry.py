#!/usr/bin/python3
"""Tests memcached's slab classes, which -f, -n, slab_sizes or slab_chunk_max select."""

import os
import re
import sys

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import server  # noqa: E402
import tap  # noqa: E402


def table():
    """The table that tools and people have written down."""
    chunks = [96, 120, 152, 192, 240, 304, 384, 480, 600, 752, 944, 1184, 1480, 1856, 2320, 2904,
              3632, 4544, 5680, 7104, 8880, 11104, 13880, 17352, 21696, 27120, 33904, 42384, 52984,
              66232, 82792, 103496, 129376, 161720, 202152, 252696, 315872, 394840, 524288]
    with server.Server("-f", "1.25") as s, s.conn() as c:
        for chunk in chunks:
            c.set(b"k", b"x" * (chunk - 60))
        slabs = c.stats(b"slabs")
        tap.is_([int(slabs.get("%d:chunk_size" % (i + 1), 0)) for i in range(39)], chunks,
                "39 classes from 96 to 524288 bytes")
        tap.is_(slabs["31:chunks_per_page"], "12", "in pages of 1 MiB")


def invalid_geometry_gives_memcached_errors():
    """What memcached does not start with, in its words."""
    many = "-".join(str(100 + 16 * i) for i in range(63))
    for options, said in (
            ("slab_sizes=96-100", "slab size 100 must be at least 8 bytes larger"),
            ("slab_sizes=96-96", "slab size 96 cannot be lower than or equal to a previous"),
            ("slab_sizes=8-100", "slab size 8 is out of valid range"),
            ("slab_sizes=96-x", "slab size 0 is out of valid range"),
            ("slab_sizes=96-600000", "slab size 600000 is out of valid range"),
            ("slab_sizes=" + many, "too many slab classes specified"),
            ("slab_chunk_max=300" if not server.REFERENCE else "slab_chunk_max=307200",
             "-I (item_size_max: 1048576) must be evenly divisible by slab_chunk_max (bytes: 307200"),
            ("slab_chunk_max=2048" if not server.REFERENCE else "slab_chunk_max=2097152",
             "slab_chunk_max (bytes: 2097152) cannot be larger than -I (item_size_max 1048576)")):
        code, text = server.exits("-o", options)
        tap.ok(code not in (0, None) and said in text, "-o %.40s: %s" % (options, said),
               "code %s: %s" % (code, text))
    code, text = server.exits("-I", "6m", "-m", "100", "-o", "slab_chunk_max=%d" % (
        3 << 20 if server.REFERENCE else 3 << 10))
    tap.ok(code not in (0, None) and "(bytes: 3145728) must divide evenly into 1048576" in text,
           "a chunk that no page divides into", "code %s: %s" % (code, text))


def default_classes_are_finer():
    """Without these options the finer table is used."""
    if server.REFERENCE:
        return
    with server.Server() as s, s.conn() as c:
        c.set(b"k", b"x" * 10)
        slabs = c.stats(b"slabs")
        tap.is_(slabs["total_malloced"], str(64 << 10), "pages of 64 KiB")


def small_items_keep_their_class_without_page_moves():
    """A full memory file of 0.1.0 has no page for smaller chunks, and none could be moved."""
    if server.REFERENCE:
        return
    chunk = {}
    for option in ("slab_automove=1", "slab_automove=0", "no_slab_reassign"):
        with server.Server("-o", option) as s, s.conn() as c:
            c.set(b"k" * 20, b"x" * 32)
            cls = re.search(r" cls=(\d+)", c.ask(b"me %s\r\n" % (b"k" * 20)).decode())[1]
            chunk[option] = int(c.stats(b"slabs")[cls + ":chunk_size"])
    tap.ok(chunk["slab_automove=1"] < chunk["slab_automove=0"] == chunk["no_slab_reassign"],
           "short item headers only with page moves", chunk)


def main():
    """Every function of this file."""
    server.program_exists()
    tap.run((table, invalid_geometry_gives_memcached_errors,
             default_classes_are_finer, small_items_keep_their_class_without_page_moves))


main()
