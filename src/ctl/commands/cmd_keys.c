/*
 * cmd_keys.c - implements get, set, delete, touch, incr and decr with meta commands.
 *
 * Tested in t/system/ctl.py.
 */
#include "base/num.h"
#include "ctl/cli/output.h"
#include "ctl/cli/server_request.h"
#include "ctl/commands/commands.h"
#include "encoding/base64.h"
#include "encoding/sanitize.h"
#include "types/limits.h"
#include <stdio.h>
#include <strings.h>
#include <unistd.h>

static const char *
key_flag(const struct subcommand_call *c)
{
    return (c->given & SUBCOMMAND_BASE64) != 0 ? " b" : "";
}

static err_t
key_check(const struct subcommand_call *c, struct err_detail *d)
{
    const char *key = c->argv[0];
    size_t len = strlen(key), used;
    char bytes[KEY_MAX];

    if (len == 0 || len > KEY_MAX) {
        return err_set(d, ERR_INVALID, "a key must have 1..%d bytes, not %zu", KEY_MAX, len);
    }
    if ((c->given & SUBCOMMAND_BASE64) != 0) {
        return base64_decode(slice_of(key, len), bytes, sizeof bytes, &used)
                   ? ERR_OK
                   : err_set(d, ERR_INVALID, "the key is not base64: %s", key);
    }
    return server_request_check(key, "a key without --base64", d);
}

/* Opens the JSON result and adds the key. */
static void
key_say(struct output *s, const struct subcommand_call *c)
{
    struct slice key = slice_of(c->argv[0], strlen(c->argv[0]));
    char bytes[KEY_MAX];

    output_begin(s);
    if ((c->given & SUBCOMMAND_BASE64) != 0 && base64_decode(key, bytes, sizeof bytes, &key.len)) {
        key.ptr = bytes;
    }
    stat_json_put_bytes(&s->json, "key", key);
}

static err_t
key_missing(const struct subcommand_call *c, enum subcommand_exit *ret)
{
    fprintf(stderr, "magpiectl: no such key: %s\n", c->argv[0]);
    *ret = SUBCOMMAND_NO;
    return ERR_OK;
}

/* Handles the reply to a write: success, miss or error. */
static err_t
key_settle(struct subcommand_call *c, struct slice line, enum subcommand_exit *ret,
           struct err_detail *d)
{
    struct output s;

    if (slice_is(line, "NF") || slice_is(line, "EN")) {
        return key_missing(c, ret);
    }
    if (!slice_is(server_request_word(line, 0), "HD")) {
        return server_request_refuse(&c->link, line, d);
    }
    if ((c->given & SUBCOMMAND_JSON) == 0) {
        server_request_confirm(c);
        return ERR_OK;
    }
    key_say(&s, c);
    json_put_bool(&s.json, "ok", true);
    return output_end(&s, d);
}

/* Reads the value after "VA <bytes> ...". Valid until the next read. */
static err_t
value_take(struct subcommand_call *c, struct slice line, struct slice *ret, struct err_detail *d)
{
    uint32_t len;
    err_t e;

    if (!slice_is(server_request_word(line, 0), "VA") ||
        !num_parse_u32(server_request_word(line, 1), &len) || len > VALUE_MAX) {
        return server_request_refuse(&c->link, line, d);
    }
    e = text_client_bytes(&c->link, (size_t)len + 2, ret, d);
    ret->len -= e ? 0 : 2;
    return e;
}

/* -- get --------------------------------------------------------------------------------------- */

struct about {
    int64_t  ttl;
    uint32_t flags;
    char     version[NUM_PRINT_MAX + 1];
};

/* The flags of "VA 5 f0 t-1 c17". */
static struct about
about_read(struct slice line)
{
    struct about a = { .ttl = -1 };

    for (unsigned i = 2;; i++) {
        struct slice word = server_request_word(line, i);

        if (word.len == 0) {
            return a;
        }
        if (word.ptr[0] == 'f') {
            (void)num_parse_u32(slice_from(word, 1), &a.flags);
        } else if (word.ptr[0] == 't') {
            (void)num_parse_i64(slice_from(word, 1), &a.ttl);
        } else if (word.ptr[0] == 'c') {
            snprintf(a.version, sizeof a.version, "%.*s", (int)word.len - 1, word.ptr + 1);
        }
    }
}

/* Prints a value. Sanitizes control characters on a terminal. */
static err_t
value_print(struct slice value, bool ends_line, struct err_detail *d)
{
    struct buf tamed = { 0 };

    if (isatty(STDOUT_FILENO)) {
        if (!buf_add(&tamed, value.ptr, value.len)) {
            return err_set(d, ERR_NOMEM, "out of memory for the value");
        }
        sanitize_text(tamed.ptr, tamed.len);
        value = slice_of(tamed.ptr, tamed.len);
        ends_line = true;
    }
    fwrite(value.ptr, 1, value.len, stdout);
    if (ends_line) {
        putchar('\n');
    }
    buf_free(&tamed);
    return ERR_OK;
}

err_t
cmd_keys_get(struct subcommand_call *c, enum subcommand_exit *ret, struct err_detail *d)
{
    struct slice line, value;
    struct about about;
    struct output s;
    err_t e = key_check(c, d);

    /* R0 wins nothing, and keeps a pool with refill from waiting for this reader's write. */
    e = e ? e
          : server_request_line(&c->link, &line, d, "mg %s v f t c R0%s", c->argv[0], key_flag(c));
    if (!e && slice_is(line, "EN")) {
        return key_missing(c, ret);
    }
    about = e ? (struct about){ 0 } : about_read(line);
    e = e ? e : value_take(c, line, &value, d);
    if (e) {
        return e;
    }
    if ((c->given & SUBCOMMAND_JSON) == 0) {
        return value_print(value, c->session->in_shell, d);
    }
    key_say(&s, c);
    stat_json_put_bytes(&s.json, "value", value);
    json_put_int(&s.json, "flags", about.flags);
    json_put_int(&s.json, "ttl", about.ttl);
    json_put_text(&s.json, "version", about.version);
    return output_end(&s, d);
}

/* -- writes ------------------------------------------------------------------------------------ */

/* Sets *ret to the protocol's exptime. */
static err_t
ttl_parse(const char *text, const char *what, int64_t *ret, struct err_detail *d)
{
    uint32_t ttl = 0;

    if (text && !num_parse_u32(slice_of(text, strlen(text)), &ttl)) {
        return err_set(d, ERR_INVALID, "%s %s: expected seconds", what, text);
    }
    *ret = server_request_ttl(ttl);
    if (*ret > INT32_MAX) { /* the protocol has 32 bits */
        fprintf(stderr, "magpiectl: %s %s: the key will expire in January 2038\n", what, text);
        *ret = INT32_MAX;
    }
    return ERR_OK;
}

static err_t
set_send(struct subcommand_call *c, int64_t ttl, struct slice value, struct err_detail *d)
{
    struct buf out = { 0 };
    bool ok = buf_printf(&out, "ms %s %zu T%lld%s\r\n", c->argv[0], value.len,
                         (long long)ttl, key_flag(c)) &&
              buf_add(&out, value.ptr, value.len) && buf_add(&out, "\r\n", 2);
    err_t e = ok ? text_client_send(&c->link, slice_of(out.ptr, out.len), d)
                 : err_set(d, ERR_NOMEM, "out of memory for the value");

    buf_free(&out);
    return e;
}

err_t
cmd_keys_set(struct subcommand_call *c, enum subcommand_exit *ret, struct err_detail *d)
{
    struct buf input = { 0 };
    struct slice line, value = slice_of(c->argv[1], strlen(c->argv[1]));
    int64_t ttl;
    err_t e = key_check(c, d);

    if (!e && c->argc > 2 && (c->argc != 4 || c->ttl || strcasecmp(c->argv[2], "EX") != 0)) {
        e = err_set(d, ERR_INVALID, "set: only EX SECONDS or --ttl SECONDS may follow the value; "
                                    "quote a value with blanks");
    }
    e = e ? e : ttl_parse(c->argc > 2 ? c->argv[3] : c->ttl, c->argc > 2 ? "EX" : "--ttl", &ttl, d);
    if (!e && slice_is(value, "-")) {
        e = server_request_file(stdin, "the value on standard input", VALUE_MAX, &input, d);
        value = slice_of(input.ptr ? input.ptr : "", input.len);
    }
    e = e ? e : set_send(c, ttl, value, d);
    buf_free(&input);
    e = e ? e : text_client_line(&c->link, &line, d);
    return e ? e : key_settle(c, line, ret, d);
}

err_t
cmd_keys_delete(struct subcommand_call *c, enum subcommand_exit *ret, struct err_detail *d)
{
    struct slice line;
    err_t e = key_check(c, d);

    e = e ? e : server_request_line(&c->link, &line, d, "md %s%s", c->argv[0], key_flag(c));
    return e ? e : key_settle(c, line, ret, d);
}

err_t
cmd_keys_touch(struct subcommand_call *c, enum subcommand_exit *ret, struct err_detail *d)
{
    struct slice line;
    int64_t ttl;
    err_t e = key_check(c, d);

    e = e ? e : ttl_parse(c->argv[1], "touch KEY", &ttl, d);
    e = e ? e : server_request_line(&c->link, &line, d, "mg %s T%lld%s", c->argv[0], (long long)ttl,
                                    key_flag(c));
    return e ? e : key_settle(c, line, ret, d);
}

/* mode: of the meta command "ma". */
static err_t
key_count(struct subcommand_call *c, char mode, enum subcommand_exit *ret, struct err_detail *d)
{
    struct slice line, value;
    struct output s;
    uint64_t by = 1;
    err_t e = key_check(c, d);

    if (!e && c->argc > 1 && !num_parse_u64(slice_of(c->argv[1], strlen(c->argv[1])), &by)) {
        e = err_set(d, ERR_INVALID, "%s: expected a number", c->argv[1]);
    }
    e = e ? e
          : server_request_line(&c->link, &line, d, "ma %s v M%c D%llu%s", c->argv[0], mode,
                                (unsigned long long)by, key_flag(c));
    if (!e && slice_is(line, "NF")) {
        return key_missing(c, ret);
    }
    e = e ? e : value_take(c, line, &value, d);
    if (e) {
        return e;
    }
    if ((c->given & SUBCOMMAND_JSON) == 0) {
        return value_print(value, true, d);
    }
    key_say(&s, c);
    stat_json_put(&s.json, "value", value);
    return output_end(&s, d);
}

err_t
cmd_keys_incr(struct subcommand_call *c, enum subcommand_exit *ret, struct err_detail *d)
{
    return key_count(c, 'I', ret, d);
}

err_t
cmd_keys_decr(struct subcommand_call *c, enum subcommand_exit *ret, struct err_detail *d)
{
    return key_count(c, 'D', ret, d);
}
