#!/usr/bin/python3
"""Regions show in magpiectl, in the findings and in /metrics, and block no rollout."""

import json
import os
import pathlib
import re
import subprocess
import sys
import tempfile

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import tap  # noqa: E402
from cluster import AGREE, CTL, Cluster, free_ports, poll  # noqa: E402
from regions import POOLS, Regions, keys_of, read, write  # noqa: E402
from server import program_exists  # noqa: E402
from web import ask  # noqa: E402

HTTP = "127.0.0.1:0"


def metrics(node):
    text = ask(node, "GET", "/metrics")[2].decode()
    return dict(re.findall(r"(?m)^magpie_region_(\S+) (\S+)$", text))


def findings(node):
    report = json.loads(node.ctl("status", "--json")[1])
    return [one["name"] for one in report["findings"] if "region" in one["name"]]


def wait_through_a_gateway_covers_earlier_writes():
    with Regions("eu", "us", nodes=2, wait=False, http=HTTP) as r, r["eu"].gateway() as gateway:
        node = r["eu"].node(0)
        with r["us"].conn() as conn:
            conn.set(b"session:1", b"v")
        code, text = gateway.ctl("regions", "--wait", str(int(AGREE)))
        tap.ok(code == 0 and re.fullmatch(
            r"REGION +STATE +BEHIND +QUEUED +GAPS\nus +in sync +\d\.\d s +\d+ +\d+\n", text),
            "the table", text)
        tap.ok(b"VALUE" in node.once(b"get session:1\r\n"), "the write has arrived")
        shown = metrics(node)
        tap.is_([shown.get(name) for name in ('in_sync{region="us"}',
                                              'state{region="us",state="in_sync"}')],
                ["1", "1"], "/metrics agrees")
        tap.ok(float(shown['sent_bytes_total{region="us"}']) > 0
               and 'behind_seconds{region="us"}' in shown, "and has bytes and lag", shown)
        tap.is_(findings(node), [], "there is no finding")
        text = node.ctl("pools")[1]
        tap.ok("regions=writes" in text and "regions=deletes lag=1s" in text, "pools", text)
        r["eu"].node(1).once(b"config set regions=\r\n")
        code, text = gateway.ctl("regions")
        tap.ok(code == 1 and "lacks it in the setting regions" in text, "a node without regions",
               text)
        r["eu"].node(1).ctl("config", "set", "regions=" + r.others("eu"))
        tap.is_(gateway.ctl("regions", "--wait", str(int(AGREE)))[0], 0, "and with them again")


def unreachable_region_is_a_finding_and_blocks_no_rollout():
    with tempfile.TemporaryDirectory() as folder:
        pools = pathlib.Path(folder, "pools")
        pools.write_text(POOLS)
        os.chmod(folder, 0o755)
        with Cluster(1, http=HTTP, pools_file=pools, region="eu",
                     regions="ap.1=notls:127.0.0.1:%d" % free_ports(1)[0]) as c:
            node = c.node(0)
            tap.ok(poll(lambda: findings(node) == ["region_unreachable"]), "the finding")
            code, text = node.ctl("regions")
            tap.ok(code == 1 and re.search(r"ap\.1 +unreachable: .*refused.* unknown ", text),
                   "magpiectl regions", text)
            shown = metrics(node)
            tap.is_([shown.get(name + '{region="ap.1"}') for name in ("in_sync", "behind_seconds")],
                    ["0", None], "an unknown lag has no sample")
            tap.is_(node.ctl("sync-status", "--wait", str(int(AGREE)))[0], 0, "sync-status")
            tap.is_(node.cluster()["ready"], "yes", "the node is ready")


def wait_for_a_named_region_succeeds_while_a_third_is_down():
    with Regions("eu", "us", "ap", nodes=2, delay=0.05) as r:
        node, keys = r["eu"].node(0), keys_of(b"session:", 200)
        r["ap"].power_off()
        tap.ok(poll(lambda: re.search(r"ap +unreachable", node.ctl("regions")[1])), "ap is down")
        write(r["us"], keys, b"v")
        code, text = node.ctl("regions", "--wait", str(int(AGREE)), "us")
        tap.ok(code == 0 and re.search(r"ap +unreachable.*\nus +in sync", text),
               "the wait for us succeeds, and the table has both", text)
        tap.is_(read(r["eu"], keys), [b"v"] * len(keys), "the earlier writes of us have arrived")
        for names, wanted in (["us"], 0), ([], 1), (["ap"], 1), (["us", "ap"], 1):
            wait = "1" if wanted else str(int(AGREE))
            code, text = node.ctl("regions", "--json", "--wait", wait, *names)
            tap.is_((code, json.loads(text)["in_sync"]), (wanted, wanted == 0), f"with {names}")
        code, text = node.ctl("regions", "--wait", "86400", "asia")
        tap.ok(code == 2 and "they are: ap, us" in text, "an unknown name ends the wait", text)
        r.cut("eu", "us")
        write(r["us"], keys, None)
        tap.is_(node.ctl("regions", "--wait", "1", "us")[0], 1, "the wait fails during a cut")
        r.heal()
        tap.is_(node.ctl("regions", "--wait", str(int(AGREE)), "us")[0], 0, "and succeeds after it")
        tap.is_(read(r["eu"], keys), [None] * len(keys), "the deletes have arrived")


def gateway_for_regions_is_healthy_only_with_nodes():
    """The chart's readiness probe asks this route."""
    with Regions("eu", "us") as r, r["eu"].gateway("--tenant=region", "--http=" + HTTP) as gateway:
        def answers(code):
            return poll(lambda: ask(gateway, "GET", "/health")[0] == code, AGREE)

        tap.ok(answers(200), "it reaches its node")
        r["eu"].kill(0)
        tap.ok(answers(503), "it has lost the node")
        r["eu"].start(0)
        tap.ok(answers(200), "the node is back")


def config_check_misses_the_login():
    with tempfile.TemporaryDirectory() as folder:
        conf, pools, users = (pathlib.Path(folder, name) for name in ("conf", "pools", "users"))
        conf.write_text(f"cluster = yes\npools_file = {pools}\nauth_file = {users}\n")
        pools.write_text(POOLS + "shop prefix=shop: users=shop\n")
        for logins, warns in (("shop:pw\n", True), ("shop:pw\nregion:pw\n", False)):
            users.write_text(logins)
            text = subprocess.run([CTL, "config", "check", conf], stdout=subprocess.PIPE,
                                  stderr=subprocess.STDOUT, text=True, check=False).stdout
            tap.is_("login region" in text, warns, f"with {logins!r}", text)


program_exists()
tap.run([wait_through_a_gateway_covers_earlier_writes,
         wait_for_a_named_region_succeeds_while_a_third_is_down,
         gateway_for_regions_is_healthy_only_with_nodes,
         unreachable_region_is_a_finding_and_blocks_no_rollout, config_check_misses_the_login])
