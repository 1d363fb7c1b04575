#!/usr/bin/python3
"""Follows a tenant's key through rotations, failures, certificates and the end of its tenant."""

import os
import pathlib
import re
import shutil
import signal
import sys

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import certs  # noqa: E402
import sealed  # noqa: E402
import tap  # noqa: E402
import tenants  # noqa: E402
import web  # noqa: E402
from cluster import AGREE, Node  # noqa: E402
from gateway_checks import listed  # noqa: E402
from keyrings import DONE, ctl, deliver, path  # noqa: E402
from machines import read, write  # noqa: E402
from peer_link import Link, command, source  # noqa: E402
from server import wait_until  # noqa: E402
from tenant_gateways import FOREIGN, as_shop, cluster, derive, stores  # noqa: E402

HTTP = "--http=127.0.0.1:0"
GET = int(re.search(r"^COMMAND\(GET, +\S+ +\w+, +\w+, +(\d+)", source("types/commands.def"),
                    re.M)[1])


def answers(gateway, text):
    """Waits until a write gets this error."""
    return wait_until(lambda: text in gateway.once(b"delete secret:1\r\n"), AGREE)


def is_ready(gateway):
    """Asks as a load balancer does."""
    return web.status(gateway, "GET", "/health/ready") == 200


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
        tap.ok(answers(leaver, b"no pool names") and leaver.logs("gateway: cannot use") and
               "no node answers" not in leaver.stderr(), "its gateway says why", leaver.stderr())
        tap.is_(node.ctl("keys", "rotate")[0], DONE, "a rotation")
        tap.is_(sealed.keys_in(path("bank")), before, "the removed tenant gets no new key")
        tap.ok(wait_until(lambda: sealed.keys_in(path("shop")) ==
                          sealed.keys_in(derive("shop", "fresh"))), "the other one saves its own")
        tap.ok(stores(gateway), "and serves")
        tap.ok(answers(leaver, b"derive the file again"), "the error names the missed rotation")
        with as_shop(node) as link:
            assert link.ping(keys=1)
            tap.ok(wait_until(lambda: b"skipped liar" in node.once(b"cluster keys list\r\n"),
                              AGREE), "a rotation waits for a tenant's gateway only for a while")


def rotation_keeps_the_tenant_of_a_replaced_file():
    """Both gateways await a restart."""
    with cluster(1) as (_, c), \
            c.gateway("--cluster-keys=" + shutil.copy(path(0), path("whole"))) as whole, \
            c.gateway("--cluster-keys=" + derive("bank")) as bank:
        assert wait_until(lambda: len(listed(c.node(0))) == 2, AGREE)
        before = sealed.keys_in(derive("shop"))
        for name in "whole", "bank":
            deliver("shop", name)
        assert c.node(0).ctl("keys", "rotate")[0] == DONE and stores(whole)
        wanted = sealed.keys_in(derive("shop"))
        wait_until(lambda: sealed.keys_in(path("whole")) == wanted)  # it drops the old key last
        tap.is_(sealed.keys_in(path("whole")), wanted,
                "a gateway with the cluster's key saves the tenant's")
        tap.ok(sealed.keys_in(path("bank")) == before and bank.logs("for another tenant"),
               "that of another tenant leaves the file alone")


def key_follows_a_rotation_while_one_node_lacks_the_tenant():
    """The pools in force still name it."""
    with cluster(1) as (f, c), c.gateway("--cluster-keys=" + derive("bank"), HTTP) as gateway:
        own = f.folder / "own"
        own.write_text(tenants.POOLS)
        c.add(pools_file=str(own))
        c.agree()
        assert stores(gateway, FOREIGN)
        own.write_text(re.sub(r"bank,|users=bank ", "", tenants.POOLS))
        assert answers(gateway, b"no pool names")
        tap.is_(c.node(0).ctl("keys", "rotate")[0], DONE, "a rotation")
        tap.is_(sealed.keys_in(path("bank")), sealed.keys_in(derive("bank", "fresh")), "is saved")
        tap.ok(not is_ready(gateway), "the gateway is not ready")
        with Link(c.node(0), sealed.keys_in(path("fresh"))[0], b"bank") as link:
            tap.ok(b"access denied" in link.ask(command(GET, FOREIGN)), "a node refuses commands")
        own.write_text(tenants.POOLS)
        tap.ok(stores(gateway, FOREIGN), "it serves after the correction")


def gateway_that_misses_a_rotation_is_reported():
    """It is frozen meanwhile."""
    keys = {b"shop:%d" % n: b"1" for n in range(50)}
    with cluster(3) as (_, c), \
            c.gateway("--cluster-keys=" + derive("shop"), "--node-id=web", HTTP) as gateway:
        node = c.node(0)
        assert wait_until(lambda: write(gateway, keys) == keys and listed(node), AGREE)
        gateway.proc.send_signal(signal.SIGSTOP)
        code, said = ctl("keys", "rotate", node=node)
        gateway.proc.send_signal(signal.SIGCONT)
        tap.ok(code == DONE and "gateway web is left behind" in said, "rotate names it", said)
        tap.ok(wait_until(lambda: b"key_retired" in node.once(b"stats findings\r\n"), AGREE),
               "the nodes warn")
        tap.ok(gateway.logs("derive the file again"), "its log has the remedy", gateway.stderr())
        derive("shop", "fresh")
        deliver("fresh", "shop")
        assert wait_until(lambda: is_ready(gateway), AGREE)
        tap.is_(read(gateway, keys), keys, "once it is ready, no read misses")


def unwritable_key_file_is_reported_at_the_start():
    """A folder is where the new file is written first."""
    with cluster(1) as (_, c):
        os.makedirs(derive("shop", "fixed") + ".new/full")
        with c.gateway("--cluster-keys=" + path("fixed")) as gateway:
            tap.ok(gateway.logs("is not writable"), "the log", gateway.stderr())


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
                rb"shop:near_reads [1-9]", c.node(0).once(b"stats pools\r\n")), AGREE),
                "near reads")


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
             rotation_keeps_the_tenant_of_a_replaced_file,
             key_follows_a_rotation_while_one_node_lacks_the_tenant,
             gateway_that_misses_a_rotation_is_reported,
             unwritable_key_file_is_reported_at_the_start,
             gateway_starts_at_a_witness_and_survives_a_node, near_reads_are_served_and_counted,
             certificates_and_optional_encryption])
