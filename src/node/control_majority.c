/*
 * control_majority.c - finds out whether this node reaches a majority of the ring.
 *
 * Only a majority changes places, so the two sides of a partition cannot depose each other.  The
 * voters are the nodes that own keys, dead ones included.  Of two equal halves the one with the
 * lowest id counts as the majority.  Of two nodes each does.
 *
 * The nodes behind a partition are suspected one after the other, so "not suspected yet" proves
 * nothing.  After each suspicion this node pings the voters and counts only those that it hears.
 *
 * A minority skips dead nodes in its own views, so that replicas serve their keys.  It spreads no
 * fact about that.
 */
#include "node/control_impl.h"

/* For the profile "lan"; control_scale() makes the others of it. */
#define POLL_EVERY  (100 * USEC_PER_MSEC)
#define POLL_MAX    (500 * USEC_PER_MSEC) /* then it is a minority, and pings at this interval */
#define SILENT_MIN  (3 * USEC_PER_SEC)
#define POLL_VOTERS 64u /* a larger ring goes by gossip alone: all nodes would ping all */

static bool
fact_votes(const struct ring_op *op)
{
    return op && op->kind == RING_OP_MEMBER && op->weight > 0 && op->state != RING_JOINING &&
           op->state != RING_LOST;
}

static size_t
voters_count(const struct control *c)
{
    size_t voters = 0;

    for (size_t i = 0; i < ring_ops_count(c->ops); i++) {
        voters += fact_votes(ring_ops_at(c->ops, i));
    }
    return voters;
}

/* True if a majority of the voters is not dead; with proof: and has been heard in this poll. */
static bool
majority_is_here(const struct control *c, bool proof)
{
    size_t voters = voters_count(c), seen = 0, votes = 0;
    bool has_lowest = false;

    for (size_t i = 0; i < ring_ops_count(c->ops); i++) {
        const struct ring_op *op = ring_ops_at(c->ops, i);
        struct swim_member m;
        bool here;

        if (!fact_votes(op)) {
            continue;
        }
        here = swim_member_find(c->swim, op->node, &m) && m.state < MEMBER_DEAD;
        if (here && proof) {
            here = voters > POLL_VOTERS ? m.state == MEMBER_ALIVE
                                        : control_list_has(&c->polled, c->polled.count, op->node);
        }
        here |= op->node == c->self.id;
        votes += here;
        has_lowest |= seen++ == 0 && here;
    }
    return 2 * votes > voters || (2 * votes == voters && (has_lowest || voters <= 2));
}

/* -- the poll ---------------------------------------------------------------------------------- */

void
control_majority_poll(struct control *c, usec_t now)
{
    c->polled.count = 0;
    c->poll_next = now;
    if (c->majority == CONTROL_MAJORITY_YES) {
        c->majority = CONTROL_MAJORITY_POLLING;
        c->poll_since = now;
    }
}

void
control_majority_heard(struct control *c, node_id from, usec_t now)
{
    struct swim_member m;
    node_id *id;

    if (control_majority_decides(c, now) || control_list_has(&c->polled, c->polled.count, from) ||
        !swim_member_find(c->swim, from, &m)) {
        return;
    }
    id = control_list_add(c, &c->polled, sizeof *id);
    if (id) {
        *id = from;
    }
    if (m.state == MEMBER_DEAD || c->skipped != 0) {
        control_call(c, &m.info->addr); /* the partition has healed */
    }
}

/* Pings the voters that have not been heard, and dead members, which may be back. */
static void
poll_send(struct control *c)
{
    struct swim_member m;

    for (size_t i = 1; swim_member_at(c->swim, i, &m); i++) {
        struct gossip_message ping = { .kind = GOSSIP_PING, .id = m.info->id };

        if (m.state != MEMBER_LEFT && m.info->addr.port != 0 &&
            fact_votes(ring_ops_find(c->ops, m.info->id)) &&
            (m.state == MEMBER_DEAD ||
             !control_list_has(&c->polled, c->polled.count, m.info->id))) {
            control_packet_send(
                c, &(struct swim_send){ .addr = m.info->addr, .message = &ping, .count = 1 });
        }
    }
}

static enum control_majority
majority_judge(const struct control *c, usec_t now)
{
    if (!majority_is_here(c, false)) {
        return CONTROL_MAJORITY_NO;
    }
    if (c->majority == CONTROL_MAJORITY_YES || majority_is_here(c, true)) {
        return CONTROL_MAJORITY_YES;
    }
    return now - c->poll_since < control_scale(c, POLL_MAX) ? c->majority : CONTROL_MAJORITY_NO;
}

static void
majority_set(struct control *c, enum control_majority is)
{
    /* A node that has just started may know the ring before it knows the members. */
    bool minority = is == CONTROL_MAJORITY_NO && c->self.phase != PHASE_JOINING;

    if (minority != c->minority_noted) {
        struct control_note *n = c->leaving ? NULL : control_note_add(c, CONTROL_MINORITY);

        if (n) {
            n->on = minority;
        }
        metric_set(c->metrics, M_CLUSTER_MINORITY, minority);
        c->minority_noted = minority;
    }
    c->view_stale |= (is == CONTROL_MAJORITY_NO) != (c->majority == CONTROL_MAJORITY_NO);
    c->majority = is;
}

bool
control_majority_decides(const struct control *c, usec_t now)
{
    return c->majority == CONTROL_MAJORITY_YES && now >= c->minority_until;
}

/* -- the views of a minority ------------------------------------------------------------------- */

/* True if a member has been suspect and silent for long.  A node that suspects most others is
 * slow to declare them dead. */
static bool
member_is_silent(const struct control *c, node_id id, usec_t now)
{
    struct swim_member m;

    return swim_member_find(c->swim, id, &m) && m.state == MEMBER_SUSPECT &&
           now - m.since > control_scale(c, SILENT_MIN) &&
           !control_list_has(&c->polled, c->polled.count, id);
}

static bool
fact_is_skipped(struct control *c, const struct ring_op *op, usec_t now)
{
    return now < c->minority_until && control_fact_acts(op) && control_replicas(c) > 1 &&
           (control_ring_dead(c, op, now) != INT64_MAX || member_is_silent(c, op->node, now));
}

struct ring_ops *
control_majority_facts(struct control *c, usec_t now)
{
    struct ring_ops *ops = ring_ops_new();

    for (size_t i = 0; ops && i < ring_ops_count(c->ops); i++) {
        struct ring_op op = *ring_ops_at(c->ops, i);

        if (fact_is_skipped(c, &op, now)) {
            op.state = RING_DOUBTED;
        }
        if (!ring_ops_merge(ops, &op)) {
            ring_ops_free(ops);
            return NULL;
        }
    }
    return ops;
}

void
control_majority_step(struct control *c, usec_t now)
{
    uint64_t skipped = 0;

    c->poll_since = control_is_late(c, now) ? now : c->poll_since;
    majority_set(c, majority_judge(c, now));
    if (c->majority == CONTROL_MAJORITY_NO ||
        (c->majority == CONTROL_MAJORITY_POLLING && c->skipped != 0)) {
        /* When the first nodes are back, the others that it holds for dead may be about to be. */
        c->minority_until = now + control_scale(c, CONTROL_NEWS_FRESH);
    }
    if (!control_majority_decides(c, now)) {
        if (now >= c->poll_next) {
            c->poll_next =
                now + control_scale(c, c->majority == CONTROL_MAJORITY_NO ? POLL_MAX : POLL_EVERY);
            if (voters_count(c) <= POLL_VOTERS) {
                poll_send(c);
            }
        }
        control_wake_by(c, c->poll_next);
    }
    for (size_t i = 0; now < c->minority_until && i < ring_ops_count(c->ops); i++) {
        const struct ring_op *op = ring_ops_at(c->ops, i);

        skipped += fact_is_skipped(c, op, now) ? op->node : 0;
    }
    c->view_stale |= skipped != c->skipped;
    c->skipped = skipped;
}
