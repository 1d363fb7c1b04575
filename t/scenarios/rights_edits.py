#!/usr/bin/python3
"""Delivers edits of users, pools and operators in any order, with slips, deaths and restarts.

After each step, no login has a right that neither the old nor the new files give it.  Once all have
arrived, each has exactly its new rights.  Odd seeds do without the setting operators.
RIGHTS_SEEDS="7 8" selects other seeds; a seed repeats its choices, but not its timing.
"""

import os
import random
import sys

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import tap  # noqa: E402
from rights_site import ALL, GATEWAY, Site, connect, rights_of, users, writes  # noqa: E402

TEAMS = "shop", "blog", "wiki"
POOLS = {"shop": b"shop:k", "secret": b"shop:secret:k", "blog": b"blog:k", "wiki": b"wiki:k"}
ROUNDS = 4


class Files:
    """One consistent version of the files.  At first, all teams are tenants."""

    def __init__(self, rng, has_operators, is_first):
        self.logins = [name for name in TEAMS if is_first or rng.random() < 0.8]
        self.operators = ["root"] * has_operators
        self.operators += [name for name in self.logins if has_operators and rng.random() < 0.2]
        self.pools = {pool: {name: "users" if is_first and name == pool else
                             rng.choice(["users", "readers", "", "", ""]) for name in self.logins}
                      for pool in POOLS}

    def rights(self, name):
        if name in self.operators:
            return ALL
        found = set()
        for pool, key in POOLS.items():
            given = self.pools[pool].get(name)
            found |= writes(key) if given == "users" else {("r", key)} if given else set()
        return found

    def texts(self):
        lines = [f"{pool} prefix={POOLS[pool][:-1].decode()} " + " ".join(
            f"{how}={name}" for name, how in given.items() if how) + "\n"
            for pool, given in self.pools.items()]
        return {"users": users("root", *self.logins), "pools": "".join(lines),
                "conf": "operators = %s\n" % ",".join(self.operators)}


def slip(rng, texts):
    """Returns a file with a mistake."""
    lines = texts["pools"].splitlines(keepends=True)
    del lines[rng.randrange(len(lines))]
    name = rng.choice(TEAMS)
    return rng.choice([{"pools": "".join(lines)}, {"pools": ""}, {"conf": "# operators = root\n"},
                       {"pools": texts["pools"].replace(f"s={name}", f"s={name.title()}")},
                       {"users": texts["users"].replace(name, "#" + name)}])


def steps_of(rng, site, texts):
    """The process with a slip gets its right files only at the end, so no slip is agreed on."""
    steps = [("write", place, {name: text}) for place in site.places
             for name, text in texts.items()]
    steps += [(what, rng.choice(site.places), None) for what in ("kill", "restart", "restart")]
    slipping = rng.choice(site.places)
    steps += [("write", slipping, slip(rng, texts)) for _ in range(2)]
    rng.shuffle(steps)
    return [*steps, ("restart", slipping, None), ("write", slipping, texts)]


def step_run(site, what, place, files):
    if what == "write":
        site.write(place, **files)
        return
    for dead in set(site.places) - set(site.running()):  # one node at a time keeps the cluster
        site.start(dead)
    site.cluster.agree()
    site.kill(place)
    if what == "restart":
        site.start(place)


def seed_run(seed):
    rng = random.Random(seed)
    old = Files(rng, seed % 2 == 0, True)
    with Site(**old.texts(), disks=seed % 3 == 0) as site:
        for number in range(ROUNDS):
            new, log, wrong = Files(rng, seed % 2 == 0, False), [], []
            held = [(name, connect(site.server(place), name)) for name in TEAMS
                    for place in (0, GATEWAY)]
            for step in steps_of(rng, site, new.texts()):
                step_run(site, *step)
                log.append(step)
                seen = [(name, found) for name in TEAMS for found in site.seen(name)]
                seen += [(name, rights_of(conn)) for name, conn in held]
                wrong += [(len(log), name, more) for name, found in seen
                          if (more := found - old.rights(name) - new.rights(name))]
            tap.ok(not wrong, f"seed {seed}, round {number}: no right is new", (wrong[:3], log))
            for dead in set(site.places) - set(site.running()):
                site.start(dead)
            site.write(**new.texts())
            tap.ok(site.has("root", ALL) and all(site.has(n, new.rights(n)) for n in TEAMS),
                   "the new files come into force", (log, [site.seen(n) for n in TEAMS]))
            for _, conn in held:
                conn and conn.close()
            old = new


if __name__ == "__main__":
    for chosen in os.environ.get("RIGHTS_SEEDS", "1 2 3 6").split():
        tap.guarded(seed_run, int(chosen))
    tap.done()
