#include "node/forward/flush_all.h"
#include "cluster/isolation.h"
#include "node/command/execute.h"
#include "node/core/client.h"
#include "node/core/worker.h"
#include "node/forward/admit.h"
#include "node/forward/forward.h"
#include "node/peer/peers.h"
#include "node/replication/quorum.h"
#include "proto/peer.h"

#define PATIENCE_SECONDS 5u /* beyond peer_timeout: for a failover or a relay */

enum flush_round {
    ROUND_FIRST = 1,
    ROUND_SECOND,    /* a clock was ahead, or the first round was slow */
    ROUND_UNLIMITED, /* a clock is beyond max_clock_ahead, or both rounds were slow */
    ROUND_LAST = PEER_FLUSH_LAST,
    ROUND_PROBE = PEER_FLUSH_PROBE, /* comes before the others */
};

/* What the dead members mean for a flush. */
enum reach {
    REACH_ALL,      /* none is a primary; they get the flush when they resync */
    REACH_SOON,     /* a failover is due, or this gateway knows no node yet */
    REACH_PARTIAL,  /* with one replica there is none, and they may return with their old data */
    REACH_MINORITY,
};

static enum reach
reach_of(const struct view *v)
{
    unsigned alive = 0, dead = 0, undecided = 0;

    for (const struct view_node *n = v->node; n < v->node + v->count; n++) {
        if (n->in_ring && n->state != MEMBER_LEFT && n->place != RING_REPLACED) {
            alive += n->state != MEMBER_DEAD;
            dead += n->state == MEMBER_DEAD;
            undecided += n->state == MEMBER_DEAD && n->place != RING_SYNCING;
        }
    }
    if (undecided == 0) {
        return isolation_holds(v) ? REACH_SOON : REACH_ALL;
    }
    /* Either node of a cluster of two goes on alone, unless it has quorum keys. */
    bool is_smaller = alive < dead || (alive == dead && v->minority);

    if (is_smaller && (alive + dead > 2 || v->quorum.is_used)) {
        return REACH_MINORITY;
    }
    return v->replicas == 1 ? REACH_PARTIAL : is_smaller ? REACH_ALL : REACH_SOON;
}

static uint8_t
second_of(const struct worker *w)
{
    return (uint8_t)(w->now / USEC_PER_SEC);
}

static bool
flush_is_patient(const struct client *d)
{
    usec_t timeout = SETTINGS_LIVE(d->worker->node->settings->cluster.peer_timeout);
    unsigned seconds = (uint8_t)(second_of(d->worker) - d->flush_began);

    return seconds < PATIENCE_SECONDS + timeout / USEC_PER_SEC && seconds < UINT8_MAX / 2;
}

/* Returns by how many microseconds a node's own version may exceed the sender's. */
static uint64_t
round_margin(const struct worker *w, enum flush_round round)
{
    if (round == ROUND_LAST) {
        return 0;
    }
    return round == ROUND_UNLIMITED
               ? UINT64_MAX
               : (uint64_t)SETTINGS_LIVE(w->node->settings->cluster.peer_timeout);
}

/* Returns false if there is no reply to wait for. */
static bool
round_start(struct client *d, const struct command *c, enum flush_round round)
{
    /* Always use the text protocol, because this node parses the reply. */
    struct command plain = { .op = OP_FLUSH_ALL,
                             .protocol = PROTO_TEXT,
                             .exptime = c->exptime,
                             .has_exptime = c->has_exptime,
                             .cas = d->flush_version,
                             .delta = round_margin(d->worker, round),
                             .client_flags = round };
    enum reach reach = reach_of(d->worker->view);

    d->flush_round = round & 7;
    d->flush_again = false;
    d->flush_failed = reach == REACH_SOON || reach == REACH_MINORITY ||
                      ((round == ROUND_PROBE || round == ROUND_LAST) &&
                       quorum_may_have_rival(d->worker));
    if (flush_is_patient(d) && (d->flush_failed || !forward_reaches_all(d->worker))) {
        d->flush_failed = true;
        return false;
    }
    if (round == ROUND_LAST) {
        (void)exec_flush_round(d->worker, &plain);
    }
    if (forward_flush(d, &plain) == 0) {
        d->flush_failed |= d->worker->view->is_gateway && round != ROUND_PROBE;
        return false;
    }
    if (d->flush_failed) {
        forward_cancel(d); /* the error need not wait for a second timeout */
        return false;
    }
    blocked_begin(d, BLOCKED_REPLIES);
    return true;
}

/* Returns the round after one that has ended; 0 if there is none, with the reply in *r. */
static unsigned
round_next(struct client *d, const struct command *c, struct reply *r)
{
    if (d->flush_round == ROUND_PROBE && d->flush_failed) {
        r->code = d->flush_refused ? RPL_FLUSH_REFUSED : RPL_FLUSH_UNREACHED;
        return 0;
    }
    if (d->flush_round == ROUND_PROBE) {
        execute_keyless(d, c, r);
        d->has_locked = false; /* the flush ends all copies */
        d->flush_version = r->number;
        return r->code == RPL_OK ? ROUND_FIRST : 0;
    }
    if (d->flush_round != ROUND_LAST) {
        return d->flush_again && !d->flush_failed ? d->flush_round + 1u : ROUND_LAST;
    }
    if (d->flush_failed || reach_of(d->worker->view) == REACH_PARTIAL) {
        r->code = RPL_FLUSH_INCOMPLETE;
    }
    return 0;
}

/* True if the round has failed, and may succeed after a failover. */
static bool
round_is_repeated(const struct client *d)
{
    return d->flush_failed && !d->flush_refused && flush_is_patient(d) &&
           (d->flush_round != ROUND_PROBE || reach_of(d->worker->view) != REACH_MINORITY);
}

/* Holds or refuses a flush that was received during an isolation. */
static bool
isolated_run(struct client *d, const struct command *c, enum isolation_removal verdict)
{
    if (verdict == REMOVAL_WAITS && flush_is_patient(d)) {
        peers_hold(d->worker->peers, d);
        return false;
    }
    d->begun = BEGUN_NOTHING;
    client_reply(d, c, &(struct reply){ .code = RPL_FLUSH_UNREACHED });
    /* Its socket may hold further commands from the time of the isolation. */
    d->closing |= d->was_isolated && !isolation_is_known(d->worker->view);
    return true;
}

bool
flush_all_run(struct client *d, const struct command *c)
{
    struct reply r = { .code = RPL_OK };
    unsigned round;

    if (admit_waits_for_replies(d)) {
        return false;
    }
    if (d->begun != BEGUN_FLUSH) {
        d->begun = BEGUN_FLUSH;
        d->flush_refused = false;
        d->flush_began = second_of(d->worker);
        d->flush_round = ROUND_PROBE;
        /* A command that this node refuses needs no probe. */
        d->flush_failed = SETTINGS_LIVE(d->worker->node->settings->admin.flush_enabled) &&
                          c->error == 0 &&
                          !(d->worker->observed & WORKER_RECOVERING);
    }
    if (d->flush_round == ROUND_PROBE && d->flush_failed) {
        enum isolation_removal verdict = isolation_judge_removal(d->worker->view, d->was_isolated);

        if (verdict != REMOVAL_RUNS) {
            return isolated_run(d, c, verdict);
        }
    }
    for (round = round_is_repeated(d) ? d->flush_round : round_next(d, c, &r); round != 0;
         round = round_next(d, c, &r)) {
        if (round_start(d, c, (enum flush_round)round)) {
            return false;
        }
        if (round_is_repeated(d)) {
            peers_hold(d->worker->peers, d);
            return false;
        }
    }
    if (r.code == RPL_FLUSH_UNREACHED || r.code == RPL_FLUSH_INCOMPLETE) {
        r.code = gateway_inbox_explain(&d->worker->node->inbox, r.code);
    }
    d->begun = BEGUN_NOTHING;
    client_reply(d, c, &r);
    return true;
}
