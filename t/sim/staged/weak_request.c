/*
 * weak_request.c - compiles the product's membership_anti_entropy.c so that rules.c can replace its
 * membership_anti_entropy_request(). The linker's --wrap would miss the calls within that file.
 */
#pragma weak membership_anti_entropy_request
#include "membership/repair/membership_anti_entropy.c" /* NOLINT(bugprone-suspicious-include) */

typeof(membership_anti_entropy_request) rules_real_request
    __attribute__((alias("membership_anti_entropy_request")));
