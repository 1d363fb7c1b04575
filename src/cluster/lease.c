#include "cluster/lease.h"
#include "cluster/ring_plan.h"

#include <string.h>

void
lease_init(struct lease *l, uint64_t run)
{
    *l = (struct lease){ .asked = run % VOTE_NUMBER_MAX / 2 };
}

uint64_t
lease_ask(struct lease *l, usec_t now)
{
    l->asked++;
    l->round[l->asked % LEASE_ROUNDS] = (struct lease_round){ .number = l->asked, .at = now };
    return l->asked;
}

bool
lease_granted(struct lease *l, const struct vote_ring *r, int voter, uint64_t number)
{
    struct lease_round *round = &l->round[number % LEASE_ROUNDS];

    if (number == 0 || round->number != number) {
        return false;
    }
    round->granted |= 1u << voter;
    if (number > l->won && ring_plan_is_majority(r, round->granted)) {
        l->won = number;
        l->until = round->at + LEASE_TIME;
    }
    return true;
}

void
lease_close_questions(struct lease *l)
{
    memset(l->round, 0, sizeof l->round);
}
