"""Django's cache for regions_frameworks.py, on the port in argv[1]."""

import sys

from django.conf import settings
from django.core.cache import cache

settings.configure(CACHES={"default": {
    "BACKEND": "django.core.cache.backends.memcached.PyMemcacheCache",
    "LOCATION": "127.0.0.1:" + sys.argv[1]}})

for line in sys.stdin:
    verb, how, value = line.split()
    if verb == "read":
        print(cache.get_or_set(how, value), flush=True)
        continue
    if how == "delete":
        cache.delete(how)
    else:
        cache.clear()
    print("purged", flush=True)
