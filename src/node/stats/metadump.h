/*
 * metadump.h - lists keys in short steps: "lru_crawler metadump", "mgdump" and "stats cachedump".
 *
 * A dump is a hash table cursor that advances as the client reads, so it pins no memory and blocks
 * nothing.  A key present throughout is listed at least once; exactly once if the table does not
 * grow.  Any number of dumps may run at once.
 *
 * All calls: the worker's thread.  Tested in t/system/crawler.py.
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
    METADUMP_STEPS, /* what a function writes, see metadump_steps() */
};

struct metadump;

/* classes: bit i selects slab class i.  Stores tenant, which may be NULL, and lists only its
 * keys.  Returns NULL if out of memory.  The caller owns the result. */
struct metadump *metadump_new(enum metadump_kind kind, uint64_t classes, struct tenant *tenant);
/*
 * Answers "stats cachedump" with at most limit items (0: no limit) and 2 MiB.  *r holds the first
 * lines; x->client->dump is set if more follow.  A datagram gets all lines at once.
 */
void metadump_class(struct exec_ctx *x, uint8_t class_id, uint32_t limit, struct reply *r);
/* Appends to w->blob, which is empty.  *state starts at 0.  Returns false if out of memory. */
typedef bool metadump_step_fn(struct worker *w, const struct tenant *tenant, uint64_t *state,
                              bool *ret_done);
/* Answers another "stats" command in the same way, by calling step() until it is done. */
void metadump_steps(struct exec_ctx *x, metadump_step_fn *step, struct reply *r);
/* Returns the command that the dump answers. */
enum op metadump_op(const struct metadump *d);
/* NULL is allowed. */
void metadump_free(struct metadump *d);
/* Replaces w->blob with the next lines, possibly none.  The last step adds the terminator and
 * sets *ret_done.  Returns false if out of memory. */
MUST_CHECK bool metadump_step(struct metadump *d, struct worker *w, bool *ret_done);
