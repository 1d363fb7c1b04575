/*
 * Calls to other nodes under TLS, to a listener of this test on the loopback; what they say in
 * plain is tried in link_io.c.
 */
#include "daemon/peer/peer_dial.h"
#include "net/listener.h"
#include "keyed_peer.h"
#include "net/sockaddr.h"

#include <errno.h>
#include <poll.h>
#include <sys/socket.h>

#define DEADLINE (60 * USEC_PER_SEC)
#define GONE     0xa5 /* what memory is full of that was freed */

static struct loop loop;
static struct peer_dial call;
static struct listener listener;
static struct addr there;
static struct keyed_peer here, other;
static struct channel accepted; /* by the other node */
static bool prove; /* it has a key, which it proves */

/* What the call came to. */
static struct channel made;
static bool over, answered;
static enum link_error fault;
static char why[PEER_AUTH_TEXT];

static void
on_done(void *arg, const struct channel *channel, const struct peer_hello *answer,
        enum link_error f)
{
    cr_assert(arg == &call);
    made = *channel;
    over = true;
    answered = answer != NULL;
    fault = f;
    snprintf(why, sizeof why, "%s", call.why != NULL ? call.why : "");
    memset(&call, GONE, sizeof call); /* it is ours, and link_io.c frees it here */
}

static void
on_accepted(void *arg, struct listener *l, int fd, const struct sockaddr_storage *peer)
{
    (void)arg;
    (void)l;
    (void)peer;
    accepted = channel_of(fd);
}

static const struct listener_ops ops = { .accepted = on_accepted };

static void
on_pulse(struct ev_loop *ev, struct ev_timer *w, int events)
{
    (void)ev;
    (void)w;
    (void)events;
}

static struct ev_timer pulse;

static void
setup(void)
{
    struct sockaddr_storage sa;
    struct err_detail d = { "" };

    cr_assert(eq(int, loop_init(&loop), ERR_OK));
    ev_timer_init(&pulse, on_pulse, 0.005, 0.005);
    ev_timer_start(loop.ev, &pulse);
    cr_assert(sockaddr_parse_ip("127.0.0.1", &there));
    socklen_t len = sockaddr_of(&there, &sa);

    cr_assert(eq(int, listener_open_tcp(&listener, (struct sockaddr *)&sa, len, 8, &d), ERR_OK));
    cr_assert(sockaddr_to_addr((struct sockaddr *)&listener.local, &there));
    listener_start(&listener, &loop, &ops, NULL);
    accepted = made = channel_of(-1);
}

static void
teardown(void)
{
    if (!over) {
        peer_dial_cancel(&call);
    }
    channel_close(&made);
    channel_close(&accepted);
    listener_close(&listener);
    peer_auth_close(here.peer_auth);
    peer_auth_close(other.peer_auth);
    ev_timer_stop(loop.ev, &pulse);
    loop_fini(&loop);
}

TestSuite(peer_dial, .init = setup, .fini = teardown, .timeout = 120);

#define UNTIL(what)                                                                                \
    do {                                                                                           \
        usec_t end_ = clock_now() + DEADLINE;                                                      \
        while (!(what)) {                                                                          \
            cr_assert(lt(i64, clock_now(), end_), "never: %s", #what);                             \
            ev_run(loop.ev, EVRUN_ONCE);                                                           \
        }                                                                                          \
    } while (0)

/* Waits until the call ends, and checks that its memory is not touched afterwards. */
static void
until_over(void)
{
    const unsigned char *byte = (const unsigned char *)&call;

    UNTIL(over);
    for (size_t i = 0; i < sizeof call; i++) {
        cr_assert(eq(int, byte[i], GONE), "byte %zu", i);
    }
}

/* Calls node 2, which accepts. */
static void
begin(usec_t timeout)
{
    struct peer_hello h = { .purpose = PEER_DATA, .version_min = 1, .version_max = 1, .label = 7,
                            .from = 1 };

    over = false;
    call = (struct peer_dial){ .peer_auth = here.peer_auth };
    cr_assert(eq(int, peer_dial_start(&call, &loop, &there, &h, 2, timeout, on_done, &call),
                 PEER_FAULT_NONE));
    UNTIL(accepted.fd >= 0);
}

/* What comes from the caller, or how that ended: its errno, 0 at the end. */
static int
hear(char *out, size_t size, size_t *ret)
{
    usec_t end = clock_now() + DEADLINE;
    ssize_t n = -1;

    errno = EAGAIN;
    while (n < 0 && errno == EAGAIN && clock_now() < end) {
        ev_run(loop.ev, EVRUN_ONCE);
        n = channel_recv(&accepted, out, size);
    }
    *ret = n > 0 ? (size_t)n : 0;
    return n < 0 ? errno : 0;
}

static void
say(struct channel *c, const void *bytes, size_t len)
{
    struct iovec iov = { (void *)(uintptr_t)bytes, len };

    cr_assert(eq(int, (int)channel_send(c, &iov, 1), (int)len));
    cr_assert(eq(int, channel_flush(c), 1));
}

static void
say_hello(node_id from, enum peer_verdict verdict)
{
    struct peer_hello h = { .purpose = PEER_DATA, .verdict = verdict, .version_min = 1,
                            .version_max = 1, .label = 7, .from = from };
    char hello[PEER_HELLO];

    peer_write_hello(&h, hello);
    if (prove) {
        peer_auth_add_proof(other.peer_auth, accepted.tls, hello);
    }
    say(&accepted, hello, sizeof hello);
}

/* The greeting goes through TLS, and so does what follows, both ways. */
Test(peer_dial, peer_with_the_key_connects_over_tls)
{
    char got[PEER_HELLO];
    struct peer_hello h;
    size_t len;

    keyed_peer_open(&here, KEY_TWO KEY_ONE, SETTINGS_ENCRYPT_PREFER);
    keyed_peer_open(&other, KEY_ONE KEY_TWO, SETTINGS_ENCRYPT_REQUIRE);
    begin(DEADLINE);
    accepted.tls = peer_auth_answer(other.peer_auth, accepted.fd);
    cr_assert(zero(int, hear(got, sizeof got, &len)));
    cr_assert(len == sizeof got && peer_read_hello(got, &h));
    cr_expect(eq(u64, h.from, 1));
    say_hello(2, PEER_WELCOME);
    say(&accepted, "behind", 6);
    until_over();
    cr_expect(eq(int, fault, PEER_FAULT_NONE));
    cr_assert(answered && made.tls != NULL);
    UNTIL(channel_recv(&made, got, sizeof got) == 6);
    cr_expect(zero(int, memcmp(got, "behind", 6)), "what follows is the owner's");
    say(&made, "frame", 5);
    cr_assert(zero(int, hear(got, sizeof got, &len)));
    cr_expect(eq(sz, len, 5));
}

/* Not a byte of ours is told to one with other keys. */
Test(peer_dial, peer_with_another_key_is_untrusted)
{
    char got[PEER_HELLO];
    size_t len;

    keyed_peer_open(&here, KEY_ONE, SETTINGS_ENCRYPT_REQUIRE);
    keyed_peer_open(&other, KEY_TWO, SETTINGS_ENCRYPT_REQUIRE);
    begin(DEADLINE);
    accepted.tls = peer_auth_answer(other.peer_auth, accepted.fd);
    cr_expect(eq(int, hear(got, sizeof got, &len), EPROTO));
    until_over();
    cr_expect(eq(int, fault, PEER_FAULT_UNTRUSTED));
    cr_expect(strstr(why, "cluster_keys") != NULL, "%s", why);
    cr_expect(eq(int, made.fd, -1));
}

/* A certificate is not enough, on neither side: a key has to be proved beside it. */
Test(peer_dial, certificate_also_needs_a_key_proof)
{
    char got[PEER_HELLO];
    size_t len;

    keyed_peer_certify(&here, 1);
    other.settings = here.settings;
    keyed_peer_open(&here, KEY_ONE, SETTINGS_ENCRYPT_REQUIRE);
    keyed_peer_open(&other, KEY_ONE, SETTINGS_ENCRYPT_REQUIRE);
    keyed_peer_forget(&here);
    for (int i = 0; i < 2; i++) {
        struct peer_hello heard, self;

        begin(DEADLINE);
        accepted.tls = peer_auth_answer(other.peer_auth, accepted.fd);
        cr_assert(zero(int, hear(got, sizeof got, &len)));
        cr_assert(len == sizeof got && peer_read_hello(got, &heard));
        self = heard;
        self.from++;
        cr_assert(peer_auth_judge(other.peer_auth, accepted.tls, &self, &heard, got) ==
                  PEER_WELCOME);
        got[PEER_HELLO - 1] ^= 1;
        cr_expect(peer_auth_judge(other.peer_auth, accepted.tls, &self, &heard, got) == PEER_KEY);
        prove = i == 1;
        say_hello(2, PEER_WELCOME);
        until_over();
        cr_expect(eq(int, fault, i == 1 ? PEER_FAULT_NONE : PEER_FAULT_UNTRUSTED));
        channel_close(&accepted);
        channel_close(&made);
    }
}

/* A node without the key closes. A peer that answers TLS in plain text is no node at all. */
Test(peer_dial, plaintext_peer_is_untrusted)
{
    keyed_peer_open(&here, KEY_ONE, SETTINGS_ENCRYPT_REQUIRE);
    for (int i = 0; i < 2; i++) {
        begin(DEADLINE);
        if (i == 1) {
            say_hello(2, PEER_WELCOME);
        }
        channel_close(&accepted);
        until_over();
        cr_expect(eq(int, fault, i == 0 ? PEER_FAULT_UNTRUSTED : PEER_FAULT_MALFORMED));
        cr_expect(zero(int, answered), "a greeting in plain counts for nothing");
    }
}

/* We do not encrypt, and are told that we should. */
Test(peer_dial, required_encryption_is_reported)
{
    begin(DEADLINE);
    say_hello(0, PEER_PLAIN);
    until_over();
    cr_expect(eq(int, fault, PEER_FAULT_PLAIN));
}

Test(peer_dial, stalled_handshake_times_out)
{
    keyed_peer_open(&here, KEY_ONE, SETTINGS_ENCRYPT_REQUIRE);
    begin(50 * USEC_PER_MSEC);
    until_over();
    cr_expect(eq(int, fault, PEER_FAULT_TIMEOUT));
}
