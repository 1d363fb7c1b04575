#!/usr/bin/python3
"""The report on prefixes has both sizes of compressed values."""

import os
import sys

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import compressing  # noqa: E402
import tap  # noqa: E402
import values  # noqa: E402
from prefix_reports import prefixes  # noqa: E402
from server import Server, program_exists  # noqa: E402


def compressed_values_count_with_both_sizes():
    """19 MiB of items are in 16."""
    with Server("-m", "16") as node:
        if not compressing.is_built_in(node):
            tap.skip("compressed values", "built without libzstd")
            return
        users = values.kind("json").many(0, 78000)
        items = [(b"user:%d" % i, value) for i, value in enumerate(users)]
        compressing.fill(node, items)
        row = max(prefixes(node), key=lambda row: row["keys"])  # a sample may suggest more prefixes
        plain = sum(len(key) + len(value) for key, value in items) / len(items)
        tap.between(row["bytes"] / row["keys"] / plain, 0.97, 1.03, "bytes are uncompressed")
        tap.ok(row["memory_bytes"] < min(row["bytes"], 16 << 20), "memory is as stored", row)


if __name__ == "__main__":
    program_exists()
    tap.run([compressed_values_count_with_both_sizes])
