#!/usr/bin/python3
"""Tests HTTP: every route with good and bad input, access control, client errors, and a cluster."""

import base64
import contextlib
import http.client
import os
import re
import shutil
import signal
import socket
import sys
import tempfile

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import certs  # noqa: E402
import tap  # noqa: E402
from server import DEADLINE, REFERENCE, NotStarted, Server, program_exists, wait_until  # noqa: E402
from web import Stream, ask, port_of, status  # noqa: E402
from web_cluster import members  # noqa: E402

HERE = "127.0.0.1:0"  # any free port


def keys(s):
    """Reading, writing, removing, on conditions."""
    tap.is_(status(s, "GET", "/get/k"), 404, "what is not there is 404")
    code, answer, data = ask(s, "PUT", "/put", {"key": "k", "value": "v\u00e9", "ttl": 1000})
    first = answer.getheader("ETag")
    tap.is_((code, data["key"], data["node"], '"%s"' % data["version"]), (200, "k", "0", first),
            "put")
    code, answer, data = ask(s, "GET", "/get/k")
    tap.is_((code, data["value"], 800 <= data["ttl"] <= 1000, answer.getheader("ETag")),
            (200, "v\u00e9", True, first), "get")
    with s.conn() as c:
        tap.is_(c.get(b"k"), "v\u00e9".encode(), "a client of memcached sees the same")
    tap.is_(ask(s, "GET", "/get/k", headers={"If-None-Match": first})[::2], (304, b""),
            "not modified")
    tap.is_(status(s, "PUT", "/put", {"key": "k", "value": "2"}, {"If-Match": first}), 200,
            "a write to the version that is there")
    tap.is_(status(s, "PUT", "/put", {"key": "k", "value": "3"}, {"If-Match": first}), 412,
            "and to one that is not")
    tap.is_(status(s, "PUT", "/put", {"key": "k", "value": "3"}, {"If-None-Match": "*"}), 412,
            "to none")
    tap.is_(status(s, "DELETE", "/delete/k", headers={"If-Match": first}), 412, "so deletes")
    tap.is_(ask(s, "GET", "/get?key=k")[2]["value"], "2", "nothing was changed by those")
    tap.is_([status(s, "DELETE", "/delete/k") for _ in range(2)], [200, 404], "delete")
    tap.is_(status(s, "POST", "/set?key=a+b&value=c%2Bd"), 200, "set")
    tap.is_(ask(s, "GET", "/get/a%20b")[2]["value"], "c+d", "a blank and a plus")


def any_byte(s):
    """Keys and values of any byte."""
    everything = bytes(range(256))
    for at in range(0, 256, 64):
        key = everything[at:at + 64]
        path = "".join("%%%02x" % b for b in key)
        code = status(s, "POST", "/set?key=" + path, everything[::-1])
        raw = ask(s, "GET", "/get/" + path, headers={"Accept": "application/octet-stream"})
        data = ask(s, "GET", "/get/" + path)[2]
        want = key.decode() if at < 128 else None
        tap.is_((code, raw[2], base64.b64decode(data["value_base64"])),
                (200, everything[::-1], everything[::-1]), "bytes from %d" % at)
        tap.is_((data.get("key"), base64.b64decode(data.get("key_base64", ""))),
                (want, b"" if want else key), "and their key")
    code = status(s, "PUT", "/put", {"key_base64": "AAE=", "value_base64": "/wA="})
    tap.is_((code, ask(s, "GET", "/get/%00%01")[2]["value_base64"]), (200, "/wA="), "as base64")
    tap.is_(status(s, "POST", "/set?key=x", b"flush_all\r\nget y\r\n"), 200, "commands in a value")
    tap.is_(status(s, "GET", "/get/%00%01"), 200, "are none")


def sizes(s):
    """Long keys and large values."""
    tap.is_([status(s, "POST", "/set?value=1&key=" + "k" * n) for n in (250, 251)], [200, 400],
            "a key of 250 bytes, and of 251")
    value = os.urandom(1000000)
    tap.is_(status(s, "POST", "/set?key=big", value), 200, "a million bytes")
    code, answer, data = ask(s, "GET", "/get/big", headers={"Accept": "application/octet-stream"})
    tap.ok((code, data) == (200, value) and answer.getheader("Content-Length") == "1000000",
           "come back")
    tap.is_(status(s, "POST", "/set?key=big", bytes(1 << 20)), 413, "more than an item may have")
    raw = ask(s, "GET", "/get/big", headers={"Accept": "application/octet-stream"})
    tap.ok(raw[::2] == (200, value), "is refused, and the old value stays", raw[0])
    conn = http.client.HTTPConnection("127.0.0.1", port_of(s), timeout=DEADLINE)
    conn.putrequest("POST", "/set?key=big")
    conn.putheader("Content-Length", str(1 << 40))
    conn.endheaders()
    tap.is_(conn.getresponse().status, 413, "a terabyte is refused before it is sent")
    conn.close()
    conn = http.client.HTTPConnection("127.0.0.1", port_of(s), timeout=DEADLINE)
    try:
        conn.request("POST", "/set?key=big", (bytes(1 << 16) for _ in range(1000)),
                     {"Transfer-Encoding": "chunked"}, encode_chunked=True)
        code = conn.getresponse().status
    except (OSError, http.client.HTTPException) as error:
        code = type(error).__name__
    tap.is_(code, 413, "a request without a length is refused")
    conn.close()
    for head, body in ((b"Transfer-Encoding: chunked", b"10000\r\n%s\r\n" % bytes(1 << 16) * 33),
                       (b"Content-Length: 3000000", b"x")):
        with socket.create_connection(("127.0.0.1", port_of(s)), DEADLINE) as sock:
            sock.sendall(b"POST /set?key=big HTTP/1.1\r\nHost: localhost\r\n%s\r\n\r\n%s" %
                         (head, body))
            answer = http.client.HTTPResponse(sock)
            answer.begin()
            tap.ok(answer.status == 413 and b"item_size_max" in answer.read(),
                   "before its end: " + head.decode())


def views(s):
    """What a lone node shows."""
    tap.is_(ask(s, "GET", "/health")[::2],
            (200, {"live": True, "ready": True, "state": "ready"}), "health")
    tap.is_(status(s, "GET", "/health/live"), 200, "live")
    data = ask(s, "GET", "/cluster")[2]
    tap.is_((data["cluster"], data["members"][0]["client"]), (False, "127.0.0.1:%d" % s.port),
            "a cluster of one")
    tap.is_(ask(s, "GET", "/ring")[2], {"cluster": False}, "without a ring")
    tap.is_(ask(s, "GET", "/where/k")[2]["acting"]["node"], "0", "the node is primary of all keys")
    with s.conn() as c:
        named = set(c.stats()) | {"x"}
    tap.is_(set(ask(s, "GET", "/stats")[2]["stats"]) | {"x"}, named, "all statistics")
    for what in "cluster conns flash items metrics peers persist ring settings sizes slabs".split():
        data = ask(s, "GET", "/stats?node=all&of=" + what)[2]
        tap.ok(len(data["nodes"]) == 1 and data["nodes"][0]["stats"], "stats of " + what, data)
    tap.is_([status(s, "GET", "/stats" + q) for q in ("?of=reset", "?of=", "?node=1", "?of=%zz")],
            [404, 404, 404, 400], "what there is not")
    code, _, data = ask(s, "POST", "/cluster/drain")
    tap.ok(code == 409 and "not in a cluster" in data["error"], "a lone node leaves nothing", data)
    code, answer, data = ask(s, "GET", "/")
    tap.ok(code == 200 and b"<title>" in data and
           "default-src 'none'" in answer.getheader("Content-Security-Policy"), "the page")
    tap.is_(status(s, "GET", "/nothing"), 404, "another path")
    code, answer, _ = ask(s, "POST", "/cluster")
    tap.is_((code, answer.getheader("Allow")), (405, "GET, HEAD"), "another method")


def ignored_bodies(s):
    status(s, "POST", "/set?key=stays&value=1")
    for method, target, body in (("DELETE", "/keys?prefix=stays", {"dry_run": True}),
                                 ("DELETE", "/delete/stays", {"version": "1"}),
                                 ("DELETE", "/delete?key=stays", iter([b"chunked"])),
                                 ("GET", "/stats", {"of": "slabs"}),
                                 ("POST", "/cluster/drain", {"node": "other"}),
                                 ("POST", "/cluster/forget", {"node": "a", "dry_run": True})):
        tap.is_(status(s, method, target, body), 400, "%s %s refuses its body" % (method, target))
    tap.is_(status(s, "DELETE", "/delete/stays", b""), 200, "the key has stayed")


def described(s):
    """Every path of openapi.json is there: none is answered 404 or 405 for want of a route."""
    paths = ask(s, "GET", "/openapi.json")[2]["paths"]
    for path, methods in paths.items():
        for method in methods:
            if path != "/events":
                code, _, data = ask(s, method.upper(), path.replace("{key}", "no-such-key"), "")
                tap.ok(code != 405 and (code != 404 or data["error"] == "no such key"),
                       "%s %s is there" % (method, path), (code, data))


def metrics(s):
    """Both formats, read by their rules."""
    for accept, end in (("*/*", ""), ("application/openmetrics-text; version=1.0.0", "# EOF\n")):
        _, answer, data = ask(s, "GET", "/metrics", headers={"Accept": accept})
        text = data.decode()
        lines = text.splitlines()
        samples = [line for line in lines if not line.startswith("#")]
        good = re.compile(r'magpie_[a-z_]+(\{[a-z_]+="[^"]*"(,[a-z]+="[^"]*")*\})? -?[0-9.e-]+')
        tap.is_([line for line in samples if not good.fullmatch(line)], [], "all are samples")
        tap.is_(len({one.rsplit(" ", 1)[0] for one in samples}), len(samples), "each is there once")
        tap.ok(text.endswith(end) and ("EOF" in text) == bool(end), "the end",
               answer.getheader("Content-Type"))
    text = ask(s, "GET", "/metrics")[2].decode()
    with s.conn() as c:
        before = int(re.search(r"^magpie_stored_total (\d+)$", text, re.M).group(1))
        c.set(b"m", b"1")
        c.ask(b"stats reset\r\n")
    text = ask(s, "GET", "/metrics")[2].decode()
    tap.is_(int(re.search(r"^magpie_stored_total (\d+)$", text, re.M).group(1)), before + 1,
            "a counter goes on behind \"stats reset\"")


def connections(s):
    """One connection for many requests, HEAD, and requests that are none."""
    conn = http.client.HTTPConnection("127.0.0.1", port_of(s), timeout=DEADLINE)
    status(s, "POST", "/set?key=h&value=12345", conn=conn)
    sock = conn.sock
    got = ask(s, "HEAD", "/get/h", conn=conn)
    tap.is_((got[0], got[2], int(got[1].getheader("Content-Length")) > 5), (200, b"", True), "HEAD")
    tap.is_([status(s, "GET", "/get/" + k, conn=conn) for k in ("h", "none", "%", "h")],
            [200, 404, 400, 200], "a connection goes on")
    tap.ok(conn.sock is sock, "the same one")
    conn.close()
    for junk in (b"\r\n\r\n", b"GET\r\n\r\n", b"GET / HTTP/9.9\r\n\r\n", b"\x80\x00\x01" * 20,
                 b"GET /" + b"a" * 100000 + b" HTTP/1.1\r\nHost: localhost\r\n\r\n",
                 b"GET / HTTP/1.1\r\nHost: localhost\r\nContent-Length: -1\r\n\r\n",
                 b"PUT /put HTTP/1.1\r\nHost: localhost\r\nContent-Length: 9\r\n\r\n{"):
        with socket.create_connection(("127.0.0.1", port_of(s)), DEADLINE) as sock:
            with contextlib.suppress(OSError):
                sock.sendall(junk)
                sock.shutdown(socket.SHUT_WR)
                while sock.recv(65536):
                    pass
    tap.is_(status(s, "GET", "/health"), 200, "it lives after requests that are none")
    with s.conn() as c:
        tap.ok(wait_until(lambda: c.stats()["curr_connections"] == "1"),
               "and is not counted among the clients")


def too_many(s):
    """More connections than there are threads for are closed; others are served when some go."""
    socks = [socket.create_connection(("127.0.0.1", port_of(s)), DEADLINE) for _ in range(100)]
    with s.conn() as c:
        tap.is_(c.set(b"k", b"v"), b"STORED\r\n", "clients of memcached notice nothing")
    for sock in socks:
        sock.close()

    def served():
        try:
            return status(s, "GET", "/health") == 200
        except (OSError, http.client.HTTPException):
            return False
    tap.ok(wait_until(served), "HTTP is served again")


def events(s):
    """Streams: what they show, and how many there may be."""
    quiet, loud = Stream(s, "/events"), Stream(s, "/events?mutations=a&evictions=")
    with s.conn() as c:
        c.set(b"b", b"1")
        c.set(b"a\xff", b"1")
        c.ask(b"delete a\xff\r\n")
    tap.ok(loud.has("mutation", event="deleted", key_base64="Yf8="), "a delete", loud.events)
    tap.is_([(n, d["event"]) for n, d in loud.events], [("mutation", "stored"),
                                                        ("mutation", "deleted")], "no other key's")
    with s.conn() as c:
        for number in range(200):
            c.set(b"e%d" % number, bytes(100000))
    tap.ok(quiet.has("eviction"), "evictions are counted", quiet.events)
    tap.ok(all("count" in data for _, data in quiet.events), "without their keys", quiet.events)
    tap.ok(loud.has("eviction", fetch=False), "or shown one by one", loud.events[-3:])
    many = [Stream(s, "/events") for _ in range(14)]
    tap.is_([m.answer.status for m in many], [200] * 10 + [503] * 4, "twelve are the most")
    tap.is_(status(s, "HEAD", "/events"), 200, "HEAD begins none")
    for stream in many + [quiet]:
        stream.close()

    def another():
        stream = Stream(s, "/events")
        stream.close()
        return stream.answer.status == 200
    tap.ok(wait_until(another), "a closed stream frees its slot")
    tap.is_(s.stop(), 0, "a stream does not hold up the end")
    tap.ok(loud.ended.wait(DEADLINE), "and ends with it")


def token():
    """With a token all but health and the page want it."""
    with Server("--http=" + HERE, "--http-token=s3cret") as s:
        right = {"Authorization": "Bearer s3cret"}
        paths = ("/health", "/", "/stats", "/get/k", "/metrics", "/events")
        tap.is_([status(s, "GET", p) for p in paths], [200, 200, 401, 401, 401, 401], "without")
        tap.is_([status(s, "GET", "/stats", headers=h) for h in
                 (right, {"Authorization": "Bearer s3cre"})], [200, 401], "with it, and another")


def encrypted():
    """With tls it is HTTPS, with the certificates of the other ports, unless it is told otherwise."""
    if not shutil.which("openssl"):
        tap.skip("HTTPS", "no openssl program makes certificates")
        return
    ca = certs.Authority()
    one, other = ca.issue("node-1"), ca.issue("node-2")
    cert = os.path.join(tempfile.mkdtemp(prefix="magpie-t-"), "cert")

    def show(issued):
        """The server has this certificate from now on."""
        shutil.copyfile(issued.both, cert)

    def names(port, client=None):
        """Returns the certificate's name, and the status of a request."""
        conn = http.client.HTTPSConnection("localhost", port, timeout=DEADLINE,
                                           context=certs.context(ca, *(client or ())))
        conn.request("GET", "/health")
        found = conn.sock.getpeercert()["subjectAltName"]
        answer = conn.getresponse()
        answer.read()
        return [name for _, name in found if name.startswith("node-")], answer.status, conn

    show(one)
    options = ("-o", "ssl_chain_cert=" + cert, "-o", "ssl_ca_cert=" + ca.cert)
    with Server("-Z", "-l", "notls:127.0.0.1", "--http=" + HERE, *options) as s:
        found, answer, kept = names(port_of(s))
        tap.is_((found, answer), (["node-1"], 200), "HTTPS with the server's certificate")
        big = os.urandom(900000)
        for method, body in (("POST", big), ("GET", None)):
            kept.request(method, "/set?key=big" if body else "/get/big", body,
                         {"Accept": "application/octet-stream"})
            answer = kept.getresponse()
            data = answer.read()
        tap.ok(data == big, "900 kB there and back", (answer.status, len(data)))
        with contextlib.suppress(OSError, http.client.HTTPException):
            tap.ok(status(s, "GET", "/health") is None, "plain HTTP is not answered")
        for host, want in (b"localhost:9", b"https://localhost:9/"), (b"a/b", None):
            with socket.create_connection(("127.0.0.1", port_of(s)), DEADLINE) as plain:
                plain.sendall(b"GET / HTTP/1.1\r\nhOst: %s\r\n\r\n" % host)
                reply = plain.makefile("rb").read()
                found = re.match(rb"HTTP/1.1 307 .*\r\nLocation: (\S+)", reply)
                tap.is_(found and found[1], want, f"the dashboard's redirect for {host.decode()}")
        show(other)
        s.proc.send_signal(signal.SIGHUP)
        tap.ok(wait_until(lambda: names(port_of(s))[0] == ["node-2"]), "SIGHUP: the new one")
        kept.request("GET", "/health")
        tap.is_(kept.getresponse().status, 200, "connections stay")
        stream = socket.create_connection(("127.0.0.1", port_of(s)), DEADLINE)
        stream = certs.context(ca).wrap_socket(stream, server_hostname="localhost")
        stream.sendall(b"GET /events HTTP/1.1\r\nHost: localhost\r\n\r\n")
        tap.ok(stream.recv(4096).startswith(b"HTTP/1.1 200"), "events, too")
        sender = socket.create_connection(("127.0.0.1", port_of(s)), DEADLINE)
        sender = certs.context(ca).wrap_socket(sender, server_hostname="localhost")
        sender.sendall(b"PUT /put HTTP/1.1\r\nHost: localhost\r\nContent-Length: 900000000\r\n\r\n")
        sender.sendall(b"x" * 3000)
        tap.ok(sender.recv(4096).startswith(b"HTTP/1.1 413"), "an oversized request gets 413")
    with Server("-Z", "-l", "notls:127.0.0.1", "--http=notls:" + HERE, *options) as s:
        tap.is_(status(s, "GET", "/health"), 200, "notls: plain")
    with Server("--http=mtls:" + HERE, *options) as s:
        tap.is_(names(port_of(s), (one.cert, one.key))[1], 200,
                "mtls: a client with a certificate is served")
        try:
            tap.is_(names(port_of(s))[1], None, "and no other")
        except (OSError, http.client.HTTPException):
            tap.ok(True, "and no other")
    shutil.rmtree(os.path.dirname(cert))


def foreign(s):
    """Pages of others that a browser shows on this machine."""
    tap.is_([status(s, "POST", "/set?key=x&value=1", headers=h) for h in (
        {"Origin": "http://evil.example"}, {"Sec-Fetch-Site": "cross-site"},
        {"Origin": "http://127.0.0.1:%d" % port_of(s)})], [403, 403, 200],
            "writes of other origins")
    tap.is_([status(s, "GET", "/stats", headers={"Host": h}) for h in
             ("evil.example", "localhost:1")], [403, 200], "another name for this machine")


def setting():
    """Where it is served."""
    with Server("--http=" + HERE) as first:
        taken = "127.0.0.1:%d" % port_of(first)
        for value, why in ((taken, "failed to serve HTTP at "),
                           ("nowhere.invalid:1", "failed to serve HTTP at "),
                           ("127.0.0.1", "http: '"), ("a,b", "http: '")):
            try:
                with Server("--http=" + value):
                    tap.ok(False, "does not start with " + value)
            except NotStarted as error:
                tap.ok(why + value in str(error), "says so: " + value, error)
    for value in ("no", "0"):
        with Server("--http=" + value) as s:
            tap.ok("HTTP" not in s.ports, value + " turns it off")
    unsaid = {"MAGPIE_HTTP": None}
    with Server("-v", env=unsaid) as s:  # another program may have the port
        said = r"http: (listening on port 8080|cannot listen on 127\.0\.0\.1:8080)"
        tap.ok(wait_until(lambda: re.search(said, s.stderr())), "if nothing is said, port 8080 is tried", s.stderr())
    with tempfile.TemporaryDirectory() as folder:
        path = os.path.join(folder, "sock")
        with Server("-v", "-s", path, tcp=False, unix=path, env=unsaid) as s:
            tap.ok(wait_until(lambda: " serves, " in s.stderr()), "without a TCP port", s.stderr())
            tap.ok("http:" not in s.stderr(), "but not with a Unix socket", s.stderr())


def cluster_with_keys():
    """Three nodes that require encryption: any of them shows all."""
    with tempfile.NamedTemporaryFile("w") as keys:
        keys.write(base64.b64encode(os.urandom(32)).decode() + "\n")
        keys.flush()
        members(cluster_keys=keys.name)


def main():
    """Every function of this file."""
    program_exists()
    if REFERENCE:
        tap.skip_all("memcached has no HTTP")
    with Server("--http=" + HERE) as s:
        for function in (keys, any_byte, sizes, views, ignored_bodies, described, metrics,
                         connections, foreign, too_many):
            tap.guarded(function, s)
    with Server("--http=" + HERE, "-m", "8") as s:
        tap.guarded(events, s)
    for function in (token, encrypted, setting, cluster_with_keys):
        tap.guarded(function)
    tap.done()


main()
