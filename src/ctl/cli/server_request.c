#include "ctl/cli/server_request.h"
#include "base/num.h"
#include "ctl/cli/output.h"
#include "ctl/cli/stat_query.h"
#include "encoding/sanitize.h"
#include "encoding/uri.h"
#include "types/limits.h"
#include <errno.h>
#include <stdarg.h>
#include <stdio.h>

#define FILE_BYTES_MAX (1U << 20)

PRINTF(4, 0)
static err_t line_send(struct text_client *l, struct slice *ret, struct err_detail *d,
                       const char *fmt, va_list args)
{
    char line[2048];
    int len = vsnprintf(line, sizeof line - 2, fmt, args);
    err_t e;

    if (len < 0 || (size_t)len >= sizeof line - 2) {
        return err_set(d, ERR_INVALID, "the command is too long");
    }
    memcpy(line + len, "\r\n", 2);
    e = text_client_send(l, slice_of(line, (size_t)len + 2), d);
    return e ? e : text_client_text(l, ret, d);
}

err_t
server_request_line(struct text_client *l, struct slice *ret, struct err_detail *d, const char *fmt,
                    ...)
{
    va_list args;
    err_t e;

    va_start(args, fmt);
    e = line_send(l, ret, d, fmt, args);
    va_end(args);
    return e;
}

struct slice
server_request_word(struct slice line, unsigned count)
{
    for (; count > 0; count--) {
        (void)slice_take(&line, ' ');
    }
    return slice_before(line, ' ');
}

err_t
server_request_refuse(const struct text_client *l, struct slice line, struct err_detail *d)
{
    if (slice_is(line, "ERROR")) {
        return err_set(d, ERR_UNKNOWN, "%s does not support this command", l->address);
    }
    (void)stat_query_refuse(l, line, d);
    if (d) {
        sanitize_text(d->text, strlen(d->text));
    }
    return ERR_DENIED;
}

err_t
server_request_tell(struct subcommand_call *c, struct err_detail *d, const char *fmt, ...)
{
    struct slice line;
    struct output s;
    va_list args;
    err_t e;

    va_start(args, fmt);
    e = line_send(&c->link, &line, d, fmt, args);
    va_end(args);
    if (e || !slice_is(line, "OK")) {
        return e ? e : server_request_refuse(&c->link, line, d);
    }
    if ((c->given & SUBCOMMAND_JSON) == 0) {
        server_request_confirm(c);
        return ERR_OK;
    }
    output_begin(&s);
    json_put_bool(&s.json, "ok", true);
    return output_end(&s, d);
}

void
server_request_confirm(const struct subcommand_call *c)
{
    if (c->session->at_prompt) {
        puts("OK");
    }
}

err_t
server_request_check(const char *word, const char *what, struct err_detail *d)
{
    if (!uri_is_word(slice_of(word, strlen(word)))) {
        return err_set(d, ERR_INVALID, "%s must not contain blanks or control characters", what);
    }
    return *word != '\0' ? ERR_OK : err_set(d, ERR_INVALID, "%s must not be empty", what);
}

err_t
server_request_number(const char *text, const char *option, uint32_t min, uint32_t max,
                      uint32_t standard, uint32_t *ret, struct err_detail *d)
{
    uint32_t n = standard;

    if (text && (!num_parse_u32(slice_of(text, strlen(text)), &n) || n < min || n > max)) {
        return err_set(d, ERR_INVALID, "--%s %s: expected %u..%u", option, text, min, max);
    }
    *ret = n;
    return ERR_OK;
}

int64_t
server_request_ttl(int64_t ttl)
{
    return ttl > EXPTIME_REL_MAX ? ttl + clock_now() / USEC_PER_SEC : ttl;
}

err_t
server_request_file(FILE *file, const char *name, size_t max, struct buf *ret, struct err_detail *d)
{
    size_t n;

    do {
        if (ret->len > max || !buf_reserve(ret, 65536)) {
            return err_set(d, ERR_RANGE, "%s is too large", name);
        }
        n = fread(ret->ptr + ret->len, 1, 65536, file);
        ret->len += n;
    } while (n > 0);
    return ferror(file) ? err_set(d, ERR_IO, "%s: %s", name, strerror(errno)) : ERR_OK;
}

err_t
server_request_path(const char *path, struct buf *ret, struct err_detail *d)
{
    bool is_input = strcmp(path, "-") == 0;
    FILE *file = is_input ? stdin : fopen(path, "rb");
    err_t e;

    if (!file) {
        return err_set(d, ERR_IO, "%s: %s", path, strerror(errno));
    }
    e = server_request_file(file, path, FILE_BYTES_MAX, ret, d);
    if (!is_input) {
        fclose(file);
    }
    return e;
}
