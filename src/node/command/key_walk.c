#include "node/command/key_walk.h"
#include "base/hash_set.h"
#include "base/num.h"
#include "encoding/base64.h"
#include "encoding/uri.h"
#include "node/core/client.h"
#include "node/core/tenant.h"
#include "proto/key_namespace.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#define REPLY_SMALL    (64u << 10) /* bytes that a reply may take while buffers are scarce */
#define PROGRESS_EVERY (200 * USEC_PER_MSEC)

static bool
key_write(struct key_walk *walk, struct slice key)
{
    char coded[BASE64_TEXT_LEN(KEY_MAX)];
    struct buf *out = &walk->keys;
    size_t len = 0;

    if (walk->protocol == PROTO_RESP) {
        coded[0] = '$';
        len = 1 + num_print_u64(coded + 1, key.len);
        return buf_add(out, coded, len) && buf_add(out, "\r\n", 2) &&
               buf_add(out, key.ptr, key.len) && buf_add(out, "\r\n", 2);
    }
    if (uri_is_word(key)) {
        return buf_add(out, "KEY ", 4) && buf_add(out, key.ptr, key.len) && buf_add(out, "\r\n", 2);
    }
    return base64_encode(key, coded, sizeof coded, &len) && buf_add(out, "KEY ", 4) &&
           buf_add(out, coded, len) && buf_add(out, " b\r\n", 4);
}

bool
key_walk_add_prefix(struct key_walk *walk, struct slice prefix)
{
    char text[2 * KEY_NAMESPACE_MAX];
    size_t len = 0;

    if (prefix.len == 0) {
        return true;
    }
    for (size_t i = 0; i < prefix.len; i++) {
        if (walk->action == WALK_LIST && strchr("*?[\\", prefix.ptr[i])) {
            text[len++] = '\\';
        }
        text[len++] = prefix.ptr[i];
    }
    /* A longer prefix would miss the keys that were shortened. */
    if (len + walk->text_len > (walk->action == WALK_LIST ? PATTERN_MAX : KEY_NAMESPACE_KEPT)) {
        return false;
    }
    memmove(walk->text + len, walk->text, walk->text_len);
    memcpy(walk->text, text, len);
    walk->text_len = (uint16_t)(walk->text_len + len);
    return true;
}

static void
budget_follow(struct client *d, size_t bytes)
{
    worker_count_buffers(d->worker, BUFFER_CLIENTS,
                         (int64_t)bytes - (int64_t)d->walk->counted_bytes);
    d->walk->counted_bytes = bytes;
}

bool
key_walk_add(struct client *d, struct slice keys)
{
    struct key_walk *walk = d->walk;
    const struct tenant *tenant = tenant_follow(d->tenant);
    bool has_memory = true;
    struct slice key;

    while (has_memory && walk_codec_next_key(&keys, &key)) {
        enum pool_right right = tenant_right_to_key(tenant, key);

        key = key_namespace_strip(d->worker->key_prefix, key);
        if (right == POOL_RIGHT_NONE || key.len == 0 || walk->kind == KEY_WALK_DRY_RUN) {
            walk->count += right == POOL_RIGHT_WRITE && key.len > 0;
            continue;
        }
        enum hash_set_result seen =
            walk->seen ? hash_set_add(walk->seen, store_hash(key)) : HASH_SET_ADDED;

        has_memory = seen == HASH_SET_PRESENT || (seen == HASH_SET_ADDED && key_write(walk, key));
        walk->count += seen == HASH_SET_ADDED;
    }
    budget_follow(d, walk->keys.cap + (walk->seen ? walk->seen->bytes : 0));
    return has_memory && walk->keys.len <= KEY_WALK_REPLY_MAX &&
           (walk->keys.len <= REPLY_SMALL || d->worker->buffers.level < BUFFER_CRITICAL);
}

static void
bytes_send(struct client *d, struct slice bytes)
{
    client_reply(d, &(struct command){ .protocol = PROTO_TEXT },
                 &(struct reply){ .code = RPL_BLOB, .value = bytes });
}

void
key_walk_show_progress(struct client *d)
{
    static const char *const stage[WALK_ACTIONS] = { [WALK_LIST] = "counting",
                                                     [WALK_COUNT] = "counting",
                                                     [WALK_STAMP] = "deleting",
                                                     [WALK_APPLY] = "deleting",
                                                     [WALK_SWEEP] = "freeing" };
    struct key_walk *walk = d->walk;
    char line[64];

    if (!walk->shows_progress || d->worker->now - walk->shown_at < PROGRESS_EVERY) {
        return;
    }
    int len = snprintf(line, sizeof line, "STAT %s %u %" PRIu64 "\r\n", stage[walk->action],
                       walk->percent, walk->count);

    walk->shown_at = d->worker->now;
    bytes_send(d, slice_of(line, (size_t)len));
}

/* Sends the text and the keys. The worker's blob takes them, so that a long list is not copied. */
static void
keys_send(struct client *d, struct slice head)
{
    struct worker *w = d->worker;
    struct buf keys = d->walk->keys;

    d->walk->keys = (struct buf){ 0 };
    key_walk_cancel(d);
    bytes_send(d, head);
    if (d->closing) {
        buf_free(&keys);
        return;
    }
    struct buf blob = w->blob;

    w->blob = keys;
    bytes_send(d, slice_of(keys.ptr, keys.len));
    buf_free(&w->blob);
    w->blob = blob;
}

static void
code_send(struct client *d, enum reply_code code)
{
    const struct key_walk *walk = d->walk;
    struct command c = { .protocol = walk->protocol,
                         .quiet = walk->is_quiet,
                         .opcode = walk->opcode,
                         .opaque = walk->opaque };

    key_walk_cancel(d);
    client_reply(d, &c, &(struct reply){ .code = code });
}

void
key_walk_succeed(struct client *d, uint64_t next)
{
    struct key_walk *walk = d->walk;
    char cursor[NUM_PRINT_MAX], head[96];
    int digits = (int)num_print_u64(cursor, next), len = 0;

    if (walk->is_flush) {
        code_send(d, RPL_OK);
        return;
    }
    if (walk->kind == KEY_WALK_EXPLAIN) {
        head[0] = '\0'; /* `keys` has the whole reply */
    } else if (walk->skips_count) {
        len = snprintf(head, sizeof head, "DELETED\r\n");
    } else if (walk->kind >= KEY_WALK_DRY_RUN) {
        len = snprintf(head, sizeof head, "%s %" PRIu64 "\r\n",
                       walk->kind == KEY_WALK_DELETE ? "DELETED" : "FOUND", walk->count);
    } else if (walk->kind == KEY_WALK_ALL) {
        len = snprintf(head, sizeof head, "*%" PRIu64 "\r\n", walk->count);
    } else if (walk->protocol == PROTO_RESP) {
        len = snprintf(head, sizeof head, "*2\r\n$%d\r\n%.*s\r\n*%" PRIu64 "\r\n", digits, digits,
                       cursor, walk->count);
    } else if (!buf_printf(&walk->keys, "END %.*s\r\n", digits, cursor)) {
        key_walk_fail(d, RPL_WALK_TOO_LARGE);
        return;
    }
    keys_send(d, slice_of(head, (size_t)len));
}

void
key_walk_fail(struct client *d, enum reply_code why)
{
    code_send(d, d->walk->is_flush && why == RPL_PREFIX_REFUSED ? RPL_FLUSH_REFUSED : why);
}

void
key_walk_cancel(struct client *d)
{
    if (d->begun != BEGUN_WALK) {
        return;
    }
    budget_follow(d, 0);
    if (d->walk->seen) {
        hash_set_fini(d->walk->seen);
    }
    free(d->walk->seen);
    free(d->walk->part);
    free(d->walk->scope);
    free(d->walk->explained);
    buf_free(&d->walk->keys);
    free(d->walk);
    d->walk = NULL;
    d->begun = BEGUN_NOTHING;
}
