/*
 * membership_restore.c - decides how a node with the records of its last run rejoins the cluster.
 *
 * If another node acts, it copies from that one like a node that was away.  Otherwise it waits for
 * the nodes that acted in its last run.  If all are back with the same facts, none has served
 * another's keys since, and each takes its place again at once.
 *
 * After RESTORE_WAIT, or if their facts differ, the nodes that are back merge their facts.  Those
 * that act by the result have the latest records and serve them; the others copy and offer theirs.
 *
 * A node whose cluster keys are refused knows that others live.  It waits until it meets one, and
 * with records for SHUT_WAIT more, since the node that refuses it may have later ones.
 */
#include "membership/membership_impl.h"
#include "proto/gossip_codec.h"
#include <assert.h>

#define RESTORE_WAIT (30 * USEC_PER_SEC) /* for the others: machines do not start all at once */
#define SHUT_WAIT    (600 * USEC_PER_SEC) /* for an operator, who looks after that */

/* For the profile "lan"; membership_scale() makes the others of it. */
#define LAST_WAIT    (3 * USEC_PER_SEC)  /* when all are there: for one that may go on */
#define MERGE_WAIT   USEC_PER_SEC        /* for the facts of the others that are back */
#define ASK_EVERY    (USEC_PER_SEC / 2) /* who went on is asked by which facts, until it says so */
#define SILENCE      (3 * USEC_PER_SEC)  /* in which nobody says anything: it is cut off */
#define NOTICED      (30 * USEC_PER_SEC) /* so soon it learns that it was not told everything */
#define SURE_BEFORE  (5 * USEC_PER_SEC)  /* so long before it was missed it was told all */

/* -- a node that lived ------------------------------------------------------------------------- */

void
membership_contact(struct membership *c, usec_t now)
{
    if (now - c->heard > membership_scale(c, SILENCE)) {
        c->silence = c->heard;
        c->silence_end = now;
    }
    c->heard = now;
}

void
membership_contact_lost(struct membership *c, usec_t now)
{
    bool was_cut_off = now - c->silence_end < membership_scale(c, NOTICED);
    usec_t until = (was_cut_off ? c->silence : now) - membership_scale(c, SURE_BEFORE);

    c->sure_until = until > 0 ? until : 0;
}

/* -- a node that was started again ------------------------------------------------------------- */

/* What is no such thing is as if there were none. */
static void
former_read(struct membership *c, struct slice facts)
{
    struct gossip_codec_reader r;
    struct gossip_message m;
    enum gossip_codec_result result = gossip_codec_open(&r, facts, c->label);

    while (result == GOSSIP_CODEC_OK && (result = gossip_codec_next(&r, &m)) == GOSSIP_CODEC_OK) {
        if (m.kind == GOSSIP_RING && m.op.stamp >= 0 && m.op.stamp <= RING_STAMP_MAX) {
            (void)ring_entries_merge(c->former, &m.op);
        } else if (m.kind == GOSSIP_DIGEST && m.digest > 0 && m.digest < (uint64_t)c->whole_at) {
            c->whole_at = (usec_t)m.digest;
        }
    }
}

void
membership_has_data(struct membership *c, usec_t until, struct slice facts, usec_t now)
{
    assert(c->due == 0 && until > 0);
    membership_self_init(c, now); /* to read them may have taken long */
    c->holds_records = true;
    c->whole_at = facts.len == 0 ? 1 : until < now ? until : now; /* the clock may be behind */
    c->sure_until = until;
    former_read(c, facts);
    if (ring_entries_find(c->former, c->self.id)) {
        c->restore_until = now + RESTORE_WAIT;
        /* for the others, as long as it joins */
        c->self.ring_digest = ring_entries_digest(c->former);
        membership_swim_step(c, &(struct swim_event){ .kind = SWIM_INFO, .info = &c->self }, now);
    }
}

/* True if by this fact the node had keys that nobody else acted for. */
static bool
fact_held(const struct ring_entry *op)
{
    return (membership_entry_is_serving(op) || membership_entry_is_disputed(op)) && op->weight > 0;
}

/*
 * Finds a node that has gone on since this one's last run, or was not there then; or acts although
 * it had nothing to go on with, or by facts that do not know this one: it came before those who had
 * something, and did not wait any longer.  False: there is none.
 */
static bool
somebody_went_on(const struct membership *c, struct cluster_addr *ret)
{
    bool is_known = ring_entries_find(c->ops, c->self.id) != NULL;
    struct swim_member m;

    for (size_t i = 1; swim_member_at(c->swim, i, &m); i++) {
        const struct ring_entry *was = ring_entries_find(c->former, m.info->id);

        if ((m.state == MEMBER_ALIVE || m.state == MEMBER_SUSPECT) &&
            m.info->phase != PHASE_JOINING && m.info->weight > 0 &&
            (!was || was->run == m.info->nonce ||
             (!fact_held(was) && m.info->phase != PHASE_SYNCING) ||
             (!is_known && m.info->ring_digest == c->digest))) {
            *ret = m.info->addr;
            return true;
        }
    }
    return false;
}

/* True if all that acted then are there, and wait as this one does; *ret_same: with the same
 * facts. */
static bool
all_are_back(const struct membership *c, bool *ret_same)
{
    struct swim_member m;

    *ret_same = true;
    for (size_t i = 0; i < ring_entries_count(c->former); i++) {
        const struct ring_entry *op = ring_entries_at(c->former, i);

        if (!fact_held(op) || op->node == c->self.id) {
            continue;
        }
        if (!swim_member_find(c->swim, op->node, &m) || m.state != MEMBER_ALIVE ||
            m.info->phase != PHASE_JOINING || m.info->nonce == op->run) {
            return false;
        }
        *ret_same &= m.info->ring_digest == ring_entries_digest(c->former);
    }
    return true;
}

/* True if the facts of now, by which others act already, are those of nodes that waited like this
 * one: each is known, and was started again. */
static bool
all_went_back(const struct membership *c)
{
    struct swim_member m;

    for (size_t i = 0; i < ring_entries_count(c->ops); i++) {
        const struct ring_entry *op = ring_entries_at(c->ops, i);
        const struct ring_entry *was = ring_entries_find(c->former, op->node);

        if (fact_held(op) && op->node != c->self.id &&
            (!fact_held(was) || !swim_member_find(c->swim, op->node, &m) ||
             m.info->nonce == was->run)) {
            return false;
        }
    }
    return true;
}

/* For a while more, unless the time is over before. */
static enum membership_restore
restore_wait(struct membership *c, usec_t now)
{
    usec_t until = now + membership_scale(c, LAST_WAIT);

    c->restore_until = c->restore_until > until ? until : c->restore_until;
    return MEMBERSHIP_RESTORE_WAIT;
}

/*
 * Another node may be known before its facts are: to take a place then would be to take its keys,
 * with nothing.  It tells all that it knows if it is asked.
 */
static enum membership_restore
restore_ask(struct membership *c, const struct cluster_addr *who, usec_t now)
{
    if (now >= c->restore_ask) {
        c->restore_ask = now + membership_scale(c, ASK_EVERY);
        membership_call(c, who);
    }
    return restore_wait(c, now);
}

/* True if it may go on with whom it has met: it holds nothing that would be taken for old then. */
static bool
has_company(const struct membership *c)
{
    return c->joined && ring_entries_count(c->former) == 0;
}

void
membership_restore_shut(struct membership *c, usec_t now)
{
    if (has_company(c) || (c->joined && c->shut_until != 0)) {
        return;
    }
    c->shut_until = now + SHUT_WAIT;
    if (c->restore_until != 0) {
        c->restore_until = c->shut_until; /* the others of then may be among them */
    }
}

static enum membership_restore
former_look(struct membership *c, usec_t now)
{
    struct cluster_addr who;
    const struct ring_entry *own = ring_entries_find(c->former, c->self.id);
    const struct ring_entry *is = ring_entries_find(c->ops, c->self.id);
    bool same = true, back = is ? all_went_back(c) : all_are_back(c, &same);

    if (now >= c->restore_until) {
        return MEMBERSHIP_RESTORE_NOT;
    }
    if (somebody_went_on(c, &who)) {
        return membership_others_serve(c) ? MEMBERSHIP_RESTORE_NOT : restore_ask(c, &who, now);
    }
    if (is && (!fact_held(own) || is->kind != RING_ENTRY_MEMBER || is->state != own->state ||
               is->run != own->run)) {
        return MEMBERSHIP_RESTORE_NOT;
    }
    if (is && !membership_others_serve(c) &&
        (!back || c->digest != ring_entries_digest(c->former))) {
        return MEMBERSHIP_RESTORE_NOT; /* another node has given up waiting */
    }
    if (back && same && fact_held(own)) {
        return MEMBERSHIP_RESTORE_ALL;
    }
    return back ? restore_wait(c, now) : MEMBERSHIP_RESTORE_WAIT;
}

/* Adds the facts of the last run to the ring. */
static void
former_tell(struct membership *c, usec_t now)
{
    for (size_t i = 0; i < ring_entries_count(c->former); i++) {
        membership_ring_learn(c, ring_entries_at(c->former, i), now);
    }
    c->former_told = true;
    membership_majority_step(c, now);
}

/* No other node acts, and this one has waited long enough. */
static enum membership_restore
outage_look(struct membership *c, usec_t now)
{
    const struct ring_entry *own = membership_self_entry(c),
                            *was = ring_entries_find(c->former, c->self.id);
    struct cluster_addr who;

    if (membership_others_serve(c) && somebody_went_on(c, &who)) {
        return MEMBERSHIP_RESTORE_NOT;
    }
    if (!c->former_told) {
        if (now >= c->restore_until) {
            (void)membership_note_add(c, MEMBERSHIP_OUTAGE);
        }
        former_tell(c, now);
        c->restore_until = now + membership_scale(c, MERGE_WAIT);
    }
    if (now < c->restore_until) {
        return MEMBERSHIP_RESTORE_WAIT;
    }
    return membership_entry_is_serving(own) && own->run == was->run ? MEMBERSHIP_RESTORE_ALL
                                                                    : MEMBERSHIP_RESTORE_NOT;
}

enum membership_restore
membership_restore_look(struct membership *c, usec_t now)
{
    enum membership_restore result;

    if (c->shut_until != 0 && !c->joined) {
        /* who did it may be away just now, to be given other keys */
        membership_restore_shut(c, now);
    } else if (has_company(c)) {
        c->shut_until = 0;
    }
    result = c->former_told ? outage_look(c, now) : former_look(c, now);
    if (result == MEMBERSHIP_RESTORE_NOT && !membership_others_serve(c)) {
        result = now < c->shut_until    ? MEMBERSHIP_RESTORE_WAIT
                 : c->restore_until != 0 ? outage_look(c, now)
                                         : result;
    } else if (result == MEMBERSHIP_RESTORE_ALL) {
        former_tell(c, now);
    }
    if (result == MEMBERSHIP_RESTORE_WAIT) {
        membership_wake_by(c, now < c->restore_until ? c->restore_until : c->shut_until);
    }
    return result;
}
