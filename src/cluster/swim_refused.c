#include "cluster/swim_impl.h"

#include <assert.h>

#define REFUSED_LASTS (USEC_PER_SEC)        /* two refusals within this confirm each other */
#define REFUSED_AGAIN (25 * USEC_PER_MSEC)  /* a node restarted in place listens by then */
#define NEW_RUN       (50 * USEC_PER_MSEC)  /* refusals by the previous run arrive within this */
#define WALL          (300 * USEC_PER_SEC)  /* refusals by a firewall are ignored for this long */
#define TOLD_MAX      32                    /* members notified directly; the rest by gossip */

static bool
is_fresh(const struct swim *s, usec_t at)
{
    return at != 0 && s->now - at <= REFUSED_LASTS;
}

bool
swim_was_refused(const struct swim *s, const struct member *m, node_id from)
{
    const struct suspicion *one;

    if (m->suspicion == SUSPICION_NONE) {
        return false;
    }
    one = &s->suspicions.slot[m->suspicion];
    return from == swim_self(s)->info->id ? is_fresh(s, one->refused_at)
                                          : from == one->word_from && is_fresh(s, one->word_at);
}

/* -- ignored refusals -------------------------------------------------------------------------- */

static bool
member_is_spared(const struct swim *s, node_id id)
{
    for (size_t i = 0; i < SPARED_MAX; i++) {
        if (s->spared[i].id == id && s->spared[i].until > s->now) {
            return true;
        }
    }
    return false;
}

static void
member_spare(struct swim *s, node_id id, usec_t until)
{
    size_t at = 0;

    for (size_t i = 0; i < SPARED_MAX && s->spared[at].id != id; i++) {
        if (s->spared[i].id == id || s->spared[i].until < s->spared[at].until) {
            at = i;
        }
    }
    s->spared[at].id = id;
    s->spared[at].until = until;
}

/* After a restart, refusals by the old run may still be reported. If the same run is alive, a
 * firewall caused the refusal and will cause more. But changed info proves nothing, because it may
 * have been sent just before a crash. */
void
swim_refusals_void(struct swim *s, const struct member *m, const struct member_info *news,
                   bool is_same)
{
    if (m->info->nonce != news->nonce) {
        member_spare(s, news->id, s->now + NEW_RUN);
    } else if (is_same && swim_was_refused(s, m, swim_self(s)->info->id)) {
        member_spare(s, news->id, s->now + WALL);
    }
}

/* -- reporting --------------------------------------------------------------------------------- */

/* Sends a SUSPECT or DEAD about m in a separate datagram. */
static void
refusal_tell(struct swim *s, const struct addr *to, const struct member *m)
{
    struct draft *d = swim_draft(s, to, (enum gossip_kind)0);

    assert(m->state == MEMBER_SUSPECT || m->state == MEMBER_DEAD);
    if (d != NULL) {
        d->accuse = m->info->id;
        d->dead = m->state == MEMBER_DEAD;
        d->refused = !d->dead;
        d->incarnation = member_incarnation(m);
        d->bare = true;
    }
}

void
swim_tell_all(struct swim *s, const struct member *m)
{
    const struct member_table *r = &s->table;
    size_t                     count = r->round_count < TOLD_MAX ? r->round_count : TOLD_MAX;
    size_t                     from = count == 0 ? 0 : (size_t)rng_below(&s->rng, r->round_count);

    refusal_tell(s, &m->info->addr, m);
    for (size_t i = 0; i < count; i++) {
        const struct member *to = &r->at[r->round[(from + i) % r->round_count]];

        if (to != m && member_is_here(to)) {
            refusal_tell(s, &to->info->addr, m);
        }
    }
}

/* -- declaring death --------------------------------------------------------------------------- */

/* Two refusals agree. Notifies only the first reporter, which has made all others try too. */
static void
refused_die(struct swim *s, uint16_t index)
{
    const struct member *m = &s->table.at[index];
    node_id              from = s->suspicions.slot[m->suspicion].word_from;
    uint16_t             first = member_table_find(&s->table, from);

    assert(index != 0 && m->state == MEMBER_SUSPECT);
    swim_update_dead(s, m->info->id, member_incarnation(m), swim_self(s)->info->id);
    assert(m->state == MEMBER_DEAD);
    member_spare(s, m->info->id, s->now + WALL); /* in case the same run returns */
    if (first != MEMBER_TABLE_NONE && first != 0) {
        refusal_tell(s, &s->table.at[first].info->addr, m);
    }
}

/* False if a partition or a pause of this node may have hidden the member's clean stop. */
static bool
stop_would_be_known(const struct swim *s, const struct member *m)
{
    return (m->state == MEMBER_ALIVE || (m->state == MEMBER_SUSPECT && is_fresh(s, m->since))) &&
           s->now - s->resumed_at > 2 * REFUSED_LASTS;
}

void
swim_refused(struct swim *s, node_id id)
{
    uint16_t          index = member_table_find(&s->table, id);
    struct member    *m = &s->table.at[index == MEMBER_TABLE_NONE ? 0 : index];
    node_id           self = swim_self(s)->info->id;
    struct suspicion *one;

    m->has_refused |= m != swim_self(s) && stop_would_be_known(s, m);
    if (m == swim_self(s) || s->leaving || !member_is_here(m) || member_is_spared(s, id)) {
        return;
    }
    swim_update_suspect(s, id, member_incarnation(m), self);
    if (m->suspicion == SUSPICION_NONE) { /* no memory */
        return;
    }
    one = &s->suspicions.slot[m->suspicion];
    if (is_fresh(s, one->word_at) || (swim_peers(s) == 1 && is_fresh(s, one->refused_at) &&
                                      s->now - one->refused_at >= REFUSED_AGAIN)) {
        refused_die(s, index);
    } else if (!is_fresh(s, one->refused_at)) {
        one->refused_at = s->now;
        swim_broadcast(s, index, GOSSIP_SUSPECT, self);
        swim_tell_all(s, m);
        s->again_at = s->now + REFUSED_AGAIN;
    }
}

void
swim_refused_received(struct swim *s, const struct swim_event *ev, const struct gossip_message *m)
{
    uint16_t          index = member_table_find(&s->table, m->id);
    uint16_t          from = member_table_find(&s->table, m->from);
    struct member    *about = &s->table.at[index == MEMBER_TABLE_NONE ? 0 : index];
    struct suspicion *one;
    bool              is_news;

    if (about->state == MEMBER_DEAD && m->incarnation <= member_incarnation(about)) {
        if (m->from == ev->from && from != MEMBER_TABLE_NONE && s->draft_count == 0) {
            refusal_tell(s, &ev->addr, about); /* once per datagram, and only to members */
        }
        return;
    }
    swim_update_suspect(s, m->id, m->incarnation, m->from);
    if (about->suspicion == SUSPICION_NONE || m->incarnation != member_incarnation(about) ||
        from == MEMBER_TABLE_NONE || from == 0 || from == index ||
        !member_is_here(&s->table.at[from])) {
        return;
    }
    one = &s->suspicions.slot[about->suspicion];
    about->has_refused |= stop_would_be_known(s, about);
    is_news = !is_fresh(s, one->word_at);
    one->word_at = s->now;
    one->word_from = m->from;
    if (is_fresh(s, one->refused_at)) {
        refused_die(s, index);
    } else if (is_news) {
        swim_ask_by_tcp(s, about);
    }
}

/* Retries the connection if no third node can confirm the refusal. */
void
swim_refused_run(struct swim *s)
{
    uint16_t slot = suspicion_first(&s->suspicions);

    if (s->again_at > s->now) {
        return;
    }
    s->again_at = NEVER;
    if (slot != SUSPICION_NONE && swim_peers(s) == 1 &&
        is_fresh(s, s->suspicions.slot[slot].refused_at)) {
        swim_ask_by_tcp(s, &s->table.at[s->suspicions.slot[slot].member]);
    }
}
