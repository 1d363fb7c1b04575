#!/usr/bin/python3
"""Tests that magpied accepts the pools that the chart writes, and the tenants' logins."""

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
from chart import CHART, has, helm, objects_in, pod_of, variables  # noqa: E402
from server import Server  # noqa: E402

POOLS = {"a": {"prefixes": ["a:", "%20"], "level": "all", "reserve": "2.5%", "max": "1Gi",
               "users": ["shop", "b"], "readers": ["c"]},
         "default": {"near": "1s", "refill": "300ms"}}


def template(**values):
    return helm("template", "a", CHART, "-f", "-", stdin=json.dumps(values))


def server_reads_the_rendered_pools():
    objects = objects_in(template(pools=POOLS)[1])
    pod = pod_of(objects)
    tap.is_([pod["volumes"][0]["configMap"]["name"], variables(pod)["MAGPIE_POOLS_FILE"]],
            [objects["ConfigMap"]["metadata"]["name"],
             pod["containers"][0]["volumeMounts"][0]["mountPath"] + "/pools"], "a node mounts them")
    tap.is_(objects_in(template(pools={"b": {"prefixes": ["b"]}})[1])["StatefulSet"],
            objects["StatefulSet"], "a change restarts no pod")
    with tempfile.NamedTemporaryFile("w") as file:
        pathlib.Path(file.name).write_text(objects["ConfigMap"]["data"]["pools"])
        with Server(f"--pools-file={file.name}") as s, s.conn() as c:
            rows = c.stats(b"pools")
    tap.is_([rows["default:options"], rows["a:options"]],
            ["near=1s refill=300ms",
             "prefix=%20 prefix=a: level=all reserve=2.5% max=1g users=b,shop readers=c"],
            "with all options")


def pools_that_would_stop_a_pod_are_refused():
    for pool, error in (({"prefixes": ["a:"]}, "is in pools.a and pools.b"),
                        ({"prefixes": ["b c"]}, "pattern"),
                        ({"prefixes": []}, "has no prefixes"),
                        ({"reserve": "88%"}, "add up to 90.5"),
                        ({"reserve": "8%", "max": "7%"}, "greater than max"),
                        ({"near": "1s"}, "cannot have near"),
                        ({"refill": "1ms"}, "cannot have refill"),
                        ({"refill": "801ms"}, "pattern"),
                        ({"users": ["default"]}, "names auth.username")):
        passes, said = template(pools={"a": POOLS["a"], "b": {"prefixes": ["b"], **pool}},
                                auth={"enabled": True}, extraArgs=["--write-level=quorum"])
        tap.ok(not passes and error in said, error, said[:300])


def tenants_join_the_file_of_users():
    pod = pod_of(objects_in(template(auth={"enabled": True, "tenantsSecret": "teams"})[1]))
    script = pod["containers"][0]["command"][-2].split("while sleep")[0]
    with tempfile.TemporaryDirectory() as etc, tempfile.TemporaryDirectory() as run:
        for tenants in "shop:1\nmedia:2", "shop:3":
            for name, text in {"cluster.keys": "", "password": "pw", "tenants": tenants}.items():
                pathlib.Path(etc, name).write_text(text)
            local = script.replace("/etc/magpie", etc).replace("/run/magpie", run)
            subprocess.run(["sh", "-ec", local], check=True)
            tap.is_(pathlib.Path(run, "users").read_text(), f"default:pw\n{tenants}\n", "logins")


def nodes_and_gateways_name_their_operators():
    for values, wanted in (({}, ["default,ci"] * 2), ({"image": {"tag": "0.4.0"}}, [])):
        text = template(auth={"enabled": True, "operators": ["ci"]}, gateway={"enabled": True},
                        **values)[1]
        tap.is_(re.findall(r'MAGPIE_OPERATORS, value: "(.*)"', text), wanted, f"with {values}")


REGION = {"region": "eu", "regions": {"us": "us.example.com:11211", "ap": "[2001:db8::1]:7"},
          "regionSecret": "mine", "auth": {"enabled": True},
          "pools": {"default": {"regions": "deletes", "lag": "3s"}}}


def regions_get_gateways_with_one_login():
    text = template(**REGION, networkPolicy={"enabled": True}, extraArgs=["--tls=no"])[1]
    objects = objects_in(text)
    node, gateway = pod_of(objects), objects["Deployment"]["spec"]["template"]["spec"]
    tap.is_([variables(node)["MAGPIE_REGION"], variables(node)["MAGPIE_REGIONS"]],
            ["eu", "ap=[2001:db8::1]:7,us=us.example.com:11211"], "the nodes' settings")
    tap.ok("default regions=deletes lag=3s" in objects["ConfigMap"]["data"]["pools"], "the pool")
    tap.is_([(row["secret"]["name"], item["key"]) for row in
             gateway["volumes"][-1]["projected"]["sources"] for item in row["secret"]["items"]],
            [("a-magpie-keys", "cluster.keys"), ("mine", "tls.crt"), ("mine", "tls.key"),
             ("mine", "password")], "the gateways' secrets")
    args = dict(arg.split("=") for arg in gateway["containers"][0]["args"])
    tap.is_((args["--tenant"], args["--tls"], "MAGPIE_OPERATORS" in variables(gateway)),
            ("region", "yes", False), "their rights")
    tap.ok("app: a-magpie-regions" in text.split("kind: NetworkPolicy")[1], "they may join")


def gateways_for_regions_are_ready_only_with_nodes():
    """An application's gateway stays in its Service, and answers with misses."""
    objects = objects_in(template(**REGION, gateway={"enabled": True})[1])
    for kind, wanted in (("Deployment", ["/health", "/health/live"]),
                         ("DaemonSet", ["/health/live", "/health/live"])):
        container = objects[kind]["spec"]["template"]["spec"]["containers"][0]
        tap.is_([container[probe]["httpGet"]["path"] for probe in
                 ("readinessProbe", "livenessProbe")], wanted, kind)


def new_region_refuses_the_flushes_of_others():
    name = "MAGPIE_REGION_FLUSH"
    for reason, values, wanted in (
        ("a region that Helm does not see", {}, []), ("asked for", {"regionFlush": False}, ["no"]),
        ("yes, asked for", {"regionFlush": True}, ["yes"]),
        ("an older image", {"image": {"tag": "0.5.0"}}, []),
        ("no variable twice", {"extraEnvVars": [{"name": name, "value": "yes"}]}, ["yes"]),
        ("no region", {"region": "", "regions": {}, "pools": {}}, []),
    ):
        env = pod_of(objects_in(template(**{**REGION, **values})[1]))["containers"][0]["env"]
        tap.is_([row["value"] for row in env if row["name"] == name], wanted, reason)
    text = helm("template", "a", CHART, "--is-upgrade", "-f", "-", stdin=json.dumps(REGION))[1]
    tap.ok(name not in variables(pod_of(objects_in(text))), "an upgrade of an unseen release")
    passes, said = template(**REGION, regionFlush=False, image={"tag": "0.5.0"})
    tap.ok(not passes and "newer than 0.5.0" in said, "an older image cannot do it", said[:300])


def incomplete_or_unsafe_regions_are_refused():
    def pool(**options):
        return {"pools": {**REGION["pools"], "b": {"prefixes": ["b"], **options}}}

    for values, error in (({"region": ""}, "needs region"), ({"regionSecret": ""}, "regionSecret"),
                          ({"auth": {}}, "a cluster key"), ({"pools": {}}, "needs a pool"),
                          ({"region": "us"}, "own name"), ({"image": {"tag": "0.4.0"}}, "newer"),
                          ({"regions": {"us": "notls:us:1"}}, "pattern"),
                          ({"regions": {name: "h:1" for name in "abcdefgh"}}, "at most seven"),
                          ({"auth": {"enabled": True, "operators": ["region"]}}, "cannot name"),
                          (pool(users=["region"]), "names the user region"),
                          (pool(level="quorum", regions="writes"), "the same lock"),
                          (pool(regions="writes", lag="1s"), "lag goes with")):
        passes, said = template(**{**REGION, **values})
        tap.ok(not passes and error in said, error, said[:300])
    passes, said = template(**{**REGION, **pool(level="quorum", regions="none")})
    tap.ok(passes and "regions=none" in said, "any pool may stay at home", said[:300])
    passes, said = template(**{**REGION, "pools": {"default": {"regions": "none"}}})
    tap.ok(not passes and "needs a pool" in said, "but not all", said[:300])


if __name__ == "__main__":
    tap.run([server_reads_the_rendered_pools, pools_that_would_stop_a_pod_are_refused,
             tenants_join_the_file_of_users, nodes_and_gateways_name_their_operators,
             regions_get_gateways_with_one_login, incomplete_or_unsafe_regions_are_refused,
             gateways_for_regions_are_ready_only_with_nodes,
             new_region_refuses_the_flushes_of_others]
            if has("chart", "helm") else [])
