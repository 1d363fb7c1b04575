#include "encoding/member_summary.h"
#include "encoding/stat_rows.h"

const char *
member_summary_of(const struct listed_member *m)
{
    /* The first match counts. */
    static const struct {
        const char *row, *value, *text;
    } states[] = {
        { "superseded", "yes", "superseded" },
        { "state", "left", "stopped" },
        { "unreachable", "yes", "unreachable" },
        { "state", "dead", "dead" },
        { "state", "suspect", "not answering" },
        { "place", "leaving", "leaving" },
        { "phase", "draining", "stopping" },
        { "slow", "demoted", "demoted" },
        { "phase", "joining", "joining" },
        { "place", "joining", "joining" },
        { "place", "-", "joining" },
        { "isolated", "yes", "isolated" },
        { "witness", "yes", "voting" },
        { "acts", "no", "catching up" },
        { "slow", "yes", "slow" },
    };

    for (size_t i = 0; i < sizeof states / sizeof *states; i++) {
        if (slice_is(member_list_value(m, states[i].row), states[i].value)) {
            return states[i].text;
        }
    }
    return "serving";
}

const char *
member_summary_of_server(struct slice cluster, struct slice persist)
{
    struct slice head = member_list_head(cluster);
    struct slice progress = stat_rows_find(persist, "recovery_progress");
    struct listed_member self = member_list_find(cluster, stat_rows_find(head, "self"));
    const char *summary = member_summary_of(&self);

    if (progress.len > 0 && !slice_is(progress, "100")) {
        return "recovering";
    }
    if (stat_rows_says(head, "gateway", "yes") ? !stat_rows_says(head, "ready", "yes")
                                               : stat_rows_says(head, "phase", "joining")) {
        return "joining";
    }
    /* A gateway is no member, and a release before 0.6.0 says this only of itself. */
    return strcmp(summary, "serving") == 0 && stat_rows_says(head, "isolated", "yes") ? "isolated"
                                                                                      : summary;
}

const char *
member_summary_explain(const char *summary, bool is_gateway)
{
    static const char *const words[][2] = {
        { "recovering", "it loads its files, and serves no key until then" },
        { "joining", "it looks for the nodes, or copies its share of the keys for the first time" },
        { "isolated", "it answers clients, but has not found its cluster, or that still forms" },
        { "voting", "it is a witness, which holds no keys" },
        { "catching up", "it is back, and copies the writes that it has missed" },
        { "leaving", "other nodes copy its keys, and it serves until they are done" },
        { "stopping", "it hands its keys over, and then exits" },
        { "slow", "it answers late, but still serves" },
        { "demoted", "it is so slow that other nodes serve its keys" },
        { "unreachable", "most nodes cannot connect to its cluster port" },
    };

    if (is_gateway && strcmp(summary, "joining") == 0) {
        return "it looks for the nodes, and serves no key until it reaches one";
    }
    for (size_t i = 0; i < sizeof words / sizeof *words; i++) {
        if (strcmp(summary, words[i][0]) == 0) {
            return words[i][1];
        }
    }
    return NULL;
}
