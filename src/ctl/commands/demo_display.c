#include "ctl/commands/demo_display.h"
#include "ctl/cli/stat_query.h"
#include "ctl/cli/state_text.h"
#include "encoding/member_list.h"

static const struct text_table_column columns[] = {
    { "NODE", "name", .kind = TEXT_TABLE_TEXT },
    { NULL, "number", .kind = TEXT_TABLE_NUMBER },
    { "ADDRESS", "client", TEXT_TABLE_TEXT, .spare = 1 },
    { "PID", "pid", TEXT_TABLE_NUMBER, .spare = 3 },
    { "STATE", "state", .kind = TEXT_TABLE_STATE },
    { "PLACE", "place", .kind = TEXT_TABLE_STATE },
    { "SHARE", "share", .kind = TEXT_TABLE_SHARE },
    { "", NULL, TEXT_TABLE_BAR, .spare = 2 },
    { "KEYS", "curr_items", .kind = TEXT_TABLE_NUMBER },
    { "COPIED", "copied", .kind = TEXT_TABLE_NUMBER },
};

/* Leaves *ret empty if the node does not answer. */
static void
rows_ask(const struct demo *d, const char *place, const char *line, struct buf *ret)
{
    struct text_client l = { 0 };

    if (text_client_open(&l, d->session->way, place, USEC_PER_SEC, NULL) ||
        stat_query_ask(&l, line, ret, NULL)) {
        ret->len = 0;
    }
    text_client_close(&l);
}

/* Returns 0 if the node does not run. */
static uint64_t
number_ask(const struct demo *d, const struct demo_node *n, const char *line, const char *name)
{
    struct buf rows = { 0 };
    uint64_t number;

    if (n->process.pid != 0) {
        rows_ask(d, n->client, line, &rows);
    }
    number = stat_query_number(stat_query_of(&rows), name);
    buf_free(&rows);
    return number;
}

/* Returns the member with this client address; its values are empty if there is none. */
static struct listed_member
member_at(struct slice ring, const char *client)
{
    struct listed_member m;

    while (member_list_next(&ring, &m)) {
        if (slice_is(m.client, client)) {
            return m;
        }
    }
    return (struct listed_member){ .id = SLICE("") };
}

/* -- the table --------------------------------------------------------------------------------- */

/* Returns the number of keys that the node has copied since the mark.
 * cluster: the rows of "stats cluster" for a terminal, else empty. */
static uint64_t
node_add(struct text_table *t, const struct demo *d, const struct demo_node *n, struct slice ring,
         struct slice cluster)
{
    struct listed_member m = member_at(ring, n->client), listed = member_at(cluster, n->client);
    const char *state = listed.id.len > 0 ? member_summary_of(&listed) : "alive";
    struct slice share = member_list_value(&m, "share");
    uint64_t copied = number_ask(d, n, "stats cluster", "copied_records");

    copied -= copied > n->copied ? n->copied : copied;
    text_table_addf(t, "%s", n->name);
    text_table_addf(t, "%d", (int)(n - d->node) + 1);
    text_table_addf(t, "%s", n->client);
    if (n->process.pid != 0) {
        text_table_addf(t, "%d", (int)n->process.pid);
    } else {
        text_table_add(t, SLICE(""));
    }
    text_table_addf(t, "%s", n->process.pid != 0 || member_list_is_down(&listed) ? state : "dead");
    text_table_add(t, member_list_value(&m, "place"));
    text_table_add(t, share);
    text_table_add(t, share);
    text_table_addf(t, "%llu", (unsigned long long)number_ask(d, n, "stats", "curr_items"));
    text_table_addf(t, "%llu", (unsigned long long)copied);
    return copied;
}

struct text_table
demo_display_nodes(const struct demo *d, bool is_json, uint64_t *ret_copied)
{
    static struct text_table_column summed[sizeof columns / sizeof *columns];
    struct text_table t = TABLE(columns);
    struct buf ring = { 0 }, cluster = { 0 };

    *ret_copied = 0;
    if (state_text_is_shown(is_json)) {
        state_text_columns(&t, summed);
        rows_ask(d, d->session->place, "stats cluster", &cluster);
    }
    rows_ask(d, d->session->place, "stats ring", &ring);
    for (const struct demo_node *n = d->node; n < d->node + d->nodes; n++) {
        if (!n->is_removed || member_at(stat_query_of(&ring), n->client).id.len > 0) {
            *ret_copied += node_add(&t, d, n, stat_query_of(&ring), stat_query_of(&cluster));
        }
    }
    buf_free(&ring);
    buf_free(&cluster);
    return t;
}

/* -- moved keys -------------------------------------------------------------------------------- */

static void
primaries_ask(const struct demo *d, uint8_t ret[CLUSTER_PARTITIONS])
{
    struct buf ring = { 0 }, ranges = { 0 };

    memset(ret, DEMO_NO_NODE, CLUSTER_PARTITIONS);
    rows_ask(d, d->session->place, "stats ring", &ring);
    rows_ask(d, d->session->place, "cluster ring", &ranges);
    for (unsigned i = 0; i < d->nodes; i++) {
        struct slice id = member_at(stat_query_of(&ring), d->node[i].client).id, owner;
        struct slice rest = stat_query_of(&ranges);
        uint32_t first, last;

        while (stat_query_range(&rest, &first, &last, &owner)) {
            if (slice_eq(owner, id) && first <= last && last < CLUSTER_PARTITIONS) {
                memset(ret + first, (int)i, last - first + 1);
            }
        }
    }
    buf_free(&ring);
    buf_free(&ranges);
}

void
demo_display_mark(struct demo *d)
{
    primaries_ask(d, d->primary);
    for (struct demo_node *n = d->node; n < d->node + d->nodes; n++) {
        n->copied = number_ask(d, n, "stats cluster", "copied_records");
    }
}

void
demo_display_moves(const struct demo *d)
{
    uint16_t moved[DEMO_NO_NODE + 1][DEMO_NO_NODE + 1] = { { 0 } }; /* partitions: to, from */
    uint8_t primary[CLUSTER_PARTITIONS];

    primaries_ask(d, primary);
    for (unsigned i = 0; i < CLUSTER_PARTITIONS; i++) {
        moved[primary[i]][d->primary[i]]++;
    }
    for (unsigned to = 0; to < d->nodes; to++) {
        for (unsigned from = 0; from < d->nodes; from++) {
            if (to != from && moved[to][from] > 0) {
                printf("%s took %4.1f %% of the keys from %s\n", d->node[to].name,
                       100.0 * moved[to][from] / CLUSTER_PARTITIONS, d->node[from].name);
            }
        }
    }
}
