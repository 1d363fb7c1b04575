"""Starts clusters that are regions of each other, with a load balancer in front of each.

    with Regions("eu", "us") as r:
        r["eu"].conn() ...           a region is a Cluster
        r.cut("eu", "us"); r.heal()  connections between the two hang, as behind a dead router
        r.sync()                     True once each region has the changes from before the call
"""

import asyncio
import collections
import contextlib
import os
import shutil
import tempfile
import threading
import time

from cluster import AGREE, Cluster, free_ports, poll

POOLS = """\
sessions prefix=session: level=all regions=writes
default regions=deletes lag=1s
local prefix=local: regions=none
"""


class Balancer:
    """Passes the connections of one region to the nodes of another, in turn, after a delay."""

    def __init__(self, loop, targets, delay):
        self.loop, self.targets, self.delay = loop, targets, delay
        self.port = free_ports(1)[0]
        self.bytes = self.turn = 0
        self.is_cut = False
        self.tasks, self.writers = set(), set()
        self.server = self._call(asyncio.start_server(self._serve, "127.0.0.1", self.port))

    def _call(self, coroutine):
        return asyncio.run_coroutine_threadsafe(coroutine, self.loop).result()

    async def _carry(self, reader, writer):
        pending = collections.deque()

        def deliver():
            data = pending.popleft()
            if not data:
                writer.close()
            elif not writer.is_closing():
                writer.write(data)

        with contextlib.suppress(OSError):
            while data := await reader.read(1 << 18):
                if self.is_cut:  # these bytes are lost, so the connection cannot go on
                    while self.is_cut:
                        await asyncio.sleep(0.05)
                    break
                self.bytes += len(data)
                pending.append(data)
                self.loop.call_later(self.delay, deliver)
                await writer.drain()
        pending.append(b"")
        self.loop.call_later(self.delay, deliver)

    async def _serve(self, reader, writer):
        self.tasks.add(asyncio.current_task())
        self.turn += 1
        ports = self.targets()
        try:
            far = await asyncio.open_connection("127.0.0.1", ports[self.turn % len(ports)])
        except (OSError, ZeroDivisionError):
            writer.close()
        else:
            self.writers |= {writer, far[1]}
            await asyncio.gather(self._carry(reader, far[1]), self._carry(far[0], writer))
            self.writers -= {writer, far[1]}
        self.tasks.discard(asyncio.current_task())

    async def _close(self):
        self.server.close()
        self.is_cut = False
        for writer in self.writers:
            writer.transport.abort()
        await asyncio.gather(*self.tasks)

    def close(self):
        self._call(self._close())


def rows_of(node):
    """The rows of "stats regions"."""
    with node.conn() as c:
        return c.stats(b"regions")


def keys_of(prefix, count):
    return [b"%s%d" % (prefix, n) for n in range(count)]


def write(region, keys, value):
    """Stores the value under the keys, or deletes them if it is None."""
    with region.running()[0].conn() as c:
        for at in range(0, len(keys), 500):
            some = keys[at:at + 500]
            c.send(b"".join(b"delete %s\r\n" % key if value is None else
                            b"set %s 0 0 %d\r\n%s\r\n" % (key, len(value), value) for key in some))
            errors = {line for line in (c.line() for _ in some) if b"ERROR" in line}
            if errors:
                raise ValueError(errors)


def read(region, keys):
    """Returns the value of each key, or None."""
    values = []
    with region.running()[0].conn() as c:
        for at in range(0, len(keys), 500):
            some = keys[at:at + 500]
            c.send(b"".join(b"mg %s v c\r\n" % key for key in some))  # with c, a failure is no miss
            for _ in some:
                line = c.line()
                values.append(None if line == b"EN\r\n" else c.exact(int(line.split()[1]) + 2)[:-2])
    return values


class Regions:
    """delay: seconds in each direction. settings go to every node; "%s" in one is its region."""

    def __init__(self, *names, nodes=1, pools=POOLS, delay=0, tls=False, wait=True,
                 data_dirs=False, **settings):
        self.names, self.tls = names, tls
        self.clusters, self.fronts = {}, {}
        self.stack = contextlib.ExitStack()
        self.dir = tempfile.mkdtemp(prefix="magpie-t-")
        os.chmod(self.dir, 0o777)
        self.loop = asyncio.new_event_loop()
        threading.Thread(target=self.loop.run_forever, daemon=True).start()
        self.balancers = {(a, b): Balancer(self.loop, lambda b=b: self._ports(b), delay)
                          for a in names for b in names if a != b}
        try:
            for name in names:
                self.set_pools(name, pools)
                own = {key: value.replace("%s", name) if isinstance(value, str) else value
                       for key, value in settings.items()}
                own = {"threads": 1, "pools_file": self.path(name + ".pools"), "region": name,
                       "regions": self.others(name), **own}
                if data_dirs:
                    own["data_dir"] = self.path(name + "%d")
                self.clusters[name] = self.stack.enter_context(Cluster(nodes, **own))
            if wait and not self.sync():
                raise TimeoutError("the regions are not in sync: %s" % self.describe())
        except BaseException:
            self.__exit__(None, None, None)
            raise

    def _ports(self, name):
        if name in self.fronts:
            return [server.port for server in self.fronts[name]]
        return [n.port for n in self.clusters[name].running()] if name in self.clusters else []

    def __getitem__(self, name):
        return self.clusters[name]

    def path(self, name):
        return os.path.join(self.dir, name)

    def set_pools(self, name, text):
        """Writes a region's pools file; running nodes notice that by themselves."""
        with open(self.path(name + ".new"), "w") as out:
            out.write(text)
        os.rename(self.path(name + ".new"), self.path(name + ".pools"))

    def others(self, name, among=None):
        """The setting regions of one region."""
        return ",".join("%s=%s127.0.0.1:%d" % (b, "" if self.tls else "notls:", balancer.port)
                        for (a, b), balancer in self.balancers.items()
                        if a == name and b in (among or self.names))

    def cut(self, *names):
        """Cuts two regions from each other, or one from all others."""
        for pair, balancer in self.balancers.items():
            balancer.is_cut |= set(names) <= set(pair)

    def heal(self):
        for balancer in self.balancers.values():
            balancer.is_cut = False

    def bytes(self):
        """Bytes that have passed between the regions."""
        return sum(balancer.bytes for balancer in self.balancers.values())

    def nodes(self, names=None):
        return [node for name in names or self.clusters for node in self[name].running()]

    def states(self, name, other):
        """What the nodes of a region say of another, as {(state, reason)}."""
        rows = [rows_of(node) for node in self[name].running()]
        return {(row.get(other + ":state"), row.get(other + ":reason")) for row in rows}

    def gaps(self, names=None):
        """Comparisons that the running nodes have begun."""
        return sum(int(value) for node in self.nodes(names)
                   for key, value in rows_of(node).items() if key.endswith(":gaps"))

    def sync(self, *names, seconds=AGREE):
        """True once these regions, or all, have each other's changes from before the call."""
        since = time.time() * 1000
        names = names or tuple(self.clusters)

        def has_all(node):
            rows = rows_of(node)
            return rows["region"] in names and all(
                rows.get(other + ":state") == "in_sync"
                and int(rows[other + ":synced_until"]) > since
                for other in names if other != rows["region"])

        return poll(lambda: all(map(has_all, self.nodes(names))), seconds)

    def describe(self):
        return [rows_of(node) for node in self.nodes()]

    def end(self):
        """Stops all nodes without a line of TAP. Returns what has gone wrong, if anything."""
        problems = [cluster.end() for cluster in self.clusters.values()]
        self.stack.pop_all()
        self.__exit__(None, None, None)
        return next(filter(None, problems), None)

    def __enter__(self):
        return self

    def __exit__(self, *how):
        try:
            self.stack.__exit__(*how)
        finally:
            for balancer in self.balancers.values():
                balancer.close()
            self.loop.call_soon_threadsafe(self.loop.stop)
            shutil.rmtree(self.dir, ignore_errors=True)
