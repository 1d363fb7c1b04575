#include "ctl/cli/copy_target.h"
#include "ctl/cli/server_request.h"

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

    while (!e && part.len > 0) {
        size_t n = part.len < chunk ? part.len : chunk;

        if (!buf_add(&t->out, part.ptr, n)) {
            return err_set(d, ERR_NOMEM, "out of memory for requests");
        }
        part = slice_from(part, n);
        e = t->out.len >= chunk ? out_send(t, d) : ERR_OK;
    }
    return e;
}

/* Uses "add" where it can: an "ms" that is too large removes the key's value, even in add mode. */
static bool
command_write(struct buf *out, const struct copy_item *item)
{
    const struct keylist_key *key = &item->key;
    long long exptime = item->ttl < 0 ? 0 : server_request_ttl(item->ttl);
    unsigned long long flags = item->flags;

    if (item->version == 0 && key->form != KEYLIST_BASE64 && flags <= UINT32_MAX) {
        return buf_printf(out, "add %.*s %llu %lld %u\r\n", (int)key->len, key->text, flags,
                          exptime, item->size);
    }
    return buf_printf(out, "ms %.*s %u%s F%llu T%lld", (int)key->len, key->text, item->size,
                      keylist_key_flag(key), flags, exptime) &&
           (item->version == 0
                ? buf_printf(out, " ME\r\n")
                : buf_printf(out, " MV E%llu%s\r\n", (unsigned long long)item->version,
                             item->is_stale ? " I" : ""));
}

err_t
copy_target_begin_item(struct copy_target *t, const struct copy_item *item, struct err_detail *d)
{
    t->count++;
    return command_write(&t->out, item) && copy_check_add(&t->check, &item->key, item->ttl)
               ? ERR_OK
               : err_set(d, ERR_NOMEM, "out of memory for requests");
}

err_t
copy_target_end_item(struct copy_target *t, struct err_detail *d)
{
    return copy_target_write(t, SLICE("\r\n"), d);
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
    t->count = 0;
}
