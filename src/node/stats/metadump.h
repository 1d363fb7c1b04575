/*
 * metadump.h - lists keys in short steps: "lru_crawler metadump", "mgdump" and "stats cachedump".
 *
 * A dump is a place in the hash table and goes on when its reader has taken what there was, so it
 * holds no memory and nobody up.  Every key that is there from start to end is named at least once,
 * and just once if the table does not grow meanwhile.  There may be any number at the same time.
 * All calls: the worker's thread.
 */
#pragma once
#include "base/err.h"
#include "node/core/exec_ctx.h"
#include "node/core/worker.h"
#include <stdbool.h>
#include <stdint.h>

enum metadump_kind {
    METADUMP_META, /* "key=... exp=... la=... cas=... fetch=... cls=... size=... flags=... " */
    METADUMP_MG,   /* "mg KEY", as a client can send it back */
    METADUMP_CLASS, /* "ITEM KEY [N b; T s]": a sample of one class, see metadump_class() */
};

struct metadump;

/* classes: items of which class to show, bit i for class i.  NULL without memory.  Gives. */
struct metadump *metadump_new(enum metadump_kind kind, uint64_t classes);
/*
 * Answers "stats cachedump" with at most limit items (0: no limit) and 2 MiB.  *r holds the first
 * lines; x->client->dump is set if more follow.  A datagram gets all lines at once.
 */
void metadump_class(struct exec_ctx *x, uint8_t class_id, uint32_t limit, struct reply *r);
/* Returns the command that the dump answers. */
enum op metadump_op(const struct metadump *d);
/* NULL is fine. */
void metadump_free(struct metadump *d);
/*
 * Puts some lines, or none, into w->blob in place of what was there, and the end of the list behind
 * the last of them: then *ret_done.  False: no memory.
 */
MUST_CHECK bool metadump_step(struct metadump *d, struct worker *w, bool *ret_done);
