#include "store/sizing/sizing_note.h"
#include "store/store_sizing.h"

static inline __attribute__((always_inline)) void
event_put(struct store_ctx *c, uint64_t hash, uint32_t bytes, enum sizing_feed_kind kind)
{
    struct store *s = c->store;

    if (sizing_feed_put(s->feed, (struct sizing_feed_event){ hash, bytes, c->sec, kind })) {
        atomic_store_explicit(&s->asked, true, memory_order_release);
    }
}

void
sizing_note_sampled(struct store_ctx *c, uint64_t hash, uint32_t bytes, enum sizing_feed_kind kind)
{
    if (kind == SIZING_FEED_WRITE) {
        sizing_feed_enter(c->store->feed, hash);
    }
    event_put(c, hash, bytes, kind);
}

void
sizing_note_sampled_repeat(struct store_ctx *c, uint64_t hash, uint32_t bytes)
{
    if (!sizing_feed_is_recent(c->store->feed, hash)) {
        event_put(c, hash, bytes, SIZING_FEED_HIT);
    }
}

void
sizing_note_sampled_absent(struct store_ctx *c, uint64_t hash, bool is_read)
{
    if (sizing_feed_has(c->store->feed, hash)) {
        event_put(c, hash, 0, is_read ? SIZING_FEED_MISS : SIZING_FEED_REMOVAL);
    }
}

void
store_note_absent(const struct store_txn *t, bool is_read)
{
    sizing_note_absent(t->ctx, t->hash, is_read);
}
