/*
 * Tests the short exchanges on the cluster port: two sides on loopback in one loop, and clients
 * that send arbitrary bytes.
 */
#include "daemon/peer/cluster_conns.h"
#include "daemon/peer/cluster_conn.h"
#include "daemon/peer/peer_dial.h"
#include "net/listener.h"
#include "net/sockaddr.h"
#include "proto/gossip_codec.h"
#include "keyed_peer.h"

#include <arpa/inet.h>
#include <criterion/criterion.h>
#include <criterion/new/assert.h>
#include <errno.h>
#include <fcntl.h>
#include <netinet/in.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#define LABEL    0x1234
#define STATE    (3u << 20) /* bytes of a full state that fits no buffer */
#define DEADLINE (60 * USEC_PER_SEC)

/* One of the two sides, and what it saw. */
struct side {
    struct cluster_conns        conns;
    struct addr                 addr;
    struct listener             listener;
    size_t                      state_len;
    char                        letter; /* its state is made of */
    struct channel              link;
    struct peer_hello           data_hello;
    bool                        knows_none; /* every other node is a stranger */
    unsigned                    synced, odd, ended;
    bool                        synced_calls, state_calls;
    unsigned                    secrets; /* states that went or came by TLS */
    unsigned                    again; /* what came makes it call so often */
    size_t                      synced_len;
    char                        synced_letter;
    enum peer_verdict           odd_verdict;
    struct cluster_conns_result result;
};

static struct loop loop;
static struct side a, b;
static struct ev_timer pulse;

/* -- what it asks for -------------------------------------------------------------------------- */

static void
on_linked(void *arg, const struct channel *c, const struct addr *from,
          const struct peer_hello *h)
{
    struct side *s = arg;

    cr_assert(addr_is_loopback(from));
    s->link = *c;
    s->data_hello = *h;
}

static void
on_synced(void *arg, bool calls, bool secret, const struct addr *from, struct slice bytes)
{
    struct side *s = arg;

    cr_assert(addr_is_loopback(from));
    s->secrets += secret;
    s->synced++;
    s->synced_calls = calls;
    s->synced_len = bytes.len;
    s->synced_letter = bytes.ptr[0];
    for (size_t i = 0; i < bytes.len; i++) {
        cr_assert(eq(chr, bytes.ptr[i], bytes.ptr[0]));
    }
    if (s->again > 0) {
        s->again--;
        cluster_conns_call(&s->conns, PEER_SYNC, from, 0);
    }
}

static bool
on_state(void *arg, bool calls, bool secret, const struct addr *to, struct buf *out)
{
    struct side *s = arg;

    cr_assert(addr_is_loopback(to));
    s->secrets += secret;
    s->state_calls = calls;
    if (!buf_reserve(out, s->state_len)) {
        return false;
    }
    memset(out->ptr + out->len, s->letter, s->state_len);
    out->len += s->state_len;
    return true;
}

static void
on_odd(void *arg, const struct addr *from, const struct peer_hello *h,
       enum peer_verdict verdict, const char *why)
{
    struct side *s = arg;

    (void)from;
    cr_expect(lt(sz, 0, strlen(why)));
    s->odd++;
    s->odd_verdict = h != NULL ? verdict : PEER_WELCOME;
}

static void
on_ended(void *arg, const struct cluster_conns_result *r)
{
    struct side *s = arg;

    s->ended++;
    s->result = *r;
}

static bool
on_greeted(void *arg, bool calls, const struct addr *addr, const struct peer_hello *h)
{
    (void)calls;
    (void)addr;
    (void)h;
    return !((struct side *)arg)->knows_none;
}

static const struct cluster_conns_ops ops = {
    .greeted = on_greeted,
    .linked = on_linked, .synced = on_synced, .state = on_state, .odd = on_odd, .ended = on_ended,
};

static void
on_accepted(void *arg, struct listener *l, int fd, const struct sockaddr_storage *peer)
{
    struct side *s = arg;
    struct addr from;

    (void)l;
    cr_assert(sockaddr_to_addr((const struct sockaddr *)peer, &from));
    cluster_conns_accept(&s->conns, fd, &from);
}

static void
on_starved(void *arg, struct listener *l, int error)
{
    (void)arg;
    (void)l;
    cr_assert(zero(int, error));
}

static const struct listener_ops listener_ops = { .accepted = on_accepted, .starved = on_starved };

/* -- a world ----------------------------------------------------------------------------------- */

static void
on_pulse(struct ev_loop *ev, struct ev_timer *w, int events)
{
    (void)ev;
    (void)w;
    (void)events;
}

static void
side_open(struct side *s, node_id id, char letter, struct peer_auth *trust)
{
    struct sockaddr_storage sa;
    struct err_detail d = { "" };

    *s = (struct side){ .letter = letter, .state_len = 100, .link = channel_of(-1) };
    cr_assert(sockaddr_parse_ip("127.0.0.1", &s->addr));
    socklen_t len = sockaddr_of(&s->addr, &sa);

    cr_assert(eq(int, listener_open_tcp(&s->listener, (struct sockaddr *)&sa, len, 64, &d),
                 ERR_OK));
    cr_assert(sockaddr_to_addr((struct sockaddr *)&s->listener.local, &s->addr));
    cr_assert(eq(int, cluster_conns_open(&s->conns, &loop, trust, &ops, s), ERR_OK));
    s->conns.self = (struct peer_hello){ .version_min = 1, .version_max = 1, .label = LABEL,
                                         .from = id, .nonce = 1000 + id };
    s->conns.timeout = 2 * DEADLINE;
    listener_start(&s->listener, &loop, &listener_ops, s);
}

static void
setup(void)
{
    cr_assert(eq(int, loop_init(&loop), ERR_OK));
    ev_timer_init(&pulse, on_pulse, 0.01, 0.01);
    ev_timer_start(loop.ev, &pulse);
    side_open(&a, 1, 'a', NULL);
    side_open(&b, 2, 'b', NULL);
}

static struct keyed_peer keyed_peer[2];

/* Texts of key files; NULL: that side has none. */
static void
setup_keys(const char *one, enum settings_encrypt one_wants, const char *two,
           enum settings_encrypt two_wants)
{
    cr_assert(eq(int, loop_init(&loop), ERR_OK));
    ev_timer_init(&pulse, on_pulse, 0.01, 0.01);
    ev_timer_start(loop.ev, &pulse);
    side_open(&a, 1, 'a', one != NULL ? keyed_peer_open(&keyed_peer[0], one, one_wants) : NULL);
    side_open(&b, 2, 'b', two != NULL ? keyed_peer_open(&keyed_peer[1], two, two_wants) : NULL);
}

static void
side_close(struct side *s)
{
    cluster_conns_close(&s->conns);
    listener_close(&s->listener);
    channel_close(&s->link);
    cr_expect(zero(uint, s->conns.in));
    cr_expect(zero(uint, s->conns.out));
}

static void
teardown(void)
{
    side_close(&a);
    side_close(&b);
    ev_timer_stop(loop.ev, &pulse);
    loop_fini(&loop);
}

static void
teardown_keys(void)
{
    teardown();
    peer_auth_close(keyed_peer[0].peer_auth);
    peer_auth_close(keyed_peer[1].peer_auth);
}

TestSuite(cluster_conns, .init = setup, .fini = teardown, .timeout = 120);

/* Turns the loop until *what is count, and both sides have come to rest. */
static void
until(const unsigned *what, unsigned count)
{
    usec_t end = clock_now() + DEADLINE;

    while ((*what < count || a.conns.in + a.conns.out + b.conns.in + b.conns.out > 0) &&
           clock_now() < end) {
        ev_run(loop.ev, EVRUN_ONCE);
    }
    cr_expect(eq(uint, *what, count));
}

/* Checks that a timer of side a runs with that side's timeout, and lets it expire in this turn. */
static void
expire(struct ev_timer *timer)
{
    double timeout = (double)a.conns.timeout / USEC_PER_SEC;
    double left = ev_timer_remaining(loop.ev, timer);

    cr_assert(ne(int, ev_is_active(timer), 0));
    cr_expect(left > timeout / 2 && left < timeout + 1, "%f s are left", left);
    ev_feed_event(loop.ev, timer, EV_TIMER);
}

/* -- between nodes ----------------------------------------------------------------------------- */

Test(cluster_conns, a_probe_is_answered)
{
    cluster_conns_call(&a.conns, PEER_PROBE, &b.addr, 2);
    until(&a.ended, 1);
    cr_expect(eq(int, a.result.end, CLUSTER_CONNS_DONE));
    cr_expect(eq(int, a.result.purpose, PEER_PROBE));
    cr_expect(eq(u64, a.result.id, 2));
    cr_expect(zero(uint, b.odd));
}

/* Another node at that address is not the one that was asked for: that one may well be dead. */
Test(cluster_conns, probe_rejects_another_node_at_the_address)
{
    cluster_conns_call(&a.conns, PEER_PROBE, &b.addr, 3);
    until(&a.ended, 1);
    cr_expect(eq(int, a.result.end, CLUSTER_CONNS_FOREIGN));
}

Test(cluster_conns, states_are_exchanged)
{
    static const size_t size[] = { 1, 100, 65536, STATE };

    for (size_t i = 0; i < sizeof size / sizeof size[0]; i++) {
        a.state_len = size[i];
        b.state_len = size[3 - i];
        cluster_conns_call(&a.conns, PEER_SYNC, &b.addr, 0);
        until(&a.ended, (unsigned)i + 1);
        cr_expect(eq(int, a.result.end, CLUSTER_CONNS_DONE));
        cr_expect(eq(uint, a.synced, (unsigned)i + 1));
        cr_expect(eq(uint, b.synced, (unsigned)i + 1));
        cr_expect(eq(sz, a.synced_len, b.state_len));
        cr_expect(eq(sz, b.synced_len, a.state_len));
        cr_expect(eq(chr, a.synced_letter, 'b'));
        cr_expect(eq(chr, b.synced_letter, 'a'));
        cr_expect(a.synced_calls && a.state_calls);
        cr_expect(zero(int, b.synced_calls || b.state_calls));
    }
}

/* A reply may trigger an immediate call to the same address. */
Test(cluster_conns, reply_may_trigger_another_call)
{
    a.again = 2;
    cluster_conns_call(&a.conns, PEER_SYNC, &b.addr, 0);
    until(&a.ended, 3);
    cr_expect(eq(int, a.result.end, CLUSTER_CONNS_DONE));
    cr_expect(eq(uint, a.synced, 3));
    cr_expect(eq(uint, b.synced, 3));
}

/* One call of each kind per address, so calls to a slow peer do not pile up. */
Test(cluster_conns, duplicate_calls_are_merged)
{
    for (int i = 0; i < 10; i++) {
        cluster_conns_call(&a.conns, PEER_SYNC, &b.addr, 0);
    }
    cr_expect(eq(uint, a.conns.out, 1));
    until(&a.ended, 1);
    cr_expect(eq(uint, b.synced, 1));
}

Test(cluster_conns, wrong_label_version_or_own_id_is_refused)
{
    static const struct { uint16_t label; uint8_t version; node_id id; enum peer_verdict want; }
    row[] = {
        { LABEL + 1, 1, 2, PEER_LABEL },
        { LABEL, 9, 2, PEER_VERSION },
        { LABEL, 1, 1, PEER_SELF },
    };

    for (size_t i = 0; i < sizeof row / sizeof row[0]; i++) {
        b.conns.self.label = row[i].label;
        b.conns.self.version_min = b.conns.self.version_max = row[i].version;
        b.conns.self.from = row[i].id;
        cluster_conns_call(&a.conns, PEER_SYNC, &b.addr, 0);
        until(&a.ended, (unsigned)i + 1);
        cr_expect(eq(int, a.result.end, CLUSTER_CONNS_REFUSED), "row %zu", i);
        cr_expect(eq(int, a.result.hello.verdict, row[i].want), "row %zu", i);
        cr_expect(eq(int, b.odd_verdict, row[i].want), "row %zu", i);
    }
    cr_expect(zero(uint, a.synced));
    cr_expect(zero(uint, b.synced));
}

Test(cluster_conns, call_to_a_closed_port_fails)
{
    listener_close(&b.listener);
    cluster_conns_call(&a.conns, PEER_SYNC, &b.addr, 0);
    until(&a.ended, 1);
    cr_expect(eq(int, a.result.end, CLUSTER_CONNS_FAILED));
    cr_expect(eq(int, a.result.error, ECONNREFUSED));
}

/* A peer that accepts and stays silent must not hold the connection forever. */
Test(cluster_conns, call_to_a_silent_peer_times_out)
{
    listener_pause(&b.listener); /* the kernel accepts all the same */
    cluster_conns_call(&a.conns, PEER_PROBE, &b.addr, 2);
    while (!a.conns.first->dial.greeted) {
        ev_run(loop.ev, EVRUN_ONCE);
    }
    expire(&a.conns.first->dial.timer);
    until(&a.ended, 1);
    cr_expect(eq(int, a.result.end, CLUSTER_CONNS_SILENT));
}

/* -- what others say --------------------------------------------------------------------------- */

/* Returns a connected, blocking socket with that source address. */
static int
visit_from(const struct side *s, const char *ip)
{
    struct sockaddr_in from = { .sin_family = AF_INET, .sin_addr.s_addr = inet_addr(ip) };
    struct sockaddr_storage sa;
    socklen_t len = sockaddr_of(&s->addr, &sa);
    int fd = socket(AF_INET, SOCK_STREAM, 0);

    cr_assert(ge(int, fd, 0));
    cr_assert(zero(int, bind(fd, (struct sockaddr *)&from, sizeof from)));
    cr_assert(zero(int, connect(fd, (struct sockaddr *)&sa, len)));
    return fd;
}

static int
visit(const struct side *s)
{
    return visit_from(s, "127.0.0.1");
}

static void
say(int fd, const void *bytes, size_t n)
{
    cr_assert(eq(int, (int)send(fd, bytes, n, MSG_NOSIGNAL), (int)n));
}

static void
turns(int count)
{
    for (int i = 0; i < count; i++) {
        ev_run(loop.ev, EVRUN_ONCE);
    }
}

static void
hello_of(node_id from, enum peer_purpose purpose, char out[PEER_HELLO])
{
    struct peer_hello h = { .purpose = purpose, .version_min = 1, .version_max = 3,
                            .label = LABEL, .worker = 7, .from = from, .nonce = 5 };

    peer_write_hello(&h, out);
}

/* What stands behind the greeting of a data link belongs to the worker that gets it. */
Test(cluster_conns, a_data_link_is_handed_on)
{
    char hello[PEER_HELLO], got[PEER_HELLO + 1];
    int fd = visit(&a);
    struct peer_hello h;

    hello_of(9, PEER_DATA, hello);
    for (size_t i = 0; i < PEER_HELLO; i++) { /* TCP may cut anywhere */
        say(fd, hello + i, 1);
        if (i % 16 == 0) {
            turns(2);
        }
    }
    say(fd, "frames", 6);
    for (int i = 0; i < 500 && a.link.fd < 0; i++) {
        turns(1);
    }
    cr_assert(ge(int, a.link.fd, 0));
    cr_expect(eq(u16, a.data_hello.worker, 7));
    cr_expect(eq(u64, a.data_hello.from, 9));
    cr_expect(eq(int, (int)recv(a.link.fd, got, sizeof got, 0), 6));
    cr_expect(zero(int, memcmp(got, "frames", 6)));
    cr_assert(eq(int, (int)recv(fd, got, sizeof got, 0), PEER_HELLO));
    cr_assert(peer_read_hello(got, &h));
    cr_expect(eq(int, h.verdict, PEER_WELCOME));
    cr_expect(eq(int, h.purpose, PEER_DATA));
    cr_expect(eq(u64, h.from, 1));
    cr_expect(eq(u64, h.nonce, 1001));
    close(fd);
}

Test(cluster_conns, data_link_of_a_stranger_is_refused)
{
    char hello[PEER_HELLO];
    int fd = visit(&a);
    struct peer_hello h;

    a.knows_none = true;
    hello_of(9, PEER_DATA, hello);
    say(fd, hello, sizeof hello);
    for (int i = 0; i < 500 && recv(fd, hello, 1, MSG_PEEK | MSG_DONTWAIT) < 0; i++) {
        turns(1);
    }
    cr_assert(eq(int, (int)recv(fd, hello, sizeof hello, 0), PEER_HELLO));
    cr_assert(peer_read_hello(hello, &h));
    cr_expect(eq(int, h.verdict, PEER_BUSY));
    cr_expect(lt(int, a.link.fd, 0));
    close(fd);
}

Test(cluster_conns, echo_is_sent_only_for_all_bytes_and_only_after_a_welcome)
{
    static char bytes[PEER_HELLO + 2 * PEER_ECHO_BYTES];
    int fd = visit(&a);

    hello_of(9, PEER_ECHO, bytes);
    say(fd, bytes, PEER_HELLO + PEER_ECHO_BYTES - 1);
    turns(10);
    cr_expect(eq(int, (int)recv(fd, bytes, sizeof bytes, 0), PEER_HELLO));
    say(fd, "x", 1);
    until(&a.odd, 0);
    cr_expect(eq(int, (int)recv(fd, bytes, sizeof bytes, MSG_WAITALL), PEER_ECHO_BYTES));
    cr_expect(lt(int, a.link.fd, 0));
    close(fd);

    fd = visit(&a);
    hello_of(9, PEER_ECHO, bytes);
    a.conns.self.label++;
    say(fd, bytes, PEER_HELLO + PEER_ECHO_BYTES);
    until(&a.odd, 1);
    cr_expect(le(int, (int)recv(fd, bytes, sizeof bytes, MSG_WAITALL), PEER_HELLO));
    close(fd);
}

static void
on_echoed(void *arg, const struct channel *channel, const struct peer_hello *answer,
          enum link_error fault)
{
    (void)answer;
    *(enum link_error *)arg = fault;
    a.link = *channel;
    a.ended++;
}

/* Returns the result of an echo from side b. is_hole: nothing arrives after the hellos. */
static enum link_error
echo(bool is_hole)
{
    struct peer_dial dial = { .peer_auth = a.conns.peer_auth };
    struct peer_hello hello = a.conns.self;
    enum link_error fault;

    hello.purpose = PEER_ECHO;
    fault = peer_dial_start(&dial, &loop, &b.addr, &hello, 2, is_hole ? USEC_PER_SEC : DEADLINE,
                            on_echoed, &fault);
    cr_assert(eq(int, fault, PEER_FAULT_NONE));
    while (a.ended == 0) {
        turns(1);
        if (is_hole && dial.got >= PEER_HELLO) {
            ev_io_stop(loop.ev, &b.conns.ready);
        }
    }
    return fault;
}

Test(cluster_conns, echo_passes)
{
    cr_expect(eq(int, echo(false), PEER_FAULT_NONE));
}

Test(cluster_conns, echo_fails_on_a_route_that_carries_only_the_hellos)
{
    cr_expect(eq(int, echo(true), PEER_FAULT_TIMEOUT));
}

/* A client command, an oversized length, half a handshake: each is closed and counted. */
Test(cluster_conns, malformed_input_closes_the_connection)
{
    char hello[PEER_HELLO + 4];
    int fd;

    fd = visit(&a);
    memset(hello, 'x', sizeof hello);
    say(fd, hello, sizeof hello);
    until(&a.odd, 1);
    close(fd);

    fd = visit(&a);
    hello_of(9, PEER_SYNC, hello);
    memset(hello + PEER_HELLO, 0xff, 4);
    say(fd, hello, sizeof hello);
    until(&a.odd, 2);
    close(fd);

    fd = visit(&a);
    memset(hello + PEER_HELLO, 0, 4);
    say(fd, hello, sizeof hello);
    until(&a.odd, 3);
    close(fd);

    fd = visit(&a);
    say(fd, hello, 10);
    close(fd);
    turns(20);
    cr_expect(zero(uint, a.conns.in));
    cr_expect(zero(uint, a.synced));
    cr_expect(eq(int, a.link.fd, -1));
}

/* An idle connection takes one of a few slots, only for a while, and blocks no peer. */
Test(cluster_conns, idle_connections_time_out_and_block_no_peer)
{
    int fd[CLUSTER_CONNS_MAX + 20];

    for (size_t i = 0; i < sizeof fd / sizeof fd[0]; i++) {
        fd[i] = visit(&a);
        if (i % 32 == 31) {
            turns(3);
        }
    }
    turns(5);
    cr_expect(eq(uint, a.conns.in, CLUSTER_CONNS_MAX));
    usec_t end = clock_now() + DEADLINE;

    cluster_conns_call(&b.conns, PEER_PROBE, &a.addr, 1);
    while (b.ended == 0 && clock_now() < end) {
        ev_run(loop.ev, EVRUN_ONCE);
    }
    cr_expect(eq(int, b.result.end, CLUSTER_CONNS_DONE));
    cr_expect(ge(uint, a.conns.in, CLUSTER_CONNS_MAX - 1), "they are still there");

    for (struct cluster_conn *k = a.conns.first; k != NULL; k = k->next) {
        expire(&k->deadline);
    }
    while (a.conns.in > 0 && clock_now() < end) {
        turns(1);
    }
    cr_expect(zero(uint, a.conns.in));
    for (size_t i = 0; i < sizeof fd / sizeof fd[0]; i++) {
        close(fd[i]);
    }
    cluster_conns_call(&b.conns, PEER_PROBE, &a.addr, 1);
    until(&b.ended, 2);
    cr_expect(eq(int, b.result.end, CLUSTER_CONNS_DONE));
}

/* Many unauthenticated connections, each with most of a large state, do not exhaust the memory. */
Test(cluster_conns, partial_states_use_limited_memory)
{
    enum { CROWD = 12 };
    static char part[6u << 20];
    char hello[PEER_HELLO + 4] = "";
    int fd[CROWD];
    size_t most = 0, sent[CROWD] = { 0 };

    hello_of(9, PEER_SYNC, hello);
    memcpy(hello + PEER_HELLO, "\0\0\x70", 4); /* 7 MB */
    for (int i = 0; i < CROWD; i++) {
        fd[i] = visit(&a);
        say(fd[i], hello, sizeof hello);
    }
    usec_t end = clock_now() + DEADLINE;

    for (bool more = true; more && clock_now() < end;) {
        more = false;
        for (int i = 0; i < CROWD; i++) {
            ssize_t n = send(fd[i], part, sizeof part - sent[i], MSG_NOSIGNAL | MSG_DONTWAIT);

            sent[i] = n >= 0 ? sent[i] + (size_t)n : errno == EAGAIN ? sent[i] : sizeof part;
            more |= sent[i] < sizeof part;
        }
        turns(1);
        most = a.conns.held > most ? a.conns.held : most;
    }
    cr_expect(lt(sz, 16u << 20, most));
    cr_expect(le(sz, most, CLUSTER_CONNS_BYTES_MAX));
    cr_expect(lt(uint, 0, a.conns.in));
    cr_expect(lt(uint, a.conns.in, CROWD));
    for (int i = 0; i < CROWD; i++) {
        close(fd[i]);
    }
    while (a.conns.in > 0 && clock_now() < end) {
        turns(1);
    }
    cr_expect(zero(sz, a.conns.held));
    cluster_conns_call(&b.conns, PEER_SYNC, &a.addr, 1);
    until(&b.ended, 1);
    cr_expect(eq(int, b.result.end, CLUSTER_CONNS_DONE));
    cr_expect(zero(sz, b.conns.held));
}

/* -- with keys --------------------------------------------------------------------------------- */

TestSuite(cluster_conns_tls, .fini = teardown_keys, .timeout = 120);

#define REQUIRE SETTINGS_ENCRYPT_REQUIRE
#define PREFER  SETTINGS_ENCRYPT_PREFER
#define ACCEPT  SETTINGS_ENCRYPT_ACCEPT

/* The first key of each side is in the other's ring: so keys are exchanged while a cluster runs. */
Test(cluster_conns_tls, peers_with_shared_keys_exchange_states)
{
    setup_keys(KEY_ONE KEY_TWO, REQUIRE, KEY_TWO KEY_ONE, REQUIRE);
    a.state_len = STATE;
    cluster_conns_call(&a.conns, PEER_SYNC, &b.addr, 2);
    until(&a.ended, 1);
    cr_expect(eq(int, a.result.end, CLUSTER_CONNS_DONE));
    cr_expect(eq(sz, b.synced_len, STATE));
    cr_expect(a.secrets == 2 && b.secrets == 2, "both states");
    b.state_len = STATE;
    cluster_conns_call(&b.conns, PEER_SYNC, &a.addr, 1);
    until(&b.ended, 1);
    cr_expect(eq(int, b.result.end, CLUSTER_CONNS_DONE));
    cr_expect(eq(uint, a.synced, 2));
    cluster_conns_call(&a.conns, PEER_PROBE, &b.addr, 2);
    until(&a.ended, 2);
    cr_expect(eq(int, a.result.end, CLUSTER_CONNS_DONE));
    cr_expect(zero(uint, a.odd + b.odd));
}

Test(cluster_conns_tls, echo_passes)
{
    setup_keys(KEY_ONE, REQUIRE, KEY_ONE, REQUIRE);
    cr_expect(eq(int, echo(false), PEER_FAULT_NONE));
}

/* The caller is rejected, both sides report that, and no state is exchanged. */
Test(cluster_conns_tls, peer_without_a_shared_key_is_untrusted)
{
    setup_keys(KEY_ONE, REQUIRE, KEY_TWO, PREFER);
    cluster_conns_call(&a.conns, PEER_SYNC, &b.addr, 0);
    until(&a.ended, 1);
    cr_expect(eq(int, a.result.end, CLUSTER_CONNS_UNTRUSTED));
    cr_expect(eq(uint, b.odd, 1));
    cr_expect(zero(uint, a.synced + b.synced));
}

Test(cluster_conns_tls, plaintext_peer_is_told_to_encrypt)
{
    setup_keys(NULL, REQUIRE, KEY_ONE, REQUIRE);
    cluster_conns_call(&a.conns, PEER_SYNC, &b.addr, 0);
    until(&a.ended, 1);
    cr_expect(eq(int, a.result.end, CLUSTER_CONNS_REFUSED));
    cr_expect(eq(int, a.result.hello.verdict, PEER_PLAIN));
    cr_expect(zero(u64, a.result.hello.from), "it says nothing of itself");
    cr_expect(eq(uint, b.odd, 1));
    cluster_conns_call(&b.conns, PEER_SYNC, &a.addr, 0);
    until(&b.ended, 1);
    cr_expect(eq(int, b.result.end, CLUSTER_CONNS_UNTRUSTED));
    cr_expect(eq(uint, a.odd, 1));
    cr_expect(zero(uint, a.synced + b.synced));
}

/* Each calls the other, and has its state. */
static void
both_sync(void)
{
    cluster_conns_call(&a.conns, PEER_SYNC, &b.addr, 0);
    until(&a.ended, 1);
    cluster_conns_call(&b.conns, PEER_SYNC, &a.addr, 0);
    until(&b.ended, 1);
    cr_expect(eq(uint, a.synced, 2));
    cr_expect(eq(uint, b.synced, 2));
}

/* The steps of turning encryption on: none of them parts the old nodes from the new ones. */
Test(cluster_conns_tls, accept_mode_syncs_with_a_plaintext_peer)
{
    setup_keys(NULL, REQUIRE, KEY_ONE, ACCEPT);
    both_sync();
    cr_expect(zero(uint, a.secrets + b.secrets));
}

Test(cluster_conns_tls, accept_mode_encrypts_with_a_prefer_peer)
{
    setup_keys(KEY_ONE, PREFER, KEY_ONE, ACCEPT);
    both_sync();
    cr_expect(a.secrets == 2 && b.secrets == 2, "the first time");
}

/* A stalled TLS handshake holds one of a few slots, and only for a while. */
Test(cluster_conns_tls, stalled_handshake_times_out)
{
    int fd[CLUSTER_CONNS_MAX + 20];

    setup_keys(KEY_ONE, REQUIRE, KEY_ONE, REQUIRE);
    a.conns.timeout = 300 * USEC_PER_MSEC;
    for (size_t i = 0; i < sizeof fd / sizeof fd[0]; i++) {
        fd[i] = visit(&a);
        say(fd[i], "\x16\x03\x01\x02\x00\x01", 6);
        if (i % 32 == 31) {
            turns(3);
        }
    }
    usec_t end = clock_now() + DEADLINE;

    while (a.conns.in > 0 && clock_now() < end) {
        turns(1);
    }
    cr_expect(zero(uint, a.conns.in));
    for (size_t i = 0; i < sizeof fd / sizeof fd[0]; i++) {
        close(fd[i]);
    }
    a.conns.timeout = DEADLINE;
    cluster_conns_call(&b.conns, PEER_PROBE, &a.addr, 1);
    until(&b.ended, 1);
    cr_expect(eq(int, b.result.end, CLUSTER_CONNS_DONE));
}

/* ... and a new connection evicts one of them, but not one from another address. */
Test(cluster_conns_tls, stalled_handshake_is_evicted_for_a_new_peer)
{
    int fd[CLUSTER_CONNS_MAX];
    char byte;

    setup_keys(KEY_ONE, REQUIRE, KEY_ONE, REQUIRE);
    for (unsigned i = 0; i < CLUSTER_CONNS_MAX; i++) {
        fd[i] = visit_from(&a, i == 0 ? "127.0.0.2" : "127.0.0.1");
        say(fd[i], "\x16\x03\x01\x02\x00\x01", 6);
        while (a.conns.in <= i) {
            turns(1);
        }
    }
    turns(5);
    cluster_conns_call(&b.conns, PEER_PROBE, &a.addr, 1);
    while (b.ended == 0) {
        turns(1);
    }
    cr_expect(eq(int, b.result.end, CLUSTER_CONNS_DONE));
    cr_expect(eq(int, (int)recv(fd[0], &byte, 1, MSG_DONTWAIT), -1),
              "the other address stays connected");
    cr_expect(zero(int, (int)recv(fd[1], &byte, 1, 0)), "a stalled one is closed");
    for (int i = 0; i < CLUSTER_CONNS_MAX; i++) {
        close(fd[i]);
    }
}

static void
setup_certificates(const char *one, const char *two)
{
    keyed_peer_certify(keyed_peer, 2);
    setup_keys(one, REQUIRE, two, REQUIRE);
    keyed_peer_forget(keyed_peer);
}

Test(cluster_conns_tls, peers_with_certificates_and_keys_sync)
{
    setup_certificates(KEY_ONE KEY_TWO, KEY_TWO KEY_ONE);
    cluster_conns_call(&a.conns, PEER_SYNC, &b.addr, 2);
    until(&a.ended, 1);
    cr_expect(eq(int, a.result.end, CLUSTER_CONNS_DONE));
    cr_expect(a.secrets == 2 && b.secrets == 2, "both states");
    cr_expect(zero(uint, a.odd + b.odd));
}

/* A node that kept an old key through a rotation is rejected, whatever its certificate. */
Test(cluster_conns_tls, certificate_without_a_shared_key_is_refused)
{
    setup_certificates(KEY_ONE, KEY_TWO);
    cluster_conns_call(&a.conns, PEER_SYNC, &b.addr, 0);
    until(&a.ended, 1);
    cr_expect(eq(int, a.result.end, CLUSTER_CONNS_REFUSED));
    cr_expect(eq(int, a.result.hello.verdict, PEER_KEY));
    cr_expect(zero(u64, a.result.hello.from), "it says nothing of itself");
    cr_expect(eq(uint, b.odd, 1));
    cr_expect(zero(uint, a.secrets + b.secrets + a.synced + b.synced));
}
