/*
 * transitions.c - applies one state transition: gossip, a fault or a worker step.
 */
#include "workers.h"
#include <assert.h>
#include <stdlib.h>

/* -- gossip ------------------------------------------------------------------------------------ */

/* membership_write_state(): writes a node's ring, and returns the number of messages. */
static size_t
ring_write(const struct node *n, struct vote_message *vote, struct gossip_message *m)
{
    size_t count = 0;

    for (; count < ring_entries_count(n->whole.handle.ops); count++) {
        m[count] = (struct gossip_message){ .kind = GOSSIP_RING,
                                            .op = *ring_entries_at(n->whole.handle.ops, count) };
    }
    if (membership_is_voted(&n->whole.handle)) {
        *vote = consensus_news(&n->consensus);
        m[count++] = (struct gossip_message){ .kind = GOSSIP_VOTE, .vote = vote };
    }
    return count;
}

static bool
do_talk(struct world *w, int i, int j)
{
    const struct node *from = w->node[i], *was = w->node[j];
    struct gossip_message m[MODEL_NODES + 2];
    struct vote_message vote;
    struct swim swim = was->swim;
    size_t count = ring_write(from, &vote, m);
    bool news = swim_model_gossip(&from->swim, &swim);

    if (!news && from->whole.handle.digest == was->whole.handle.digest &&
        was->whole.handle.life->has_met) {
        return false;
    }
    world_own(w, j)->swim = swim;
    node_hear(w, j, i, true, m, count);
    return true;
}

/* request_send() of membership_barrier.c */
static bool
do_ask(struct world *w, int i, int j)
{
    const struct membership *c = &w->node[i]->whole.handle;
    const struct ring_entry *cause =
        model.facts ? ring_entries_find(c->ops, c->barrier->cause) : NULL;
    struct gossip_message m[2] = { { .kind = GOSSIP_AGREE, .seq = 1, .ring_digest = c->digest },
                                   { .kind = GOSSIP_RING } };
    const struct membership *theirs = &w->node[j]->whole.handle;
    const struct membership_barrier *b = theirs->barrier;

    if (!membership_barrier_is_open(c) || w->node[i]->swim.info[j].id == 0 ||
        w->node[i]->swim.state[j] != MEMBER_ALIVE || w->agreed[j][i] == c->digest ||
        (b->questioner.port == i + 1 && b->question.ring_digest == c->digest) ||
        membership_list_has(&c->barrier->confirmed, MODEL_ID + (unsigned)j)) {
        return false;
    }
    if (cause) {
        m[1].op = *cause;
    } else if (theirs->life->has_met) {
        consensus_learn(&world_own(w, j)->consensus, &c->ring->agreed, c->ops, 0);
        node_control(w, j);
    }
    node_hear(w, j, i, false, m, cause ? 2 : 1);
    return true;
}

static bool
do_agreed(struct world *w, int i, int j)
{
    struct gossip_message m = { .kind = GOSSIP_AGREED, .seq = 1, .ring_digest = w->agreed[i][j] };

    if (m.ring_digest == 0) {
        return false;
    }
    w->agreed[i][j] = 0;
    node_hear(w, j, i, false, &m, 1);
    return true;
}

/* Node i answers the poll of node j: membership_majority_received() */
static bool
do_pong(struct world *w, int i, int j)
{
    const struct membership *c = &w->node[j]->whole.handle;

    if (c->majority->state == MAJORITY_YES || c->swim->info[i].id == 0 ||
        membership_list_has(&c->majority->heard, MODEL_ID + (unsigned)i)) {
        return false;
    }
    node_hear(w, j, i, false, &(struct gossip_message){ .kind = GOSSIP_ACK }, 1);
    return true;
}

/* -- voters ------------------------------------------------------------------------------------ */

/* The voters decide the request of node i. */
static bool
do_vote(struct world *w, int i)
{
    const struct membership *c = &w->node[i]->whole.handle;

    if (c->votes->request.count == 0 || c->digest != w->voters.status.ring.digest) {
        return false;
    }
    consensus_model_decide(&w->voters, &c->votes->request);
    return true;
}

static bool
do_follow(struct world *w, int i)
{
    if (!w->node[i]->whole.handle.life->has_met &&
        w->node[i]->whole.handle.self.phase == PHASE_JOINING) {
        return false; /* the voters do not know of it */
    }
    if (w->node[i]->consensus.status.ring.epoch == w->voters.status.ring.epoch) {
        return false;
    }
    world_own(w, i)->consensus = w->voters;
    node_control(w, i);
    return true;
}

/* -- faults ------------------------------------------------------------------------------------ */

static bool
do_end(struct world *w, int i)
{
    struct node *n = world_own(w, i);

    node_end(n);
    w->cut_off[i] = w->doubts[i] = false;
    for (int k = 0; k < 2; k++) {
        if (w->wait[k].version != 0 && w->wait[k].by == i) {
            w->wait[k] = (struct commit_wait){ 0 };
        }
    }
    world_forget(w, i);
    return true;
}

/* A peaceful stop loses no write, unless the last replica ends with it. */
static bool
do_exit(struct world *w, int i)
{
    uint8_t floor = w->floor;

    do_end(w, i);
    w->floor = model.exits_whole ? floor : w->floor;
    return true;
}

static bool
do_start(struct world *w, int i)
{
    w->left.starts--;
    for (int j = 0; j < MODEL_NODES; j++) { /* link_down() */
        for (unsigned k = 0; k < model.workers; k++) {
            struct track *t = &world_own(w, j)->track[k][i];

            t->paged = false;
            t->page = 0;
            t->gap = 0; /* link_up() */
        }
    }
    node_start(w, i, false);
    return true;
}

static bool
do_bury(struct world *w, int i, int j)
{
    const struct node *n = w->node[i];

    if (n->swim.info[j].id == 0 || n->swim.state[j] != MEMBER_ALIVE ||
        (w->node[j]->runs && w->left.burials == 0)) {
        return false;
    }
    w->left.burials -= w->node[j]->runs;
    swim_model_declare_dead(&world_own(w, i)->swim, j);
    node_control(w, i);
    if (w->node[j]->runs) {
        w->cut_off[j] = true;
        world_forget(w, j);
    }
    world_doubt(w, i);
    return true;
}

/* The replies to its poll are late: majority_judge() */
static bool
do_timeout(struct world *w, int i)
{
    struct membership *c;

    if (w->left.timeouts == 0 || w->node[i]->whole.handle.majority->state != MAJORITY_POLLING) {
        return false;
    }
    w->left.timeouts--;
    c = &world_own(w, i)->whole.handle;
    c->majority->state = MAJORITY_NO;
    c->out.view_stale = true;
    node_control(w, i);
    return true;
}

static bool
do_rest(struct world *w, int i, bool for_good)
{
    struct membership_out out;
    struct node *n = world_own(w, i);

    w->left.rests--;
    membership_leave(&n->whole.handle, for_good, world_time(w), &out);
    if (out.view) {
        struct sight *s = calloc(1, sizeof *s);

        assert(s);
        s->view = out.view;
        sight_use(&n->made, s);
    }
    node_control(w, i);
    return true;
}

bool
transition_apply(struct world *w, struct transition m)
{
    const struct node *n = w->node[m.i];
    bool both = n->runs && w->node[m.j]->runs;

    switch ((enum move_kind)m.kind) {
    case MOVE_TALK:
        return both && do_talk(w, m.i, m.j);
    case MOVE_ASK:
        return both && do_ask(w, m.i, m.j);
    case MOVE_AGREED:
        return w->node[m.j]->runs && do_agreed(w, m.i, m.j);
    case MOVE_ADOPT:
        return n->runs && worker_look(w, m.i, m.w);
    case MOVE_SWEEP:
        return n->runs && worker_sweep(w, m.i);
    case MOVE_EFFECT:
        return worker_hear(w, m.i, m.j, m.w);
    case MOVE_GIVE_UP:
        return worker_give_up(w, m.i, m.j, m.w);
    case MOVE_PULL:
        return n->runs && worker_pull(w, m.i, m.j, m.w);
    case MOVE_PAGE:
        return n->runs && worker_page(w, m.i, m.j, m.w);
    case MOVE_EXIT:
        return n->runs && n->whole.handle.life->has_left && do_exit(w, m.i);
    case MOVE_MISS:
        return both == false && n->runs && w->node[m.j]->run > 0 && do_bury(w, m.i, m.j);
    case MOVE_GAP:
        return both && worker_tell_gap(w, m.i, m.j, m.w);
    case MOVE_HAND_OFF:
        return n->runs && worker_hand_off(w, m.i);
    case MOVE_PONG:
        return both && do_pong(w, m.i, m.j);
    case MOVE_VOTE:
        return n->runs && do_vote(w, m.i);
    case MOVE_FOLLOW:
        return n->runs && do_follow(w, m.i);
    case MOVE_TIMEOUT:
        return n->runs && do_timeout(w, m.i);
    case MOVE_WRITE:
        return n->runs && worker_write(w, m.i, m.w, m.j);
    case MOVE_KILL:
        return n->runs && w->left.kills > 0 && (w->left.kills--, do_end(w, m.i));
    case MOVE_START:
        return !n->runs && w->left.starts > 0 && do_start(w, m.i);
    case MOVE_BURY:
        return both && do_bury(w, m.i, m.j);
    case MOVE_REST:
        return n->runs && w->left.rests > 0 && n->whole.handle.life->stage == STOP_NONE &&
               do_rest(w, m.i, m.j);
    case MOVE_DROP:
        return both && w->left.drops > 0 && n->track[m.w][m.j].flights > 0 &&
               (w->left.drops--, worker_drop(w, m.i, m.j, m.w), true);
    case MOVES:
        break;
    }
    return false;
}
