#include "mutants.h"
#include "cluster/view.h"
#include "membership/step/membership_whole.h"
#include "node/forward/conditional_read.h"
#include "node/replication/prefix_sync.h"
#include "node/replication/replica_apply.h"
#include "node/replication/replica_wait.h"
#include "node/replication/replicate.h"
#include "node/replication/request_dedup.h"
#include "node/replication/resync/resync.h"
#include "run_impl.h"
#include "store/store.h"
#include "store/store_impl.h"
#include "store/store_replication.h"
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

static const struct {
    const char *word, *text;
} mutants[MUTANTS] = {
    [MUTANT_NOTHING] = { "nothing", "nothing" },
    [MUTANT_SWAP] = { "swap", "two replies in one frame are swapped" },
    [MUTANT_DROP] = { "drop", "a command frame is lost, but its connection stays open" },
    [MUTANT_TWICE] = { "twice", "a command frame is duplicated" },
    [MUTANT_FORGET] = { "forget", "a write is acknowledged but not executed" },
    [MUTANT_UNDELETED] = { "undeleted", "a delete is acknowledged but not executed" },
    [MUTANT_UNFLUSHED] = { "unflushed", "a flush_all is acknowledged but not executed" },
    [MUTANT_STALE] = { "stale", "a reply is repeated in place of the next one" },
    [MUTANT_SILENT] = { "silent", "replies are lost" },
    [MUTANT_OUTDATED] = { "outdated", "a conditional read is answered from a stale copy" },
    [MUTANT_UNTOLD] = { "untold", "a write is not replicated" },
    [MUTANT_HASTY] = { "hasty", "a node becomes primary before the ring barrier" },
    [MUTANT_NAMELESS] = { "nameless", "a retried command is not deduplicated" },
    [MUTANT_UNBURIED] = { "unburied", "tombstones are dropped immediately" },
    [MUTANT_DEPOSED] = { "deposed", "a primary accepts replication from the former primary" },
    [MUTANT_EARLY] = { "early", "a reply does not wait for the required replicas" },
    [MUTANT_HALF] = { "half", "a resync ends before all pages are read" },
    [MUTANT_TRUSTING] = { "trusting", "a returning node does not mark its records unverified" },
    [MUTANT_CONTENT] = { "content", "a resync does not fetch values that the node lacks" },
    [MUTANT_FLOORLESS] = { "floorless", "an eviction leaves no version floor" },
    [MUTANT_UNRULED] = { "unruled", "a delete_prefix spares the keys of a node that is away" },
    [MUTANT_DROPPED] = { "dropped", "one side drops its records when a partition ends" },
    [MUTANT_LEASELESS] = { "leaseless", "quorum keys need no lease" },
    [MUTANT_FORSAKEN] = { "forsaken", "keys get new owners while all old ones are absent" },
    [MUTANT_TARDY] = { "tardy", "a stub's bit in the live map is cleared after the unlock" },
    [MUTANT_UNWRITTEN] = { "unwritten", "a stub is linked before its write to flash ends" },
};

const char *
mutant_word(enum mutant p)
{
    return mutants[p].word;
}

const char *
mutant_text(enum mutant p)
{
    return mutants[p].text;
}

bool
mutant_needs_cuts(enum mutant p)
{
    return p >= MUTANT_DROPPED && p < MUTANT_TARDY;
}

/* -- commands and replies ---------------------------------------------------------------------- */

bool
mutant_forgets(struct run *run, const struct command *c, const struct item *item, struct reply *r)
{
    enum reply_code code = RPL_NOTHING;

    if (!run->talking || run->calm) {
        return false;
    }
    if (run->mutant == MUTANT_FORGET && c->op == OP_SET && !item) {
        code = RPL_STORED;
    } else if (run->mutant == MUTANT_UNDELETED && c->op == OP_DELETE) {
        code = RPL_DELETED;
    } else if (run->mutant == MUTANT_UNFLUSHED && c->op == OP_FLUSH_ALL) {
        r->code = RPL_OK;
        return true;
    }
    if (code == RPL_NOTHING || rng_below(&run->rng, 20) > 0) {
        return false;
    }
    r->code = code;
    return true;
}

/* Swaps the first two entries of a frame. */
static bool
frame_swap(char *bytes, size_t len, const struct peer_frame *f)
{
    struct slice body = slice_of(bytes + PEER_HEADER, f->body_len), first, rest, content;
    struct peer_entry e;
    char *copy;

    rest = body;
    if (f->count < 2 || peer_read_entry(&rest, &e, &content) != PEER_OK) {
        return false;
    }
    first = slice_of(body.ptr, (size_t)(rest.ptr - body.ptr));
    body = rest;
    if (peer_read_entry(&rest, &e, &content) != PEER_OK) {
        return false;
    }
    body = slice_of(body.ptr, (size_t)(rest.ptr - body.ptr));
    if (slice_eq(first, body)) {
        return false;
    }
    copy = sim_alloc(len);
    memcpy(copy, body.ptr, body.len);
    memcpy(copy + body.len, first.ptr, first.len);
    memcpy(bytes + PEER_HEADER, copy, first.len + body.len);
    free(copy);
    return true;
}

unsigned
mutant_frame(struct run *r, char *bytes, size_t len, const struct peer_frame *f)
{
    static char kept[256];
    static size_t kept_len;

    if (!r->talking || r->calm) {
        return 1;
    }
    switch (r->mutant) {
    case MUTANT_SWAP:
        (void)(f->type == PEER_ANSWERS && frame_swap(bytes, len, f));
        break;
    case MUTANT_DROP:
        return f->type == PEER_COMMANDS && rng_below(&r->rng, 20) == 0 ? 0 : 1;
    case MUTANT_SILENT:
        return f->type == PEER_ANSWERS && rng_below(&r->rng, 20) == 0 ? 0 : 1;
    case MUTANT_TWICE:
        return f->type == PEER_COMMANDS && rng_below(&r->rng, 5) == 0 ? 2 : 1;
    case MUTANT_STALE:
        if (f->type == PEER_ANSWERS && f->count == 1 && f->body_len < sizeof kept) {
            if (kept_len == f->body_len && rng_below(&r->rng, 4) == 0) {
                memcpy(bytes + PEER_HEADER, kept, kept_len);
            }
            memcpy(kept, bytes + PEER_HEADER, f->body_len);
            kept_len = f->body_len;
        }
        break;
    default:
        break;
    }
    return 1;
}

/* -- replication ------------------------------------------------------------------------------- */

/* True if the mutant is active and triggers now, with probability 1 / once_in. */
static bool
mutant_triggers(enum mutant p, unsigned once_in)
{
    return run_current && run_current->mutant == p && run_current->talking &&
           rng_below(&run_current->rng, once_in) == 0;
}

__typeof__(conditional_read_tag) __real_conditional_read_tag, __wrap_conditional_read_tag;

/* Only primaries call it through the linker. All values of one key and length get the same tag. */
uint64_t
__wrap_conditional_read_tag(const struct store *store, uint64_t hash, uint64_t version,
                            struct slice value, struct item *pinned)
{
    if (run_current && run_current->mutant == MUTANT_OUTDATED) {
        hash += pinned ? item_value_len(pinned) : value.len;
        return __real_conditional_read_tag(store, hash, 0, SLICE(""), NULL);
    }
    return __real_conditional_read_tag(store, hash, version, value, pinned);
}

__typeof__(replicate_change) __real_replicate_change, __wrap_replicate_change;

void
__wrap_replicate_change(struct exec_ctx *x, struct store_txn *t)
{
    if (mutant_triggers(MUTANT_UNTOLD, 10)) {
        store_unlock(t);
    } else {
        __real_replicate_change(x, t);
    }
    key_probe_changed(x->worker->ctx, t->key);
}

__typeof__(replicate_touch) __real_replicate_touch, __wrap_replicate_touch;

void
__wrap_replicate_touch(struct exec_ctx *x, struct store_txn *t)
{
    __real_replicate_touch(x, t);
    key_probe_changed(x->worker->ctx, t->key);
}

/* It is the step that follows that of the barrier. */
__typeof__(membership_unreachable_step) __real_membership_unreachable_step,
    __wrap_membership_unreachable_step;

void
__wrap_membership_unreachable_step(struct membership *c, usec_t now)
{
    if (membership_barrier_is_open(c) && mutant_triggers(MUTANT_HASTY, 1)) {
        c->barrier->state = BARRIER_PASSED;
    }
    /* The voters tell all nodes at once. A slow former primary is what the barrier is for. */
    if (run_current && run_current->mutant == MUTANT_HASTY && c->out.view_stale &&
        view_is_serving(c->view) && !cluster_entry_is_serving(membership_self_entry(c))) {
        c->out.view_next = c->ring->changed_at + 50 * USEC_PER_MSEC;
    }
    __real_membership_unreachable_step(c, now);
}

/* Evicts the newest copies of a key that another node has an older copy of. Memory pressure alone
 * does that in one of 200 runs. */
static void
key_evict(struct run *r, unsigned key)
{
    char text[16];
    struct slice name = slice_of(text, (size_t)sprintf(text, "k%u", key));
    uint64_t hash = store_hash(name), version[HISTORY_HOSTS] = { 0 }, newest = 0, oldest = 0;
    struct store_hit hit;

    for (unsigned i = 0; i < r->host_count; i++) {
        if (r->host[i].running && store_get(r->host[i].upkeep_ctx, name, hash,
                                            STORE_PEEK | STORE_NO_VALUE, &hit) == STORE_HIT) {
            version[i] = hit.version;
            newest = hit.version > newest ? hit.version : newest;
            oldest = oldest == 0 || hit.version < oldest ? hit.version : oldest;
        }
    }
    for (unsigned i = 0; oldest < newest && i < r->host_count; i++) {
        if (version[i] == newest) {
            (void)store_drop_foreign(r->host[i].upkeep_ctx, name, hash, newest);
            key_probe_evicted(r->host[i].upkeep_ctx, name, newest);
        }
    }
}

void
mutant_look(struct run *r)
{
    if (r->mutant == MUTANT_FLOORLESS && r->plan.small_memory && r->talking && !r->calm) {
        for (unsigned i = 0; i < r->plan.keys; i++) {
            key_evict(r, i);
        }
    }
    if (r->mutant == MUTANT_NAMELESS && r->talking && !r->calm) {
        tcp_break_any(&r->paths, rng_next(&r->rng)); /* forces retries */
    }
}

void
mutant_heal(struct run *r, uint32_t mask)
{
    for (unsigned i = 0; r->mutant == MUTANT_DROPPED && i < r->host_count; i++) {
        for (unsigned key = 0; (mask >> i & 1) && r->host[i].running && key < r->plan.keys; key++) {
            char text[16];
            struct slice name = slice_of(text, (size_t)sprintf(text, "k%u", key));

            (void)store_drop_foreign(r->host[i].upkeep_ctx, name, store_hash(name), UINT64_MAX);
        }
    }
}

__typeof__(request_dedup_find) __real_request_dedup_find, __wrap_request_dedup_find;

bool
__wrap_request_dedup_find(const struct request_dedup *r, uint64_t id, uint64_t *ret_version,
                          uint64_t *ret_number)
{
    return !mutant_triggers(MUTANT_NAMELESS, 1) &&
           __real_request_dedup_find(r, id, ret_version, ret_number);
}

__typeof__(store_merge) __real_store_merge, __wrap_store_merge;

enum store_merged
__wrap_store_merge(struct store_ctx *c, struct store_record *record)
{
    enum store_merged end = __real_store_merge(c, record);

    key_probe_merged(c, record, end);
    node_probe_merged(record, end);
    if (end == STORE_MERGED) {
        flash_probe_copied(c, record);
    }
    if (record->tombstone && mutant_triggers(MUTANT_UNBURIED, 1)) {
        (void)store_drop_foreign(c, record->key, store_hash(record->key), record->version);
    }
    return end;
}

__typeof__(store_verify) __real_store_verify, __wrap_store_verify;

enum store_merged
__wrap_store_verify(struct store_ctx *c, const struct store_record *record)
{
    enum store_merged end = __real_store_verify(c, record);

    key_probe_merged(c, record, end);
    node_probe_merged(record, end);
    return end == STORE_MISSING && mutant_triggers(MUTANT_CONTENT, 1) ? STORE_OLDER : end;
}

__typeof__(store_mark_unverified) __real_store_mark_unverified, __wrap_store_mark_unverified;

bool
__wrap_store_mark_unverified(struct store_ctx *c, struct slice key, uint64_t hash, uint64_t newest)
{
    return !mutant_triggers(MUTANT_TRUSTING, 1) &&
           __real_store_mark_unverified(c, key, hash, newest);
}

__typeof__(tombstone_gc_note_item) __real_tombstone_gc_note_item, __wrap_tombstone_gc_note_item;

void
__wrap_tombstone_gc_note_item(struct store_ctx *c, const struct item *it)
{
    flash_probe_removed(c, it);
    if (!run_current || run_current->mutant != MUTANT_FLOORLESS) {
        __real_tombstone_gc_note_item(c, it);
    }
}

__typeof__(prefix_sync_learn) __real_prefix_sync_learn, __wrap_prefix_sync_learn;

void
__wrap_prefix_sync_learn(struct worker *w, const struct removal_note *note)
{
    if (!run_current || run_current->mutant != MUTANT_UNRULED) {
        __real_prefix_sync_learn(w, note);
    }
}

__typeof__(prefix_rules_search) __real_prefix_rules_search, __wrap_prefix_rules_search;

/* The rules end with their sweep. */
bool
__wrap_prefix_rules_search(const struct prefix_rules *rules, struct slice key, uint64_t version)
{
    bool is_over = run_current && run_current->mutant == MUTANT_UNRULED &&
                   atomic_load(&rules->swept) == atomic_load(&rules->changes);

    return !is_over && __real_prefix_rules_search(rules, key, version);
}

__typeof__(peer_write_resync) __real_peer_write_resync, __wrap_peer_write_resync;

/* Runs are short, so a node claims to have all values. It must then fetch the missing ones. */
void
__wrap_peer_write_resync(const struct peer_resync *p, char out[PEER_RESYNC_HEAD])
{
    struct peer_resync all = *p;

    if (!run_current || run_current->plan.flash_bytes == 0 || run_current->plan.disks) {
        all.since = p->since != 0 ? INT64_MAX : 0;
    }
    __real_peer_write_resync(&all, out);
}

__typeof__(replica_apply_records) __real_replica_apply_records, __wrap_replica_apply_records;

enum replica_apply_end
__wrap_replica_apply_records(struct worker *w, struct replica_apply *in, const struct peer_frame *f,
                             struct slice body, enum arrival how, bool *ret_refused)
{
    bool told = arrival_is_replicated(how);
    struct peer_frame as_now = *f;
    enum replica_apply_end end;

    if (told && w->view && mutant_triggers(MUTANT_DEPOSED, 1)) {
        as_now.ring = w->view->ring_digest;
    }
    node_probe_intake(w, told);
    end = __real_replica_apply_records(w, in, &as_now, body, how, ret_refused);
    node_probe_intake(NULL, false);
    return end;
}

__typeof__(replica_wait_hold) __real_replica_wait_hold, __wrap_replica_wait_hold;

bool
__wrap_replica_wait_hold(struct exec_ctx *x, const struct command *c, struct reply *r,
                        const struct deferred_target *target)
{
    return !mutant_triggers(MUTANT_EARLY, 1) && __real_replica_wait_hold(x, c, r, target);
}

__typeof__(resync_on_page) __real_resync_on_page, __wrap_resync_on_page;

bool
__wrap_resync_on_page(struct link *l, const struct peer_frame *f, struct slice body, usec_t now)
{
    struct peer_frame last = *f;

    /* A small store has two pages, and the second matters little: skip both. */
    if (f->type == PEER_RECORDS && f->cursor != 0 && mutant_triggers(MUTANT_HALF, 1)) {
        last.flags |= PEER_LAST;
        last.count = 0;
        body.len = PEER_PAGE_HEAD;
    }
    return __real_resync_on_page(l, &last, body, now);
}
