/*
 * worker_turn.c - tests which view ends a worker's wait after a pause of the process.
 */
#include "cluster/view.h"
#include "mesh.h"
#include <criterion/criterion.h>
#include <criterion/new/assert.h>

static struct mesh m;

/* Publishes a copy of the view that takes this pause into account, and lets time pass. */
static void
view_arrives(usec_t paused, usec_t after)
{
    struct node *n = m.node[0].node;
    struct view *before = atomic_load(&n->view), *v = view_copy(before, ++m.view);

    cr_assert(v != NULL);
    v->paused = paused;
    atomic_store(&n->view, v);
    mesh_wait(&m, after);
    view_free(before);
}

Test(worker_turn, view_from_before_a_pause_does_not_end_the_wait)
{
    struct heartbeat *h;

    mesh_init(&m, 2, NULL);
    m.replicas = 2;
    mesh_settle_and_sweep(&m);
    mesh_wait(&m, 100 * USEC_PER_MSEC);
    h = &m.node[0].node->heartbeat;
    atomic_store(&h->limit, 600 * USEC_PER_MSEC);
    view_arrives(0, USEC_PER_SEC);
    cr_expect(worker_is_blocked(m.node[0].worker));
    view_arrives(atomic_load(&h->paused), USEC_PER_MSEC);
    cr_expect(not(worker_is_blocked(m.node[0].worker)));
    mesh_fini(&m);
}
