#include "findings/usage_rules.h"
#include "encoding/tokenize.h"
#include "findings/server_rules.h"

#include <ctype.h>
#include <math.h>
#include <stdio.h>

#define FLOOD       0.6 /* of the written bytes */
#define LARGE       0.3 /* of the used room */
#define RARELY      0.3 /* hit ratio */
#define REDUNDANT   40  /* recent stores; more than one small stampede has */
#define CROWD       4   /* clients that compute a key at once */
#define OPTION_MAX  (8 + 3 * KEY_PREFIX_MAX)
#define OPTIONS_MAX 160 /* bytes of a pool's options that a proposed line can repeat */
#define STEM_MAX    32  /* letters of a proposed name */

static struct slice
options_of(const struct pool_sum_row *pool)
{
    return slice_of(pool->options, strlen(pool->options));
}

/* -- pools ------------------------------------------------------------------------------------- */

/* Locks come and go without a read, so only their commands show that a pool is in use. */
static bool
pool_is_unused(const struct pool_sum_row *pool)
{
    return !pool->is_counting && !pool->has_quorum_commands && pool->of[POOL_FIGURE_ITEMS] == 0 &&
           pool->of[POOL_FIGURE_HITS] == 0 && pool->of[POOL_FIGURE_MISSES] == 0;
}

/* The count of evictions never falls, so a pool that has got room since then is left out. */
static bool
pool_lacks_room(const struct pool_sum_row *pool)
{
    return pool->of[POOL_FIGURE_EVICTIONS] > 0 &&
           pool->of[POOL_FIGURE_BYTES] >= pool->of[POOL_FIGURE_RESERVE] / 4 * 3;
}

void
usage_rules_apply_pools(struct finding_list *l, const struct pool_sum *pools)
{
    bool has_items = false;

    for (unsigned i = 0; i < pools->rows; i++) {
        has_items |= pools->row[i].of[POOL_FIGURE_ITEMS] > 0;
    }
    for (unsigned i = 0; has_items && i < pools->rows; i++) {
        const struct pool_sum_row *pool = &pools->row[i];
        bool has_reserve = pool->of[POOL_FIGURE_RESERVE] > 0;

        if (!server_rules_has_level(options_of(pool), "all") &&
            !server_rules_has_level(options_of(pool), "quorum")) {
            continue;
        }
        if (pool_lacks_room(pool)) {
            finding_list_add(l, has_reserve ? FINDING_pool_too_small : FINDING_pool_unreserved, 0,
                             "%s", pool->name);
        } else if (pool_is_unused(pool)) {
            finding_list_add(l, FINDING_pool_unused, 0, "%s", pool->name);
        }
    }
}

/* -- the pool that would stop a flood ---------------------------------------------------------- */

/* The pool that has the keys of a prefix. */
struct place {
    const struct pool_sum_row *pool;
    size_t matched;          /* length of the option that puts them there; 0: it is the default */
    char option[OPTION_MAX]; /* "prefix=" and the whole prefix, as in pools_file */
};

static const struct pool_sum_row *
pool_find(const struct pool_sum *pools, const char *name)
{
    static const struct pool_sum_row without_pools = { .name = "default" };

    for (unsigned i = 0; i < pools->rows; i++) {
        if (strcmp(pools->row[i].name, name) == 0) {
            return &pools->row[i];
        }
    }
    return strcmp(name, without_pools.name) == 0 ? &without_pools : NULL;
}

static struct place
place_of(const struct prefix_tree_node *n, const struct pool_sum *pools)
{
    struct place p = { .pool = pool_find(pools, "default"), .option = "prefix=" };
    size_t len = strlen(p.option);

    for (unsigned i = 0; i < n->len; i++) {
        unsigned char c = (unsigned char)n->text[i];

        if (c > ' ' && c <= '~' && strchr("\"',*%", c) == NULL) {
            p.option[len++] = (char)c;
        } else {
            len += (size_t)snprintf(p.option + len, sizeof p.option - len, "%%%02X", c);
        }
    }
    for (unsigned i = 0; i < pools->rows; i++) {
        for (struct slice rest = options_of(&pools->row[i]); rest.len > 0;) {
            struct slice word = token_next(&rest);

            if (word.len > p.matched && slice_starts(slice_of(p.option, len), word)) {
                p.pool = &pools->row[i];
                p.matched = word.len;
            }
        }
    }
    return p;
}

/* Appends the first word of the prefix, with a number if a pool has that name. */
static bool
name_propose(struct buf *out, const struct prefix_tree_node *n, const struct pool_sum *pools)
{
    char name[STEM_MAX + 12] = "keys";
    size_t len = 0;

    for (unsigned i = 0; i < n->len && len < STEM_MAX; i++) {
        if ((unsigned char)n->text[i] < 0x80 && isalpha((unsigned char)n->text[i])) {
            name[len++] = n->text[i];
            name[len] = '\0';
        } else if (len > 0) {
            break;
        }
    }
    len = strlen(name);
    for (unsigned number = 2; pool_find(pools, name) != NULL; number++) {
        snprintf(name + len, sizeof name - len, "%u", number);
    }
    return buf_printf(out, "%s", name);
}

static bool
place_has_line(const struct place *p)
{
    return p->matched > 0 && strncmp(p->pool->name, "write_levels.", 13) != 0;
}

/* Appends the change of pools_file up to the new option.  A new pool keeps the level and the users
 * that its keys have now.  is_shared: the keys must leave their pool. */
static bool
change_propose(struct buf *out, const struct prefix_tree_node *n, const struct pool_sum *pools,
               bool is_shared)
{
    struct place p = place_of(n, pools);
    struct slice rest = options_of(p.pool);
    bool has_line = place_has_line(&p);
    bool ok = true;

    if (has_line && !is_shared) {
        return buf_printf(out, "give pool %s a smaller reserve, if any, and", p.pool->name);
    }
    if (rest.len > OPTIONS_MAX) {
        return buf_printf(out, "give these keys a pool with");
    }
    if (has_line && p.matched == strlen(p.option)) {
        ok = buf_printf(out, "remove the prefix from %s, and ", p.pool->name);
    }
    ok = ok && buf_printf(out, "add this line to pools_file on all nodes: ") &&
         name_propose(out, n, pools) && buf_printf(out, " %s", p.option);
    while (ok && rest.len > 0) {
        struct slice word = token_next(&rest);

        ok = word.len <= 1 || slice_starts(word, SLICE("prefix=")) ||
             slice_starts(word, SLICE("reserve=")) || slice_starts(word, SLICE("max=")) ||
             buf_printf(out, " %.*s", FINDING_LIST_ARG(word));
    }
    return ok;
}

/* True if the operator has decided the pool's room, by its max or its reserve. */
static bool
pool_is_sized(const struct pool_sum_row *pool)
{
    double room = (double)pool->of[POOL_FIGURE_BYTES] + (double)pool->of[POOL_FIGURE_FLASH];
    double max = (double)pool->of[POOL_FIGURE_MAX];

    return (max > 0 && room > 0.95 * max) || room < 1.05 * (double)pool->of[POOL_FIGURE_RESERVE];
}

/* -- prefixes ---------------------------------------------------------------------------------- */

struct totals {
    double written, room, reads, evictions;
};

static struct totals
totals_add(struct totals t, const struct prefix_tree_node *n)
{
    const double *own = n->own;

    if (own[PREFIX_KEYS] >= 1) {
        t.written += own[PREFIX_WRITES] * own[PREFIX_BYTES] / own[PREFIX_KEYS];
    }
    t.room += own[PREFIX_MEMORY] + own[PREFIX_FLASH];
    t.reads += own[PREFIX_READS];
    t.evictions += own[PREFIX_EVICTIONS];
    return t;
}

static void
flood_check(struct finding_list *l, const struct prefix_tree_node *n, const struct prefix_report *r,
            const struct pool_sum *pools, const struct totals *all)
{
    struct totals own = totals_add((struct totals){ 0 }, n);
    const struct pool_sum_row *pool = place_of(n, pools).pool;
    char text[KEY_PREFIX_TEXT_MAX(KEY_PREFIX_MAX)];
    struct buf change = { 0 };
    bool has_victim = false;
    bool is_shared = false;

    for (unsigned i = 0; i < r->rows; i++) {
        const double *other = r->row[i]->own;

        if (r->row[i] != n &&
            other[PREFIX_EVICTIONS] + other[PREFIX_MISSES + PREFIX_EVICTED] >= 1) {
            has_victim = true;
            is_shared |= place_of(r->row[i], pools).pool == pool;
        }
    }
    if (has_victim && own.written > FLOOD * all->written && own.room > LARGE * all->room &&
        (is_shared || !pool_is_sized(pool)) && change_propose(&change, n, pools, is_shared)) {
        finding_list_add(l, FINDING_prefix_floods, 0, "\"%s\"\t%.0f %%\t%.*s max=%d%%",
                         key_prefix_print(slice_of(n->text, n->len), text),
                         100 * own.written / all->written, FINDING_LIST_ARG(change),
                         5 * (int)(10 * own.room / all->room + 0.5));
    }
    buf_free(&change);
}

static void
waste_check(struct finding_list *l, const struct prefix_tree_node *n, double share)
{
    double ratio = prefix_report_hit_ratio(n);
    char text[KEY_PREFIX_TEXT_MAX(KEY_PREFIX_MAX)];
    char use[32] = "are not being read";

    if (ratio < RARELY) {
        snprintf(use, sizeof use, "hit %.0f %%", 100 * ratio);
    }
    if (share >= LARGE && (ratio < RARELY || n->own[PREFIX_READS] <= 0)) {
        finding_list_add(l, FINDING_prefix_wasted, 0, "\"%s\"\t%.0f %%\t%s",
                         key_prefix_print(slice_of(n->text, n->len), text), 100 * share, use);
    }
}

/* Appends the change of pools_file up to the option refill. */
static bool
refill_propose(struct buf *out, const struct prefix_tree_node *n, const struct pool_sum *pools)
{
    struct place p = place_of(n, pools);

    if (place_has_line(&p) || (n->len == 0 && strchr(p.pool->options, '=') != NULL)) {
        return buf_printf(out, "give pool %s in pools_file on all nodes the option", p.pool->name);
    }
    if (n->len == 0) {
        return buf_printf(out, "add this line to pools_file on all nodes: default");
    }
    return change_propose(out, n, pools, true);
}

/* The counts outlast a change of the pools, so the pool may have got refill or quorum since. */
static void
stampede_check(struct finding_list *l, const struct prefix_tree_node *n,
               const struct pool_sum *pools)
{
    const struct pool_sum_row *pool = place_of(n, pools).pool;
    double stores = n->own[PREFIX_REDUNDANT];
    double clients = 1 + stores / (n->own[PREFIX_BURSTS] > 1 ? n->own[PREFIX_BURSTS] : 1);
    char text[KEY_PREFIX_TEXT_MAX(KEY_PREFIX_MAX)];
    char prefix[sizeof text + 2] = "no common prefix";
    struct buf change = { 0 };

    if (stores < REDUNDANT || clients < CROWD || strstr(pool->options, "refill=") != NULL ||
        server_rules_has_level(options_of(pool), "quorum")) {
        return;
    }
    if (n->len > 0) {
        snprintf(prefix, sizeof prefix, "\"%s\"",
                 key_prefix_print(slice_of(n->text, n->len), text));
    }
    if (refill_propose(&change, n, pools)) {
        finding_list_add(l, FINDING_prefix_stampede, (uint64_t)fmin(stores, UINT32_MAX),
                         "%.0f\t%s\t%.*s refill=300ms", clients, prefix, FINDING_LIST_ARG(change));
    }
    buf_free(&change);
}

void
usage_rules_apply_prefixes(struct finding_list *l, const struct prefix_report *prefixes,
                           const struct pool_sum *pools)
{
    struct totals all = { 0 };

    for (unsigned i = 0; i < prefixes->rows; i++) {
        all = totals_add(all, prefixes->row[i]);
        stampede_check(l, prefixes->row[i], pools);
    }
    for (unsigned i = 0; all.evictions >= 1 && prefixes->memory > 0 && i < prefixes->rows; i++) {
        const struct prefix_tree_node *n = prefixes->row[i];

        if (n->len > 0) {
            flood_check(l, n, prefixes, pools, &all);
        }
        if (n->len > 0 && all.reads >= 1) {
            waste_check(l, n, n->own[PREFIX_MEMORY] / prefixes->memory);
        }
    }
}
