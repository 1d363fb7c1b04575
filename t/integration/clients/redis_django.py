#!/usr/bin/python3
"""Django's cache on Redis: its own backend from Django 4 on, and django-redis."""

import importlib.util
import sys

try:
    import django
    from django.conf import settings
    from django.core.cache import caches
except ImportError:
    sys.exit(77)

LOCATION = f"redis://{sys.argv[1]}:{sys.argv[2]}"
BACKENDS = {"django-redis": "django_redis.cache.RedisCache"} if importlib.util.find_spec(
    "django_redis") else {}
if django.VERSION >= (4,) and importlib.util.find_spec("redis"):
    BACKENDS["RedisCache"] = "django.core.cache.backends.redis.RedisCache"
if not BACKENDS:
    sys.exit(77)
settings.configure(CACHES={name: {"BACKEND": backend, "LOCATION": LOCATION}
                           for name, backend in BACKENDS.items()})


def session(backend):
    """Runs the calls of one backend."""
    def check(got, want, name):
        print(f"ok {backend} {name}" if got == want else
              f"not ok {backend} {name} - got {got!r:.200}, want {want!r:.200}")

    cache, many = caches[backend], {f"views.{i}": [i] for i in range(300)}
    cache.set("a", {"x": 1}, 100)
    check((cache.get("a"), cache.get("none", 5), "a" in cache), ({"x": 1}, 5, True), "set, get")
    check((cache.add("a", 2), cache.add("b", 2), cache.get_or_set("c", 3)), (False, True, 3), "add")
    cache.set_many(many, 100)
    check(cache.get_many([*many, "none"]), many, "set_many, get_many")
    check((cache.touch("a", 500), cache.touch("a", None), cache.touch("none")),
          (True, True, False), "touch")
    if backend == "RedisCache":  # django-redis counts with a script
        check((cache.incr("b", 5), cache.decr("b")), (7, 6), "incr, decr")
    else:
        check(sorted(cache.keys("views.*")), sorted(many), "keys")
        check(set(cache.iter_keys("views.*")), set(many), "iter_keys")
        check(cache.delete_pattern("views.1??") >= 100, True, "delete_pattern")
        check(len(cache.get_many(many)), 200, "the other keys stay")
    check((cache.incr_version("c"), cache.get("c", version=2)), (2, 3), "incr_version")
    cache.delete_many(many)
    check((cache.get_many(many), bool(cache.delete("a")), cache.get("a")), ({}, True, None),
          "delete_many, delete")
    cache.clear()
    check(cache.get("b"), None, "clear")


for each in BACKENDS:
    session(each)
