#include "daemon/client/client_batch.h"
#include "daemon/client/client_conn.h"
#include "daemon/client/key_guess.h"
#include "net/stream_batch.h"
#include "node/core/worker.h"
#include "store/store.h"

/* The batch's memory is outside the buffer budget, so it is used only while that has room. */
bool
client_batch_may_rx(void *arg)
{
    const struct client_conn *c = arg;
    const struct worker *w = c->owner->worker;

    return w->buffers.level == BUFFER_AMPLE && w->read_max >= STREAM_BATCH_BYTES &&
           session_wants_more(c->session) && !session_expects_value(c->session) &&
           (client_is_peer(c) || !session_is_busy(c->session));
}

bool
client_batch_may_tx(void *arg)
{
    const struct client_conn *c = arg;
    size_t bytes = session_tx_bytes(c->session);

    return bytes > 0 && bytes <= STREAM_BATCH_BYTES &&
           c->owner->worker->buffers.level == BUFFER_AMPLE && !session_has_work(c->session);
}

bool
client_batch_preview(void *arg, struct slice input)
{
    const struct client_conn *c = arg;
    struct worker *w = c->owner->worker;
    struct slice key = client_is_peer(c) ? (struct slice){ 0 } : key_guess(input);

    if (key.len > 0) {
        store_prefetch_add(w->node->store, &w->prefetch, store_hash(key));
    }
    return key.len > 0;
}

void
client_batch_prefetch(void *arg)
{
    struct worker *w = ((struct client_conn *)arg)->owner->worker;

    store_prefetch_items(w->node->store, &w->prefetch);
}
