"""Starts Magpie and memcached in the ways in which they are deployed.

Each function takes the settings and a stack, which ends the servers, and returns a Side.
"""

from __future__ import annotations

import base64
import os
import subprocess
import tempfile
from contextlib import ExitStack
from pathlib import Path
from typing import Any, NamedTuple, Sequence

import certs
import cluster
import compressing
import gateway
import harness
import server
import values
from harness import Settings
from three import NODES, start_twemproxy

OPTIONS = ("-t", "1", "-m", "256")
NO_URING = "--io-uring=no"
KETAMA = str(Path(__file__).with_name("ketama.py"))
DOCUMENT_BYTES = 6000

# Each key is on two of the three servers. As with Magpie's defaults, a set is answered when one of
# them has it, and a get goes to the second server only if the first one fails.
ROUTES = """
settings{ pool_options = { iothread = false } }
pools{ first = { backends = { "%(0)s", "%(1)s", "%(2)s" } },
       second = { backends = { "%(1)s", "%(2)s", "%(0)s" } } }
routes{ cmap = { get = route_failover{ children = { "first", "second" } } },
        default = route_allfastest{ children = { "first", "second" } } }
"""


class Missing(Exception):
    """This machine cannot run a side; the text says what it lacks."""


class Process(NamedTuple):
    """A running program that is no Server."""

    pid: int
    port: int = 0
    unix: None = None


class Side(NamedTuple):
    """Running servers, and the clients that load them."""

    clients: list[list[str]]  # commands that run at once; they take the options of magpie-bench
    stores: Sequence[Any]       # have the items; each is a Server or a Process
    fronts: Sequence[Any] = ()  # gateways or proxies
    may_forward: bool = True
    is_bare: bool = False       # knows only single gets and sets of 300 bytes


def address(one: server.Server | Process) -> str:
    return one.unix or "127.0.0.1:%d" % one.port


def client(settings: Settings, one: server.Server | Process, *options: str) -> list[str]:
    return [settings.bench, "--output", "json", "--server", address(one), *options]


def folder(stack: ExitStack) -> Path:
    return Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="magpie-bench-")))


def listener(stack: ExitStack, is_unix: bool) -> tuple[list[str], dict[str, Any]]:
    """Returns the options of a server, and the arguments of its Server."""
    path = str(folder(stack) / "socket")
    return (["-s", path], {"tcp": False, "unix": path}) if is_unix else ([], {})


def require(program: str, option: str, what: str) -> None:
    """Raises Missing unless the program's help names the option."""
    if option not in harness.output(program, "-h"):
        raise Missing("%s has no %s" % (program, what))


def installed(variable: str, default: str) -> str:
    """Returns the path of a program, or raises Missing."""
    try:
        return harness.program(variable, default)
    except harness.Failed as error:
        raise Missing(error) from None


# -- one server ----------------------------------------------------------------------------------


def single(settings: Settings, stack: ExitStack, *options: str, is_ours: bool = True,
           has_tls: bool = False) -> Side:
    program = settings.ours if is_ours else settings.theirs
    if has_tls:
        require(settings.theirs, "ssl_chain_cert", "TLS")
        options += ("-Z", "-o", "ssl_chain_cert=%s,ssl_key=%s" % certs.Authority().issue("a")[:2])
    one = stack.enter_context(server.Server(*OPTIONS, *options, program=program))
    tls = ["--tls", "--insecure", "--pid", str(one.pid)] if has_tls else []
    return Side([client(settings, one, *tls)], [one])


def single_with_uring(settings: Settings, stack: ExitStack) -> Side:
    side = single(settings, stack)
    with side.stores[0].conn() as conn:
        if conn.stats(b"settings").get("io_uring") != "yes":
            raise Missing("this machine forbids io_uring")
    return side


def memcached(settings: Settings, stack: ExitStack, has_tls: bool = False,
              clients: int = 1) -> Side:
    side = single(settings, stack, is_ours=False, has_tls=has_tls)
    return side._replace(clients=side.clients * clients)


def is_asleep(one: server.Server) -> bool:
    return not any(") R " in path.read_text()
                   for path in Path("/proc/%d/task" % one.pid).glob("*/stat"))


def with_documents(settings: Settings, stack: ExitStack, count: int, is_ours: bool) -> Side:
    """Stores a document under each key of magpie-bench. Magpie has memory for 40 % of them."""
    memory = ["-m", str(max(8, count * DOCUMENT_BYTES * 2 // 5 // 10**6))] if is_ours else []
    side = single(settings, stack, *memory, is_ours=is_ours)
    items = [(b"k-%022d" % number, values.document(number, DOCUMENT_BYTES))
             for number in range(count)]
    with side.stores[0].conn() as conn:
        for at in range(0, count, 20):
            compressing.store(conn, items[at:at + 20])
            server.wait_until(lambda: is_asleep(side.stores[0]))  # else Magpie would evict
    return side


# -- clusters ------------------------------------------------------------------------------------


def encryption(stack: ExitStack) -> list[str]:
    """Returns the options for a new cluster key, in a container that forbids io_uring."""
    path = folder(stack) / "keys"
    path.touch(0o600)
    path.write_bytes(base64.b64encode(os.urandom(32)) + b"\n")
    return ["--cluster-keys=%s" % path, NO_URING]


def nodes(settings: Settings, stack: ExitStack, *options: str) -> cluster.Cluster:
    three = cluster.Cluster(NODES, *OPTIONS, *options, program=settings.ours, **gateway.DEFAULTS)
    stack.callback(three.end)
    three.rest()
    return three


def gated(settings: Settings, stack: ExitStack, *options: str, is_encrypted: bool = False,
          is_unix: bool = False, gateways: int = 1) -> Side:
    """Three nodes with these options, and gateways that have one client each."""
    common = encryption(stack) if is_encrypted else []
    three, fronts = nodes(settings, stack, *common, *options), []
    for _ in range(gateways):
        listen, more = listener(stack, is_unix)
        fronts.append(stack.enter_context(
            gateway.running(settings, three, "-t", "1", *common, *listen, **more)))
    return Side([client(settings, one) for one in fronts], three.running(), fronts)


def any_node(settings: Settings, stack: ExitStack, is_encrypted: bool = False) -> Side:
    """Three nodes that have one client each, and forward. Unencrypted, the Helm chart's default."""
    stores = nodes(settings, stack, *(encryption(stack) if is_encrypted else [NO_URING])).running()
    return Side([client(settings, one) for one in stores], stores)


def shards(settings: Settings, stack: ExitStack) -> list[server.Server]:
    return [stack.enter_context(server.Server(*OPTIONS, program=settings.theirs))
            for _ in range(NODES)]


def proxied(settings: Settings, stack: ExitStack, is_unix: bool = False) -> Side:
    """Three memcached behind memcached's own proxy, which keeps two copies."""
    require(settings.theirs, "routelib", "proxy")
    stores, routes = shards(settings, stack), folder(stack) / "routes.lua"
    routes.write_text(ROUTES % {str(index): address(one) for index, one in enumerate(stores)})
    listen, more = listener(stack, is_unix)
    proxy = stack.enter_context(server.Server(
        *OPTIONS, *listen, "-o", "proxy_config=routelib,proxy_arg=%s" % routes,
        program=settings.theirs, **more))
    if not server.wait_until(lambda: gateway.reaches_all(proxy)):
        raise harness.Failed("memcached's proxy does not serve: " + proxy.stderr())
    return Side([client(settings, proxy)], stores, [proxy])


def twemproxy(settings: Settings, stack: ExitStack, proxies: int = 1) -> Side:
    """Three memcached behind proxies that have one client each. twemproxy keeps one copy."""
    installed("NUTCRACKER", "nutcracker")
    stores = shards(settings, stack)
    fronts = [Process(*start_twemproxy(stack, stores)) for _ in range(proxies)]
    return Side([client(settings, one) for one in fronts], stores, fronts)


def bare(settings: Settings, stack: ExitStack, has_tls: bool = False) -> Side:
    """The proxy of bare.c, in front of three servers that store nothing."""
    program, link = installed("BARE", "t/bench/bare"), "plain"
    if has_tls:
        link = str(folder(stack) / "link.pem")
        Path(link).write_text("".join(Path(part).read_text()
                                      for part in certs.Authority().issue("a")[:2]))

    def start(*ports: int) -> Process:
        process = stack.enter_context(harness.start(program, link, *map(str, ports)))
        stack.callback(process.terminate)
        if not (process.stdout and process.stdout.readline()):
            raise harness.Failed("the bare proxy does not start")
        return Process(process.pid, ports[0])

    front, *backs = cluster.free_ports(1 + NODES)
    stores = [start(port) for port in backs]
    proxy = start(front, *backs)
    return Side([client(settings, proxy)], stores, [proxy], is_bare=True)


def hashed(settings: Settings, stack: ExitStack, is_ours: bool = True,
           is_encrypted: bool = False) -> Side:
    """Three nodes or three memcached. The clients choose the server of each key."""
    if subprocess.run([KETAMA, "--help"], capture_output=True, check=False).returncode != 0:
        raise Missing("pylibmc is not installed")
    common = ["--placement=ketama-weighted", *(encryption(stack) if is_encrypted else [])]
    stores = nodes(settings, stack, *common).running() if is_ours else shards(settings, stack)
    return Side([[KETAMA, "--servers", ",".join(map(address, stores)),
                  "--pids", ",".join(str(one.pid) for one in stores)]], stores,
                may_forward=not is_ours)
