#include "ctl/cli/copy_target.h"
#include "ctl/cli/server_request.h"
#include "ctl/cli/stat_query.h"
#include "proto/meta.h"

#define ITEM_OVERHEAD 51u /* bytes that memcached adds to key and value, without cas and flags */

void
copy_target_close(struct copy_target *t)
{
    copy_check_close(&t->check);
    buf_free(&t->out);
}

err_t
copy_target_greet(struct text_client *l, struct err_detail *d)
{
    struct slice line;
    err_t e = text_client_reopen(l, d);

    e = e ? e : text_client_send(l, SLICE("mn\r\n"), d);
    e = e ? e : text_client_text(l, &line, d);
    if (e || slice_is(line, "MN")) {
        return e;
    }
    return slice_is(server_request_word(line, 0), "CLIENT_ERROR")
               ? server_request_refuse(l, line, d)
               : err_set(d, ERR_DENIED, "%s does not support meta commands; reply: %.*s",
                         l->address, (int)(line.len < 150 ? line.len : 150), line.ptr);
}

err_t
copy_target_connect(struct copy_target *t, struct err_detail *d)
{
    struct buf rows = { 0 };
    err_t e = copy_target_greet(t->link, d);

    if (e) {
        return e;
    }
    e = stat_query_ask(t->link, "stats settings", &rows, d);
    t->size_max = stat_query_number(stat_query_of(&rows), "item_size_max");
    t->has_cas = slice_is(stat_rows_find(stat_query_of(&rows), "cas_enabled"), "yes");
    buf_free(&rows);
    return e == ERR_UNKNOWN || e == ERR_DENIED ? ERR_OK : e; /* a proxy may not tell */
}

static bool
item_is_too_large(const struct copy_target *t, const struct copy_item *item)
{
    char room[KEY_MAX];
    uint64_t size = ITEM_OVERHEAD + keylist_key_bytes(&item->key, room).len + item->size +
                    (t->has_cas ? sizeof(uint64_t) : 0) + (item->flags != 0 ? sizeof(uint32_t) : 0);

    return t->size_max != 0 && size > t->size_max;
}

static err_t
out_send(struct copy_target *t, struct err_detail *d)
{
    size_t len = t->out.len;
    err_t e = len > 0 ? text_client_send(t->link, slice_of(t->out.ptr, len), d) : ERR_OK;

    t->out.len = 0;
    if (!e) {
        copy_pace_wait(&t->pace, len);
    }
    return e;
}

err_t
copy_target_write(struct copy_target *t, struct slice part, struct err_detail *d)
{
    size_t chunk = copy_pace_chunk(&t->pace);
    err_t e = ERR_OK;

    while (!e && !t->is_skipping && part.len > 0) {
        size_t n = part.len < chunk ? part.len : chunk;

        if (!buf_add(&t->out, part.ptr, n)) {
            return err_set(d, ERR_NOMEM, "out of memory for requests");
        }
        part = slice_from(part, n);
        e = t->out.len >= chunk ? out_send(t, d) : ERR_OK;
    }
    return e;
}

/* Uses "add" where it can: in memcached and older releases, a refused "ms" removes the value, even
 * in add mode. Those ignore the last word, and take the 32-bit time. */
static bool
command_write(struct buf *out, const struct copy_item *item, bool is_restore)
{
    const struct keylist_key *key = &item->key;
    long long exptime = item->ttl < 0 ? 0 : server_request_ttl(item->ttl);
    long long narrow = exptime < INT32_MAX ? exptime : INT32_MAX;
    unsigned long long flags = item->flags;
    bool ok;

    if (item->version == 0 && key->form != KEYLIST_BASE64 && flags <= UINT32_MAX) {
        ok = buf_printf(out, "add %.*s %llu %lld %u", (int)key->len, key->text, flags, narrow,
                        item->size);
    } else {
        ok = buf_printf(out, "ms %.*s %u%s F%llu T%lld", (int)key->len, key->text, item->size,
                        keylist_key_flag(key), flags, narrow) &&
             (item->version == 0 ? buf_printf(out, " ME")
                                 : buf_printf(out, " MV E%llu%s", (unsigned long long)item->version,
                                              item->is_stale ? " I" : ""));
    }
    return ok && (!is_restore || buf_printf(out, " " META_RESTORE_WORD "%lld", exptime)) &&
           buf_printf(out, "\r\n");
}

err_t
copy_target_begin_item(struct copy_target *t, const struct copy_item *item, struct err_detail *d)
{
    t->is_skipping = item_is_too_large(t, item);
    if (t->is_skipping) {
        t->check.too_large++;
        return ERR_OK;
    }
    t->count++;
    return command_write(&t->out, item, t->check.version == 0) &&
                   copy_check_add(&t->check, &item->key, item->ttl)
               ? ERR_OK
               : err_set(d, ERR_NOMEM, "out of memory for requests");
}

err_t
copy_target_end_item(struct copy_target *t, struct err_detail *d)
{
    err_t e = copy_target_write(t, SLICE("\r\n"), d);

    t->is_skipping = false;
    return e;
}

err_t
copy_target_end_batch(struct copy_target *t, struct err_detail *d)
{
    err_t e = t->count > 0 ? copy_target_write(t, SLICE("mn\r\n"), d) : ERR_OK;

    t->count = 0;
    return e ? e : out_send(t, d);
}

void
copy_target_reset(struct copy_target *t)
{
    t->out.len = t->check.batch.len = 0;
    t->count = t->check.too_large = 0;
    t->is_skipping = false;
}
