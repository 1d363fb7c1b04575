"""A Django application for frameworks.py, configured by settings.py in the current folder."""

import os
import sys

import django
from django.core import signals
from django.core.cache import cache

sys.path.insert(0, os.getcwd())
os.environ["DJANGO_SETTINGS_MODULE"] = "settings"
django.setup()

for line in sys.stdin:
    key, value = line.split()
    try:
        old = cache.get(key, "miss")
        # set() hides a failure, and set_many() returns the keys that were not stored.
        print("not stored" if cache.set_many({key: value}) else old, flush=True)
    except Exception as error:
        print(repr(error), flush=True)
    signals.request_finished.send(sender=None)  # closes pymemcache's connection
