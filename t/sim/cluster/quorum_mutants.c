/*
 * quorum_mutants.c - omits the rules of level quorum that t/model/leases.c does not cover.
 */
#include "cluster/view_quorum.h"
#include "mutants.h"
#include "run_impl.h"
#include <string.h>

static bool
is_planted(enum mutant p)
{
    return run_current && run_current->mutant == p;
}

bool __real_view_quorum_follow(struct view *v, const struct view *before);
bool __wrap_view_quorum_follow(struct view *v, const struct view *before);

bool
__wrap_view_quorum_follow(struct view *v, const struct view *before)
{
    bool regains = __real_view_quorum_follow(v, before);

    v->quorum.has_leases &= !is_planted(MUTANT_LEASELESS);
    if (is_planted(MUTANT_FORSAKEN)) {
        memset(v->quorum.orphaned, 0, sizeof v->quorum.orphaned);
    }
    return regains;
}
