#include "node/replication/copies/eviction_report.h"
#include "node/peer/peers.h"
#include "proto/peer_control.h"
#include "store/store_replication.h"

#include <stdlib.h>

#define BATCH_BYTES  ((size_t)EVICTION_REPORT_BATCH * PEER_HASH)
#define WINDOW_BYTES (32 * BATCH_BYTES) /* sent and not acknowledged */

/* Both hold hashes as peer_write_hash() writes them. */
struct eviction_report {
    struct buf waiting; /* in any order */
    struct buf sent;    /* on this connection, the oldest first */
};

void
eviction_report_free(struct link *l)
{
    if (l->evictions) {
        buf_free(&l->evictions->waiting);
        buf_free(&l->evictions->sent);
        free(l->evictions);
        l->evictions = NULL;
    }
}

static void
waiting_add(struct link *l, const char *hashes, size_t len)
{
    const struct worker *w = l->peers->worker;
    const struct view_node *n = peers_node_of(l);

    if (!n || (l->state != LINK_UP && view_node_is_out(n))) {
        return;
    }
    struct eviction_report *e = l->evictions ? l->evictions : (l->evictions = calloc(1, sizeof *e));
    bool is_kept = e && e->waiting.len < WINDOW_BYTES + w->buffers.link_floor / w->view->count &&
                   buf_add(&e->waiting, hashes, len);

    /* A node that compares holds its own reports back. So two connected nodes under load would make
     * each other compare without end. */
    if (!is_kept && l->state != LINK_UP) {
        l->gap |= GAP_COMPARE;
    }
}

void
eviction_report_add(struct link *l, uint64_t hash)
{
    char bytes[PEER_HASH];

    peer_write_hash(hash, bytes);
    waiting_add(l, bytes, sizeof bytes);
}

void
eviction_report_disconnected(struct link *l)
{
    struct eviction_report *e = l->evictions;

    if (e && e->sent.len > 0) {
        waiting_add(l, e->sent.ptr, e->sent.len);
        buf_free(&e->sent);
    }
}

/* Copies the hashes of the keys that are still absent, and returns their number. */
static uint16_t
absent_copy(struct store_ctx *ctx, struct slice hashes, char *out)
{
    uint16_t count = 0;
    uint64_t hash;

    while (peer_read_hash(&hashes, &hash) == PEER_OK) {
        if (store_presence_of(ctx, hash) != STORE_HAS_VALUE) {
            peer_write_hash(hash, out + (size_t)count++ * PEER_HASH);
        }
    }
    return count;
}

void
eviction_report_send(struct link *l)
{
    struct worker *w = l->peers->worker;
    struct eviction_report *e = l->evictions;

    if (!e || e->waiting.len == 0 || l->state != LINK_UP || e->sent.len >= WINDOW_BYTES ||
        !buf_reserve(&e->sent, BATCH_BYTES)) {
        return;
    }
    size_t len = e->waiting.len < BATCH_BYTES ? e->waiting.len : BATCH_BYTES;
    char *body = e->sent.ptr + e->sent.len;
    struct peer_lookup lookup = { .kind = PEER_LOOKUP_GONE,
                                  .from = w->view->node[w->view->self].info.id,
                                  .ring = w->view->ring_digest,
                                  .as_of = store_absence_version(w->ctx) };

    lookup.count = absent_copy(w->ctx, slice_of(e->waiting.ptr + e->waiting.len - len, len), body);
    if (lookup.count > 0) {
        struct peer_frame f = peer_control_write_lookup(&lookup);

        if (!link_send_frame(l, &f, body)) {
            return;
        }
        e->sent.len += f.body_len;
        metric_add(&w->metrics, M_HINT_BYTES, PEER_HEADER + f.body_len);
    }
    e->waiting.len -= len;
    if (e->waiting.len > 0) {
        l->peers->due = w->now;
    } else if (e->waiting.cap > 2 * BATCH_BYTES) {
        buf_free(&e->waiting);
    }
}

bool
eviction_report_acked(struct link *l, unsigned count)
{
    struct eviction_report *e = l->evictions;
    size_t len = (size_t)count * PEER_HASH;

    if (!e || len == 0 || len > e->sent.len) {
        return false;
    }
    buf_shift(&e->sent, len);
    if (e->waiting.len > 0) {
        l->peers->due = l->peers->worker->now;
    }
    return true;
}
