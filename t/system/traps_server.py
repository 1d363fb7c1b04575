#!/usr/bin/python3
"""The traps of a re-implementation, connections, memory and the process.

Each function is one trap; its docstring says what would break. traps.py has those of commands and
items.
"""

import os
import pwd
import random
import resource
import shutil
import socket
import struct
import subprocess
import sys
import tempfile
import threading

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import tap  # noqa: E402
from host import has_ended  # noqa: E402
from packets import answers, packet, read  # noqa: E402
from server import (DEADLINE, PROGRAM, REFERENCE, Conn, Server, exits,  # noqa: E402
                    program_exists, wait_until)

END = b"END\r\n"
MIB = 1024 * 1024
RESET = b"\1\0\0\0\0\0\0\0"  # SO_LINGER: close with a reset
ROOT = os.geteuid() == 0
PLAIN = {"MAGPIE_COMPRESSION": "no"}  # the compressor would change how much fits


def narrow(s):
    """Returns a connection with a small receive window from the start."""
    sock = socket.socket()
    sock.settimeout(DEADLINE)
    sock.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 4096)
    sock.connect(("127.0.0.1", s.port))
    return Conn(sock)


def a_slow_reader_keeps_the_old_bytes():
    """Half of the old value and half of a new one is a value that was never stored."""
    for name, change in (("replaced", b"set k 0 0 900000\r\n" + b"n" * 900000 + b"\r\n"),
                         ("deleted", b"delete k\r\n"), ("made stale", b"md k I T30\r\n"),
                         ("appended to", b"append k 0 0 3\r\nnew\r\n"),
                         ("flushed", b"flush_all\r\n"), ("expired", b"touch k -1\r\n")):
        with Server("-m", "8", env=PLAIN) as s, s.conn() as c:
            value = random.Random(name).randbytes(900000)
            c.set(b"k", value)
            with narrow(s) as reader, narrow(s) as binary:
                reader.send(b"get k\r\n")
                binary.send(packet("get", b"k"))
                reader.sock.recv(1000, socket.MSG_PEEK)
                binary.sock.recv(1000, socket.MSG_PEEK)
                c.ask(change)
                for i in range(15):  # whatever was freed is written over
                    c.send(b"set over%d 0 0 700000 noreply\r\n%s\r\n" % (i, b"#" * 700000))
                tap.is_(c.ask(b"mn\r\n"), b"MN\r\n", "others write over it")
                want = b"VALUE k 0 900000\r\n" + value + b"\r\n" + END
                tap.ok(reader.exact(len(want)) == want, "a value that is %s on the way" % name)
                tap.ok(read(binary).value == value, "and in binary")


def too_many_connections_are_told_in_text():
    """A client over the limit must learn why, whatever the port speaks, and may come again."""
    for protocol in ("auto", "binary"):
        with Server("-c", "30", "-B", protocol) as s:
            held, said = [], []
            for _ in range(50):
                c = s.conn()
                try:
                    c.send(packet("noop"))
                    first = c.exact(1)
                    said_now = first if first == b"\x81" else first + c.finish()
                except ConnectionError:
                    said_now = b""
                except TimeoutError:
                    said_now = b"nothing"
                if said_now == b"\x81":
                    held.append(c)
                else:
                    said.append(said_now)
                    c.close()
            tap.ok(held and said and set(said) <= {b"ERROR Too many open connections\r\n", b""}
                   and any(said), "-B %s: those over the limit are told in text" % protocol,
                   set(said))
            for c in held[5:]:
                c.close()

            def served():
                try:
                    return [a.status for a in answers(s.once(packet("noop")))] == [0]
                except (ValueError, OSError):
                    return False
            tap.ok(wait_until(served), "later clients are served")
            held[0].exact(23)  # the rest of its noop
            held[0].send(packet("stat"))
            rejected = None
            while rejected is None:
                answer = read(held[0])
                if answer.key in (b"rejected_connections", b""):
                    rejected = answer.value
            tap.ok(int(rejected) >= len(said), "rejected_connections counts", (rejected, said))
            for c in held[:5]:
                c.close()


def one_request_an_event_still_serves_what_is_buffered():
    """-R yields to other clients; what lies in the buffer must not wait for more bytes."""
    n = 5000
    with Server("-R", "1", "-t", "1") as s, s.conn() as c, s.conn() as other:
        c.set(b"k", b"x")
        c.send(b"get k\r\n" * n)
        tap.is_(other.ask(b"version\r\n")[:8], b"VERSION ", "others are served meanwhile")
        tap.ok(c.exact(n * 21) == b"VALUE k 0 1\r\nx\r\nEND\r\n" * n, "%d gets in one write" % n)
        c.send(b"mg k v\r\n" * n + b"mn\r\n")
        tap.ok(c.until(b"MN\r\n") == b"VA 1\r\nx\r\n" * n + b"MN\r\n", "and %d mg" % n)
        with s.conn() as b:
            b.send(packet("getq", b"k") * n + packet("noop"))
            got = sum(read(b).op == 0x09 for _ in range(n))
            tap.is_((got, read(b).op), (n, 0x0a), "and %d getq" % n)
        tap.ok(int(c.stats()["conn_yields"]) >= 10, "conn_yields counts", c.stats()["conn_yields"])


def watchers_and_dumps_block_no_client():
    """The socket changes hands: eight bugs of memcached were about clients that vanish then."""
    with Server("-v", "-m", "64") as s, s.conn() as c:
        c.send(b"".join(b"set key:%d 0 0 10 noreply\r\n0123456789\r\n" % i for i in range(20000)))
        c.ask(b"mn\r\n")
        rng = random.Random(22)
        stop = threading.Event()

        def load():
            with s.conn() as mine:
                i = 0
                while not stop.is_set():
                    i += 1
                    mine.ask(b"set key:%d 0 0 10\r\n0123456789\r\n" % (i % 20000))
                    mine.ask(b"get no%d\r\n" % i)
        workers = [threading.Thread(target=load) for _ in range(3)]
        for worker in workers:
            worker.start()
        words = [b"watch fetchers mutations\r\n", b"watch\r\n", b"watch connevents evictions\r\n",
                 b"lru_crawler metadump all\r\n", b"lru_crawler metadump hash\r\n",
                 b"lru_crawler crawl all\r\n", b"watch fetchers\r\nquit\r\n"]
        if not REFERENCE:
            words += [b"lru_crawler mgdump all\r\n", b"watch deletions\r\n"]
        for _ in range(300):  # null watchers, watchers that are used after they are gone
            sock = narrow(s).sock
            sock.sendall(rng.choice(words))
            if rng.random() < 0.5:
                sock.recv(rng.randrange(1, 5000))
            if rng.random() < 0.5:
                sock.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, RESET)
            sock.close()
        stop.set()
        for worker in workers:
            worker.join()
        tap.is_(c.ask(b"mn\r\n"), b"MN\r\n", "the server lives through 300 that vanish")
        tap.ok(wait_until(lambda: c.stats()["log_watchers"] == "0"), "no watcher is left",
               c.stats()["log_watchers"])
        with narrow(s) as dumping, narrow(s) as watching:
            dumping.send(b"lru_crawler metadump hash\r\n")
            watching.send(b"watch fetchers\r\n")
            watching.line()
            c.send(b"get %s\r\n" % b" ".join([b"x" * 200] * 500))
            c.until(END)
            tap.is_(s.stop(), 0, "a server with a stalled watcher and a stalled dump ends with 0")
            tap.ok("did not finish" not in s.stderr(), "without its grace period", s.stderr())


def udp_answers_come_in_datagrams_of_1400_bytes():
    """UDP clients put the parts together by number; requests of several datagrams are dropped."""
    with Server("-U", "-1") as s:
        sock = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
        sock.settimeout(DEADLINE)
        sock.connect(("127.0.0.1", s.ports["UDP INET"][0]))

        def ask(request, head=(7, 0, 1, 0)):
            sock.send(struct.pack(">HHHH", *head) + request)

        def parts():
            found, total = {}, None
            while total is None or len(found) < total:
                data = sock.recv(65536)
                number, at, total, _ = struct.unpack(">HHHH", data[:8])
                found[at] = (number, data)
            return found
        value = b"v" * 10000
        with s.conn() as c:
            c.set(b"k", value)
        ask(b"get k\r\n")
        got = parts()
        whole = b"".join(got[i][1][8:] for i in sorted(got))
        tap.is_(whole, b"VALUE k 0 10000\r\n" + value + b"\r\n" + END, "the parts are the answer")
        tap.is_({number for number, _ in got.values()}, {7}, "each has the request's number")
        tap.is_({len(data) for at, (_, data) in got.items() if at < len(got) - 1}, {1400},
                "each but the last is 1400 bytes long")
        for name, request, head in (("part of a longer request", b"get k\r\n", (8, 0, 2, 0)),
                                    ("nothing but a header", b"", (9, 0, 1, 0))):
            ask(request, head)
            ask(b"version\r\n", (10, 0, 1, 0))
            data = sock.recv(65536)
            tap.is_(struct.unpack(">H", data[:2])[0], 10, "%s is dropped" % name)
        sock.send(b"\0\1")
        ask(b"version\r\n", (11, 0, 1, 0))
        tap.is_(sock.recv(65536)[8:16], b"VERSION ", "half a header is dropped")
        sock.close()


def more_connections_than_the_system_allows():
    """-c above the hard limit must not start a server that fails later, in the busiest hour."""
    def lower():
        resource.setrlimit(resource.RLIMIT_NOFILE, (64, 64))
        if ROOT:  # which may raise the limit again
            os.setgid(pwd.getpwnam("nobody").pw_gid)
            os.setuid(pwd.getpwnam("nobody").pw_uid)
    program = shutil.copy(PROGRAM, os.path.join(tempfile.gettempdir(), "mt%d" % os.getpid()))
    try:
        os.chmod(program, 0o755)
        done = subprocess.run([program, "-l", "127.0.0.1", "-p", "-1", "-c", "100000"],
                              preexec_fn=lower, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE,
                              stderr=subprocess.STDOUT, timeout=DEADLINE, check=False)
        tap.is_(done.returncode, 71, "it does not start")
        tap.ok(b"rlimit" in done.stdout, "and says why", done.stdout)
    finally:
        os.unlink(program)


def a_pid_file_means_that_it_listens():
    """Scripts wait for the pid file and then connect, so the server must be listening."""
    folder = tempfile.mkdtemp(prefix="magpie-t-")
    os.chmod(folder, 0o777)
    path, pid = os.path.join(folder, "pid"), None
    address = os.path.join(folder, "socket")
    try:
        user = ["-u", "root"] if ROOT else []
        done = subprocess.run([PROGRAM, "-d", "-P", path, "-s", address] + user,
                              stdin=subprocess.DEVNULL, stdout=subprocess.DEVNULL,
                              stderr=subprocess.DEVNULL, timeout=DEADLINE, check=False)
        tap.is_(done.returncode, 0, "the parent ends with 0")
        if REFERENCE:
            wait_until(lambda: os.path.exists(path) and os.path.getsize(path))
        with open(path) as text:
            pid = int(text.read())
        sock = socket.socket(socket.AF_UNIX)
        sock.settimeout(DEADLINE)
        if REFERENCE:
            wait_until(lambda: sock.connect_ex(address) == 0)
        else:
            sock.connect(address)
        with Conn(sock) as c:
            tap.is_(c.ask(b"mn\r\n"), b"MN\r\n", "it answers as soon as the file is there")
        os.kill(pid, 15)
        tap.ok(wait_until(lambda: has_ended(pid)), "it ends")
        pid = None
        tap.ok(not os.path.exists(path), "the file is removed")
        if not REFERENCE:
            done = subprocess.run([PROGRAM, "-d", "-P", os.path.join(folder, "no", "pid"),
                                   "-s", address] + user, stdin=subprocess.DEVNULL,
                                  stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL,
                                  timeout=DEADLINE, check=False)
            tap.ok(done.returncode > 0, "a pid file that cannot be written is an error",
                   done.returncode)
    finally:
        if pid:
            os.kill(pid, 9)
        shutil.rmtree(folder, ignore_errors=True)


def exit_codes_are_memcacheds():
    """Supervisors tell a wrong option from a port that is taken by the exit code."""
    place = ("-l", "127.0.0.1", "-p", "-1")
    for args, codes in ((("-h",), (0,)), (("-V",), (0,)), (("-i",), (0,)),
                        (place + ("-t", "0"), (64, 1)), (place + ("-B", "http"), (64, 1)),
                        (place + ("-o", "nonsense"), (64, 1)), (place + ("--nonsense",), (64, 1)),
                        (place + ("-I", "10"), (64, 1)), (("-s", "/nonexistent/socket"), (71, 64)),
                        (("-l", "192.0.2.1", "-p", "-1"), (71, 64))):
        code, said = exits(*args)
        tap.ok(code in codes, "%s ends with %s" % (" ".join(args), codes[0]), (code, said))


def an_old_unix_socket_is_replaced_and_no_other_file():
    """After a crash the path is still there. A file that is no socket must not be removed."""
    folder = tempfile.mkdtemp(prefix="magpie-t-")
    path, plain = os.path.join(folder, "socket"), os.path.join(folder, "plain")
    try:
        old = socket.socket(socket.AF_UNIX)
        old.bind(path)
        old.close()
        with Server("-s", path, tcp=False, unix=path) as s:
            tap.is_(s.once(b"mn\r\n"), b"MN\r\n", "a stale socket is replaced")
            s.kill()
            s.proc.returncode = 0  # it was meant
        tap.ok(os.path.exists(path), "a crash leaves it behind")
        with Server("-s", path, tcp=False, unix=path) as s:
            tap.is_(s.once(b"mn\r\n"), b"MN\r\n", "and the next one starts all the same")
        with open(plain, "w") as text:
            text.write("precious")
        code, said = exits("-s", plain)
        tap.ok(code not in (None, 0), "a plain file is refused", (code, said))
        with open(plain) as text:
            tap.is_(text.read(), "precious", "and left alone")
    finally:
        shutil.rmtree(folder, ignore_errors=True)


def nothing_is_printed_by_default():
    """cron and init systems mail what a daemon prints; -v goes to stderr at once."""
    def work(s):
        s.once(b"set a 0 0 1\r\nx\r\nnonsense\r\nget " + b"k" * 251 + b"\r\n")
        s.once(b"set a 0 0 2000000\r\n" + b"x" * 2000000 + b"\r\n")
        s.once(b"x" * 3000)
        s.once(b"\x80" + b"\xff" * 100)
    with Server() as s:
        work(s)
        s.stop()
        tap.is_(s.stderr(), "", "a server that met bad clients has said nothing")
    with Server("-vv") as s:
        with s.conn() as c:
            c.ask(b"mn\r\n")
        tap.ok(wait_until(s.stderr), "-vv speaks while it runs")


def slabs_look_as_memcacheds():
    """Dashboards and tuning scripts compute with 1 MiB pages and the well-known chunk sizes."""
    with Server("-m", "64", "-f", "1.25") as s, s.conn() as c:
        c.set(b"a", b"x")
        slabs = c.stats(b"slabs")
        tap.is_((slabs["1:chunk_size"], slabs["1:used_chunks"], slabs["1:total_pages"],
                 slabs["1:chunks_per_page"]), ("96", "1", "1", "10922"),
                "the smallest item: class 1, one page of 10922 chunks of 96 bytes")
        tap.is_(slabs["total_malloced"], str(MIB), "total_malloced counts pages of 1 MiB")
        for size, want in ((20000, 25), (66560, 31)):
            c.set(b"s", b"v" * size)
            cls = int(c.ask(b"me s\r\n").split(b" cls=")[1].split()[0])
            tap.is_(cls, want, "%d bytes live in class %d" % (size, want))
    with Server("-m", "16", "-f", "1.25", env=PLAIN) as s, s.conn() as c:
        value = b"B" * 66560
        for i in range(300):
            c.send(b"set w%d 0 0 66560 noreply\r\n%s\r\n" % (i, value))
        c.ask(b"mn\r\n")
        before = int(c.stats()["evictions"])
        for i in range(40):
            c.send(b"set n%d 0 0 66560 noreply\r\n%s\r\n" % (i, value))
        c.ask(b"mn\r\n")
        tap.ok(before > 0, "66,560-byte values fill it", before)
        tap.is_(int(c.stats()["evictions"]) - before, 40, "then each new one evicts exactly one")


def refused_writes_hold_nothing():
    """Errors found after an item was made (bad ms flags, long opaque) leaked it in memcached."""
    newer = [b"ms k 30000 T1 T1\r\n%s\r\n", b"ms k 30000 O" + b"o" * 40 + b"\r\n%s\r\n",
             b"ms k 30000 MZ\r\n%s\r\n", b"ms k 30000 Fx\r\n%s\r\n", b"ms k 30000 Ix C\r\n%s\r\n",
             b"set k 0 x 30000\r\n%s\r\n", b"cas k 0 0 30000 x\r\n%s\r\n",
             b"ms %s 30000 b\r\n" % (b"!" * 20) + b"%s\r\n"]
    refused = [b"set k 0 0 30002\r\n%s\r\n!!", b"add k 0 0 30000\r\n%s\r\n",
               b"cas k 0 0 30000 1\r\n%s\r\n", b"ms k 30000 C1\r\n%s\r\n"]
    refused += newer if not REFERENCE else []  # 1.6.18 takes the data of these for commands
    with Server("-m", "16", "-M", env=PLAIN) as s, s.conn() as c:
        value = b"v" * 30000
        c.set(b"k", b"kept")
        fits = 0
        while c.set(b"fill%d" % fits, value) == b"STORED\r\n":
            fits += 1
        c.ask(b"flush_all\r\n")
        if REFERENCE:  # its flush wants a second to itself
            c.wait_seconds(2)
        c.set(b"k", b"kept")
        s.once(b"".join(line % value for line in refused) * 100)
        for _ in range(100):  # connections that go away in the middle of a value
            with s.conn() as gone:
                gone.send(b"set gone 0 0 30000\r\nabc")
        tap.is_(c.get(b"k"), b"kept", "what was there is there")

        def again():
            n = 0
            while c.set(b"again%d" % n, value) == b"STORED\r\n" and n <= fits:
                n += 1
            for i in range(n):
                c.ask(b"delete again%d\r\n" % i)
            return n >= fits - fits // 20
        tap.ok(wait_until(again), "as much fits as before %d refused writes" % (len(refused) * 100))


def main():
    """Every function of this file."""
    program_exists()
    tap.run((
        a_slow_reader_keeps_the_old_bytes,
        too_many_connections_are_told_in_text, one_request_an_event_still_serves_what_is_buffered,
        watchers_and_dumps_block_no_client, udp_answers_come_in_datagrams_of_1400_bytes,
        more_connections_than_the_system_allows, a_pid_file_means_that_it_listens,
        exit_codes_are_memcacheds, an_old_unix_socket_is_replaced_and_no_other_file,
        nothing_is_printed_by_default, slabs_look_as_memcacheds, refused_writes_hold_nothing))


main()
