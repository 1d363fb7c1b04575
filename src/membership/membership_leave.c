/*
 * membership_leave.c - shuts a node down: leaving the ring, temporary stop, or cluster shutdown.
 *
 * After a failover, a node's saved records are outdated. If all nodes stop together, no failover
 * must happen, so that each can resume with its records (membership_restore.c). A node with a data
 * directory therefore first announces its stop and keeps serving briefly. If all others announce
 * theirs too, each ends with the ring unchanged. A stopping node does not take over from a node
 * that disappears after such an announcement.
 *
 * If nodes misjudge each other, their saved rings differ, and the next start takes longer.
 */
#include "membership/membership_impl.h"

/* For the profile "lan"; see membership_scale(). */
#define REST_WAIT (1000 * USEC_PER_MSEC) /* for the next node to announce its stop */
#define REST_ASK  (150 * USEC_PER_MSEC)  /* poll this long after its start and before its end */
#define REST_ASKS 2u                     /* polls for each wait */
#define REST_MISS 16u /* no poll if more nodes than this keep running */

/* -- cluster shutdown -------------------------------------------------------------------------- */

/* True if the member has announced a temporary stop. */
static bool
member_rests(const struct membership *c, const struct swim_member *m)
{
    const struct ring_entry *op = ring_entries_find(c->ops, m->info->id);

    return m->info->phase == PHASE_DRAINING && (!op || op->state != RING_LEAVING);
}

/* Counts the other live nodes that own keys (*ret_all), and returns how many of them stop. */
static unsigned
count_resting(const struct membership *c, unsigned *ret_all)
{
    unsigned all = 0, resting = 0;
    struct swim_member m;

    for (size_t i = 1; swim_member_at(c->swim, i, &m); i++) {
        if ((m.state == MEMBER_ALIVE || m.state == MEMBER_SUSPECT) && m.info->weight > 0 &&
            m.info->phase != PHASE_JOINING) {
            all++;
            resting += member_rests(c, &m);
        }
    }
    *ret_all = all;
    return resting;
}

bool
membership_leave_is_shutdown(const struct membership *c, const struct swim_member *m)
{
    unsigned all;

    return member_rests(c, m) && ((c->leaving && !c->leaves_for_good) ||
                                  (c->self.weight == 0 && count_resting(c, &all) == all));
}

/* -- handover ---------------------------------------------------------------------------------- */

/* True if a plain stop means leaving the ring, because no other node has the data. */
static bool
stop_is_for_good(const struct membership *c)
{
    return c->settings->cluster.leave_on_stop == SETTINGS_LEAVE_AUTO && c->view->replicas < 2;
}

/* True if this node may have the last copy of keys that other nodes are still resyncing: too
 * many replicas are in resync, or no other node serves. */
static bool
copies_are_due(const struct membership *c)
{
    bool others_act = membership_others_serve(c);
    unsigned copying = 0;
    struct swim_member m;

    for (size_t i = 1; swim_member_at(c->swim, i, &m); i++) {
        const struct ring_entry *op = ring_entries_find(c->ops, m.info->id);
        bool returns = m.info->phase < PHASE_UP &&
                       (!others_act || (op && op->state == RING_SYNCING));
        bool compares = m.info->phase == PHASE_UP && m.info->ready == 0 &&
                        (m.info->features & CLUSTER_OFFERS) != 0;

        copying += m.state == MEMBER_ALIVE && m.info->weight > 0 && (returns || compares);
    }
    return copying > 0 && (!others_act || copying + 1 >= membership_replicas(c));
}

static bool
place_is_kept(const struct membership *c)
{
    const struct ring_entry *own = membership_self_entry(c);

    return own && own->state == RING_UP;
}

/* True if this node has records to offer that would end with it. */
static bool
offers_are_due(const struct membership *c)
{
    return c->unverified && membership_self_entry(c) && membership_others_serve(c) &&
           (c->leaves_for_good || c->settings->disk.data_dir[0] == '\0');
}

/* True if other nodes still need its records, as after a restart that was not awaited. */
static bool
place_is_needed(const struct membership *c, usec_t now)
{
    return now < c->leave_until && (offers_are_due(c) || (place_is_kept(c) && copies_are_due(c)));
}

/* Hands the keys over, now or once they are copied. Returns false if no node can take them. */
static bool
place_give(struct membership *c, usec_t now)
{
    if (!place_is_kept(c) || !membership_others_serve(c)) {
        return false;
    }
    c->leave_until = now + SETTINGS_LIVE(c->settings->cluster.drain_timeout);
    /* A temporary stop is a failover without the delay of failure detection. */
    membership_self_propose(c, PHASE_DRAINING, c->leaves_for_good ? RING_LEAVING : RING_SYNCING,
                            now);
    return true;
}

static void
hand_over(struct membership *c, bool for_good, usec_t now)
{
    c->rests = false;
    c->leaves_for_good = for_good;
    c->leave_until = now + SETTINGS_LIVE(c->settings->cluster.drain_timeout);
    if (place_is_needed(c, now) || !place_give(c, now)) {
        c->self.phase = PHASE_DRAINING;
        membership_ring_tell(c, now);
    }
}

/* True while it offers its records of keys with all other owners down or stopping. */
static bool
orphans_are_due(struct membership *c, usec_t now)
{
    if (now >= c->leave_until || !c->view->fallback || !membership_others_serve(c)) {
        return false;
    }
    if (c->view->orphans && !c->offers_orphans) {
        c->offers_orphans = true;
        membership_anti_entropy_request(c, false, now);
    }
    return c->offers_orphans && c->misses_some;
}

/* Finishes once no other node depends on this one. */
static void
hand_over_step(struct membership *c, usec_t now)
{
    const struct ring_entry *own;

    if (place_is_needed(c, now)) {
        membership_wake_by(c, c->leave_until);
        return;
    }
    (void)place_give(c, now);
    own = membership_self_entry(c);
    if (c->leaves_for_good && own) {
        bool ready = c->agreed && !c->view_stale && membership_others_ready(c);

        if (own->state == RING_LEAVING && !ready && now < c->leave_until) {
            membership_wake_by(c, c->leave_until);
            return;
        }
        membership_ring_remove(c, c->self.id, membership_clock_wall(c, now), now);
        membership_agree_begin(c, now);
        c->view_next = now;
        return;
    }
    if (own && orphans_are_due(c, now)) {
        membership_wake_by(c, c->leave_until);
        return;
    }
    if (c->agreed && c->applied_digest == c->digest) {
        /* its own workers have stopped serving too */
        c->left = true;
        membership_swim_step(c, &(struct swim_event){ .kind = SWIM_LEAVE }, now);
    }
}

/* -- both cases -------------------------------------------------------------------------------- */

void
membership_leave_begin(struct membership *c, bool for_good, usec_t now)
{
    bool keeps_records = c->settings->disk.data_dir[0] != '\0';

    c->leaving = true;
    if (keeps_records && !for_good && c->self.phase == PHASE_UP) {
        c->rests = true;
        c->leave_until = now + membership_scale(c, REST_WAIT);
        membership_ring_tell(c, now);
    } else {
        hand_over(c, for_good || stop_is_for_good(c), now);
    }
}

/* Polls the nodes that have not announced a stop. Gossip can miss a node, which would leave the
 * saved rings different. There is little time: a node exits once it has all announcements. */
static void
ask_others(struct membership *c)
{
    struct swim_member m;

    for (size_t i = 1; swim_member_at(c->swim, i, &m); i++) {
        if (m.state == MEMBER_ALIVE && !member_rests(c, &m)) {
            membership_call(c, &m.info->addr);
        }
    }
}

/* Returns the time of the next poll. */
static usec_t
rest_ask_at(const struct membership *c)
{
    return c->leave_until -
           membership_scale(c, c->rest_asks == 0 ? REST_WAIT - REST_ASK : REST_ASK);
}

/* Runs while this node has announced its stop and still serves. */
static void
rest_step(struct membership *c, usec_t now)
{
    const struct ring_entry *own = membership_self_entry(c);
    unsigned all, resting = count_resting(c, &all);

    if (own && own->state == RING_UP && resting == all) {
        c->left = true; /* no SWIM_LEAVE: it serves until the process ends */
        return;
    }
    if (resting > c->resting) { /* they are being stopped one by one: the next one may follow */
        c->leave_until = now + membership_scale(c, REST_WAIT);
        c->rest_asks = 0;
    }
    c->resting = resting;
    if (!own || own->state != RING_UP || now >= c->leave_until) {
        hand_over(c, stop_is_for_good(c), now);
        return;
    }
    if (c->rest_asks < REST_ASKS && now >= rest_ask_at(c)) {
        c->rest_asks++;
        if (all - resting <= REST_MISS) {
            ask_others(c);
        }
    }
    membership_wake_by(c, c->rest_asks < REST_ASKS ? rest_ask_at(c) : c->leave_until);
}

void
membership_leave_step(struct membership *c, usec_t now)
{
    if (c->left) {
        return;
    }
    if (c->rests) {
        rest_step(c, now);
    } else {
        hand_over_step(c, now);
    }
}
