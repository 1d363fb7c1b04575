#include "findings/cluster_rules.h"
#include "encoding/duration.h"
#include "encoding/member_list.h"
#include "encoding/stat_lists.h"
#include "encoding/stat_rows.h"
#include "types/sync_fault.h"

#include <stdio.h>

#define FRAGILE     0.85 /* of hits; as in the alert MagpieFewHitsSurvive */
#define ZONE_EXCESS 1.25 /* tolerated ratio of a zone's weight to the share that it can fill */
#define ZONES_MAX   16U  /* with more, none is compared */

#define CORRECT_SETTING                                                                            \
    "correct that on the node that differs from the others (for cluster_keys, copy the file of a " \
    "running member), and restart it"

/* "a, b, c and 2 more".  Starts zeroed. */
struct names {
    char text[160];
    size_t len;    /* without the count */
    unsigned more; /* names that have no room */
};

/* What the members have in common. */
struct survey {
    struct slice head; /* the rows before the first member */
    struct slice release;
    bool has_other_release;
    bool has_rollout;    /* a member does not serve */
    bool has_syncing;    /* a live member has yet to serve */
    bool lacks_zone;     /* of a member */
    unsigned away;       /* members that are down, and still have keys */
    struct names absent; /* those members */
    struct names voters; /* those that are not alive */
    unsigned zones, zones_away;
    struct {
        struct slice name;
        double weight;
        unsigned away;
    } zone[ZONES_MAX];
};

static bool
member_says(const struct listed_member *m, const char *name, const char *value)
{
    return slice_is(member_list_value(m, name), value);
}

static bool
is_said(struct slice value)
{
    return value.len > 0 && !slice_is(value, "-");
}

/* Returns "ADDRESS why it refuses this node", or nothing if the address is none of these. */
static struct slice
refusal_of(struct slice head, struct slice addresses)
{
    struct slice refusal = stat_rows_find(head, "refusal");
    struct slice rest = refusal;
    struct slice address = slice_take(&rest, ' ');

    while (addresses.len > 0) {
        if (slice_eq(stat_lists_next(&addresses), address)) {
            return refusal;
        }
    }
    return SLICE("");
}

/* -- settings ---------------------------------------------------------------------------------- */

static void
change_check(struct finding_list *l, struct slice head)
{
    struct slice change = stat_rows_find(head, "settings_change");
    struct slice state = stat_rows_find(head, "settings");
    enum finding_id id = FINDING_settings_held;

    if (slice_is(state, "waiting") || slice_is(state, "few_nodes")) {
        id = FINDING_settings_blocked;
    } else if (slice_is(state, "adopting") || slice_is(state, "moving")) {
        id = FINDING_settings_change;
    }
    if (is_said(change)) {
        finding_list_add(l, id, 0, "%.*s", FINDING_LIST_ARG(change));
    }
}

static void
member_check_settings(struct finding_list *l, const struct listed_member *m)
{
    struct slice asks = member_list_value(m, "asks");
    struct slice unsaved = member_list_value(m, "unsaved");

    l->node = m->name;
    if (is_said(asks)) {
        finding_list_add(l, FINDING_settings_differ, 0, "%.*s", FINDING_LIST_ARG(asks));
    }
    if (is_said(unsaved)) {
        finding_list_add(l, FINDING_cluster_unsaved, 0, "%.*s", FINDING_LIST_ARG(unsaved));
    }
}

void
cluster_rules_apply_settings(struct finding_list *l, struct slice cluster)
{
    struct listed_member m;

    change_check(l, cluster);
    while (member_list_next(&cluster, &m)) {
        member_check_settings(l, &m);
    }
}

/* -- single members ---------------------------------------------------------------------------- */

void
cluster_rules_add_crash(struct finding_list *l, struct slice node, struct slice crashes,
                        struct slice last)
{
    double count = stat_rows_real(crashes);
    char time[DURATION_MAX];

    if (count >= 1) {
        finding_list_add(l, FINDING_crashed, (uint64_t)count, "%s%.*s\t%.0f time%s\t%s",
                         l->is_gateway ? "gateway " : "", FINDING_LIST_ARG(node), count,
                         count > 1 ? "s" : "", duration_of_seconds(stat_rows_real(last), time));
    }
}

static void
member_check_link(struct finding_list *l, const struct listed_member *m, enum sync_fault fault)
{
    if (l->is_gateway && fault == SYNC_FAULT_SILENT) {
        return; /* a gateway pings seldom; a link that stays silent goes down */
    }
    if (fault == SYNC_FAULT_RELAYED) {
        finding_list_add(l, FINDING_link_relayed, 0, "%.*s", FINDING_LIST_ARG(m->name));
    } else if (sync_fault_phrase(fault) != NULL) {
        finding_list_add(l, FINDING_link_fails, 0, "%s\t%.*s", sync_fault_phrase(fault),
                         FINDING_LIST_ARG(m->name));
    }
}

static bool
member_is_away(const struct listed_member *m)
{
    return member_list_is_down(m) && is_said(member_list_value(m, "place")) &&
           !member_list_is_witness(m);
}

static void
member_check_down(struct finding_list *l, const struct listed_member *m, struct slice head)
{
    struct slice refusal = refusal_of(head, member_list_value(m, "cluster"));
    bool refuses = refusal.len > 0;
    enum finding_id id = FINDING_dead;
    char time[DURATION_MAX];

    if (slice_is(m->state, "left")) {
        id = FINDING_stopped;
    } else if (member_says(m, "unreachable", "yes")) {
        id = FINDING_unreachable;
    } else if (stat_rows_says(head, "majority", "no")) {
        id = FINDING_dead_or_cut_off;
    }
    if (id != FINDING_stopped || is_said(member_list_value(m, "place"))) {
        finding_list_add(l, id, refuses, "%.*s\t%s%s%.*s%s", FINDING_LIST_ARG(m->name),
                         duration_of_seconds(stat_rows_real(member_list_value(m, "since")), time),
                         refuses ? ", and " : "", FINDING_LIST_ARG(refusal),
                         refuses ? "; correct that first" : "");
    }
}

static void
member_check_speed(struct finding_list *l, const struct listed_member *m)
{
    bool is_demoted = member_list_is_demoted(m);
    double ms = 1000 * stat_rows_real(member_list_value(m, "round_trip"));
    char detail[48];

    /* A short round trip does not explain a demotion. */
    if (ms > (is_demoted ? 10 : 0)) {
        snprintf(detail, sizeof detail, ", round trip %.*f ms", ms < 10, ms);
    } else {
        snprintf(detail, sizeof detail, "%s", is_demoted ? ", or for its flash device" : "");
    }
    finding_list_add(l, is_demoted ? FINDING_demoted : FINDING_slow, ms > 0 ? (uint64_t)ms : 0,
                     "%.*s\t%s", FINDING_LIST_ARG(m->name), detail);
}

static void
member_check(struct finding_list *l, const struct listed_member *m, struct slice head)
{
    member_check_settings(l, m);
    cluster_rules_add_crash(l, m->name, member_list_value(m, "crashes"),
                            member_list_value(m, "last_crash"));
    if (member_list_is_down(m)) {
        member_check_down(l, m, head);
        return;
    }
    if (slice_is(m->state, "suspect")) {
        finding_list_add(l, FINDING_suspected, 0, "%.0f", stat_rows_number(head, "suspect"));
    }
    if (member_list_is_slow(m)) {
        member_check_speed(l, m);
    }
    finding_list_add_if(l, FINDING_leaving, member_says(m, "place", "leaving"));
    finding_list_add_if(l, FINDING_older_release,
                        member_list_release(member_list_value(m, "magpie_version")) <
                            MEMBER_LIST_FINDINGS);
}

/* -- all members ------------------------------------------------------------------------------- */

static void
names_add(struct names *n, struct slice name)
{
    size_t room = sizeof n->text - sizeof " and 4294967295 more";

    if (n->more > 0 || (n->len > 0 && n->len + 2 + name.len >= room)) {
        snprintf(n->text + n->len, sizeof n->text - n->len, " and %u more", ++n->more);
        return;
    }
    finding_list_append(n->text, room, slice_of(", ", n->len > 0 ? 2 : 0));
    finding_list_append(n->text, room, name);
    n->len = strlen(n->text);
}

static void
survey_add_zone(struct survey *s, const struct listed_member *m)
{
    struct slice zone = member_list_value(m, "zone");
    unsigned i = 0;

    while (i < s->zones && !slice_eq(s->zone[i].name, zone)) {
        i++;
    }
    s->has_rollout |= !member_says(m, "acts", "yes");
    s->lacks_zone |= i == ZONES_MAX || !is_said(zone);
    if (!s->lacks_zone) {
        s->zones += i == s->zones;
        s->zone[i].name = zone;
        s->zone[i].weight += stat_rows_real(member_list_value(m, "weight"));
        s->zones_away += member_is_away(m) && s->zone[i].away++ == 0;
    }
}

/* The replicas of a key are in as many zones as possible. */
static bool
survey_has_lost_keys(const struct survey *s)
{
    double replicas = stat_rows_number(s->head, "replicas");

    return s->away >= replicas &&
           (s->lacks_zone || s->zones_away >= replicas || s->zones_away == s->zones);
}

static void
survey_add(struct survey *s, const struct listed_member *m)
{
    struct slice release = member_list_value(m, "magpie_version");

    if (member_is_away(m)) {
        s->away++;
        names_add(&s->absent, m->name);
    }
    if (!slice_is(m->state, "alive") && member_says(m, "voter", "yes")) {
        names_add(&s->voters, m->name);
    }
    if (!member_list_is_down(m)) {
        s->has_other_release |= s->release.ptr != NULL && !slice_eq(s->release, release);
        s->release = release;
        s->has_syncing |= !member_says(m, "phase", "up");
    }
    if (!member_list_is_witness(m) && (!member_list_is_down(m) || member_is_away(m))) {
        survey_add_zone(s, m);
    }
}

/* With enough zones, each holds at most one copy of a key, however many nodes it has. */
static void
zones_check(struct finding_list *l, const struct survey *s)
{
    struct slice critical = stat_rows_find(s->head, "critical_zone");
    double replicas = stat_rows_number(s->head, "replicas");
    bool is_whole = stat_rows_says(s->head, "dead", "0");
    const char *detail = is_whole ? "" : ", and the missing nodes must return";
    double total = 0;
    unsigned most = 0;

    if (slice_is(critical, "-")) {
        finding_list_add(l, FINDING_critical_zone, 0, "the nodes without a zone\t%s", detail);
    } else if (critical.len > 0) {
        finding_list_add(l, FINDING_critical_zone, 0, "zone %.*s\t%s", FINDING_LIST_ARG(critical),
                         detail);
    }
    for (unsigned i = 0; i < s->zones; i++) {
        total += s->zone[i].weight;
        most = s->zone[i].weight > s->zone[most].weight ? i : most;
    }
    if (is_whole && !s->has_rollout && !s->lacks_zone && s->zones >= replicas && total > 0 &&
        s->zone[most].weight * replicas > ZONE_EXCESS * total) {
        finding_list_add(l, FINDING_zones_uneven, 0, "%.*s\t%.0f %%",
                         FINDING_LIST_ARG(s->zone[most].name), 100 * s->zone[most].weight / total);
    }
}

/* With one replica or one node, the operator has chosen to lose keys. */
static void
sync_check(struct finding_list *l, struct slice head)
{
    struct slice share = stat_rows_find(head, "surviving_hits");
    struct slice worst = stat_rows_find(head, "worst_node");
    double replicas = stat_rows_number(head, "replicas");
    double acting = stat_rows_number(head, "acting");

    if (!slice_is(member_list_sync_status(head), "all")) {
        finding_list_add_if(l, FINDING_unconfirmed, true);
        finding_list_add_if(l, FINDING_out_of_sync, stat_rows_says(head, "dead", "0"));
    } else if (acting < replicas && replicas > 2) { /* the default of 2 also serves one node */
        finding_list_add(l, FINDING_too_few_nodes, 0, "%.0f", replicas);
    } else if (is_said(share) && stat_rows_real(share) < FRAGILE && replicas > 1 && acting > 1) {
        finding_list_add(l, FINDING_few_hits_survive, 0, "%.0f %%\t%.*s",
                         100 * stat_rows_real(share), FINDING_LIST_ARG(worst));
    }
}

enum finding_id
cluster_rules_quorum(struct slice cluster)
{
    bool is_minority = stat_rows_says(cluster, "majority", "no");

    if (!stat_rows_says(cluster, "quorum", "refused")) {
        if (stat_rows_says(cluster, "quorum", "waiting")) {
            return FINDING_quorum_waits;
        }
        return is_minority ? FINDING_no_majority : FINDINGS;
    }
    if (is_minority) {
        return FINDING_quorum_no_majority;
    }
    if (stat_rows_says(cluster, "lacks_seeds", "yes") &&
        stat_rows_says(cluster, "isolated", "no")) {
        return FINDING_too_few_seeds;
    }
    if (2 * stat_rows_number(cluster, "alive") <= stat_rows_number(cluster, "replicas")) {
        return FINDING_quorum_few_nodes;
    }
    if (stat_rows_says(cluster, "isolated", "yes")) {
        return FINDINGS; /* the finding on that has the remedy */
    }
    if (stat_rows_number(cluster, "orphaned") > 0) {
        return stat_rows_says(cluster, "dead", "0") ? FINDING_quorum_resyncs
                                                    : FINDING_quorum_orphaned;
    }
    return stat_rows_says(cluster, "epoch_pending", "yes") ? FINDING_quorum_unconfirmed
                                                           : FINDING_quorum_few_replicas;
}

bool
cluster_rules_awaits_calls(struct slice cluster)
{
    return stat_rows_says(cluster, "isolated", "yes") &&
           !stat_rows_says(cluster, "gateway", "yes") &&
           (stat_rows_says(cluster, "seeds", "none") ||
            (stat_rows_says(cluster, "seeds", "ok") && stat_rows_says(cluster, "members", "1")));
}

static void
missing_seeds_check(struct finding_list *l, struct slice head)
{
    struct slice missing = stat_rows_find(head, "missing_seeds");
    bool are_needed =
        stat_rows_says(head, "lacks_seeds", "yes") || stat_rows_says(head, "seeds", "stale");
    struct slice refusal = refusal_of(head, missing);

    if (missing.len == 0 || !stat_rows_says(head, "isolated", "no")) {
        return;
    }
    if (refusal.len > 0) {
        finding_list_add(l, are_needed ? FINDING_seeds_missing : FINDING_seeds_unused, 1,
                         "%.*s%sand %.*s\t" CORRECT_SETTING, FINDING_LIST_ARG(missing),
                         are_needed ? ", " : "\t", FINDING_LIST_ARG(refusal));
    } else if (are_needed) {
        finding_list_add(l, FINDING_seeds_missing, 0,
                         "%.*s\tstart the nodes at these addresses of the setting join, or repair "
                         "the network",
                         FINDING_LIST_ARG(missing));
    } else {
        finding_list_add(l, FINDING_seeds_unused, 0,
                         "%.*s\twhere none has answered so far\tstart it, and open its cluster "
                         "port for TCP and UDP",
                         FINDING_LIST_ARG(missing));
    }
}

/* A node that is refused waits without limit, so it does not count as one that still joins. */
static void
isolation_check(struct finding_list *l, struct slice head)
{
    struct slice missing = stat_rows_find(head, "missing_seeds");
    struct slice refusal = stat_rows_find(head, "refusal");
    bool is_isolated = stat_rows_says(head, "isolated", "yes");
    bool is_joining = stat_rows_says(head, "phase", "joining") || cluster_rules_awaits_calls(head);
    bool is_alone = stat_rows_number(head, "alive") <= 1;

    if (refusal.len > 0 && is_alone && (is_isolated || is_joining)) {
        finding_list_add(l, FINDING_isolated, 2,
                         "the node cannot join the cluster, because %.*s\t" CORRECT_SETTING,
                         FINDING_LIST_ARG(refusal));
    } else if (is_joining) {
        finding_list_add_if(l, FINDING_joining, true);
    } else if (is_isolated && !is_alone && stat_rows_says(head, "lacks_seeds", "no")) {
        finding_list_add(l, FINDING_isolated, 0,
                         "the nodes have met, but have not formed one cluster yet\twait; if this "
                         "lasts, open the cluster port for UDP as well as TCP");
    } else if (is_isolated) {
        finding_list_add(l, FINDING_isolated, 1,
                         "the cluster has not been found%s%.*s\tstart the nodes that the setting "
                         "join names, and check the name server, cluster_name and the cluster "
                         "port (TCP and UDP); if they are gone for good, put the nodes that exist "
                         "into join",
                         missing.len > 0 ? ": no answer from " : "", FINDING_LIST_ARG(missing));
    }
}

/* Copies are refused only if their versions are too far ahead, which not every step causes. */
static void
clock_check(struct finding_list *l, struct slice cluster)
{
    double skew = stat_rows_number(cluster, "clock_skew");
    struct slice id = stat_rows_find(cluster, "clock_peer");
    struct slice peer = member_list_name(cluster, id, SLICE("another node"));
    bool has_refusals = stat_rows_says(cluster, "clock_refusals", "yes");
    char time[DURATION_MAX];

    skew = skew < 0 ? -skew : skew;
    if (skew > 0) {
        finding_list_add(l, FINDING_clocks_differ, 2 * (uint64_t)skew + has_refusals,
                         "%.*s\t%s\t%s", FINDING_LIST_ARG(peer), duration_of_seconds(skew, time),
                         has_refusals ? ", so some copies are refused; writes at level one succeed "
                                        "without them, and stricter ones fail"
                                      : "; no copy has been refused so far");
    }
}

/* Adds what only a node knows. */
static void
node_check(struct finding_list *l, const struct survey *s)
{
    enum finding_id quorum = cluster_rules_quorum(s->head);

    if (quorum == FINDING_quorum_resyncs || quorum == FINDING_quorum_orphaned) {
        /* Absent nodes are needed, unless those that resync will be a majority of all keys. */
        bool awaits = 2 * s->away >= stat_rows_number(s->head, "replicas") ||
                      (s->away > 0 && !s->has_syncing);

        finding_list_add(l, awaits ? FINDING_quorum_orphaned : FINDING_quorum_resyncs, 0, "%s",
                         s->absent.text);
    } else if (quorum == FINDING_quorum_few_nodes || quorum == FINDING_quorum_few_replicas) {
        finding_list_add(l, quorum, 0, "%s", s->away > 0 ? s->absent.text : "see magpiectl nodes");
    } else if (quorum != FINDINGS) {
        finding_list_add(l, quorum, 0, "%s",
                         s->voters.len > 0 ? s->voters.text : "see magpiectl ring");
    }
    /* A node that is away has other keys until it is back. */
    finding_list_add_if(l, FINDING_keys_differ,
                        s->away == 0 && stat_rows_number(s->head, "keys_behind") > 0);
    isolation_check(l, s->head);
    finding_list_add_if(l, FINDING_resyncing, stat_rows_says(s->head, "copying", "yes"));
    finding_list_add_if(l, FINDING_versions_differ, s->has_other_release);
    finding_list_add_if(l, FINDING_two_replicas,
                        is_said(stat_rows_find(s->head, "settings_advice")));
    missing_seeds_check(l, s->head);
    change_check(l, s->head);
    sync_check(l, s->head);
    zones_check(l, s);
}

static void
gateway_check(struct finding_list *l, struct slice head)
{
    struct slice problem = stat_rows_find(head, "problem");

    if (problem.len > 0) {
        finding_list_add(l, FINDING_gateway_stranded, 0, "%.*s", FINDING_LIST_ARG(problem));
    } else if (!stat_rows_says(head, "ready", "yes")) {
        finding_list_add(l, FINDING_gateway_stranded, 0, "the gateway reaches no node");
    }
}

void
cluster_rules_apply(struct finding_list *l, struct slice cluster)
{
    struct survey s = { .head = member_list_head(cluster) };
    const struct slice self = l->node;
    const bool is_gateway = l->is_gateway;
    struct listed_member m;

    for (struct slice rest = cluster; member_list_next(&rest, &m);) {
        if (member_list_is_superseded(&m)) {
            continue;
        }
        survey_add(&s, &m);
        member_check_link(l, &m, sync_fault_parse(member_list_value(&m, "link")));
        if (member_says(&m, "lacks_writes", "yes")) {
            member_check_link(l, &m, SYNC_FAULT_WRITES);
        }
        l->is_gateway = false;
        member_check(l, &m, s.head);
        l->node = self;
        l->is_gateway = is_gateway;
    }
    finding_list_add_if(l, FINDING_unprotected, stat_rows_says(s.head, "unprotected", "yes"));
    /* After a full stop, the seeds may be the members that have yet to start. */
    finding_list_add_if(l, FINDING_seeds_stale,
                        stat_rows_says(s.head, "seeds", "stale") &&
                            !stat_rows_says(s.head, "phase", "joining") &&
                            !(s.away > 0 && stat_rows_says(s.head, "isolated", "yes")));
    finding_list_add_if(l, FINDING_seeds_unresolved, stat_rows_says(s.head, "seeds", "unresolved"));
    if (is_gateway) {
        gateway_check(l, s.head);
        return;
    }
    node_check(l, &s);
    clock_check(l, cluster);
    while (survey_has_lost_keys(&s) && member_list_next(&cluster, &m)) {
        l->node = m.name;
        finding_list_add_if(l, FINDING_no_live_replica, member_is_away(&m));
    }
    l->node = self;
}
