#!/usr/bin/python3
"""This build opens the data directories, memory and flash files, backups and logins of releases."""

import os
import subprocess
import sys
import tempfile

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import backups  # noqa: E402
import compressing  # noqa: E402
import datadirs  # noqa: E402
import flash_files  # noqa: E402
import releases  # noqa: E402
import tap  # noqa: E402
import tenants  # noqa: E402
from cluster import Node  # noqa: E402
from rights_site import ALL, rights, users  # noqa: E402
from server import Server, wait_until  # noqa: E402
from values import kind  # noqa: E402

# Each format, with the commits that wrote it.
MEMORY_FILES = ((1, "7fc4999"), (2, "a022ffb0"), (3, "5a675a3"), (4, "0e0ffd85"), (4, "c109f8ee"),
                (4, "c506e77f"))
FLASH_FILES = (1, "0e0ffd85"), (1, "c109f8ee"), (1, "c506e77f")
BACKUPS = (1, "0e0ffd85"), (1, "c109f8ee"), (1, "c506e77f")
# The pool "kept" lies inside the prefix of a tenant that flushes.
POOLS = """\
shop prefix=shop: max=80% users=shop
kept prefix=shop:kept: reserve=20% users=bank readers=shop
"""
LARGE = bytes(range(256)) * 3000


def store_samples(conn, prefix):
    """Stores an item of each form, and deletes one. Returns the words that name them in mg."""
    keys = [prefix + name for name in (b"plain", b"flags", b"ttl", b"empty", b"large", b"count",
                                       b"appended", b"deleted")]
    plain, flags, ttl, empty, large, count, appended, deleted = keys
    for key in plain, appended, deleted:
        conn.set(key, b"value of " + key)
    conn.set(flags, b"x", flags=4000000000)
    conn.set(ttl, b"x", exptime=100000)
    conn.set(empty, b"")
    conn.set(large, LARGE)
    conn.set(count, b"41")
    conn.ask(b"incr %s 1\r\n" % count)
    conn.ask(b"append %s 0 0 4\r\nmore\r\n" % appended)
    conn.ask(b"delete %s\r\n" % deleted)
    conn.ask(b"ms AAEKDSD/ 6 b\r\nbinary\r\n")
    return keys + [b"AAEKDSD/ b"]


def read(conn, keys):
    """Returns {key: (value, flags, CAS value, whether it expires)}, without the keys that miss."""
    found = {}
    for at in range(0, len(keys), 500):
        conn.send(b"".join(b"mg %s v f c t u\r\n" % key for key in keys[at:at + 500]))
        for key in keys[at:at + 500]:
            head = conn.line().split()
            if head != [b"EN"]:
                value = conn.exact(int(head[1]) + 2)
                found[key] = (value, head[2], head[3], head[4] != b"t-1")
    return found


def read_all(node, keys):
    """As read().  A read from flash that is late misses, so it waits for a pass without any."""
    found = {}

    def is_complete():
        late = conn.stats(b"metrics").get("flash_read_timeouts_total")
        found.update(read(conn, [key for key in keys if key not in found]))
        return late == conn.stats(b"metrics").get("flash_read_timeouts_total")

    with node.conn() as conn:
        wait_until(is_complete)
    return found


def compare(node, keys, before, what):
    after = read_all(node, keys)
    wrong = [key for key in keys if before.get(key) != after.get(key)]
    tap.ok(len(before) >= 8 and not wrong, "%s: all %d items are the same" % (what, len(before)),
           "%d differ: %r\n%s" % (len(wrong), wrong[:5], node.stderr()))


def start_with_directory(folder, *args, fsync="always", **more):
    node = Server("--data-dir", folder.path, "--fsync", fsync, *args, **more)
    wait_until(lambda: datadirs.state(node) == "ok")
    return node


def data_directories():
    """Each holds a snapshot from a clean stop, and a log that a crash has ended."""
    for version, commit in releases.RELEASES.items():
        program = releases.magpied(commit)
        with datadirs.Folder() as folder:
            with start_with_directory(folder, program=program) as old, old.conn() as conn:
                keys = store_samples(conn, b"snapshot:")
            old = start_with_directory(folder, program=program)
            with old.conn() as conn:
                keys += store_samples(conn, b"log:")
                conn.ask(b"delete snapshot:plain\r\n")
                before = read(conn, keys)
            datadirs.crash(old)
            tap.ok(folder.files("snapshot.") and folder.files("log."), "both kinds of file exist")
            for what in "data directory of " + version, "the same after another restart":
                with start_with_directory(folder) as node:
                    compare(node, keys, before, what)


def compressed_data_directory():
    """A snapshot of format 2 holds compressed items and their dictionary."""
    def start(folder, **more):
        return start_with_directory(folder, "-m", 16, "-M", fsync="no", **more)

    for version, commit in releases.since("0.3.0").items():
        with datadirs.Folder() as folder:
            with start(folder, program=releases.magpied(commit)) as old, old.conn() as conn:
                keys = store_samples(conn, b"sample:") + fill_until_compressed(conn)
                before = read(conn, keys)
            for what in "compressed data directory of " + version, "the same after another restart":
                with start(folder) as node:
                    compare(node, keys, before, what)


def flash_files_open():
    """The file holds three times the memory. A stop adds the rest; after a crash, the live map
    says which values are current, and the log has those that were in memory."""
    values = {b"k%d" % n: flash_files.value(b"%d" % n, (500, 16000, 70000)[n % 3])
              for n in range(900)}
    for number, commit in FLASH_FILES:
        for end in "a stop", "a crash":
            with flash_files.Files() as files, datadirs.Folder() as folder:
                args = ["-m", flash_files.MEMORY, "--flash-path", files.path + ":64m"]
                args += ["--data-dir", folder.path, "--fsync", "always"] * (end == "a crash")
                old = Server(*args, program=releases.magpied(commit), env=files.env)
                wait_until(lambda old=old: datadirs.state(old) != "recovering")
                with old.conn() as conn:
                    keys = store_samples(conn, b"sample:") + list(values)
                    flash_files.fill(old, values)
                    conn.ask(b"delete k1\r\n")
                    conn.set(b"k2", b"newer")
                    before = read_all(old, keys)
                    tap.ok(int(conn.stats()["extstore_objects_used"]) > 300, "values are on flash")
                if end == "a crash":
                    datadirs.crash(old)
                else:
                    old.__exit__(None, None, None)
                for what in f"flash file {number} of {commit} after {end}", "and once more":
                    with Server(*args, env=files.env) as node:
                        wait_until(lambda node=node: datadirs.state(node) != "recovering")
                        compare(node, keys, before, what)


def copy_by_backup(old, node, keys, what):
    """The release's magpiectl writes the backup. A restore gives the items new CAS values."""
    def read_without_cas(server, keys):
        with server.conn() as conn:
            return {key: item[:2] + item[3:] for key, item in read(conn, keys).items()}

    with backups.path() as name:
        subprocess.run([os.path.join(os.path.dirname(old.command[0]), "magpiectl"),
                        *backups.command(old, "backup", name)[1:]], check=True, capture_output=True)
        tap.is_(backups.ctl(node, "restore", name)[0], 0, what)
    before = read_without_cas(old, keys)
    tap.ok(len(before) >= 8 and read_without_cas(node, keys) == before,
           "all its items are the same")


def backups_restore():
    for number, commit in BACKUPS:
        with Server(program=releases.magpied(commit)) as old, Server() as node:
            with old.conn() as conn:
                keys = store_samples(conn, b"sample:")
            copy_by_backup(old, node, keys, f"backup {number} of {commit}")


def memory_files():
    """From format 2 on, the cache is full enough to hold compressed items. -M keeps the release
    from evicting in the background after its items were read."""
    for number, commit in MEMORY_FILES:
        with tempfile.TemporaryDirectory(prefix="magpie-memory-") as folder:
            args = ("-m", 16, "-M", "-e", os.path.join(folder, "items"))
            with Server(*args, program=releases.magpied(commit)) as old, old.conn() as conn:
                keys = store_samples(conn, b"sample:")
                if number > 1 and has_zstd():
                    keys += fill_until_compressed(conn)
                before = read(conn, keys)
            for what in f"memory file {number} of {commit}", "the same after another restart":
                with Server(*args) as node:
                    compare(node, keys, before, what)


def use_pools(node, has_flash):
    """Causes the records that 0.4.0 has added: a tenant's flush, and touches. Returns all keys."""
    prefixes = b"shop:", b"shop:kept:", b"other:"
    values = {b"%s%d" % (prefix, n): flash_files.value(b"%d" % n, 50000 if has_flash else 50)
              for n in range(100) for prefix in prefixes}
    with node.conn() as conn:
        keys = [key for prefix in prefixes for key in store_samples(conn, prefix)] + list(values)
        flash_files.fill(node, values)
        tap.is_(tenants.User(node, "shop").say(b"flush_all\r\n"), b"OK\r\n", "a tenant flushes")
        conn.set(b"shop:1", b"after the flush")
        for key, ttl in (b"other:ttl", 0), *((b"other:%d" % n, 100000) for n in range(50)):
            conn.ask(b"touch %s %d\r\n" % (key, ttl))
        if has_flash:
            tap.ok(int(conn.stats(b"pools")["kept:flash_bytes"]) > 0, "a pool has values on flash")
    return list(dict.fromkeys(keys))


def check_pools(node):
    def counts():
        with node.conn() as conn:
            rows = conn.stats(b"pools")
        return [rows[name + ":items"] for name in ("shop", "kept", "default")]

    tap.ok(wait_until(lambda: counts() == ["1", "107", "108"]), "each is in its pool", counts())


def start_with_pools(pools, *args, **more):
    node = Node(0, *pools.options, "--require-login=no", "-m", flash_files.MEMORY, *args, **more)
    wait_until(lambda: datadirs.state(node) != "recovering")
    return node


def files_with_pools():
    """The flushed keys stay deleted, and the touched ones keep their new expiry."""
    data, flash = "--data-dir={0}/data --fsync=always", "--flash-path={0}/flash:64m"
    for version, commit in releases.since("0.4.0").items():
        for what, options, crashes in (("snapshot", data, False), ("log", data, True),
                                       ("memory file", "-e {0}/items", False),
                                       ("flash file", flash, False),
                                       ("flash file and log", f"{flash} {data}", True)):
            with tenants.files(POOLS) as pools, flash_files.Files() as files:
                args = [word.format(files.folder) for word in options.split()]
                old = start_with_pools(pools, *args, program=releases.magpied(commit),
                                       env=files.env)
                keys = use_pools(old, flash in options)
                before = read_all(old, keys)
                if crashes:
                    datadirs.crash(old)
                else:
                    old.__exit__(None, None, None)
                for name in f"{what} of {version} with pools", "the same after another restart":
                    with start_with_pools(pools, *args, env=files.env) as node:
                        compare(node, keys, before, name)
                        check_pools(node)


def backups_with_pools():
    for version, commit in releases.since("0.4.0").items():
        program = releases.magpied(commit)
        with tenants.files(POOLS) as pools, start_with_pools(pools, program=program) as old, \
                start_with_pools(pools) as node:
            copy_by_backup(old, node, use_pools(old, False), f"backup of {version} with pools")
            check_pools(node)


def saved_logins_keep_former_tenants_out():
    """Only the saved names tell a former tenant from a login that no pool has ever named. A damaged
    file would leave neither of them any right."""
    shop = "shop prefix=shop: users=shop\n"
    for version, commit in releases.since("0.5.0").items():
        for option, saved in ("--data-dir={}/data", "data/.logins"), ("-e{}/items", "items.logins"):
            with tenants.files(shop + "blog prefix=blog: users=blog\n") as f:
                f.users.write_text(users("root", "shop", "blog"))
                args = *f.options, option.format(f.folder)
                with Node(0, *args, program=releases.magpied(commit)):
                    tap.ok(wait_until((f.folder / saved).exists), f"{version} writes {saved}")
                f.change(shop)
                for what in f"{saved} of {version}", "the same after another restart":
                    with Node(0, *args) as node:
                        tap.ok(wait_until(lambda node=node: rights(node, "root") == ALL),
                               f"{what}: a login without a pool has all rights", node.stderr())
                        tap.is_(rights(node, "blog"), set(), "the former tenant has none")


def has_zstd():
    with Server() as node:
        return compressing.is_built_in(node)


def fill_until_compressed(conn):
    keys, values = [], kind("json")

    def store_more():
        for number in range(len(keys), len(keys) + compressing.BATCH):
            keys.append(b"user:%d" % number)
            value = values.one(number)
            conn.send(b"ms %s %d q\r\n%s\r\n" % (keys[-1], len(value), value))
        conn.ask(b"mn\r\n", b"MN\r\n")  # some may be refused for lack of memory
        return int(conn.stats(b"metrics")["compressed_items"]) >= 1000

    tap.ok(wait_until(store_more), "the release compresses items")
    return keys


if __name__ == "__main__":
    for wanted in *releases.RELEASES.values(), *(commit for _, commit in MEMORY_FILES):
        releases.root_of(wanted)
    tap.run([data_directories, compressed_data_directory, flash_files_open, backups_restore,
             memory_files, files_with_pools, backups_with_pools,
             saved_logins_keep_former_tenants_out])
