"""Groups the nodes of a network.Network into sites, with a delay between them.

Each site gets a bridge. A child process passes frames from one to the others through TAP devices,
because not every kernel has netem. The test itself reaches each node without delay.
"""

import collections
import contextlib
import fcntl
import multiprocessing
import os
import select
import struct
import time

TUNSETIFF = 0x400454CA
TAP_WITHOUT_HEADER = 0x1002


def _carry(taps, seconds):
    queue = collections.deque()
    parent = os.getppid()
    while os.getppid() == parent:
        wait = max(0, queue[0][0] - time.monotonic()) if queue else 1
        for source in select.select(taps, [], [], wait)[0]:
            queue.append((time.monotonic() + seconds, source, os.read(source, 65536)))
        while queue and queue[0][0] <= time.monotonic():
            _, source, frame = queue.popleft()
            for target in taps:
                if target != source:
                    os.write(target, frame)


def _site(network, number, nodes):
    tap = os.open("/dev/net/tun", os.O_RDWR)
    fcntl.ioctl(tap, TUNSETIFF, struct.pack("16sH22x", b"tap%d" % number, TAP_WITHOUT_HEADER))
    network.shell(
        f"ip link add name site{number} type bridge",
        f"ip addr add 10.77.0.{101 + number}/32 dev site{number}",
        f"ip link set site{number} up",
        f"ip link set tap{number} master site{number} up",
    )
    for i in nodes:
        network.shell(
            f"ip link set port{i} master site{number}",
            f"ip route add {network.hosts[i]} dev site{number}",
        )
    return tap


@contextlib.contextmanager
def between(network, sites, seconds):
    """Delays each frame from one site to another. A site is a list of node indices."""
    with open("/proc/sys/net/ipv4/conf/all/arp_ignore", "w") as setting:
        setting.write("1")  # in the Network's namespace: a bridge answers only for its own address
    taps = [_site(network, number, nodes) for number, nodes in enumerate(sites)]
    carrier = multiprocessing.get_context("fork").Process(target=_carry, args=(taps, seconds))
    carrier.start()
    try:
        yield
    finally:
        carrier.kill()
        carrier.join()
        for tap in taps:
            os.close(tap)
