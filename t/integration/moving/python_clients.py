"""The rows of Python's clients, for takeover_clients.py."""

import sys

prefix, servers, name, failover, pause, copies = sys.argv[1], sys.argv[2].split(","), *sys.argv[3:]
given = ", ".join(filter(None, (failover, pause, copies)))

if name == "pymemcache":
    import pymemcache
    cache = pymemcache.HashClient(servers, default_noreply=False, **eval(f"dict({given})"))
elif name == "Django's PyMemcacheCache":
    from django.core.cache.backends.memcached import PyMemcacheCache
    cache = PyMemcacheCache(servers, {"OPTIONS": eval("{%s}" % given)})
elif name == "python-memcache":
    import memcache
    exec(failover and "memcache.Client." + failover)
    cache = memcache.Client(servers, socket_timeout=60, **eval(f"dict({pause})"))
elif name == "pylibmc":
    import pylibmc
    cache = pylibmc.Client(servers, behaviors={"connect_timeout": 60000, "_poll_timeout": 60000,
                                               **eval("{%s}" % given)})
else:
    import bmemcached
    cache = getattr(bmemcached, copies or "Client")(servers, socket_timeout=60)

for i in range(100):
    cache.set(f"{prefix}{i}", "value")
print("stored", flush=True)
input()
for i in range(100):
    try:
        cache.delete(f"{prefix}{i}")
    except Exception as error:
        print(repr(error), file=sys.stderr)
