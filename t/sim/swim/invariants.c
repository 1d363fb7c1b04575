#include "invariants.h"

#include <inttypes.h>
#include <stdlib.h>

/* Most datagrams in one step: replies, a probe and its indirect probes, a gossip round, and 32
 * notices of a refused connection. */
#define SENDS_MAX 64
#define AWARENESS_MAX 7

/* A node's last view of a member, or of itself. */
struct held {
    uint64_t incarnation, nonce;
    enum member_state state;
    bool known;
};

struct invariants {
    unsigned nodes;
    uint64_t *said; /* highest incarnation that each node has announced, in any run */
    struct held *held; /* nodes x nodes: observer, member */
};

static void *
need(void *p)
{
    if (!p) {
        abort();
    }
    return p;
}

struct invariants *
invariants_new(unsigned nodes)
{
    struct invariants *t = need(calloc(1, sizeof *t));

    t->nodes = nodes;
    t->said = need(calloc(nodes, sizeof *t->said));
    t->held = need(calloc((size_t)nodes * nodes, sizeof *t->held));
    return t;
}

void
invariants_free(struct invariants *t)
{
    if (t) {
        free(t->said);
        free(t->held);
        free(t);
    }
}

void
invariants_started(struct swim_cluster *w, unsigned node)
{
    struct invariants *t = w->safety;

    for (unsigned i = 0; i < t->nodes; i++) {
        t->held[(size_t)node * t->nodes + i] = (struct held){ 0 };
    }
}

static bool
state_is_up(enum member_state s)
{
    return s == MEMBER_ALIVE || s == MEMBER_SUSPECT;
}

static void
check_self(struct swim_cluster *w, unsigned node, const struct swim_member *m)
{
    struct invariants *t = w->safety;
    struct held *h = &t->held[(size_t)node * t->nodes + node];

    if (m->info->id != swim_cluster_id(node)) {
        swim_cluster_fail(w, "node %u is not its own first member", node);
    }
    if (h->known && m->info->incarnation < h->incarnation) {
        swim_cluster_fail(w, "node %u lowers its own incarnation from %" PRIu64 " to %" PRIu64,
                          node, h->incarnation, m->info->incarnation);
    }
    *h = (struct held){ m->info->incarnation, m->info->nonce, m->state, true };
    t->said[node] = t->said[node] > h->incarnation ? t->said[node] : h->incarnation;
}

static void
check_member(struct swim_cluster *w, unsigned node, const struct swim_member *m)
{
    struct invariants *t = w->safety;
    unsigned other = swim_cluster_node(m->info->id);
    struct held *h, now = { m->info->incarnation, m->info->nonce, m->state, true };

    if (other >= t->nodes) {
        swim_cluster_fail(w, "node %u knows the nonexistent node %016" PRIx64, node,
                          m->info->id);
        return;
    }
    h = &t->held[(size_t)node * t->nodes + other];
    if (now.incarnation > t->said[other]) {
        swim_cluster_fail(
            w, "node %u has incarnation %" PRIu64 " of node %u, which never announced it", node,
            now.incarnation, other);
    }
    if (h->known && now.incarnation < h->incarnation) {
        swim_cluster_fail(
            w, "at node %u the incarnation of node %u falls from %" PRIu64 " to %" PRIu64, node,
            other, h->incarnation, now.incarnation);
    }
    if (h->known && !state_is_up(h->state) && state_is_up(now.state) &&
        now.incarnation == h->incarnation && now.nonce == h->nonce) {
        swim_cluster_fail(w, "node %u revives dead node %u with the same incarnation %" PRIu64,
                          node, other, now.incarnation);
    }
    *h = now;
}

void
invariants_check(struct swim_cluster *w, unsigned node, const struct swim_event *ev,
                 const struct swim_out *out)
{
    const struct swim *s = w->node[node].swim;
    struct swim_member m;
    size_t alive = 0, i;

    (void)ev;
    for (i = 0; swim_member_at(s, i, &m); i++) {
        if (i == 0) {
            check_self(w, node, &m);
        } else {
            check_member(w, node, &m);
        }
        alive += state_is_up(m.state) && !(i == 0 && w->node[node].leaving);
    }
    if (!w->node[node].leaving && alive != swim_alive(s)) {
        swim_cluster_fail(w, "node %u counts %zu live members, but lists %zu", node, swim_alive(s),
                          alive);
    }
    if (out->send_count > SENDS_MAX + ev->count) {
        swim_cluster_fail(w, "node %u sends %zu datagrams in one step", node, out->send_count);
    }
    if (swim_awareness(s) > AWARENESS_MAX) {
        swim_cluster_fail(w, "node %u has an awareness score of %u", node, swim_awareness(s));
    }
}
