#include "node/forward/forward_pull.h"
#include "node/forward/forward.h"
#include "node/forward/near_track.h"
#include "node/peer/frame_iter.h"
#include "node/peer/peers.h"
#include "proto/peer_control.h"

/* Begins the note of a reserved reply. The text and the encoded command follow. */
struct pull_note {
    size_t text, tail, command; /* bytes */
    size_t value;               /* bytes of the value at most; SIZE_MAX: unknown */
};

/* Sends a PULL for the i-th reply to frame id. A link that is down has no held values any more. */
static void
pull_send(struct link *l, uint64_t id, unsigned i, struct peer_pull pull)
{
    pull.frame = id;
    pull.index = (uint16_t)i;
    struct peer_frame f = peer_control_write_pull(&pull);

    if (l->state == LINK_UP && !link_send_frame(l, &f, "")) {
        l->is_bad = true; /* otherwise the value would stay pinned */
    }
}

void
forward_pull_drop_late(struct link *l, const struct peer_frame *f, struct slice body)
{
    struct peer_entry e;
    struct slice bytes;

    for (unsigned i = 0; i < f->count && peer_read_entry(&body, &e, &bytes) == PEER_OK; i++) {
        if (e.kind == PEER_ANSWER_HELD) {
            pull_send(l, f->id, f->first + i, (struct peer_pull){ .kind = PEER_PULL_DROP });
        }
    }
}

/* Returns false if out of memory. */
static bool
note_add(struct request *r, unsigned i, const struct peer_entry *e, struct slice text)
{
    struct client *d = r->deferred.client;
    struct frame_iter_walk k;

    frame_iter_find(&k, r, i);
    struct pull_note head = {
        .text = text.len,
        .tail = e->tail,
        .command = k.entry.len,
        .value = e->kib > 0 && e->kib < UINT16_MAX ? (size_t)e->kib << 10 : SIZE_MAX,
    };
    struct replyq_block *note = replyq_add_note(&d->out, &d->worker->replyq, r->slot[i],
                                                sizeof head + head.text + head.command);
    if (note) {
        memcpy(note->bytes, &head, sizeof head);
        memcpy(note->bytes + sizeof head, text.ptr, head.text);
        memcpy(note->bytes + sizeof head + head.text, k.entry.ptr, head.command);
    }
    return note != NULL;
}

bool
forward_pull_begin(struct request *r, unsigned i, const struct peer_entry *e, struct slice text)
{
    struct client *d = r->deferred.client;

    if (d && !note_add(r, i, e, text)) {
        d->lost = true;
    }
    if (e->kind != PEER_ANSWER_HELD) {
        return false;
    }
    r->held |= UINT64_C(1) << i;
    if (!d) {
        pull_send(r->link, r->id, i, (struct peer_pull){ .kind = PEER_PULL_DROP });
        r->slot[i] = NULL;
        return true;
    }
    d->held++;
    forward_record_latency(r, i); /* the rest depends on the client */
    return false;
}

void
forward_pull_share(const struct request *r, unsigned i, struct request *j)
{
    pull_send(r->link, r->id, i, (struct peer_pull){ .kind = PEER_PULL_SHARE, .to_frame = j->id });
    j->kind = REQUEST_COMMANDS;
    j->position = r->position;
    j->deadline = r->deadline;
    link_adopt(r->link, j);
}

/* Ends the i-th reply's part of the credit, if it has one. The credit ends with its last part. */
static void
credit_end(struct request *r, unsigned i)
{
    if ((r->pulled >> i & 1) != 0) {
        r->pulled &= ~(UINT64_C(1) << i);
        r->deferred.client->credit = r->pulled != 0 ? r->deferred.client->credit : 0;
    }
}

/* Queues the text of the i-th reply, if that is still to be done. */
static void
note_deliver(struct request *r, unsigned i)
{
    struct client *d = r->deferred.client;
    struct replyq_block *note = replyq_take_note(r->slot[i]);
    struct pull_note head;

    if (note) {
        memcpy(&head, note->bytes, sizeof head);
        forward_fill_around(r, i, slice_of(note->bytes + sizeof head, head.text), head.tail);
        d->lost = !replyq_detach(&d->out, &d->worker->replyq) || d->lost;
        replyq_free_note(&d->out, &d->worker->replyq, note);
    }
}

void
forward_pull_received(struct request *r, unsigned i, size_t n, bool last)
{
    struct client *d = r->deferred.client;

    note_deliver(r, i);
    if ((r->held >> i & 1) == 0) {
        return;
    }
    if (last || n >= d->credit) {
        credit_end(r, i);
    } else if ((r->pulled >> i & 1) != 0) { /* a primary that stops sends its values unasked */
        d->credit -= (uint32_t)n;
    }
    if (last) {
        r->held &= ~(UINT64_C(1) << i);
        d->held--;
    }
}

void
forward_pull_rewind(struct request *r, bool for_retry)
{
    struct client *d = r->deferred.client;

    for (uint64_t rest = d ? r->begun & ~r->held : 0; rest != 0; rest &= rest - 1) {
        unsigned i = (unsigned)__builtin_ctzll(rest);

        if (r->slot[i] &&
            (!replyq_find_note(r->slot[i]) || (for_retry && replyq_is_overtaken(r->slot[i])))) {
            continue; /* a part of its value is queued, or a retry could see a later write */
        }
        replyq_free_note(&d->out, &d->worker->replyq,
                         r->slot[i] ? replyq_take_note(r->slot[i]) : NULL);
        r->begun &= ~(UINT64_C(1) << i);
    }
}

void
forward_pull_settle(struct request *r)
{
    unsigned held = 0;

    for (unsigned i = 0; i < r->count; i++) {
        held += (r->held >> i & 1) != 0 && r->slot[i];
    }
    if (!r->is_paused && r->pulled == 0 && held == r->missing) {
        near_track_end(r);
        link_pause(r->link, r);
    }
}

void
forward_pull_fail(struct request *r, unsigned i, enum reply_code why)
{
    struct client *d = r->deferred.client;
    struct replyq_block *note = replyq_take_note(r->slot[i]);

    if (note && why != RPL_NOTHING) {
        struct pull_note head;
        struct frame_iter_walk k;

        memcpy(&head, note->bytes, sizeof head);
        k.rest = slice_of(note->bytes + sizeof head + head.text, head.command);
        frame_iter_next(&k);
        forward_fail_reply(d, r->slot[i], &k.c, why);
    } else {
        replyq_fill(&d->out, r->slot[i], NULL, 0);
        d->lost = d->lost || why != RPL_NOTHING;
    }
    replyq_free_note(&d->out, &d->worker->replyq, note);
    pull_send(r->link, r->id, i, (struct peer_pull){ .kind = PEER_PULL_DROP });
    credit_end(r, i);
    r->slot[i] = NULL; /* its bit stays set: chunks may be on their way */
    d->held--;
}

void
forward_pull_fail_all(struct request *r, enum reply_code why)
{
    for (unsigned i = 0; i < r->count; i++) {
        if ((r->held >> i & 1) != 0 && r->slot[i]) {
            forward_pull_fail(r, i, why);
            r->missing--;
        }
    }
}

/* Returns an upper bound of the i-th value's size. SIZE_MAX: unknown, or the value has begun. */
static size_t
value_bytes(const struct request *r, unsigned i)
{
    const struct replyq_block *note = replyq_find_note(r->slot[i]);
    struct pull_note head = { .value = SIZE_MAX };

    if (note) {
        memcpy(&head, note->bytes, sizeof head);
    }
    return head.value;
}

static void
pull_bytes(struct request *r, unsigned i, size_t bytes)
{
    r->deferred.client->credit += (uint32_t)bytes;
    r->pulled |= UINT64_C(1) << i;
    pull_send(r->link, r->id, i, (struct peer_pull){ .bytes = bytes });
}

/* Asks for as much of the i-th value as the client may queue, and for later values that fit. These
 * leave half of the room to the values of other nodes, which may be due before them. */
static void
pull_piece(struct request *r, unsigned i)
{
    struct client *d = r->deferred.client;
    struct worker *w = d->worker;
    size_t room = w->owes_max > d->out.bytes ? w->owes_max - d->out.bytes : 0;

    room = room > WORKER_OWES_MIN ? room : WORKER_OWES_MIN;
    room = d->is_datagram ? UINT32_MAX / 2 : room; /* it sends only whole replies */
    r->renewals = 0;
    link_renew(r->link, r, w->now + SETTINGS_LIVE(w->node->settings->cluster.peer_timeout));
    pull_bytes(r, i, value_bytes(r, i) < room ? value_bytes(r, i) : room);
    while (++i < r->count && d->credit < room / 2) {
        if ((r->held >> i & 1) == 0 || !r->slot[i]) {
            continue;
        }
        if (value_bytes(r, i) > room / 2 - d->credit) {
            break;
        }
        pull_bytes(r, i, value_bytes(r, i));
    }
}

void
forward_pull_next(struct client *d)
{
    const struct replyq_segment *next;
    size_t ready, limit = d->worker->owes_max;

    if (d->credit > 0) {
        return;
    }
    next = replyq_find_reserved(&d->out, &ready);
    if (ready > (limit > WORKER_OWES_MIN ? limit / 2 : 0) && !d->is_datagram) {
        return;
    }
    for (struct deferred *at = d->deferred; at; at = at->next) {
        struct request *r = at->reason == DEFERRED_FORWARD ? (struct request *)at : NULL;

        for (uint64_t held = r ? r->held : 0; held != 0; held &= held - 1) {
            unsigned i = (unsigned)__builtin_ctzll(held);

            if (r->slot[i] == next) {
                pull_piece(r, i);
                return;
            }
        }
    }
}
