"""Measures whether `magpiectl shadow` keeps up with a pipe that brings 100,000 commands a second.

The capture has 300 connections, one command in each packet, and nine gets per set of 100 bytes.
The target is one node with one worker. As with tcpdump, packets are lost while the pipe is full.
"""

from __future__ import annotations

import json
import os
import statistics
import subprocess
import time

import harness
import page
from captures import Flow, pcap, records
from cluster import CTL
from server import Server

RATE, CONNECTIONS, STEP = 100_000, 300, 0.01
BEHIND_MAX = 0.15  # s; tcpdump's default buffer of 2 MiB holds about that much


def steps(seconds: float) -> list[bytes]:
    """Returns the packets of each STEP."""
    flows, each = [Flow(1024 + i) for i in range(CONNECTIONS)], round(RATE * STEP)

    def packet(n: int) -> bytes:
        key = b"key:%012d" % (n // 10 * 7919 % 50_000)
        request = b"get %s\r\n" % key if n % 10 else b"set %s 0 0 100\r\n%100d\r\n" % (key, n)
        return flows[n * 7 % CONNECTIONS].send(request)[0]

    return [records(map(packet, range(at, at + each)))
            for at in range(0, round(RATE * seconds), each)]


def measure(program: str, pieces: list[bytes]) -> tuple[float, float, float, float]:
    """Returns commands a second, the skipped percentage, CPU us per command, and the peak MiB."""
    with Server("-t", 1, program=program) as server, subprocess.Popen(
            [CTL, "-s", "127.0.0.1:%d" % server.port, "--json", "shadow", "-"], bufsize=0,
            stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL) as shadow:
        shadow.stdin.write(pcap([]))
        began = time.monotonic()
        for index, piece in enumerate(pieces):
            ahead = began + index * STEP - time.monotonic()
            time.sleep(max(0, ahead))
            if ahead > -BEHIND_MAX:
                shadow.stdin.write(piece)
        with open("/proc/%d/status" % shadow.pid) as status:
            peak = int(status.read().split("VmHWM:")[1].split()[0]) / 1024
        shadow.stdin.close()
        commands = json.loads(shadow.stdout.read())["commands"]
        took, usage = time.monotonic() - began, os.wait4(shadow.pid, 0)[2]
    return (commands / took, 100 - 100 * commands / (len(pieces) * RATE * STEP),
            1e6 * (usage.ru_utime + usage.ru_stime) / commands, peak)


def tables(settings: harness.Settings) -> page.Tables:
    """The medians of the rounds."""
    if settings.only not in "shadow":
        return {}
    pieces = steps(settings.seconds)
    rounds = [measure(settings.ours, pieces) for _ in range(settings.rounds)]
    row = [form % statistics.median(values)
           for form, values in zip(("%.0f", "%.2f", "%.1f", "%.0f"), zip(*rounds))]
    return {"shadow": page.table(["commands/s", "skipped, %", "CPU per command, us", "memory, MiB"],
                                 [row])}
