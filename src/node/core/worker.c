#include "node/core/worker.h"

#define BUFFER_SHARE_MIN 16384u       /* bytes per worker, however small read_buf_mem_limit is */
#define BUFFER_MEMORY    (256u << 20) /* bytes for all workers if it is not set */

size_t
worker_buffer_share(const struct worker *w)
{
    const struct settings *s = w->node->settings;
    size_t all = s->net.read_buf_mem_limit > 0 ? s->net.read_buf_mem_limit : BUFFER_MEMORY;
    size_t share = all / (size_t)s->net.threads;

    return share < BUFFER_SHARE_MIN ? BUFFER_SHARE_MIN : share;
}
