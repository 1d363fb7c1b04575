"""Uses a cache in the sandbox as an application does, with pymemcache, and verifies each value."""

import contextlib
import functools
import hashlib
import itertools
import random
import socket
import threading
import time
from concurrent.futures import ThreadPoolExecutor

import sandbox
from pymemcache.client.base import Client
from pymemcache.client.hash import HashClient
from pymemcache.client.rendezvous import RendezvousHash
from pymemcache.exceptions import MemcacheError

KEYS = ["key-%06d" % rank for rank in range(70000)]  # the most popular first
WEIGHTS = list(itertools.accumulate(1 / (rank + 1) for rank in range(len(KEYS))))
VALUE_BYTES = 2000
RATE = 50  # reads per second from each machine
BATCH = 250  # keys


def value_of(key):
    """Returns bytes that do not compress."""
    return hashlib.shake_128(key.encode()).digest(VALUE_BYTES)


def draw(count):
    return random.choices(KEYS, cum_weights=WEIGHTS, k=count)


def batches(keys):
    return (keys[start:start + BATCH] for start in range(0, len(keys), BATCH))


def accepts(server):
    with socket.socket() as sock:
        sock.settimeout(1)
        return sock.connect_ex(server) == 0


def connect(servers, **timeouts):
    if len(servers) == 1:
        return Client(servers[0], no_delay=True, **timeouts)
    # The default hash function is written in Python, and would take most of the CPU time.
    hasher = functools.partial(RendezvousHash, hash_function=lambda text, _: abs(hash(text)))
    # By default, it would avoid a restarted server for a minute.
    return HashClient(servers, hasher, dead_timeout=1, no_delay=True, **timeouts)


def read(client, keys):
    """Reads keys, and stores and returns the missing ones."""
    found = client.get_many(keys)
    for key, value in found.items():
        if value != value_of(key):
            raise AssertionError("wrong value of " + key)
    missing = {key: value_of(key) for key in keys if key not in found}
    if missing:
        client.set_many(missing, noreply=False)
    return list(missing)


def warm_up(servers):
    """Fills the cache, and then shows it which keys are popular."""
    with contextlib.closing(connect(servers, timeout=sandbox.PATIENCE)) as client:
        for keys in batches(KEYS[::-1]):
            client.set_many({key: value_of(key) for key in keys}, noreply=False)
        for keys in batches(draw(len(KEYS))):
            read(client, list(set(keys)))


def readable_keys(servers):
    """Returns the keys that a client would find.  The flag u keeps the order of eviction."""
    client, found = connect(servers), set()
    for server in servers:
        own = [key for key in KEYS
               if len(servers) == 1 or client.hasher.get_node(key) == "%s:%d" % server]
        with socket.create_connection(server, sandbox.PATIENCE) as sock, sock.makefile() as replies:
            for keys in batches(own):
                sock.sendall("".join("mg %s u\r\n" % key for key in keys).encode())
                for key in keys:
                    reply = replies.readline().strip()
                    if reply == "HD":
                        found.add(key)
                    elif reply != "EN":
                        raise RuntimeError("mg %s: %r" % (key, reply))
    return found


class Load:
    """Runs one client on each machine inside a "with" block.  Clients do not retry.

    servers() returns the current addresses.  reconnects: each read has its own connection.
    """

    def __init__(self, servers, reconnects):
        self.servers, self.reconnects = servers, reconnects
        self.answered, self.missed, self.failures = [], [], []
        self.failing_seconds = dict.fromkeys(sandbox.MACHINES, 0.0)
        self.stop = threading.Event()
        self.pool = ThreadPoolExecutor(len(sandbox.MACHINES))

    def __enter__(self):
        self.results = self.pool.map(self.run_client, sandbox.MACHINES)
        return self

    def __exit__(self, *_):
        self.stop.set()
        self.pool.shutdown()
        list(self.results)  # raises the errors of the threads

    def run_client(self, machine):
        sandbox.enter_network(machine)
        servers = None
        while not self.stop.is_set():
            if servers != self.servers():
                servers = self.servers()
                client = connect(servers, timeout=1, connect_timeout=0.5)
            began, keys = time.monotonic(), draw(1)
            try:
                self.missed.extend(read(client, keys))
                self.answered.extend(keys)
            except (OSError, MemcacheError) as error:
                self.failures.append("%s %s %r" % (time.strftime("%T"), machine, error))
                self.failing_seconds[machine] += max(time.monotonic() - began, 1 / RATE)
            if self.reconnects:
                client.close()
            self.stop.wait(began + 1 / RATE - time.monotonic())
