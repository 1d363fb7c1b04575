#include "daemon/persist/snapshot_scan.h"
#include "base/array.h"
#include "node/wal/record_convert.h"
#include "store/store_replication.h"

#include <stdlib.h>

err_t
snapshot_scan_begin(struct snapshot_scan *c, struct datadir *dir, struct store_ctx *ctx,
                    uint64_t number, struct err_detail *d)
{
    *c = (struct snapshot_scan){ .ctx = ctx, .mark = store_region_marks(store_of(ctx)).mark };
    return snapshot_begin(dir, number, &c->out, d);
}

/* Collects the spans of a large value.  Returns their count, or -1 if out of memory. */
static int
capture_spans(struct snapshot_scan *c, const struct store_record *r)
{
    const struct store *store = store_of(c->ctx);
    struct value_cursor v;
    int n = 0;

    value_cursor_init(&v, store, r->pinned);
    while (v.left > 0) {
        size_t len;

        if (!array_reserve(&c->span, &c->spans, (size_t)n, sizeof *c->span)) {
            return -1;
        }
        c->span[n].iov_base = value_cursor_span(&v, store, &len);
        c->span[n++].iov_len = len;
        value_cursor_advance(&v, store, len);
    }
    return n;
}

/* Includes tombstones: a returning node may still send the deleted records. */
static void
capture_record(void *arg, const struct store_record *r)
{
    struct snapshot_scan *c = arg;
    struct record out = record_convert_to_wire(store_of(c->ctx), r);
    struct removal_note note;
    int spans = 0;

    if (!c->error && r->place != 0 && r->touches != 0) {
        struct store_record touch = record_convert_to_touch(r);

        out = record_convert_to_wire(store_of(c->ctx), &touch);
        c->error = snapshot_add(c->out, &out, NULL, 0, &c->detail);
    }
    if (!c->error && r->place != 0 && store_removal_of(store_of(c->ctx), r, &note)) {
        c->error = snapshot_add_removal(c->out, &note, &c->detail);
    }
    if (c->error || r->place != 0) { /* the flash file keeps that one */
        return;
    }
    if (r->pinned != NULL) {
        spans = capture_spans(c, r);
        out.value.ptr = ""; /* the value is in the spans */
    }
    c->error = spans < 0 ? err_set(&c->detail, ERR_NOMEM, "out of memory for a large value")
                         : snapshot_add(c->out, &out, r->pinned != NULL ? c->span : NULL, spans,
                                        &c->detail);
}

static void
capture_removals(struct snapshot_scan *c)
{
    struct store_removals some;
    uint64_t cursor = 0;

    while (!c->error && store_read_removals(store_of(c->ctx), &cursor, &some)) {
        for (unsigned i = 0; !c->error && i < some.count; i++) {
            struct removal_note *note = &some.note[i];

            if (note->kind == REMOVAL_NOTE_KEY && note->hash == REMOVAL_NOTE_MARK_HASH &&
                c->mark != 0 && c->mark < note->version) {
                note->version = c->mark;
            }
            c->error = snapshot_add_removal(c->out, note, &c->detail);
        }
    }
}

err_t
snapshot_scan_step(struct snapshot_scan *c, unsigned buckets, bool *ret_end, struct err_detail *d)
{
    *ret_end = store_scan_kinds(c->ctx, &c->cursor, buckets, STORE_ANY, capture_record, c);
    if (*ret_end) {
        capture_removals(c);
    }
    *d = c->detail;
    return c->error;
}

err_t
snapshot_scan_end(struct snapshot_scan *c, struct snapshot_sum *ret, struct err_detail *d)
{
    struct block flushes = { .kind = BLOCK_INDEX };

    record_convert_flushes(store_of(c->ctx), &flushes.flushed, &flushes.flush_at,
                           &flushes.flush_version);
    free(c->span);
    c->span = NULL;
    return snapshot_end(&c->out, &flushes, ret, d);
}

void
snapshot_scan_drop(struct snapshot_scan *c)
{
    free(c->span);
    c->span = NULL;
    snapshot_drop(c->out);
    c->out = NULL;
}
