/*
 * start_plan.c - tests what a starting node does, and what its restored records are worth.
 */
#include "cluster/start_plan.h"

#include <criterion/criterion.h>

#define SEC   USEC_PER_SEC
#define NEVER INT64_MAX

/* Parts of questions. */
#define PLACE    .has_place = true, .has_met = true
#define KEPT     .has_ring = true, .has_entry = true, .entry_is_kept = true
#define ALL_BACK .all_are_back = true, .with_same_ring = true, .all_are_running = true
#define TOLD     PLACE, .stage = START_TOLD
#define ENTERED  PLACE, .stage = START_ENTERED
#define SERVES   ENTERED, .serves = true
#define BEHIND   SERVES, .was_behind = true
#define LATE     .waited = START_HIDES

/* Other nodes: those that served at the end of this node's last run, or of an earlier one. */
#define PRESENCE(p) .presence = (p), .is_live = (p) > START_ABSENT
#define LAST(p)     PRESENCE(p), .was_placed = true, .has_served[START_LAST] = true
#define EARLIER(p)  PRESENCE(p), .has_served[START_EARLIER] = true

/* A zeroed member adds nothing. */
struct situation {
    struct start_question q;
    struct start_member other[2];
};

static struct start_answer
decide(const struct situation *s, bool exceeds_one)
{
    struct start_question q = s->q;

    q.second = q.second != 0 ? q.second : SEC;
    q.replicas = 3;
    q.exceeds_one = exceeds_one;
    start_plan_add(&q, &s->other[0]);
    start_plan_add(&q, &s->other[1]);
    return start_plan_decide(&q);
}

/* -- actions ----------------------------------------------------------------------------------- */

struct action_row {
    const char *why;
    enum start_action action;
    enum start_reason reason;
    struct situation is;
};

static void
actions_check(const struct action_row *row, size_t count)
{
    for (size_t i = 0; i < count; i++) {
        struct start_answer a = decide(&row[i].is, true);

        cr_expect_eq(a.action, row[i].action, "action %d: %s", a.action, row[i].why);
        cr_expect_eq(a.reason, row[i].reason, "reason %d: %s", a.reason, row[i].why);
    }
}

Test(start_plan, node_without_a_place_founds_a_cluster_only_if_no_other_node_can_serve)
{
    static const struct action_row rows[] = {
        { "its seeds may yet answer", START_WAIT, START_SEEKS, { .q = { .seeks = true } } },
        { "no seed has answered in time", START_FOUND, START_ORDINARY, { .q = { 0 } } },
        { "the nodes that run reject it",
          START_WAIT,
          START_LOCKED_OUT,
          { .q = { .is_locked_out = true, .waited = 3600 * SEC } } },
        { "all nodes are new",
          START_FOUND,
          START_ORDINARY,
          { .q = { .has_met = true, .seeks = true } } },
        { "the cluster runs",
          START_RESYNC,
          START_ORDINARY,
          { .q = { .has_met = true, .others_serve = true } } },
        { "a member with files is about to serve",
          START_WAIT,
          START_FOLLOWS,
          { .q = { .has_met = true, .member_has_ring = true } } },
        { "the sender of its old entry may be serving",
          START_WAIT,
          START_SEEKS,
          { .q = { .has_met = true, .has_entry = true, .seeks = true } } },
        { "it has lost the keys of its old entry",
          START_RESYNC,
          START_ORDINARY,
          { .q = { .has_met = true, .has_entry = true } } },
    };

    actions_check(rows, sizeof rows / sizeof *rows);
}

Test(start_plan, memory_file_counts_only_if_a_running_cluster_has_its_run)
{
    static const struct action_row rows[] = {
        { "the ring has its run",
          START_RESYNC,
          START_ORDINARY,
          { .q = { .has_memory = true, .has_met = true, KEPT, .others_serve = true } } },
        { "the cluster has gone on without it",
          START_DISCARD,
          START_NOT_IN_RING,
          { .q = { .has_memory = true, .has_met = true, .others_serve = true } } },
        { "a former member may yet call",
          START_WAIT,
          START_GATHERS,
          { { .has_memory = true, .waited = 3 * SEC - 1 }, { { LAST(START_ABSENT) } } } },
        { "no former member has called",
          START_DISCARD,
          START_NONE_RAN_ON,
          { { .has_memory = true, .waited = 3 * SEC }, { { LAST(START_ABSENT) } } } },
        { "it had no other member",
          START_DISCARD,
          START_NONE_RAN_ON,
          { .q = { .has_memory = true } } },
    };

    actions_check(rows, sizeof rows / sizeof *rows);
}

Test(start_plan, node_with_a_place_waits_three_seconds_for_its_former_members)
{
    static const struct action_row rows[] = {
        { "they may be starting",
          START_WAIT,
          START_GATHERS,
          { .q = { PLACE, .waited = 3 * SEC - 1 } } },
        { "it goes on without them",
          START_TELL,
          START_OUTAGE,
          { .q = { PLACE, .waited = 3 * SEC } } },
        { "a slow gossip profile lengthens the wait",
          START_WAIT,
          START_GATHERS,
          { .q = { PLACE, .waited = 3 * SEC, .second = 2 * SEC } } },
        { "all are back with the same ring",
          START_TELL,
          START_ORDINARY,
          { .q = { PLACE, ALL_BACK } } },
        { "all are back, but with other rings",
          START_WAIT,
          START_GATHERS,
          { .q = { PLACE, .all_are_back = true } } },
        { "the later nodes come first",
          START_WAIT,
          START_GATHERS,
          { .q = { PLACE, ALL_BACK, .was_behind = true } } },
        { "another node has ended its wait", START_TELL, START_ORDINARY, { .q = { PLACE, KEPT } } },
        { "a running node has a later ring",
          START_WAIT,
          START_NEEDS_RING,
          { .q = { PLACE, .others_went_on = true } } },
        { "the cluster has gone on",
          START_RESYNC,
          START_ORDINARY,
          { .q = { PLACE, .others_serve = true, .others_went_on = true } } },
        { "a serving node hides its records",
          START_RESYNC,
          START_ORDINARY,
          { .q = { PLACE, KEPT, .others_serve = true, .others_hide = true } } },
        { "its keys have failed over",
          START_RESYNC,
          START_ORDINARY,
          { .q = { PLACE, .has_ring = true, .has_entry = true, .others_serve = true } } },
    };

    actions_check(rows, sizeof rows / sizeof *rows);
}

Test(start_plan, node_resumes_only_by_its_own_entry_and_hides_doubtful_records_first)
{
    static const struct action_row rows[] = {
        { "all agree", START_RESUME, START_ORDINARY, { .q = { TOLD, KEPT, ALL_BACK } } },
        { "other rings may yet arrive",
          START_WAIT,
          START_GATHERS,
          { .q = { TOLD, KEPT, .waited = 4 * SEC, .in_stage = SEC - 1 } } },
        { "an absent node may have later writes",
          START_MARK,
          START_ORDINARY,
          { { TOLD, KEPT, .waited = 4 * SEC, .in_stage = SEC }, { { LAST(START_ABSENT) } } } },
        { "those records are hidden",
          START_RESUME,
          START_ORDINARY,
          { { TOLD, KEPT, .waited = 4 * SEC, .in_stage = SEC, .is_marked = true },
            { { LAST(START_ABSENT) } } } },
        { "the merged ring has deposed it",
          START_RESYNC,
          START_ORDINARY,
          { .q = { TOLD, .waited = 4 * SEC, .in_stage = SEC } } },
        { "the cluster has gone on",
          START_RESYNC,
          START_ORDINARY,
          { .q = { TOLD, KEPT, .others_serve = true, .others_went_on = true } } },
    };

    actions_check(rows, sizeof rows / sizeof *rows);
}

Test(start_plan, resyncing_node_serves_first_only_if_no_other_node_will)
{
    static const struct action_row rows[] = {
        { "another node serves",
          START_RESYNC,
          START_ORDINARY,
          { .q = { ENTERED, .others_serve = true } } },
        { "another node comes first",
          START_WAIT,
          START_FOLLOWS,
          { .q = { ENTERED, .member_precedes = true } } },
        { "gossip may lag behind the ring",
          START_WAIT,
          START_FOLLOWS,
          { .q = { ENTERED, .names_primary = true, .unchanged = 2 * SEC - 1 } } },
        { "that primary does not serve",
          START_FOUND,
          START_ORDINARY,
          { .q = { ENTERED, .names_primary = true, .unchanged = 2 * SEC } } },
        { "later changes of the ring do not prolong that wait",
          START_FOUND,
          START_ORDINARY,
          { .q = { ENTERED, .names_primary = true, .unserved = 2 * SEC } } },
        { "the node that comes first gets a second more",
          START_WAIT,
          START_FOLLOWS,
          { .q = { ENTERED, .member_precedes = true, .unserved = 3 * SEC - 1 } } },
        { "each further start may bring such a node",
          START_FOUND,
          START_ORDINARY,
          { .q = { ENTERED, .member_precedes = true, .unserved = 3 * SEC } } },
        { "its old values are still visible",
          START_WAIT,
          START_ORDINARY,
          { { ENTERED, .was_behind = true }, { { LAST(START_ABSENT) } } } },
        { "its old values are hidden",
          START_FOUND,
          START_ORDINARY,
          { { ENTERED, .was_behind = true, .is_marked = true }, { { LAST(START_ABSENT) } } } },
    };

    actions_check(rows, sizeof rows / sizeof *rows);
}

Test(start_plan, node_follows_another_cluster_unless_that_is_premature_or_a_remnant)
{
    static const struct action_row rows[] = {
        { "the higher ring wins", START_GIVE_WAY, START_ORDINARY, { .q.rival.is_met = true } },
        { "the other ring has fewer running nodes",
          START_STAY,
          START_ORDINARY,
          { .q.rival = { .is_met = true, .is_remnant = true } } },
        { "members without files have started first",
          START_TELL,
          START_ORDINARY,
          { .q = { PLACE,
                   .rival = { .is_met = true, .is_below_saved = true, .is_premature = true } } } },
        { "a node that stops keeps its files",
          START_WAIT,
          START_ORDINARY,
          { .q = { PLACE, .stops = true,
                   .rival = { .is_met = true, .disputes_files = true, .runs = true } } } },
        { "a forgotten machine must not stop a cluster",
          START_GIVE_WAY,
          START_ORDINARY,
          { .q = { PLACE, .rival = { .is_met = true, .is_below_saved = true } } } },
        { "its own cluster may yet resume",
          START_WAIT,
          START_GATHERS,
          { .q = { PLACE, .rival = { .is_met = true, .disputes_files = true } } } },
        { "its own cluster has not resumed",
          START_GIVE_WAY,
          START_ORDINARY,
          { .q = { PLACE, .waited = START_DISPUTES,
                   .rival = { .is_met = true, .disputes_files = true } } } },
        { "most nodes of the other cluster run",
          START_GIVE_WAY,
          START_ORDINARY,
          { .q.rival = { .is_met = true, .disputes_files = true, .runs = true } } },
    };

    actions_check(rows, sizeof rows / sizeof *rows);
}

/* -- the worth of the records ------------------------------------------------------------------ */

/* A letter for each of one, all and quorum: to verify, hidden, if confirmed, yielding, foreign. */
struct worth_row {
    const char *why, *last, *earlier;
    struct situation is;
};

static void
worths_check(const struct worth_row *row, size_t count, bool exceeds_one)
{
    for (size_t i = 0; i < count; i++) {
        struct start_answer a = decide(&row[i].is, exceeds_one);
        char got[START_TIERS][START_LEVELS + 1] = { "" };

        for (unsigned k = 0; k < START_TIERS * START_LEVELS; k++) {
            got[k / START_LEVELS][k % START_LEVELS] =
                "vHCYF"[a.worth[k / START_LEVELS][k % START_LEVELS]];
        }
        cr_expect_str_eq(got[START_LAST], row[i].last, "%s: %s", got[START_LAST], row[i].why);
        cr_expect_str_eq(got[START_EARLIER], row[i].earlier, "earlier %s: %s", got[START_EARLIER],
                         row[i].why);
    }
}

Test(start_plan, node_that_was_behind_hides_its_records_until_the_later_nodes_have_offered)
{
    static const struct worth_row rows[] = {
        { "a later node is down, however long",
          "vHv",
          "vvv",
          { { BEHIND, .waited = 3600 * SEC }, { { LAST(START_ABSENT) } } } },
        { "it is starting", "vHv", "vvv", { { BEHIND, LATE }, { { LAST(START_STARTING) } } } },
        { "it has yet to offer",
          "vHv",
          "vvv",
          { { BEHIND, LATE }, { { LAST(START_SYNCING), .hides = true } } } },
        { "it has offered", "vvv", "vvv", { { BEHIND, LATE }, { { LAST(START_SYNCING) } } } },
        { "it serves", "vvv", "vvv", { { BEHIND, LATE }, { { LAST(START_SERVING) } } } },
        { "it serves, and hides too",
          "vHv",
          "vvv",
          { { BEHIND, LATE }, { { LAST(START_SERVING), .hides = true } } } },
        { "the two hide for each other",
          "vvv",
          "vvv",
          { { BEHIND, LATE, .unchanged = 10 * SEC }, { { LAST(START_SERVING), .hides = true } } } },
        { "it hides for a node that is down",
          "vHv",
          "vvv",
          { { BEHIND, LATE, .unchanged = 10 * SEC },
            { { LAST(START_SERVING), .hides = true }, { .presence = START_ABSENT } } } },
        { "it is gone with its writes",
          "vCv",
          "vvv",
          { { BEHIND, LATE }, { { LAST(START_GONE) }, { LAST(START_SERVING) } } } },
        { "the absent node had stopped earlier",
          "vvv",
          "vvv",
          { { BEHIND, LATE }, { { .presence = START_ABSENT, .was_placed = true } } } },
        { "the records have had their verdicts",
          "vvv",
          "vvv",
          { { BEHIND, LATE, .is_judged = true }, { { LAST(START_ABSENT) } } } },
    };

    worths_check(rows, sizeof rows / sizeof *rows, true);
}

Test(start_plan, quorum_records_are_doubtful_only_if_most_replicas_are_away)
{
    static const struct worth_row rows[] = {
        { "one of three cannot take a write with it",
          "vHv",
          "vvv",
          { { BEHIND, LATE }, { { LAST(START_ABSENT) }, { LAST(START_SERVING) } } } },
        { "two of three are down",
          "vHH",
          "vvv",
          { { BEHIND, LATE }, { { LAST(START_ABSENT) }, { LAST(START_ABSENT) } } } },
        { "one of them may return",
          "vHH",
          "vvv",
          { { BEHIND, LATE }, { { LAST(START_ABSENT) }, { LAST(START_GONE) } } } },
        { "both are gone",
          "vCC",
          "vvv",
          { { BEHIND, LATE }, { { LAST(START_GONE) }, { LAST(START_GONE) } } } },
    };

    worths_check(rows, sizeof rows / sizeof *rows, true);
}

Test(start_plan, node_that_has_crashed_never_outwaits_most_other_nodes)
{
    static const struct worth_row rows[] = {
        { "both are replaced, and may return",
          "vHv",
          "vvv",
          { { SERVES, LATE, .has_crashed = true },
            { { LAST(START_ABSENT), .is_replaced = true },
              { LAST(START_ABSENT), .is_replaced = true } } } },
        { "one is absent, and was no majority",
          "vvv",
          "vvv",
          { { SERVES, LATE, .has_crashed = true },
            { { LAST(START_ABSENT) }, { LAST(START_SERVING) } } } },
        { "one has lost its files",
          "vHv",
          "vvv",
          { { SERVES, LATE, .has_crashed = true },
            { { LAST(START_ABSENT) }, { LAST(START_GONE) } } } },
        { "both are gone, and may have served on",
          "vCv",
          "vvv",
          { { SERVES, LATE, .has_crashed = true },
            { { LAST(START_GONE) }, { LAST(START_GONE) } } } },
        { "after a common stop, they have not",
          "vvv",
          "vvv",
          { { SERVES, LATE }, { { LAST(START_GONE) }, { LAST(START_GONE) } } } },
        { "one is gone, and was no majority",
          "vvv",
          "vvv",
          { { SERVES, LATE, .has_crashed = true },
            { { LAST(START_GONE) }, { LAST(START_SERVING) } } } },
        { "a serving node has stopped later, and hides its newer records",
          "vHv",
          "vvv",
          { { SERVES, LATE, .has_crashed = true },
            { { LAST(START_ABSENT) },
              { LAST(START_SERVING), .hides = true, .is_behind = true } } } },
    };

    worths_check(rows, sizeof rows / sizeof *rows, true);
}

Test(start_plan, node_that_served_to_its_end_hides_for_a_minority_only_for_30_seconds)
{
    static const struct worth_row rows[] = {
        { "the third node may have crashed later",
          "HHv",
          "vvv",
          { { SERVES, .waited = START_HIDES - 1 },
            { { LAST(START_ABSENT) }, { LAST(START_SERVING) } } } },
        { "it was no majority",
          "vvv",
          "vvv",
          { { SERVES, LATE }, { { LAST(START_ABSENT) }, { LAST(START_SERVING) } } } },
        { "the other two may have served on",
          "vHv",
          "vvv",
          { { SERVES, .waited = 3600 * SEC },
            { { LAST(START_ABSENT) }, { LAST(START_ABSENT) } } } },
        { "both are replaced",
          "vvv",
          "vvv",
          { { SERVES, LATE },
            { { LAST(START_ABSENT), .is_replaced = true },
              { LAST(START_ABSENT), .is_replaced = true } } } },
        { "a node that has run on knows of all removals",
          "vvv",
          "vvv",
          { { SERVES }, { { LAST(START_ABSENT) }, { LAST(START_SERVING), .has_run_on = true } } } },
        { "the third node is back, and has yet to offer",
          "vHv",
          "vvv",
          { { SERVES, LATE }, { { LAST(START_STARTING) }, { LAST(START_SERVING) } } } },
        { "all resume together",
          "vvv",
          "vvv",
          { { TOLD }, { { LAST(START_STARTING) }, { LAST(START_STARTING) } } } },
        { "the notes on removals come with its comparison",
          "vHv",
          "vvv",
          { .q = { SERVES, LATE, .was_hidden = true, .is_comparing = true } } },
    };

    worths_check(rows, sizeof rows / sizeof *rows, true);
}

Test(start_plan, records_that_were_hidden_in_the_last_run_stay_hidden)
{
    static const struct worth_row rows[] = {
        { "that node is still down",
          "vvv",
          "vHv",
          { { SERVES, LATE }, { { EARLIER(START_ABSENT) } } } },
        { "so are most replicas",
          "vvv",
          "vHH",
          { { SERVES, LATE }, { { EARLIER(START_ABSENT) }, { EARLIER(START_ABSENT) } } } },
        { "it is gone", "vvv", "vCv", { { SERVES, LATE }, { { EARLIER(START_GONE) } } } },
        { "it serves", "vvv", "vvv", { { SERVES, LATE }, { { EARLIER(START_SERVING) } } } },
    };

    worths_check(rows, sizeof rows / sizeof *rows, true);
}

Test(start_plan, records_at_level_one_are_hidden_for_at_most_30_seconds_and_never_dropped)
{
    static const struct worth_row rows[] = {
        { "a later node may return",
          "Hvv",
          "vvv",
          { { BEHIND, .waited = START_HIDES - 1 }, { { LAST(START_ABSENT) } } } },
        { "the time is over", "vvv", "vvv", { { BEHIND, LATE }, { { LAST(START_ABSENT) } } } },
        { "it is back, and resyncs", "Hvv", "vvv", { { BEHIND }, { { LAST(START_SYNCING) } } } },
        { "it still compares",
          "Hvv",
          "vvv",
          { { BEHIND }, { { LAST(START_SERVING), .compares = true } } } },
        { "it is gone", "vvv", "vvv", { { BEHIND }, { { LAST(START_GONE) } } } },
        { "they have been visible in this run",
          "vvv",
          "vvv",
          { { BEHIND, .shows_one = true }, { { LAST(START_ABSENT) } } } },
    };

    worths_check(rows, sizeof rows / sizeof *rows, false);
}

Test(start_plan, records_are_hidden_until_a_running_minority_has_offered_its_writes)
{
    static const struct worth_row rows[] = {
        { "it has offered nothing",
          "HHv",
          "HHv",
          { { SERVES, LATE, .others_lead_one = true, .others_lead_all = true },
            { { LAST(START_SERVING) } } } },
        { "it has offered those above level one",
          "Hvv",
          "Hvv",
          { { SERVES, LATE, .others_lead_one = true }, { { LAST(START_SERVING) } } } },
        { "both are in a minority, which may last",
          "vvv",
          "vvv",
          { { SERVES, LATE, .is_draft = true, .others_lead_one = true, .others_lead_all = true },
            { { LAST(START_SERVING) } } } },
        { "it has run on, so this node resyncs from it",
          "vvv",
          "vvv",
          { { ENTERED, .others_lead_one = true, .others_lead_all = true },
            { { LAST(START_SERVING), .has_run_on = true } } } },
    };

    worths_check(rows, sizeof rows / sizeof *rows, true);
}

Test(start_plan, records_from_outside_the_cluster_yield_to_it)
{
    static const struct worth_row rows[] = {
        { "two real clusters merge", "vvv", "vvv", { .q.rival.is_met = true } },
        { "it was alone", "vYv", "vvv", { .q.rival = { .is_met = true, .self_was_alone = true } } },
        { "it has the files of another cluster",
          "vFv",
          "vvv",
          { .q.rival = { .is_met = true, .disputes_files = true, .runs = true } } },
    };

    worths_check(rows, sizeof rows / sizeof *rows, true);
}

Test(start_plan, answer_tells_when_it_changes_and_when_the_hiding_ends)
{
    static const struct {
        const char *why;
        usec_t valid_for, hides_for;
        struct situation is;
    } rows[] = {
        { "it gathers", 2 * SEC, 29 * SEC, { .q = { PLACE, .waited = SEC } } },
        { "a minority is absent",
          20 * SEC,
          20 * SEC,
          { { SERVES, .waited = 10 * SEC }, { { LAST(START_ABSENT) }, { LAST(START_SERVING) } } } },
        { "only level one has a limit",
          20 * SEC,
          NEVER,
          { { BEHIND, .waited = 10 * SEC }, { { LAST(START_ABSENT) } } } },
        { "only that node can end it",
          NEVER,
          NEVER,
          { { BEHIND, LATE }, { { LAST(START_ABSENT) } } } },
    };

    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        struct start_answer a = decide(&rows[i].is, true);

        cr_expect_eq(a.valid_for, rows[i].valid_for, "%s", rows[i].why);
        cr_expect_eq(a.hides_for, rows[i].hides_for, "%s", rows[i].why);
    }
}
