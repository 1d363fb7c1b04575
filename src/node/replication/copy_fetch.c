#include "node/replication/copy_fetch.h"
#include "cluster/view.h"
#include "node/peer/peers.h"
#include "node/replication/page_pull.h"
#include "types/record.h"

#include <stdlib.h>

#define REQUEST_TAG 4u /* the low byte of an id; resync.c has the lower ones */

struct copy_fetch {
    struct page_pull pull;
    uint64_t         view;      /* number, at the last request */
    uint64_t         inherited; /* the stopping process whose keys it takes over, or has taken */
    bool             inherits;  /* the pages are its list */
};

/* Returns NULL if out of memory. */
static struct copy_fetch *
fetch_of(struct link *l)
{
    if (!l->fetch) {
        l->fetch = calloc(1, sizeof *l->fetch);
    }
    return l->fetch;
}

void
copy_fetch_free(struct link *l)
{
    copy_fetch_disconnected(l);
    free(l->fetch);
}

void
copy_fetch_disconnected(struct link *l)
{
    if (l->fetch) {
        page_pull_cancel(l->peers->worker, &l->fetch->pull);
    }
}

bool
copy_fetch_awaits(const struct link *l, uint64_t id)
{
    return l->fetch && page_pull_awaits(&l->fetch->pull, id);
}

void
copy_fetch_want(struct link *l, uint64_t hash)
{
    struct copy_fetch *c = l ? fetch_of(l) : NULL;

    /* The list would never get to its next page. */
    if (c && !c->inherits) {
        replica_apply_want(&c->pull.applier, hash);
        (void)page_pull_is_due(l, &c->pull, l->peers->worker->now);
        if (c->pull.id == 0 && c->pull.next <= l->peers->worker->now) {
            l->peers->due = l->peers->worker->now;
        }
    }
}

/* -- taking over ------------------------------------------------------------------------------- */

/* True if the node will stop soon, and waits for this worker to fetch what this node lacks. */
static bool
node_bequeaths(const struct link *l, const struct view_node *n)
{
    const struct worker *w = l->peers->worker;
    const struct view_node *self = &w->view->node[w->view->self];

    return n->serving && n->info.phase == PHASE_DRAINING && n->state < MEMBER_DEAD &&
           (n->info.features & CLUSTER_COPIES) != 0 && view_node_takes_over(self) &&
           l->node % w->node->worker_count == w->index;
}

static void
inheritance_set(struct link *l, bool inherits)
{
    struct copy_fetch *c = l->fetch;

    page_pull_cancel(l->peers->worker, &c->pull);
    c->pull.cursor = c->pull.after = 0;
    c->inherits = inherits;
}

static void
inheritance_end(struct link *l)
{
    struct peer_frame f = { .type = PEER_RESYNC, .flags = PEER_FETCH | PEER_LAST };

    inheritance_set(l, false);
    (void)link_send_frame(l, &f, ""); /* else the stop goes on after a silence */
}

/* -- requests ---------------------------------------------------------------------------------- */

static void
link_run(struct link *l, const struct view_node *n, usec_t now)
{
    bool bequeaths = node_bequeaths(l, n);
    struct copy_fetch *c = bequeaths ? fetch_of(l) : l->fetch;

    if (!c) {
        return;
    }
    if (bequeaths && c->inherited != n->info.nonce) {
        c->inherited = n->info.nonce;
        inheritance_set(l, true);
    } else if (!bequeaths && c->inherits) {
        inheritance_set(l, false);
    }
    if (!n->serving || !(n->info.features & CLUSTER_COPIES)) {
        copy_fetch_disconnected(l);
    }
    if ((c->inherits || c->pull.applier.wanted_count > 0) && page_pull_is_due(l, &c->pull, now)) {
        c->view = l->peers->worker->view->number;
        c->pull.applier.kind = c->inherits ? REPLICA_APPLY_HANDOVER : REPLICA_APPLY_SINGLE;
        page_pull_ask(l, &c->pull, (uint64_t)now << 8 | REQUEST_TAG, PEER_FETCH | PEER_ALL,
                      RECORD_VERSION_MAX);
        (void)page_pull_is_due(l, &c->pull, now);
    }
}

void
copy_fetch_run(struct peers *p, usec_t now)
{
    const struct view *v = p->worker->view;

    for (unsigned i = 0; v && v->self != VIEW_NO_NODE && i < p->at_count; i++) {
        if (p->at[i]) {
            link_run(p->at[i], &v->node[i], now);
        }
    }
}

bool
copy_fetch_on_frame(struct link *l, const struct peer_frame *f, struct slice body, usec_t now)
{
    struct worker *w = l->peers->worker;
    struct copy_fetch *c = l->fetch;

    /* Under a new view this node may be the primary, or have hidden its records. */
    if (f->type == PEER_LATER || c->view != w->view->number) {
        page_pull_cancel(w, &c->pull);
        page_pull_postpone(&c->pull, now);
    } else if (!(f->type == PEER_PART ? page_pull_on_part
                                      : page_pull_on_records)(l, &c->pull, f, body)) {
        return false;
    } else if (page_pull_has_reply(&c->pull) && page_pull_advance(l, &c->pull, now) &&
               c->inherits) {
        inheritance_end(l);
    }
    if (c->pull.id == 0 && (c->inherits || c->pull.applier.wanted_count > 0) &&
        c->pull.next < l->peers->due) {
        l->peers->due = c->pull.next;
    }
    return true;
}
