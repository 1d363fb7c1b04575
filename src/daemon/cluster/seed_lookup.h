/*
 * seed_lookup.h - looks up one entry of the setting "join"; seeds.h describes the entries.
 *
 * A list, a file and an SRV record may name further entries.  These are returned, not looked up,
 * so that the caller can look them up concurrently.  Any thread.
 * Tested in t/unit/daemon/cluster/seeds.c.
 */
#pragma once
#include "base/buf.h"
#include "base/err.h"
#include "types/cluster.h"

#define SEED_LOOKUP_MAX 256 /* addresses */

/* The caller zeroes it, and frees names with buf_free(). */
struct seed_lookup_result {
    struct addr addr[SEED_LOOKUP_MAX];
    size_t count;
    struct buf names;      /* further entries, each followed by a NUL */
    bool begins_with_name; /* the first of those is listed before all addresses */
};

/* Adds an address, unless it is there already or there is no room. */
void seed_lookup_add(struct seed_lookup_result *r, const struct addr *a);
/* Splits a list into literal addresses and further entries, without blocking.  port is the default.
 * ERR_INVALID: an entry is malformed. */
MUST_CHECK err_t seed_lookup_list(const char *list, uint16_t port, struct seed_lookup_result *ret,
                                  struct err_detail *d);
/* Returns only the error of that. */
MUST_CHECK err_t seed_lookup_check(const char *list, struct err_detail *d);
/* Looks up one of the names of a result; may block.  folder is the base of a relative path, or
 * NULL.  After an error, *ret holds what was usable. */
MUST_CHECK err_t seed_lookup_entry(const char *entry, uint16_t port, const char *folder,
                                   struct seed_lookup_result *ret, struct err_detail *d);
