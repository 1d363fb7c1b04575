#include "findings/finding_list.h"
#include "encoding/sanitize.h"

#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#define VALUES_MAX 1024 /* bytes */

void
finding_list_fini(struct finding_list *l)
{
    free(l->row);
    *l = (struct finding_list){ .row = NULL };
}

void
finding_list_append(char *out, size_t size, struct slice text)
{
    size_t at = strlen(out);
    size_t len = text.len < size - 1 - at ? text.len : size - 1 - at;

    for (size_t i = 0; i < len; i++) {
        out[at + i] = (char)((unsigned char)text.ptr[i] < ' ' ? '?' : text.ptr[i]);
    }
    out[at + len] = '\0';
    if (len < text.len) {
        memcpy(out + size - sizeof "...", "...", sizeof "...");
    }
    sanitize_text(out, at + len);
}

/* -- joining ----------------------------------------------------------------------------------- */

/* The link of one node says nothing about that of another, so each keeps its own line.
 * So does each prefix of the whole cache; the prefix in the report of one node is an example. */
static bool
says_the_same(const struct finding *a, const struct finding *b)
{
    bool is_link = a->id == FINDING_link_fails || a->id == FINDING_link_relayed;

    if (finding_table[a->id].source == FINDING_MERGED && strcmp(a->prefix, b->prefix) != 0) {
        return false;
    }
    return strcmp(a->subject, b->subject) == 0 && a->is_of_gateway == b->is_of_gateway &&
           (!is_link || a->is_of_gateway || strcmp(a->nodes, b->nodes) == 0);
}

/* is_other: f is of one process that `known` does not count yet. */
static void
join(struct finding *known, const struct finding *f, bool is_other)
{
    struct finding sum = f->weight > known->weight ? *f : *known;
    const struct finding *most = f->count > known->count ? f : known;

    sum.count = most->count;
    memcpy(sum.nodes, most->nodes, sizeof sum.nodes);
    if (is_other && f->count > 0 && strcmp(sum.nodes, f->nodes) != 0 &&
        sum.count++ < FINDING_LIST_NAMES) {
        finding_list_append(sum.nodes, sizeof sum.nodes, SLICE(", "));
        finding_list_append(sum.nodes, sizeof sum.nodes, slice_of(f->nodes, strlen(f->nodes)));
    }
    *known = sum;
}

static bool
room_make(struct finding_list *l)
{
    size_t room = l->room > 0 ? 2 * l->room : 4;
    struct finding *row = room <= FINDING_LIST_MAX ? realloc(l->row, room * sizeof *row) : NULL;

    if (row != NULL) {
        l->row = row;
        l->room = room;
    }
    return row != NULL;
}

static void
put(struct finding_list *l, const struct finding *f, bool is_other)
{
    size_t at = 0;
    size_t same = 0;

    for (size_t i = 0; i < l->count; i++) {
        struct finding *known = &l->row[i];
        bool has_name = strcmp(known->name, f->name) == 0 && known->level == f->level;

        if (has_name && says_the_same(known, f)) {
            join(known, f, is_other);
            return;
        }
        same += has_name;
        at += known->level < f->level || (known->level == f->level && known->id <= f->id);
    }
    if (same >= FINDING_LIST_SAME_MAX) {
        l->is_partial |= f->level < FINDING_BUSY;
        l->lacks_notes |= f->level >= FINDING_BUSY;
        return;
    }
    if (l->count == l->room && !room_make(l)) {
        l->is_partial = true;
        if (at == l->count) {
            return;
        }
        l->count--;
    }
    memmove(&l->row[at + 1], &l->row[at], (l->count++ - at) * sizeof *f);
    l->row[at] = *f;
}

void
finding_list_adopt(struct finding_list *l, struct finding *f)
{
    f->is_of_gateway = l->is_gateway;
    f->count = l->node.len > 0;
    f->nodes[0] = '\0';
    finding_list_append(f->nodes, sizeof f->nodes, l->node);
    put(l, f, true);
}

void
finding_list_repeat(struct finding_list *l, const struct finding *f)
{
    put(l, f, false);
}

void
finding_list_remove(struct finding_list *l, size_t index)
{
    memmove(&l->row[index], &l->row[index + 1], (--l->count - index) * sizeof *l->row);
}

/* -- making findings --------------------------------------------------------------------------- */

static struct slice
value_take(const char **values)
{
    struct slice value = slice_of(*values, strcspn(*values, "\t"));

    *values += value.len + ((*values)[value.len] != '\0');
    return value;
}

static void
value_append(char *out, size_t size, struct slice value)
{
    if (slice_is(value, FINDING_LIST_NODES) || slice_is(value, FINDING_LIST_ON)) {
        finding_list_append(out, size,
                            slice_is(value, FINDING_LIST_ON) ? SLICE("{on}") : SLICE("{nodes}"));
        return;
    }
    for (const char *brace; (brace = memchr(value.ptr, '}', value.len)) != NULL;) {
        size_t len = (size_t)(brace - value.ptr);

        finding_list_append(out, size, slice_of(value.ptr, len));
        finding_list_append(out, size, SLICE("\\}"));
        value = slice_from(value, len + 1);
    }
    finding_list_append(out, size, value);
}

/* Copies a text of the table, and fills the placeholders that do not follow from the nodes. */
static void
text_fill(struct finding *f, const char *text, const char **values, char *out, size_t size)
{
    while (*text != '\0') {
        bool is_value = *text == '{';
        struct slice part = slice_of(text, is_value ? strcspn(text, "}") + 1 : strcspn(text, "{"));

        text += part.len;
        if (slice_is(part, "{prefix}")) {
            finding_list_append(f->prefix, sizeof f->prefix, value_take(values));
            finding_list_append(out, size, part);
        } else if (is_value && part.ptr[1] == '~') {
            value_append(out, size, value_take(values));
        } else if (is_value && !slice_is(part, "{nodes}") && !slice_is(part, "{at}") &&
                   !slice_is(part, "{on}") && !slice_is(part, "{s}")) {
            part = value_take(values);
            finding_list_append(f->subject, sizeof f->subject, slice_of(" ", f->subject[0] != 0));
            finding_list_append(f->subject, sizeof f->subject, part);
            value_append(out, size, part);
        } else {
            finding_list_append(out, size, part);
        }
    }
}

static struct finding
finding_make(enum finding_id id, const char *values)
{
    const struct finding_row *row = &finding_table[id];
    struct finding f = { .id = id, .level = row->level };

    snprintf(f.name, sizeof f.name, "%s", row->name);
    snprintf(f.label, sizeof f.label, "%s", row->label);
    text_fill(&f, row->cause, &values, f.cause, sizeof f.cause);
    text_fill(&f, row->remedy, &values, f.remedy, sizeof f.remedy);
    return f;
}

void
finding_list_add(struct finding_list *l, enum finding_id id, uint64_t weight, const char *fmt, ...)
{
    char values[VALUES_MAX];
    va_list args;

    va_start(args, fmt);
    vsnprintf(values, sizeof values, fmt, args);
    va_end(args);
    struct finding f = finding_make(id, values);

    f.weight = weight;
    finding_list_adopt(l, &f);
}

void
finding_list_add_if(struct finding_list *l, enum finding_id id, bool condition)
{
    if (condition) {
        finding_list_add(l, id, 0, "%s", "");
    }
}

bool
finding_list_finish(struct finding_list *l)
{
    if (l->lacks_notes && !l->is_partial) {
        struct finding f = finding_make(FINDING_unknown, "");

        f.level = FINDING_NOTE;
        finding_list_adopt(l, &f);
    }
    finding_list_add_if(l, FINDING_unknown, l->is_partial);
    return !l->is_partial || l->count > 0;
}
