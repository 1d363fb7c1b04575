#include "node/core/worker.h"

#define BUFFER_SHARE_MIN 16384u /* bytes per worker, however small read_buf_mem_limit is */

size_t
worker_buffer_share(const struct worker *w)
{
    const struct settings *s = w->node->settings;
    size_t share = s->net.read_buf_mem_limit / (size_t)s->net.threads;

    if (s->net.read_buf_mem_limit == 0) {
        return settings_buffer_total(s);
    }
    return share < BUFFER_SHARE_MIN ? BUFFER_SHARE_MIN : share;
}
