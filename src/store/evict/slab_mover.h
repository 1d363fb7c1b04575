/*
 * slab_mover.h - drains a slab page and reassigns it to another class, at once or in steps.
 *
 * A move belongs to one thread; several may run at a time. Private to store/. Tested in
 * t/unit/store/evict/slab_automove.c and alloc_slow.c.
 */
#pragma once
#include "store/store_impl.h"

/*
 * Chooses a page of class `from` and starts to drain it, for class `to` (0: the pool).  Returns
 * false if the class has no such page.
 */
bool slab_mover_begin(struct store_ctx *c, struct move *m, struct slab_class *from, uint8_t to,
                      enum move_kind kind);
/* Continues to drain the page. Returns the number of chunks visited. */
unsigned slab_mover_walk(struct store_ctx *c, struct move *m, unsigned budget);
/* During that walk: takes a wiped chunk if it lies in the page, else returns false. */
bool slab_mover_collect(struct store_ctx *c, struct item *chunk);

enum slab_mover_result { SLAB_MOVER_GOES_ON, SLAB_MOVER_DONE, SLAB_MOVER_GAVE_UP };

/*
 * Ends a pass over the page.  An empty page goes to its destination.  After rounds_max passes
 * without progress the page returns to its class.
 */
enum slab_mover_result slab_mover_look(struct store_ctx *c, struct move *m, unsigned rounds_max);
/* Does a whole move in one pass.  Returns false if `to` got no page. */
bool slab_mover_now(struct store_ctx *c, struct slab_class *from, struct slab_class *to,
                    enum move_kind kind);
