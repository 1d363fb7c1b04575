#include "findings/usage_rules.h"
#include "encoding/tokenize.h"
#include "findings/server_rules.h"
#include "types/pools.h"

#include <ctype.h>
#include <math.h>
#include <stdio.h>
#include <stdlib.h>

#define FLOOD       0.6 /* of the written bytes */
#define LARGE       0.3 /* of the used room */
#define RARELY      0.3 /* hit ratio */
#define CROWD       4   /* clients that compute a key at once */
#define OPTION_MAX  (8 + 3 * KEY_PREFIX_MAX)
#define OPTIONS_MAX 160 /* bytes of a pool's options that a proposed line can repeat */
#define STEM_MAX    32  /* letters of a proposed name */

#define REFILL_USUAL    0.3 /* seconds */
#define REFILL_MOST     (POOLS_REFILL_MAX / 1e6)
#define PREFIX_NAME_MAX (KEY_PREFIX_TEXT_MAX(KEY_PREFIX_MAX) + 2)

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
            other[PREFIX_EVICTIONS] + other[PREFIX_MISSES_BY(PREFIX_EVICTED)] >= 1) {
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

/* -- stampedes --------------------------------------------------------------------------------- */

/* Returns the pool's refill in seconds, or 0. */
static double
refill_of(const struct pool_sum_row *pool)
{
    for (struct slice rest = options_of(pool); rest.len > 0;) {
        struct slice word = token_next(&rest);

        if (slice_starts(word, SLICE("refill="))) {
            char *unit;
            double time = strtod(word.ptr + strlen("refill="), &unit);

            return time / (*unit == 'u' ? 1e6 : *unit == 'm' ? 1e3 : 1);
        }
    }
    return 0;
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

/* Appends what would end a stampede. Its computation takes so many seconds. */
static bool
stampede_advise(struct buf *out, const struct prefix_tree_node *n, const struct pool_sum *pools,
                double took)
{
    double refill = refill_of(place_of(n, pools).pool);
    double wanted = took < REFILL_USUAL * 0.8 ? REFILL_USUAL : ceil(20 * took) / 10;

    if (!buf_printf(out, "to let one compute it while the others wait, ")) {
        return false;
    }
    if (took >= REFILL_MOST) {
        return buf_printf(out,
                          "take a lock in the application: the computation takes %.1f s, which is "
                          "too long for refill (at most %.0f ms)",
                          took, 1000 * REFILL_MOST);
    }
    if (took < refill) {
        return buf_printf(out,
                          "give each client thread its own connection, and read with plain "
                          "gets: the pool's refill is long enough, but these reads do not wait");
    }
    return (refill > 0 ? buf_printf(out, "allow for a computation of %.0f ms: ", 1000 * took)
                       : buf_printf(out, "give each client thread its own connection, and ")) &&
           refill_propose(out, n, pools) &&
           buf_printf(out, " refill=%.0fms", 1000 * fmin(wanted, REFILL_MOST));
}

/* Returns the words for a prefix. */
static const char *
prefix_name(const struct prefix_tree_node *n, char out[PREFIX_NAME_MAX])
{
    char text[KEY_PREFIX_TEXT_MAX(KEY_PREFIX_MAX)];

    if (n->len == 0) {
        return "no common prefix";
    }
    snprintf(out, PREFIX_NAME_MAX, "\"%s\"", key_prefix_print(slice_of(n->text, n->len), text));
    return out;
}

/*
 * The counts outlast a change of the pools. If the pool's refill now covers the computation, only
 * the bursts count that came within the refill of their time. Returns true if there is a finding.
 */
static bool
stampede_check(struct finding_list *l, const struct prefix_tree_node *n,
               const struct pool_sum *pools)
{
    const struct pool_sum_row *pool = place_of(n, pools).pool;
    const double *own = n->own;
    double bursts = own[PREFIX_BURSTS] + own[PREFIX_REFILL_BURSTS];
    double stores = own[PREFIX_REDUNDANT] + own[PREFIX_REFILL_REDUNDANT];
    double clients = 1 + stores / fmax(bursts, 1);
    double took = bursts > 0 ? own[PREFIX_BURST_SECONDS] / bursts : 0;
    char prefix[PREFIX_NAME_MAX];
    struct buf change = { 0 };

    if (took < refill_of(pool) && bursts > 0) {
        stores *= (own[PREFIX_REFILL_BURSTS] - own[PREFIX_LATE_BURSTS]) / bursts;
    }
    if (stores < PREFIX_TREE_REDUNDANT || clients < CROWD ||
        server_rules_has_level(options_of(pool), "quorum")) {
        return false;
    }
    if (stampede_advise(&change, n, pools, took)) {
        finding_list_add(l, FINDING_prefix_stampede, (uint64_t)fmin(stores, UINT32_MAX),
                         "about %.0f clients at once compute the same missing key\t%s\t%.*s",
                         clients, prefix_name(n, prefix), FINDING_LIST_ARG(change));
    }
    buf_free(&change);
    return true;
}

static void
waits_check(struct finding_list *l, const struct prefix_tree_node *n, const struct pool_sum *pools)
{
    const struct pool_sum_row *pool = place_of(n, pools).pool;
    double in_vain = n->own[PREFIX_WAITS_IN_VAIN];
    double saved = n->own[PREFIX_WAITS_SAVED];
    char prefix[PREFIX_NAME_MAX];

    if (in_vain >= PREFIX_TREE_IN_VAIN && in_vain > saved && refill_of(pool) > 0) {
        finding_list_add(
            l, FINDING_prefix_stampede, (uint64_t)fmin(in_vain, UINT32_MAX),
            "refill has lately saved %.0f computations, but %.0f reads waited in vain "
            "for a missing key\t%s\tif the application does not store these keys, take "
            "them out of pool %s, or remove its refill; if it stores them late, raise "
            "refill (at most %.0f ms)",
            saved, in_vain, prefix_name(n, prefix), pool->name, 1000 * REFILL_MOST);
    }
}

void
usage_rules_apply_prefixes(struct finding_list *l, const struct prefix_report *prefixes,
                           const struct pool_sum *pools)
{
    struct totals all = { 0 };

    for (unsigned i = 0; i < prefixes->rows; i++) {
        all = totals_add(all, prefixes->row[i]);
        if (!stampede_check(l, prefixes->row[i], pools)) {
            waits_check(l, prefixes->row[i], pools);
        }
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
