"""A Django application for stampede.py, configured by settings.py in the current folder."""

import fcntl
import os
import sys

import django
from django.core import signals
from django.core.cache import cache


def query():
    """Logs a query, and waits until the test unlocks the database."""
    with open("database", "ab", buffering=0) as database:
        database.write(b"q")
        fcntl.flock(database, fcntl.LOCK_SH)
    return "page"


sys.path.insert(0, os.getcwd())
os.environ["DJANGO_SETTINGS_MODULE"] = "settings"
django.setup()

for line in sys.stdin:
    verb, key = line.split()
    if verb == "delete":
        cache.delete(key)
    print(cache.get_or_set(key, query) if verb == "fetch" else "done", flush=True)
    signals.request_finished.send(sender=None)  # closes pymemcache's connection
