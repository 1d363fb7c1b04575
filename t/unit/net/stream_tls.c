/* Tests two streams connected by TLS. Their owners see nothing of a handshake unless it fails. */
#include "net/loop.h"
#include "net/stream.h"

#include <criterion/criterion.h>
#include <criterion/new/assert.h>
#include <errno.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

/* Says its words, listens, and is over when told. */
struct talker {
    struct stream stream;
    const char *words;
    size_t said;
    char heard[64];
    size_t len;
    int turns;
    bool over, is_closed;
    enum stream_end why;
    char fault[TLS_ERROR_TEXT];
};

static struct iovec
talker_rx_space(void *arg)
{
    struct talker *t = arg;

    return (struct iovec){ t->heard + t->len, sizeof t->heard - t->len };
}

static void
talker_rx(void *arg, size_t n, usec_t now)
{
    (void)now;
    ((struct talker *)arg)->len += n;
}

static void
talker_rx_end(void *arg)
{
    ((struct talker *)arg)->over = true;
}

static int
talker_tx(void *arg, struct iovec *iov, int max)
{
    const struct talker *t = arg;
    size_t left = strlen(t->words) - t->said;

    cr_assert(lt(int, 0, max));
    iov[0] = (struct iovec){ (void *)(uintptr_t)(t->words + t->said), left };
    return left > 0;
}

static void
talker_tx_done(void *arg, size_t n)
{
    ((struct talker *)arg)->said += n;
}

static bool
talker_no(void *arg)
{
    (void)arg;
    return false;
}

static void
talker_resume(void *arg, usec_t now)
{
    (void)arg;
    (void)now;
}

static bool
talker_park(void *arg)
{
    ((struct talker *)arg)->turns++;
    return true;
}

static bool
talker_is_over(void *arg)
{
    return ((const struct talker *)arg)->over;
}

static void
talker_closed(void *arg, enum stream_end why)
{
    struct talker *t = arg;

    t->is_closed = true;
    t->why = why;
    if (t->stream.error == EPROTO) {
        tls_error(t->stream.tls, t->fault);
    }
}

static const struct stream_ops talker_ops = {
    .rx_space = talker_rx_space,
    .wants_more = talker_no,
    .rx = talker_rx,
    .rx_end = talker_rx_end,
    .tx = talker_tx,
    .tx_done = talker_tx_done,
    .has_work = talker_no,
    .resume = talker_resume,
    .park = talker_park,
    .is_over = talker_is_over,
    .closed = talker_closed,
};

/* The one key of each side is made of one letter. */
static bool
key_find(void *arg, uint64_t id, const char *tenant, unsigned char key[TLS_KEY])
{
    (void)tenant;
    memset(key, *(const char *)arg, TLS_KEY);
    return id == 1;
}

static bool
key_first(void *arg, uint64_t *ret_id, unsigned char key[TLS_KEY])
{
    *ret_id = 1;
    return key_find(arg, 1, "", key);
}

static struct loop loop;
static struct talker caller, called;

static void
talker_start(struct talker *t, int fd, const char *words, bool serves, char *letter)
{
    struct tls_config config = { .serves = serves, .keys = { key_find, key_first, letter } };
    struct channel c = channel_of(fd);
    struct tls_context *context = NULL;

    cr_assert(eq(int, tls_context_new(&config, &context, NULL), ERR_OK));
    c.tls = tls_new(context, fd);
    tls_context_free(context);
    *t = (struct talker){ .words = words };
    stream_start(&t->stream, &loop, c, &talker_ops, t);
}

/* Turns of the loop, none of which waits. */
static void
turns(int count)
{
    while (count-- > 0) {
        loop_wake(&loop);
        ev_run(loop.ev, EVRUN_NOWAIT);
        while (loop.jobs.next != &loop.jobs) {
            struct loop_job *job = loop.jobs.next;

            loop_cancel(job);
            job->run(job);
        }
    }
}

static void
start(void)
{
    cr_assert(eq(int, loop_init(&loop), ERR_OK));
}

static void
end(void)
{
    struct talker *all[] = { &caller, &called };

    for (int i = 0; i < 2; i++) {
        if (all[i]->words != NULL && !all[i]->is_closed) {
            stream_kill(&all[i]->stream);
        }
    }
    loop_fini(&loop);
}

TestSuite(stream_tls, .init = start, .fini = end, .timeout = 120);

static void
meet(char *letter, char *other)
{
    int fd[2];

    cr_assert(zero(int, socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0, fd)));
    talker_start(&caller, fd[0], "it is me", false, letter);
    talker_start(&called, fd[1], "who is it?", true, other);
}

Test(stream_tls, either_side_may_send_first)
{
    char key = 'k';

    meet(&key, &key);
    turns(20);
    cr_expect(eq(sz, called.len, 8));
    cr_expect(eq(int, memcmp(called.heard, "it is me", 8), 0));
    cr_expect(eq(sz, caller.len, 10));
    cr_expect(eq(int, memcmp(caller.heard, "who is it?", 10), 0));
    caller.over = true;
    stream_push(&caller.stream);
    turns(3);
    cr_expect(called.is_closed && called.why == STREAM_DONE);
}

/* A stream with pending output must not busy-loop while it waits for the peer's handshake. */
Test(stream_tls, pending_handshake_does_not_busy_loop)
{
    char key = 'k';
    int fd[2];

    cr_assert(zero(int, socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0, fd)));
    talker_start(&called, fd[0], "who is it?", true, &key);
    turns(50);
    cr_expect(zero(int, called.turns), "a silent peer causes no loop iterations");
    stream_push(&called.stream);
    turns(50);
    cr_expect(le(int, called.turns, 1));
    cr_expect(zero(sz, called.said));
    stream_drain(&called.stream);
    cr_expect(called.is_closed && called.why == STREAM_DONE);
    (void)close(fd[1]);
}

Test(stream_tls, failure_reason_is_reported)
{
    char key = 'k', wrong = 'x';

    meet(&wrong, &key);
    turns(20);
    cr_expect(called.is_closed && called.why == STREAM_RESET);
    cr_expect(eq(int, called.stream.error, EPROTO));
    cr_expect(ne(str, called.fault, (char *)""));
    cr_expect(caller.is_closed);
    cr_expect(zero(sz, caller.len + called.len));
}
