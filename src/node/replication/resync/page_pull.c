#include "node/replication/resync/page_pull.h"
#include "cluster/view.h"
#include "cluster/view_quorum.h"
#include "node/flash/flash_admit.h"
#include "node/peer/peers.h"
#include "node/wal/wal_buffer.h"
#include "store/store_admin.h"

#include <assert.h>

#define RETRY_MAX     (100 * USEC_PER_MSEC)
#define BEHIND_LOOK   USEC_PER_MSEC
#define COMPRESS_WAIT (25 * USEC_PER_MSEC) /* for each page at most: clients may keep it busy */
#define LOG_WAIT      USEC_PER_SEC         /* likewise */

/* True while this node cannot keep up with the pages that it has received. Records arrive plain,
 * so too many at once would evict those that came before. A full log buffer would stop all links
 * to this worker until the disk has caught up, and the other nodes would declare this one dead. */
static bool
node_is_behind(struct worker *w, usec_t waited)
{
    const struct wal_buffer *log = w->node->wal;

    return (waited < COMPRESS_WAIT && store_compress_is_behind(w->node->store)) ||
           (waited < LOG_WAIT && log != NULL && wal_buffer_is_behind(log, w->index)) ||
           (waited < FLASH_WRITER_GRACE && w->flash &&
            flash_admit_asks_for_room(w, FLASH_ADMIT_PIECE));
}

bool
page_pull_is_due(struct link *l, const struct page_pull *p, usec_t now)
{
    struct worker *w = l->peers->worker;
    usec_t next = p->next;

    if (next <= now && p->id == 0 && node_is_behind(w, now - p->asked)) {
        next = now + BEHIND_LOOK;
    }
    if (p->id == 0 && next > now) {
        peers_wake_by(l->peers, next);
    }
    return l->state == LINK_UP && p->id == 0 && now >= next;
}

void
page_pull_sent(struct page_pull *p, bool is_sent, uint64_t id, usec_t now)
{
    assert(p->id == 0 && id != 0); /* one request at a time */
    if (is_sent) {
        p->id = id;
        p->asked = now;
    } else {
        p->next = now + PAGE_PULL_RETRY;
    }
}

void
page_pull_ask(struct link *l, struct page_pull *p, uint64_t id, uint8_t flags, uint64_t since)
{
    const struct worker *w = l->peers->worker;
    const struct view *v = w->view;
    unsigned names = p->applier.wanted_count;
    struct peer_resync resync = {
        .goal = v->next_ring_id,
        .from = v->node[v->self].info.id,
        .cursor = p->cursor,
        .since = since,
    };
    struct peer_frame f = { .type = PEER_RESYNC,
                            .id = id,
                            .flags = flags,
                            .ring = v->ring_digest,
                            .count = (uint16_t)names,
                            .first = p->lane,
                            .body_len = PEER_RESYNC_HEAD + names * PEER_HASH };
    char body[PEER_RESYNC_HEAD + REPLICA_APPLY_WANTED_MAX * PEER_HASH];

    assert(names <= REPLICA_APPLY_WANTED_MAX);
    peer_write_resync(&resync, body);
    for (unsigned i = 0; i < names; i++) {
        peer_write_hash(p->applier.wanted[i], body + PEER_RESYNC_HEAD + (size_t)i * PEER_HASH);
    }
    p->by_name = names > 0;
    page_pull_sent(p,
                   (!w->node->wal || wal_buffer_has_room(w->node->wal, w->index)) &&
                       link_send_frame(l, &f, body),
                   id, w->now);
}

void
page_pull_postpone(struct page_pull *p, usec_t now)
{
    p->refused_at = p->refused_at != 0 ? p->refused_at : now;
    usec_t pause = PAGE_PULL_RETRY + (now - p->refused_at) / 4;

    p->id = 0;
    p->next = now + (pause < RETRY_MAX ? pause : RETRY_MAX);
}

void
page_pull_cancel(struct worker *w, struct page_pull *p)
{
    replica_apply_cancel(w, &p->applier);
    p->id = 0;
    p->is_page = p->is_last = false;
    p->bytes = 0;
}

usec_t
page_pull_charge(const struct worker *w, int64_t bytes, usec_t from)
{
    struct node *n = w->node;

    if (view_quorum_hurries(w->view)) {
        return from;
    }
    usec_t cost = bytes * USEC_PER_SEC / (int64_t)settings_resync_rate(n->settings);
    usec_t was = atomic_load(&n->pull_at), until;

    do {
        until = (was > from ? was : from) + cost;
    } while (!atomic_compare_exchange_weak(&n->pull_at, &was, until));
    return until;
}

usec_t
page_pull_pause(const struct link *l, const struct page_pull *p, size_t bytes, usec_t now)
{
    usec_t by_rate = page_pull_charge(l->peers->worker, (int64_t)bytes, p->asked);
    usec_t by_time = now + (now - p->asked);

    return by_rate > by_time ? by_rate : by_time;
}

/* Removes the first count hashes from the wanted list. */
static void
wanted_strike(struct replica_apply *in, uint64_t count)
{
    unsigned n = count < in->wanted_count ? (unsigned)count : in->wanted_count;

    in->wanted_count -= n;
    memmove(in->wanted, in->wanted + n, in->wanted_count * sizeof in->wanted[0]);
}

bool
page_pull_on_frame(struct link *l, struct page_pull *p, const struct peer_frame *f,
                   struct slice body)
{
    struct worker *w = l->peers->worker;
    bool unused = false;

    p->bytes += f->body_len;
    if (f->type == PEER_PART) {
        if (w->flash) {
            flash_admit_note_growth(w, body.len);
        }
        return replica_apply_part(w, &p->applier, f, body, &unused) != REPLICA_APPLY_BAD;
    }
    if (replica_apply_records(w, &p->applier, f, body, p->how, &unused) == REPLICA_APPLY_BAD) {
        return false;
    }
    if (f->cursor == 0 && !(f->flags & PEER_LAST)) {
        return true; /* the page goes on */
    }
    if (p->by_name && f->served == 0) {
        return false; /* it would be asked the same for ever */
    }
    if (p->by_name) {
        wanted_strike(&p->applier, f->served);
    } else {
        p->after = f->cursor;
        p->is_last = (f->flags & PEER_LAST) != 0;
    }
    p->cost_usec = f->cost_usec;
    p->refused_at = 0;
    p->is_page = true;
    return true;
}

bool
page_pull_advance(struct link *l, struct page_pull *p, usec_t now)
{
    p->next = page_pull_pause(l, p, p->bytes, now);
    return page_pull_end_reply(p);
}

bool
page_pull_end_reply(struct page_pull *p)
{
    assert(page_pull_has_reply(p));
    p->is_page = false;
    p->bytes = 0;
    p->id = 0;
    if (p->applier.wanted_count > 0) {
        return false;
    }
    p->cursor = p->after;
    return p->is_last;
}
