/*
 * peers_requests.c - tests the growth of a worker's table of requests.
 */
#include "mesh.h"
#include "node/peer/peers.h"
#include <criterion/criterion.h>
#include <criterion/new/assert.h>

#define BURST 2100u

/* The buffer budget does not count spare requests. The second burst follows a shrink. */
Test(peers_requests, burst_allocates_few_spare_requests)
{
    static struct mesh m;
    static struct request *taken[BURST];
    struct peers *p;

    mesh_init(&m, 2, NULL);
    mesh_settle_and_sweep(&m);
    p = m.node[0].worker->peers;
    for (unsigned burst = 0; burst < 2; burst++) {
        for (unsigned i = 0; i < BURST; i++) {
            taken[i] = peers_request_new(p);
            cr_assert(taken[i] != NULL);
        }
        cr_expect(lt(u32, p->request_count - p->request_used, 64));
        for (unsigned i = 0; i < BURST; i++) {
            cr_assert(eq(ptr, p->request[taken[i]->index], taken[i]));
            peers_request_free(p, taken[i]);
        }
        peers_shrink_requests(p);
        cr_expect(eq(u32, p->request_count, 256));
    }
    mesh_fini(&m);
}
