#!/usr/bin/python3
"""The end of any certificate of a chain shows in "stats node" and in the metrics."""

import os
import pathlib
import signal
import sys
import time

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import certs  # noqa: E402
import keyrings  # noqa: E402
import tap  # noqa: E402
from server import Server, program_exists, wait_until  # noqa: E402

DAY = 86400
# Days left of root, intermediate and own certificate; the last one's age; the row; the metric.
ROWS = (
    ("an unrelated root", 300, 200, 100, 300, None, 100),
    ("the own certificate", 300, 200, 3, 300, "3 {}_cert CN=own", 3),
    ("an intermediate", 300, 2, 3, 300, "2 {}_cert CN=middle", 2),
    ("a root that has ended", -1, 200, 100, 300, "-1 {}_ca CN=root", -1),
    ("a short-lived certificate", 300, 200, 1, 0, None, 1),
    ("in its last hour", 300, 200, 1 / 24, 0, "0 {}_cert CN=own", 0),
    ("which hides no root", 5, 200, 1, 0, "5 {}_ca CN=root", 1),
)


def write(name, *parts):
    path = pathlib.Path(keyrings.path(name))
    path.write_text("".join(pathlib.Path(part).read_text() for part in parts))
    return path


def files(root_days, middle_days, days, age):
    root = certs.Authority("root", root_days, 300)
    middle = certs.Authority("middle", middle_days, 300, root)
    own = middle.issue("own", ("magpie", "127.0.0.1"), days=days, age=age)
    other = certs.Authority("other", -9, 300)
    return write("cert", own.both, middle.cert), write("ca", other.cert, root.cert)


def shown(conn, kind):
    left, _, rest = conn.stats(b"node").get("certificate_ends", "").partition(" ")
    end = conn.stats(b"metrics")[f'certificate_end_seconds{{setting="{kind}_cert"}}']
    row = f"{round(int(left) / DAY)} {rest}" if left else None
    return row, round((int(end) - time.time()) / DAY)


def check(kind, *options):
    cert, ca = files(50, 50, 50, 0)
    with Server(f"--{kind}-cert={cert}", f"--{kind}-ca={ca}", *options) as s, s.conn() as conn:
        for name, *days, row, metric in ROWS:
            if kind == "peer" and metric < 0:
                continue  # a node refuses such a chain
            files(*days)
            s.proc.send_signal(signal.SIGHUP)
            wanted = row and row.format(kind), metric
            wait_until(lambda wanted=wanted: shown(conn, kind) == wanted)
            tap.is_(shown(conn, kind), wanted, name)


def chain_for_clients_is_watched():
    check("tls", "--http=btls:127.0.0.1:0")


def chain_for_nodes_is_watched():
    keyrings.new_key("keys")
    check("peer", "--cluster=yes", "--cluster-port=-1", "--cluster-keys=" + keyrings.path("keys"))


if __name__ == "__main__":
    program_exists()
    certs.program_exists()
    tap.run([chain_for_clients_is_watched, chain_for_nodes_is_watched])
