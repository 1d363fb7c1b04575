#!/usr/bin/python3
"""Nodes with cluster keys run on OpenSSL's FIPS provider alone, beside a node that has X25519.

Debian 12 has no such provider, so t/package/first-day runs this where it is installed.
"""

import glob
import os
import pathlib
import subprocess
import sys

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import tap  # noqa: E402
from keyrings import new_cluster, path  # noqa: E402
from through_gateway import stores_in  # noqa: E402

CONFIG = f"""openssl_conf = main
.include {path("module.cnf")}
[main]
providers = providers
alg_section = algorithms
[providers]
fips = fips_sect
base = base
[base]
activate = 1
[algorithms]
default_properties = fips=yes
"""
FIPS = {"OPENSSL_CONF": path("openssl.cnf")}


def nodes_with_and_without_x25519_are_one_cache():
    module, = glob.glob("/usr/lib/*/ossl-modules/fips.so")
    subprocess.run(["openssl", "fipsinstall", "-quiet", "-pedantic", "-module", module, "-out",
                    path("module.cnf")], check=True)
    pathlib.Path(FIPS["OPENSSL_CONF"]).write_text(CONFIG)
    tap.ok(subprocess.run(["openssl", "genpkey", "-algorithm", "X25519"], env=FIPS,
                          capture_output=True, check=False).returncode, "X25519 is missing")
    with new_cluster(2, env=FIPS, write_level="all", replicas=3) as cluster:
        cluster.more["env"] = None
        cluster.add()
        cluster.agree()
        cluster.serves()
        cluster.rest()
        for name, env in ("in FIPS mode", FIPS), ("outside it", None):
            with cluster.gateway("--cluster-keys=" + path(0), env=env) as gateway:
                tap.ok(stores_in(cluster, gateway), "a gateway writes " + name, gateway.stderr())
        tap.is_(cluster.node(2).ctl("sync-status", "--wait", "60")[0], 0, "all are in sync")


tap.run([nodes_with_and_without_x25519_are_one_cache])
