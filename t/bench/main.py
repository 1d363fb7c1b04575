"""Runs comparisons, prints their tables and writes them into doc/benchmarks.md.

usage: main.py [--short] COMPARISON... | all

--short only shows that the comparisons work: it takes one short round, small caches and few of
the slow rows. Variables of the environment:

    BENCH_ONLY     selects the rows that contain it; the page is then left alone
    BENCH_ROUNDS   rounds on each server      BENCH_SECONDS  of a round
    BENCH_DIR      a folder on a disk, for persist, flash and large
    BENCH_PAGE     the page; empty: none
    BENCH_OVERVIEW the summary of the page, which is derived from it with the plots; empty: none
    BENCH_TRACES   a folder of recorded traces; see hits.py
    BENCH_ARGS     options of compression.py; the page is then left alone
    BENCH_PEERS    command lines of other servers, separated by ";", with {port} for their port,
                   or {resp_port} if they speak the Redis protocol; the page is then left alone
    BENCH_MAGPIED  another magpied, such as an older one; the page is then left alone
    MAGPIED MAGPIEBENCH MEMCACHED NUTCRACKER VALKEY BARE    the programs
"""

from __future__ import annotations

import os
import platform
import re
import sys
import time
from pathlib import Path
from typing import Callable, NamedTuple

HERE = os.path.dirname(os.path.abspath(__file__))
sys.path[:0] = [HERE, os.path.join(HERE, "..", "lib")]
sys.dont_write_bytecode = True
# The imports read these. A large node needs time for its last snapshot, and a rare curve in the
# machine's openssl.cnf would cost more than all the rest of TLS.
os.environ.setdefault("TEST_DEADLINE", "300")
os.environ["OPENSSL_CONF"] = os.devnull
if os.environ.get("BENCH_MAGPIED"):  # make sets MAGPIED itself
    os.environ["MAGPIED"] = os.environ["BENCH_MAGPIED"]

import compression  # noqa: E402
import conditional  # noqa: E402
import deployed  # noqa: E402
import documents  # noqa: E402
import extstore  # noqa: E402
import failover  # noqa: E402
import full  # noqa: E402
import gateway  # noqa: E402
import harness  # noqa: E402
import hits  # noqa: E402
import memory  # noqa: E402
import overload  # noqa: E402
import overview  # noqa: E402
import page  # noqa: E402
import persist  # noqa: E402
import pools_near  # noqa: E402
import pools_reserve  # noqa: E402
import regions_apart  # noqa: E402
import scale  # noqa: E402
import scale_large  # noqa: E402
import server  # noqa: E402
import shadow  # noqa: E402
import speed  # noqa: E402
import stampede  # noqa: E402
import start  # noqa: E402
import three  # noqa: E402
import zone  # noqa: E402
from cluster import PATIENCE  # noqa: E402
from harness import Settings  # noqa: E402

# The defaults of the benchmarks' clusters. Those of the tests are made for an overloaded machine.
PATIENCE.update(gossip_profile="local", peer_timeout="5s")


def version(program: str) -> str:
    """Returns a server's name and version."""
    return harness.output(program, "-V").splitlines()[0].partition(" (")[0]


def alone(_: Settings) -> str:
    return ""


def beside_memcached(settings: Settings) -> str:
    return " against " + version(settings.theirs)


def beside_proxy(settings: Settings) -> str:
    return "%s behind %s" % (beside_memcached(settings), three.proxy_version())


def beside_proxy_if_installed(settings: Settings) -> str:
    try:
        return "%s and %s" % (beside_memcached(settings), three.proxy_version())
    except harness.Failed:
        return beside_memcached(settings)


def valkey_version(settings: Settings) -> str:
    """Returns the name and version of Valkey or Redis."""
    said = harness.output(settings.valkey, "--version")
    return "%s %s" % (said.split()[0], said.split("v=")[1].split()[0])


def beside_valkey(settings: Settings) -> str:
    return " against " + valkey_version(settings)


def beside_both(settings: Settings) -> str:
    return "%s and %s" % (beside_memcached(settings), valkey_version(settings))


class Comparison(NamedTuple):
    """Measurements that run together. The page gets their circumstances as one more table."""

    measure: Callable[[Settings], page.Tables]  # a table without selected rows has no lines
    tables: list[str]                           # the names of those that the page shows
    beside: Callable[[Settings], str] = beside_memcached
    rounds: int = 11
    seconds: float = 0.5                        # 0: a round has no fixed length


COMPARISONS = {
    "speed": Comparison(speed.tables, ["speed"], beside_both, rounds=15, seconds=0.3),
    "deployed": Comparison(deployed.tables, list(deployed.TABLES), beside_proxy_if_installed,
                           rounds=11, seconds=0.5),
    "memory": Comparison(memory.tables, ["memory"], beside_both, rounds=1, seconds=0),
    "compression": Comparison(compression.tables,
                              ["compression", "compression hits", "compression cost"], rounds=5),
    "documents": Comparison(documents.tables, ["documents"], rounds=1, seconds=0),
    "hits": Comparison(hits.tables, ["hits"], rounds=1, seconds=0),
    "traces": Comparison(hits.recorded_tables, ["traces"], rounds=1, seconds=0),
    "reserve": Comparison(pools_reserve.tables, ["reserve"], beside_both, rounds=1, seconds=0),
    "flash": Comparison(extstore.tables, ["flash"], rounds=1, seconds=0),
    "full": Comparison(full.tables, ["full"], rounds=3, seconds=0),
    "failover": Comparison(failover.tables, ["failover"], alone, rounds=4, seconds=0),
    "zone": Comparison(zone.tables, ["zone"], alone, rounds=4, seconds=0),
    "overload": Comparison(overload.tables, ["overload"], beside_proxy, rounds=1, seconds=0),
    "gateway": Comparison(gateway.tables, ["gateway"], alone, rounds=1, seconds=0),
    "conditional": Comparison(conditional.tables, ["conditional"], alone, rounds=1, seconds=0),
    "pools": Comparison(pools_near.tables, ["pools"], rounds=5, seconds=2),
    "stampede": Comparison(stampede.tables, ["stampede"], beside_both, rounds=5, seconds=0),
    "regions": Comparison(regions_apart.tables, ["regions", "regions repair"], alone, rounds=3,
                          seconds=5),
    "start": Comparison(start.tables, [], alone, rounds=5, seconds=0),
    "shadow": Comparison(shadow.tables, [], alone, rounds=3, seconds=5),
    "scale": Comparison(scale.tables, [], rounds=1, seconds=0),
    "large": Comparison(scale_large.tables, [], alone, rounds=1, seconds=0),
    "persist": Comparison(persist.tables, ["persist", "persist disk", "persist restart"],
                          beside_valkey, rounds=5, seconds=2),
}


def markers(name: str) -> list[str]:
    """Returns the names of all that a comparison writes into the page."""
    tables = COMPARISONS[name].tables
    return [name + " circumstances", *tables] if tables else []


def busy_seconds() -> float:
    """Returns the CPU time since boot of other processes than ours and of the machine's host."""
    with open("/proc/stat") as lines:
        user, nice, system, _, _, irq, soft, steal = map(int, next(lines).split()[1:9])
    ticks = os.sysconf("SC_CLK_TCK")
    return (user + nice + system + irq + soft + steal) / ticks - sum(os.times()[:4])


def circumstances(programs: str, settings: Settings, share: float) -> str:
    """Returns what was measured, and where. Figures of a busy machine are noise."""
    with open("/proc/cpuinfo") as lines:
        model = re.search(r"^model name\s*: (.*)$", lines.read(), re.M)
    rounds = "%d round%s" % (settings.rounds, "" if settings.rounds == 1 else "s")
    if settings.seconds:
        rounds += " of %g s each" % settings.seconds
    return ("*%s; %s, %s. %d cores%s, Linux %s; other load %.1f %%.*" % (
        programs, rounds, time.strftime("%Y-%m-%d"), len(os.sched_getaffinity(0)),
        " (%s)" % model[1].strip() if model else "", platform.release().partition("-")[0], share))


def measure(name: str, settings: Settings) -> page.Tables:
    """Returns a comparison's tables that have selected rows."""
    comparison, began, before = COMPARISONS[name], time.monotonic(), busy_seconds()
    tables = {table: lines for table, lines in comparison.measure(settings).items() if lines}
    if not tables:
        return {}
    capacity = (time.monotonic() - began) * (os.cpu_count() or 1)
    share = 100 * max(0, busy_seconds() - before) / capacity
    programs = version(settings.ours) + comparison.beside(settings)
    return {name + " circumstances": [circumstances(programs, settings, share)], **tables}


def read_settings(comparison: Comparison, is_short: bool) -> Settings:
    """Returns the settings of the environment, or else those of the comparison."""
    try:
        rounds = int(os.environ.get("BENCH_ROUNDS") or (1 if is_short else comparison.rounds))
        seconds = float(os.environ.get("BENCH_SECONDS") or
                        (0.1 if is_short else comparison.seconds or 1))
    except ValueError:
        rounds = seconds = 0
    if not (rounds > 0 and seconds > 0):
        raise harness.Failed("BENCH_ROUNDS and BENCH_SECONDS must be positive numbers")
    peers = os.environ.get("BENCH_PEERS", "").split(";")
    return Settings(os.environ.get("BENCH_ONLY", ""), rounds, seconds if comparison.seconds else 0,
                    is_short, tuple(filter(None, map(str.strip, peers))))


def run(name: str, is_short: bool) -> bool:
    """Measures, prints and writes one comparison. Returns false if it has no selected row."""
    settings = read_settings(COMPARISONS[name], is_short)
    is_special = settings.only or settings.peers or any(
        map(os.environ.get, ("BENCH_ARGS", "BENCH_MAGPIED")))
    path = os.environ.get("BENCH_PAGE") if markers(name) and not is_special else None
    if path:
        page.updated(path, dict.fromkeys(markers(name), []))  # fail before the long run
    tables = measure(name, settings)
    for table, lines in tables.items():
        print("\n%s:\n\n%s" % (table, "\n".join(lines)), flush=True)
    if path and tables and not set(markers(name)) <= set(tables):
        print("\nnot written to %s, because a whole table was skipped" % path, flush=True)
    elif path and tables:
        page.write(path, {table: tables[table] for table in markers(name)})
        if summary := os.environ.get("BENCH_OVERVIEW"):
            overview.write(Path(path), Path(summary))
        print("\nwritten to %s" % path, flush=True)
    return bool(tables)


def main(arguments: list[str]) -> int:
    """Returns 1 if a comparison has failed, and 2 if nothing was selected."""
    names = [word for word in arguments if word != "--short"]
    names = list(COMPARISONS) if names == ["all"] else names
    if not names or not set(names) <= set(COMPARISONS):
        print("%s\nComparisons: %s" % (__doc__, " ".join(COMPARISONS)), file=sys.stderr)
        return 2
    has_rows = has_failed = False
    for name in names:
        try:
            has_rows |= run(name, "--short" in arguments)
        except (harness.Failed, page.Bad, server.NotStarted, OSError) as error:
            print("bench: %s: %s" % (name, error), file=sys.stderr)
            has_failed = True
    if not has_rows and not has_failed:
        only = os.environ.get("BENCH_ONLY")
        print("bench: no row's name contains '%s'" % only if only else
              "bench: BENCH_TRACES names no traces", file=sys.stderr)
        return 2
    return 1 if has_failed else 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
