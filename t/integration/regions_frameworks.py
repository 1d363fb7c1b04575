#!/usr/bin/python3
"""Shows which mode of regions= carries each purge of unchanged frameworks to another region.

An application (cluster/clients/purge_*) takes a line "VERB HOW VALUE" as one web request. HOW names
a way to purge, which has a cached entry of its own. "read" prints that entry, and fills it with
VALUE after a miss, as from a database. "purge" purges it, and prints "purged".
"""

import contextlib
import os
import select
import subprocess
import sys
import time
from typing import NamedTuple

sys.dont_write_bytecode = True
HERE = os.path.dirname(os.path.abspath(__file__))
sys.path.insert(0, os.path.join(HERE, "..", "lib"))

import frameworks  # noqa: E402
import tap  # noqa: E402
from cluster import AGREE, poll  # noqa: E402
from frameworks import PHP, Framework  # noqa: E402
from regions import Regions  # noqa: E402
from server import program_exists  # noqa: E402

DJANGO = Framework("Django", "purge_django.py", "python3-django python3-pymemcache")
RAILS = Framework("Rails", "purge_rails.rb", "ruby ruby-activesupport ruby-dalli")
LARAVEL = Framework("Laravel", "purge_laravel.php", PHP + "php-laravel-framework")
SYMFONY = Framework("Symfony", "purge_symfony.php", PHP + "php-symfony-cache")
WORDPRESS = Framework("a model of WordPress", "purge_like_wordpress.php", PHP)


class Purge(NamedTuple):
    """A way to purge, and whether it arrives with regions=deletes."""

    framework: Framework
    how: str
    needs_writes: bool
    reason: str


PURGES = [
    Purge(DJANGO, "delete", False, "deletes the key"),
    Purge(RAILS, "delete", False, "deletes the key"),
    Purge(LARAVEL, "forget", False, "deletes the key"),
    Purge(LARAVEL, "tags", True, "sets a new ID of the tag"),
    Purge(SYMFONY, "delete", True, "the key contains the region's version of the namespace"),
    Purge(SYMFONY, "invalidateTags", True, "so does the key of the tag"),
    Purge(SYMFONY, "clear", True, "sets a new version of the namespace"),
    Purge(SYMFONY, "clearWithoutNamespace", True, "sets a new version too, and sends no flush_all"),
    Purge(WORDPRESS, "wp_cache_delete", True, "the key contains the region's flush number"),
    Purge(WORDPRESS, "last_changed", True, "sets a new time of the group"),
    Purge(WORDPRESS, "wp_cache_flush", True, "increments the flush number"),
]
FLUSHES = [(DJANGO, "clear"), (RAILS, "clear"), (LARAVEL, "flush")]  # these send flush_all


@contextlib.contextmanager
def application(framework, region):
    """Yields a function that sends a request, and returns the answer."""
    def request(verb, how, value="-"):
        process.stdin.write(f"{verb} {how} {value}\n".encode())
        if not select.select([process.stdout], [], [], AGREE)[0]:
            raise TimeoutError(framework.heading)
        return process.stdout.readline().decode().strip()

    interpreter = frameworks.INTERPRETERS[os.path.splitext(framework.script)[1]]
    with subprocess.Popen([interpreter, os.path.join(frameworks.CLIENTS, framework.script),
                           str(region.node(0).port)], bufsize=0, stdin=subprocess.PIPE,
                          stdout=subprocess.PIPE) as process:
        try:
            yield request
        finally:
            process.kill()


def sync(r):
    if not r.sync():
        raise TimeoutError(r.describe())


def purge_arrives(r, framework, how):
    """Both regions cache the old value, and eu purges it. True if us then reads the new one."""
    with application(framework, r["eu"]) as eu, application(framework, r["us"]) as us:
        eu("read", how, "old")
        second = int(time.time())
        sync(r)
        # Symfony's first version of a namespace is the time, so regions agree within a second.
        poll(lambda: time.time() > second + 1.1)  # PHP's clock may be coarse
        us("read", how, "old")
        sync(r)
        before = [eu("read", how, "miss"), us("read", how, "miss"), eu("purge", how)]
        sync(r)
        # us reads first: a value that eu fills could travel, and hide a purge that did not.
        there, here = us("read", how, "new"), eu("read", how, "new")
    if (before, here) != (["old", "old", "purged"], "new") or there not in ("old", "new"):
        raise ValueError(f"{framework.heading}, {how}: {before}, then {here!r} and {there!r}")
    return there == "new"


def all_purges_arrive_with_writes(installed):
    with Regions("eu", "us", pools="default regions=writes\n", region_flush="no") as r:
        for one in (one for one in PURGES if one.framework in installed):
            tap.ok(purge_arrives(r, one.framework, one.how),
                   f"writes: {one.framework.heading}, {one.how} arrives")


def only_plain_deletes_arrive_with_deletes(installed):
    with Regions("eu", "us", pools="default regions=deletes lag=1s\n", region_flush="no") as r:
        for one in (one for one in PURGES if one.framework in installed):
            verdict = "does not arrive" if one.needs_writes else "arrives"
            tap.is_(purge_arrives(r, one.framework, one.how), not one.needs_writes,
                    f"deletes: {one.framework.heading}, {one.how} {verdict}: {one.reason}")


def flushes_arrive_with_deletes(installed):
    """Each has regions of its own, because the repeat of a flush would remove the next values."""
    for framework, how in (row for row in FLUSHES if row[0] in installed):
        with Regions("eu", "us", pools="default regions=deletes lag=1s\n", region_flush="no") as r:
            tap.ok(purge_arrives(r, framework, how), f"deletes: {framework.heading}, {how} arrives")


def flushes_arrive_with_writes_only_with_region_flush(installed):
    for framework, how in (row for row in FLUSHES if row[0] in installed):
        for setting in "yes", "no":
            with Regions("eu", "us", pools="default regions=writes\n", region_flush=setting) as r:
                tap.is_(purge_arrives(r, framework, how), setting == "yes",
                        f"writes: {framework.heading}, {how} with region_flush={setting}")


if __name__ == "__main__":
    program_exists()
    found = list(filter(frameworks.is_installed, (DJANGO, RAILS, LARAVEL, SYMFONY, WORDPRESS)))
    for test in (all_purges_arrive_with_writes, only_plain_deletes_arrive_with_deletes,
                 flushes_arrive_with_deletes, flushes_arrive_with_writes_only_with_region_flush):
        tap.guarded(test, found)
    tap.done()
