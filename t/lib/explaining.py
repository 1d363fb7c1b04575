"""Asks why keys are gone, and removes keys in each way that a client can."""

import base64
import json

import tap
from prefix_reports import ctl


def explain(conn, key):
    """Returns the rows of "explain"."""
    conn.send(b"explain %s b\r\n" % base64.b64encode(key))
    rows = {}
    while (line := conn.line()).startswith(b"STAT "):
        _, name, value = line.decode().rstrip().split(" ", 2)
        rows[name] = value
    assert line == b"END\r\n", line
    return rows


def why(conn, key):
    """Returns the state, and the reason or the location."""
    rows = explain(conn, key)
    return f"{rows['state']} {rows.get('reason') or rows['location']}"


def as_json(server, *words):
    """Returns the answer of magpiectl."""
    return json.loads(ctl(server, "explain", "--json", *words)[1])


def store(conn, keys, value, ttl=0):
    """Stores one value under many keys."""
    tail = b" 0 %d %d noreply\r\n%s\r\n" % (ttl, len(value), value)
    for at in range(0, len(keys), 200):
        conn.ask(b"".join(b"set " + key + tail for key in keys[at : at + 200]) + b"mn\r\n")


def each_removal_is_named(conn):
    """One key goes for each cause in turn, and is explained before and after a read frees it."""
    for request, answer in (
        (b"delete way:1", "deleted delete"),
        (b"touch way:1 -1", "expired ttl"),
        (b"md way:1", "deleted delete"),
        (b"set way:1 0 -1 1\r\nx", "expired ttl"),
        (b"delete_prefix way: no_count", "deleted delete_prefix"),
        (b"set way:1 0 0 2000000\r\n" + bytes(2000000), "deleted write_failed"),
        (b"delete_prefix way:", "deleted delete_prefix"),
        (b"flush_all", "flushed flush_all"),
    ):
        conn.set(b"way:1", b"x")
        got = [why(conn, b"way:1")]
        conn.ask(request + b"\r\n")
        got += [why(conn, b"way:1"), conn.get(b"way:1"), why(conn, b"way:1")]
        tap.is_(got, ["present memory", answer, None, answer], request.split(b"\r")[0].decode())
