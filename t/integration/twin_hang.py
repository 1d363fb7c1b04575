#!/usr/bin/python3
"""The comparison with memcached (t/twin) reports which server has not answered, and to what."""

import os
import sys

sys.dont_write_bytecode = True
HERE = os.path.dirname(os.path.abspath(__file__))
sys.path[:0] = [os.path.join(HERE, "..", "lib"), os.path.join(HERE, "..", "twin")]

import main  # noqa: E402
import server  # noqa: E402
import tap  # noqa: E402

CASE = [("talk", "t1", [b"get a\r\n"], [])]


def timeout_names_server_request_and_caller():
    for index, name in enumerate(("theirs", "ours")):
        search = main.Search(timed=False)
        try:
            side = search.judge(False).pair.sides[index]
            side.barrier.send(b"set k 0 0 100000\r\n")  # all later requests become its value
            side.barrier.sock.settimeout(0.1)
            said = main.describe(0, CASE, search.verdict(CASE))
        finally:
            search.close()
        for part in ("%s at port %d has not answered b'flush_all" % (name, side.running.port),
                     "Traceback", "in begin", "log of ours"):
            tap.ok(part in said, "%s hangs: the report has %r" % (name, part.split(" at ")[0]),
                   said)


server.program_exists()
main.needs_memcached()
tap.run([timeout_names_server_request_and_caller])
