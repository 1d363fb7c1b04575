#include "bench/workload/trace_table.h"
#include "base/num.h"
#include "encoding/sanitize.h"
#include <stdio.h>
#include <stdlib.h>
#include <strings.h>

#define FIELDS_MAX 64 /* per row; further fields are ignored */

#define SEPARATORS 4
static const char separators[SEPARATORS] = { ',', ';', '\t', '|' };

/* Layouts of traces without a header. Keys in the second layout may contain commas. */
#define LAYOUTS       3
#define LAYOUT_JOINED 1
static const char *const layouts[LAYOUTS] = {
    "time,key,size,op,ttl",
    "timestamp,anonymized key,key size,value size,client id,operation,ttl",
    "key,op,size,op_count,key_size,ttl",
};

static const struct {
    const char *name, *expected;
} columns[TRACE_COLUMNS] = {
    [TRACE_KEY] = { "key", "1 to 250 bytes without blanks and control characters" },
    [TRACE_OP] = { "op", "get, set, delete or incr" },
    [TRACE_SIZE] = { "size", "a whole number of bytes up to 16777216" },
    [TRACE_TIME] = { "time", "seconds, like 12 or 12.5" },
    [TRACE_TTL] = { "ttl", "a whole number of seconds up to 315360000" },
    [TRACE_KEY_SIZE] = { "key_size", "a whole number of bytes" },
    [TRACE_OP_COUNT] = { "op_count", "a whole number" },
};

/* -- fields ------------------------------------------------------------------------------------ */

struct row {
    unsigned     count;
    struct slice field[FIELDS_MAX]; /* trimmed, but with quotes */
};

static bool
is_blank(char c)
{
    return c == ' ' || c == '\t';
}

static struct slice
trim(struct slice s)
{
    while (s.len > 0 && is_blank(s.ptr[0])) {
        s = slice_from(s, 1);
    }
    while (s.len > 0 && is_blank(s.ptr[s.len - 1])) {
        s.len--;
    }
    return s;
}

static bool
is_quoted(struct slice field)
{
    return field.len >= 2 && field.ptr[0] == '"' && field.ptr[field.len - 1] == '"';
}

/* Removes a field's quotes. */
static struct slice
text_of(struct slice field)
{
    return is_quoted(field) ? trim(slice_of(field.ptr + 1, field.len - 2)) : field;
}

/* Returns the length of the first field. Quotes matter only if the field starts with one. */
static size_t
field_len(struct slice line, char separator)
{
    size_t at = 0;
    bool quoted = false;

    while (at < line.len && line.ptr[at] == ' ') {
        at++;
    }
    if (at == line.len || line.ptr[at] != '"') {
        return at + slice_before(slice_from(line, at), separator).len;
    }
    for (; at < line.len && (quoted || line.ptr[at] != separator); at++) {
        quoted ^= line.ptr[at] == '"';
    }
    return at;
}

static void
row_split(struct slice line, char separator, struct row *ret)
{
    bool more = true;

    for (ret->count = 0; more && ret->count < FIELDS_MAX; ret->count++) {
        size_t len = field_len(line, separator);

        ret->field[ret->count] = trim(slice_of(line.ptr, len));
        more = len < line.len;
        line = slice_from(line, more ? len + 1 : len);
    }
}

/* Drops surplus empty fields at the end, and rejoins a key that contains separators. */
static void
row_fit(struct row *r, const struct trace_table *t)
{
    while (r->count > t->fields && r->field[r->count - 1].len == 0) {
        r->count--;
    }
    if (t->joins && r->count > t->fields) {
        unsigned key = t->at[TRACE_KEY] - 1u, extra = r->count - t->fields;
        struct slice last = r->field[key + extra];

        r->field[key].len = (size_t)(last.ptr + last.len - r->field[key].ptr);
        memmove(&r->field[key + 1], &r->field[key + 1 + extra],
                (r->count - key - 1 - extra) * sizeof r->field[0]);
        r->count = t->fields;
    }
}

bool
trace_table_is_blank(struct slice line)
{
    for (size_t i = 0; i < line.len; i++) {
        if (!memchr(" \",;\t|", line.ptr[i], 6)) {
            return false;
        }
    }
    return true;
}

/* -- cells ------------------------------------------------------------------------------------- */

/* Parses scientific notation: "1.5e+3". */
static bool
exponent_parse(struct slice text, uint32_t max, double *ret)
{
    char copy[32], *end;

    if (text.len >= sizeof copy || text.len == 0 || text.ptr[0] < '0' || text.ptr[0] > '9') {
        return false;
    }
    memcpy(copy, text.ptr, text.len);
    copy[text.len] = '\0';
    *ret = strtod(copy, &end);
    return strpbrk(copy, "eE") && strspn(copy, "0123456789.eE+-") == text.len &&
           end == copy + text.len && *ret <= max;
}

/* Digits only, without the "+" that num_parse_u32() takes; "12.0" and "1.2e+1" are 12, too. */
static bool
number_parse(struct slice text, uint32_t max, uint32_t *ret)
{
    double real;

    if (text.len > 2 && memcmp(text.ptr + text.len - 2, ".0", 2) == 0) {
        text.len -= 2;
    }
    if (text.len > 0 && text.ptr[0] != '+' && num_parse_u32(text, ret)) {
        return *ret <= max;
    }
    if (!exponent_parse(text, max, &real)) {
        return false;
    }
    *ret = (uint32_t)real;
    return *ret == real;
}

/* Parses "12", "12.000345" or "12,5". Drops digits after the ninth decimal. */
static bool
decimal_parse(struct slice text, nsec_t *ret)
{
    size_t len = 0;
    uint32_t whole;
    nsec_t part = 0, unit = NSEC_PER_SEC / 10;

    while (len < text.len && text.ptr[len] != '.' && text.ptr[len] != ',') {
        len++;
    }
    if (!number_parse(slice_of(text.ptr, len), TRACE_TIME_MAX, &whole) || len + 1 == text.len) {
        return false;
    }
    for (size_t i = len + 1; i < text.len; i++, unit /= 10) {
        if (text.ptr[i] < '0' || text.ptr[i] > '9') {
            return false;
        }
        part += (text.ptr[i] - '0') * unit;
    }
    *ret = (nsec_t)whole * NSEC_PER_SEC + part;
    return true;
}

static bool
time_parse(struct slice text, nsec_t *ret)
{
    double real;

    if (decimal_parse(text, ret)) {
        return true;
    }
    if (!exponent_parse(text, TRACE_TIME_MAX, &real)) {
        return false;
    }
    *ret = (nsec_t)(real * NSEC_PER_SEC);
    return true;
}

/* Maps a command to the basic operation with a similar cost. */
static bool
verb_parse(struct slice text, enum load_op *ret)
{
    static const struct {
        const char *name;
        enum load_op verb;
    } ops[] = {
        { "get", VERB_GET },       { "gets", VERB_GET },      { "get_lease", VERB_GET },
        { "set", VERB_SET },       { "add", VERB_SET },       { "replace", VERB_SET },
        { "cas", VERB_SET },       { "append", VERB_SET },    { "prepend", VERB_SET },
        { "set_lease", VERB_SET }, { "delete", VERB_DELETE }, { "incr", VERB_INCR },
        { "decr", VERB_INCR },
    };

    for (size_t i = 0; i < sizeof ops / sizeof ops[0]; i++) {
        if (text.len == strlen(ops[i].name) && strncasecmp(text.ptr, ops[i].name, text.len) == 0) {
            *ret = ops[i].verb;
            return true;
        }
    }
    return false;
}

/* Copies a key without its enclosing quotes, and unescapes doubled quotes. */
static bool
key_parse(struct trace_table *t, struct slice field, struct slice *ret)
{
    struct slice text = text_of(field);
    size_t len = 0;

    for (size_t i = 0; i < text.len; i++) {
        if ((unsigned char)text.ptr[i] <= ' ' || text.ptr[i] == 0x7f || len == sizeof t->key) {
            return false;
        }
        t->key[len++] = text.ptr[i];
        i += is_quoted(field) && text.ptr[i] == '"';
    }
    *ret = slice_of(t->key, len);
    return len > 0;
}

/* Pads with a byte that anonymized keys lack, so that "1" and "10" stay distinct. */
static void
key_fill(struct trace_table *t, struct trace_record *r, uint32_t size)
{
    size_t len = size < sizeof t->key ? size : sizeof t->key;

    if (len > r->key.len) {
        memset(t->key + r->key.len, '-', len - r->key.len);
        r->key.len = len;
    }
}

static bool
cell_read(struct trace_table *t, enum trace_column c, struct slice field, struct trace_record *ret)
{
    struct slice text = text_of(field);
    uint32_t size = 0;

    switch (c) {
    case TRACE_KEY:
        return key_parse(t, field, &ret->key);
    case TRACE_OP:
        return verb_parse(text, &ret->verb);
    case TRACE_SIZE:
        return number_parse(text, TRACE_VALUE_MAX, &ret->size);
    case TRACE_TIME:
        return time_parse(text, &ret->time);
    case TRACE_TTL:
        return text.len == 0 || number_parse(text, TRACE_TTL_MAX, &ret->ttl);
    case TRACE_KEY_SIZE:
        if (text.len > 0 && !number_parse(text, UINT32_MAX, &size)) {
            return false;
        }
        key_fill(t, ret, size);
        return true;
    case TRACE_OP_COUNT:
        return text.len == 0 || number_parse(text, UINT32_MAX, &ret->count);
    case TRACE_COLUMNS:
        break;
    }
    return false;
}

static bool
refuse(struct err_detail *why, const char *expected, const char *before, struct slice found)
{
    char text[41];
    int len = (int)(found.len < sizeof text - 1 ? found.len : sizeof text - 1);

    snprintf(text, sizeof text, "%.*s", len, found.len > 0 ? found.ptr : "");
    sanitize_text(text, strlen(text));
    (void)err_set(why, ERR_CORRUPT, "%sexpected %s, found \"%s\"", before, expected, text);
    return false;
}

bool
trace_table_read(struct trace_table *t, struct slice line, struct trace_record *ret,
                 struct err_detail *why)
{
    char text[48];
    struct row r;

    *ret = (struct trace_record){ .count = 1 };
    row_split(line, t->separator, &r);
    row_fit(&r, t);
    if (r.count != t->fields) {
        snprintf(text, sizeof text, "%u columns, and not %u", t->fields, r.count);
        return refuse(why, text, "", line);
    }
    for (int c = 0; c < TRACE_COLUMNS; c++) {
        if (t->at[c] > 0 && !cell_read(t, (enum trace_column)c, r.field[t->at[c] - 1], ret)) {
            snprintf(text, sizeof text, "column %u (%s): ", t->at[c], columns[c].name);
            return refuse(why, columns[c].expected, text, r.field[t->at[c] - 1]);
        }
    }
    return true;
}

/* -- the columns ------------------------------------------------------------------------------- */

/* True if text equals name, ignoring case, blanks, "_" and "-" in text. */
static bool
is_named(struct slice text, const char *name)
{
    for (size_t i = 0; i < text.len; i++) {
        if (strchr(" _-", text.ptr[i]) && text.ptr[i] != '\0') {
            continue;
        }
        if (*name == '\0' || (text.ptr[i] | 0x20) != *name++) {
            return false;
        }
    }
    return *name == '\0';
}

/* Returns a column's name without a leading "#" and without a unit that is the expected one. */
static struct slice
name_bare(struct slice text)
{
    static const char *const units[] = { "s", "sec", "secs", "seconds", "b", "bytes" };
    size_t start, end;

    if (text.len > 0 && text.ptr[0] == '#') {
        text = slice_from(text, 1);
    }
    end = text.len - (text.len > 0 && memchr(")]", text.ptr[text.len - 1], 2));
    for (start = end; start > 0 && !memchr(" _-([", text.ptr[start - 1], 5); start--) {
    }
    for (size_t i = 0; i < sizeof units / sizeof units[0] && start > 0; i++) {
        if (is_named(slice_of(text.ptr + start, end - start), units[i])) {
            return slice_of(text.ptr, start - 1);
        }
    }
    return text;
}

static enum trace_column
column_of(struct slice text)
{
    static const struct {
        const char *name;
        enum trace_column column;
    } names[] = {
        { "key", TRACE_KEY },
        { "anonymizedkey", TRACE_KEY },
        { "op", TRACE_OP },
        { "operation", TRACE_OP },
        { "size", TRACE_SIZE },
        { "valuesize", TRACE_SIZE },
        { "time", TRACE_TIME },
        { "timestamp", TRACE_TIME },
        { "optime", TRACE_TIME },
        { "ttl", TRACE_TTL },
        { "keysize", TRACE_KEY_SIZE },
        { "opcount", TRACE_OP_COUNT },
    };

    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++) {
        if (is_named(text, names[i].name)) {
            return names[i].column;
        }
    }
    return TRACE_COLUMNS;
}

/* Maps a header row to columns. Returns the number of known names; ret_count has it per column. */
static unsigned
names_read(struct trace_table *t, const struct row *r, unsigned ret_count[TRACE_COLUMNS])
{
    unsigned known = 0;

    memset(ret_count, 0, TRACE_COLUMNS * sizeof *ret_count);
    memset(t->at, 0, sizeof t->at);
    t->fields = 0;
    for (unsigned i = 0; i < r->count; i++) {
        enum trace_column c = column_of(name_bare(text_of(r->field[i])));

        t->fields = r->field[i].len > 0 ? i + 1 : t->fields;
        if (c < TRACE_COLUMNS) {
            t->at[c] = (uint8_t)(i + 1);
            ret_count[c]++;
            known++;
        }
    }
    return known;
}

/* True if all required columns are present and no column is repeated. */
static bool
names_suffice(const unsigned count[TRACE_COLUMNS], struct slice line, struct err_detail *why)
{
    char text[48];

    for (int c = 0; c < TRACE_COLUMNS; c++) {
        if (count[c] > 1 || (c <= TRACE_SIZE && count[c] == 0)) {
            snprintf(text, sizeof text, "one column \"%s\"", columns[c].name);
            return refuse(why, text, "", line);
        }
    }
    return true;
}

/* Selects a layout if the line has a valid op in the layout's op column. any_op accepts any op,
 * so that an error can name it; the line must then have all columns and start with a digit. */
static bool
layout_fits(struct trace_table *t, unsigned layout, bool any_op, struct slice line)
{
    unsigned count[TRACE_COLUMNS], fields;
    enum load_op verb;
    struct row r;

    row_split(slice_of(layouts[layout], strlen(layouts[layout])), ',', &r);
    (void)names_read(t, &r, count);
    fields = t->fields;
    t->joins = layout == LAYOUT_JOINED;
    row_split(line, t->separator, &r);
    row_fit(&r, t);
    t->fields = r.count;
    for (int c = 0; c < TRACE_COLUMNS; c++) {
        t->at[c] = t->at[c] <= r.count ? t->at[c] : 0;
    }
    return r.count <= fields && t->at[TRACE_OP] > 0 && t->at[TRACE_SIZE] > 0 &&
           (verb_parse(text_of(r.field[t->at[TRACE_OP] - 1]), &verb) ||
            (any_op && r.count == fields && line.ptr[0] >= '0' && line.ptr[0] <= '9'));
}

bool
trace_table_begin(struct trace_table *t, struct slice line, bool *ret_names, struct err_detail *why)
{
    const unsigned ways = SEPARATORS * LAYOUTS;
    unsigned count[TRACE_COLUMNS];
    struct row r;

    *t = (struct trace_table){ 0 };
    for (unsigned i = 0; i < SEPARATORS; i++) {
        t->separator = separators[i];
        row_split(line, t->separator, &r);
        if (names_read(t, &r, count) > 1) { /* a single match could be a key */
            *ret_names = true;
            return names_suffice(count, line, why);
        }
    }
    *ret_names = false;
    for (unsigned i = 0; i < 2 * ways; i++) {
        t->separator = separators[i % ways / LAYOUTS];
        if (layout_fits(t, i % LAYOUTS, i >= ways, line)) {
            return true;
        }
    }
    return refuse(why, "names of columns, like time,key,size,op,ttl, or a request", "", line);
}
