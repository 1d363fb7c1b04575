"""Checks that a gateway serves its cluster."""

from cluster import AGREE
from server import wait_until


def stores_in(cluster, gateway):
    """True if a value that is written through the gateway reaches the nodes."""
    request = b"set via 0 0 5\r\n%05d\r\n" % (gateway.pid % 100000)
    return (wait_until(lambda: gateway.once(request) == b"STORED\r\n", AGREE) and
            request[-7:] in cluster.node(0).once(b"get via\r\n"))
