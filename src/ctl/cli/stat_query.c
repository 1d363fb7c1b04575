#include "ctl/cli/stat_query.h"
#include "base/num.h"

#define ANSWER_MAX     (256u << 20) /* bytes */
#define ANSWER_TIMEOUTS 10 /* deadline of the whole reply, in client timeouts */

/* -- requests ---------------------------------------------------------------------------------- */

struct slice
stat_query_of(const struct buf *b)
{
    return b->ptr ? slice_of(b->ptr, b->len) : SLICE("");
}

err_t
stat_query_ask(struct text_client *l, const char *line, struct buf *ret, struct err_detail *d)
{
    struct buf out = { 0 };
    err_t e = buf_printf(&out, "%s\r\n", line) ? text_client_send(l, stat_query_of(&out), d)
                                               : err_set(d, ERR_NOMEM, "out of memory");

    buf_free(&out);
    return e ? e : stat_query_read(l, line, ret, d);
}

err_t
stat_query_try(struct text_client *l, const char *line, struct buf *ret, struct err_detail *d)
{
    err_t e = stat_query_ask(l, line, ret, d);

    return e == ERR_UNKNOWN || e == ERR_DENIED ? ERR_OK : e;
}

err_t
stat_query_read(struct text_client *l, const char *line, struct buf *ret, struct err_detail *d)
{
    usec_t until = clock_now() + ANSWER_TIMEOUTS * l->timeout;
    struct slice answer;
    err_t e = text_client_text(l, &answer, d);

    while (!e && answer.len > 5 && memcmp(answer.ptr, "STAT ", 5) == 0) {
        if (ret->len > ANSWER_MAX || clock_now() > until) {
            return err_set(d, ERR_CORRUPT, "%s: unterminated reply", l->address);
        }
        if (!buf_add(ret, answer.ptr, answer.len) || !buf_add(ret, "\r\n", 2)) {
            return err_set(d, ERR_NOMEM, "out of memory for the answer");
        }
        e = text_client_text(l, &answer, d);
    }
    if (e || slice_is(answer, "END") || slice_is(answer, "RESET") || slice_is(answer, "OK")) {
        return e;
    }
    if (slice_is(answer, "ERROR")) {
        return err_set(d, ERR_UNKNOWN, "%s does not support \"%s\"", l->address, line);
    }
    return stat_query_refuse(l, answer, d);
}

err_t
stat_query_refuse(const struct text_client *l, struct slice answer, struct err_detail *d)
{
    return err_set(d, ERR_DENIED, "%s answers: %.*s%s", l->address,
                   (int)(answer.len < 150 ? answer.len : 150), answer.ptr,
                   slice_is(answer, "CLIENT_ERROR unauthenticated") ? "; try --user" : "");
}

/* -- looking up -------------------------------------------------------------------------------- */

uint64_t
stat_query_number(struct slice rows, const char *name)
{
    uint64_t n = 0;

    return num_parse_u64(stat_rows_find(rows, name), &n) ? n : 0;
}

bool
stat_query_range(struct slice *rest, uint32_t *ret_first, uint32_t *ret_last, struct slice *ret_id)
{
    struct slice name;

    while (stat_rows_next(rest, &name, ret_id)) {
        if (num_parse_u32(slice_take(&name, '-'), ret_first) && num_parse_u32(name, ret_last)) {
            return true;
        }
    }
    return false;
}
