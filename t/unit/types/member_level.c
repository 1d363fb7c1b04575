/* Tests the protocol levels against what the releases announce. */
#include "types/member_level.h"

#include <criterion/criterion.h>

/* The features of a node of each release, from the source of that release. */
static const uint32_t released[] = { 0x0, 0xd6, 0x930dd6, 0x1ff36fd6 };

Test(member_level, release_has_its_level_in_any_state)
{
    const uint64_t state = CLUSTER_KEYS_UNSAVED | CLUSTER_QUORUM | CLUSTER_VOTES | CLUSTER_PARTIAL |
                           CLUSTER_UNREACHABLE | CLUSTER_SLOW | CLUSTER_WITNESSES |
                           UINT64_MAX << CLUSTER_RESTART_SHIFT;

    for (unsigned i = 0; i < MEMBER_LEVEL_BY_BITS; i++) {
        struct member_info m = { .version_max = 1, .features = released[i] };

        cr_expect_eq(member_level(&m), i + 1);
        m.features ^= state;
        cr_expect_eq(member_level(&m), i + 1);
        cr_expect_not(member_can(&m, CAN_FINDINGS));
    }
}

Test(member_level, each_level_sends_the_bits_that_the_releases_test)
{
    const uint32_t others = CLUSTER_NAMED | CLUSTER_VOTES | CLUSTER_WITNESSES;
    struct member_info m = { .features = others };

    for (uint8_t level = UINT8_MAX; level > 0; level--) {
        bool is_later = level > MEMBER_LEVEL_BY_BITS;

        member_level_set(&m, level);
        cr_expect_eq(member_level(&m), level);
        cr_expect_eq(m.features, released[(is_later ? MEMBER_LEVEL_BY_BITS : level) - 1] | others);
        cr_expect_eq(m.version_min, 1);
        cr_expect_eq(m.version_max, is_later ? level : 1);
        cr_expect_eq(member_can(&m, CAN_FINDINGS), is_later);
    }
}

Test(member_level, unknown_node_has_no_level)
{
    struct member_info m = { .id = 1 };

    cr_expect_eq(member_level(&m), 0);
}
