"""Clusters with tenants and a key, and the keys of their tenants' gateways."""

import contextlib
import pathlib

import keyrings
import sealed
import tenants
from cluster import AGREE
from keyrings import DONE, ctl, path
from machines import write
from peer_link import Link
from server import wait_until

OWN, SHARED, FOREIGN = b"shop:1", b"news:1", b"secret:1"
OTHERS = dict.fromkeys((SHARED, FOREIGN, b"shop:secret:1", b"other"), b"7")


def derive(tenant, name=None):
    """Writes a tenant's key file, and returns its path."""
    made = path(name or tenant)
    pathlib.Path(made).unlink(missing_ok=True)
    assert ctl("keys", "tenant", tenant, path(0), made) == (DONE, "")
    return made


@contextlib.contextmanager
def cluster(count, **settings):
    """Yields the files of tenants, and a cluster that has them and a key."""
    with tenants.files() as f, keyrings.new_cluster(count, **f.settings, **settings) as c:
        # Until then, a login that no pool names has no rights.
        assert wait_until(lambda: all(n.cluster().get("isolated") != "yes" for n in c.running()))
        assert wait_until(lambda: write(c.node(0), OTHERS) == OTHERS)
        yield f, c


def as_shop(node, purpose="DATA", **hello):
    """Connects with the key of the tenant "shop"."""
    return Link(node, sealed.keys_in(path("shop"))[0], b"shop", purpose, **hello)


def as_cluster(node, **hello):
    """Connects with the cluster's key."""
    key = sealed.keys_in(path(0))[0]
    return Link(node, key, key_id=sealed.key_id(key), **hello)


def stores(gateway, key=OWN):
    """Waits until a write through the gateway succeeds."""
    request = b"set %s 0 0 1\r\n1\r\n" % key
    return wait_until(lambda: gateway.once(request) == b"STORED\r\n", AGREE)
