#include "node/command/walk_step.h"
#include "base/num.h"
#include "encoding/glob.h"
#include "node/command/tenant_link.h"
#include "node/core/refill.h"
#include "node/core/regions.h"
#include "node/core/tenant.h"
#include "node/core/worker.h"
#include "node/replication/prefix_sync.h"
#include "node/replication/quorum.h"
#include "node/replication/resync/handoff.h"
#include "node/wal/wal_buffer.h"
#include "store/store_explain.h"

#include <assert.h>

/* Work is counted in steps of glob_match(), which take about 2 ns. */
#define STEP_WORK     100000u
#define BUCKET_WORK   50u
#define KEY_WORK      200u
#define SWEEP_BUCKETS 48u
#define TENANT_AHEAD  (100 * USEC_PER_MSEC) /* by which a tenant may move the version clock */

static_assert(WALK_CODEC_BUCKET_BITS == STORE_CURSOR_BUCKET_BITS, "cursors are compacted by it");

/* The state of a step that lists or counts. */
struct listing {
    struct worker *w;
    const struct walk_step *step;
    const struct tenant *sender;
    size_t work;
    uint32_t count;
    bool is_full; /* a key has found no room */
};

static bool
key_matches(struct listing *l, struct slice key)
{
    struct slice text = l->step->text;

    if (l->step->action == WALK_LIST) {
        return tenant_reads(l->sender, key) && glob_match(text, key, &l->work);
    }
    return key.len >= text.len && memcmp(key.ptr, text.ptr, text.len) == 0 &&
           tenant_reads(l->sender, key);
}

/* True if a get of the key would come to this node, and find the record. */
static bool
key_is_served(struct worker *w, struct slice key)
{
    uint64_t hash = store_hash(key);
    struct store_hit hit;

    if (w->view && view_primary(w->view, key, hash) != w->view->self) {
        return false;
    }
    if (!w->unverified) {
        return true;
    }
    (void)handoff_revive(w, key, hash, 0);
    enum store_found found = store_get(w->ctx, key, hash, STORE_PEEK | STORE_NO_VALUE, &hit);

    return found == STORE_HIT || found == STORE_ON_FLASH;
}

static void
listing_add(void *arg, const struct store_record *r)
{
    struct listing *l = arg;
    struct buf *out = &l->w->blob;

    l->work += KEY_WORK;
    if (r->tombstone || !key_matches(l, r->key) || !key_is_served(l->w, r->key)) {
        return;
    }
    l->count++;
    if (l->step->action != WALK_LIST) {
        return;
    }
    if (out->len + 1 + r->key.len > WALK_CODEC_RESULT_HEAD + WALK_CODEC_KEYS_MAX) {
        l->is_full = true;
        return;
    }
    out->ptr[out->len] = (char)r->key.len;
    memcpy(out->ptr + out->len + 1, r->key.ptr, r->key.len);
    out->len += 1 + r->key.len;
}

/* Visits whole buckets. A bucket is left to the next step if its keys do not fit. */
static enum walk_status
step_list(struct worker *w, const struct walk_step *step, const struct tenant *sender,
          struct walk_result *ret)
{
    unsigned kinds = (w->unverified ? STORE_ANY : STORE_VERIFIED) | STORE_NO_VALUES;
    struct listing l = { .w = w, .step = step, .sender = sender };
    bool is_done = false;

    while (!is_done && l.work < STEP_WORK &&
           (step->action != WALK_LIST || l.count < step->wanted)) {
        uint64_t cursor = ret->cursor;
        size_t len = w->blob.len;

        is_done = store_scan_kinds(w->ctx, &cursor, 1, kinds, listing_add, &l);
        if (l.is_full) {
            w->blob.len = len;
            return ret->count > 0 ? WALK_MORE : WALK_NO_MEMORY;
        }
        l.work += BUCKET_WORK;
        ret->cursor = cursor;
        ret->count = l.count;
    }
    return is_done ? WALK_DONE : WALK_MORE;
}

/* Returns why the node does not take the step, or WALK_MORE if it does. */
static enum walk_status
step_admit(const struct worker *w, const struct walk_step *step)
{
    const struct settings *s = w->node->settings;
    bool reads = step->action <= WALK_COUNT;

    if (step->action == WALK_EXPLAIN) {
        enum walk_status status = w->observed & WORKER_RECOVERING ? WALK_LATER : WALK_MORE;

        return s->admin.dump_enabled ? status : WALK_NO_DUMPS;
    }
    if (step->action != WALK_LIST && !step->is_of_region &&
        !SETTINGS_LIVE(s->admin.flush_enabled)) {
        return WALK_NO_FLUSHES;
    }
    if ((step->action == WALK_LIST || step->is_dry_run) && !s->admin.dump_enabled) {
        return WALK_NO_DUMPS;
    }
    if (!reads && w->node->wal && wal_buffer_is_read_only(w->node->wal)) {
        return WALK_READ_ONLY;
    }
    /* Only a node that serves has to agree on the ring. That proves that the sender knows it. */
    if (w->view && (reads || view_is_serving(w->view)) && step->ring != w->view->ring_digest) {
        return WALK_LATER;
    }
    if (!reads && quorum_may_have_rival(w)) {
        return WALK_LATER;
    }
    return reads && (worker_is_blocked(w) || (w->observed & WORKER_RECOVERING)) ? WALK_LATER
                                                                                : WALK_MORE;
}

static struct removal_note
step_note(const struct walk_step *step)
{
    if (step->has_scope) {
        return (struct removal_note){ .kind = REMOVAL_NOTE_SCOPE_FLUSH,
                                      .index = step->scope.id,
                                      .hash = step->scope.due,
                                      .version = step->version };
    }
    struct removal_note note = store_prefix_note(step->text, step->version);

    note.touches = step->wanted <= UINT16_MAX ? (uint16_t)step->wanted : 0;
    return note;
}

/* Returns the tenant that has begun the deletion, or NULL unless its number tells that. */
static const struct pool_tenant *
step_writer(const struct worker *w, const struct walk_step *step)
{
    const struct pools *p = settings_pools(w->node->settings);
    const struct pool_tenant *found = NULL;
    unsigned count = 0;

    for (unsigned i = 0; p != NULL && i < p->tenant_count; i++) {
        if (tenant_link_number(p->tenant[i].name) == step->wanted) {
            found = &p->tenant[i];
            count++;
        }
    }
    return count == 1 ? found : NULL;
}

/* Gives the store the step's entries of a scope. Returns WALK_DONE once it has all. */
static enum walk_status
scope_extend(struct worker *w, const struct walk_step *step, struct walk_result *ret)
{
    struct removal_note note = step_note(step);

    note.kind = REMOVAL_NOTE_SCOPE_ENTRY;
    for (size_t at = 0; at < step->text.len; at += sizeof note.hash) {
        memcpy(&note.hash, step->text.ptr + at, sizeof note.hash);
        if (ret->cursor == 0 && !step->is_of_region) {
            regions_check_scope(w, note.hash, step_writer(w, step));
        }
        (void)store_delete_prefix(w->ctx, &note);
        prefix_sync_pass_on(w, &note);
        ret->cursor++;
    }
    if (!step->scope.is_last) {
        return WALK_MORE;
    }
    return store_has_scope(w->node->store, step->scope.id) ? WALK_DONE : WALK_NO_RULES;
}

/*
 * Raises the note above all writes of this node. Otherwise an incr since WALK_STAMP would carry the
 * old content past the deletion. Returns false if the sender may have given up on the step: it
 * could then delete writes that follow the command. The sender repeats it with ret->version.
 */
static bool
note_raise(struct worker *w, struct removal_note *note, struct walk_result *ret)
{
    usec_t margin = SETTINGS_LIVE(w->node->settings->cluster.peer_timeout);
    usec_t sent = store_time_of(note->version);

    ret->version = num_max_u64(note->version, store_flush_stamp(w->ctx, 0));
    note->version = ret->version;
    if (note->kind == REMOVAL_NOTE_SCOPE_FLUSH && note->hash != 0) {
        note->hash = num_max_u64(note->hash, note->version); /* when it is due */
    }
    ret->count = store_time_of(note->version) - sent > margin;
    return ret->count == 0;
}

/* Each node tells the other regions, because the walk may end before it has reached all. */
static enum walk_status
step_apply(struct worker *w, const struct walk_step *step, struct removal_note *note,
           struct walk_result *ret)
{
    store_flush_begin(w->node->store);
    bool is_late = step->may_raise && !note_raise(w, note, ret);
    bool travels = !is_late && store_delete_prefix(w->ctx, note) && !step->is_of_region;

    store_flush_end(w->node->store);
    if (is_late) {
        return WALK_MORE;
    }
    prefix_sync_pass_on(w, note);
    refill_deleted_prefix(w, step->has_scope ? SLICE("") : step->text);
    if (travels) {
        regions_queue_deletion(w, step->has_scope ? SLICE("") : step->text, note->version,
                               step->has_scope && step->scope.is_flush);
    }
    return WALK_DONE;
}

static bool
step_has_room(struct store *s, const struct walk_step *step, const struct removal_note *note)
{
    return step->has_scope ? store_has_room_for_scope(s, step->scope.id, step->scope.is_flush)
                           : store_has_room_for_prefix(s, step->text, note->touches);
}

static enum walk_status
step_execute(struct worker *w, const struct walk_step *step, const struct tenant *sender,
             struct walk_result *ret)
{
    if (step->action <= WALK_COUNT) {
        return step_list(w, step, sender, ret);
    }
    if (step->action == WALK_EXPLAIN) {
        struct key_fate fate = store_explain(w->ctx, step->text);

        walk_codec_write_fate(&fate, w->blob.ptr + w->blob.len);
        w->blob.len += WALK_CODEC_FATE;
        return WALK_DONE;
    }
    struct removal_note note = step_note(step);

    if (step->action == WALK_SWEEP) {
        (void)store_sweep_prefixes(w->ctx, SWEEP_BUCKETS);
        struct store_prefix_tally tally = store_await_prefix(w->node->store, &note);

        ret->cursor = tally.cursor;
        ret->version = tally.keys;
        return tally.is_final ? WALK_DONE : WALK_MORE;
    }
    if (step->version > store_version_limit(w->ctx)) {
        return WALK_CLOCK;
    }
    /* The clock of another node may be ahead. This one then catches up with the version. */
    if (sender && step->version > store_version_at(w->node->store, w->now + TENANT_AHEAD) &&
        step->version > store_flush_stamp(w->ctx, 0)) {
        return WALK_LATER;
    }
    if (step->action == WALK_STAMP) {
        ret->version = store_flush_stamp(w->ctx, 0);
        if (step->has_scope) {
            store_reset_scope_tally(w->node->store, step->scope.id);
        }
        return step_has_room(w->node->store, step, &note) ? WALK_DONE : WALK_NO_RULES;
    }
    if (sender && !step_has_room(w->node->store, step, &note)) { /* it may have skipped that */
        return WALK_NO_RULES;
    }
    enum walk_status status = step->has_scope ? scope_extend(w, step, ret) : WALK_DONE;

    return status == WALK_DONE ? step_apply(w, step, &note, ret) : status;
}

struct walk_result
walk_step_run(struct worker *w, const struct walk_step *step, const struct tenant *sender)
{
    struct walk_result result = { .status = step_admit(w, step), .cursor = step->cursor };

    w->blob.len = 0;
    if (!buf_reserve(&w->blob, WALK_CODEC_RESULT_HEAD + WALK_CODEC_KEYS_MAX)) {
        return (struct walk_result){ .status = WALK_NO_MEMORY };
    }
    w->blob.len = WALK_CODEC_RESULT_HEAD;
    if (result.status == WALK_MORE) {
        result.status = step_execute(w, step, sender, &result);
    }
    result.percent = (uint8_t)store_scan_percent(w->node->store, result.cursor);
    result.keys = slice_from(slice_of(w->blob.ptr, w->blob.len), WALK_CODEC_RESULT_HEAD);
    return result;
}
