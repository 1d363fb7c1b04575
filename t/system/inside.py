#!/usr/bin/python3
"""What a node tells of its inside: how long commands take, for which keys they are, and its log."""

import base64
import json
import os
import random
import re
import resource
import shutil
import signal
import socket
import sys
import tempfile

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import resp  # noqa: E402
import tap  # noqa: E402
from packets import packet  # noqa: E402
from server import DEADLINE, Conn, Server, exits, program_exists, wait_until  # noqa: E402

HOSTILE = b"\"\\\x01\x7f\xff\xc3\xa9</script>"


def counts(conn):
    """{kind: commands} of "stats latency"."""
    return {name[:-len(":count")]: int(value) for name, value in conn.stats(b"latency").items()
            if name.endswith(":count")}


def latency():
    """Every command is counted, once; what is slower than a bound is not below it."""
    with Server("-t", "1") as s, s.conn() as c:
        c.set(b"k", b"v")
        for _ in range(250):
            c.get(b"k")
        c.send(b"get k\r\n" * 1000 + b"mn\r\n")
        c.until(b"MN\r\n")
        for request in (b"touch k 0\r\n", b"incr k 1\r\n", b"delete k\r\n"):
            c.ask(request)
        tap.is_(counts(c), {"get": 1250, "store": 1, "delete": 1, "arith": 1, "touch": 1,
                            "other": 1, "forwarded": 0}, "as many as were sent")
        rows = {k: int(v) for k, v in c.stats(b"latency").items()}
        below = [rows["get:" + name] for name in
                 ["le_%d" % (n * 10 ** e) for e in range(1, 6) for n in (1, 2, 5)
                  if 50 <= n * 10 ** e <= 1000000] + ["count"]]
        tap.is_(below, sorted(below), "what is below a bound is below the next")
        tap.ok(0 < rows["get:p50_us"] <= rows["get:p99_us"] <= rows["get:p999_us"]
               <= rows["get:max_us"], "so are the percentiles", rows)
        tap.is_(c.ask(b"stats reset\r\n"), b"RESET\r\n", "a reset")
        tap.is_(counts(c)["get"], 0, "begins anew")


def hotkeys():
    """The keys of a skewed load, with two workers. t/unit/node/stats/hotkeys.c checks the rates."""
    key = [b"hot", b"warm"] + [b"cold-%d" % i for i in range(2000)]
    share = [0.3, 0.1] + [0.6 / 2000] * 2000
    with Server("-t", "2") as s, s.conn() as c, s.conn() as d:
        rows = {}

        def has_ranked():  # only some commands are sampled
            for conn in c, d:
                conn.ask(b"".join(b"mg %s q\r\n" % k for k in random.choices(key, share, k=2000)) +
                         b"mn\r\n")
            rows.update(c.stats(b"hotkeys"))
            return [rows.get("0:key"), rows.get("1:key")] == ["hot", "warm"]
        tap.ok(wait_until(has_ranked), "the hottest come first", rows)
    tap.ok(int(rows["0:rate"]) >= int(rows["1:rate"]), "by their rates", rows)
    tap.ok(len(rows) <= 3 * 40, "of twenty by commands and twenty by bytes at most")


def listings(s):
    """Stores a key that imitates the end of a reply by each protocol; returns what shows keys."""
    key = b"secret\r\nEND\r\nSTAT x 1:%d"
    with s.conn() as c, s.conn() as watcher, s.conn() as binary, \
            Conn(socket.create_connection((s.host, s.ports["RESP INET"][0]), DEADLINE)) as redis:
        watcher.ask(b"watch fetchers mutations deletions rawcmds\r\n")
        c.ask(b"stats detail on\r\n")
        c.ask(b"ms %s 1 b\r\nv\r\n" % base64.b64encode(key % 0))
        binary.send(packet("set", key % 1, b"v", bytes(8)))
        binary.exact(24)
        for words in [(b"SET", key % 2, b"v")] + [(b"GET", key % 2)] * 20:
            resp.ask(redis, *words)
        c.set(b"secret", b"v")
        c.ask(b"delete secret\r\n")
        shown = {"watch": b""}
        while b"type=deleted" not in shown["watch"]:
            shown["watch"] += watcher.line()
        for command in (b"stats hotkeys", b"stats prefixes", b"stats detail dump",
                        b"lru_crawler metadump all", b"lru_crawler mgdump all",
                        *(b"stats cachedump %d 0" % n for n in range(1, 12))):
            name = command.decode().rstrip(" 0123456789")
            shown[name] = shown.get(name, b"") + s.once(command + b"\r\n")
    return shown


def keys_stay_data_in_every_listing():
    """No key adds a line."""
    with Server("-t", "1", "--resp-port=-1") as s, s.clock_paused():  # hot keys do not cool
        for name, text in listings(s).items():
            tap.ok(b"\nSTAT x" not in text and (b"secret" in text or b"c2VjcmV0" in text), name,
                   text)


def x_hides_keys_everywhere():
    """The log included."""
    with Server("-X", "-vv", "-t", "1", "--resp-port=-1", "--slow-log=1us") as s:
        shown = listings(s)
        wait_until(lambda: '"delete' in s.stderr())
        for name, text in dict(shown, log=s.stderr().encode()).items():
            tap.ok(text and b"secret" not in text and b"c2VjcmV0" not in text, name, text)


def hot_keys_count_every_protocol():
    """Redis' clients make keys hot as others do."""
    with Server("-t", "1", "--resp-port=-1") as s, s.conn() as c, s.clock_paused():
        with socket.create_connection(("127.0.0.1", s.ports["RESP INET"][0]), DEADLINE) as redis:
            for _ in range(20):
                redis.sendall(b"GET key\r\n")
                redis.recv(100)
        tap.is_(c.stats(b"hotkeys").get("0:key"), "key", "a key of Redis' clients")


def read(path):
    """What is in a file that may not be there yet."""
    try:
        with open(path, "rb") as text:
            return text.read()
    except FileNotFoundError:
        return b""


def hup_reopens_the_log():
    """logrotate moves the file away and sends HUP."""
    with tempfile.TemporaryDirectory() as place:
        path = os.path.join(place, "log")
        with Server("-v", "--log-file=" + path) as s:
            tap.ok(wait_until(lambda: b" serves" in read(path)), "a log file has lines")
            tap.is_(s.stderr(), "", "which are not on standard error")
            os.rename(path, path + ".old")
            s.proc.send_signal(signal.SIGHUP)
            tap.ok(wait_until(lambda: os.path.exists(path)), "after HUP there is a new one")
            tap.ok(b"HUP" in read(path + ".old"), "the old one has all from before")
            s.stop()
            tap.is_(read(path), re.compile(rb"\S+Z info signal: Terminated, stopping\n"),
                    "and the new one what came later")


def full_log_file_is_rotated():
    """A file that is full is put aside; so many are kept, and no line is cut."""
    with tempfile.TemporaryDirectory() as place:
        path = os.path.join(place, "log")
        with Server("-vv", "--log-format=json", "--log-rotate=10k", "--log-keep=2",
                    "--log-file=" + path) as s, s.conn() as c:
            for i in range(500):
                c.ask(b"get %s%d\r\n" % (HOSTILE, i))
        names = sorted(os.listdir(place))
        tap.is_(names, ["log", "log.1", "log.2"], "so many files are kept")
        files = [read(os.path.join(place, name)) for name in names]
        tap.ok(all(len(text) <= 10 << 10 for text in files), "none is too large")
        rows = [json.loads(line) for text in reversed(files) for line in text.splitlines()]
        tap.ok(all({"time", "level", "message"} <= set(row) for row in rows),
               "each line is an object")
        asked = [int(n) for row in rows for n in re.findall(r"(\d+)\"$", row["message"])]
        tap.is_(asked, list(range(500 - len(asked), 500)), "and none is missing")


def stop_logs_pending_commands():
    """A worker logs a few commands per iteration.  A stop must not drop the others."""
    with Server("-vv", "-t", "1", "-A") as s, s.conn() as c:
        c.send(b"".join(b"mg %d q\r\n" % i for i in range(1000)) + b"shutdown\r\n")
        s.wait()
        logged = [int(n) for n in re.findall(r'"mg (\d+) q"', s.stderr())]
    tap.ok(logged == list(range(1000)), "a stop logs all commands", "%d of 1000" % len(logged))


def reopened_log_counts_its_size():
    """After SIGHUP the bytes that the file already has count towards log_rotate."""
    with tempfile.TemporaryDirectory() as place:
        path = os.path.join(place, "log")
        with Server("-vv", "--log-rotate=10k", "--log-file=" + path) as s, s.conn() as c:
            wait_until(lambda: b" serves" in read(path))
            with open(path + ".new", "wb") as file:
                file.write(b"-\n" * 4600)
            os.replace(path + ".new", path)
            os.kill(s.pid, signal.SIGHUP)
            wait_until(lambda: c.ask(b"get key\r\n") and read(path + ".1").startswith(b"-"))
        tap.between(max(len(read(os.path.join(place, name))) for name in os.listdir(place)),
                    9200, 10 << 10, "a reopened log is rotated at its limit")


def full_disk_drops_whole_log_lines():
    """The file may not grow any more: no line of it is cut, and what is missing is counted."""
    with tempfile.TemporaryDirectory() as place:
        path = os.path.join(place, "log")
        with Server("-vv", "--log-file=" + path) as s, s.conn() as c:
            wait_until(lambda: b" serves" in read(path))
            limit = len(read(path)) + 1000
            resource.prlimit(s.pid, resource.RLIMIT_FSIZE, (limit, resource.RLIM_INFINITY))
            for i in range(100):
                c.ask(b"get lost%d\r\n" % i)
            tap.ok(wait_until(lambda: "cannot write" in s.stderr()),
                   "standard error reports that the log's disk is full")
            resource.prlimit(s.pid, resource.RLIMIT_FSIZE, (resource.RLIM_INFINITY,) * 2)
            tap.ok(wait_until(lambda: c.ask(b"get later\r\n") and b"lines dropped" in read(path)),
                   "when there is room again the log says what it lacks")
        lines = read(path).splitlines(keepends=True)
        odd = [line for line in lines if not re.fullmatch(rb"2\S+Z (info|debug|notice|warning) .+\n", line)]
        tap.is_(odd, [], "all of its lines are whole")
        asked = len([line for line in lines if b"lost" in line and b"get" in line])
        lost = sum(int(n) for n in re.findall(rb"log: (\d+) lines dropped", read(path)))
        tap.ok(0 < asked < 100 and lost >= 100 - asked, "and those that are missing are counted",
               "%d of 100 are there, %d lost" % (asked, lost))


def stderr_lines_have_time_and_level():
    """Standard error has time and level, and shows why a start failed."""
    with Server("-v") as s:
        lines = wait_until(lambda: " serves" in s.stderr() and s.stderr().splitlines())
        tap.is_(lines[-1], re.compile(r"20\d\d-\d\d-\d\dT\S+Z info node: .*"), "a line")
    said = exits("--config=/nonexistent/file")[1]
    tap.is_(said.splitlines()[0], re.compile(r"magpied: /nonexistent/file: .*"), "a complaint")


def crash_report_reaches_the_log():
    """The log's file has the last words, too."""
    with tempfile.TemporaryDirectory() as place:
        path = os.path.join(place, "log")
        s = Server("--log-file=" + path)
        try:
            tap.is_(s.stop(signal.SIGABRT), -signal.SIGABRT, "a bug ends the process")
            report = re.compile(rb"\npanic: magpied .+: SIGABRT sent by process %d, second \d+ .*\n"
                                rb"backtrace:\n.+" % os.getpid(), re.S)
            tap.is_(read(path), report, "the log says where it was")
            tap.is_(s.stderr().encode(), report, "and so does standard error")
        finally:
            s.kill()
            shutil.rmtree(s.dir, ignore_errors=True)


def slow_command_is_logged():
    """What takes too long is logged with its key, whatever that is."""
    with Server("-t", "1", "--log-format=json", "--slow-log=100us") as s, s.conn() as c:
        def is_logged():
            c.send((b"get " + HOSTILE + b"\r\n") * 2000)
            c.exact(2000 * len(b"END\r\n"))
            return '"key"' in s.stderr()

        wait_until(is_logged)
        s.stop()  # writes the rest of the log
        rows = [json.loads(line) for line in s.stderr().splitlines()]
    named = [row for row in rows if "key" in row]
    tap.is_({(row["subject"], row["command"], row["key"]) for row in named},
            {("slow", "get", "\"\\\x01\x7f\xff\xe9</script>")}, "with its key", rows)
    tap.ok(all(row["us"] > 100 for row in rows), "and how long it took")


def blocked_log_delays_no_client():
    """The log is not read, and clients do not notice."""
    with tempfile.TemporaryDirectory() as place:
        path = os.path.join(place, "log")
        os.mkfifo(path)
        reader = os.open(path, os.O_RDONLY | os.O_NONBLOCK)
        with Server("-vv", "-t", "1", "--log-file=" + path) as s, s.conn() as c:
            for _ in range(100):
                c.send(b"get a-key-that-is-to-fill-the-log\r\n" * 100 + b"mn\r\n")
                if not c.until(b"MN\r\n"):
                    break
            tap.is_(c.ask(b"mn\r\n"), b"MN\r\n", "10,000 unread log lines")
            os.set_blocking(reader, True)
            text = b""
            while b"lines dropped" not in text:
                text += os.read(reader, 1 << 20)
                c.ask(b"mn\r\n")
            tap.ok(True, "when it goes on, the log says what it lacks")
            os.close(reader)


if __name__ == "__main__":
    program_exists()
    tap.run([latency, hotkeys, hot_keys_count_every_protocol,
             keys_stay_data_in_every_listing, x_hides_keys_everywhere,
             hup_reopens_the_log, full_log_file_is_rotated, stop_logs_pending_commands,
             reopened_log_counts_its_size, full_disk_drops_whole_log_lines,
             stderr_lines_have_time_and_level, crash_report_reaches_the_log,
             slow_command_is_logged, blocked_log_delays_no_client])
