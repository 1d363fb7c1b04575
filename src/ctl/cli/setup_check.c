#include "ctl/cli/setup_check.h"
#include "base/num.h"
#include "ctl/cli/stat_query.h"
#include "ctl/cli/state_text.h"
#include "encoding/pool_sum.h"

#include <stdio.h>

#define TIMEOUT       (2 * USEC_PER_SEC)
#define NAMES_MAX     3U   /* in one line */
#define MEMORY_SPREAD 1.5  /* tolerated ratio between two nodes' memory per weight */
#define ZONE_EXCESS   1.25 /* tolerated ratio of a zone's weight to the share that it can fill */

static bool
member_is_away(const struct member_reply *r)
{
    return !r->is_self && !slice_is(r->member.state, "alive");
}

/* Leaves the settings and figures in `first`, and the pools in `second`. */
static err_t
member_ask(const struct member_poll *p, struct text_client *l, struct member_reply *r)
{
    err_t e = stat_query_ask(l, "stats settings all", &r->first, &r->why);

    (void)p;
    e = e ? e : stat_query_ask(l, "stats", &r->first, &r->why);
    e = e ? e : stat_query_ask(l, "stats metrics", &r->first, &r->why);
    if (e) {
        r->first.len = 0;
    } else if (stat_query_ask(l, "stats pools", &r->second, &r->why)) {
        r->second.len = 0; /* an older release */
    }
    return e;
}

static struct slice
value_of(const struct member_reply *r, const char *name)
{
    return stat_rows_find(stat_query_of(&r->first), name);
}

/* Returns 0 for a member that holds no keys. */
static double
weight_of(const struct member_reply *r)
{
    uint64_t weight;

    if (member_list_is_down(&r->member) || member_list_is_witness(&r->member) ||
        !num_parse_u64(member_list_value(&r->member, "weight"), &weight)) {
        return 0;
    }
    return (double)weight;
}

/* -- single nodes ------------------------------------------------------------------------------ */

static bool
is_silent(const struct member_reply *r)
{
    return r->error == ERR_IO || r->error == ERR_TIMEOUT;
}

static bool
has_unloaded_file(const struct member_reply *r)
{
    return stat_query_number(stat_query_of(&r->first), "files_not_loaded") > 0;
}

static bool
has_optional_encryption(const struct member_reply *r)
{
    struct slice mode = value_of(r, "cluster_encrypt");

    if (slice_is(mode, "key")) {
        return value_of(r, "peer_cert").len > 0;
    }
    return value_of(r, "cluster_keys").len > 0 && !slice_is(mode, "require");
}

static bool
lacks_data_dir(const struct member_reply *r)
{
    return r->first.len > 0 && weight_of(r) > 0 && value_of(r, "data_dir").len == 0;
}

/* Prints a name of a finding, unless the line has enough of them. */
static void
name_print(const char *label, struct slice name, unsigned index)
{
    if (index < NAMES_MAX) {
        printf("%s%.*s", index > 0 ? ", " : label, (int)name.len, name.ptr);
    }
}

/* Ends the line after so many names. */
static void
finding_print(unsigned count, const char *text)
{
    if (count > NAMES_MAX) {
        printf(" and %u more", count - NAMES_MAX);
    }
    if (count > 0) {
        printf(": %s\n", text);
    }
}

/* Prints one line for all members that match. */
static void
members_print(const struct member_poll *p, bool (*matches)(const struct member_reply *r),
              const char *label, const char *text)
{
    unsigned count = 0;

    for (const struct member_reply *r = p->reply; r < p->reply + p->count; r++) {
        if (matches(r)) {
            name_print(label, slice_of(r->name, strlen(r->name)), count++);
        }
    }
    finding_print(count, text);
}

/* -- write levels ------------------------------------------------------------------------------ */

static bool
pool_has_level(const struct pool_sum_row *pool, const char *level)
{
    const char *option = strstr(pool->options, " level=");

    return option && strncmp(option + strlen(" level="), level, strlen(level)) == 0;
}

static bool
level_is_used(const struct member_poll *p, const struct pool_sum *pools, const char *level)
{
    bool is_used = false;

    for (size_t i = 0; i < p->count; i++) {
        is_used |= slice_is(value_of(&p->reply[i], "write_level"), level);
    }
    for (unsigned i = 0; i < pools->rows; i++) {
        is_used |= pool_has_level(&pools->row[i], level);
    }
    return is_used;
}

/* Locks come and go without a read, so an empty pool at `quorum` is normal. */
static void
unused_pools_print(const struct pool_sum *pools)
{
    bool has_items = false;

    for (unsigned i = 0; i < pools->rows; i++) {
        has_items |= pools->row[i].of[POOL_FIGURE_ITEMS] > 0;
    }
    for (unsigned i = 0; has_items && i < pools->rows; i++) {
        const struct pool_sum_row *pool = &pools->row[i];

        if (pool_has_level(pool, "all") && !pool->is_counting && pool->of[POOL_FIGURE_ITEMS] == 0 &&
            pool->of[POOL_FIGURE_HITS] == 0 && pool->of[POOL_FIGURE_MISSES] == 0) {
            printf("advice       pool %s has had no reads and has no keys; compare its prefix with "
                   "magpiectl prefixes\n",
                   pool->name);
        }
    }
}

/* Returns 0 if unknown, or if memory is not all that the node has. */
static double
memory_per_weight(const struct member_reply *r)
{
    double bytes = (double)stat_query_number(stat_query_of(&r->first), "limit_maxbytes");
    double weight = weight_of(r);

    return weight > 0 && value_of(r, "flash_path").len == 0 ? bytes / weight : 0;
}

static void
memory_print(const struct member_poll *p)
{
    const struct member_reply *least = NULL, *most = NULL;

    for (const struct member_reply *r = p->reply; r < p->reply + p->count; r++) {
        double own = memory_per_weight(r);

        if (own > 0) {
            least = least && memory_per_weight(least) <= own ? least : r;
            most = most && memory_per_weight(most) >= own ? most : r;
        }
    }
    if (least && most && memory_per_weight(most) > MEMORY_SPREAD * memory_per_weight(least)) {
        printf("advice       %s has much less memory for its weight than %s, so keys at all and "
               "quorum are evicted early; raise its memory_limit\n",
               least->name, most->name);
    }
}

/* The nodes themselves advise a third replica for quorum keys. */
static void
levels_print(const struct member_poll *p, const struct pool_sum *pools)
{
    bool has_quorum = level_is_used(p, pools, "quorum");

    if (!has_quorum && !level_is_used(p, pools, "all")) {
        return;
    }
    if (stat_query_number(p->cluster, "replicas") > 1) {
        memory_print(p);
    } else {
        printf("advice       with replicas=1, no write level protects a key from the loss of its "
               "node; run magpiectl config set --all replicas=%d\n",
               has_quorum ? 3 : 2);
    }
    if (has_quorum && stat_query_number(p->cluster, "members") == 2) {
        puts("advice       two nodes refuse quorum keys when one fails; add a node or a witness");
    }
    if (has_quorum) {
        members_print(p, lacks_data_dir, "advice       ",
                      "quorum keys are lost if their replicas restart together; set data_dir");
    }
}

/* -- zones ------------------------------------------------------------------------------------- */

/* Returns the weight of a member's zone, or 0 unless the member is the first one in it. */
static double
zone_weight(const struct member_poll *p, const struct member_reply *first)
{
    struct slice zone = member_list_value(&first->member, "zone");
    double sum = 0;

    for (const struct member_reply *r = p->reply; r < p->reply + p->count; r++) {
        sum += slice_eq(member_list_value(&r->member, "zone"), zone) ? weight_of(r) : 0;
        if (r < first && sum > 0) {
            return 0;
        }
    }
    return sum;
}

/* With enough zones, each holds at most one copy of a key, however many nodes it has. */
static void
zones_print(const struct member_poll *p)
{
    uint64_t replicas = stat_query_number(p->cluster, "replicas"), zones = 0;
    struct slice largest = SLICE("");
    double most = 0, total = 0;

    for (const struct member_reply *r = p->reply; r < p->reply + p->count; r++) {
        struct slice zone = member_list_value(&r->member, "zone");
        double weight = weight_of(r) > 0 ? zone_weight(p, r) : 0;

        if (weight_of(r) > 0 &&
            (slice_is(zone, "-") || strcmp(state_text_of(&r->member), "serving") != 0)) {
            return; /* a rollout may be under way */
        }
        zones += weight > 0;
        total += weight;
        if (weight > most) {
            most = weight;
            largest = zone;
        }
    }
    if (zones >= replicas && most * (double)replicas > ZONE_EXCESS * total) {
        printf("advice       zone %.*s has %.0f %% of the nodes' weight, so the other zones fill "
               "first; give each zone the same number of nodes\n",
               (int)largest.len, largest.ptr, 100 * most / total);
    }
}

/* -- gateways ---------------------------------------------------------------------------------- */

/* Every node lists all gateways. */
static void
gateways_print(struct text_client *node)
{
    struct buf rows = { 0 };
    struct listed_member gateway;
    unsigned count = 0;

    if (!stat_query_ask(node, "stats gateways", &rows, NULL)) {
        for (struct slice rest = stat_query_of(&rows); member_list_next(&rest, &gateway);) {
            if (slice_is(member_list_value(&gateway, "unrestricted"), "yes")) {
                name_print("warning      gateway ", member_list_value(&gateway, "name"), count++);
            }
        }
    }
    finding_print(count, "clients have all rights in all pools; set tenant there and restart, or "
                         "require logins");
    buf_free(&rows);
}

/* -- all checks -------------------------------------------------------------------------------- */

static void
cluster_print(const struct member_poll *p)
{
    bool is_whole = stat_query_number(p->cluster, "dead") == 0;
    struct pool_sum pools = { .row = NULL };

    for (const struct member_reply *r = p->reply; r < p->reply + p->count; r++) {
        if (weight_of(r) > 0 && pool_sum_add(&pools, stat_query_of(&r->second))) {
            is_whole = false;
        }
    }
    members_print(p, has_optional_encryption, "warning      ",
                  "encryption is not fully required; once all nodes and gateways have it, set "
                  "cluster_encrypt=require");
    members_print(p, is_silent, "setup        ", "not checked, no answer on the client port");
    levels_print(p, &pools);
    if (is_whole) {
        unused_pools_print(&pools);
        zones_print(p);
    }
    pool_sum_fini(&pools);
}

void
setup_check_print(struct member_poll *poll)
{
    struct err_detail ignored;

    if (stat_query_number(poll->cluster, "gateways") > 0) {
        gateways_print(poll->link);
    }
    poll->timeout = poll->link->timeout < TIMEOUT ? poll->link->timeout : TIMEOUT;
    poll->skips = member_is_away;
    poll->ask = member_ask;
    if (!member_poll_run(poll, &ignored)) {
        members_print(poll, has_unloaded_file, "warning      ",
                      "a changed file is not in effect; the log there names it, and says why");
        if (stat_query_number(poll->cluster, "members") > 1) {
            cluster_print(poll);
        }
    }
    member_poll_fini(poll);
}
