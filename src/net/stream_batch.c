#include "net/stream_batch.h"
#include "net/stream_impl.h"
#include "net/uring.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#define READERS_MAX URING_OPS_MAX
#define SENDERS_MAX URING_OPS_MAX
#define SPANS       8                         /* of one send; the stream sends the rest */
#define SEND_BYTES  (2 * STREAM_BATCH_BYTES)  /* likewise */
#define ROOM_STRIDE (STREAM_BATCH_BYTES + 64) /* short reads then use different cache sets */
#define HOLD_USEC   100 /* output waits about so long for the turns of other streams */

/* Bytes that were read for a stream, and that its owner has not taken yet. */
struct input {
    struct input *next;
    struct stream *stream;
    struct slice rest;
    bool may_continue; /* the read has filled its room */
};

struct stream_batch {
    struct loop *loop;
    struct uring *ring;
    struct ev_check last; /* never started; fed, so that it runs after all other watchers */
    /* An entry is NULL once its stream has left. */
    struct stream *readers[READERS_MAX], *senders[SENDERS_MAX];
    unsigned reader_count, sender_count;
    bool collects;
    struct input current; /* of the stream that has its turn; the head of the list of leftovers */
    struct uring_op reads[READERS_MAX], sends[SENDERS_MAX];
    struct iovec read_spans[READERS_MAX], send_spans[SENDERS_MAX][SPANS];
    char *room;    /* for the reads */
    char *records; /* for the sends with TLS: up to SEND_BYTES each, without gaps */
};

/* -- sending ----------------------------------------------------------------------------------- */

static void
sender_remove(struct stream_batch *b, struct stream *s)
{
    if (s->sender != 0) {
        b->senders[s->sender - 1] = NULL;
        s->sender = 0;
    }
}

/* True if neither a handshake nor a full socket is in the way. */
static bool
stream_is_plain(const struct stream *s)
{
    return (s->io.events & EV_WRITE) == 0 && !s->spilling && !s->draining && !stream_is_shaking(s);
}

bool
stream_batch_add_sender(struct stream_batch *b, struct stream *s)
{
    if (!b->collects || !stream_is_plain(s) || s->ops->may_batch_tx == NULL ||
        !s->ops->may_batch_tx(s->arg)) {
        sender_remove(b, s);
        return false;
    }
    if (s->sender == 0 && b->sender_count < SENDERS_MAX) {
        b->senders[b->sender_count++] = s;
        s->sender = (uint8_t)b->sender_count;
    }
    return s->sender != 0;
}

/* Encrypts the spans at *room, advances that, and tells the owner. The first span then has the
 * records, or is empty. Returns 0 or -errno. */
static ssize_t
sender_seal(const struct stream *s, struct iovec *spans, int count, char **room)
{
    struct iovec records = { .iov_base = *room, .iov_len = SEND_BYTES };
    ssize_t taken;

    (void)stream_trim_spans(spans, &count, STREAM_BATCH_BYTES);
    taken = tls_seal(s->tls, spans, count, &records);
    spans[0] = records;
    *room += records.iov_len;
    if (taken > 0) {
        s->ops->tx_done(s->arg, (size_t)taken);
    }
    return taken < 0 ? -errno : 0;
}

/* Sends, and tells the owners. Sets a result for each sender. No stream closes meanwhile, because
 * that could change the output of others. */
static void
senders_send(struct stream_batch *b, ssize_t results[SENDERS_MAX])
{
    unsigned sender_of[SENDERS_MAX], count = 0;
    char *room = b->records;

    for (unsigned i = 0; i < b->sender_count; i++) {
        const struct stream *s = b->senders[i];
        struct iovec *spans = b->send_spans[count];
        int span_count = s != NULL ? s->ops->tx(s->arg, spans, SPANS) : 0;

        results[i] = 0;
        if (span_count > 0 && s->tls != NULL) {
            results[i] = sender_seal(s, spans, span_count, &room);
            span_count = spans[0].iov_len > 0;
        }
        if (span_count > 0) {
            (void)stream_trim_spans(spans, &span_count, SEND_BYTES);
            b->sends[count].fd = s->io.fd;
            b->sends[count].message.msg_iov = spans;
            b->sends[count].message.msg_iovlen = (size_t)span_count;
            sender_of[count++] = i;
        }
    }
    uring_run(b->ring, URING_SEND, b->sends, count);
    for (unsigned i = 0; i < count; i++) {
        const struct stream *s = b->senders[sender_of[i]];
        size_t sent = b->sends[i].result > 0 ? (size_t)b->sends[i].result : 0;

        results[sender_of[i]] = b->sends[i].result;
        if (s->tls == NULL && sent > 0) {
            s->ops->tx_done(s->arg, sent);
        } else if (s->tls != NULL && !tls_seal_end(s->tls, b->send_spans[i][0], sent)) {
            results[sender_of[i]] = -ENOMEM;
        }
    }
}

static void
senders_flush(struct stream_batch *b)
{
    ssize_t results[SENDERS_MAX];
    unsigned count = b->sender_count;
    bool collects = b->collects;

    b->collects = false;
    senders_send(b, results);
    for (unsigned i = 0; i < count; i++) {
        struct stream *s = b->senders[i];

        if (s != NULL) {
            sender_remove(b, s);
            stream_turn_sent(s, results[i]);
        }
    }
    b->sender_count = 0;
    b->collects = collects;
}

void
stream_batch_flush(struct loop *loop)
{
    if (loop->batch != NULL && loop->batch->sender_count > 0) {
        senders_flush(loop->batch);
    }
}

bool
stream_batch_collect(struct loop *loop, bool collects)
{
    bool before = loop->batch != NULL && loop->batch->collects;

    if (loop->batch != NULL) {
        loop->batch->collects = collects;
    }
    return before;
}

/* -- input that was read ahead ----------------------------------------------------------------- */

static struct input *
input_find(struct stream_batch *b, const struct stream *s)
{
    struct input *in = &b->current;

    while (in->stream != s) {
        in = in->next;
        assert(in != NULL);
    }
    return in;
}

static void
input_drop(struct stream_batch *b, struct input *in)
{
    struct input *before = &b->current;

    in->stream->has_input = false;
    in->stream = NULL;
    if (in != &b->current) {
        while (before->next != in) {
            before = before->next;
        }
        before->next = in->next;
        free(in);
    }
}

/* Moves the rest of the current input to the heap. Closes its stream if out of memory. */
static void
input_keep(struct stream_batch *b)
{
    struct input *in = malloc(sizeof *in + b->current.rest.len);

    if (in == NULL) {
        stream_fail(b->current.stream, ENOMEM);
        return;
    }
    *in = b->current;
    in->rest.ptr = memcpy(in + 1, in->rest.ptr, in->rest.len);
    b->current.next = in;
    b->current.stream = NULL;
}

static ssize_t
input_decrypt(struct stream_batch *b, struct input *in, struct iovec space)
{
    ssize_t n = tls_recv_from(in->stream->tls, &in->rest, space.iov_base, space.iov_len);
    int error = errno;

    if (in->rest.len == 0 || n == 0) {
        input_drop(b, in);
    }
    errno = error;
    return n;
}

ssize_t
stream_batch_take(struct stream_batch *b, struct stream *s, struct iovec space)
{
    struct input *in = input_find(b, s);
    size_t n = in->rest.len < space.iov_len ? in->rest.len : space.iov_len;
    ssize_t more = 0;

    if (s->tls != NULL) {
        return input_decrypt(b, in, space);
    }
    memcpy(space.iov_base, in->rest.ptr, n);
    in->rest = slice_from(in->rest, n);
    if (in->rest.len == 0) {
        if (in->may_continue && n < space.iov_len) {
            /* After an error here, the next read finds the end of the input. */
            more = recv(s->io.fd, (char *)space.iov_base + n, space.iov_len - n, 0);
        }
        input_drop(b, in);
    }
    return (ssize_t)n + (more > 0 ? more : 0);
}

/* -- reading ----------------------------------------------------------------------------------- */

/* Reads for the readers that want it. Sets their results, and -EAGAIN for the others. */
static void
readers_read(struct stream_batch *b, struct iovec *spans[READERS_MAX], ssize_t results[READERS_MAX])
{
    unsigned reader_of[READERS_MAX], count = 0;

    for (unsigned i = 0; i < b->reader_count; i++) {
        const struct stream *s = b->readers[i];

        results[i] = -EAGAIN;
        spans[i] = &b->read_spans[count];
        if (s != NULL && stream_is_plain(s) && !s->eof && !s->has_input && s->job.prev == NULL &&
            s->ops->may_batch_rx(s->arg)) {
            b->reads[count].fd = s->io.fd;
            reader_of[count++] = i;
        }
    }
    if (count > 1) {
        uring_run(b->ring, URING_RECEIVE, b->reads, count);
        for (unsigned i = 0; i < count; i++) {
            results[reader_of[i]] = b->reads[i].result;
        }
    }
}

/* Gives a reader its turn. Without input it reads by itself, and so finds the end of the input. */
static void
reader_turn(struct stream_batch *b, struct stream *s, const struct iovec *span, ssize_t result)
{
    if (result < 0 && result != -EAGAIN && result != -EINTR) {
        stream_fail(s, (int)-result);
        return;
    }
    if (result > 0) {
        s->has_input = true;
        b->current.stream = s;
        b->current.rest = slice_of(span->iov_base, (size_t)result);
        b->current.may_continue = (size_t)result == span->iov_len;
    }
    if (s->job.prev == NULL) { /* else it has yielded, and runs after the others */
        stream_turn(s, EV_READ);
    }
    if (b->current.stream != NULL) {
        input_keep(b);
    }
}

/* Lets the owners prefetch in two steps, so that their cache misses overlap. */
static void
readers_prefetch(struct stream_batch *b, struct iovec *const *spans, const ssize_t *results)
{
    const struct stream *last = NULL;

    for (unsigned i = 0; i < b->reader_count; i++) {
        const struct stream *s = b->readers[i];

        if (results[i] > 0 && s->tls == NULL && s->ops->preview != NULL &&
            s->ops->preview(s->arg, slice_of(spans[i]->iov_base, (size_t)results[i]))) {
            last = s;
        }
    }
    if (last != NULL) {
        last->ops->prefetch(last->arg);
    }
}

static void
readers_serve(struct stream_batch *b)
{
    struct iovec *spans[READERS_MAX];
    ssize_t results[READERS_MAX];
    unsigned count = b->reader_count;
    usec_t since;

    readers_read(b, spans, results);
    readers_prefetch(b, spans, results);
    since = clock_now();
    b->collects = true;
    for (unsigned i = 0; i < count; i++) {
        struct stream *s = b->readers[i];

        if (s != NULL) {
            s->reader = 0;
            reader_turn(b, s, spans[i], results[i]);
        }
        if (b->sender_count == SENDERS_MAX || clock_now() - since >= HOLD_USEC) {
            senders_flush(b);
            since = clock_now();
        }
    }
    b->reader_count = 0;
    b->collects = false;
    stream_batch_flush(b->loop);
}

static void
batch_on_last(struct ev_loop *ev, struct ev_check *w, int events)
{
    struct stream_batch *b = w->data;

    (void)ev;
    (void)events;
    if (b->reader_count > 0) {
        readers_serve(b);
    }
}

bool
stream_batch_add_reader(struct stream_batch *b, struct stream *s)
{
    if (s->ops->may_batch_rx == NULL) {
        return false;
    }
    if (b->reader_count == 0) {
        if (ev_pending_count(b->loop->ev) == 0) {
            return false;
        }
        ev_feed_event(b->loop->ev, &b->last, EV_CUSTOM);
    }
    assert(s->reader == 0);
    b->readers[b->reader_count++] = s;
    s->reader = (uint8_t)b->reader_count;
    if (b->reader_count == READERS_MAX) {
        readers_serve(b);
    }
    return true;
}

/* -- the batch --------------------------------------------------------------------------------- */

void
stream_batch_remove(struct stream_batch *b, struct stream *s)
{
    sender_remove(b, s);
    if (s->reader != 0) {
        b->readers[s->reader - 1] = NULL;
        s->reader = 0;
    }
    if (s->has_input) {
        input_drop(b, input_find(b, s));
    }
}

err_t
stream_batch_start(struct loop *loop, struct uring *ring)
{
    struct stream_batch *b = calloc(1, sizeof *b);
    size_t read_bytes = (size_t)READERS_MAX * ROOM_STRIDE;
    char *room = malloc(read_bytes + (size_t)SENDERS_MAX * SEND_BYTES); /* used on demand */

    assert(loop->batch == NULL);
    if (b == NULL || room == NULL) {
        free(b);
        free(room);
        return ERR_NOMEM;
    }
    b->loop = loop;
    b->ring = ring;
    b->room = room;
    b->records = room + read_bytes;
    for (size_t i = 0; i < READERS_MAX; i++) {
        b->read_spans[i].iov_base = room + i * ROOM_STRIDE;
        b->read_spans[i].iov_len = STREAM_BATCH_BYTES;
        b->reads[i].message.msg_iov = &b->read_spans[i];
        b->reads[i].message.msg_iovlen = 1;
    }
    ev_check_init(&b->last, batch_on_last);
    ev_set_priority(&b->last, EV_MINPRI);
    b->last.data = b;
    loop->batch = b;
    return ERR_OK;
}

void
stream_batch_stop(struct loop *loop)
{
    struct stream_batch *b = loop->batch;

    if (b != NULL) {
        assert(b->current.next == NULL);
        ev_check_stop(loop->ev, &b->last);
        free(b->room);
        free(b);
        loop->batch = NULL;
    }
}
