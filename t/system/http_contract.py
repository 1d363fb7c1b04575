#!/usr/bin/python3
"""What clients of HTTP rely on: a write does what it is told or is refused, caches do not mix up
the forms of a value, programs log in by what a 401 offers, and openapi.json promises nothing more
than there is."""

import os
import sys
import tempfile
import urllib.error
import urllib.request

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import tap  # noqa: E402
from cluster import Cluster  # noqa: E402
from server import DEADLINE, REFERENCE, Server, program_exists  # noqa: E402
from web import ask, port_of, status  # noqa: E402

HERE = "127.0.0.1:0"  # any free port
BYTES = {"Accept": "application/octet-stream"}

# (method, path, body, why a program sends it)
MISTAKES = [
    ("POST", "/set?key=k&val=new", None, "a name that is nearly right"),
    ("POST", "/set?key=k&value=new&expire=60", None, "the name that other programs have for ttl"),
    ("POST", "/set?key=k&value=new&TTL=60", None, "another case"),
    ("POST", "/set?key=k&value=new&ttl", None, "a name without a value"),
    ("POST", "/set?key=k&value", b"", "a value without a sign"),
    ("POST", "/set?key=k&value=new&value=old", None, "two values"),
    ("POST", "/set?key=k&value=new&key=x", None, "two keys"),
    ("POST", "/set?key=k&value=new&ttl=60&ttl=0", None, "two times"),
    ("POST", "/set?key=k&value=new&%ff=1", None, "a name that is no text"),
    ("PUT", "/put?ttl=60", {"key": "k", "value": "new"}, "the time beside the object"),
    ("PUT", "/put", {"key": "k", "value": "new", "expire": 60}, "an unknown member"),
    ("DELETE", "/delete/k?version=5", None, "a condition that there is not"),
    ("DELETE", "/delete/k?key=x", None, "two keys"),
    ("DELETE", "/delete?key=k&if-match=5", None, "a header as a parameter"),
]


def unknown_parameter_is_refused(s):
    """A write with a name that means nothing is refused, and changes nothing."""
    status(s, "POST", "/set?key=k&value=old")
    for method, path, body, why in MISTAKES:
        code, _, data = ask(s, method, path, body)
        tap.ok(code == 400 and data["error"], "refused: " + why, (method, path, code, data))
        tap.is_(ask(s, "GET", "/get/k")[2]["value"], "old", "... and nothing has changed")
    tap.is_([status(s, *request) for request in (
        ("POST", "/set?&key=k&&value=a%3Db&ttl=60&flags=1&"), ("GET", "/get/k?_=1797545422"),
        ("GET", "/metrics?_=1"), ("DELETE", "/delete/?key=k"))], [200] * 4,
            "what is right, and what a reader adds to get past a cache, is taken")


def oversized_write_keeps_the_old_value(s):
    """A write that is refused for its size leaves the old value, also under a condition."""
    old = ask(s, "POST", "/set?key=k&value=old")[1].getheader("ETag")
    big = "x" * (1 << 20)
    tap.is_([status(s, "POST", "/set?key=k", big), status(s, "PUT", "/put", {"key": "k", "value": big}),
             status(s, "POST", "/set?key=k", big, {"If-Match": old}),
             status(s, "POST", "/set?key=k", big, {"If-Match": "*"}),
             status(s, "POST", "/set?key=k", big, {"If-None-Match": "*"})], [413] * 5,
            "more than item_size_max")
    tap.is_([status(s, "POST", "/set?key=k", body) for body in (b"x" * 20000000,
                                                                iter([big.encode()] * 20))],
            [413] * 2, "a client that sends all before it reads gets the response, chunked too")
    tap.is_(ask(s, "GET", "/get/k")[2]["value"], "old", "the old value is there")
    # memcached's sum: 48 and 8 for the item, 1 behind the key, 4 for flags, 2 behind the value.
    room = (1 << 20) - 48 - 8 - len("edge") - 1 - 2
    tap.is_([status(s, "POST", "/set?key=edge" + more, "x" * size) for more, size in
             (("", room), ("", room + 1), ("&flags=1", room - 4), ("&flags=1", room - 3))],
            [200, 413, 200, 413], "to the byte")
    with s.conn() as conn:
        tap.is_(len(conn.get(b"edge")), room - 4, "what fitted is there")


def json_and_bytes_are_cached_separately(s):
    """JSON and bytes are two answers for one path: a cache must not show one for the other."""
    written = ask(s, "POST", "/set?key=k&value=v")[1].getheader("ETag")
    json_tag, bytes_tag = [ask(s, "GET", "/get/k", headers=h)[1].getheader("ETag")
                           for h in ({}, BYTES)]
    tap.ok(written == json_tag != bytes_tag, "two tags", (written, json_tag, bytes_tag))
    for headers, tag, want in (({}, json_tag, 304), ({}, bytes_tag, 200),
                               (BYTES, bytes_tag, 304), (BYTES, json_tag, 200)):
        code, answer, _ = ask(s, "GET", "/get/k", headers=dict(headers, **{"If-None-Match": tag}))
        tap.is_((code, answer.getheader("Vary")), (want, "Accept"),
                "cached %s, requested %s" % (tag, headers.get("Accept", "JSON")))
    tap.is_(ask(s, "GET", "/metrics")[1].getheader("Vary"), "Accept", "/metrics has two forms, too")
    tap.is_([status(s, "POST", "/set?key=k&value=w", headers={"If-Match": tag})
             for tag in (bytes_tag, bytes_tag, json_tag)], [200, 412, 412],
            "each is the version, for a write")


def documented_stats_lists_exist(nodes):
    """Whatever list of statistics openapi.json names is there."""
    for s in nodes:
        paths = ask(s, "GET", "/openapi.json")[2]["paths"]
        help_of = [p["description"] for p in paths["/stats"]["get"]["parameters"]
                   if p["name"] == "of"][0]
        names = help_of.split(";")[0].replace(" or ", ", ").rstrip(".").split(", ")
        got = {name: status(s, "GET", "/stats?of=" + name) for name in names}
        tap.ok(len(got) > 8 and set(got.values()) == {200}, "each list of statistics is there", got)


def by_python(port):
    """Python's own client, which sends a password if it is asked for one."""
    passwords = urllib.request.HTTPPasswordMgrWithDefaultRealm()
    passwords.add_password(None, "http://127.0.0.1:%d/" % port, "app", "pass w\xf6rd")
    opener = urllib.request.build_opener(urllib.request.HTTPBasicAuthHandler(passwords))
    try:
        with opener.open("http://127.0.0.1:%d/stats" % port, timeout=DEADLINE) as answer:
            return answer.read()
    except (urllib.error.HTTPError, ValueError) as error:
        return repr(error).encode()


def clients_log_in_after_a_challenge():
    """Programs that wait until they are asked for a name and a password get in."""
    with tempfile.TemporaryDirectory() as folder:
        users = os.path.join(folder, "users")
        os.chmod(folder, 0o755)
        with open(users, "w", encoding="utf-8") as file:
            file.write("app:pass w\xf6rd\n")
        with Server("--http=" + HERE, "-Y", users, "--failed-logins=0") as s:
            said = by_python(port_of(s))
            tap.ok(b'"curr_items"' in said, "Python's urllib logs in", said[-500:])
            schemes = [ask(s, "GET", "/stats", headers=h)[1].headers.get_all("WWW-Authenticate")
                       for h in ({}, {"X-Requested-With": "fetch"})]
            tap.is_([[offer.split()[0] for offer in offers] for offers in schemes],
                    [["Basic", "Bearer"], ["Bearer"]],
                    "a page that asks by itself has the browser ask nothing")
    with Server("--http=" + HERE, "--http-token=s3cret") as s:
        tap.is_(ask(s, "GET", "/stats")[1].headers.get_all("WWW-Authenticate"), ["Bearer"],
                "a token is no password")


def main():
    """Every function of this file."""
    program_exists()
    if REFERENCE:
        tap.skip_all("memcached has no HTTP")
    with Server("--http=" + HERE) as s:
        for function in (unknown_parameter_is_refused, oversized_write_keeps_the_old_value,
                         json_and_bytes_are_cached_separately):
            tap.guarded(function, s)
        with Cluster(2, http=HERE) as c:
            tap.guarded(documented_stats_lists_exist, [s, c.node(0)])
    tap.guarded(clients_log_in_after_a_challenge)
    tap.done()


main()
