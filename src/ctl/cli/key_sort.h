/*
 * key_sort.h - sorts any number of keys and drops the repeated ones, by an external merge sort.
 *
 * Runs of 2 MiB are sorted in memory and wait in a temporary file (keylist.h). The merge needs
 * 2 KiB for each run, which is a thousandth of the keys' bytes.
 * Tested in t/unit/ctl/cli/key_sort.c.
 */
#pragma once
#include "ctl/cli/keylist.h"

struct key_sort;

/* spare: see keylist_temporary_file(). The caller frees the result with key_sort_free(). */
MUST_CHECK err_t key_sort_new(const char *spare, struct key_sort **ret, struct err_detail *d);
/* NULL is allowed. */
void key_sort_free(struct key_sort *s);

/* Any thread. */
MUST_CHECK err_t key_sort_add(struct key_sort *s, const struct keylist_key *key,
                              struct err_detail *d);
/* Appends each key once to the list, and rewinds that. Of a key that came as KEYLIST_PLAIN and as
 * KEYLIST_UNKNOWN, the latter stays. Call it once, after the last key_sort_add(). */
MUST_CHECK err_t key_sort_finish(struct key_sort *s, struct keylist *to, struct err_detail *d);
