/* Tests when a node has found its cluster. */
#include "cluster/isolation.h"

#include <criterion/criterion.h>
#include <stdlib.h>

/* A digit is the IPv4 address of the node with that id, and a letter is an IPv6 address. */
static struct addr
addr_of(char c)
{
    return c > '9' ? (struct addr){ .ip = { 0xfd, (uint8_t)c }, .port = 1 }
                   : (struct addr){ .ip = { ADDR_V4(10, 0, 0, (uint8_t)c) }, .port = 1 };
}

/* Returns the view of node '1', with so many peers in this state. */
static struct view *
view_of(unsigned peers, enum member_search search)
{
    struct view *v = calloc(1, sizeof *v + (peers + 1) * sizeof *v->node);

    cr_assert(v != NULL);
    for (; v->count <= (uint16_t)peers; v->count++) {
        char id = (char)('1' + v->count);

        v->node[v->count].info = (struct member_info){ .id = (node_id)id,
                                                       .addr = addr_of(id),
                                                       .search = (uint8_t)search };
    }
    return v;
}

Test(isolation, serving_node_does_not_count_a_node_that_may_bring_a_saved_ring)
{
    struct isolation s = { .seed = { addr_of('1'), addr_of('2'), addr_of('3') }, .seed_count = 3 };
    struct view *v = view_of(1, SEARCH_MAJORITY);

    v->node[0].serving = true;
    v->node[1].info.phase = PHASE_JOINING;
    cr_expect(isolation_next(&s, v) == SEARCH_MAJORITY);
    v->node[1].info.phase = PHASE_SYNCING;
    cr_expect(isolation_next(&s, v) == SEARCH_DONE);
    free(v);
}

Test(isolation, most_former_members_do_not_wait_for_a_node_with_stale_seeds)
{
    struct isolation s = { .former = { { .id = '1' }, { .id = '2' }, { .id = '3' } },
                           .former_count = 3 };
    struct view *v = view_of(2, SEARCH_MINORITY);

    cr_expect(isolation_next(&s, v) == SEARCH_MAJORITY, "the others may know a later cluster");
    v->node[1].info.search = SEARCH_MAJORITY;
    cr_expect(isolation_next(&s, v) == SEARCH_DONE);
    free(v);
}

Test(isolation, ends_with_a_member_or_with_most_seeds)
{
    static const struct {
        const char *why, *seeds;
        unsigned unresolved, peers;
        enum member_search theirs, next;
        enum cluster_join join;
    } rows[] = {
        { "its own seed", "1", 0, 0, 0, SEARCH_DONE, JOIN_OK },
        { "a name with both families", "1a", 0, 0, 0, SEARCH_DONE, JOIN_OK },
        { "an empty file", "", 0, 0, 0, SEARCH_MINORITY, JOIN_STALE },
        { "half is not enough", "12", 0, 0, 0, SEARCH_MINORITY, JOIN_STALE },
        { "a first start", "123", 0, 1, SEARCH_MAJORITY, SEARCH_DONE, JOIN_OK },
        { "two new pods", "12345", 0, 1, SEARCH_MINORITY, SEARCH_MINORITY, JOIN_STALE },
        { "its seed is isolated", "2", 0, 1, SEARCH_MINORITY, SEARCH_MAJORITY, JOIN_OK },
        { "two and a bad name", "12", 1, 1, SEARCH_MAJORITY, SEARCH_MINORITY, JOIN_UNRESOLVED },
        { "three and a bad name", "123", 1, 2, SEARCH_MAJORITY, SEARCH_DONE, JOIN_UNRESOLVED },
        { "a member has called", "5", 0, 1, SEARCH_DONE, SEARCH_DONE, JOIN_STALE },
        { "a second address", "9", 0, 1, SEARCH_MAJORITY, SEARCH_DONE, JOIN_OK },
        { "which counts once", "2945", 0, 1, SEARCH_MAJORITY, SEARCH_MINORITY, JOIN_STALE },
        { "half have left", "1234", 0, 1, SEARCH_DONE, SEARCH_DONE, JOIN_STALE },
    };

    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        struct isolation s = { .unresolved = rows[i].unresolved };
        struct view *v = view_of(rows[i].peers, rows[i].theirs);
        struct addr second = addr_of('9');

        for (const char *c = rows[i].seeds; *c != '\0'; c++) {
            s.seed[s.seed_count++] = addr_of(*c);
        }
        isolation_note(&s, &second, '2');
        cr_expect(isolation_next(&s, v) == rows[i].next, "%s", rows[i].why);
        cr_expect(isolation_judge_seeds(&s, v) == rows[i].join, "%s", rows[i].why);
        free(v);
    }
}

Test(isolation, seed_is_not_missing_while_it_refuses_and_a_gateway_has_its_address)
{
    struct isolation s = { .seed = { addr_of('1'), addr_of('2'), addr_of('3'), addr_of('4') },
                           .seed_count = 4 };
    struct view *v = view_of(1, SEARCH_MAJORITY);

    v->node[0].info.ring_ops = CLUSTER_FOUNDED;
    isolation_note_refusal(&s, &s.seed[2]);
    cr_expect(isolation_next(&s, v) == SEARCH_MINORITY, "a firewall may refuse");
    isolation_note_gateway(&s, &s.seed[2]);
    cr_expect(isolation_next(&s, v) == SEARCH_DONE);
    isolation_note(&s, &s.seed[2], 0);
    cr_expect(isolation_next(&s, v) == SEARCH_MINORITY, "it is silent now");
    free(v);
}

Test(isolation, only_seeds_that_have_never_answered_are_listed)
{
    struct isolation s = { .seed = { addr_of('2'), addr_of('3'), addr_of('a'), addr_of('4') },
                           .seed_count = 4 };
    struct view *v = view_of(1, SEARCH_DONE);
    char text[64];

    for (size_t i = 0; i < s.seed_count; i++) {
        isolation_note(&s, &s.seed[i], 0);
    }
    cr_expect(isolation_note_members(&s, v));
    v->count = 1;
    isolation_print_missing(&s, v, text, sizeof text);
    cr_expect_str_eq(text, "10.0.0.51:1,10.0.0.52:1");
    isolation_print_missing(&s, v, text, 20);
    cr_expect_str_eq(text, "10.0.0.51:1,...");
    free(v);
}
