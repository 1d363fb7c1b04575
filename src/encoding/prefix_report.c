#include "encoding/prefix_report.h"
#include "base/num.h"
#include "encoding/stat_rows.h"
#include "encoding/uri.h"

#include <math.h>
#include <stdlib.h>

#define NODES            2048u
#define NUMBER_MAX       20u /* characters */
#define READ_SAMPLES_MIN 10  /* for a hit ratio, or the causes of misses */

/* The keys of "stats prefixes", and the members in JSON. */
static const char *const measure_names[PREFIX_MEASURES] = {
    [PREFIX_KEYS] = "keys",
    [PREFIX_BYTES] = "bytes",
    [PREFIX_NO_TTL] = "keys_without_ttl",
    [PREFIX_ITEMS] = "items",
    [PREFIX_MEMORY] = "memory_bytes",
    [PREFIX_FLASH] = "flash_bytes",
    [PREFIX_READS] = "reads_per_second",
    [PREFIX_HITS] = "hits_per_second",
    [PREFIX_WRITES] = "writes_per_second",
    [PREFIX_EVICTIONS] = "evictions_per_second",
    [PREFIX_MISSES_BY(PREFIX_EVICTED)] = "misses_evicted_per_second",
    [PREFIX_MISSES_BY(PREFIX_EXPIRED)] = "misses_expired_per_second",
    [PREFIX_MISSES_BY(PREFIX_DELETED)] = "misses_deleted_per_second",
    [PREFIX_MISSES_BY(PREFIX_FLUSHED)] = "misses_flushed_per_second",
    [PREFIX_MISSES_BY(PREFIX_NEVER_STORED)] = "misses_never_stored_per_second",
    [PREFIX_MISSES_BY(PREFIX_UNKNOWN)] = "misses_unknown_per_second",
    [PREFIX_SAMPLES] = "samples",
    [PREFIX_READ_SAMPLES] = "read_samples",
    [PREFIX_MISS_SAMPLES] = "miss_samples",
    [PREFIX_BURSTS] = "store_bursts",
    [PREFIX_REDUNDANT] = "redundant_stores",
    [PREFIX_REFILL_BURSTS] = "refill_bursts",
    [PREFIX_REFILL_REDUNDANT] = "refill_redundant_stores",
    [PREFIX_LATE_BURSTS] = "refill_late_bursts",
    [PREFIX_BURST_SECONDS] = "burst_seconds",
    [PREFIX_WAITS_SAVED] = "refill_saved",
    [PREFIX_WAITS_IN_VAIN] = "refill_in_vain",
};

enum prefix_measure
prefix_report_measure(struct slice name)
{
    enum prefix_measure m = PREFIX_KEYS;

    while (m < PREFIX_MEASURES && !(measure_names[m] && slice_is(name, measure_names[m]))) {
        m++;
    }
    return m;
}

/* -- reading replies --------------------------------------------------------------------------- */

/* Returns 0 for anything but a decimal number without a sign. */
static double
number_of(struct slice value)
{
    char text[NUMBER_MAX + 1];

    if (value.len > NUMBER_MAX || !json_valid_number(value) || value.ptr[0] == '-') {
        return 0;
    }
    memcpy(text, value.ptr, value.len);
    text[value.len] = '\0';
    return strtod(text, NULL);
}

/* Reads "SIZE KEY SIZE KEY".  Returns false if out of memory. */
static bool
largest_add(struct prefix_report *r, struct prefix_tree_node *n, struct slice value)
{
    for (unsigned i = 0; i < PREFIX_TREE_LARGEST; i++) {
        char key[1 + PREFIX_REPORT_KEY_MAX];
        size_t at = r->largest.len;
        size_t len;
        uint32_t size;

        if (!num_parse_u32(slice_take(&value, ' '), &size) ||
            !uri_decode(slice_take(&value, ' '), key + 1, PREFIX_REPORT_KEY_MAX, &len) ||
            len == 0) {
            break;
        }
        key[0] = (char)len;
        if (!buf_add(&r->largest, key, 1 + len)) {
            return false;
        }
        prefix_tree_note_size(n, at, size);
    }
    return true;
}

/* Treats "-", and what is no prefix, as the empty one. */
static struct prefix_tree_node *
node_of(const struct prefix_report *r, struct slice value)
{
    char text[KEY_PREFIX_MAX];
    size_t start = r->stripped.len < sizeof text ? r->stripped.len : sizeof text;
    size_t len;

    if (start > 0) {
        memcpy(text, r->stripped.ptr, start);
    }
    if (slice_is(value, "-") || !uri_decode(value, text + start, sizeof text - start, &len)) {
        len = 0;
    }
    return prefix_tree_of_prefix(r->tree, slice_of(text, start + len));
}

err_t
prefix_report_add(struct prefix_report *r, struct slice rows)
{
    struct prefix_tree_node *n = NULL;
    struct slice rest = rows;
    struct slice name;
    struct slice value;

    if (!json_valid_number(stat_rows_find(rows, "keys"))) {
        return ERR_CORRUPT;
    }
    r->tree = r->tree ? r->tree : prefix_tree_new(NODES);
    if (!r->tree) {
        return ERR_NOMEM;
    }
    r->nodes++;
    r->hidden += slice_is(stat_rows_find(rows, "hidden"), "yes");
    r->keys += number_of(stat_rows_find(rows, "keys"));
    r->items += number_of(stat_rows_find(rows, "items"));
    while (stat_rows_next(&rest, &name, &value)) {
        enum prefix_measure m = prefix_report_measure(name);

        if (m < PREFIX_MEASURES) {
            r->total[m] += number_of(value);
        }
        (void)slice_take(&name, ':');
        m = prefix_report_measure(name);
        if (slice_is(name, "prefix")) {
            n = node_of(r, value);
        } else if (n && m < PREFIX_MEASURES) {
            n->own[m] += number_of(value);
        } else if (n && slice_is(name, "largest") && !largest_add(r, n, value)) {
            return ERR_NOMEM;
        }
    }
    return ERR_OK;
}

static int
row_compare(const void *a, const void *b)
{
    const struct prefix_tree_node *x = *(const struct prefix_tree_node *const *)a;
    const struct prefix_tree_node *y = *(const struct prefix_tree_node *const *)b;
    double more = y->own[PREFIX_MEMORY] - x->own[PREFIX_MEMORY];
    int order = memcmp(x->text, y->text, x->len < y->len ? x->len : y->len);

    if (more > 0 || more < 0) {
        return more > 0 ? 1 : -1;
    }
    return order != 0 ? order : x->len - y->len;
}

bool
prefix_report_finish(struct prefix_report *r)
{
    if (!r->tree) {
        return true;
    }
    if (!prefix_tree_choose(r->tree, PREFIX_TREE_TO_SHOW)) {
        return false;
    }
    for (unsigned i = 0; i < r->tree->count && r->rows < PREFIX_TREE_SHOWN; i++) {
        if (prefix_tree_is_row(&r->tree->node[i])) {
            r->row[r->rows++] = &r->tree->node[i];
            r->memory += r->tree->node[i].own[PREFIX_MEMORY];
        }
    }
    qsort(r->row, r->rows, sizeof(const struct prefix_tree_node *), row_compare);
    return true;
}

void
prefix_report_fini(struct prefix_report *r)
{
    free(r->tree);
    buf_free(&r->largest);
    *r = (struct prefix_report){ .tree = NULL };
}

/* -- results ----------------------------------------------------------------------------------- */

static double
share_of(double part, double whole)
{
    if (whole <= 0) {
        return (double)NAN;
    }
    return part < whole ? part / whole : 1;
}

double
prefix_report_hit_ratio(const struct prefix_tree_node *row)
{
    bool is_known = row->own[PREFIX_READ_SAMPLES] >= READ_SAMPLES_MIN;

    return share_of(row->own[PREFIX_HITS], is_known ? row->own[PREFIX_READS] : 0);
}

double
prefix_report_no_ttl(const struct prefix_tree_node *row)
{
    return share_of(row->own[PREFIX_NO_TTL], row->own[PREFIX_KEYS]);
}

struct slice
prefix_report_largest(const struct prefix_report *r, const struct prefix_tree_node *row, unsigned i)
{
    const char *at = r->largest.ptr + row->largest_id[i];

    return slice_of(at + 1, (unsigned char)at[0]);
}

const char *
prefix_report_cause(enum prefix_cause cause)
{
    static const char *const names[PREFIX_CAUSES] = { "evicted", "expired",      "deleted",
                                                      "flushed", "never_stored", "unknown" };

    return names[cause];
}

double
prefix_report_miss_share(const double *own, enum prefix_cause cause)
{
    double all = 0;

    for (unsigned i = 0; i < PREFIX_CAUSES && own[PREFIX_MISS_SAMPLES] >= READ_SAMPLES_MIN; i++) {
        all += own[PREFIX_MISSES_BY(i)];
    }
    return share_of(own[PREFIX_MISSES_BY(cause)], all);
}

void
prefix_report_json_misses(const double *own, struct json *j)
{
    if (isnan(prefix_report_miss_share(own, PREFIX_EVICTED))) {
        json_put_null(j, "miss_causes");
        return;
    }
    json_open(j, "miss_causes", '{');
    for (enum prefix_cause i = PREFIX_EVICTED; i < PREFIX_CAUSES; i++) {
        json_put_real(j, prefix_report_cause(i), prefix_report_miss_share(own, i), 4);
    }
    json_close(j, '}');
}

static void
row_json(const struct prefix_report *r, const struct prefix_tree_node *row, struct json *j)
{
    char text[KEY_PREFIX_TEXT_MAX(PREFIX_REPORT_KEY_MAX)];

    json_open(j, NULL, '{');
    json_put_text(j, "prefix", key_prefix_print(slice_of(row->text, row->len), text));
    for (unsigned m = 0; m < PREFIX_OLD_MISSES; m++) {
        json_put_real(j, measure_names[m], row->own[m], m < PREFIX_READS ? 0 : 2);
    }
    json_put_real(j, "memory_share", share_of(row->own[PREFIX_MEMORY], r->memory), 4);
    json_put_real(j, "hit_ratio", prefix_report_hit_ratio(row), 4);
    json_put_real(j, "no_ttl_share", prefix_report_no_ttl(row), 4);
    prefix_report_json_misses(row->own, j);
    json_open(j, "largest", '[');
    for (unsigned i = 0; i < PREFIX_TREE_LARGEST && row->largest_size[i] > 0; i++) {
        json_open(j, NULL, '{');
        json_put_text(j, "key", key_prefix_print(prefix_report_largest(r, row, i), text));
        json_put_int(j, "bytes", row->largest_size[i]);
        json_close(j, '}');
    }
    json_close(j, ']');
    json_close(j, '}');
}

void
prefix_report_json(const struct prefix_report *r, struct json *j, const char *name)
{
    json_open(j, name, '[');
    for (unsigned i = 0; i < r->rows; i++) {
        row_json(r, r->row[i], j);
    }
    json_close(j, ']');
}
