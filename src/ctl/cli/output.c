#include "ctl/cli/output.h"
#include "ctl/cli/text_table.h"
#include <stdio.h>

void
output_begin(struct output *s)
{
    *s = (struct output){ .text = { 0 } };
    s->json = json_to(&s->text);
    json_open(&s->json, NULL, '{');
}

err_t
output_end(struct output *s, struct err_detail *d)
{
    return output_end_to(s, stdout, d);
}

err_t
output_end_to(struct output *s, FILE *out, struct err_detail *d)
{
    bool ok;

    json_close(&s->json, '}');
    ok = !s->json.failed;
    if (ok) {
        fwrite(s->text.ptr, 1, s->text.len, out);
        fputc('\n', out);
    }
    buf_free(&s->text);
    return ok ? ERR_OK : err_set(d, ERR_NOMEM, "out of memory for the JSON");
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
