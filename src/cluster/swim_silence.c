/*
 * swim_silence.c - declares a member dead that is silent on a data link and answers no node.
 *
 * A watch pings the member in ROUNDS rounds: directly, through helpers and by TCP. Any sign of life
 * ends it. The helpers' nacks confirm the silence, and prove that this node still receives. Without
 * them the member only becomes a suspect. A cluster of two has no helper, and needs none.
 *
 * The watch counts rounds, not time, so that a pause of this process adds nothing to the silence.
 */
#include "cluster/swim_impl.h"

#define ROUNDS       10u /* of config.silence */
#define ROUNDS_MAX   15u /* for missing nacks */
#define ROUNDS_AGAIN 3u  /* at least these follow a pause; answers may be waiting unread */
#define TCP_EVERY    6u  /* rounds */
#define NACKS_EACH   3u  /* a helper that was paused can send two wrong ones */

static usec_t
round_time(const struct swim *s)
{
    return s->config.silence / ROUNDS;
}

static struct swim_silence *
silence_find(struct swim *s, node_id id)
{
    for (size_t i = 0; i < s->silence_count; i++) {
        if (s->silence[i].id == id) {
            return &s->silence[i];
        }
    }
    return NULL;
}

static void
silence_end(struct swim *s, struct swim_silence *w)
{
    *w = s->silence[--s->silence_count];
}

/* -- evidence ---------------------------------------------------------------------------------- */

void
swim_silence_begin(struct swim *s, node_id id)
{
    uint16_t index = member_table_find(&s->table, id);

    if (index != MEMBER_TABLE_NONE && index != 0 && s->silence_count < SILENCES_MAX &&
        silence_find(s, id) == NULL) {
        s->silence[s->silence_count++] = (struct swim_silence){
            .id = id,
            .incarnation = member_incarnation(&s->table.at[index]),
            .seq = ++s->seq,
            .round_at = s->now,
        };
    }
}

void
swim_silence_heard(struct swim *s, node_id id)
{
    struct swim_silence *w = silence_find(s, id);

    if (w != NULL) {
        silence_end(s, w);
    }
}

void
swim_silence_answer(struct swim *s, const struct gossip_message *m, node_id from)
{
    uint16_t helper = member_table_find(&s->table, from);

    for (size_t i = 0; i < s->silence_count; i++) {
        struct swim_silence *w = &s->silence[i];

        if (w->seq != m->seq) {
            continue;
        }
        if (m->kind == GOSSIP_ACK) {
            silence_end(s, w);
        } else if (helper != MEMBER_TABLE_NONE) {
            /* After the loss of a site, a witness may be the only helper that is left. */
            w->has_two |= (w->nacks > 0 && w->helper != from) ||
                          cluster_member_is_witness(s->table.at[helper].info);
            w->helper = from;
            w->nack_round = w->rounds;
            w->nacks++;
        }
        return;
    }
}

/* -- rounds ------------------------------------------------------------------------------------ */

/* True if enough helpers have failed to reach the member, up to now. */
static bool
silence_is_confirmed(const struct swim *s, const struct swim_silence *w)
{
    size_t others = swim_peers(s) - 1;

    if (others == 0) {
        return !swim_is_isolated(s);
    }
    return w->rounds - w->nack_round <= 2 &&
           (others == 1 ? w->nacks >= NACKS_EACH : w->has_two && w->nacks >= 2 * NACKS_EACH);
}

static void
silence_ask(struct swim *s, const struct swim_silence *w, const struct member *m)
{
    struct probe  p = { .seq = w->seq, .id = w->id };
    struct draft *d = swim_draft(s, &m->info->addr, GOSSIP_PING);

    swim_pause_ask(s);
    if (d != NULL) {
        d->seq = w->seq;
        d->id = w->id;
        swim_accuse(s, d, m);
    }
    if (w->rounds % 2 == 1) {
        swim_ask_helpers(s, &p, m);
    }
    if (w->rounds % TCP_EVERY == 1) {
        swim_ask_by_tcp(s, m);
    }
}

static void
silence_rewind(struct swim_silence *w)
{
    if (w->rounds > ROUNDS - ROUNDS_AGAIN) {
        w->rounds = w->nack_round = ROUNDS - ROUNDS_AGAIN;
    }
}

void
swim_silence_repeat(struct swim *s)
{
    for (size_t i = 0; i < s->silence_count; i++) {
        silence_rewind(&s->silence[i]);
    }
}

/* Runs the round that is due.  Returns false if the watch is over. */
static bool
silence_round(struct swim *s, struct swim_silence *w)
{
    uint16_t             index = member_table_find(&s->table, w->id);
    const struct member *m = &s->table.at[index == MEMBER_TABLE_NONE ? 0 : index];
    node_id              self = swim_self(s)->info->id;

    if (m == swim_self(s) || s->leaving || !member_is_here(m) ||
        member_incarnation(m) != w->incarnation) {
        return false;
    }
    if (s->now - w->round_at > round_time(s) ||
        (w->rounds >= ROUNDS && swim_pause_holds(s, s->config.silence / 2))) {
        silence_rewind(w);
    }
    if (w->rounds >= ROUNDS && member_can(m->info, CAN_PAUSES) &&
        silence_is_confirmed(s, w)) {
        swim_update_dead(s, w->id, w->incarnation, self);
        swim_tell_all(s, m);
        return false;
    }
    if (w->rounds == ROUNDS_MAX) {
        swim_update_suspect(s, w->id, w->incarnation, self);
        return false;
    }
    silence_ask(s, w, m);
    w->rounds++;
    w->round_at = s->now + round_time(s);
    return true;
}

void
swim_silence_run(struct swim *s)
{
    for (size_t i = s->silence_count; i-- > 0;) {
        if (s->silence[i].round_at <= s->now && !silence_round(s, &s->silence[i])) {
            silence_end(s, &s->silence[i]);
        }
    }
}

usec_t
swim_silence_wake(const struct swim *s)
{
    usec_t wake = NEVER;

    for (size_t i = 0; i < s->silence_count; i++) {
        wake = num_min_i64(wake, s->silence[i].round_at);
    }
    return wake;
}
