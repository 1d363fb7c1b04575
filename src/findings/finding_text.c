#include "findings/finding_text.h"
#include "base/num.h"
#include "encoding/member_list.h"

#include <stddef.h>
#include <stdio.h>

#define NODES_MAX   1000000U
#define FIELD(name) { #name, offsetof(struct finding, name), sizeof((struct finding *)0)->name }

/* The texts among the rows.  An empty one is left out. */
static const struct {
    const char *name;
    size_t offset, size;
} fields[] = { FIELD(name),  FIELD(label),  FIELD(subject), FIELD(nodes),
               FIELD(cause), FIELD(remedy), FIELD(prefix) };

/* -- sentences --------------------------------------------------------------------------------- */

static void
add(char *out, const char *text)
{
    finding_list_append(out, FINDING_TEXT_MAX, slice_of(text, strlen(text)));
}

static void
nodes_add(char *out, const char *before, const struct finding *f, const char *after)
{
    char more[32];

    if (f->count > 0) {
        snprintf(more, sizeof more, " and %u more", f->count - FINDING_LIST_NAMES);
        add(out, before);
        add(out, f->is_of_gateway ? "gateway " : "");
        add(out, f->nodes);
        add(out, f->count > FINDING_LIST_NAMES ? more : "");
        add(out, after);
    }
}

/* Appends the cause or the remedy of f, with its last placeholders filled.  Returns out. */
static const char *
words_add(char *out, const struct finding *f, const char *text)
{
    while (*text != '\0') {
        struct slice part = slice_of(text, 1 + strcspn(text + 1, "{}"));

        part.len += text[part.len] == '}';
        text += part.len;
        if (slice_is(part, "{nodes}")) {
            nodes_add(out, "", f, "");
        } else if (slice_is(part, "{at}")) {
            nodes_add(out, "", f, ": ");
        } else if (slice_is(part, "{on}")) {
            nodes_add(out, " on ", f, "");
        } else if (slice_is(part, "{s}")) {
            add(out, f->count > 1 ? "" : "s");
        } else if (slice_is(part, "{prefix}")) {
            add(out, f->prefix[0] != '\0' ? f->prefix : "(hidden)");
        } else if (part.len > 1 && slice_is(slice_from(part, part.len - 2), "\\}")) {
            finding_list_append(out, FINDING_TEXT_MAX, slice_of(part.ptr, part.len - 2));
            add(out, "}");
        } else {
            finding_list_append(out, FINDING_TEXT_MAX, part);
        }
    }
    return out;
}

const char *
finding_text_line(const struct finding *f, char out[FINDING_TEXT_MAX])
{
    out[0] = '\0';
    (void)words_add(out, f, f->cause);
    add(out, "; ");
    return words_add(out, f, f->remedy);
}

const char *
finding_text_label(const struct finding *f)
{
    return strcmp(f->label, "warning") == 0 ? finding_level_word(f->level) : f->label;
}

const char *
finding_text_health(const struct finding_list *l)
{
    return l->count > 0 && l->row[0].level < FINDING_NOTE ? finding_level_word(l->row[0].level)
                                                          : "ok";
}

static void
object_put(struct json *j, const struct finding *f)
{
    char text[FINDING_TEXT_MAX];

    json_open(j, NULL, '{');
    json_put_text(j, "kind", f->label);
    json_put_text(j, "text", finding_text_line(f, text));
    json_put_text(j, "name", f->name);
    json_put_text(j, "level", finding_level_word(f->level));
    text[0] = '\0';
    if ((finding_table[f->id].flags & FINDING_IS_TERSE) != 0) {
        snprintf(text, sizeof text, "%s: ", f->label);
    }
    json_put_text(j, "cause", words_add(text, f, f->cause));
    text[0] = '\0';
    json_put_text(j, "remedy", words_add(text, f, f->remedy));
    json_close(j, '}');
}

static bool
is_normal(const struct finding *f)
{
    return (finding_table[f->id].flags & FINDING_IS_NORMAL) != 0;
}

void
finding_text_json(const struct finding_list *l, bool separates_normal, struct json *j)
{
    json_put_text(j, "health", finding_text_health(l));
    json_open(j, "findings", '[');
    for (size_t i = 0; i < l->count; i++) {
        if (!separates_normal || !is_normal(&l->row[i])) {
            object_put(j, &l->row[i]);
        }
    }
    json_close(j, ']');
    if (!separates_normal) {
        return;
    }
    json_open(j, "normal_states", '[');
    for (size_t i = 0; i < l->count; i++) {
        if (is_normal(&l->row[i])) {
            object_put(j, &l->row[i]);
        }
    }
    json_close(j, ']');
}

/* -- rows -------------------------------------------------------------------------------------- */

bool
finding_text_write(const struct finding *f, size_t index, struct buf *out)
{
    for (size_t i = 0; i < sizeof fields / sizeof *fields; i++) {
        const char *text = (const char *)f + fields[i].offset;

        if (*text != '\0' && !buf_printf(out, "STAT %zu:%s %s\r\n", index, fields[i].name, text)) {
            return false;
        }
    }
    return buf_printf(out, "STAT %zu:level %s\r\nSTAT %zu:gateway %s\r\n", index,
                      finding_level_word(f->level), index, f->is_of_gateway ? "yes" : "no") &&
           buf_printf(out, "STAT %zu:count %u\r\nSTAT %zu:weight %llu\r\n", index, f->count, index,
                      (unsigned long long)f->weight);
}

bool
finding_text_read(struct slice *rest, struct finding *ret)
{
    struct listed_member m;
    uint64_t count = 0;

    if (!member_list_next(rest, &m)) {
        return false;
    }
    *ret = (struct finding){ .id = finding_find(m.name),
                             .level = finding_level_parse(member_list_value(&m, "level")),
                             .is_of_gateway = slice_is(member_list_value(&m, "gateway"), "yes") };
    for (size_t i = 0; i < sizeof fields / sizeof *fields; i++) {
        finding_list_append((char *)ret + fields[i].offset, fields[i].size,
                            member_list_value(&m, fields[i].name));
    }
    (void)num_parse_u64(member_list_value(&m, "weight"), &ret->weight); /* 0 if invalid */
    (void)num_parse_u64(member_list_value(&m, "count"), &count);
    ret->count = (uint32_t)(count < NODES_MAX ? count : NODES_MAX);
    return true;
}
