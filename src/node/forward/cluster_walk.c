#include "node/forward/cluster_walk.h"
#include "base/hash.h"
#include "base/num.h"
#include "cluster/isolation.h"
#include "node/command/key_walk.h"
#include "node/command/walk_step.h"
#include "node/core/tenant.h"
#include "node/forward/admit.h"
#include "node/forward/cluster_explain.h"
#include "node/forward/near_track.h"
#include "types/key_scope.h"

#include <stdlib.h>

/* For which steps may fail, on top of peer_timeout. A failover takes up to 6 s. */
#define PATIENCE      (7 * USEC_PER_SEC)
#define RESTARTS_MAX  32u  /* of one command */
#define PAGE_STEPS    16u  /* after which a page ends, even with few keys, */
#define KEYS_PER_STEP 128u /* ... and one more step for so many wanted keys */

static const enum reply_code status_errors[WALK_STATUSES] = {
    [WALK_NO_DUMPS] = RPL_WALK_REFUSED, [WALK_NO_FLUSHES] = RPL_PREFIX_REFUSED,
    [WALK_NO_RULES] = RPL_PREFIX_LIMIT, [WALK_CLOCK] = RPL_PREFIX_CLOCK,
    [WALK_READ_ONLY] = RPL_READ_ONLY,   [WALK_NO_MEMORY] = RPL_WALK_TOO_LARGE,
};

/* -- the nodes --------------------------------------------------------------------------------- */

/* True if the walk has a position for the node. That depends on the ring alone. */
static bool
node_is_visited(const struct view_node *n)
{
    return n->in_ring || n->in_next;
}

/* True if the node has no part in the action. */
static bool
node_is_skipped(const struct view_node *n, enum walk_action action)
{
    if (n->serving) {
        return false;
    }
    /* As for flush_all: a dead node may return with its old data, unless it must resync. */
    return action <= WALK_COUNT || n->state == MEMBER_LEFT ||
           (n->state == MEMBER_DEAD &&
            (!n->in_ring || n->place == RING_SYNCING || n->place == RING_REPLACED));
}

/* Returns the index in the view of the n-th node of the walk. */
static uint16_t
node_at(const struct view *v, uint32_t n)
{
    uint16_t i = 0;

    while (!node_is_visited(&v->node[i]) || n-- > 0) {
        i++;
    }
    return i;
}

/* True if a member is of a release without the capability. An unknown dead member has none. */
static bool
view_has_old_node(const struct view *v, enum member_capability capability)
{
    for (uint16_t i = 0; i < v->count; i++) {
        const struct view_node *n = &v->node[i];
        bool counts = n->state < MEMBER_DEAD || (node_is_visited(n) && n->info.features != 0);

        if (view_is_member(v, i) && counts && !member_can(&n->info, capability)) {
            return true;
        }
    }
    return false;
}

/* Returns the digest of the layout, which is not 0, and counts the nodes to visit. */
static uint64_t
layout_of(const struct worker *w, uint32_t *ret_nodes)
{
    const struct view *v = w->view;
    uint64_t parts[2] = { v ? v->ring_digest : 0, v ? 0 : (uint64_t)w->node->facts.start };

    *ret_nodes = v ? 0 : 1;
    for (uint16_t i = 0; v && i < v->count; i++) {
        *ret_nodes += node_is_visited(&v->node[i]);
        parts[1] += v->node[i].serving ? v->node[i].info.nonce : 0;
    }
    return hash_bytes(parts, sizeof parts) | 1;
}

/* True if most nodes may be serving behind a partition. Nodes that have announced their stops are
 * not, and get the deletion when they resync. Quorum keys need their majority in any case. */
static bool
majority_may_be_elsewhere(const struct view *v)
{
    unsigned stopped = 0, unheard = 0;

    for (const struct view_node *n = v->node; n < v->node + v->count; n++) {
        stopped += n->in_ring && n->state == MEMBER_LEFT;
        unheard += n->in_ring && (n->state == MEMBER_SUSPECT || n->state == MEMBER_DEAD);
    }
    return v->minority && (stopped == 0 || unheard > 0 || v->quorum.is_used);
}

/* True if the ring gives the action a meaning. Otherwise keys would be left out silently. */
static bool
view_is_usable(const struct view *v, enum walk_action action)
{
    bool serves = false;

    for (uint16_t i = 0; i < v->count && !serves; i++) {
        serves = v->node[i].serving;
    }
    if (action == WALK_LIST) {
        return serves && (!v->orphans || v->fallback);
    }
    return serves && !majority_may_be_elsewhere(v) && !isolation_holds(v);
}

/* -- the course -------------------------------------------------------------------------------- */

static void
patience_renew(const struct client *d)
{
    const struct worker *w = d->worker;

    d->walk->patient_until =
        w->now + PATIENCE + SETTINGS_LIVE(w->node->settings->cluster.peer_timeout);
}

/* Returns false if out of memory. */
static bool
parts_begin(struct key_walk *walk, const struct view *v)
{
    free(walk->part);
    walk->part = calloc(walk->nodes + 1, sizeof *walk->part);
    for (unsigned i = 0, n = 0; walk->part && v && i < v->count; i++) {
        if (node_is_visited(&v->node[i])) {
            walk->part[n++].node = v->node[i].info.id;
        }
    }
    return walk->part != NULL;
}

/* Nodes of 0.3.0 can count only before they delete, and those of 0.4.0 lose the count when the
 * version is raised. A scope cannot be counted before. */
static void
count_plan(struct key_walk *walk, const struct view *v)
{
    bool is_first = walk->kind == KEY_WALK_DRY_RUN ||
                    (!walk->skips_count && !walk->scope && v && view_has_old_node(v, CAN_RAISES));

    walk->counts_in = is_first ? WALK_COUNT : WALK_SWEEP;
    walk->action = is_first ? WALK_COUNT : WALK_STAMP;
}

/* Begins the walk, or starts its action again after a change of the layout. Returns an error, or
 * RPL_OK. */
static enum reply_code
layout_follow(struct client *d)
{
    const struct view *v = d->worker->view;
    struct key_walk *walk = d->walk;
    uint64_t before = walk->layout;

    if (before != 0 && walk->view_number == (v ? v->number : 0)) {
        return RPL_OK;
    }
    walk->view_number = v ? v->number : 0;
    walk->layout = layout_of(d->worker, &walk->nodes);
    if (before == 0) {
        walk->at = walk_codec_read_cursor(walk->from, walk->nodes, walk->layout);
        patience_renew(d);
    } else if (walk->layout != before) {
        walk->at = (struct walk_position){ 0 };
        walk->checks_version = false;
        walk->restarts++;
        walk->count = walk->kind == KEY_WALK_DRY_RUN ? 0 : walk->count;
    }
    if (walk->action != WALK_LIST && before == 0) {
        count_plan(walk, v);
    }
    if (walk->action != WALK_LIST && walk->layout != before && !parts_begin(walk, v)) {
        return RPL_WALK_TOO_LARGE;
    }
    if (v && view_has_old_node(v, walk->scope ? CAN_POOLS : CAN_WALKS)) {
        return RPL_WALK_OLD_NODE;
    }
    return walk->restarts > RESTARTS_MAX ? RPL_WALK_INCOMPLETE : RPL_OK;
}

/* Moves a listing on after a step, and leaves its outcome in walk->status. */
static void
listing_take(struct client *d, const struct walk_result *result)
{
    struct key_walk *walk = d->walk;

    walk->status = result->status;
    if (result->status > WALK_DONE) {
        return;
    }
    if (!key_walk_add(d, result->keys)) {
        walk->status = WALK_NO_MEMORY;
    }
    walk->steps++;
    walk->at.cursor = result->status == WALK_DONE ? 0 : result->cursor;
    walk->at.node += result->status == WALK_DONE;
}

static void
result_take(struct client *d, node_id from, const struct walk_result *result)
{
    struct key_walk *walk = d->walk;
    struct key_walk_part *part = walk->part;

    if (walk->action == WALK_LIST) {
        listing_take(d, result);
        return;
    }
    while (part < walk->part + walk->nodes && part->node != from) {
        part++; /* there is a spare one at the end */
    }
    part->status = result->status;
    if (result->status > WALK_DONE) {
        return;
    }
    part->cursor = result->cursor;
    part->percent = result->status == WALK_DONE ? 100 : result->percent;
    part->count = walk->action == WALK_SWEEP ? result->version : part->count + result->count;
    if (walk->may_raise) { /* the count is that of its late steps */
        walk->restarts = (uint32_t)num_max_u64(walk->restarts, part->count);
    }
    if (walk->may_raise ||
        (walk->action == WALK_STAMP && !walk->checks_version && !walk->has_version)) {
        walk->version = num_max_u64(walk->version, result->version);
    }
}

void
cluster_walk_on_reply(struct client *d, node_id from, struct slice reply)
{
    struct walk_result result;

    if (d->walk->kind == KEY_WALK_EXPLAIN) {
        cluster_explain_on_reply(d, from, reply);
    } else if (walk_codec_read_result(reply, &result)) {
        result_take(d, from, &result);
    }
}

/* Sums up a round of steps on all nodes. */
static void
parts_sum(struct key_walk *walk)
{
    uint64_t count = 0, percent = 0;

    walk->status = WALK_MORE;
    walk->at.node = 0;
    for (const struct key_walk_part *p = walk->part; p < walk->part + walk->nodes; p++) {
        walk->status = p->status > walk->status ? p->status : walk->status;
        walk->at.node += p->status == WALK_DONE;
        count += p->count;
        percent += p->percent;
    }
    walk->count = walk->action == walk->counts_in ? count : walk->count;
    walk->percent = (uint8_t)(walk->nodes > 0 ? percent / walk->nodes : 0);
}

/* Ends the walk, or blocks the client for another attempt, unless the last step has succeeded. */
static bool
status_is_good(struct client *d)
{
    struct key_walk *walk = d->walk;

    if (walk->status <= WALK_DONE) {
        patience_renew(d);
        return true;
    }
    if (walk->status != WALK_LATER) {
        key_walk_fail(d, status_errors[walk->status]);
    } else if (!d->worker->peers || d->worker->now >= walk->patient_until) {
        key_walk_fail(d, gateway_inbox_explain(&d->worker->node->inbox, RPL_WALK_INCOMPLETE));
    } else {
        peers_hold(d->worker->peers, d);
    }
    return false;
}

/* Flash keeps the values of a rule through a crash until the sweep has removed them. A node that is
 * alone would not get the rule back. */
static enum walk_action
last_action(const struct client *d)
{
    bool is_only_copy = d->walk->nodes == 1 && d->worker->flash != NULL;

    return d->walk->skips_count && !is_only_copy ? WALK_APPLY : WALK_SWEEP;
}

/* A delayed flush applies by each node's clock. For nodes of 0.4.0, see count_plan(). */
static bool
version_may_be_raised(const struct key_walk *walk, const struct view *v)
{
    return walk->delay == 0 && (walk->skips_count || walk->counts_in == WALK_COUNT || !v ||
                                !view_has_old_node(v, CAN_RAISES));
}

/* Every node checks the version against its clock before any applies it. */
static void
action_advance(struct key_walk *walk, const struct view *v)
{
    if (walk->may_raise) {
        walk->may_raise = false;
    } else if (walk->checks_version) {
        walk->checks_version = false;
        walk->action = WALK_APPLY;
        walk->first_version = walk->version;
        walk->may_raise = !walk->has_version && version_may_be_raised(walk, v);
    } else {
        walk->checks_version = walk->action == WALK_STAMP;
        walk->action += !walk->checks_version;
    }
    walk->at.node = 0;
    for (uint32_t i = 0; i < walk->nodes; i++) {
        walk->part[i] = (struct key_walk_part){ .node = walk->part[i].node };
    }
}

/* Sends the reply if the command has all it needs, and returns true then. */
static bool
walk_may_end(struct client *d)
{
    struct key_walk *walk = d->walk;

    if (walk->at.node == walk->nodes && walk->kind == KEY_WALK_DELETE &&
        (walk->may_raise || walk->action != last_action(d))) {
        action_advance(walk, d->worker->view);
    }
    if (walk->at.node == walk->nodes) {
        key_walk_succeed(d, 0);
        return true;
    }
    if (walk->kind == KEY_WALK_PAGE &&
        (walk->count >= walk->wanted || walk->steps >= PAGE_STEPS + walk->wanted / KEYS_PER_STEP)) {
        key_walk_succeed(d, walk_codec_write_cursor(walk->at, walk->nodes, walk->layout));
        return true;
    }
    return false;
}

/* -- steps ------------------------------------------------------------------------------------- */

/* Replaces the step's prefix. Only WALK_APPLY needs the entries. */
static void
step_add_scope(struct walk_step *step, const struct key_walk *walk)
{
    const struct key_scope *scope = walk->scope;
    size_t from = step->action == WALK_APPLY && step->cursor < scope->count ? (size_t)step->cursor
                                                                            : scope->count;
    bool is_last = scope->count - from <= WALK_CODEC_SCOPE_ENTRIES;
    size_t count = is_last ? scope->count - from : WALK_CODEC_SCOPE_ENTRIES;

    step->has_scope = true;
    step->scope =
        (struct walk_scope){ .id = scope->id, .is_flush = walk->is_flush, .is_last = is_last };
    if (walk->is_flush) {
        step->scope.due = walk->version + walk->delay;
    }
    step->text = slice_of((const char *)(scope->entry + from), count * sizeof scope->entry[0]);
}

static struct walk_step
step_next(const struct client *d, uint64_t cursor)
{
    const struct key_walk *walk = d->walk;
    struct walk_step step = {
        .action = walk->action,
        .is_dry_run = walk->kind == KEY_WALK_DRY_RUN,
        .wanted = walk->kind == KEY_WALK_PAGE ? walk->wanted - (uint32_t)walk->count : UINT32_MAX,
        .ring = d->worker->view ? d->worker->view->ring_digest : 0,
        .cursor = cursor,
        .version = walk->action == WALK_SWEEP ? walk->first_version : walk->version,
        .may_raise = walk->may_raise,
        .is_of_region = walk->is_of_region && walk->action >= WALK_STAMP,
        .text = slice_of(walk->text, walk->text_len),
    };

    if (walk->kind == KEY_WALK_DELETE && walk->rights) {
        step.wanted = walk->tenant;
    }
    if (walk->scope) {
        step_add_scope(&step, walk);
    }
    return step;
}

/* Appends what a gateway with a tenant's key says before a step. False if out of memory. */
static bool
claim_write(struct client *d, struct buf *out)
{
    uint8_t len = d->walk->scope ? (uint8_t)d->walk->text_len : 0;

    return !d->worker->node->settings->has_tenant_key ||
           (tenant_write_act_as(tenant_follow(d->tenant), out) && buf_add(out, &len, 1) &&
            buf_add(out, d->walk->text, len));
}

/* Returns false if the link cannot take the step now. */
static bool
step_send(struct client *d, struct link *l, uint64_t cursor)
{
    struct walk_step step = step_next(d, cursor);
    struct buf *value = &d->worker->blob;
    struct command c = { .op = OP_WALK_STEP, .protocol = PROTO_TEXT, .has_value = true };
    char *room;

    value->len = 0;
    if (!l || !claim_write(d, value) || !buf_reserve(value, WALK_CODEC_STEP_MAX) ||
        !link_allow(l, d->worker->now)) {
        return false;
    }
    c.value_len = (uint32_t)(value->len + walk_codec_write_step(&step, value->ptr + value->len));
    link_finish(l);
    room = link_room(l, d, PEER_COMMAND_MAX + c.value_len, d->worker->now);
    if (!room) {
        return false;
    }
    size_t len = peer_write_command(&c, PEER_VALUE_HERE, room);

    memcpy(room + len, value->ptr, c.value_len);
    link_add(l, len + c.value_len, NULL)->kind = REQUEST_FLUSH;
    if (step.action == WALK_APPLY) {
        near_track_deletion(l->open_frame, d);
    }
    memset(l->recent, 0, sizeof l->recent); /* later gets must not share an earlier reply */
    link_finish(l);
    return true;
}

/* True if the node is dead, and no failover will take it out of the way. */
static bool
node_is_lost(const struct client *d, const struct view_node *n)
{
    return n->state == MEMBER_DEAD && !n->serving &&
           (d->worker->view->replicas == 1 || d->worker->now >= d->walk->patient_until);
}

/* Takes a step on the node at that index, or sends it there. Returns false if that node is lost. */
static bool
step_take(struct client *d, uint16_t target, uint64_t cursor)
{
    const struct view *v = d->worker->view;
    struct key_walk *walk = d->walk;

    if (v && node_is_skipped(&v->node[target], walk->action)) {
        result_take(d, v->node[target].info.id, &(struct walk_result){ .status = WALK_DONE });
    } else if (!v || target == v->self) {
        struct walk_step step = step_next(d, cursor);
        struct walk_result result = walk_step_run(d->worker, &step, NULL);

        result_take(d, v ? v->node[target].info.id : 0, &result);
    } else if (node_is_lost(d, &v->node[target])) {
        return false;
    } else {
        walk->is_sent |= step_send(d, peers_at(d->worker->peers, target), cursor);
    }
    return true;
}

/* Returns true if the walk goes on at once. */
static bool
round_end(struct client *d)
{
    if (d->walk->has_lost_node) {
        key_walk_fail(d, RPL_WALK_DEAD_NODE);
        return false;
    }
    if (d->walk->action != WALK_LIST) {
        parts_sum(d->walk);
    }
    return status_is_good(d);
}

/* Takes a step on the listing's node, or on all nodes that have not finished the action. */
static void
round_run(struct client *d)
{
    const struct view *v = d->worker->view;
    struct key_walk *walk = d->walk;

    if (walk->action == WALK_APPLY && d->worker->node->wal && !wal_wait_admit(d, NULL)) {
        return; /* the log has no room yet */
    }
    if (walk->action == WALK_LIST) {
        walk->has_lost_node = !step_take(d, v ? node_at(v, walk->at.node) : 0, walk->at.cursor);
    }
    for (uint32_t i = 0; walk->action != WALK_LIST && i < walk->nodes; i++) {
        struct key_walk_part *p = &walk->part[i];

        if (p->status != WALK_DONE) {
            p->status = WALK_LATER;
            walk->has_lost_node |= !step_take(d, v ? view_find(v, p->node) : 0, p->cursor);
        }
    }
    if (walk->is_sent) {
        blocked_begin(d, BLOCKED_REPLIES);
    } else {
        (void)round_end(d);
    }
}

/* True if a deletion has not begun to apply, and was admitted under other rights. */
static bool
rights_have_changed(struct client *d)
{
    const struct tenant *tenant = tenant_follow(d->tenant);

    return tenant && d->walk->kind == KEY_WALK_DELETE && d->walk->action < WALK_APPLY &&
           tenant->table != d->walk->rights;
}

/* Ends a deletion that was received during an isolation, unless it may wait. */
static bool
deletion_is_refused(struct client *d)
{
    const struct view *v = d->worker->view;

    if (isolation_judge_removal(v, d->was_isolated) != REMOVAL_IS_REFUSED) {
        return false;
    }
    key_walk_fail(d, d->walk->action < WALK_APPLY ? RPL_FLUSH_UNREACHED : RPL_WALK_INCOMPLETE);
    d->closing |= d->was_isolated && !isolation_is_known(v); /* as after a flush */
    return true;
}

void
cluster_walk_step(struct client *d)
{
    const struct view *v = d->worker->view;
    struct key_walk *walk = d->walk;
    bool was_sent = walk->is_sent;
    enum reply_code error;

    if (admit_waits_for_replies(d)) { /* the client's earlier commands come first */
        return;
    }
    if (walk->kind == KEY_WALK_EXPLAIN) {
        cluster_explain_step(d, step_send);
        return;
    }
    walk->is_sent = false;
    if (was_sent && !round_end(d)) {
        return;
    }
    if (walk->kind == KEY_WALK_DELETE && v && deletion_is_refused(d)) {
        return;
    }
    error = rights_have_changed(d) ? RPL_TENANT_CHANGED : layout_follow(d);
    if (error != RPL_OK) {
        key_walk_fail(d, error);
        return;
    }
    key_walk_show_progress(d);
    walk->status = WALK_LATER; /* until a result says otherwise */
    if (d->closing) {
        return;
    }
    if (v && !view_is_usable(v, walk->action)) {
        (void)status_is_good(d);
    } else if (!walk_may_end(d)) {
        round_run(d);
    }
}
