#!/usr/bin/python3
"""magpiectl shadow replays captures that this test writes, from a file and from a pipe."""

import json
import os
import resource
import signal
import subprocess
import sys
import tempfile

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import certs  # noqa: E402
import tap  # noqa: E402
import tenant_gateways  # noqa: E402
from captures import COOKED, COOKED2, ETHERNET, Flow, pcap, pcapng, records  # noqa: E402
from cluster import CTL, Cluster  # noqa: E402
from fake_servers import Fake  # noqa: E402
from logins import MEMCACHED, login, user_file  # noqa: E402
from packets import packet  # noqa: E402
from server import DEADLINE, PROGRAM, Server, program_exists, wait_until  # noqa: E402

DONE, NO, _, FAILED = range(4)


def command(server, *words):
    return [CTL, "--timeout", "%d" % DEADLINE, "-s", "127.0.0.1:%d" % server.port, *words]


def shadow(server, capture, *words, env=None):
    """Replays a file. Returns the exit code, the verdict and the error message."""
    with tempfile.NamedTemporaryFile() as file:
        file.write(capture)
        file.flush()
        done = subprocess.run(command(server, "--json", *words, "shadow", file.name), text=True,
                              capture_output=True, timeout=2 * DEADLINE, check=False,
                              env=dict(os.environ, **(env or {})))
    return done.returncode, json.loads(done.stdout or "{}"), done.stderr


def live(server, *words, **more):
    """Starts the replay of a pipe, and writes the capture's header."""
    process = subprocess.Popen(command(server, *words, "shadow", "-"), stdin=subprocess.PIPE,
                               stdout=subprocess.PIPE, stderr=subprocess.PIPE, bufsize=0, **more)
    process.stdin.write(pcap([]))
    return process


def text_set(key, value=b"v"):
    return b"set %s 0 0 %d\r\n%s\r\n" % (key, len(value), value)


def binary_set(key, value=b"v"):
    return packet("set", key, value, extras=bytes(8))


def has(server, key):
    return server.once(b"mg %s\r\n" % key).startswith(b"HD")


def stat(server, name):
    with server.conn() as conn:
        return int(conn.stats()[name])


def refused(answer, why, name):
    tap.ok(answer[0] == FAILED and why in answer[2], name, answer)


def each_format_and_protocol_arrives():
    large = b"flush_all\r\n" * 9000
    with Server() as s:
        for write, link, host in ((pcap, ETHERNET, "192.0.2.1"), (pcap, COOKED, "2001:db8::1"),
                                  (pcapng, COOKED2, "192.0.2.1")):
            name = b"%d" % link
            writes = (text_set(b"t" + name, large) + b"stats\r\nshutdown\r\nget a b\r\n",
                      b"ms m%s 1 q\r\nv\r\nmn\r\n" % name, binary_set(b"b" + name) + packet("noop"))
            packets = [one for port, data in enumerate(writes, 40000)
                       for one in Flow(port, (host, 11211), link).whole(data) for _ in range(2)]
            before = stat(s, "total_connections")
            code, verdict, said = shadow(s, write(packets, link))
            tap.is_(stat(s, "total_connections") - before, 3 + 3 + 1,
                    "link %d: three connections, three for checks, and this test's" % link)
            tap.is_((code, verdict.get("commands"), verdict.get("errors")), (DONE, 6, 0),
                    "link %d: each allowed command is sent once" % link, said)
            tap.ok(has(s, b"m" + name) and has(s, b"b" + name), "meta and binary items are there")
            tap.ok(large in s.once(b"get t%s\r\n" % name), "a value of many packets is whole")


def connection_behind_nat_is_replayed_once():
    def views(*flows):
        """Each packet in each view.  The later views lag behind, as after a queue."""
        writes = [b"set n 0 0 1\r\n0\r\n"] + [b"incr n 1\r\n"] * 20
        return [one for at in range(0, 21, 3) for flow in flows
                for data in writes[at:at + 3] for one in flow.send(data)]

    inside = ("198.51.100.2", 11211)
    with Server() as s:
        for name, flows, count in (
                ("another server address", (Flow(40000), Flow(40000, inside)), 21),
                ("three views", (Flow(40000), Flow(40001, inside), Flow(7, (inside[0], 9))), 21),
                ("two real connections", (Flow(40000), Flow(40000, inside, seq=7777)), 42)):
            code, verdict, said = shadow(s, pcap(views(*flows)))
            tap.is_((code, verdict.get("commands"), verdict.get("lost_bytes")), (DONE, count, 0),
                    name, said)
        refused(shadow(s, pcap(views(Flow(40000), Flow(40000, ("127.0.0.1", s.port))))),
                "the target itself", "the target behind NAT")


def mostly_skipped_input_fails():
    with Server() as s:
        for lost, want in (5, DONE), (500, NO):
            flow = Flow(40000)
            packets = flow.syn() + flow.send(text_set(b"a"))
            flow.send(bytes(lost))
            code, _, said = shadow(s, pcap(packets + flow.send(text_set(b"b"))))
            tap.is_((code, "packets are missing" in said), (want, want == NO),
                    "%d bytes are lost" % lost, said)
        packets = [one for port, value in enumerate((b"a b", b"a b", b"c"), 40000)
                   for one in Flow(port).whole(text_set(b"k", value))]
        code, _, said = shadow(s, pcap(packets))
        tap.ok(code == NO and "like a login" in said, "most commands look like logins", said)
        flow = Flow(40000)
        packets = flow.whole(text_set(b"k", b"a b" * 100) + text_set(b"k"))
        code, _, said = shadow(s, pcap(packets))
        tap.ok(code == NO and "like a login" in said, "most bytes do", said)


def verdict_has_errors_latency_and_all_nodes():
    data = b"".join(text_set(b"k%d" % i) for i in range(50)) + b"incr k1 1\r\nincr k2 1\r\n"
    with Cluster(3) as cluster, cluster.gateway() as gateway:
        wait_until(lambda: gateway.once(text_set(b"k0")) == b"STORED\r\n")
        for name, server in (("node", cluster.node(0)), ("gateway", gateway)):
            code, verdict, said = shadow(server, pcap(Flow(40000).whole(data)))
            tap.is_((code, verdict.get("errors"), verdict.get("nodes")), (NO, 2, 3),
                    name + ": errors of this run, and three nodes", said)
            tap.ok(0 < verdict["p50_us"] <= verdict["p99_us"], name + ": latency", verdict)
        wait_until(lambda: cluster.stat("curr_items") == 100)
        verdict = shadow(gateway, pcap([]))[1]
        tap.ok(verdict["items"] == 100 and
               abs(verdict["memory_mib"] * 2**20 - cluster.stat("bytes")) < 2,
               "the memory of all nodes, with copies", verdict)
        member = Flow(40000, ("127.0.0.1", cluster.node(1).port))
        refused(shadow(gateway, pcap(member.whole(b"flush_all\r\n"))), "the target itself",
                "a capture of another member is refused")


def file_with_many_connections_is_not_skipped():
    packets = [one for i in range(3000) for one in Flow(1024 + i).whole(text_set(b"k%d" % i))]
    with Server("-c", 400) as s:
        code, verdict, said = shadow(s, pcap(packets))
        tap.is_((code, verdict.get("items")), (DONE, 3000), "more than max_connections", said)


def wrong_target_or_capture_is_refused():
    store = Flow(40000).whole(text_set(b"a"))
    with Server() as s:
        for host in ("127.0.0.1", "::1"):
            own = Flow(40000, (host, s.port)).whole(text_set(b"a"))
            refused(shadow(s, pcap(own)), "the target itself", "the captured server, as " + host)
        hello = Flow(40000).whole(b"\x16\x03\x01\x00\x02\x01\x00")
        refused(shadow(s, pcap(hello)), "TLS", "traffic with TLS")
        refused(shadow(s, b"no capture at all"), "unknown file format", "another file")
        refused(shadow(s, pcap(store, 105)), "link type", "a capture of a radio")
        s.once(text_set(b"magpie:takeover"))
        refused(shadow(s, pcap(store)), "magpie:takeover", "a target that has taken over")
        tap.ok(not has(s, b"a"), "none of them has stored anything")
        s.once(b"delete magpie:takeover\r\n")
        answer = shadow(s, pcap(store)[:-3])
        refused(answer, "truncated", "a file that ends within a packet")
        tap.is_(answer[1].get("items"), 1, "its commands are replayed")
        tap.is_(shadow(s, pcap([]))[0], NO, "a capture without commands is no success")
    with Server(program=MEMCACHED) as s:
        refused(shadow(s, pcap(store)), "not Magpie", "memcached as the target")


def target_with_tls_and_login_gets_both_protocols():
    ca = certs.Authority()
    shown = ca.issue("node")
    capture = pcap(Flow(40000).whole(text_set(b"t")) + Flow(40001).whole(binary_set(b"b")))
    password = {"CACHE_PASSWORD": "s3cret"}
    with user_file() as (_, users), Server(
            "-Y", users, "-Z", "-o", "ssl_chain_cert=%s,ssl_key=%s" % (shown.cert, shown.key),
            login=login()) as s:
        code, verdict, said = shadow(s, capture, "--tls", "--ca", ca.cert, "--user", "bob",
                                     env=password)
        tap.is_((code, verdict.get("items")), (DONE, 2), "both items are stored", said)
    with Server() as s:
        shadow(s, capture, "--user", "bob", env=password)
        tap.is_(stat(s, "cmd_set"), 2 + 2, "without logins: two items, two probes, no password")


def interrupt_prints_the_verdict():
    with Server() as s, live(s) as process:
        ours = Flow(40001, ("127.0.0.1", s.port), ttl=211).whole(text_set(b"own"))
        process.stdin.write(records(ours + Flow(40000).send(text_set(b"a"))) + b"half")
        wait_until(lambda: has(s, b"a"))
        tap.ok(b"commands/s on 1 connections; skipped 0.0 %" in process.stderr.readline(),
               "a progress line comes while the input is idle")
        process.send_signal(signal.SIGINT)
        lines = process.stdout.read().decode().splitlines()
        tap.is_((process.wait(), lines[0].split(), len(lines)), (DONE, ["commands", "1"], 5),
                "the verdict follows Ctrl-C")
        tap.ok(not has(s, b"own"), "the replay's own packets are ignored")


def frozen_target_does_not_block_the_pipe():
    flow, value = Flow(40000), bytes(60000)
    with Server() as s, live(s, "--json") as process:
        process.stdin.write(records(flow.syn() + flow.send(text_set(b"a"))))
        wait_until(lambda: has(s, b"a"))
        s.proc.send_signal(signal.SIGSTOP)
        for _ in range(500):
            process.stdin.write(records(flow.send(text_set(b"k", value), 65000)))
        s.proc.send_signal(signal.SIGCONT)
        verdict = json.loads(process.communicate(timeout=DEADLINE)[0])
        tap.ok(verdict["skipped_percent"] > 25 and verdict["lost_bytes"] == 0,
               "commands are skipped and counted", verdict)
        tap.is_((verdict["errors"], stat(s, "cmd_set")), (0, verdict["commands"]),
                "the others arrive whole")


def first_command_arrives(server, process):
    """Returns the flow that has stored a key."""
    flow = Flow(40000)
    process.stdin.write(records(flow.syn() + flow.send(text_set(b"a"))))
    assert wait_until(lambda: has(server, b"a"))
    return flow


def dead_target_has_unknown_figures():
    with Server() as s, live(s, "--json") as as_json, live(s) as as_text:
        for process in (as_json, as_text):
            first_command_arrives(s, process)
            s.once(b"delete a\r\n")
        s.stop()
        verdict = json.loads(as_json.communicate(timeout=DEADLINE)[0])
        tap.ok(as_json.returncode == FAILED and verdict["failed_connections"] > 0 and
               verdict["errors"] is None, "JSON has no count of errors, and the run fails", verdict)
        text = as_text.communicate(timeout=DEADLINE)[0]
        tap.ok(as_text.returncode == FAILED and b"errors       unknown" in text and
               b"latency" not in text, "the text says so too", text)


def dead_or_restarted_node_is_in_the_verdict():
    with Cluster(3) as cluster, live(cluster.node(0), "--json") as process:
        first_command_arrives(cluster.node(0), process)
        cluster.kill(1)
        cluster.restart(1)
        cluster.kill(2)
        verdict = json.loads(process.communicate(timeout=2 * DEADLINE)[0])
        tap.is_((process.returncode, verdict["lost_nodes"]), (NO, 2),
                "both count, although no replayed connection uses them", verdict)


def takeover_ends_a_running_replay():
    with Server() as s, live(s) as process:
        first_command_arrives(s, process)
        s.once(text_set(b"magpie:takeover"))
        tap.is_(process.wait(DEADLINE), FAILED, "it fails while its input is still open")
        tap.ok(b"has taken over" in process.stderr.read(), "and says why")


def limit_of_open_files_only_rises():
    usual = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    for hard in (200, usual):
        def limit(hard=hard):
            resource.setrlimit(resource.RLIMIT_NOFILE, (50, hard))

        with Server() as s, live(s, preexec_fn=limit) as process:
            first_command_arrives(s, process)
            tap.is_(resource.prlimit(process.pid, resource.RLIMIT_NOFILE), (min(hard, 16384), hard),
                    "the soft limit rises, and the hard one stays")


def tenant_works_as_the_target():
    capture = pcap(Flow(40000).whole(text_set(b"shop:t")) +
                   Flow(40001).whole(binary_set(b"shop:b")))
    with tenant_gateways.cluster(2) as (_, c), c.gateway(
            "--cluster-keys=" + tenant_gateways.derive("shop")) as gateway:
        assert tenant_gateways.stores(gateway)
        for name, server, words in (("login", c.node(0), ("--user", "shop")),
                                    ("gateway", gateway, ())):
            code, verdict, said = shadow(server, capture, *words, env={"CACHE_PASSWORD": "pw"})
            tap.is_((code, verdict.get("commands"), verdict.get("errors")), (DONE, 2, 0),
                    name + ": the refused check is no error", said)
            tap.ok("may not read magpie:takeover" in said, name + ": a warning names it", said)
            tap.is_(gateway.once(b"delete shop:t\r\ndelete shop:b\r\n"), b"DELETED\r\n" * 2,
                    name + ": both items were stored")


def dead_node_is_seen_through_a_tenants_gateway():
    with tenant_gateways.cluster(3) as (_, c), c.gateway(
            "--cluster-keys=" + tenant_gateways.derive("shop")) as gateway:
        c.agree()
        assert tenant_gateways.stores(gateway)
        assert wait_until(lambda: gateway.ctl("sync-status")[0] == DONE)
        with live(gateway, "--json") as process:
            process.stdin.write(records(Flow(40000).whole(text_set(b"shop:a"))))
            assert wait_until(lambda: has(gateway, b"shop:a"))
            assert wait_until(lambda: any(node.once(b"stats apps\r\n").count(b"STAT errors 1\r\n")
                                          for node in c.running()))
            c.kill(2)
            verdict = json.loads(process.communicate(timeout=2 * DEADLINE)[0])
        tap.is_((process.returncode, verdict["nodes"], verdict["lost_nodes"], verdict["errors"]),
                (NO, 2, 1, 0), "it counts, and the refused check does not", verdict)


def node_that_cannot_be_asked_is_unknown():
    def answer(line):
        if line == b"quit\r\n":
            raise ConnectionResetError
        if line.startswith(b"mg "):
            return b"EN\r\n"
        return members if line == b"stats cluster\r\n" else b"END\r\n"

    with Fake(lambda _: b"CLIENT_ERROR unauthenticated\r\n") as node, Fake(answer) as gateway:
        members = (b"STAT gateway yes\r\nSTAT 1:client 127.0.0.1:%d\r\nSTAT 1:state alive\r\n"
                   b"STAT 1:acts yes\r\nEND\r\n" % node.port)
        code, verdict, said = shadow(gateway, pcap(Flow(40000).whole(b"get a\r\n")))
        tap.is_((code, verdict.get("commands"), verdict.get("unknown_nodes")), (NO, 1, 1),
                "the verdict is not healthy", said)


def captured_login_is_not_stored():
    with Server() as s:
        packets = Flow(40000).whole(login() + text_set(b"later", b"two words"))
        packets += Flow(40001).send(login()) + Flow(40002).whole(text_set(b"first"))
        code, verdict, said = shadow(s, pcap(packets))
        tap.is_((code, verdict.get("unsent_bytes")), (DONE, 2 * len(login())),
                "logins count as skipped, also without the connection's start", said)
        tap.is_([has(s, key) for key in (b"x", b"later", b"first")], [False, True, True],
                "only a first set with a blank is left out")


def server_does_not_link_libpcap():
    with open(PROGRAM, "rb") as program:
        tap.ok(b"libpcap" not in program.read(), "magpied does not need libpcap")


def main():
    program_exists()
    with open(CTL, "rb") as program:
        if b"built without libpcap" in program.read():
            with Server() as s:
                refused(shadow(s, pcap([])), "without libpcap", "the error names the library")
            tap.done()
    tap.run([each_format_and_protocol_arrives, verdict_has_errors_latency_and_all_nodes,
             file_with_many_connections_is_not_skipped, wrong_target_or_capture_is_refused,
             target_with_tls_and_login_gets_both_protocols, interrupt_prints_the_verdict,
             frozen_target_does_not_block_the_pipe, dead_target_has_unknown_figures,
             connection_behind_nat_is_replayed_once, mostly_skipped_input_fails,
             dead_or_restarted_node_is_in_the_verdict, takeover_ends_a_running_replay,
             limit_of_open_files_only_rises, tenant_works_as_the_target,
             dead_node_is_seen_through_a_tenants_gateway, node_that_cannot_be_asked_is_unknown,
             captured_login_is_not_stored, server_does_not_link_libpcap])


if __name__ == "__main__":
    main()
