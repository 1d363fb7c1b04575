#include "ctl/say.h"
#include "base/base64.h"
#include "ctl/rows.h"
#include "ctl/table.h"
#include "vocab/stat_json.h"
#include <stdio.h>
#include <stdlib.h>

void
say_begin(struct say *s)
{
    *s = (struct say){ .text = { 0 } };
    s->json = json_to(&s->text);
    json_open(&s->json, '{');
}

err_t
say_end(struct say *s, struct err_detail *d)
{
    bool ok;

    json_close(&s->json, '}');
    ok = !s->json.failed;
    if (ok) {
        fwrite(s->text.ptr, 1, s->text.len, stdout);
        putchar('\n');
    }
    buf_free(&s->text);
    return ok ? ERR_OK : err_set(d, ERR_NOMEM, "out of memory for the JSON");
}

static void
say_name(struct say *s, const char *name)
{
    json_name(&s->json, slice_of(name, strlen(name)));
}

void
say_text(struct say *s, const char *name, struct slice text)
{
    say_name(s, name);
    json_put_string(&s->json, json_valid_text(text) ? text : SLICE("(not text)"));
}

void
say_bytes(struct say *s, const char *name, struct slice bytes)
{
    size_t len = BASE64_TEXT_LEN(bytes.len);
    char coded_name[64], *coded;

    if (json_valid_text(bytes)) {
        say_text(s, name, bytes);
        return;
    }
    coded = malloc(len);
    if (!coded || !base64_encode(bytes, coded, len, &len)) {
        s->json.failed = true;
    } else {
        snprintf(coded_name, sizeof coded_name, "%s_base64", name);
        say_text(s, coded_name, slice_of(coded, len));
    }
    free(coded);
}

void
say_number(struct say *s, const char *name, int64_t value)
{
    say_name(s, name);
    json_put_int(&s->json, value);
}

void
say_flag(struct say *s, const char *name, bool value)
{
    say_name(s, name);
    json_put_bool(&s->json, value);
}

void
say_stat(struct say *s, const char *name, struct slice value)
{
    say_name(s, name);
    stat_json_put(&s->json, slice_of(name, strlen(name)), value);
}

void
say_table(struct say *s, const char *name, const struct table *t)
{
    say_name(s, name);
    table_json(t, &s->json);
}

void
say_plain(struct slice text)
{
    if (text.len > 0) { /* without any there may be no ptr, which fwrite() does not take */
        fwrite(text.ptr, 1, text.len, stdout);
    }
}

err_t
say_list(const struct table *t, struct err_detail *d)
{
    struct buf text = { 0 };
    err_t e = table_print(t, &text, d);

    if (!e) {
        say_plain(slice_of(text.ptr, text.len));
    }
    buf_free(&text);
    return e;
}
