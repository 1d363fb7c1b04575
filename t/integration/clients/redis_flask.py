#!/usr/bin/python3
"""Flask-Caching's RedisCache."""

import sys

try:
    import flask
    import flask_caching
    import redis
except ImportError:
    sys.exit(77)

URL = f"redis://{sys.argv[1]}:{sys.argv[2]}"


def check(got, want, name):
    """Prints one line of the report."""
    print(f"ok {name}" if got == want else f"not ok {name} - got {got!r:.200}, want {want!r:.200}")


app = flask.Flask(__name__)
cache = flask_caching.Cache(app, config={"CACHE_TYPE": "RedisCache", "CACHE_REDIS_URL": URL})
calls, many, other = [], {f"item/{i}": [i] for i in range(300)}, redis.Redis.from_url(URL)


@cache.memoize(50)
def double(number):
    """Records that it has run."""
    calls.append(number)
    return 2 * number


with app.app_context():
    check((cache.set("a", {"x": 1}), cache.get("a"), cache.get("none"), bool(cache.has("a"))),
          (True, {"x": 1}, None, True), "set, get, has")
    check((bool(cache.add("a", 2)), bool(cache.add("b", 2))), (False, True), "add")
    cache.set_many(many)
    check(cache.get_dict(*many), many, "set_many, get_dict")
    check((cache.cache.inc("n", 5), cache.cache.dec("n")), (5, 4), "inc, dec")
    check(([double(2), double(2)], calls), ([4, 4], [2]), "memoize")
    cache.delete_memoized(double)
    check((double(2), calls), (4, [2, 2]), "delete_memoized")
    cache.delete_many("item/1", "item/2")
    check((cache.get_many("item/1", "item/3"), bool(cache.delete("a"))), ([None, [3]], True),
          "delete_many, delete")
    other.set("foreign", "stays")
    cache.clear()
    check((any(cache.get_many(*many)), other.get("foreign")), (False, b"stays"), "clear")
