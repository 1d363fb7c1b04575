/*
 * membership_leave.c - a node that ends: it gives its place in the ring up for good, keeps it while
 * others act for its keys, or ends together with all others.
 *
 * Where others act for its keys, what a node holds is old when it is started again.  If all nodes
 * are stopped at once nobody has to, and nobody must: each is to go on with what it has
 * (membership_restore.c), and may only if no fact about the ring says that others acted.  So a node
 * that has a data directory first says no more than that it ends, and acts on for a moment.  If all
 * others say so too, each ends with the facts as they are.  Who disappears having said so has ended
 * in that way, or was killed while it did: for who ends as well that is no reason to take over.
 *
 * If nodes are mistaken about each other, their facts differ, and the next start takes longer.
 */
#include "membership/membership_impl.h"

/* For the profile "lan"; membership_scale() makes the others of it. */
#define REST_WAIT (1000 * USEC_PER_MSEC) /* for the next one to say that it ends, too */
#define REST_ASK  (150 * USEC_PER_MSEC)  /* ... so long after that begins and before it ends, */
#define REST_ASKS 2u                     /* ... so twice, it is asked */
#define REST_MISS 16u /* if more say nothing, most go on and need not be asked */

/* -- all end at once --------------------------------------------------------------------------- */

/* True if the node says that it ends, and will be back. */
static bool
member_rests(const struct membership *c, const struct swim_member *m)
{
    const struct ring_entry *op = ring_entries_find(c->ops, m->info->id);

    return m->info->phase == PHASE_DRAINING && (!op || op->state != RING_LEAVING);
}

/* How many others rest of those that are there; *ret_all: of all that hold keys. */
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

/* -- others go on ------------------------------------------------------------------------------ */

/* True if a node that is stopped, and not told more, leaves for good as long as others go on: with
 * one copy of a key nobody else has what it holds. */
static bool
stop_is_for_good(const struct membership *c)
{
    return c->settings->cluster.leave_on_stop == SETTINGS_LEAVE_AUTO && c->view->replicas < 2;
}

/*
 * True if this node may have what no other has yet, but one will have soon: so many are copying to
 * their old places that of some keys it holds the last copy, or nobody else acts at all.
 */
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

/* True if the ring says that it acts. */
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

/* Others act for its keys from now on, or as soon as they have them.  False: nobody could. */
static bool
place_give(struct membership *c, usec_t now)
{
    if (!place_is_kept(c) || !membership_others_serve(c)) {
        return false;
    }
    c->leave_until = now + SETTINGS_LIVE(c->settings->cluster.drain_timeout);
    /* If it is to be back, as if it had died; but nobody waits. */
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

/* True while it offers its records of keys whose other owners are down, or stop too. */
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

/* Ends when nobody counts on it any more. */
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
    if (c->agreed && c->lived_by == c->digest) { /* nor does any of its own threads act */
        c->left = true;
        membership_swim_step(c, &(struct swim_event){ .kind = SWIM_LEAVE }, now);
    }
}

/* -- either ------------------------------------------------------------------------------------ */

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

/*
 * News are told a few times, to whom chance names: now and then one is not among them.  For a
 * moment that does no harm, but here it would leave the nodes with other facts.  A node that
 * has heard of all is gone soon.
 */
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

/* When the others are asked next. */
static usec_t
rest_ask_at(const struct membership *c)
{
    return c->leave_until -
           membership_scale(c, c->rest_asks == 0 ? REST_WAIT - REST_ASK : REST_ASK);
}

/* It acts, and has said that it ends. */
static void
rest_step(struct membership *c, usec_t now)
{
    const struct ring_entry *own = membership_self_entry(c);
    unsigned all, resting = count_resting(c, &all);

    if (own && own->state == RING_UP && resting == all) {
        c->left = true; /* swim is not told: until the process ends it serves */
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
