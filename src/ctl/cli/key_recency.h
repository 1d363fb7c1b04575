/*
 * key_recency.h - lists a server's keys by their last use, the most recent first.
 *
 * memcached's "la" is only a hint: it does not renew that at each read, and renews it when it moves
 * an item. Keys may come in any order if their ages differ by less than a quarter.
 * They wait in one temporary file for each class of ages, so memory use is constant.
 * Tested in t/cluster/takeover.py.
 */
#pragma once
#include "ctl/cli/keylist.h"

struct key_recency {
    uint64_t now;     /* Unix time on the server */
    uint64_t age_max; /* seconds; below 2^32; 0: no limit */
    uint64_t unused;  /* the result: keys that are older, and are left out */
};

/* Fills the open list, and rewinds it. Errors are those of keylist_ask(). */
MUST_CHECK err_t key_recency_list(struct keylist *k, struct text_client *l, struct key_recency *r,
                                  struct err_detail *d);
