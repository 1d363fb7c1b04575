"""Sends every command that meets a value to a node with flash and to one without, and compares.

Each case has a key of its own for each size.  The caller stores the values on both nodes with
store(), gets them onto flash, and calls compare().
"""

import contextlib
import re
import socket
import struct

import packets
import resp
import tap
import web
from flash_files import value
from server import DEADLINE, Conn

OPTIONS = ("-U", "-1", "--resp-port=-1", "--http=127.0.0.1:0")
SIZES = (1000, 60000)  # the second is sent in parts between nodes, and is not copied to a client
LONG = "x" * 100000


def _text(script):
    def run(node, key):
        request = script.replace("K", key.decode()).replace("|", "\r\n")
        with node.conn() as c:
            reply = c.ask(request.encode() + b"\r\nmn\r\n", b"MN\r\n")
        reply = re.sub(rb"(VALUE \S+ \d+ \d+) \d+\r\n", rb"\1 CAS\r\n", reply)
        return re.sub(rb" t4\d\d\d\b", b" t5000", reply)
    return script[:30], run


def _binary(name, make):
    def run(node, key):
        with node.conn() as c:
            c.send(make(key) + packets.packet("getk", key) + packets.packet("noop"))
            reply = []
            while (head := c.exact(24))[1] != packets.OPCODES["noop"]:
                reply += [head[:16], c.exact(struct.unpack(">I", head[8:12])[0])]
        return reply
    return "binary " + name, run


def _redis(script):
    def run(node, key):
        commands = [line.replace("K ", key.decode() + " ").split() for line in script.split("|")]
        address = (node.host, node.ports["RESP INET"][0])
        with Conn(socket.create_connection(address, DEADLINE)) as c:
            c.send(b"".join(resp.encode(*words) for words in commands))
            return [resp.answer(c) for _ in commands]
    return "Redis " + script[:30], run


def _http(node, key):
    code, _, data = web.ask(node, "GET", "/get/" + key.decode())
    return code, data.get("value"), data.get("value_base64")


def _udp(command):
    def run(node, key):
        parts, total = {}, 1
        with socket.socket(type=socket.SOCK_DGRAM) as sock:
            sock.settimeout(DEADLINE)
            request = b"%s %s none\r\n" % (command.encode(), key)
            sock.sendto(struct.pack(">4H", 1, 0, 1, 0) + request,
                        (node.host, node.ports["UDP INET"][0]))
            while len(parts) < total:
                data = sock.recv(2000)
                number, total = struct.unpack(">2H", data[2:6])
                parts[number] = data[8:]
        return b"".join(parts[number] for number in range(total))
    return "UDP " + command, run


CASES = [
    _text("get K none K|delete K|get K"),
    _text("gets K|add K 0 0 1|x|replace K 0 0 1|x|get K"),
    _text("gat 5000 none K|mg K t"),
    _text("touch K 5000|mg K t v"),
    _text("incr K 1|get K"),
    _text("prepend K 0 0 1 noreply|x|get K"),
    _text("append K 0 0 %d|%s|get K" % (len(LONG), LONG)),
    _text("mg K v f s k O1|mg none v q"),
    _text("mg K v T5000 t"),
    _text("md K I|mg K v|mg K v"),
    _text("ms K 1 MA|x|mg K v s"),
    _binary("getq", lambda key: packets.packet("getq", key) + packets.packet("getq", b"none")),
    _binary("gat", lambda key: packets.touch("gat", key, 5000)),
    _binary("append", lambda key: packets.packet("append", key, LONG.encode())),
    _redis("STRLEN K |EXISTS K |GET K |MGET K none K "),
    _redis("GETDEL K |GET K "),
    _redis("GETEX K EX 5000|TYPE K |DELEX K IFNE x|GET K "),
    _redis("EXPIRE K 5000|PERSIST K |TTL K |GET K "),
    _redis("SET K new GET|GET K "),
    _redis("EXPIRE K 5000|GET K "),
    _redis("INCR K |GET K "),
    _redis("APPEND K %s|GET K " % LONG),
    ("HTTP", _http),
    _udp("get"),
    _udp("gat 5000"),
]
KEYS = len(CASES) * len(SIZES)


def _plan(keys):
    return zip(keys, [(*case, size) for case in CASES for size in SIZES])


def store(node, keys):
    """Stores the values of KEYS keys."""
    with node.conn() as c:
        for key, (_, _, size) in _plan(keys):
            if c.set(key, value(key, size), flags=7) != b"STORED\r\n":
                raise AssertionError("%r is not stored" % key)


def _counts(holders):
    """Returns the reads that these nodes have done, and those that were late."""
    read = late = 0
    with contextlib.ExitStack() as stack:
        for c in [stack.enter_context(node.conn()) for node in holders]:
            read += int(c.stats()["extstore_objects_read"])
            late += int(c.stats(b"flash")["read_timeouts"])
    return read, late


def compare(route, node, reference, keys, holders):
    """Checks each case through node.  holders are the nodes with the flash files.

    A node answers a read that times out as a miss, and counts it; either reply is right then. No
    read times out while the holder's clock is paused.
    """
    for key, (name, run, size) in _plan(keys):
        name = "%s, %d bytes: %s" % (route, size, name)
        before = _counts(holders)
        got, want = run(node, key), run(reference, key)
        read, late = _counts(holders)
        tap.ok(late > before[1] or (got == want and read > before[0]), name,
               "%d reads\ngot:  %.300r\nwant: %.300r" % (read - before[0], got, want))
