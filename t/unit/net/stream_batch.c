/* Many echoing streams on one loop.  They share their input buffer, as the sessions of a worker do.
 */
#include "net/stream_batch.h"
#include "net/stream.h"
#include "net/uring.h"

#include <criterion/criterion.h>
#include <errno.h>
#include <openssl/crypto.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#define STREAMS (URING_OPS_MAX + 6)
#define ROOM    (4 * STREAM_BATCH_BYTES)

struct echo {
    struct stream stream;
    int peer;
    struct channel far; /* with TLS: the peer */
    char out[ROOM];
    size_t out_len;
    size_t room; /* of rx_space() */
    int reads;
    bool is_closed, has_ended;
    enum stream_end why;
};

static struct loop loop;
static struct uring *ring;
static struct echo echoes[STREAMS];
static char shared[ROOM];
static void (*on_rx)(struct echo *e);
static unsigned runs[2], operations[2]; /* by enum uring_direction */
static unsigned previewed, hints;       /* bytes */

void __real_uring_run(struct uring *r, enum uring_direction d, struct uring_op *ops, unsigned n);
void __wrap_uring_run(struct uring *r, enum uring_direction d, struct uring_op *ops, unsigned n);

void
__wrap_uring_run(struct uring *r, enum uring_direction d, struct uring_op *ops, unsigned n)
{
    runs[d] += n > 0;
    operations[d] += n;
    __real_uring_run(r, d, ops, n);
}

static usec_t now = 1;

usec_t __wrap_clock_now(void);

usec_t
__wrap_clock_now(void)
{
    return now;
}

static struct iovec
echo_rx_space(void *arg)
{
    return (struct iovec){ shared, ((struct echo *)arg)->room };
}

static bool
echo_wants_more(void *arg)
{
    return ((struct echo *)arg)->room > 0;
}

static void
echo_rx(void *arg, size_t n, usec_t at)
{
    struct echo *e = arg;

    (void)at;
    memcpy(e->out + e->out_len, shared, n);
    e->out_len += n;
    e->reads++;
    if (on_rx != NULL) {
        on_rx(e);
    }
}

static void
echo_rx_end(void *arg)
{
    ((struct echo *)arg)->has_ended = true;
}

static int
echo_tx(void *arg, struct iovec *iov, int max)
{
    struct echo *e = arg;

    (void)max;
    *iov = (struct iovec){ e->out, e->out_len };
    return e->out_len > 0;
}

static void
echo_tx_done(void *arg, size_t n)
{
    struct echo *e = arg;

    e->out_len -= n;
    memmove(e->out, e->out + n, e->out_len);
}

static bool
echo_has_output(void *arg)
{
    return ((struct echo *)arg)->out_len > 0;
}

static bool
echo_is_over(void *arg)
{
    return ((struct echo *)arg)->has_ended && !echo_has_output(arg);
}

static bool
never(void *arg)
{
    (void)arg;
    return false;
}

static bool
always(void *arg)
{
    return !never(arg);
}

static void
echo_closed(void *arg, enum stream_end why)
{
    struct echo *e = arg;

    cr_assert(!e->is_closed);
    e->is_closed = true;
    e->why = why;
}

static bool
echo_preview(void *arg, struct slice input)
{
    (void)arg;
    previewed += (unsigned)input.len;
    return true;
}

static void
echo_prefetch(void *arg)
{
    (void)arg;
    hints += previewed;
}

static const struct stream_ops echo_ops = {
    .rx_space = echo_rx_space,
    .wants_more = echo_wants_more,
    .rx = echo_rx,
    .rx_end = echo_rx_end,
    .tx = echo_tx,
    .tx_done = echo_tx_done,
    .has_work = never,
    .park = always,
    .is_over = echo_is_over,
    .closed = echo_closed,
    .may_batch_rx = echo_wants_more,
    .may_batch_tx = echo_has_output,
    .preview = echo_preview,
    .prefetch = echo_prefetch,
};

static void
start(void)
{
    if (!uring_is_usable()) {
        cr_skip_test("io_uring is missing or forbidden here");
    }
    ring = uring_new();
    cr_assert_eq(loop_init(&loop), ERR_OK);
    cr_assert_eq(stream_batch_start(&loop, ring), ERR_OK);
    for (struct echo *e = echoes; e < echoes + STREAMS; e++) {
        int fd[2];

        cr_assert_eq(socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0, fd), 0);
        e->peer = fd[1];
        e->room = ROOM;
        stream_start(&e->stream, &loop, channel_of(fd[0]), &echo_ops, e);
    }
}

static void
end(void)
{
    for (struct echo *e = echoes; ring != NULL && e < echoes + STREAMS; e++) {
        if (!e->is_closed) {
            stream_kill(&e->stream);
        }
        tls_free(e->far.tls);
    }
    stream_batch_stop(&loop);
    loop_fini(&loop);
    uring_free(ring);
}

TestSuite(stream_batch, .fini = end, .timeout = 120);

/* Runs one iteration, and then jobs until none is left. */
static void
turn(void)
{
    ev_run(loop.ev, EVRUN_NOWAIT);
    while (loop.jobs.next != &loop.jobs) {
        struct loop_job *job = loop.jobs.next;

        loop_cancel(job);
        job->run(job);
    }
}

/* Sends each of the first streams four bytes of its own. */
static void
ask(unsigned count)
{
    for (unsigned i = 0; i < count; i++) {
        cr_assert_eq(send(echoes[i].peer, &i, sizeof i, 0), sizeof i);
    }
}

static bool
is_answered(unsigned i)
{
    unsigned got[2];

    return recv(echoes[i].peer, got, sizeof got, 0) == sizeof i && got[0] == i;
}

static unsigned
count_answered(void)
{
    unsigned count = 0;

    for (unsigned i = 0; i < STREAMS; i++) {
        count += is_answered(i);
    }
    return count;
}

Test(stream_batch, ready_streams_share_one_read_and_one_send)
{
    start();
    ask(10);
    turn();
    cr_expect_eq(count_answered(), 10);
    cr_expect(runs[URING_RECEIVE] == 1 && operations[URING_RECEIVE] == 10);
    cr_expect(runs[URING_SEND] == 1 && operations[URING_SEND] == 10);
    cr_expect_eq(hints, 10 * sizeof(unsigned));
}

Test(stream_batch, stream_that_is_ready_alone_is_not_batched)
{
    start();
    ask(1);
    turn();
    cr_expect(is_answered(0));
    cr_expect_eq(runs[URING_RECEIVE] + runs[URING_SEND], 0);
}

Test(stream_batch, more_streams_than_a_batch_holds_are_all_answered)
{
    start();
    ask(STREAMS);
    turn();
    turn(); /* libev's first poll returns 64 events at most */
    cr_expect_eq(count_answered(), STREAMS);
    ask(STREAMS);
    turn();
    cr_expect_eq(count_answered(), STREAMS);
}

static void
take_long(struct echo *e)
{
    (void)e;
    now += 200;
}

Test(stream_batch, output_is_sent_after_each_long_turn)
{
    start();
    on_rx = take_long;
    ask(16);
    turn();
    cr_expect_eq(count_answered(), 16);
    cr_expect_eq(runs[URING_SEND], 16);
}

Test(stream_batch, input_beyond_the_batch_arrives_in_the_same_read)
{
    static char sent[3 * STREAM_BATCH_BYTES], got[ROOM];

    start();
    for (size_t i = 0; i < sizeof sent; i++) {
        sent[i] = (char)(i % 251);
    }
    ask(2);
    cr_assert_eq(send(echoes[2].peer, sent, sizeof sent, 0), sizeof sent);
    turn();
    cr_expect_eq(echoes[2].reads, 1);
    cr_expect_eq(recv(echoes[2].peer, got, sizeof got, 0), sizeof sent);
    cr_expect_arr_eq(got, sent, sizeof sent);
}

static void
pause_all(struct echo *first)
{
    (void)first;
    on_rx = NULL;
    for (unsigned i = 0; i < STREAMS; i++) {
        echoes[i].room = 0;
    }
}

Test(stream_batch, input_that_an_owner_no_longer_accepts_is_kept)
{
    start();
    on_rx = pause_all;
    ask(5);
    turn();
    cr_assert_eq(count_answered(), 1);
    for (unsigned i = 10; i < 20; i++) { /* overwrites the memory of the batch */
        echoes[i].room = ROOM;
        cr_assert_eq(send(echoes[i].peer, "other", 5, 0), 5);
    }
    turn();
    stream_kill(&echoes[2].stream);
    for (unsigned i = 0; i < 5; i++) {
        if (i != 2) {
            echoes[i].room = 1; /* in pieces */
            stream_push(&echoes[i].stream);
        }
    }
    turn();
    cr_expect_eq(count_answered(), 3);
}

static void
kill_others_in_third_turn(struct echo *e)
{
    static int turns;

    for (unsigned i = ++turns == 3 ? 0 : 6; i < 6; i++) {
        if (&echoes[i] != e) {
            stream_kill(&echoes[i].stream);
        }
    }
}

Test(stream_batch, streams_that_close_before_their_turn_or_send_are_skipped)
{
    start();
    on_rx = kill_others_in_third_turn;
    ask(6);
    turn();
    cr_expect_eq(count_answered(), 1);
    cr_expect_eq(operations[URING_SEND], 1);
}

Test(stream_batch, full_socket_keeps_its_output_and_delays_no_other)
{
    size_t filled = 0;
    char byte;

    start();
    while (send(echoes[1].stream.io.fd, "x", 1, 0) == 1) {
        filled++;
    }
    ask(3);
    turn();
    cr_expect(is_answered(0) && is_answered(2));
    while (filled-- > 0) {
        cr_assert_eq(recv(echoes[1].peer, &byte, 1, 0), 1);
    }
    turn();
    cr_expect(is_answered(1));
}

Test(stream_batch, end_of_input_and_errors_close_only_their_streams)
{
    start();
    ask(2);
    cr_assert_eq(shutdown(echoes[1].peer, SHUT_RD), 0);
    cr_assert_eq(shutdown(echoes[2].peer, SHUT_WR), 0);
    cr_assert_eq(send(echoes[3].stream.io.fd, "x", 1, 0), 1);
    cr_assert_eq(close(echoes[3].peer), 0); /* with unread input: a reset */
    turn();
    cr_expect(is_answered(0) && !echoes[0].is_closed);
    cr_expect(echoes[1].why == STREAM_RESET && echoes[1].stream.error == EPIPE);
    cr_expect(echoes[2].is_closed && echoes[2].why == STREAM_DONE);
    cr_expect(echoes[3].why == STREAM_RESET && echoes[3].stream.error == ECONNRESET);
}

Test(stream_batch, collected_pushes_are_sent_by_the_flush)
{
    start();
    (void)stream_batch_collect(&loop, true);
    for (unsigned i = 0; i < STREAMS; i++) {
        memcpy(echoes[i].out, &i, sizeof i);
        echoes[i].out_len = sizeof i;
        stream_push(&echoes[i].stream);
        stream_push(&echoes[i].stream);
    }
    (void)stream_batch_collect(&loop, false);
    cr_expect_eq(count_answered(), STREAMS - URING_OPS_MAX, "those that the batch has no room for");
    stream_batch_flush(&loop);
    cr_expect_eq(count_answered(), URING_OPS_MAX);
}

/* -- with TLS ---------------------------------------------------------------------------------- */

#define BUFFER_MIN 16384 /* bytes of OpenSSL's buffer for a record */

static unsigned buffers_made;

/* Replaces the function that libssl calls.  It is too late for CRYPTO_set_mem_functions(). */
void *
CRYPTO_malloc(size_t n, const char *file, int line)
{
    (void)file;
    (void)line;
    buffers_made += n >= BUFFER_MIN;
    return malloc(n);
}

static bool
key_find(void *arg, uint64_t id, const char *tenant, unsigned char key[TLS_KEY])
{
    (void)arg;
    (void)tenant;
    memset(key, 'k', TLS_KEY);
    return id == 1;
}

static bool
key_first(void *arg, uint64_t *ret_id, unsigned char key[TLS_KEY])
{
    *ret_id = 1;
    return key_find(arg, 1, "", key);
}

static struct tls *
tls_start(int fd, bool serves)
{
    struct tls_config config = { .serves = serves,
                                 .fast_groups = true,
                                 .keys = { key_find, key_first, NULL } };
    struct tls_context *context = NULL;
    struct tls *t;

    cr_assert_eq(tls_context_new(&config, &context, NULL), ERR_OK);
    t = tls_new(context, fd);
    tls_context_free(context);
    return t;
}

static void
echo_encrypt(struct echo *e)
{
    e->stream.tls = tls_start(e->stream.io.fd, true);
    e->far = (struct channel){ e->peer, tls_start(e->peer, false) };
    for (int i = 0; tls_handshake(e->far.tls) != 1 || stream_is_shaking(&e->stream); i++) {
        cr_assert_lt(i, 10);
        turn();
    }
}

static void
start_encrypted(unsigned count)
{
    start();
    for (unsigned i = 0; i < count; i++) {
        echo_encrypt(&echoes[i]);
    }
    memset(runs, 0, sizeof runs);
    memset(operations, 0, sizeof operations);
}

static void
say(struct echo *e, const char *text)
{
    cr_assert_eq(channel_send_all(&e->far, slice_of(text, strlen(text))), 0);
}

static bool
hears(struct echo *e, const char *text)
{
    static char got[ROOM];
    ssize_t n = channel_recv(&e->far, got, sizeof got);

    return n > 0 && slice_is(slice_of(got, (size_t)n), text);
}

/* Returns the number of buffers that the stream allocates for one echo. */
static unsigned
echo_buffers(struct echo *e)
{
    unsigned made;

    say(e, "echo");
    buffers_made = 0;
    turn();
    made = buffers_made;
    cr_assert(hears(e, "echo"));
    return made;
}

Test(stream_batch, encrypted_streams_share_one_read_and_one_send)
{
    start_encrypted(2);
    say(&echoes[0], "one record, ");
    say(&echoes[0], "and another");
    say(&echoes[1], "second stream");
    turn();
    cr_expect(hears(&echoes[0], "one record, and another") && hears(&echoes[1], "second stream"));
    cr_expect(runs[URING_RECEIVE] == 1 && operations[URING_RECEIVE] == 2);
    cr_expect(runs[URING_SEND] == 1 && operations[URING_SEND] == 2);
    cr_expect_eq(previewed, 0);
}

Test(stream_batch, records_beyond_the_owners_room_arrive_in_order)
{
    start_encrypted(2);
    echoes[0].room = 3;
    say(&echoes[0], "first, ");
    say(&echoes[0], "second");
    say(&echoes[1], "other");
    turn();
    cr_expect(hears(&echoes[0], "first, second") && hears(&echoes[1], "other"));
}

Test(stream_batch, records_that_a_full_socket_refuses_are_sent_later)
{
    static char junk[4096];
    size_t filled = 0;
    ssize_t n;

    start_encrypted(2);
    while ((n = send(echoes[0].stream.io.fd, junk, sizeof junk, 0)) > 0) {
        filled += (size_t)n;
    }
    say(&echoes[0], "waits");
    say(&echoes[1], "passes");
    turn();
    cr_expect(hears(&echoes[1], "passes") && operations[URING_SEND] == 2);
    while (filled > 0) {
        filled -=
            (size_t)recv(echoes[0].peer, junk, filled < sizeof junk ? filled : sizeof junk, 0);
    }
    turn();
    cr_expect(hears(&echoes[0], "waits"));
}

Test(stream_batch, records_that_have_all_arrived_are_read_in_one_turn)
{
    static char text[ROOM - 100];

    start_encrypted(1);
    say(&echoes[0], memset(text, 'x', sizeof text - 1));
    turn();
    cr_expect(echoes[0].reads == 1 && hears(&echoes[0], text));
}

Test(stream_batch, busy_stream_keeps_its_buffers_until_it_is_idle_and_another_needs_its_place)
{
    struct echo *first = &echoes[0], *rival = &echoes[1];

    start_encrypted(1);
    while ((rival->stream.io.fd - first->stream.io.fd) % LOOP_KEEPERS != 0) {
        cr_assert_lt(++rival, echoes + STREAMS);
    }
    echo_encrypt(rival);
    (void)echo_buffers(first);
    now += USEC_PER_SEC - 1;
    cr_expect_geq(echo_buffers(rival), 2);
    cr_expect_geq(echo_buffers(rival), 2);
    cr_expect_eq(echo_buffers(first), 0);
    now += USEC_PER_SEC;
    (void)echo_buffers(rival);
    cr_expect_eq(echo_buffers(rival), 0);
    cr_expect_geq(echo_buffers(first), 2, "it has freed both");
    stream_kill(&rival->stream);
    (void)echo_buffers(first);
    cr_expect_eq(echo_buffers(first), 0, "a closed stream leaves its place at once");
}
