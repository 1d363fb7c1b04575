"""The hit ratios that a store predicts for other limits, beside those of stores of that size.

All stores run in virtual time (replay.c), so a busy machine changes nothing. The traces are those
of hits.py.
"""

import os
import subprocess
import tempfile
from concurrent.futures import ThreadPoolExecutor

import harness
import hits
import page
import situations

FACTORS = (0.25, 0.5, 1, 2, 4)
WARM_UP = 0.3  # of a trace
# The others count a moment after a change, for which there is no estimate.
SITUATIONS = ("short-ttl", "read-later", "large", "long-loop", "loop", "working-set", "daily",
              "twice", "hot-class", "counters", "recent")
# The page has these loads. BENCH_ONLY selects among all.
SHOWN = ("zipf", "ttl", "short-ttl", "loop", "daily")
HEAD = ["load", "a quarter, %", "a half, %", "the node's size, %", "twice, %", "four times, %"]


def warm_up_exclude(path):
    """Rewrites a trace, so that replay.c does not count its first part."""
    with open(path) as lines, open(path + ".new", "w") as out:
        out.writelines(lines.readlines(int(os.path.getsize(path) * WARM_UP)))
        line = lines.readline()
        out.write(line.split(",")[0] + ",-,0,start,0\n" + line)
        out.writelines(lines)
    os.replace(path + ".new", path)


def row_of(name, path, mib):
    """Replays the trace at each size."""
    def replay(factor):
        with open(path) as trace:
            return harness.finish(subprocess.Popen(
                [harness.program("REPLAY", "t/bench/replay"), "sizing", str(int(mib * factor))],
                stdin=trace, stdout=subprocess.PIPE, text=True)).split()

    with ThreadPoolExecutor(len(os.sched_getaffinity(0))) as pool:
        runs = list(pool.map(replay, FACTORS))
    pairs = [(None if said == "-" else float(said), float(run[-1]))
             for said, run in zip(runs[FACTORS.index(1)], runs)]
    cells = [f"{real:.1f}" if factor == 1 else
             f"{'unknown' if said is None else format(said, '.1f')} ({real:.1f})"
             for factor, (said, real) in zip(FACTORS, pairs)]
    row = [name, *cells]
    harness.progress(page.row(row))
    return row


def generated_rows(settings, path):
    def is_chosen(name):
        shown = SHOWN[:1] if settings.is_short else SHOWN
        return settings.only in name if settings.only else name in shown

    for kind, what in hits.TRACES.items():
        if is_chosen(kind):
            with open(path, "w") as out:
                subprocess.run([harness.program("TRACES", "t/bench/traces"), kind,
                                *(hits.SHORT_TRACE if settings.is_short else [])],
                               stdout=out, check=True)
            warm_up_exclude(path)
            yield row_of(what, path, hits.MIB)
    for one in situations.ALL:
        if one.name in SITUATIONS and is_chosen(one.name):
            with open(path, "w") as out:
                one.write(out)
            yield row_of(one.what, path, one.mib)


def recorded_rows(settings, path):
    folder = os.environ.get("BENCH_TRACES")
    for name in sorted(os.listdir(folder)) if folder else []:
        label = name.split(".")[0]
        if settings.only and settings.only in label:
            total = hits.convert_recorded(os.path.join(folder, name), path)
            warm_up_exclude(path)
            yield row_of(label, path, max(int(total * hits.RECORDED_SHARES[0]) >> 22, 1) * 4)


def tables(settings):
    """A recorded trace is replayed only if BENCH_ONLY selects it."""
    with tempfile.TemporaryDirectory(prefix="magpie-bench-") as folder:
        path = os.path.join(folder, "trace.csv")
        return {"sizing": page.table(HEAD, [*generated_rows(settings, path),
                                            *recorded_rows(settings, path)])}
