/*
 * key_census.h - lists each key of a node or cluster once, and notices what could hide keys.
 *
 * All members that serve dump their keys at the same time. The list has every key that was there
 * throughout, provided that no member has failed or restarted, and that neither the ring has
 * changed nor a flush has come. The census keeps a mark of all that, and compares it afterwards.
 * It first waits for a member that is returning with keys that no other member has.
 * Tested in t/system/backup.py and t/cluster/cluster_backup.py.
 */
#pragma once
#include "ctl/cli/copy_progress.h"
#include "ctl/cli/key_sort.h"
#include "ctl/cli/subcommand.h"

#define KEY_CENSUS_NAMES_MAX 200

/* Zero it. */
struct key_census {
    struct keylist list; /* sorted and rewound; its `odd` counts keys that cannot be read */
    unsigned absent;     /* members of the ring that do not serve */
    char absent_names[KEY_CENSUS_NAMES_MAX];
    bool is_partial;   /* they may have keys that no other member has */
    bool is_returning; /* one of them runs, and will serve again */
    struct buf mark;
};

/* Fails unless the list is complete. spare: see keylist_temporary_file(). Polls interrupt_came().
 * The caller calls key_census_fini() in any case. */
MUST_CHECK err_t key_census_take(struct key_census *k, struct subcommand_call *c, const char *spare,
                                 struct copy_progress_line *line, struct err_detail *d);
/* Fails if keys may have been lost or hidden since the census began. */
MUST_CHECK err_t key_census_confirm(const struct key_census *k, struct subcommand_call *c,
                                    struct err_detail *d);
void key_census_fini(struct key_census *k);
