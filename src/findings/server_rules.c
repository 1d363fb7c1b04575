#include "findings/server_rules.h"
#include "encoding/duration.h"
#include "encoding/member_list.h"
#include "encoding/stat_lists.h"
#include "encoding/stat_rows.h"
#include "encoding/tokenize.h"
#include "findings/cluster_rules.h"

#include <stdio.h>

#define MIB              (1024.0 * 1024.0)
#define FAILURES_MIN     20   /* in a minute; fewer may be typed by hand */
#define ERROR_SHARE      0.05 /* of the commands */
#define UNANSWERED_SHARE 0.01 /* as in the alert MagpieAppsUnanswered */
#define SLOW_SHARE       0.01 /* as in the alert MagpieAppsSlow */

/* -- applications ------------------------------------------------------------------------------ */

/* A node's counts include a part of each gateway's, so only a gateway is named. */
static void
share_check(struct finding_list *l, enum finding_id id, double part, double all, double limit)
{
    if (part >= FAILURES_MIN && part > limit * all) {
        double percent = part < all ? 100 * part / all : 100;

        finding_list_add(l, id, (uint64_t)percent, "%.0f %%\t%s", percent,
                         l->is_gateway ? FINDING_LIST_ON : "");
    }
}

/* A paused node or a late replica also delays the commands for other nodes, so it weighs more. */
static void
delay_check(struct finding_list *l, const struct listed_member *entry)
{
    struct slice cause = member_list_value(entry, "cause");
    struct slice name = slice_is(entry->name, "-") ? SLICE(FINDING_LIST_NODES) : entry->name;
    double us = stat_rows_real(member_list_value(entry, "longest_us"));
    bool was_paused = slice_is(cause, "pause");
    uint64_t factor = slice_is(cause, "replica") ? 3 : 1;

    if (us > 0) {
        finding_list_add(l, FINDING_delayed, (uint64_t)us * (was_paused ? 4 : factor),
                         "%s\t%.*s\t%.0f ms\t%s",
                         slice_is(cause, "gateway") ? "through gateway" : "for",
                         FINDING_LIST_ARG(name), us / 1000, was_paused ? "; it was paused" : "");
    }
}

static void
apps_check(struct finding_list *l, struct slice apps)
{
    double all = stat_rows_number(apps, "minute_count");
    bool is_gateway = l->is_gateway;
    struct listed_member entry;

    share_check(l, FINDING_errors, stat_rows_number(apps, "minute_errors"), all, ERROR_SHARE);
    share_check(l, FINDING_unanswered, stat_rows_number(apps, "minute_unanswered"), all,
                UNANSWERED_SHARE);
    share_check(l, FINDING_commands_slow, all - stat_rows_number(apps, "minute_le_10000"), all,
                SLOW_SHARE);
    l->is_gateway = false; /* the nodes know the same delays */
    while (member_list_next(&apps, &entry)) {
        delay_check(l, &entry);
    }
    l->is_gateway = is_gateway;
}

/* -- storage ----------------------------------------------------------------------------------- */

static void
recovery_check(struct finding_list *l, struct slice persist)
{
    struct slice progress = stat_rows_find(persist, "recovery_progress");
    double bytes = stat_rows_number(persist, "recovery_bytes");

    if (progress.len == 0 || slice_is(progress, "100")) {
        return;
    }
    if (bytes > 0) {
        finding_list_add(l, FINDING_recovering, 0, "%.0f %% of %.0f MiB read",
                         stat_rows_real(progress), bytes / MIB);
    } else {
        finding_list_add(l, FINDING_recovering, 0, "scanning %s",
                         stat_rows_says(persist, "persist", "no") ? "flash" : "the log");
    }
}

static void
storage_check(struct finding_list *l, const struct slice *list)
{
    static const struct {
        enum finding_id id;
        enum server_list list;
        const char *row, *value; /* NULL: any number above 0 */
    } states[] = {
        { FINDING_disk_read_only, SERVER_LIST_PERSIST, "state", "readonly" },
        { FINDING_disk_behind, SERVER_LIST_PERSIST, "state", "behind" },
        { FINDING_files_aside, SERVER_LIST_PERSIST, "aside_bytes", NULL },
        { FINDING_memory_file, SERVER_LIST_METRICS, "memory_file_missing_bytes", NULL },
        { FINDING_file_removed, SERVER_LIST_METRICS, "file_removed", NULL },
        { FINDING_file_not_loaded, SERVER_LIST_METRICS, "files_not_loaded", NULL },
        { FINDING_flash_failing, SERVER_LIST_FLASH, "state", "failing" },
        { FINDING_flash_slow, SERVER_LIST_FLASH, "state", "slow" },
        { FINDING_flash_full, SERVER_LIST_FLASH, "limited_by", "file" },
        { FINDING_flash_memory, SERVER_LIST_FLASH, "limited_by", "memory" },
        { FINDING_flash_write_rate, SERVER_LIST_FLASH, "limited_by", "write_rate" },
    };
    struct listed_member pool;

    for (size_t i = 0; i < sizeof states / sizeof *states; i++) {
        struct slice value = stat_rows_find(list[states[i].list], states[i].row);

        finding_list_add_if(l, states[i].id,
                            states[i].value ? slice_is(value, states[i].value)
                                            : stat_rows_real(value) > 0);
    }
    if (stat_rows_number(list[SERVER_LIST_METRICS], "disk_failed") > 0) {
        struct slice path = stat_rows_find(list[SERVER_LIST_PERSIST], "data_dir");

        path = path.len > 0 ? path : SLICE("data_dir");
        finding_list_add(l, FINDING_disk_failed, 0, "%.*s", FINDING_LIST_ARG(path));
    }
    for (struct slice rest = list[SERVER_LIST_POOLS]; member_list_next(&rest, &pool);) {
        finding_list_add_if(l, FINDING_reserves_cut,
                            slice_is(member_list_value(&pool, "reserve_cut"), "yes"));
    }
    recovery_check(l, list[SERVER_LIST_PERSIST]);
}

/* -- the process ------------------------------------------------------------------------------- */

/* row: "SECONDS SETTING SUBJECT", or empty.  id: the finding while that time is ahead. */
static void
certificate_check(struct finding_list *l, enum finding_id id, struct slice row)
{
    double left = stat_rows_real(token_next(&row));
    struct slice setting = token_next(&row);
    char time[DURATION_MAX];

    token_skip(&row);
    if (setting.len > 0) {
        finding_list_add(l, left > 0 ? id : FINDING_certificate_ended,
                         (uint64_t)(STAT_ROWS_REAL_MAX - left), "%.*s\t%s\t%.*s",
                         FINDING_LIST_ARG(setting),
                         duration_of_seconds(left > 0 ? left : -left, time), FINDING_LIST_ARG(row));
    }
}

static void
process_check(struct finding_list *l, struct slice node)
{
    struct slice unsaved = stat_rows_find(node, "unsaved_settings");
    struct slice pending = stat_rows_find(node, "pending_settings");
    struct slice keys = SLICE("cluster_keys");

    certificate_check(l, FINDING_certificate_ends, stat_rows_find(node, "certificate_ends"));
    certificate_check(l, FINDING_certificate_early, stat_rows_find(node, "certificate_begins"));
    if (pending.len > 0) {
        finding_list_add(l, FINDING_restart_pending, 0, "%.*s", FINDING_LIST_ARG(pending));
    }
    for (struct slice rest = unsaved; rest.len > 0;) {
        finding_list_add_if(l, FINDING_keys_unsaved, slice_eq(stat_lists_next(&rest), keys));
    }
    if (unsaved.len > 0 && !slice_eq(unsaved, keys)) {
        finding_list_add(l, FINDING_unsaved, 0, "%.*s", FINDING_LIST_ARG(unsaved));
    }
    cluster_rules_add_crash(l, l->node.len > 0 ? l->node : SLICE("this server"),
                            stat_rows_find(node, "crashes"), stat_rows_find(node, "last_crash"));
}

/* -- the settings of a member ------------------------------------------------------------------ */

bool
server_rules_has_level(struct slice options, const char *level)
{
    char wanted[16];

    snprintf(wanted, sizeof wanted, "level=%s", level);
    while (options.len > 0) {
        if (slice_is(token_next(&options), wanted)) {
            return true;
        }
    }
    return false;
}

bool
server_rules_uses_level(struct slice settings, struct slice pools, const char *level)
{
    bool is_used = stat_rows_says(settings, "write_level", level);
    struct listed_member pool;

    while (!is_used && member_list_next(&pools, &pool)) {
        is_used = server_rules_has_level(member_list_value(&pool, "options"), level);
    }
    return is_used;
}

static void
levels_check(struct finding_list *l, struct slice cluster, struct slice settings,
             struct slice pools)
{
    bool has_quorum = server_rules_uses_level(settings, pools, "quorum");
    bool has_ring = !stat_rows_says(cluster, "phase", "joining");

    if (has_ring && stat_rows_says(cluster, "replicas", "1") &&
        (has_quorum || server_rules_uses_level(settings, pools, "all"))) {
        finding_list_add(l, FINDING_one_replica, has_quorum, "%d", has_quorum ? 3 : 2);
    }
    finding_list_add_if(l, FINDING_two_nodes,
                        has_ring && has_quorum && stat_rows_says(cluster, "members", "2"));
    finding_list_add_if(l, FINDING_quorum_without_disk,
                        has_quorum && !stat_rows_says(settings, "witness", "yes") &&
                            stat_rows_find(settings, "data_dir").len == 0);
}

static bool
encryption_is_optional(struct slice settings)
{
    struct slice mode = stat_rows_find(settings, "cluster_encrypt");

    if (slice_is(mode, "key")) {
        return stat_rows_find(settings, "peer_cert").len > 0;
    }
    return stat_rows_find(settings, "cluster_keys").len > 0 && !slice_is(mode, "require");
}

void
server_rules_apply(struct finding_list *l, const struct slice list[SERVER_LISTS])
{
    struct slice cluster = list[SERVER_LIST_CLUSTER];
    struct slice settings = list[SERVER_LIST_SETTINGS];

    process_check(l, list[SERVER_LIST_NODE]);
    storage_check(l, list);
    apps_check(l, list[SERVER_LIST_APPS]);
    if (!stat_rows_says(cluster, "cluster", "yes")) {
        return;
    }
    cluster_rules_apply(l, cluster);
    finding_list_add_if(l, FINDING_encryption_optional, encryption_is_optional(settings));
    if (!l->is_gateway && stat_rows_number(cluster, "members") > 1) {
        levels_check(l, cluster, settings, list[SERVER_LIST_POOLS]);
    }
}
