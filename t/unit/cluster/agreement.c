/*
 * agreement.c - tests which values a cluster adopts, and the rings while it moves its keys.
 */
#include "cluster/agreement.h"
#include "base/hash.h"

#include <criterion/criterion.h>
#include <stdio.h>

#define NODES 4

static const struct cluster_values usual = { { 2, RING_NATIVE, 0, 77, 1u << 20 } };
static struct view_node member[NODES];
static struct ring_entry entry[NODES], placement;
static struct ring_terms terms;
static struct view *v;

static void
setup(void)
{
    placement = (struct ring_entry){ .kind = RING_ENTRY_PLACEMENT, .replicas = 2 };
    terms = (struct ring_terms){ RING_NATIVE, 2, cluster_config_rules_digest(&usual), false };
    for (unsigned i = 0; i < NODES; i++) {
        member[i] = (struct view_node){ .info = { .id = i + 1,
                                                  .nonce = 9,
                                                  .weight = 1,
                                                  .phase = PHASE_UP,
                                                  .version_max = MEMBER_LEVEL,
                                                  .asks = usual } };
        entry[i] =
            (struct ring_entry){ .kind = RING_ENTRY_MEMBER, .node = i + 1, .weight = 1, .run = 9 };
        snprintf(entry[i].host, sizeof entry[i].host, "n%u", i);
    }
}

static void
teardown(void)
{
    view_free(v);
}

TestSuite(agreement, .init = setup, .fini = teardown);

static struct agreement
judge(void)
{
    struct ring_entries *entries = ring_entries_new();

    ring_entry_set_terms(&placement, terms);
    cr_assert(ring_entries_merge(entries, &placement));
    for (unsigned i = 0; i < NODES; i++) {
        cr_assert(ring_entries_merge(entries, &entry[i]));
    }
    view_free(v);
    v = view_new(1, 1, member, NODES, entries);
    ring_entries_free(entries);
    v->config.values = usual;
    return agreement_of(v);
}

static void
ask(unsigned nodes, enum cluster_setting setting, uint32_t value)
{
    for (unsigned i = 0; i < nodes; i++) {
        member[i].info.asks.of[setting] = value;
    }
}

Test(agreement, each_setting_changes_once_all_members_ask)
{
    for (enum cluster_setting s = 0; s < CLUSTER_SETTINGS; s++) {
        enum cluster_setting disputed = (s + 1) % CLUSTER_SETTINGS;

        setup();
        ask(1, disputed, usual.of[disputed] + 1);
        ask(NODES - 1, s, usual.of[s] + 1);
        cr_expect(judge().state == AGREEMENT_STABLE, "setting %u", s);
        ask(NODES, s, usual.of[s] + 1);
        struct agreement a = judge();

        cr_expect(a.state == AGREEMENT_ADOPTING &&
                  cluster_config_diff(&a.target, &usual) == 1u << s);
    }
}

Test(agreement, dead_member_counts_until_another_has_superseded_it)
{
    ask(NODES - 1, CLUSTER_SET_REPLICAS, 3);
    member[NODES - 1].state = MEMBER_DEAD;
    cr_expect(judge().state == AGREEMENT_STABLE);
    entry[NODES - 1].kind = RING_ENTRY_REMOVED;
    cr_expect(judge().state == AGREEMENT_STABLE && judge().cause == NODES - 1);
    member[NODES - 1].is_superseded = true;
    cr_expect(judge().state == AGREEMENT_ADOPTING);
}

Test(agreement, member_without_keys_has_no_say)
{
    ask(NODES - 1, CLUSTER_SET_REPLICAS, 3);
    member[NODES - 1].info.weight = entry[NODES - 1].weight = 0;
    cr_expect(judge().target.of[CLUSTER_SET_REPLICAS] == 3);
    member[NODES - 1].state = MEMBER_DEAD;
    entry[NODES - 1].state = RING_SYNCING;
    terms.next_replicas = 3;
    cr_expect(judge().state == AGREEMENT_MOVING && v->is_reshaping, "its death delays nothing");
}

Test(agreement, move_goes_on_unless_all_take_it_back)
{
    terms.next_replicas = 3;
    ask(1, CLUSTER_SET_REPLICAS, 3);
    cr_expect(judge().state == AGREEMENT_MOVING);
    ask(1, CLUSTER_SET_REPLICAS, 2);
    cr_expect(judge().state == AGREEMENT_ADOPTING && judge().target.of[CLUSTER_SET_REPLICAS] == 2);
}

Test(agreement, older_member_calls_a_move_off)
{
    terms.next_replicas = 3;
    ask(NODES, CLUSTER_SET_REPLICAS, 3);
    member_level_set(&member[2].info, CAN_AGREEMENT - 1);
    struct agreement a = judge();

    cr_expect(a.state == AGREEMENT_OLDER && a.cause == 2 &&
              cluster_config_diff(&a.target, &usual) == 0);
}

Test(agreement, quorum_keys_keep_their_majority)
{
    ask(NODES, CLUSTER_SET_REPLICAS, 2 * NODES);
    cr_expect(judge().state == AGREEMENT_ADOPTING);
    member[0].info.features |= CLUSTER_QUORUM;
    cr_expect(judge().state == AGREEMENT_FEW_NODES);
    ask(NODES, CLUSTER_SET_REPLICAS, 2 * NODES - 1);
    cr_expect(judge().state == AGREEMENT_ADOPTING);
}

Test(agreement, ring_of_an_older_release_gets_rules_once_all_agree)
{
    terms.rules = 0;
    cr_expect(judge().state == AGREEMENT_ADOPTING);
    ask(1, CLUSTER_SET_WRITE_LEVEL, 1);
    cr_expect(judge().state == AGREEMENT_STABLE);
    placement.proposer = UINT64_C(0x1234567890abcdef); /* the id of its first node */
    cr_expect(ring_entry_terms(&placement).rules == 0 &&
              ring_entry_terms(&placement).next_replicas == 2);
}

Test(agreement, rings_never_differ_in_both_nodes_and_terms)
{
    uint16_t owner[CLUSTER_OWNERS_MAX];

    terms.next_replicas = 3;
    ask(NODES, CLUSTER_SET_REPLICAS, 3);
    for (unsigned state = RING_UP; state <= RING_REPLACED_DISPUTED; state++) {
        entry[1].state = (uint8_t)state;
        cr_expect(judge().state == (state == RING_UP ? AGREEMENT_MOVING : AGREEMENT_WAITING));
        cr_expect(ring_owners_at(v->next, 0, owner) == (state == RING_UP ? 3u : 2u));
    }
    entry[1].state = RING_UP;
    terms.is_suspended = true;
    cr_expect(judge().state == AGREEMENT_ADOPTING && v->next == v->ring);
}

Test(agreement, new_placement_copies_each_key_to_just_its_new_owners)
{
    unsigned lacking = 0;

    placement.placement = RING_KETAMA_WEIGHTED;
    (void)judge();
    for (uint32_t k = 0; k < 1000; k++) {
        struct slice key = slice_of((const char *)&k, sizeof k);
        uint64_t hash = hash_bytes(&k, sizeof k);
        uint16_t holder[VIEW_REPLICAS_MAX];
        unsigned expected = 0, found = 0;

        for (unsigned i = view_replicas(v, key, hash, holder); i-- > 2; lacking++) {
            expected |= 1u << holder[i];
        }
        for (uint16_t i = 0; i < NODES; i++) {
            found |= (unsigned)view_lacks(v, i, key, hash, false) << i;
        }
        cr_assert(found == expected);
    }
    cr_expect(lacking > 900 && lacking < 1100 && view_gains(v), "%u", lacking);
}
