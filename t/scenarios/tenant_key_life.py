#!/usr/bin/python3
"""Follows a tenant's key through rotations, failures, certificates and the end of its tenant."""

import os
import pathlib
import re
import sys

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import certs  # noqa: E402
import sealed  # noqa: E402
import tap  # noqa: E402
import tenants  # noqa: E402
from cluster import AGREE, Node  # noqa: E402
from gateway_checks import listed  # noqa: E402
from keyrings import DONE, path  # noqa: E402
from machines import write  # noqa: E402
from peer_link import Link  # noqa: E402
from server import wait_until  # noqa: E402
from tenant_gateways import FOREIGN, as_shop, cluster, derive, stores  # noqa: E402


def key_follows_rotations_and_ends_with_its_tenant():
    """A false report of keys delays no rotation for ever."""
    with cluster(2) as (f, c), c.gateway("--cluster-keys=" + derive("shop")) as gateway, \
            c.gateway("--cluster-keys=" + derive("bank")) as leaver:
        node = c.node(0)
        assert stores(gateway) and stores(leaver, FOREIGN)
        assert wait_until(lambda: len(listed(node)) == 2, AGREE)
        before = sealed.keys_in(path("bank"))
        with Link(node, before[0], b"bank") as link:
            assert link.ping()
            f.users.write_text(f.users.read_text().replace("bank:pw\n", ""))
            f.change(re.sub(r"bank,|users=bank ", "", tenants.POOLS), *c.running())
            tap.is_(link.take("ANSWERS"), None, "the links of a removed tenant are closed")
        tap.ok(wait_until(lambda: b"no pool names" in leaver.once(b"delete secret:1\r\n"), AGREE) and
               leaver.logs("pool"), "its gateway says why", leaver.stderr())
        tap.is_(node.ctl("keys", "rotate")[0], DONE, "a rotation")
        tap.is_(sealed.keys_in(path("bank")), before, "the removed tenant gets no new key")
        tap.ok(wait_until(lambda: sealed.keys_in(path("shop")) ==
                          sealed.keys_in(derive("shop", "fresh"))), "the other one saves its own")
        tap.ok(stores(gateway), "and serves")
        with as_shop(node) as link:
            assert link.ping(keys=1)
            tap.ok(wait_until(lambda: b"liar" not in node.once(b"cluster keys list\r\n"), AGREE),
                   "a rotation waits for a tenant's gateway only for a while")


def gateway_starts_at_a_witness_and_survives_a_node():
    """A witness knows the tenants too."""
    with cluster(2) as (_, c):
        witness = c.node(c.add(witness="yes"))
        c.agree()
        keys = {b"shop:%d" % n: b"1" for n in range(50)}
        with Node(-1, "--weight=0", f"--join=127.0.0.1:{witness.cluster_port}",
                  "--cluster-keys=" + derive("shop")) as gateway:
            tap.ok(wait_until(lambda: write(gateway, keys) == keys, AGREE), "the seed is a witness")
            c.kill(1)
            tap.ok(wait_until(lambda: write(gateway, keys) == keys, AGREE), "a failover")
            c.start(1)
            c.agree()
            tap.ok(wait_until(lambda: write(gateway, keys) == keys, AGREE), "the node's return")


def near_reads_are_served_and_counted():
    """The nodes take the gateway's counts for its own pool."""
    with cluster(1) as (f, c):
        f.change(tenants.POOLS.replace("prefix=shop: ", "prefix=shop: near=60s "), c.node(0))
        with c.gateway("--cluster-keys=" + derive("shop")) as gateway:
            assert stores(gateway)
            tap.ok(wait_until(lambda: b"VALUE" in gateway.once(b"get shop:1\r\n") and re.search(
                rb"shop:near_reads [1-9]", c.node(0).once(b"stats pools\r\n")), AGREE), "near reads")


def certificates_and_optional_encryption():
    """The node verifies the tenant in each mode."""
    authority = certs.Authority()
    issued = authority.issue("magpie")
    peer = {"peer_cert": issued.cert, "peer_key": issued.key, "peer_ca": authority.cert}
    for settings in peer, {**peer, "cluster_encrypt": "key"}, {"cluster_encrypt": "accept"}:
        options = [f"--{name.replace('_', '-')}={value}" for name, value in settings.items()]
        mode = settings.get("cluster_encrypt", "certificates")
        with cluster(1, **settings) as (_, c):
            forged = pathlib.Path(derive("shop", "forged"))
            forged.write_text(forged.read_text().replace("tenant shop", "tenant bank"))
            with c.gateway("--cluster-keys=" + derive("shop"), *options) as gateway, \
                    c.gateway(f"--cluster-keys={forged}", *options) as forger:
                tap.ok(stores(gateway) and wait_until(
                    lambda c=c: [row["tenant"] for row in listed(c.node(0)).values()] == ["shop"]),
                    mode + ": the node knows the tenant")
                tap.ok(forger.logs("the nodes refuse the tenant's key"), mode + ": no other name")


if __name__ == "__main__":
    tap.run([key_follows_rotations_and_ends_with_its_tenant,
             gateway_starts_at_a_witness_and_survives_a_node, near_reads_are_served_and_counted,
             certificates_and_optional_encryption])
