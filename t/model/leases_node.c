/*
 * leases_node.c - models how membership drives the consensus, and checks the invariants.
 */
#include "leases_world.h"
#include <assert.h>

/* -- invariants -------------------------------------------------------------------------------- */

/* Faults are worst in the middle of a change. */
static void
world_hasten(void)
{
    if (!world.is_healed && pick(3) == 0) {
        world.is_hastened = true;
        world.until = world.now + (pick(2) == 0 ? 0 : pick(10 * MSEC));
    }
}

/* Returns NULL if no node has used that ring. */
static const struct epoch *
epoch_find(const struct vote_ring *r)
{
    for (unsigned i = world.epochs; i-- > 0;) {
        if (ring_plan_order(&world.epoch[i].ring, r) == 0) {
            return &world.epoch[i];
        }
    }
    return NULL;
}

/* The run of a requested entry is the digest that the request is based on. */
static void
changes_check(const struct epoch *is)
{
    for (const struct epoch *was = world.epoch; was < is; was++) {
        bool is_before = ring_plan_is_same_series(&was->ring, &is->ring) &&
                         was->ring.epoch + 1 == is->ring.epoch;

        for (unsigned i = 0; is_before && i < world.count; i++) {
            const struct ring_entry *op = ring_entries_at(is->entries, i);

            if (!ring_entry_is_same(op, ring_entries_at(was->entries, i)) &&
                op->run != was->ring.digest) {
                world.fault = "an entry was requested for another ring";
            }
        }
    }
}

static void
epoch_check(const struct consensus_status *s)
{
    const struct epoch *known = epoch_find(&s->ring);

    if (known) {
        if (known->ring.digest != ring_entries_digest(s->entries) ||
            !ring_plan_has_same_voters(&known->ring, &s->ring)) {
            world.fault = "an epoch has two rings";
        }
        return;
    }
    assert(world.epochs < EPOCHS);
    world.epoch[world.epochs] = (struct epoch){ s->ring, ring_entries_copy(s->entries, NULL) };
    changes_check(&world.epoch[world.epochs++]);
    world.decided++;
    world_hasten();
}

bool
node_serves(unsigned i, unsigned key)
{
    const struct model_node *n = &world.node[i];

    return n->consensus && node_clock(n) < consensus_status(n->consensus)->lease_until &&
           (n->keys_in_use >> key & 1) != 0;
}

static void
exclusion_check(unsigned i)
{
    for (unsigned key = 0; key < KEYS; key++) {
        for (unsigned j = 0; j < world.count && node_serves(i, key); j++) {
            if (j != i && node_serves(j, key) &&
                (world.disks == DISKS_ALL ||
                 ring_plan_is_same_series(&consensus_status(world.node[i].consensus)->ring,
                                          &consensus_status(world.node[j].consensus)->ring))) {
                world.fault = "two nodes serve a key";
            }
        }
    }
}

/* -- a node ------------------------------------------------------------------------------------ */

static void
packet_send(unsigned from, unsigned to, const struct vote_message *m, bool is_whole)
{
    for (unsigned copies = pick(50) == 0 ? 2 : 1; copies > 0 && world.queued < QUEUE; copies--) {
        unsigned delay = pick(100) >= world.late ? 3 : pick(4) == 0 ? 2500 : 300;
        struct packet *p = &world.queue[world.queued];

        if ((world.cut[from] >> to & 1) == 0 && pick(100) >= world.loss) {
            p->at = world.now + 1 + pick(delay * MSEC);
            p->to = to;
            p->from = (struct vote_voter){ from + 1, world.node[from].run };
            p->is_whole = is_whole;
            p->message = *m;
            p->changes.count = 0;
            if (m->changes) {
                p->changes = *m->changes;
            }
            world.queued++;
        }
    }
}

static void
node_send(void *arg, node_id to, const struct vote_message *m)
{
    const struct model_node *n = arg;

    epoch_check(consensus_status(n->consensus));
    packet_send((unsigned)(n - world.node), (unsigned)to - 1, m, false);
}

static void
node_fetch(void *arg, node_id from)
{
    const struct consensus *other = world.node[from - 1].consensus;

    if (other) {
        struct vote_message news = consensus_news(other);

        packet_send((unsigned)from - 1, (unsigned)((struct model_node *)arg - world.node), &news,
                    true);
    }
}

void
node_receive(struct model_node *n, struct packet *p)
{
    p->message.changes = &p->changes;
    if (p->is_whole) {
        consensus_learn(n->consensus, &p->message.ring, epoch_find(&p->message.ring)->entries,
                        node_clock(n));
    } else {
        consensus_receive(n->consensus, p->from, &p->message, node_clock(n));
    }
    epoch_check(consensus_status(n->consensus));
}

/* The keys of which the node is the primary in its view. */
static unsigned
node_own_keys(unsigned i)
{
    unsigned keys = 0;

    for (unsigned key = 0; key < KEYS; key++) {
        keys |= (unsigned)(primary_of(world.node[i].serving, key) == i) << key;
    }
    return keys;
}

/* Builds a view of the agreed ring. The node knows of an end or a restart only without a cut. */
static void
node_view(unsigned i)
{
    struct model_node *n = &world.node[i];
    const struct consensus_status *s = consensus_status(n->consensus);
    unsigned serving = 0;
    struct plan_member all[NODES];
    err_t e;

    for (unsigned j = 0; j < world.count; j++) {
        const struct ring_entry *op = ring_entries_find(s->entries, j + 1);
        bool has_ended = !world.node[j].consensus && (world.cut[i] >> j & 1) == 0;

        all[j] = (struct plan_member){
            .id = j + 1,
            .run = world.node[j].run,
            .voter_run = has_ended && world.mutant == MUTANT_WRITTEN_OFF
                             ? 0
                             : world.node[j].disk.voter_run,
            .state = has_ended ? PLAN_ENDED : n->absent >> j & 1 ? PLAN_ABSENT : PLAN_LIVE,
            .is_placed = cluster_entry_votes(op, false),
            .serves = cluster_entry_is_serving(op) && (n->skipped >> j & 1) == 0,
        };
        serving |= (unsigned)all[j].serves << j;
    }
    if (n->digest != s->ring.digest || n->serving != serving) {
        bool follows = s->follows == n->digest || world.mutant == MUTANT_HASTY;

        n->applied_at = world.now + pick(20 * MSEC);
        n->served = follows && n->skipped == 0 && !n->has_skipped ? n->serving : 0;
    }
    n->has_skipped = n->skipped != 0;
    n->digest = s->ring.digest;
    n->serving = serving;
    n->view_at = INT64_MAX;
    n->keys &= world.mutant == MUTANT_WIDE ? ~0u : node_own_keys(i);
    e = consensus_set_members(n->consensus, (struct plan_members){ all, world.count },
                              n->digest + n->skipped);
    assert(e == ERR_OK);
}

/* Requests entries by which these nodes serve, and those own keys. */
void
node_request(struct model_node *n, unsigned serving, unsigned placed)
{
    const struct consensus_status *s = consensus_status(n->consensus);

    n->request.count = 0;
    n->base = s->ring.digest;
    for (unsigned j = 0; j < ring_entries_count(s->entries); j++) {
        struct ring_entry op = *ring_entries_at(s->entries, j);
        uint8_t state = serving >> j & 1 ? RING_UP : placed >> j & 1 ? RING_SYNCING : RING_JOINING;

        if (op.state != state) {
            op.state = state;
            op.stamp++;
            op.run = n->base;
            (void)ring_changes_add(&n->request, &op);
        }
    }
}

/* The ring barrier: returns the keys whose former primary has applied the node's ring. */
static unsigned
node_handed_keys(unsigned i)
{
    const struct model_node *n = &world.node[i];
    unsigned keys = 0;

    for (unsigned key = 0; key < KEYS && n->served != 0; key++) {
        const struct model_node *was = &world.node[primary_of(n->served, key)];

        keys |= (unsigned)(was->consensus && was->digest == n->digest &&
                           world.now >= was->applied_at) << key;
    }
    return keys & node_own_keys(i);
}

/* Ends the write that is due. Returns the last save that is synced. */
static uint64_t
disk_sync(struct model_node *n)
{
    struct model_disk *d = &n->disk;

    if (d->sync_at != 0 && world.now >= d->sync_at) {
        d->synced = d->next;
        d->sync_at = 0;
        n->saved = d->synced.number;
        world_hasten();
    }
    return world.mutant == MUTANT_UNSAVED ? n->given : n->saved;
}

/* Begins the write that the node asks for. */
static void
disk_write(struct model_node *n)
{
    const struct consensus_status *s = consensus_status(n->consensus);
    struct model_disk *d = &n->disk;
    bool hangs = world.disks == DISKS_SOME && !world.is_healed && pick(30) == 0;

    if (n->given != s->save) {
        n->given = s->save;
        d->next = (struct saved_votes){ .number = s->save, .voter_run = s->voter_run,
                                        .votes = consensus_votes(n->consensus) };
        d->next.changes = d->next.votes.changes ? *d->next.votes.changes : d->next.changes;
        d->sync_at = world.now + 1 + pick((hangs ? 4000 : pick(4) == 0 ? 60 : 3) * MSEC);
        n->wake_at = world.now + 1;
    }
    n->wake_at = d->sync_at != 0 && d->sync_at < n->wake_at ? d->sync_at : n->wake_at;
    d->is_overdue = d->sync_at != 0 && (d->is_overdue || n->unsaved != s->unsaved);
    n->unsaved = s->unsaved;
}

/* As membership_votes_step() and membership_quorum_step(). */
void
node_step(unsigned i)
{
    struct model_node *n = &world.node[i];
    const struct consensus_status *s = consensus_status(n->consensus);
    struct consensus_report report = { .uses_leases = true, .is_settled = true };
    usec_t left;

    if (world.now >= n->view_at) {
        node_view(i);
    }
    if (world.is_healed) {
        node_request(n, ~0u, ~0u);
    }
    report.request = n->base == s->ring.digest ? &n->request : NULL;
    if (2 * (unsigned)__builtin_popcount(n->absent) < world.count) {
        report.founds = epoch_find(&s->ring)->entries; /* a step may free s->entries */
    }
    report.applied = world.now >= n->applied_at ? n->digest : 0;
    report.saves = n->saves;
    report.saved = disk_sync(n);
    report.is_waiting = n->keys != node_own_keys(i);
    left = consensus_step(n->consensus, &report, node_clock(n)) - node_clock(n);
    if (n->digest != s->ring.digest && n->view_at == INT64_MAX) {
        n->view_at = world.now + pick(pick(8) == 0 && !world.is_healed ? 1500 * MSEC : 10 * MSEC);
    }
    n->wake_at = world.now + 1 + (usec_t)((double)left / n->rate);
    n->wake_at = world.now < n->applied_at && n->applied_at < n->wake_at ? n->applied_at
                                                                         : n->wake_at;
    n->wake_at = n->view_at < n->wake_at ? n->view_at : n->wake_at;
    disk_write(n);
    if ((!s->is_verified || s->doubts != n->doubts) && world.mutant != MUTANT_LEFT_OUT) {
        n->keys = n->keys_in_use = 0;
    }
    n->keys = s->is_agreed && s->is_verified ? node_own_keys(i) : n->keys;
    n->keys |= s->is_verified && n->digest == s->ring.digest ? node_handed_keys(i) : 0;
    n->keys_in_use = world.now >= n->applied_at ? n->keys : n->keys_in_use;
    n->doubts = s->doubts;
    epoch_check(s);
    exclusion_check(i);
    world.events++;
}

/* Tells a node which others are dead. It skips them in its view if it is in a minority. */
void
node_learn(unsigned i, unsigned absent)
{
    struct model_node *n = &world.node[i];

    if (n->consensus) {
        n->absent = absent & ~(1u << i) & ((1u << world.count) - 1);
        n->skipped = 2 * (unsigned)__builtin_popcount(n->absent) < world.count ? 0 : n->absent;
        n->wake_at = n->view_at = world.now;
    }
}

/* As membership_disk_resume(). */
static void
node_resume(struct model_node *n)
{
    struct saved_votes *saved = &n->disk.synced;
    struct ring_entries *entries = ring_entries_copy(epoch_find(&saved->votes.ring)->entries, NULL);

    assert(entries);
    saved->votes.changes = &saved->changes;
    if (world.mutant == MUTANT_UNRESUMED) {
        saved->votes.number = saved->votes.accepted = 0;
    }
    consensus_resume(n->consensus, saved->voter_run, &saved->votes, entries, node_clock(n));
}

/* Starts a process with its saved votes, and any earlier ring. */
void
node_start(unsigned i)
{
    struct model_node *n = &world.node[i];
    const struct epoch *saved = &world.epoch[pick(world.epochs)];
    struct consensus_config config = { .send = node_send, .fetch = node_fetch, .arg = n };
    bool keeps_run = world.mutant == MUTANT_AMNESIA && n->run != 0;

    consensus_free(n->consensus);
    *n = (struct model_node){ .run = n->run + (keeps_run ? 0 : RUN_STEP), .rate = n->rate,
                              .disk = n->disk, .saves = n->disk.voter_run != 0 };
    config.self = (struct vote_voter){ i + 1, n->run };
    n->consensus = consensus_new(&config, node_clock(n));
    assert(n->consensus);
    if (n->disk.sync_at != 0 && (n->disk.is_overdue || pick(2) == 0)) {
        n->disk.synced = n->disk.next;
    }
    n->disk.sync_at = 0;
    n->disk.is_overdue = false;
    if (n->disk.synced.votes.ring.generation != 0) {
        node_resume(n);
    }
    n->disk.voter_run = n->saves ? consensus_status(n->consensus)->voter_run : 0;
    consensus_learn(n->consensus, &saved->ring, saved->entries, node_clock(n));
    node_learn(i, world.cut[i]);
}
