/*
 * refused_tenants.h - remembers for a minute which tenants were refused, and for which prefixes.
 *
 * One thread at a time.  Tested in t/unit/node/stats/refused_tenants.c.
 */
#pragma once
#include "base/clock.h"
#include "encoding/key_prefix.h"
#include "findings/finding_list.h"

#define REFUSED_TENANTS_MAX      8U /* a further one replaces that with the fewest refusals */
#define REFUSED_TENANTS_PREFIXES 3U /* of one tenant */

struct refused_prefix {
    usec_t until;
    uint8_t len; /* 0: the keys have no prefix, or -X hides them */
    char bytes[KEY_PREFIX_MAX];
};

/* Starts zeroed. */
struct refused_tenants {
    struct refused_tenant {
        usec_t until;
        usec_t more_until; /* it has prefixes that found no room */
        uint64_t count;
        char name[65];
        struct refused_prefix prefix[REFUSED_TENANTS_PREFIXES];
    } row[REFUSED_TENANTS_MAX];
    usec_t more_until; /* a tenant has lost its row */
};

/* Notes refusals, of which one was for this key.  The key may be empty. */
void refused_tenants_note(struct refused_tenants *t, struct slice name, struct slice key,
                          unsigned count, usec_t now);
/* Adds a finding for each tenant that was refused more often than a typo explains. */
void refused_tenants_report(const struct refused_tenants *t, struct finding_list *l, usec_t now);
