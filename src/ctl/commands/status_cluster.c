#include "ctl/commands/status_cluster.h"
#include "base/num.h"
#include "ctl/cli/copies_text.h"
#include "ctl/cli/output.h"
#include "ctl/cli/prefix_poll.h"
#include "ctl/cli/release_text.h"
#include "ctl/cli/settings_text.h"
#include "ctl/cli/stat_query.h"
#include "ctl/cli/state_text.h"
#include "ctl/cli/voters_text.h"
#include "encoding/duration.h"
#include "encoding/member_list.h"
#include "encoding/stat_json.h"
#include "types/sync_fault.h"

/* Takes the next dead member that is superseded, or that is not, and the seconds since it died. */
static bool
dead_next(struct slice *rest, bool superseded, struct listed_member *ret, uint64_t *ret_since)
{
    while (member_list_next(rest, ret)) {
        if (slice_is(ret->state, "dead") && member_list_is_superseded(ret) == superseded &&
            num_parse_u64(member_list_value(ret, "since"), ret_since)) {
            return true;
        }
    }
    return false;
}

/* Prints one line, because a cluster that scales automatically can have hundreds. */
static void
status_print_superseded(FILE *out, struct slice rows)
{
    struct slice last = SLICE("");
    struct listed_member dead;
    uint64_t since, least = UINT64_MAX;
    size_t count = 0;
    char text[DURATION_MAX];

    for (; dead_next(&rows, true, &dead, &since); count++) {
        last = since <= least ? dead.name : last;
        least = since <= least ? since : least;
    }
    if (count == 0) {
        return;
    }
    (void)duration_of_seconds((double)least, text);
    fprintf(out, "superseded   %.*s, dead for %s", (int)last.len, last.ptr, text);
    if (count > 1) {
        fprintf(out, ", and %zu more", count - 1);
    }
    fputs("; nothing to do\n", out);
}

static void
status_say_dead(struct output *s, struct slice rows, bool superseded)
{
    struct listed_member dead;
    uint64_t since;
    int64_t count = 0;

    json_open(&s->json, superseded ? "superseded_members" : "dead_members", '[');
    for (; dead_next(&rows, superseded, &dead, &since); count++) {
        json_open(&s->json, NULL, '{');
        json_put_string(&s->json, "name", dead.name);
        json_put_string(&s->json, "client", dead.client);
        json_put_int(&s->json, "since", (int64_t)since);
        json_close(&s->json, '}');
    }
    json_close(&s->json, ']');
    json_put_int(&s->json, superseded ? "superseded" : "dead", count);
}

/* Writes a fault between two members, if it is one. */
static void
fault_put(struct output *s, struct slice rows, struct slice id, enum sync_fault fault,
          struct slice peer_id)
{
    const char *word = sync_fault_word(fault);
    struct slice name, peer;

    if (!sync_fault_phrase(fault)) {
        return;
    }
    name = member_list_name(rows, id, SLICE("this gateway")); /* all others are members */
    peer = member_list_name(rows, peer_id, peer_id);
    json_open(&s->json, NULL, '{');
    json_put_string(&s->json, "name", name);
    json_put_text(&s->json, "fault", word);
    json_put_string(&s->json, "peer", peer);
    json_close(&s->json, '}');
}

/* Writes all faults of the node's own links, and the worst one of each other member. */
static void
status_put_faults(struct output *s, struct slice rows)
{
    struct slice rest = rows, self = stat_rows_find(rows, "self");
    struct listed_member m;

    while (member_list_next(&rest, &m)) {
        if (slice_eq(m.id, self)) {
            continue;
        }
        fault_put(s, rows, self, sync_fault_parse(member_list_value(&m, "link")), m.id);
        if (slice_is(member_list_value(&m, "lacks_writes"), "yes")) {
            fault_put(s, rows, self, SYNC_FAULT_WRITES, m.id);
        }
        fault_put(s, rows, m.id, sync_fault_parse(member_list_value(&m, "sync")),
                  member_list_value(&m, "sync_peer"));
    }
}

static void
status_say_slow(struct output *s, struct slice rows)
{
    struct listed_member m;

    json_open(&s->json, "slow_members", '[');
    while (member_list_next(&rows, &m)) {
        if (member_list_is_slow(&m)) {
            json_open(&s->json, NULL, '{');
            json_put_string(&s->json, "name", m.name);
            stat_json_put(&s->json, "round_trip", member_list_value(&m, "round_trip"));
            json_put_bool(&s->json, "demoted", member_list_is_demoted(&m));
            json_close(&s->json, '}');
        }
    }
    json_close(&s->json, ']');
}

static void
status_print_survival(FILE *out, struct slice rows)
{
    struct slice share = stat_rows_find(rows, "surviving_hits");
    struct slice worst = stat_rows_find(rows, "worst_node");
    char text[COPIES_TEXT_MAX];

    if (!copies_text_survival(share, text)) {
        fprintf(out,
                "failover     cost unknown: too few reads or reports to tell how many hits would "
                "survive the loss of a node\n");
    } else if (slice_is(worst, "-")) {
        fprintf(out, "failover     %s any node\n", text);
    } else {
        fprintf(out, "failover     %s %.*s, the worst case\n", text, (int)worst.len, worst.ptr);
    }
}

/* Scripts parse the phase, so a pipe gets it beside the state. */
static void
status_print_phase(FILE *out, struct slice phase)
{
    if (!state_text_is_shown(false)) {
        fprintf(out, "phase        %.*s\n", (int)phase.len, phase.ptr);
    }
}

void
status_cluster_print_state(FILE *out, const char *summary, struct slice cluster)
{
    bool is_gateway = stat_rows_says(cluster, "gateway", "yes");
    const char *meaning = member_summary_explain(summary, is_gateway);

    if (meaning) {
        fprintf(out, "state        %s (%s)\n", summary, meaning);
    } else {
        fprintf(out, "state        %s\n", summary);
    }
}

void
status_cluster_print(FILE *out, struct slice rows, const struct prefix_poll_keys *count)
{
    struct slice name = stat_rows_find(rows, "name"), phase = stat_rows_find(rows, "phase");
    uint64_t alive = stat_query_number(rows, "alive");
    bool is_in_sync = slice_is(member_list_sync_status(rows), "all");
    /* The copies of a dead node are back before the cluster is in sync. */
    enum copies_text_keys keys = is_in_sync || stat_rows_says(rows, "in_sync", "all")
                                     ? copies_text_parse(stat_rows_find(rows, "partial_copies"))
                                     : COPIES_TEXT_UNKNOWN;
    uint64_t replicas = stat_query_number(rows, "replicas");
    size_t holders = member_list_count_holders(rows);
    char copies[COPIES_TEXT_MAX], text[PREFIX_POLL_TEXT_MAX];

    if (slice_is(phase, "joining")) { /* the node may know only itself */
        fprintf(out, "cluster      %.*s: not joined yet\n", (int)name.len, name.ptr);
        status_print_phase(out, phase);
        return;
    }
    fprintf(out, "cluster      %.*s: %llu of %llu nodes alive, ", (int)name.len, name.ptr,
            (unsigned long long)alive, (unsigned long long)stat_query_number(rows, "members"));
    if (!state_text_is_shown(false)) {
        fprintf(
            out, "%s, ",
            copies_text_keys(is_in_sync ? keys : COPIES_TEXT_UNKNOWN, replicas, holders, copies));
    }
    fputs(is_in_sync ? "in sync\n" : "not in sync\n", out);
    fprintf(out, "copies       %s\n", copies_text_sentence(keys, replicas, holders, copies));
    status_print_phase(out, phase);
    fprintf(out, "keys         %s\n", prefix_poll_keys_text(count, text));
    fprintf(
        out,
        "scope        the lines up to \"connections\" count only this process%s; \"keys\" counts "
        "each key of the cluster once\n",
        stat_rows_says(rows, "gateway", "yes") ? "" : ", with its copies of keys");
    status_print_survival(out, rows);
    release_text_print(out, rows);
    if (stat_query_number(rows, "gateways") > 0) {
        fprintf(out, "gateways     %llu connected\n",
                (unsigned long long)stat_query_number(rows, "gateways"));
    }
    voters_text_print(out, rows);
    status_print_superseded(out, rows);
}

void
status_cluster_say(struct output *s, struct slice cluster, const struct prefix_poll_keys *keys)
{
    static const char *const of_cluster[] = {
        "self",       "name",    "phase",    "ready",   "partial_copies", "surviving_hits",
        "worst_node", "gateway", "gateways", "problem", "unprotected",    "critical_zone",
    };
    static const char *const counts[] = { "alive", "members", "replicas" };
    bool has_joined = !slice_is(stat_rows_find(cluster, "phase"), "joining");

    for (size_t i = 0; i < sizeof of_cluster / sizeof *of_cluster; i++) {
        stat_json_put(&s->json, of_cluster[i], stat_rows_find(cluster, of_cluster[i]));
    }
    for (size_t i = 0; i < sizeof counts / sizeof *counts; i++) {
        stat_json_put(&s->json, counts[i],
                      has_joined ? stat_rows_find(cluster, counts[i]) : SLICE(""));
    }
    stat_json_put(&s->json, "in_sync", member_list_sync_status(cluster));
    prefix_poll_keys_json(keys, &s->json);
    release_text_say(s, cluster);
    settings_text_say(&s->json, cluster);
    status_say_dead(s, cluster, false);
    status_say_dead(s, cluster, true);
    status_say_slow(s, cluster);
    json_open(&s->json, "link_faults", '[');
    status_put_faults(s, cluster);
    json_close(&s->json, ']');
}
