#include "node/forward/forward_coalesce.h"
#include "node/core/deferred.h"
#include "node/peer/peers.h"

/* True if d has room for a value that the primary may send at once for r. */
static bool
allowance_fits(const struct client *d, const struct request *r)
{
    return !r->deferred.client || r->deferred.client->expect <= CLIENT_ALLOWANCE ||
           r->deferred.client->expect / 2 <= client_allowance(d, 1);
}

/* True if a get in r could overtake a refused write of d: retry_order.h. */
static bool
stream_hides_write(const struct client *d, const struct request *r)
{
    const struct request *q = request_find_unanswered(d->deferred, r->link->node);

    for (; q != NULL; q = request_find_unanswered(q->deferred.next, r->link->node)) {
        if ((q->charged & FLOW_WINDOW_WRITES) != 0 &&
            request_stream_is_later(r->origin, q->origin)) {
            return true;
        }
    }
    return false;
}

static struct request *
recent_find(const struct client *d, const struct link *l, const struct link_get *g, uint64_t hash,
            const char *bytes, size_t n)
{
    struct request *r;

    if (g->n != n || g->hash != hash) {
        return NULL;
    }
    r = peers_request(l->peers, g->id);
    if (!r || r->link != l || r->deferred.client == d ||
        (r != l->open_frame && link_has_sent(l, r)) ||
        memcmp(r->block->bytes + r->at + g->at, bytes, n) != 0 || !allowance_fits(d, r) ||
        stream_hides_write(d, r)) {
        return NULL;
    }
    return r;
}

/* Makes slot share the reply to command g of request r. Returns false if out of memory. */
static bool
recent_join(struct client *d, struct link *l, const struct link_get *g, struct request *r,
            struct replyq_segment *slot)
{
    const struct request *own = request_find_unanswered(d->deferred, l->node);
    struct request *j = peers_request_new(l->peers);

    if (!j) {
        return false;
    }
    j->link = l;
    j->origin = own && request_stream_is_later(r->origin, own->origin) ? own->origin : r->origin;
    l->open_frame->origin = j->origin; /* it is the client's, and takes its next commands */
    deferred_attach(&j->deferred, d, DEFERRED_FORWARD);
    j->block = r->block;
    sendq_hold(j->block);
    j->at = r->at + g->at - PEER_HEADER; /* as if it had a frame of its own */
    j->len = PEER_HEADER + g->n;
    j->deadline = r->deadline;
    j->asked = d->worker->now;
    j->slot[0] = slot;
    j->count = 1;
    j->missing = 1;
    j->kind = REQUEST_COALESCED;
    j->join_index = g->index;
    j->join_next = r->joiners;
    r->joiners = j;
    metric_add(&d->worker->metrics, M_COALESCED, 1);
    return true;
}

bool
forward_coalesce_try(struct client *d, struct link *l, const struct command *c, const char *room,
                     size_t n, struct replyq_segment *slot)
{
    struct link_get *g = &l->recent[c->hash % LINK_RECENT];
    struct request *r;

    if (c->op != OP_GET) {
        g->n = 0; /* later gets must see this command's effect */
        return false;
    }
    r = recent_find(d, l, g, c->hash, room, n);
    if (r) {
        return recent_join(d, l, g, r, slot);
    }
    r = l->open_frame;
    *g = (struct link_get){ .hash = c->hash, .id = r->id, .at = r->len,
                            .n = (uint32_t)n, .index = r->count };
    return false;
}
