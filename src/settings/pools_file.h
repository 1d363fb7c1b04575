/*
 * pools_file.h - builds a table of pools from the text of pools_file and from write_levels.
 *
 * Each line has a name and options, as in "thumbs prefix=img_ max=30% users=media"; doc/pools.md
 * lists them. A word that starts with "#" begins a comment. The rules of write_levels form one pool
 * for each level, such as "write_levels.all".
 *
 * Tested in t/unit/settings/pools_file.c and t/fuzz/pools.c.
 */
#pragma once
#include "base/err.h"
#include "types/pools.h"

#define POOLS_FILE_NEAR_MAX (3600 * USEC_PER_SEC)

/* All members may be zero. */
struct pools_file {
    struct slice text;
    const char *write_levels;
    enum write_level write_level; /* of pools without a level */
    const struct pools *previous; /* its names keep their ids */
    bool is_standalone;           /* no pool may travel to other regions */
    bool (*has_user)(void *arg, struct slice name);
    void (*on_error)(void *arg, unsigned line, const char *what); /* line 0: the whole file */
    void *arg;
    /* Results. */
    unsigned errors;
    struct err_detail first; /* "line N: ..." */
};

/* Returns the table of all that is valid, and counts the rest in f->errors. Returns NULL if out of
 * memory. The caller frees the result with pools_free(). */
struct pools *pools_file_parse(struct pools_file *f);
/* Checks the text, and returns the form in which a cluster compares and sends it: sorted, without
 * comments, and interned (base/intern.h). *ret is NULL if it has no pool. */
MUST_CHECK err_t pools_file_normalize(struct pools_file *f, const char **ret, struct err_detail *d);
