#include "node/stats/metadump.h"
#include "encoding/base64.h"
#include "encoding/uri.h"
#include "node/core/tenant.h"
#include "store/store_replication.h"
#include "types/limits.h"

#include <stdlib.h>

#define STEP_BUCKETS    8u         /* of the hash table: about fifty items, 25 usec */
#define CLASS_BYTES_MAX (2u << 20) /* of one cachedump, as in memcached */
#define CLASS_LINE_MAX  (BASE64_TEXT_LEN(KEY_MAX) + 64u)

struct metadump {
    enum metadump_kind kind;
    struct tenant     *tenant;
    uint64_t           classes;
    uint64_t           cursor; /* of store_scan() or store_walk_class(), or the state of step() */
    metadump_step_fn  *step;   /* METADUMP_STEPS only */
    uint8_t            class_id; /* this and the rest: METADUMP_CLASS only */
    uint32_t           items_left;
    size_t             bytes;    /* written so far */
};

/* Context of the scan callback. */
struct dump_lines {
    struct metadump   *dump;
    const struct tenant *tenant;
    struct buf        *out;
    int64_t            epoch; /* unix time of store second 0 */
    bool               no_cas;
    bool               failed;
};

struct metadump *
metadump_new(enum metadump_kind kind, uint64_t classes, struct tenant *tenant)
{
    struct metadump *d = calloc(1, sizeof *d);

    if (d) {
        d->kind = kind;
        d->tenant = tenant;
        d->classes = classes;
    }
    return d;
}

void
metadump_free(struct metadump *d)
{
    free(d);
}

static bool
line_meta(const struct dump_lines *l, const struct store_record *r)
{
    char key[URI_TEXT_MAX(KEY_MAX)];
    uint64_t cas = l->no_cas ? 0 : r->cas != 0 ? r->cas : r->version;

    /* memcached also writes the trailing space. */
    return buf_printf(l->out,
                      "key=%.*s exp=%lld la=%lld cas=%llu fetch=%s cls=%u size=%u flags=%u \n",
                      (int)uri_encode(r->key, key), key,
                      r->expires != 0 ? (long long)(l->epoch + r->expires) : -1LL,
                      (long long)(l->epoch + r->accessed), (unsigned long long)cas,
                      r->fetched ? "yes" : "no", r->class_id, r->size, r->client_flags);
}

static bool
line_mg(const struct dump_lines *l, const struct store_record *r)
{
    char text[BASE64_TEXT_LEN(KEY_MAX)];
    size_t len = 0;

    if (!r->key_binary && uri_is_word(r->key)) {
        return buf_add(l->out, "mg ", 3) && buf_add(l->out, r->key.ptr, r->key.len) &&
               buf_add(l->out, "\r\n", 2);
    }
    return base64_encode(r->key, text, sizeof text, &len) && buf_add(l->out, "mg ", 3) &&
           buf_add(l->out, text, len) && buf_add(l->out, " b\r\n", 4);
}

static void
dump_record(void *arg, const struct store_record *r)
{
    struct dump_lines *l = arg;

    if (r->tombstone || l->failed || !(l->dump->classes >> r->class_id & 1) ||
        !tenant_reads(l->tenant, r->key)) {
        return;
    }
    l->failed = l->dump->kind == METADUMP_META ? !line_meta(l, r) : !line_mg(l, r);
}

/* Ends the previous line of a cachedump. A step must not stop at a line end: npm's memcached
 * client then discards the lines that it has read so far. */
static bool
class_line_end(const struct metadump *d, struct buf *out)
{
    return d->bytes == 0 || buf_add(out, "\r\n", 2);
}

static void
dump_class_record(void *arg, const struct store_record *r)
{
    struct dump_lines *l = arg;
    struct metadump *d = l->dump;
    char text[BASE64_TEXT_LEN(KEY_MAX)];
    struct slice key = r->key;
    size_t before = l->out->len;

    if (l->failed || d->items_left == 0 || !tenant_reads(l->tenant, key)) {
        return;
    }
    if (r->key_binary || !uri_is_word(key)) { /* binary and Redis keys may hold any byte */
        if (!base64_encode(r->key, text, sizeof text, &key.len)) {
            return;
        }
        key.ptr = text;
    }
    l->failed = !class_line_end(d, l->out) || !buf_add(l->out, "ITEM ", 5) ||
                !buf_add(l->out, key.ptr, key.len) ||
                !buf_printf(l->out, " [%zu b; %lld s]", r->value.len,
                            r->expires != 0 ? (long long)(l->epoch + r->expires) : 0LL);
    d->bytes += l->out->len - before;
    d->items_left = d->bytes + CLASS_LINE_MAX > CLASS_BYTES_MAX ? 0 : d->items_left - 1;
}

/* Appends the lines of one step to w->blob. */
static bool
dump_append(struct metadump *d, struct worker *w, bool *ret_done)
{
    struct dump_lines lines = {
        .dump = d,
        .tenant = tenant_follow(d->tenant),
        .out = &w->blob,
        .epoch = store_epoch(w->node->store),
        .no_cas = !w->node->settings->store.cas,
    };
    bool done;

    if (d->kind == METADUMP_STEPS) {
        return d->step(w, lines.tenant, &d->cursor, ret_done);
    }
    if (d->kind == METADUMP_CLASS) {
        done = store_walk_class(w->ctx, d->class_id, &d->cursor, dump_class_record, &lines) ||
               d->items_left == 0;
    } else {
        done = store_scan_kinds(w->ctx, &d->cursor, STEP_BUCKETS, STORE_VERIFIED | STORE_NO_VALUES,
                                dump_record, &lines);
    }
    if (lines.failed || (done && !class_line_end(d, &w->blob))) {
        return false;
    }
    if (done && !(d->kind != METADUMP_MG ? buf_add(&w->blob, "END\r\n", 5)
                                         : buf_add(&w->blob, "EN\r\n", 4))) {
        return false;
    }
    *ret_done = done;
    return true;
}

bool
metadump_step(struct metadump *d, struct worker *w, bool *ret_done)
{
    w->blob.len = 0;
    return dump_append(d, w, ret_done);
}

/* Does the first step of a "stats" command.  Takes d; NULL: out of memory. */
static void
dump_begin(struct exec_ctx *x, struct metadump *d, struct reply *r)
{
    struct worker *w = x->worker;
    bool ok, done = false;

    r->code = RPL_NO_MEMORY_STATS;
    if (!d) {
        return;
    }
    w->blob.len = 0;
    do {
        ok = dump_append(d, w, &done);
    } while (ok && !done && x->client->is_datagram);
    if (ok) {
        r->code = RPL_BLOB;
        r->value = slice_of(w->blob.ptr, w->blob.len);
    }
    if (ok && !done) {
        x->client->dump = d;
    } else {
        metadump_free(d);
    }
}

void
metadump_class(struct exec_ctx *x, uint8_t class_id, uint32_t limit, struct reply *r)
{
    struct metadump *d = metadump_new(METADUMP_CLASS, 0, x->client->tenant);

    if (d) {
        d->class_id = class_id;
        d->items_left = limit > 0 ? limit : UINT32_MAX;
    }
    dump_begin(x, d, r);
}

void
metadump_steps(struct exec_ctx *x, metadump_step_fn *step, struct reply *r)
{
    struct metadump *d = metadump_new(METADUMP_STEPS, 0, x->client->tenant);

    if (d) {
        d->step = step;
    }
    dump_begin(x, d, r);
}

enum op
metadump_op(const struct metadump *d)
{
    return d->kind == METADUMP_CLASS || d->kind == METADUMP_STEPS ? OP_STATS : OP_LRU_CRAWLER;
}
