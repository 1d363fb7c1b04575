#!/usr/bin/python3
"""magpie-bench compare: what it prints in each format."""

import csv
import io
import json
import os
import re
import statistics
import sys

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import tap  # noqa: E402
from comparing import QUICK, SERVER, THEIRS, compare, servers  # noqa: E402
from server import program_exists  # noqa: E402


def text():
    """Every server has a column, and every pair of them a ratio."""
    code, out, err = compare(*QUICK, *servers(SERVER, SERVER, THEIRS))
    tap.is_((code, err), (0, ""), "three servers")
    tap.ok(out.startswith("A: %s\nB: %s\nC: %s\n" % (SERVER, SERVER, THEIRS)),
           "the servers are named", out)
    tap.is_(out.count("\nround "), 2, "each round is shown")
    tap.ok(re.search(r"^ +A +B +C +A/B +A/C$", out, re.M), "columns", out)
    tap.ok(re.search(r"^ +B/C$", out, re.M), "columns of the second table", out)
    spread = r"[\d.]+ \([\d.]+\.\.[\d.]+\)"
    for figure in ("operations/s", "server CPU us/operation", "p50 us", "p99 us", "p99.9 us",
                   "hits %", "resident bytes/item", "resident MiB", "cores of the load"):
        for columns in (5, 1):
            tap.ok(re.search("^%s +%s$" % (re.escape(figure), " +".join([spread] * columns)), out,
                             re.M), figure, out)


def check_server(server):
    """A server's figures in JSON."""
    for name, figure in server.items():
        if name == "name":
            continue
        rounds = figure["rounds"]
        tap.ok(len(rounds) == 2 and figure["min"] == min(rounds) and
               figure["max"] == max(rounds) and
               abs(figure["median"] - statistics.median(rounds)) <= 1e-4 * figure["median"],
               "%s: spread of %s" % (server["name"], name), figure)
    tap.ok(server["operations_per_second"]["min"] > 0, "it worked", server)
    tap.ok(server["server_cpu_usec"]["min"] > 0.05, "CPU of an operation", server)
    tap.ok(0 < server["p50_usec"]["min"] <= server["p99_usec"]["max"] <=
           server["p999_usec"]["max"], "percentiles are in order", server)
    tap.is_(server["hits_percent"]["min"], 100, "all keys are there")
    tap.ok(server["resident_bytes_per_item"]["min"] > 100, "an item is more than its value", server)


def json_form():
    """One document: the loads, the servers' figures, the ratios that follow from them."""
    code, out, err = compare(*QUICK, "--output", "json", "--load", 'a "quoted\\" name',
                             "--load", "b", "--gets", "50", "--value-size", "10-90",
                             *servers(SERVER, SERVER, THEIRS))
    tap.is_(code, 0, "two loads on three servers")
    tap.is_(err.count("\nround "), 4, "progress is on stderr")
    found = json.loads(out)
    tap.is_([s["command"] for s in found["servers"]], [SERVER, SERVER, THEIRS], "commands")
    tap.is_([load["name"] for load in found["loads"]], ['a "quoted\\" name', "b"], "names")
    tap.ok(found["loads"][1]["options"].endswith("--gets 50 --value-size 10-90"), "options", found)
    for load in found["loads"]:
        tap.is_([s["name"] for s in load["servers"]], ["A", "B", "C"], "servers of a load")
        pairs = [("A", "B"), ("A", "C"), ("B", "C")]
        tap.is_([(r["of"], r["by"]) for r in load["ratios"]], pairs, "ratios")
        for server in load["servers"]:
            check_server(server)
        rates = [s["operations_per_second"]["rounds"] for s in load["servers"]]
        for pair, (first, second) in enumerate(((0, 1), (0, 2), (1, 2))):
            ratios = [one / other for one, other in zip(rates[first], rates[second])]
            got = load["ratios"][pair]["operations_per_second"]
            tap.ok(abs(got["min"] - min(ratios)) < 1e-3 * got["min"] and
                   abs(got["max"] - max(ratios)) < 1e-3 * got["max"],
                   "a ratio is of the same round", (got, ratios))


def tables():
    """CSV has every round, Markdown a row for every server."""
    code, out, _ = compare(*QUICK, "--output=csv", "--load", 'x,"y"', *servers(SERVER, THEIRS))
    rows = list(csv.DictReader(io.StringIO(out)))
    tap.is_((code, [(r["load"], r["server"], r["round"]) for r in rows]),
            (0, [('x,"y"', server, n) for n in "12" for server in "AB"]), "csv")
    tap.ok(all(float(r["operations_per_second"]) > 0 for r in rows), "csv: figures", out)
    code, out, _ = compare(*QUICK, "--output=markdown", "--load", "x", *servers(SERVER, THEIRS))
    rows = out.splitlines()
    tap.is_((code, [row.split(" | ")[:2] for row in rows[2:]]),
            (0, [["| x", "A"], ["| x", "B"]]), "markdown")
    tap.is_({row.count("|") for row in rows}, {14}, "markdown: columns")


def scale():
    """Each number of threads is a server of the comparison, down to one."""
    command = SERVER.replace("-t 1", "-t {threads}")
    code, out, _ = compare(*QUICK, "--threads=1", "--output=json", "--", command, how="scale")
    tap.is_((code, len(json.loads(out)["loads"])), (0, 3), "three loads")
    tap.ok(all(command.format(threads=n) in out for n in (1, 2)), "one and two threads", out)
    code, _, err = compare("--", SERVER, how="scale")
    tap.ok(code == 2 and "{threads}" in err, "a command without the mark is refused", err)


if __name__ == "__main__":
    program_exists()
    tap.run((text, json_form, tables, scale))
