#include "ctl/cli/setup_check.h"
#include "base/num.h"
#include "ctl/cli/stat_query.h"
#include "ctl/cli/state_text.h"
#include "encoding/pool_sum.h"

#include <stdarg.h>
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

/* -- output ------------------------------------------------------------------------------------ */

/* "a, b, c and 2 more".  Starts zeroed. */
struct names {
    unsigned count;
    size_t len; /* without "and 2 more" */
    char text[(NAMES_MAX + 1) * MEMBER_POLL_NAME_MAX];
};

static void
names_add(struct names *n, struct slice name)
{
    char *end = n->text + n->len;

    if (++n->count > NAMES_MAX) {
        snprintf(end, MEMBER_POLL_NAME_MAX, " and %u more", n->count - NAMES_MAX);
    } else {
        snprintf(end, MEMBER_POLL_NAME_MAX, "%s%.*s", n->count > 1 ? ", " : "", (int)name.len,
                 name.len > 0 ? name.ptr : "");
        n->len += strlen(end);
    }
}

PRINTF(3, 4) static void finding_put(struct json *j, const char *kind, const char *fmt, ...)
{
    char text[2048];
    va_list args;

    va_start(args, fmt);
    vsnprintf(text, sizeof text, fmt, args);
    va_end(args);
    if (j == NULL) {
        printf("%-12s %s\n", kind, text);
        return;
    }
    json_open(j, NULL, '{');
    json_put_text(j, "kind", kind);
    json_put_text(j, "text", text);
    json_close(j, '}');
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

static bool
has_failed_disk(const struct member_reply *r)
{
    return slice_is(value_of(r, "disk_failed"), "1");
}

static bool
has_outdated_disk(const struct member_reply *r)
{
    return slice_is(value_of(r, "disk_behind"), "1") && !has_failed_disk(r);
}

static bool
has_short_memory_file(const struct member_reply *r)
{
    return stat_query_number(stat_query_of(&r->first), "memory_file_missing_bytes") > 0;
}

/* Reports one finding for all members that match. */
static void
members_check(struct json *j, const struct member_poll *p,
              bool (*matches)(const struct member_reply *r), const char *kind, const char *text)
{
    struct names names = { 0 };

    for (const struct member_reply *r = p->reply; r < p->reply + p->count; r++) {
        if (matches(r)) {
            names_add(&names, slice_of(r->name, strlen(r->name)));
        }
    }
    if (names.count > 0) {
        finding_put(j, kind, "%s: %s", names.text, text);
    }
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

static void
safe_pools_check(struct json *j, const struct pool_sum *pools)
{
    bool has_items = false;

    for (unsigned i = 0; i < pools->rows; i++) {
        has_items |= pools->row[i].of[POOL_FIGURE_ITEMS] > 0;
    }
    for (unsigned i = 0; has_items && i < pools->rows; i++) {
        const struct pool_sum_row *pool = &pools->row[i];

        if (!pool_has_level(pool, "all") && !pool_has_level(pool, "quorum")) {
            continue;
        }
        if (pool_lacks_room(pool)) {
            finding_put(j, "advice", "pool %s has lost items to eviction; %s", pool->name,
                        pool->of[POOL_FIGURE_RESERVE] > 0 ? "raise its reserve"
                                                          : "give it a reserve in pools_file");
        } else if (pool_is_unused(pool)) {
            finding_put(j, "advice",
                        "pool %s is unused so far; compare its prefix with the application's keys",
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
memory_check(struct json *j, const struct member_poll *p)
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
        finding_put(j, "advice",
                    "%s has much less memory for its weight than %s, so keys at all and quorum "
                    "are evicted early; raise its memory_limit",
                    least->name, most->name);
    }
}

/* The nodes themselves advise a third replica for quorum keys. */
static void
levels_check(struct json *j, const struct member_poll *p, const struct pool_sum *pools)
{
    bool has_quorum = level_is_used(p, pools, "quorum");

    if (!has_quorum && !level_is_used(p, pools, "all")) {
        return;
    }
    if (stat_query_number(p->cluster, "replicas") > 1) {
        memory_check(j, p);
    } else {
        finding_put(j, "advice",
                    "with replicas=1, no write level protects a key from the loss of its node; "
                    "run magpiectl config set --all replicas=%d",
                    has_quorum ? 3 : 2);
    }
    if (has_quorum && stat_query_number(p->cluster, "members") == 2) {
        finding_put(j, "advice",
                    "two nodes refuse quorum keys when one fails; add a node or a witness");
    }
    if (has_quorum) {
        members_check(j, p, lacks_data_dir, "advice",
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
zones_check(struct json *j, const struct member_poll *p)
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
        finding_put(j, "advice",
                    "zone %.*s has %.0f %% of the nodes' weight, so the other zones fill first; "
                    "give each zone the same number of nodes",
                    (int)largest.len, largest.ptr, 100 * most / total);
    }
}

/* -- gateways ---------------------------------------------------------------------------------- */

/* Every node lists all gateways. */
static void
gateways_check(struct json *j, struct text_client *node)
{
    struct buf rows = { 0 };
    struct listed_member gateway;
    struct names names = { 0 };

    if (!stat_query_ask(node, "stats gateways", &rows, NULL)) {
        for (struct slice rest = stat_query_of(&rows); member_list_next(&rest, &gateway);) {
            if (slice_is(member_list_value(&gateway, "unrestricted"), "yes")) {
                names_add(&names, member_list_value(&gateway, "name"));
            }
        }
    }
    if (names.count > 0) {
        finding_put(j, "warning",
                    "gateway %s: clients have all rights in all pools; set tenant there and "
                    "restart, or require logins",
                    names.text);
    }
    buf_free(&rows);
}

/* -- all checks -------------------------------------------------------------------------------- */

static void
cluster_check(struct json *j, const struct member_poll *p)
{
    bool is_whole = stat_query_number(p->cluster, "dead") == 0;
    struct pool_sum pools = { .row = NULL };

    for (const struct member_reply *r = p->reply; r < p->reply + p->count; r++) {
        if (weight_of(r) > 0 && pool_sum_add(&pools, stat_lists_find(&r->first, "stats pools"))) {
            is_whole = false;
        }
    }
    members_check(j, p, has_optional_encryption, "warning",
                  "encryption is not fully required; once all nodes and gateways have it, set "
                  "cluster_encrypt=require");
    members_check(j, p, is_silent, "setup", "not checked, no answer on the client port");
    levels_check(j, p, &pools);
    if (is_whole) {
        safe_pools_check(j, &pools);
        zones_check(j, p);
    }
    pool_sum_fini(&pools);
}

void
setup_check_run(struct member_poll *poll, struct json *j)
{
    struct err_detail ignored;

    if (stat_query_number(poll->cluster, "gateways") > 0) {
        gateways_check(j, poll->link);
    }
    poll->timeout = poll->link->timeout < TIMEOUT ? poll->link->timeout : TIMEOUT;
    poll->skips = member_is_away;
    poll->commands = "stats settings all,stats,stats metrics,stats pools";
    if (!member_poll_run(poll, &ignored)) {
        members_check(j, poll, has_failed_disk, "warning",
                      "the data directory cannot be written; the log there says why");
        members_check(j, poll, has_outdated_disk, "warning",
                      "the data directory is outdated until the next snapshot; a restart before "
                      "that starts empty");
        members_check(j, poll, has_short_memory_file, "warning",
                      "the memory file is unusable or lacks room; the log there says why");
        members_check(j, poll, has_unloaded_file, "warning",
                      "a changed file is not in effect; the log there names it, and says why");
        if (stat_query_number(poll->cluster, "members") > 1) {
            cluster_check(j, poll);
        }
    }
    member_poll_fini(poll);
}
