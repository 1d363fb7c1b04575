/* The registry behind "stats peers". */
#include "node/peer/link_stats.h"
#include <criterion/criterion.h>
#include <criterion/new/assert.h>
#include <string.h>

#define MANY 1000

struct seen {
    unsigned count;
    uint64_t nodes; /* sum of their ids */
    struct link_stats_row last;
};

static void
look(void *arg, const struct link_stats_row *row)
{
    struct seen *s = arg;

    cr_assert(row->open);
    s->count++;
    s->nodes += row->node;
    memcpy(&s->last, row, sizeof s->last);
}

/* What a link tells is what is printed, and a row that is used again knows nothing of before. */
Test(link_stats, row_shows_recorded_values)
{
    struct link_stats *r = link_stats_new();
    struct link_stats_row *row = link_stats_open(r, 42, 3, 100);
    struct seen s = { 0 };

    cr_assert(row != NULL);
    link_stats_set_state(row, PEER_ROW_DIALING, 200);
    link_stats_set_state(row, PEER_ROW_UP, 300);
    link_stats_set_state(row, PEER_ROW_UP, 400);
    link_stats_add(row, PEER_ROW_SENT, 5);
    link_stats_add(row, PEER_ROW_SENT, 6);
    link_stats_set(row, PEER_ROW_QUEUED_BYTES, 77);
    link_stats_each(r, look, &s);
    cr_expect(eq(u32, s.count, 1));
    cr_expect(eq(u64, s.last.node, 42));
    cr_expect(eq(u32, s.last.worker, 3));
    cr_expect(eq(i64, link_stats_get(&s.last, PEER_ROW_STATE), PEER_ROW_UP));
    cr_expect(eq(i64, link_stats_get(&s.last, PEER_ROW_SINCE), 300));
    cr_expect(eq(i64, link_stats_get(&s.last, PEER_ROW_SENT), 11));
    cr_expect(eq(i64, link_stats_get(&s.last, PEER_ROW_QUEUED_BYTES), 77));
    link_stats_close(r, row);
    row = link_stats_open(r, 43, 1, 500);
    s = (struct seen){ 0 };
    link_stats_each(r, look, &s);
    cr_expect(eq(u32, s.count, 1));
    cr_expect(eq(u64, s.last.node, 43));
    cr_expect(zero(i64, link_stats_get(&s.last, PEER_ROW_SENT)));
    cr_expect(eq(i64, link_stats_get(&s.last, PEER_ROW_SINCE), 500));
    link_stats_free(r);
}

/* A row stays where it is while others come and go: its worker writes without a lock. */
Test(link_stats, rows_are_stable_and_reused)
{
    static struct link_stats_row *row[MANY];
    struct link_stats *r = link_stats_new();
    struct link_stats_row *first = link_stats_open(r, MANY + 1, 0, 0);
    struct seen s = { 0 };

    for (unsigned i = 0; i < MANY; i++) {
        row[i] = link_stats_open(r, i + 1, i, 0);
        cr_assert(row[i] != NULL);
    }
    link_stats_each(r, look, &s);
    cr_expect(eq(u32, s.count, MANY + 1));
    cr_expect(eq(u64, s.nodes, (uint64_t)(MANY + 1) * (MANY + 2) / 2));
    for (unsigned i = 0; i < MANY; i += 2) {
        link_stats_close(r, row[i]);
    }
    s = (struct seen){ 0 };
    link_stats_each(r, look, &s);
    cr_expect(eq(u32, s.count, MANY / 2 + 1));
    cr_expect(eq(u64, first->node, MANY + 1));
    for (unsigned i = 0; i < MANY; i += 2) {
        row[i] = link_stats_open(r, i + 1, i, 0);
        cr_assert(row[i] != NULL && row[i]->open);
    }
    s = (struct seen){ 0 };
    link_stats_each(r, look, &s);
    cr_expect(eq(u32, s.count, MANY + 1), "closed rows are used again");
    link_stats_free(r);
}

/* The driver knows why there is no connection, the link has the row. */
Test(link_stats, error_is_recorded_in_its_row)
{
    struct link_stats *r = link_stats_new();
    struct link_stats_row *a = link_stats_open(r, 1, 0, 0), *b = link_stats_open(r, 1, 1, 0),
                          *c = link_stats_open(r, 2, 1, 0);

    cr_expect(link_stats_fault(r, 1, 1, PEER_FAULT_REFUSED));
    cr_expect(not(link_stats_fault(r, 1, 1, PEER_FAULT_REFUSED)), "it is the same");
    cr_expect(not(link_stats_fault(r, 3, 1, PEER_FAULT_RESET)), "no row has that peer");
    cr_expect(eq(i64, link_stats_get(a, PEER_ROW_FAULT), PEER_FAULT_NONE));
    cr_expect(eq(i64, link_stats_get(b, PEER_ROW_FAULT), PEER_FAULT_REFUSED));
    cr_expect(eq(i64, link_stats_get(c, PEER_ROW_FAULT), PEER_FAULT_NONE));
    link_stats_close(r, b);
    cr_expect(not(link_stats_fault(r, 1, 1, PEER_FAULT_RESET)));
    cr_expect(eq(i64, link_stats_get(b, PEER_ROW_FAULT), PEER_FAULT_REFUSED), "it is closed");
    link_stats_free(r);
}

/* Without memory for a row the link works all the same, unseen. */
Test(link_stats, null_row_is_allowed)
{
    struct link_stats *r = link_stats_new();

    link_stats_set(NULL, PEER_ROW_SENT, 1);
    link_stats_add(NULL, PEER_ROW_SENT, 1);
    link_stats_set_state(NULL, PEER_ROW_UP, 1);
    link_stats_close(r, NULL);
    link_stats_free(r);
    link_stats_free(NULL);
}

/* Every state and fault has a word of its own. */
Test(link_stats, every_state_and_error_has_a_name)
{
    for (int i = 0; i < PEER_FAULTS; i++) {
        cr_assert(link_stats_error_text(i) != NULL, "fault %d", i);
    }
    cr_expect(eq(str, (char *)(uintptr_t)link_stats_error_text(PEER_FAULT_NONE), "none"));
    cr_expect(eq(str, (char *)(uintptr_t)link_stats_state_text(PEER_ROW_CLOSED), "closed"));
    cr_expect(eq(str, (char *)(uintptr_t)link_stats_state_text(PEER_ROW_HALF), "half"));
}
