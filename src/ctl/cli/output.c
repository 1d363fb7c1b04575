#include "ctl/cli/output.h"
#include "ctl/cli/text_table.h"
#include <stdint.h>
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

/* Returns how many bytes of the line fit.  Keeps a long word, and text in brackets, whole. */
static size_t
line_fit(struct slice line, size_t from, size_t room)
{
    size_t fit = 0;
    bool is_in_brackets = false;

    for (size_t i = from; line.len > room && i < line.len && (i <= room || fit == 0); i++) {
        is_in_brackets = line.ptr[i] == '[' || (is_in_brackets && line.ptr[i] != ']');
        if (i > from && line.ptr[i] == ' ' && line.ptr[i - 1] != ' ' && !is_in_brackets) {
            fit = i;
        }
    }
    return fit > 0 ? fit : line.len;
}

void
output_wrapped(struct slice text, size_t indent)
{
    size_t room = text_table_room();

    room = room > 2 * indent ? room : SIZE_MAX;
    while (text.len > 0) {
        struct slice line = slice_take(&text, '\n');

        for (size_t margin = 0; margin == 0 || line.len > 0; margin = indent) {
            size_t fit = line_fit(line, indent - margin, room - margin);

            printf("%*s%.*s\n", (int)margin, "", (int)fit, line.ptr);
            while (fit < line.len && line.ptr[fit] == ' ') {
                fit++;
            }
            line = slice_from(line, fit);
        }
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
