/*
 * exec_walk.c - begins the commands that walk over all keys, and executes other nodes' steps.
 *
 * Tested in t/unit/node/forward/cluster_walk.c.
 */
#include "base/hash_set.h"
#include "base/num.h"
#include "encoding/base64.h"
#include "encoding/tokenize.h"
#include "node/auth/refusal.h"
#include "node/command/exec_impl.h"
#include "node/command/key_walk.h"
#include "node/command/tenant_link.h"
#include "node/command/walk_step.h"
#include "node/core/tenant.h"
#include "proto/key_namespace.h"
#include "proto/region_codec.h"
#include "proto/resp.h"
#include "store/store_replication.h"
#include "types/key_scope.h"

#include <stdlib.h>

#define PAGE_KEYS_MAX 10000u /* a higher count is lowered to this */

/* Copies a word of a text command, or decodes it. Returns false if it exceeds max bytes. */
static bool
text_take(struct key_walk *walk, struct slice word, bool is_base64, size_t max)
{
    size_t len = word.len;

    if (is_base64 ? !base64_decode(word, walk->text, max, &len) : len > max) {
        return false;
    }
    if (!is_base64 && len > 0) {
        memcpy(walk->text, word.ptr, len);
    }
    walk->text_len = (uint16_t)len;
    return true;
}

/* Gives the client a copy of the walk. Returns the reply of the command. */
static enum reply_code
walk_begin(struct exec_ctx *x, const struct key_walk *asked)
{
    const struct settings *s = x->worker->node->settings;
    struct client *d = x->client;
    struct key_walk *walk;

    if (d->is_datagram && !asked->is_flush) {
        return RPL_ERROR; /* as for a key dump */
    }
    if (asked->action == WALK_COUNT && !asked->is_of_region &&
        !SETTINGS_LIVE(s->admin.flush_enabled)) {
        return asked->is_flush ? RPL_FLUSH_REFUSED : RPL_PREFIX_REFUSED;
    }
    if (asked->kind != KEY_WALK_DELETE && !s->admin.dump_enabled) {
        return RPL_WALK_REFUSED;
    }
    if (x->worker->observed & WORKER_RECOVERING) {
        return execute_early_reason(x->worker);
    }
    walk = malloc(sizeof *walk);
    if (!walk) {
        return RPL_WALK_TOO_LARGE;
    }
    *walk = *asked;
    if (walk->kind == KEY_WALK_ALL && (walk->seen = calloc(1, sizeof *walk->seen)) == NULL) {
        free(walk);
        return RPL_WALK_TOO_LARGE;
    }
    walk->shown_at = x->worker->now;
    d->walk = walk;
    d->begun = BEGUN_WALK;
    return RPL_NOTHING;
}

/* Turns a dry run into a listing, so that key_walk_add() can count the tenant's keys. */
static void
count_by_listing(struct key_walk *walk)
{
    size_t len = walk->text_len;

    static_assert(2 * KEY_MAX < PATTERN_MAX, "each byte is escaped");
    for (size_t i = len; i-- > 0;) {
        walk->text[2 * i + 1] = walk->text[i];
        walk->text[2 * i] = '\\';
    }
    walk->text[2 * len] = '*';
    walk->text_len = (uint16_t)(2 * len + 1);
    walk->action = WALK_LIST;
}

/* As walk_begin(), for a deletion of only those keys that the tenant may write. */
static enum reply_code
walk_begin_as(struct exec_ctx *x, const struct tenant *tenant, const struct key_walk *asked)
{
    struct slice prefix = slice_of(asked->text, asked->text_len);
    struct key_scope *scope = malloc(sizeof *scope);

    if (!scope) {
        return RPL_WALK_TOO_LARGE;
    }
    if (tenant) {
        tenant_scope(tenant, prefix, scope);
    } else { /* the flush of a gateway with key_prefix */
        scope->count = 1;
        scope->entry[0] = key_scope_entry(prefix, true);
        scope->id = key_scope_digest(scope->entry[0]);
    }
    /* The nodes take such a flush only as a deletion by prefix, which has no delay. */
    bool is_free = x->worker->node->settings->has_tenant_key &&
                   tenant_link_is_free_scope(tenant, prefix, scope);

    if (is_free && asked->delay > 0) {
        free(scope);
        return RPL_FLUSH_NO_DELAY;
    }
    enum reply_code code =
        scope->count > 0
            ? walk_begin(x, asked)
            : refusal_count(x->client, asked->is_flush ? "flush_all" : "delete_prefix", prefix);

    if (code == RPL_NOTHING) {
        struct key_walk *walk = x->client->walk;
        bool is_plain = (!walk->is_flush || is_free) && scope->count == 1 &&
                        scope->entry[0] == key_scope_entry(prefix, true);

        if (tenant) {
            walk->rights = tenant->table;
            walk->tenant = tenant_link_number(tenant->limit[0].as->name);
        }
        if (!is_plain && walk->kind == KEY_WALK_DRY_RUN) {
            count_by_listing(walk);
        } else if (!is_plain) {
            walk->scope = scope;
            scope = NULL;
        }
    }
    free(scope);
    return code;
}

void
exec_flush_pools(struct exec_ctx *x, const struct command *c, struct reply *r)
{
    struct worker *w = x->worker;
    uint32_t at = c->has_exptime && c->exptime > 0 ? store_expiry(w->ctx, c->exptime) : 0;
    uint64_t due = at > store_seconds(w->ctx) ? store_flush_stamp(w->ctx, at) : 0;
    uint64_t now = store_version_at(w->node->store, w->now);
    struct key_walk walk = { .kind = KEY_WALK_DELETE,
                             .protocol = c->protocol,
                             .action = WALK_COUNT,
                             .skips_count = true,
                             .is_flush = true,
                             .is_quiet = c->quiet,
                             .opcode = c->opcode,
                             .opaque = c->opaque,
                             .delay = due > now ? due - now : 0 };
    const struct tenant *tenant = tenant_follow(x->client->tenant);

    (void)key_walk_add_prefix(&walk, w->key_prefix);
    /* It is not counted in cmd_flush, because that makes the backups of all tenants fail. */
    r->code = c->error == RPL_BAD_EXPTIME ? c->error : walk_begin_as(x, tenant, &walk);
}

/* Parses "CURSOR COUNT [PATTERN [b]]". */
static bool
scan_parse(struct slice args, struct key_walk *ret)
{
    struct words words;

    words_split(args, &words);
    return num_token_u64(words.word[0], &ret->from) && num_token_u32(words.word[1], &ret->wanted) &&
           ret->wanted > 0 && (words.count < 4 || slice_is(words.word[3], "b")) &&
           words.count <= 4 &&
           text_take(ret, words.count > 2 ? words.word[2] : SLICE("*"), words.count == 4,
                     PATTERN_MAX);
}

void
exec_scan_keys(struct exec_ctx *x, const struct command *c, struct reply *r)
{
    struct key_walk walk = { .kind = KEY_WALK_PAGE, .protocol = c->protocol, .action = WALK_LIST };
    const struct tenant *tenant = tenant_follow(x->client->tenant);
    bool is_valid;

    if (tenant && tenant->state != TENANT_NAMED) { /* an empty list would be wrong */
        r->code = refusal_count(x->client, "scan_keys", SLICE(""));
        return;
    }
    if (c->protocol == PROTO_RESP) {
        walk.kind = c->opaque & RESP_ALL_KEYS ? KEY_WALK_ALL : KEY_WALK_PAGE;
        walk.from = c->cas;
        walk.wanted = c->delta < PAGE_KEYS_MAX ? (uint32_t)c->delta : PAGE_KEYS_MAX;
        is_valid = text_take(&walk, c->args, false, PATTERN_MAX);
    } else {
        is_valid = scan_parse(c->args, &walk);
        walk.wanted = walk.wanted < PAGE_KEYS_MAX ? walk.wanted : PAGE_KEYS_MAX;
    }
    is_valid = is_valid && key_walk_add_prefix(&walk, x->worker->key_prefix);
    r->code = is_valid ? walk_begin(x, &walk) : RPL_SCAN_USAGE;
}

/* As walk_begin(), for the keys of only the prefix's own pool. */
static enum reply_code
walk_begin_for_region(struct exec_ctx *x, const struct key_walk *asked, bool is_flush)
{
    const struct pools *p = settings_pools(x->worker->node->settings);
    struct slice prefix = slice_of(asked->text, asked->text_len);
    struct key_scope *scope = calloc(1, sizeof *scope);
    enum reply_code code = scope ? walk_begin(x, asked) : RPL_WALK_TOO_LARGE;

    if (code == RPL_NOTHING) {
        (void)key_scope_add(scope, prefix, true);
        for (unsigned i = 0; p != NULL && i < p->prefix_count; i++) {
            if (p->prefix[i].bytes.len > prefix.len && slice_starts(p->prefix[i].bytes, prefix)) {
                (void)key_scope_add(scope, p->prefix[i].bytes, false); /* it holds all prefixes */
            }
        }
        if (scope->count > 1 && prefix.len > 0 && !is_flush) {
            (void)key_scope_add(scope, SLICE(""), false); /* KEY_SCOPE_NO_FLUSH */
        }
        if (scope->count > 1 || prefix.len == 0) {
            x->client->walk->scope = scope;
            scope = NULL;
        }
    }
    free(scope);
    return code;
}

void
exec_delete_prefix(struct exec_ctx *x, const struct command *c, struct reply *r)
{
    struct key_walk walk = { .kind = KEY_WALK_DELETE,
                             .protocol = PROTO_TEXT,
                             .action = WALK_COUNT };
    struct slice rest = c->args, prefix = token_next(&rest);
    bool is_base64 = false, is_flush = false;

    r->code = RPL_PREFIX_USAGE;
    for (struct slice word; (word = token_next(&rest)).len > 0;) {
        if (slice_is(word, "b")) {
            is_base64 = true;
        } else if (slice_is(word, "dry_run")) {
            walk.kind = KEY_WALK_DRY_RUN;
        } else if (slice_is(word, "no_count")) {
            walk.skips_count = true;
        } else if (slice_is(word, "progress")) {
            walk.shows_progress = true;
        } else if (walk.is_of_region && slice_is(word, "flush")) {
            is_flush = true;
        } else if (x->client->accepts == SESSION_TRUSTED && x->client->tenant == NULL &&
                   slice_is(slice_take(&word, '='), REGION_CODEC_WALK_WORD) &&
                   num_token_u64(word, &walk.version)) {
            walk.is_of_region = true;
            walk.has_version = walk.version != 0;
        } else {
            return;
        }
    }
    if (walk.is_of_region) {
        if (slice_is(prefix, "-") || text_take(&walk, prefix, true, KEY_MAX)) {
            r->code = walk_begin_for_region(x, &walk, is_flush);
        }
    } else if (text_take(&walk, prefix, is_base64, KEY_MAX) && walk.text_len > 0 &&
               !(walk.skips_count && walk.kind == KEY_WALK_DRY_RUN)) {
        const struct tenant *tenant = tenant_follow(x->client->tenant);

        if (!key_walk_add_prefix(&walk, x->worker->key_prefix)) {
            r->code = RPL_PREFIX_LONG;
            return;
        }
        r->code = tenant ? walk_begin_as(x, tenant, &walk) : walk_begin(x, &walk);
    }
}

void
exec_explain(struct exec_ctx *x, const struct command *c, struct reply *r)
{
    struct key_walk walk = { .kind = KEY_WALK_EXPLAIN,
                             .protocol = PROTO_TEXT,
                             .action = WALK_EXPLAIN };
    struct slice rest = c->args, key = token_next(&rest), flag = token_next(&rest);
    char bytes[EXPLAIN_KEY_MAX], room[KEY_MAX];

    r->code = RPL_BAD_FORMAT;
    if (flag.len > 0) {
        if (!slice_is(flag, "b") || !base64_decode(key, bytes, sizeof bytes, &key.len)) {
            return;
        }
        key.ptr = bytes;
    }
    if (key.len > 0 && key.len <= EXPLAIN_KEY_MAX && token_next(&rest).len == 0 &&
        text_take(&walk, key.len > KEY_MAX ? resp_shorten_key(key, room) : key, false, KEY_MAX)) {
        key = key_namespace_add_listed(x->worker->key_prefix, slice_of(walk.text, walk.text_len),
                                       walk.text);
        walk.text_len = (uint16_t)key.len;
        r->code = tenant_reads(tenant_follow(x->client->tenant), key)
                      ? walk_begin(x, &walk)
                      : refusal_count(x->client, "explain", key);
    }
}

void
exec_walk_step(struct exec_ctx *x, const struct command *c, struct reply *r)
{
    struct worker *w = x->worker;
    struct walk_result result;
    struct walk_step step;

    if (x->client->key_tenant) {
        r->code = tenant_link_read_step(x->client, c->value, &step);
    } else {
        r->code = walk_codec_read_step(c->value, &step) ? RPL_OK : RPL_BAD_FORMAT;
    }
    if (r->code != RPL_OK) {
        return;
    }
    result = walk_step_run(w, &step, tenant_follow(x->client->tenant));
    if (w->blob.len == 0) {
        r->code = RPL_NO_MEMORY;
        return;
    }
    walk_codec_write_result(&result, w->blob.ptr);
    r->code = RPL_BLOB;
    r->value = slice_of(w->blob.ptr, w->blob.len);
}
