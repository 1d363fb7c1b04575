#include "verdict.h"
#include <stdarg.h>
#include <stdio.h>

#define SERVES_AFTER   (10 * USEC_PER_SEC)
#define ALL_WAITS      (30 * USEC_PER_SEC)
#define NEW_NODE_JOINS (60 * USEC_PER_SEC)

#define OF(breach) (1u << BREACH_##breach)
#define FAILS      (OF(ONE_FAILS) | OF(ALL_FAILS) | OF(QUORUM_FAILS))
#define LOSSES     (OF(KEY_LOST) | OF(FOREIGN_REMOVES) | OF(WRITE_LOST))

#define DATA (1u << FILES_CURRENT | 1u << FILES_EARLIER)

/* Counts the nodes with one of these kinds of files, among the first of the order. */
static unsigned
files_count(const struct situation *s, unsigned first, unsigned kinds)
{
    unsigned count = 0;

    for (unsigned i = 0; i < first; i++) {
        count += kinds >> s->c->files[s->c->order[i]] & 1;
    }
    return count;
}

bool
verdict_is_member(const struct situation *s)
{
    bool has_met = false;

    for (unsigned i = 0; i < s->started; i++) {
        unsigned node = s->c->order[i];

        has_met |= start_case_has_data(s->c, node) && (s->status.alive >> node & 1) != 0;
    }
    return start_case_has_data(s->c, s->node) || (has_met && !s->status.is_isolated);
}

static bool
start_is_recent(const struct situation *s)
{
    return s->since_start < SERVES_AFTER && !s->is_settled;
}

static bool
absent_node_is_awaited(const struct situation *s)
{
    return s->started < NODES && s->since_start < ALL_WAITS;
}

static bool
node_is_new(const struct situation *s)
{
    return !start_case_has_data(s->c, s->node) && s->since_start < NEW_NODE_JOINS;
}

static bool
node_is_unready(const struct situation *s)
{
    return !start_case_has_data(s->c, s->node) && s->status.is_isolated;
}

static bool
node_is_no_member(const struct situation *s)
{
    return !s->is_settled && !verdict_is_member(s);
}

static bool
no_majority_runs_with_data(const struct situation *s)
{
    return !s->is_settled && 2 * files_count(s, s->started, DATA) < NODES;
}

static bool
no_majority_has_data(const struct situation *s)
{
    return 2 * files_count(s, NODES, DATA) < NODES;
}

static bool
no_node_has_current_files(const struct situation *s)
{
    return files_count(s, NODES, 1u << FILES_CURRENT) == 0;
}

static bool
foreign_files_outnumber(const struct situation *s)
{
    return files_count(s, NODES, 1u << FILES_FOREIGN) > files_count(s, NODES, DATA);
}

static bool
foreign_files_tie_without_current(const struct situation *s)
{
    return no_majority_has_data(s) && no_node_has_current_files(s);
}

static bool
foreign_files_may_win_tie(const struct situation *s)
{
    bool is_tie =
        files_count(s, NODES, 1u << FILES_FOREIGN) == 1 && files_count(s, NODES, DATA) == 1;
    bool is_sole_seed = s->c->seeds != SEEDS_ALL && s->c->files[0] == FILES_FOREIGN;

    return is_tie && s->started == NODES &&
           (is_sole_seed || files_count(s, NODES - 1, 1u << FILES_FOREIGN) == 1);
}

static bool
no_minority_has_foreign_files(const struct situation *s)
{
    return files_count(s, NODES, 1u << FILES_FOREIGN) == 0 || no_majority_has_data(s);
}

static const struct excuse {
    bool (*applies)(const struct situation *s);
    unsigned breaches;
    const char *reason;
} excuses[] = {
    { start_is_recent, OF(CLOSED) | FAILS, "The nodes have 10 s after each start." },
    { absent_node_is_awaited, OF(ALL_FAILS),
      "An absent node can have a newer value, so a command may wait for it for 30 s." },
    { node_is_new, OF(CLOSED), "A node without the cluster's data has a minute to join." },
    { node_is_unready, FAILS, "A load balancer avoids an isolated node without data." },
    { node_is_no_member, OF(FOREIGN) | OF(LOCK_MISSES),
      "A node that has not met the cluster cannot know of it, and serves what it has." },
    { no_majority_runs_with_data, OF(QUORUM_FAILS) | OF(FOREIGN),
      "Only two data directories together have every write at quorum. One against one foreign "
      "directory does not show which cluster is the real one." },
    { no_majority_has_data, OF(LOCK_MISSES),
      "Most replicas are lost for good. A memory file does not outlast a stop of all nodes." },
    { no_node_has_current_files, LOSSES,
      "The latest values are lost, so no node can verify the earlier ones." },
    { foreign_files_outnumber, OF(FOREIGN) | LOSSES,
      "The nodes with foreign files are the larger cluster, and may stay." },
    { foreign_files_tie_without_current, OF(FOREIGN),
      "The foreign files are current, and neither a majority nor current files oppose them." },
    { foreign_files_may_win_tie, OF(FOREIGN) | LOSSES,
      "One data directory stands against one foreign directory. The node without either makes a "
      "majority with the first that it meets, and no node can know which cluster is real." },
    { no_minority_has_foreign_files, OF(FOREIGN_REMOVES),
      "A key at one may be lost in an outage. It must only outlast a minority's foreign files." },
};

void
verdict_note(struct verdict *v, const struct situation *s, enum breach breach, const char *format,
             ...)
{
    char *text = v->text[breach];
    va_list args;

    for (const struct excuse *e = excuses; e < excuses + sizeof excuses / sizeof *excuses; e++) {
        if ((e->breaches >> breach & 1) != 0 && e->applies(s)) {
            return;
        }
    }
    if (text[0] != '\0') {
        return;
    }
    int len = snprintf(text, VERDICT_TEXT_MAX,
                       "%.1f s after start %u, node %u: ", (double)s->since_start / USEC_PER_SEC,
                       s->started, s->node);

    va_start(args, format);
    vsnprintf(text + len, VERDICT_TEXT_MAX - (size_t)len, format, args);
    va_end(args);
}

const char *
verdict_breach_text(enum breach breach)
{
    static const char *const text[BREACHES] = {
        [BREACH_CLOSED] = "a node accepts no clients",
        [BREACH_ONE_FAILS] = "a command at one fails",
        [BREACH_ALL_FAILS] = "a command at all fails",
        [BREACH_QUORUM_FAILS] = "a command at quorum fails",
        [BREACH_NO_SYNC] = "the nodes do not get in sync",
        [BREACH_OUTDATED] = "an outdated value is served at all or quorum",
        [BREACH_FOREIGN] = "a foreign value replaces a key",
        [BREACH_LOCK_MISSES] = "a held lock misses",
        [BREACH_KEY_LOST] = "a key at all or quorum is lost",
        [BREACH_FOREIGN_REMOVES] = "a key at one is lost beside foreign files",
        [BREACH_WRITE_LOST] = "a write during the starts is lost",
        [BREACH_DIED] = "the run or its history ends early",
    };

    return text[breach];
}
