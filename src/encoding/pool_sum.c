#include "encoding/pool_sum.h"
#include "base/num.h"
#include "encoding/member_list.h"
#include "encoding/sanitize.h"
#include "encoding/stat_rows.h"

#include <stdlib.h>

static const char *const figure_names[POOL_FIGURES] = {
    "items",  "bytes",      "flash_bytes", "reserve_bytes", "max_bytes",    "hits",
    "misses", "near_reads", "evictions",   "refusals",      "refill_saved", "refill_in_vain",
};

/* Returns the row of a pool, which may be new; NULL if there is no room. */
static struct pool_sum_row *
row_get(struct pool_sum *r, const struct listed_member *pool)
{
    struct slice options = member_list_value(pool, "options");
    struct pool_sum_row row = { .name = "" };
    unsigned at = 0;

    sanitize_ascii(pool->id, row.name, sizeof row.name);
    while (at < r->rows && strcmp(r->row[at].name, row.name) < 0) {
        at++;
    }
    if (at < r->rows && strcmp(r->row[at].name, row.name) == 0) {
        return &r->row[at];
    }
    struct pool_sum_row *more =
        r->rows < POOL_SUM_ROWS_MAX ? realloc(r->row, (r->rows + 1) * sizeof row) : NULL;

    if (more == NULL) {
        return NULL;
    }
    r->row = more;
    memmove(more + at + 1, more + at, (r->rows++ - at) * sizeof row);
    sanitize_ascii(slice_is(options, "-") ? SLICE("") : options, row.options, sizeof row.options);
    more[at] = row;
    return &more[at];
}

err_t
pool_sum_add(struct pool_sum *r, struct slice rows)
{
    struct listed_member pool;
    int64_t n;

    if (stat_rows_find(rows, "pools").len == 0) {
        return ERR_CORRUPT;
    }
    while (member_list_next(&rows, &pool)) {
        struct pool_sum_row *row = row_get(r, &pool);

        if (row == NULL) {
            return ERR_NOMEM;
        }
        for (enum pool_figure i = 0; i < POOL_FIGURES; i++) {
            if (num_parse_i64(member_list_value(&pool, figure_names[i]), &n) && n > 0) {
                row->of[i] += n < INT64_MAX - row->of[i] ? n : INT64_MAX - row->of[i];
            }
        }
        row->is_counting |= slice_is(member_list_value(&pool, "counting"), "yes");
        row->is_reserve_cut |= slice_is(member_list_value(&pool, "reserve_cut"), "yes");
        row->has_quorum_commands |=
            num_parse_i64(member_list_value(&pool, "quorum_commands"), &n) && n > 0;
    }
    r->nodes++;
    return ERR_OK;
}

void
pool_sum_fini(struct pool_sum *r)
{
    free(r->row);
    *r = (struct pool_sum){ .row = NULL };
}

void
pool_sum_json(const struct pool_sum *r, struct json *j, const char *name)
{
    json_open(j, name, '[');
    for (unsigned at = 0; at < r->rows; at++) {
        const struct pool_sum_row *row = &r->row[at];

        json_open(j, NULL, '{');
        json_put_text(j, "name", row->name);
        json_put_text(j, "options", row->options);
        for (enum pool_figure i = 0; i < POOL_FIGURES; i++) {
            json_put_int(j, figure_names[i], row->of[i]);
        }
        json_put_bool(j, "counting", row->is_counting);
        json_put_bool(j, "reserve_cut", row->is_reserve_cut);
        json_close(j, '}');
    }
    json_close(j, ']');
}
