/* Tests which states a gateway follows, and which nodes it asks. The nodes are made up. */
#include "gateway/gateway.h"
#include "gateway/gateway_state.h"
#include "gateway_states.h"
#include <criterion/criterion.h>

#define SEC  USEC_PER_SEC
#define MSEC USEC_PER_MSEC
#define ALL  7u /* a bit for each of three nodes */

static struct settings settings;
static struct metrics metrics;
static struct gateway_inbox inbox;
static struct gateway *g;
static struct gateway_out out;
static struct view *view;
static usec_t now = STATES_START;
static unsigned called[STATES_NODES]; /* push/pulls with each node */

static void
obey(void)
{
    if (out.view) {
        view_free(view);
        view = out.view;
    }
    for (size_t i = 0; i < out.call_count; i++) {
        called[out.call[i].port - STATES_PORT]++;
    }
    cr_assert_gt(out.wake_at, now);
}

static void
begin(void)
{
    struct gateway_config config = { &settings, &metrics, &inbox, .self.nonce = 5, .seed = 1 };
    struct addr seed = states_addr(0);

    settings_defaults(&settings);
    g = gateway_new(&config, now);
    gateway_tick(g, now, &out);
    obey();
    gateway_on_seeds(g, &seed, 1, now, &out);
    obey();
}

static void
end(void)
{
    gateway_free(g);
    view_free(view);
    gateway_inbox_fini(&inbox);
}

TestSuite(gateway, .init = begin, .fini = end);

/* Lets time pass. has_pongs: the links answer. */
static void
pass(usec_t time, bool has_pongs)
{
    usec_t until = now + time;

    for (; out.wake_at <= until; obey()) {
        now = out.wake_at;
        inbox.answered_at = has_pongs ? now : inbox.answered_at;
        gateway_tick(g, now, &out);
    }
    now = until;
}

static void
pull(struct states_spec spec)
{
    struct buf state = states_write(spec, now);
    struct addr from = states_addr(spec.from);

    gateway_on_state(g, &from, false, slice_of(state.ptr, state.len), now, &out);
    obey();
    buf_free(&state);
}

static void
push(struct states_spec spec)
{
    struct buf state = states_write(spec, now);

    gateway_inbox_put(&inbox, slice_of(state.ptr, state.len));
    gateway_tick(g, now, &out);
    obey();
    buf_free(&state);
}

/* Returns a bit for each node that is alive in the gateway's view. */
static unsigned
alive(void)
{
    unsigned mask = 0;

    for (unsigned i = 0; i < STATES_NODES; i++) {
        uint16_t at = view_find(view, states_id(i));

        mask |= (unsigned)(at != VIEW_NO_NODE && view->node[at].state < MEMBER_DEAD) << i;
    }
    return mask;
}

Test(gateway, asks_its_seeds_until_one_answers)
{
    cr_assert(view->is_gateway && view->minority && alive() == 0);
    pass(10 * SEC, false);
    cr_assert(out.is_lost);
    cr_assert(called[0] >= 10 && called[0] <= 25, "once or twice a second: %u", called[0]);
    pull((struct states_spec){ .epoch = 1 });
    cr_assert(!out.is_lost && !view->minority && alive() == ALL);
    called[0] = 0;
    pass(60 * SEC, true);
    cr_assert_eq(called[0] + called[1] + called[2], 0);
}

Test(gateway, routes_like_a_node_and_owns_nothing)
{
    struct view *node = states_view((struct states_spec){ .epoch = 1 });

    pull((struct states_spec){ .epoch = 1 });
    cr_assert_eq(view->ring_digest, node->ring_digest);
    for (uint64_t i = 0; i < 1000; i++) {
        uint64_t hash = i * UINT64_C(0x9e3779b97f4a7c15);
        struct slice key = slice_of(&hash, sizeof hash);

        cr_assert_eq(view->node[view_primary(view, key, hash)].info.id,
                     node->node[view_primary(node, key, hash)].info.id);
    }
    view_free(node);
}

Test(gateway, the_same_state_makes_no_new_view)
{
    uint64_t number;

    pull((struct states_spec){ .epoch = 1 });
    number = view->number;
    push((struct states_spec){ .from = 1, .epoch = 1 });
    cr_assert_eq(view->number, number);
    push((struct states_spec){ .from = 1, .epoch = 2, .dead = 4 });
    cr_assert_eq(alive(), 3);
}

Test(gateway, an_older_epoch_yields_to_a_newer_one)
{
    pull((struct states_spec){ .epoch = 2, .dead = 4 });
    push((struct states_spec){ .from = 1, .epoch = 1 });
    pass(500 * MSEC, true);
    cr_assert_eq(alive(), 3);
    push((struct states_spec){ .epoch = 2, .dead = 4 });
    pass(5 * SEC, true);
    cr_assert_eq(alive(), 3);
}

Test(gateway, ignores_a_node_that_has_the_epoch_of_its_failover_but_not_the_ring)
{
    pull((struct states_spec){ .epoch = 2, .dead = 4, .out = 4 });
    push((struct states_spec){ .from = 2, .epoch = 2 });
    cr_assert(!view->node[view_find(view, states_id(2))].serving);
    push((struct states_spec){ .from = 2, .epoch = 2, .out = 4 });
    cr_assert_eq(alive(), ALL);
}

Test(gateway, prefers_a_serving_minority_to_a_node_that_is_starting)
{
    pull((struct states_spec){ .epoch = 1, .dead = 6 });
    push((struct states_spec){ .from = 1, .epoch = 1, .dead = 1, .starts = true });
    cr_assert_eq(alive(), 1);
    push((struct states_spec){ .from = 1, .epoch = 1, .dead = 4 });
    cr_assert_eq(alive(), 3, "it follows the node that has entered");
}

Test(gateway, skips_the_dead_primaries_in_the_reply_of_a_minority)
{
    pull((struct states_spec){ .epoch = 1, .dead = 6 });
    for (unsigned i = 0; i < 3; i++) {
        cr_expect_eq(view->node[view_find(view, states_id(i))].serving, i == 0, "node %u", i);
    }
}

Test(gateway, prefers_a_member_to_an_isolated_node_with_a_later_epoch)
{
    const struct states_spec isolated = { .epoch = 5, .dead = 2, .searches = true };

    pull(isolated);
    cr_assert_eq(alive(), 5);
    push((struct states_spec){ .from = 1, .epoch = 2, .dead = 1 });
    cr_assert_eq(alive(), 6);
    push(isolated);
    cr_assert_eq(alive(), 6);
}

Test(gateway, follows_a_minority_only_if_no_other_node_objects)
{
    const struct states_spec minority = { .from = 2, .epoch = 1, .dead = 3 };

    pull((struct states_spec){ .epoch = 1 });
    called[0] = 0;
    push(minority);
    pass(900 * MSEC, true);
    cr_assert(alive() == ALL && called[0] + called[1] > 0,
              "it asks those that are said to be dead");
    pull((struct states_spec){ .epoch = 2, .dead = 4 });
    pass(5 * SEC, true);
    cr_assert(alive() == 3 && !view->minority);
    push(minority);
    pass(1100 * MSEC, true);
    cr_assert(alive() == 4 && view->minority);
}

/* A node that has lost most others suspects the last of them for long, and skips it meanwhile. */
Test(gateway, node_that_suspects_most_others_is_a_minority)
{
    struct view *v = states_view((struct states_spec){ .dead = 2 });
    struct gateway_state s = { .node = v->node, .count = v->count, .entries = v->entries };

    cr_expect_not(gateway_state_is_minority(&s));
    v->node[2].state = MEMBER_SUSPECT;
    cr_expect(gateway_state_is_minority(&s));
    view_free(v);
}

Test(gateway, its_own_cluster_counts_from_any_node_after_a_restart_of_all)
{
    push((struct states_spec){ .epoch = 1 });
    pull((struct states_spec){ .epoch = 1 });
    pull((struct states_spec){ .from = 2, .epoch = 2, .run = 1, .has_restarted = true });
    cr_expect_eq(out.answer, GATEWAY_ANSWER_RING);
}

Test(gateway, another_cluster_counts_only_from_a_seed)
{
    pull((struct states_spec){ .epoch = 5 });
    pass(5 * SEC, false);
    pull((struct states_spec){ .from = 1, .epoch = 1, .run = 1, .dead = 4 });
    cr_assert_eq(out.answer, GATEWAY_ANSWER_STRANGER);
    push((struct states_spec){ .epoch = 1, .run = 1, .dead = 4 });
    pass(5 * SEC, false);
    cr_assert(alive() == ALL && metric_get(&metrics, M_GOSSIP_STRANGERS) == 2);
    pull((struct states_spec){ .epoch = 1, .run = 1, .dead = 4 });
    cr_assert_eq(alive(), 3);
}

/* Starts another process with the saved members and this setting join. */
static void
restart(const char *join)
{
    struct gateway_config config = { &settings, &metrics, &inbox, .self.nonce = 6, .seed = 2 };
    struct addr seed = states_addr(0);
    struct buf saved = { 0 };

    cr_assert(gateway_write_members(g, &saved));
    gateway_free(g);
    cr_assert_eq(settings_set(&settings, "join", join, NULL), ERR_OK);
    g = gateway_new(&config, now);
    gateway_restore_members(g, slice_of(saved.ptr, saved.len), now);
    buf_free(&saved);
    memset(called, 0, sizeof called);
    gateway_on_seeds(g, &seed, 1, now, &out);
    obey();
}

Test(gateway, next_run_calls_the_members_after_the_seeds_and_admits_no_stranger)
{
    pull((struct states_spec){ .epoch = 1 });
    restart("");
    pass(400 * MSEC, false);
    cr_assert(called[0] > 0 && called[1] + called[2] == 0);
    pass(200 * MSEC, false);
    cr_assert(called[1] == 1 && called[2] == 1);
    pull((struct states_spec){ .from = 1, .epoch = 1, .run = 1 });
    cr_assert(out.answer == GATEWAY_ANSWER_STRANGER && alive() == 0);
    pull((struct states_spec){ .from = 2, .epoch = 1, .run = 1, .has_restarted = true });
    cr_assert_eq(alive(), ALL);
}

Test(gateway, next_run_with_other_seeds_forgets_the_members)
{
    pull((struct states_spec){ .epoch = 1 });
    restart("other.example");
    pass(10 * SEC, false);
    cr_assert_eq(called[1] + called[2], 0);
}

Test(gateway, a_seed_that_is_no_member_is_checked_twice_a_minute)
{
    struct buf state = states_write((struct states_spec){ .epoch = 9, .run = 1, .dead = 4 }, now);
    struct addr seed = states_addr(0);

    pull((struct states_spec){ .epoch = 1 });
    seed.ip[15] ^= 0x80;
    called[0] = 0;
    gateway_on_seeds(g, &seed, 1, now, &out);
    obey();
    cr_assert_eq(called[0], 1);
    gateway_on_state(g, &seed, false, slice_of(state.ptr, state.len), now, &out);
    obey();
    cr_assert_eq(out.answer, GATEWAY_ANSWER_SEED_MOVED);
    pass(70 * SEC, true);
    cr_assert(called[0] == 3 && alive() == ALL, "%u calls", called[0]);
    buf_free(&state);
}

Test(gateway, asks_the_members_when_its_links_are_silent)
{
    pull((struct states_spec){ .epoch = 1 });
    pass(20 * SEC, false);
    cr_assert(out.is_lost && called[1] > 0 && called[2] > 0);
}

/* After a shutdown, any of them may start first. */
Test(gateway, asks_the_stopped_members_only_while_it_is_lost)
{
    pull((struct states_spec){ .epoch = 1 });
    push((struct states_spec){ .epoch = 2, .left = 4, .out = 4 });
    cr_assert_eq(alive(), 3);
    pass(60 * SEC, true);
    cr_assert_eq(called[2], 0);
    pass(20 * SEC, false);
    called[2] = 0;
    pass(10 * SEC, false);
    cr_assert(out.is_lost);
    cr_assert(called[2] >= 10 && called[2] <= 25, "once or twice a second: %u", called[2]);
}

Test(gateway, a_truncated_state_is_refused)
{
    struct buf state = states_write((struct states_spec){ .epoch = 1 }, now);
    struct addr from = states_addr(0);

    gateway_on_state(g, &from, false, slice_of(state.ptr, state.len - 1), now, &out);
    obey();
    cr_assert(alive() == 0 && metric_get(&metrics, M_GOSSIP_BAD) == 1);
    buf_free(&state);
}

Test(gateway, its_request_is_no_state_of_a_member)
{
    uint16_t label = gossip_codec_label(settings.cluster.cluster_name);
    struct buf request = { 0 }, state = states_write((struct states_spec){ .epoch = 1 }, now);

    cr_assert(gateway_write_request(g, &request));
    cr_assert(gateway_state_is_request(slice_of(request.ptr, request.len), label));
    cr_assert_not(gateway_state_is_request(slice_of(request.ptr, request.len), label + 1));
    cr_assert_not(gateway_state_is_request(slice_of(state.ptr, state.len), label));
    buf_free(&request);
    buf_free(&state);
}
