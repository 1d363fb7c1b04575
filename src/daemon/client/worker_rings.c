#include "daemon/client/worker_rings.h"
#include "net/uring.h"
#include "settings/settings.h"

void
worker_rings_open(struct worker_rings *rings, struct settings *s)
{
    bool works = s->net.io_uring && uring_is_usable();

    for (int64_t i = 0; works && i < s->net.threads; i++) {
        rings->of[i] = uring_new();
        works = rings->of[i] != NULL;
    }
    if (!works) {
        worker_rings_close(rings);
    }
    s->net.io_uring = works;
}

void
worker_rings_close(struct worker_rings *rings)
{
    for (size_t i = 0; i < NODE_WORKERS_MAX; i++) {
        uring_free(rings->of[i]);
        rings->of[i] = NULL;
    }
}
