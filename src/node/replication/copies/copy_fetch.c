#include "node/replication/copies/copy_fetch.h"
#include "cluster/view.h"
#include "node/peer/peers.h"
#include "node/replication/resync/page_pull.h"
#include "types/record.h"

#include <stdlib.h>

#define REQUEST_TAG 4u /* the low byte of an id; resync.c has the lower ones */

/* Of the keys of a node that stops. While it runs, the pages are that node's list. */
enum takeover { TAKEOVER_NONE, TAKEOVER_RUNS, TAKEOVER_DONE };

struct copy_fetch {
    struct page_pull pull;
    uint64_t view; /* number, at the last request */
    enum takeover takeover;
};

/* Returns NULL if out of memory. */
static struct copy_fetch *
fetch_of(struct link *l)
{
    if (!l->fetch && (l->fetch = calloc(1, sizeof *l->fetch)) != NULL) {
        l->fetch->pull.how = ARRIVAL_FETCH;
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

static bool
fetch_has_work(const struct copy_fetch *c)
{
    return c->takeover == TAKEOVER_RUNS || c->pull.applier.wanted_count > 0;
}

/* Makes the worker call copy_fetch_run() when the next request is due. */
static void
fetch_schedule(struct link *l)
{
    const struct copy_fetch *c = l->fetch;
    usec_t now = l->peers->worker->now;

    if (c->pull.id == 0 && l->state == LINK_UP && fetch_has_work(c)) {
        peers_wake_by(l->peers, c->pull.next > now ? c->pull.next : now);
    }
}

void
copy_fetch_want(struct link *l, uint64_t hash)
{
    struct copy_fetch *c = l ? fetch_of(l) : NULL;

    /* A takeover would never get to its next page. */
    if (c && c->takeover != TAKEOVER_RUNS) {
        replica_apply_want(&c->pull.applier, hash);
        fetch_schedule(l);
    }
}

/* -- taking over ------------------------------------------------------------------------------- */

/* True if the node steps down soon, and waits for this worker to fetch what this node lacks. */
static bool
node_hands_over(const struct link *l, const struct view_node *n)
{
    const struct worker *w = l->peers->worker;

    return n->serving && view_node_steps_down(n) && n->state < MEMBER_DEAD &&
           member_can(&n->info, CAN_COPIES) &&
           view_node_takes_over(&w->view->node[w->view->self]) &&
           l->node % w->node->worker_count == w->index;
}

static void
takeover_set(struct link *l, enum takeover to)
{
    struct copy_fetch *c = l->fetch;

    page_pull_cancel(l->peers->worker, &c->pull);
    c->pull.cursor = c->pull.after = 0;
    c->pull.how = to == TAKEOVER_RUNS ? ARRIVAL_TAKEOVER : ARRIVAL_FETCH;
    c->takeover = to;
}

static void
takeover_end(struct link *l)
{
    struct peer_frame f = { .type = PEER_RESYNC, .flags = PEER_FETCH | PEER_LAST };

    takeover_set(l, TAKEOVER_DONE);
    (void)link_send_frame(l, &f, ""); /* else the stop goes on after a silence */
}

/* -- requests ---------------------------------------------------------------------------------- */

static void
link_run(struct link *l, const struct view_node *n, usec_t now)
{
    bool hands_over = node_hands_over(l, n);
    struct copy_fetch *c = hands_over ? fetch_of(l) : l->fetch;

    if (!c) {
        return;
    }
    if (hands_over == (c->takeover == TAKEOVER_NONE)) {
        takeover_set(l, hands_over ? TAKEOVER_RUNS : TAKEOVER_NONE);
    }
    if (!n->serving || !member_can(&n->info, CAN_COPIES)) {
        copy_fetch_disconnected(l);
    }
    if (fetch_has_work(c) && page_pull_is_due(l, &c->pull, now)) {
        c->view = l->peers->worker->view->number;
        page_pull_ask(l, &c->pull, (uint64_t)now << 8 | REQUEST_TAG, PEER_FETCH | PEER_ALL,
                      RECORD_VERSION_MAX);
        fetch_schedule(l);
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
    } else if (!page_pull_on_frame(l, &c->pull, f, body)) {
        return false;
    } else if (page_pull_has_reply(&c->pull) && page_pull_advance(l, &c->pull, now) &&
               c->takeover == TAKEOVER_RUNS) {
        takeover_end(l);
    }
    fetch_schedule(l);
    return true;
}
