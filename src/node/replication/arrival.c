#include "node/replication/arrival.h"

#include <assert.h>

/* clang-format off */
/* Standings at level one, and at all or quorum. The store never declines STORE_KEPT. */
#define WRITTEN { STORE_WRITTEN, STORE_WRITTEN }
#define OWN     { STORE_MOVED, STORE_KEPT }
#define COPY    { STORE_SPARE, STORE_KEPT }

static const struct {
    bool is_bulk; /* no client has just written or read it, so it ages no other item */
    uint8_t standing[COPY_ROLE_COPY_OF_OLDER + 1][2];
} policy[] = {
    /*                           is_bulk  no member  leads  replica  replica of an older release */
    [ARRIVAL_RESYNC]         = { true,  { WRITTEN, OWN,     COPY,    COPY } },
    [ARRIVAL_TAKEOVER]       = { true,  { WRITTEN, OWN,     COPY,    COPY } },
    [ARRIVAL_FETCH]          = { false, { WRITTEN, OWN,     COPY,    COPY } },
    [ARRIVAL_WRITE]          = { false, { WRITTEN, WRITTEN, COPY,    WRITTEN } },
    [ARRIVAL_RELAY]          = { true,  { WRITTEN, WRITTEN, COPY,    WRITTEN } },
    [ARRIVAL_OFFER]          = { true,  { [COPY_ROLE_LEADS] = { STORE_MOVED, STORE_MOVED } } },
    [ARRIVAL_REPEATED_OFFER] = { true,  { [COPY_ROLE_LEADS] = WRITTEN } },
    [ARRIVAL_SPARE_OFFER]    = { true,  { [COPY_ROLE_LEADS] = { STORE_SPARE, STORE_SPARE } } },
};
/* clang-format on */

void
arrival_set_policy(enum arrival how, struct arrival_receiver to, struct store_record *r)
{
    bool is_offer = how >= ARRIVAL_OFFER;
    uint8_t standing =
        r->tombstone ? STORE_WRITTEN : policy[how].standing[to.role][to.keeps_copies];

    assert(!is_offer || to.role == COPY_ROLE_LEADS);
    r->standing = !is_offer && standing == STORE_SPARE && r->frequency == RECORD_HEAT_MAX
                      ? STORE_HOT
                      : standing;
    r->is_bulk = policy[how].is_bulk && !(is_offer && r->tombstone);
    /* After an absence, all that was written meanwhile would seem new and evict the own items. */
    r->is_dated = !is_offer && to.has_steady_ages &&
                  (how == ARRIVAL_TAKEOVER || to.ring_changes || standing == STORE_KEPT);
    r->is_new = r->is_new || (how == ARRIVAL_REPEATED_OFFER && !r->tombstone);
    r->as_of = is_offer ? UINT64_MAX : r->as_of;
}
