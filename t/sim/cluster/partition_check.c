#include "partition_check.h"
#include "../engine/sim_clock.h"
#include "exemptions.h"
#include "history_check.h"
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#define TELL_TIME    (50 * USEC_PER_MSEC)  /* replication delay without faults */
#define NOTICE_TIME  (10 * USEC_PER_SEC)   /* until both sides have detected a partition */
#define LATE_MAX     (30 * USEC_PER_SEC)   /* an unanswered operation has no effect later */
#define REMEMBERED   (60 * USEC_PER_SEC)   /* removals, in a cluster that misses no member */
#define FLUSH_MARGIN USEC_PER_SEC          /* peer_timeout; see node/forward/flush_all.h */

void
partition_check_fini(struct history *h)
{
    for (size_t i = 0; i < h->inventories; i++) {
        free(h->inventory[i].version);
    }
    free(h->inventory);
    free(h->gone);
    partition_log_fini(&h->sides);
}

void
partition_check_gone(struct history *h, const struct gone *g)
{
    h->gone = realloc(h->gone, (h->gones + 1) * sizeof *h->gone);
    sim_need(h->gone);
    h->gone[h->gones++] = *g;
}

void
partition_check_all_back(struct history *h)
{
    for (size_t i = 0; i < h->gones; i++) {
        if (h->gone[i].for_now && h->gone[i].until == HISTORY_NEVER) {
            h->gone[i].until = h->world->now;
        }
    }
}

void
partition_check_inventory(struct history *h, const char *when, uint64_t *version)
{
    h->inventory = realloc(h->inventory, (h->inventories + 1) * sizeof *h->inventory);
    sim_need(h->inventory);
    h->inventory[h->inventories++] =
        (struct inventory){ .at = h->world->now, .when = when, .version = version };
}

/* -- failure report ---------------------------------------------------------------------------- */

/* The operation that wrote that version, or 0. */
static uint32_t
version_writer(const struct history *h, unsigned key, uint64_t version)
{
    for (uint32_t i = h->count; i-- > 1;) {
        if (h->op[i].key == key && h->op[i].version == version) {
            return i;
        }
    }
    return 0;
}

static void
inventory_print(const struct history *h, const struct inventory *v, unsigned key)
{
    fprintf(stderr, "  %11.6f %-20s", (double)v->at / 1e6, v->when);
    for (unsigned i = 0; i < h->sides.hosts; i++) {
        uint64_t version = v->version[i * h->keys + key];
        uint32_t writer = version ? version_writer(h, key, version) : 0;

        if (version == 0) {
            fprintf(stderr, " %u:-", i);
        } else if (writer) {
            fprintf(stderr, " %u:op%u", i, writer);
        } else {
            fprintf(stderr, " %u:%" PRIx64, i, version);
        }
    }
    fprintf(stderr, "\n");
}

static void
phase_print(const struct partition_log *s, const struct phase *p)
{
    bool torn = false;

    fprintf(stderr, "  %11.6f ", (double)p->at / 1e6);
    for (unsigned a = 0; a < s->hosts; a++) {
        for (unsigned b = a + 1; b < s->hosts; b++) {
            if (p->apart[a] >> b & 1) {
                fprintf(stderr, "%s%u%s%u", torn ? ", " : "", a, p->cut[a] >> b & 1 ? "/" : "~", b);
                torn = true;
            }
        }
    }
    fprintf(stderr, "%s\n", torn ? "" : "settled");
}

void
partition_check_print(const struct history *h, unsigned key)
{
    fprintf(stderr, "partitioned (/), or not yet settled after it (~):\n");
    for (size_t i = 0; i < h->sides.count; i++) {
        phase_print(&h->sides, &h->sides.phase[i]);
    }
    fprintf(stderr, "versions of key %u on each node:\n", key);
    for (size_t i = 0; i < h->inventories; i++) {
        inventory_print(h, &h->inventory[i], key);
    }
    for (const struct gone *g = h->gone; g < h->gone + h->gones; g++) {
        if (g->key == key) {
            fprintf(stderr, "  %11.6f versions above %" PRIx64 " up to %" PRIx64 " %s\n",
                    (double)g->at / 1e6, g->left, g->had,
                    g->is_of_host    ? "lost by one node"
                    : g->for_now     ? "unavailable"
                    : g->only_misses ? "lost in a stop"
                                     : "lost");
        }
    }
    key_log_print(&h->key[key].log);
}

/* -- allowed losses ---------------------------------------------------------------------------- */

static bool
op_changed(const struct operation *o)
{
    return o->done == DONE_OK && o->kind >= REQ_SET;
}

/* True if the last node that had the effect of o lost it before operation r. */
static bool
op_is_gone(const struct history *h, const struct operation *o, const struct operation *r)
{
    uint32_t lost_by = 0;

    for (size_t i = 0; i < h->gones; i++) {
        const struct gone *g = &h->gone[i];

        if (g->key == r->key && g->at >= o->began && g->at <= r->ended && g->until >= r->began &&
            !(g->for_now && r->is_last) && !(g->only_misses && r->done == DONE_OK) &&
            (o->version == 0 || (o->version > g->left && o->version <= g->had))) {
            if (!g->is_of_host) {
                return true;
            }
            lost_by |= 1u << g->host;
        }
    }
    return o->held_by != 0 && (o->held_by & ~lost_by) == 0;
}

/* True if node b could not hear from node a between the two moments. With clock skew, a process
 * that started in between counts from its start: its versions may be lower than what it missed. */
static bool
hosts_are_apart(const struct history *h, unsigned a, unsigned b, usec_t b_started, struct span time)
{
    if (h->skew > 0 && b_started > time.from && b_started <= time.until) {
        time.from = b_started;
    }
    return partition_log_kept_apart(&h->sides, a, b, time.from, time.until);
}

static usec_t
op_end(const struct operation *o)
{
    return o->ended == HISTORY_NEVER ? o->began + LATE_MAX : o->ended;
}

/* True if the node of the later operation need not have known the earlier one: they ran on
 * different sides, and the cluster had not settled in between; or no running node had it. */
static bool
ops_are_apart(const struct history *h, const struct operation *earlier,
              const struct operation *later)
{
    usec_t from = op_end(earlier) + TELL_TIME;
    struct span time = { from < later->began ? from : later->began, later->began };

    return op_is_gone(h, earlier, later) ||
           hosts_are_apart(h, earlier->host, later->host, later->host_started, time) ||
           (earlier->executed && later->executed &&
            hosts_are_apart(h, earlier->executor, later->executor, later->executor_started, time));
}

/* True if the earlier write may win a merge against the later one. */
static bool
op_may_outrank(const struct history *h, const struct operation *earlier,
               const struct operation *later)
{
    return op_is_gone(h, earlier, later) ||
           (ops_are_apart(h, earlier, later) &&
            (later->began - earlier->ended <= h->skew + TELL_TIME ||
             history_check_was_lone(h, later)));
}

/* Returns the nodes that had to do with operation o on that key. */
static uint32_t
op_hosts(const struct history *h, const struct operation *o, unsigned key)
{
    uint32_t number = (uint32_t)(o - h->op);

    return 1u << o->host | key_log_hosts(&h->key[key].log, number, o->began, o->ended);
}

static bool
read_is_apart(const struct history *h, const struct operation *r, const struct operation *o)
{
    usec_t since = partition_log_apart_since(&h->sides, r->began);

    return partition_log_were_apart(&h->sides, r->began, r->ended) &&
           (key_log_count(&h->key[r->key].log, KEY_ORPHANED, since, r->ended) > 0 ||
            partition_log_were_split(&h->sides, op_hosts(h, r, r->key) | op_hosts(h, o, r->key),
                                     r->began, r->ended));
}

bool
partition_check_may_lack(const struct history *h, const struct operation *r,
                         const struct operation *o)
{
    return exempts(EXEMPT_READ_APART, read_is_apart(h, r, o)) ||
           exempts(EXEMPT_READ_GONE, op_is_gone(h, o, r));
}

/* -- invariants -------------------------------------------------------------------------------- */

/* Returns the operation that had replaced, on every side, the value that r read; or 0. */
static uint32_t
read_is_stale(const struct history *h, const struct operation *r)
{
    const struct operation *w = &h->op[r->newest];

    if (r->done != DONE_OK || r->kind > REQ_GAT || r->newest == 0 || w->ended == HISTORY_NEVER) {
        return 0;
    }
    for (uint32_t i = h->key_first[r->key]; i; i = h->key_next[i]) {
        const struct operation *o = &h->op[i];

        if (op_changed(o) && o->began > w->ended && o->ended < r->began &&
            !exempts(EXEMPT_WRITES_APART, op_may_outrank(h, w, o)) &&
            !partition_check_may_lack(h, r, o)) {
            return i;
        }
    }
    return 0;
}

usec_t
partition_check_flush_end(const struct history *h, const struct operation *f)
{
    /* The reply bounds its version, even if a node gets it much later. */
    return (f->failed_at != 0 ? f->failed_at + FLUSH_MARGIN : op_end(f)) + h->skew + TELL_TIME;
}

/* True if o removed the value of w, or may have done so. */
static bool
op_may_remove(const struct history *h, const struct operation *o, const struct operation *w)
{
    usec_t ended = op_end(o);

    if (o->kind == REQ_FLUSH) {
        if (o->done != DONE_OK || partition_log_were_apart(&h->sides, o->began, w->ended)) {
            ended = partition_check_flush_end(h, o);
        }
        return ended >= w->began && history_flush_covers(o, w->key);
    }
    return (o->kind == REQ_DELETE || o->ttl > 0) && (ended > w->began || ops_are_apart(h, o, w));
}

/* True if the key may be absent in the end although w wrote it. */
static bool
op_may_be_removed(const struct history *h, const struct operation *w)
{
    for (uint32_t i = h->key_first[w->key]; i; i = h->key_next[i]) {
        if (op_may_remove(h, &h->op[i], w)) {
            return true;
        }
    }
    for (uint32_t i = h->flush_first; i; i = h->key_next[i]) {
        if (op_may_remove(h, &h->op[i], w)) {
            return true;
        }
    }
    return false;
}

/* Returns the version of an acknowledged write, or 0. If the probes could not tell its command from
 * others, that is the highest of those which ran meanwhile. */
static uint64_t
op_version(const struct history *h, const struct operation *o)
{
    const struct key_log *l = &h->key[o->key].log;
    uint64_t version = o->version;

    for (const struct key_event *e = l->event; o->version == 0 && e < l->event + l->count; e++) {
        if (key_event_is_change(e) && e->number == 0 && e->at >= o->began && e->at <= o->ended) {
            version = e->version > version ? e->version : version;
        }
    }
    return version;
}

/* True if another node has had such an event for the key of o, at `until` or earlier. */
static bool
key_has_event_elsewhere(const struct history *h, const struct operation *o,
                        enum key_event_kind kind, usec_t until)
{
    const struct key_log *l = &h->key[o->key].log;

    for (const struct key_event *e = l->event; e < l->event + l->count; e++) {
        if (e->kind == kind && e->host != o->host && e->at <= until) {
            return true;
        }
    }
    return false;
}

/* True if o is a lone node's write, and another node has a tombstone of a write that missed.
 * Versions do not order o: it yields to any record of the cluster (store/replica/lone_life.c). */
static bool
op_yields_to_cleared(const struct history *h, const struct operation *o)
{
    return key_has_event_elsewhere(h, o, KEY_CLEARED, HISTORY_NEVER) &&
           history_check_was_lone(h, o);
}

/* True if o is an isolated node's write that has given way to the cluster, and another node has
 * evicted the key before the read r. */
static bool
op_yields_to_evicted(const struct history *h, const struct operation *o, const struct operation *r)
{
    return key_has_event_elsewhere(h, o, KEY_EVICTED, r->began) && history_check_has_yielded(h, o);
}

/* True if a write with a higher version than o is gone, and has taken the value of o along. It was
 * evicted, on another side even before o; or it was lost, and an invalidation stands for it. */
static bool
op_is_outdated(const struct history *h, const struct operation *o, const struct operation *r)
{
    const struct key_log *l = &h->key[o->key].log;
    uint64_t version = op_version(h, o);

    if (version == 0) {
        return false;
    }
    for (const struct key_event *e = l->event; e < l->event + l->count; e++) {
        if (e->kind == KEY_VOIDED && e->at <= o->began &&
            exempts(EXEMPT_LAST_VOIDED, e->version > version)) {
            return true;
        }
    }
    return exempts(EXEMPT_LAST_CLEARED,
                   key_log_has(l, KEY_CLEARED, version + 1) || op_yields_to_cleared(h, o)) ||
           exempts(EXEMPT_LAST_INVALIDATED, key_log_has(l, KEY_INVALIDATED, version + 1)) ||
           exempts(EXEMPT_LAST_NEWER_EVICTED, key_log_was_evicted(l, version + 1, 0, o->began) ||
                                                  op_yields_to_evicted(h, o, r));
}

/* True if the node gave up its place after o, to resync and offer its records. */
static bool
host_has_rejoined(const struct history *h, unsigned host, const struct operation *o)
{
    for (const struct loss *l = h->loss; l < h->loss + h->losses; l++) {
        if (l->host == host && l->at > o->ended) {
            return true;
        }
    }
    return false;
}

/* Returns the node that executed o. The key's log has it if the command did not show its number. */
static unsigned
op_executor(const struct history *h, const struct operation *o)
{
    const struct key_log *l = &h->key[o->key].log;

    for (size_t i = 0; !o->executed && i < l->count; i++) {
        const struct key_event *e = &l->event[i];

        if (key_event_is_change(e) && e->number == 0 && e->at >= o->began && e->at <= o->ended) {
            return e->host;
        }
    }
    return o->executed ? o->executor : o->host;
}

/* True if the node of o joined nodes that it had never met, and only long after o. They no longer
 * knew which keys they had removed since, and refused the value by their floor. Or the node had
 * restarted by then, and dropped the files of its own former cluster. */
static bool
op_is_too_old_to_merge(const struct history *h, const struct operation *o)
{
    unsigned host = op_executor(h, o);
    bool is_late = false, has_restarted = false;

    for (unsigned b = 0; b < h->sides.hosts; b++) {
        is_late |= h->met_at[b][b] <= o->ended && h->met_at[b][host] > o->ended + REMEMBERED;
    }
    for (const struct gone *g = h->gone; g < h->gone + h->gones; g++) {
        has_restarted |= g->key == o->key && g->for_now && g->host == host && g->at > o->ended;
    }
    return is_late && host_has_rejoined(h, host, o) &&
           (has_restarted || key_log_has(&h->key[o->key].log, KEY_TOO_OLD, o->version));
}

/* True if a filter refused the value of o, and this very key had been removed or invalidated.
 * A filter knows only the highest version of all its keys, so it cannot tell which is the newer. */
static bool
op_is_like_a_removal(const struct history *h, const struct operation *o)
{
    const struct key_log *l = &h->key[o->key].log;
    bool was_removed = key_log_has(l, KEY_EVICTED, 0) || key_log_has(l, KEY_DELETED, 0) ||
                       key_log_has(l, KEY_CLEARED, 0) || key_log_has(l, KEY_INVALIDATED, 0);

    for (uint32_t i = h->key_first[o->key]; i; i = h->key_next[i]) {
        was_removed |= h->op[i].ttl > 0;
    }
    return was_removed && key_log_has(l, KEY_DOUBTED, o->version);
}

/* True if the primary lost o in a crash, no serving owner had it, and another node offered its copy
 * only when the cluster no longer knew which keys it had removed since. */
static bool
op_is_too_old_to_restore(const struct history *h, const struct operation *o)
{
    bool was_lost = false;

    for (const struct gone *g = h->gone; g < h->gone + h->gones; g++) {
        was_lost |= g->key == o->key && g->for_now && !g->is_of_host && o->version > g->left &&
                    o->version > g->saved && o->version <= g->had &&
                    o->executed && g->host == o->executor;
    }
    return was_lost && key_log_has(&h->key[o->key].log, KEY_TOO_OLD, o->version);
}

/* True if it cannot be known whether o is outdated, so that the key misses. */
static bool
op_is_in_doubt(const struct history *h, const struct operation *o)
{
    return exempts(EXEMPT_LAST_TOO_OLD_TO_RESTORE, op_is_too_old_to_restore(h, o)) ||
           (h->key[o->key].level != WRITE_LEVEL_QUORUM &&
            (exempts(EXEMPT_LAST_TOO_OLD_TO_MERGE, op_is_too_old_to_merge(h, o)) ||
             exempts(EXEMPT_LAST_LIKE_A_REMOVAL, op_is_like_a_removal(h, o))));
}

/* True if a node has deleted the key after w, in place of a set that another had executed without a
 * reply. See retry_invalidate() in node/command/exec_owned.c. */
static bool
retry_has_deleted(const struct history *h, const struct operation *w)
{
    const struct key_log *log = &h->key[w->key].log;

    for (uint32_t i = h->key_first[w->key]; i; i = h->key_next[i]) {
        const struct operation *o = &h->op[i];

        for (size_t k = 0; o->kind == REQ_SET && o->done == DONE_UNKNOWN && k < log->count; k++) {
            const struct key_event *e = &log->event[k];

            if (e->kind == KEY_DELETED && e->version > w->version && e->at > o->began &&
                e->at < o->began + LATE_MAX && o->executed > 0 && e->host != o->executor) {
                return true;
            }
        }
    }
    return false;
}

/* The write whose value the final read r should have found, or 0. */
static uint32_t
read_lacks(const struct history *h, const struct operation *r)
{
    uint32_t found = 0;

    if (!r->is_last || r->done != DONE_MISS) {
        return 0;
    }
    for (uint32_t i = h->key_first[r->key]; i; i = h->key_next[i]) {
        const struct operation *o = &h->op[i];

        if (op_changed(o) && o->kind != REQ_DELETE && !op_may_be_removed(h, o) &&
            !exempts(EXEMPT_LAST_GONE, op_is_gone(h, o, r)) && !op_is_outdated(h, o, r) &&
            !op_is_in_doubt(h, o) && !exempts(EXEMPT_LAST_UNSURE, retry_has_deleted(h, o)) &&
            !exempts(EXEMPT_LAST_EVICTED,
                     key_log_was_evicted(&h->key[r->key].log, o->version, o->began, r->ended))) {
            found = i;
        }
    }
    return found;
}

/* Sets a node on its side, if one is known. A gateway goes on while the node on its machine is
 * stopped, so only the executor tells its side. */
static bool
op_side(const struct operation *o, unsigned *ret)
{
    *ret = o->is_gated ? o->executor : o->host;
    return !o->is_gated || o->executed > 0;
}

/* The write of the same key that another side acknowledged at level quorum, or 0. */
static uint32_t
write_is_on_both_sides(const struct history *h, const struct operation *w)
{
    if (h->key[w->key].level != WRITE_LEVEL_QUORUM || h->copies < 2 || !op_changed(w) ||
        h->sides.count == 0) {
        return 0;
    }
    for (uint32_t i = h->key_first[w->key]; i; i = h->key_next[i]) {
        const struct operation *o = &h->op[i];
        usec_t from = (o->began < w->began ? o->began : w->began) - NOTICE_TIME;
        usec_t until = o->ended > w->ended ? o->ended : w->ended;
        unsigned a, b;

        if (op_changed(o) && op_side(o, &a) && op_side(w, &b) &&
            partition_log_kept_cut(&h->sides, a, b, from, until)) {
            return i;
        }
    }
    return 0;
}

void
partition_check_check(struct history *h, uint32_t number)
{
    const struct operation *r = &h->op[number];
    uint32_t by = read_is_stale(h, r);

    h->exempt += r->done == DONE_OK && r->got.exists && read_is_apart(h, r, r);
    if (by) {
        history_check_print(h, r->key);
        sim_fail(h->world, "key %u: stale read: operation %u reads the value of %u, replaced by %u",
                 r->key, number, r->newest, by);
    }
    by = read_lacks(h, r);
    if (by) {
        history_check_print(h, r->key);
        sim_fail(h->world,
                 "key %u: lost write: operation %u misses, but a node had the value of %u", r->key,
                 number, by);
    }
    by = write_is_on_both_sides(h, r);
    if (by) {
        history_check_print(h, r->key);
        sim_fail(h->world,
                 "key %u: two sides of a partition acknowledge writes at quorum: %u and %u",
                 r->key, number, by);
    }
}
