#include "ctl/cli/copy_source.h"
#include "base/num.h"
#include "ctl/cli/server_request.h"
#include <stdlib.h>

#define BATCH_ASK    (32u << 10) /* request bytes per batch; fits any socket buffer */
#define BATCH_VALUES (1u << 20)  /* reply bytes per batch, buffered by the source */
#define VALUE_GUESS  (16u << 10) /* initial estimate of the value size, bytes */
#define ASK_BYTES    24u         /* of a request, without its key */
#define PIECE_MAX    (64u << 10)

/* The flags of a reply. */
struct reply_flags {
    uint32_t size;
    uint64_t flags;
    int64_t ttl;
    bool is_stale;    /* true if a client invalidated the item */
    bool is_locked;   /* true if a client is recaching it */
    bool is_base64;   /* true if its key was stored as base64 */
    struct slice key; /* if requested; points into the line */
};

err_t
copy_source_open(struct copy_source *s, struct text_client *link, struct err_detail *complaint,
                 struct err_detail *d)
{
    *s = (struct copy_source){ .keys = malloc(COPY_SOURCE_BATCH * sizeof *s->keys),
                               .link = link,
                               .complaint = complaint,
                               .value_mean = VALUE_GUESS };
    return s->keys ? ERR_OK : err_set(d, ERR_NOMEM, "out of memory for a batch of keys");
}

void
copy_source_close(struct copy_source *s)
{
    free(s->keys);
    s->keys = NULL;
}

/* -- requests ---------------------------------------------------------------------------------- */

err_t
copy_source_fill(struct copy_source *s, struct keylist *list, struct err_detail *d)
{
    size_t asked = 0;
    bool some = true;

    if (s->values > 0) {
        s->value_mean = (size_t)(s->value_bytes / s->values);
    }
    s->value_bytes = s->values = 0;
    for (s->count = 0; s->count < COPY_SOURCE_BATCH && asked < BATCH_ASK &&
                       s->count <= BATCH_VALUES / (s->value_mean + 1);
         s->count++) {
        err_t e = keylist_next(list, &s->keys[s->count], &some, d);

        if (e || !some) {
            return e;
        }
        asked += ASK_BYTES + s->keys[s->count].len;
    }
    return ERR_OK;
}

/* "u" avoids an LRU bump. memcached and older releases ignore the mode B (proto/meta.h). */
err_t
copy_source_ask(struct copy_source *s, struct err_detail *d)
{
    struct buf ask = { 0 };
    err_t e = ERR_OK;

    for (unsigned i = 0; !e && i < s->count; i++) {
        const struct keylist_key *key = &s->keys[i];

        if (!buf_printf(&ask, "mg %.*s%s u MB f t %s%s\r\n", (int)key->len, key->text,
                        keylist_key_flag(key), s->sizes_only ? "s" : "v",
                        key->form == KEYLIST_UNKNOWN ? " k" : "")) {
            e = err_set(d, ERR_NOMEM, "out of memory for %u keys", s->count);
        }
    }
    e = e || ask.len == 0 ? e : text_client_send(s->link, slice_of(ask.ptr, ask.len), d);
    buf_free(&ask);
    return e;
}

/* -- answers ----------------------------------------------------------------------------------- */

static struct slice
word_take(struct slice *line)
{
    const char *blank = memchr(line->ptr, ' ', line->len);
    struct slice word = slice_of(line->ptr, blank ? (size_t)(blank - line->ptr) : line->len);

    *line = slice_from(*line, word.len + (blank != NULL));
    return word;
}

/* Returns false if the flag's number is invalid. */
static bool
flag_parse(struct slice word, struct reply_flags *r)
{
    struct slice value = slice_from(word, word.len > 0);

    switch (word.len > 0 ? word.ptr[0] : ' ') {
    case 'f':
        return num_parse_u64(value, &r->flags);
    case 's':
        return num_parse_u32(value, &r->size);
    case 't':
        return num_parse_i64(value, &r->ttl);
    case 'k':
        r->key = value;
        return true;
    case 'b':
        r->is_base64 = r->key.len > 0;
        return true;
    case 'X':
        r->is_stale = true;
        return true;
    case 'Z':
        r->is_locked = true;
        return true;
    default:
        return true;
    }
}

/* rest: the line of a hit, after its first word. */
static bool
flags_parse(struct slice rest, bool has_size, struct reply_flags *ret)
{
    *ret = (struct reply_flags){ .ttl = -1 };
    bool ok = !has_size || num_parse_u32(word_take(&rest), &ret->size);

    while (ok && rest.len > 0) {
        ok = flag_parse(word_take(&rest), ret);
    }
    return ok && ret->size <= VALUE_MAX && ret->key.len <= KEYLIST_TEXT_MAX;
}

/* memcached prints -1 or -2 as unsigned if the item expires during the request. No TTL of Magpie is
 * that long. */
static bool
ttl_is_over(int64_t ttl)
{
    return ttl == 0 || ttl == UINT32_MAX || ttl == UINT32_MAX - 1;
}

/*
 * Stale items are invalid, and an empty locked item is a recache placeholder. At a server that
 * ignores the mode B, the first reader of a stale item wins the right to recache it. If that is
 * this program, the server's clients see the stale item until it expires.
 */
static enum copy_source_answer
item_fill(const struct keylist_key *key, const struct reply_flags *r, struct copy_item *ret)
{
    struct slice text = r->is_base64 ? r->key : slice_of(key->text, key->len);

    memcpy(ret->key.text, text.ptr, text.len);
    ret->key.len = (uint16_t)text.len;
    ret->key.form = r->is_base64 || key->form == KEYLIST_BASE64 ? KEYLIST_BASE64 : KEYLIST_PLAIN;
    ret->size = r->size;
    ret->flags = r->flags;
    ret->ttl = r->ttl < UINT32_MAX ? r->ttl : UINT32_MAX;
    ret->version = 0;
    ret->is_stale = false;
    return r->is_stale || (r->is_locked && r->size == 0) || ttl_is_over(r->ttl)
               ? COPY_SOURCE_INVALID
               : COPY_SOURCE_ITEM;
}

err_t
copy_source_answer(struct copy_source *s, const struct keylist_key *key,
                   enum copy_source_answer *ret, struct copy_item *ret_item, struct err_detail *d)
{
    struct reply_flags flags;
    struct slice line;
    err_t e = text_client_line(s->link, &line, d);

    if (e) {
        return e;
    }
    struct slice rest = line, word = word_take(&rest);

    if (slice_is(word, "EN")) {
        *ret = COPY_SOURCE_MISS;
    } else if (slice_is(word, "CLIENT_ERROR") || slice_is(word, "SERVER_ERROR")) {
        *ret = COPY_SOURCE_ERROR;
        if (s->complaint->text[0] == '\0') {
            (void)server_request_refuse(s->link, line, s->complaint);
        }
    } else if (slice_is(word, s->sizes_only ? "HD" : "VA") &&
               flags_parse(rest, !s->sizes_only, &flags)) {
        *ret = item_fill(key, &flags, ret_item);
        s->values++;
        s->value_bytes += flags.size;
    } else {
        (void)server_request_refuse(s->link, line, d);
        return ERR_CORRUPT;
    }
    return ERR_OK;
}

err_t
copy_source_value(struct copy_source *s, size_t size, copy_source_sink *sink, void *arg,
                  struct err_detail *d)
{
    struct slice part;
    err_t e = ERR_OK;

    while (!e && size > 0) {
        e = text_client_some(s->link, size < PIECE_MAX ? size : PIECE_MAX, &part, d);
        size -= e ? 0 : part.len;
        e = e || !sink ? e : sink(arg, part, d);
    }
    e = e ? e : text_client_bytes(s->link, 2, &part, d);
    return e || slice_is(part, "\r\n")
               ? e
               : err_set(d, ERR_CORRUPT, "%s: unterminated value", s->link->address);
}
