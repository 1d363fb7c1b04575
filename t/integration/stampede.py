#!/usr/bin/python3
"""Lets processes of unchanged frameworks miss one key at once, with a pool's refill and without.

An application (cluster/clients/fetch_*) takes a line "fetch KEY" or "delete KEY", and prints one.
It computes a value by appending a byte to the file "database" and locking that file. The test holds
the lock until all processes have read the key, so no result depends on how fast they are.
"""

import contextlib
import fcntl
import os
import pathlib
import select
import subprocess
import sys
import tempfile

sys.dont_write_bytecode = True
HERE = os.path.dirname(os.path.abspath(__file__))
sys.path.insert(0, os.path.join(HERE, "..", "lib"))

import frameworks  # noqa: E402
import resp  # noqa: E402
import tap  # noqa: E402
from cluster import Cluster, poll  # noqa: E402
from frameworks import Framework  # noqa: E402
from server import DEADLINE, program_exists, wait_until  # noqa: E402

GATEWAYS, PROCESSES = 3, 6
# Django puts its KEY_PREFIX and the key's version in front of a key.
POOLS = "pages prefix=page: prefix=:1:page: refill=800ms\n"
REDIS = "Redis"
FRAMEWORKS = [
    Framework("Django", "fetch_django.py", "python3-django python3-pymemcache"),
    Framework("Django", "fetch_django.py", "python3-django python3-pylibmc", "pylibmc"),
    Framework("Django", "fetch_django.py", "python3-django python3-django-redis", REDIS),
    Framework("Rails", "fetch_rails.rb", frameworks.RAILS),
    Framework("Rails", "fetch_rails.rb", "ruby ruby-activesupport ruby-redis", REDIS),
    Framework("Laravel", "fetch_laravel.php", frameworks.PHP + "php-laravel-framework"),
]
REDIS_RECIPES = {
    "Django": ("settings.py", 'CACHES = {"default": {"BACKEND": "django_redis.cache.RedisCache", '
                              '"LOCATION": "redis://127.0.0.1:%d"}}'),
    "Rails": ("config/environments/production.rb",
              'config.cache_store = :redis_cache_store, { url: "redis://127.0.0.1:%d" }'),
}


def configure(folder, framework, gateway):
    """Writes the framework's recipe of doc/clients.md, with the gateway's port."""
    if framework.variant == REDIS:
        path, text = REDIS_RECIPES[framework.heading]
        text %= resp.port_of(gateway)
    else:
        path, text = frameworks.recipe(framework, False)
        text = frameworks.replaced(text, "11211", str(gateway.port))
    (folder / path).parent.mkdir(parents=True, exist_ok=True)
    (folder / path).write_text(text)
    if framework.heading == "Laravel":
        (folder / "config" / "app.php").write_text("<?php return [];")


@contextlib.contextmanager
def application(framework, gateway, database):
    """Yields a process of the framework."""
    with tempfile.TemporaryDirectory(prefix="magpie-t-") as folder:
        configure(pathlib.Path(folder), framework, gateway)
        os.symlink(database.name, os.path.join(folder, "database"))
        command = [frameworks.INTERPRETERS[os.path.splitext(framework.script)[1]],
                   os.path.join(frameworks.CLIENTS, framework.script)]
        with subprocess.Popen(command, cwd=folder, bufsize=0, stdin=subprocess.PIPE,
                              stdout=subprocess.PIPE) as process:
            try:
                yield process
            finally:
                process.kill()


def tell(processes, line):
    for process in processes:
        process.stdin.write(line + b"\n")


def expect(processes, answer):
    """Raises an exception unless each process prints this line."""
    for process in processes:
        is_ready = select.select([process.stdout], [], [], DEADLINE)[0]
        line = process.stdout.readline() if is_ready else b""
        if line != answer + b"\n":
            raise ValueError("%r instead of %r" % (line, answer))


def computations(gateways, processes, database, key, least):
    """Stores and deletes the key, and returns how many of the processes then compute it. The
    database answers once it has least queries, and the gateways have forwarded every read."""
    def queries():
        return os.path.getsize(database.name)

    def forwarded():
        return sum(one.figure(name) for one in gateways for name in ("forwarded", "coalesced"))

    for process in processes:
        tell([process], b"fetch " + key)
        expect([process], b"page")
    tell(processes[:1], b"delete " + key)
    expect(processes[:1], b"done")
    database.truncate(0)
    fcntl.flock(database, fcntl.LOCK_EX)
    before = forwarded()
    tell(processes, b"fetch " + key)
    if not wait_until(lambda: forwarded() >= before + len(processes) and queries() >= least):
        raise TimeoutError("%d reads and %d queries" % (forwarded() - before, queries()))
    fcntl.flock(database, fcntl.LOCK_UN)
    expect(processes, b"page")
    return queries()


def deleted_key_is_computed_once_with_refill(gateways, framework):
    name = " ".join(filter(None, [framework.heading, framework.variant]))
    with contextlib.ExitStack() as stack:
        database = stack.enter_context(tempfile.NamedTemporaryFile(prefix="magpie-t-"))
        processes = [stack.enter_context(application(framework, gateways[i % GATEWAYS], database))
                     for i in range(PROCESSES)]
        for prefix, want, what in (("other:", PROCESSES, "each process computes without refill"),
                                   ("page:", 1, "one process computes with refill")):
            key = (prefix + name.replace(" ", "-")).encode()
            tap.is_(computations(gateways, processes, database, key, want), want,
                    name + ": " + what)


def waiting_thread_holds_up_no_other(gateway, framework):
    """A second thread of Rails gets a hit and stores the key, while the first waits for it."""
    def ask(line, answer):
        tell([process], line)
        expect([process], answer)

    with tempfile.NamedTemporaryFile(prefix="magpie-t-") as database, gateway.conn() as holder, \
            application(framework, gateway, database) as process:
        ask(b"fetch other:hit", b"page")
        holder.get(b"page:slow")
        before = gateway.figure("forwarded")
        ask(b"start page:slow", b"done")
        assert wait_until(lambda: gateway.figure("forwarded") > before)
        ask(b"fetch other:hit", b"page")
        ask(b"write page:slow", b"done")
        ask(b"join", b"written")
        tap.is_(os.path.getsize(database.name), 1, "Rails: a waiting thread holds up no other")


def frameworks_share_a_computation(installed):
    with contextlib.ExitStack() as stack:
        pools = stack.enter_context(tempfile.NamedTemporaryFile("w"))
        print(POOLS, file=pools, flush=True)
        c = stack.enter_context(Cluster(3, pools_file=pools.name))
        gateways = [stack.enter_context(c.gateway("-t", "1", resp.PORT)) for _ in range(GATEWAYS)]
        c.rest()
        tap.ok(poll(lambda: all(map(frameworks.stores, gateways))), "the gateways serve")
        for framework in installed:
            tap.guarded(deleted_key_is_computed_once_with_refill, gateways, framework)
            if framework.heading == "Rails" and not framework.variant:
                tap.guarded(waiting_thread_holds_up_no_other, gateways[0], framework)


if __name__ == "__main__":
    program_exists()
    tap.guarded(frameworks_share_a_computation, list(filter(frameworks.is_installed, FRAMEWORKS)))
    tap.done()
