"""Starts a standalone node with a flash file, and puts values into the file."""

from datadirs import crash
from flash_files import MEMORY, fill, value
from server import Server, wait_until

SIZE = 16000


def launch(files, *args, **more):
    """A node that may still be loading."""
    return Server("-m", MEMORY, "-t", "2", "-v", "-o", "ext_path=%s:32m" % files.path, *args,
                  env=files.env, **more)


def start(files, *args, **more):
    """A node that serves."""
    s = launch(files, *args, **more)
    if not wait_until(lambda: s.once(b"set ready 0 0 1\r\nx\r\n") == b"STORED\r\n"):
        crash(s)
        raise AssertionError("it does not serve")
    return s


def some(count, size=SIZE, prefix=b"k"):
    """Returns {key: value}."""
    keys = [b"%s%d" % (prefix, n) for n in range(count)]
    return {key: value(key, size) for key in keys}


def put_on_flash(files, values, *args, **more):
    """A stop moves all values to the file."""
    with start(files, *args, **more) as s:
        fill(s, values)


def change(s, values):
    """Deletes and replaces some of the oldest values, in the node and in the dict."""
    with s.conn() as c:
        for key in list(values)[:50]:
            c.ask(b"delete %s\r\n" % key)
            values[key] = None
    newer = {key: value(key, SIZE, 1) for key in list(values)[50:100]}
    fill(s, newer)
    values.update(newer)


def live(values):
    """The keys that are not deleted."""
    return {key for key, data in values.items() if data is not None}
