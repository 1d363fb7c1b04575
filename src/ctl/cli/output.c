#include "ctl/cli/output.h"
#include "ctl/cli/stat_query.h"
#include "ctl/cli/text_table.h"
#include "encoding/base64.h"
#include "encoding/stat_json.h"
#include <stdio.h>
#include <stdlib.h>

void
output_begin(struct output *s)
{
    *s = (struct output){ .text = { 0 } };
    s->json = json_to(&s->text);
    json_open(&s->json, '{');
}

err_t
output_end(struct output *s, struct err_detail *d)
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
say_name(struct output *s, const char *name)
{
    json_name(&s->json, slice_of(name, strlen(name)));
}

void
output_text(struct output *s, const char *name, struct slice text)
{
    say_name(s, name);
    json_put_string(&s->json, json_valid_text(text) ? text : SLICE("(not text)"));
}

void
output_bytes(struct output *s, const char *name, struct slice bytes)
{
    size_t len = BASE64_TEXT_LEN(bytes.len);
    char coded_name[64], *coded;

    if (json_valid_text(bytes)) {
        output_text(s, name, bytes);
        return;
    }
    coded = malloc(len);
    if (!coded || !base64_encode(bytes, coded, len, &len)) {
        s->json.failed = true;
    } else {
        snprintf(coded_name, sizeof coded_name, "%s_base64", name);
        output_text(s, coded_name, slice_of(coded, len));
    }
    free(coded);
}

void
output_number(struct output *s, const char *name, int64_t value)
{
    say_name(s, name);
    json_put_int(&s->json, value);
}

void
output_flag(struct output *s, const char *name, bool value)
{
    say_name(s, name);
    json_put_bool(&s->json, value);
}

void
output_stat(struct output *s, const char *name, struct slice value)
{
    say_name(s, name);
    stat_json_put(&s->json, slice_of(name, strlen(name)), value);
}

void
output_table(struct output *s, const char *name, const struct text_table *t)
{
    say_name(s, name);
    text_table_json(t, &s->json);
}

void
output_plain(struct slice text)
{
    if (text.len > 0) { /* ptr may be NULL, which fwrite() does not allow */
        fwrite(text.ptr, 1, text.len, stdout);
    }
}

err_t
output_list(const struct text_table *t, struct err_detail *d)
{
    struct buf text = { 0 };
    err_t e = text_table_print(t, &text, d);

    if (!e) {
        output_plain(slice_of(text.ptr, text.len));
    }
    buf_free(&text);
    return e;
}
