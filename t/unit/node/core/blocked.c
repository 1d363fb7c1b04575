/*
 * blocked.c - tests the queues of blocked and woken clients.
 */
#include "node/core/blocked.h"
#include "node/core/client.h"
#include <criterion/criterion.h>
#include <criterion/new/assert.h>

static struct worker worker;
static struct client client[3] = { { .worker = &worker },
                                   { .worker = &worker },
                                   { .worker = &worker } };

Test(blocked, clients_of_one_reason_wake_in_the_order_in_which_they_blocked)
{
    blocked_begin(&client[2], BLOCKED_WAL);
    blocked_begin(&client[1], BLOCKED_LOGIN);
    blocked_begin(&client[0], BLOCKED_WAL);
    blocked_end_all(&worker, BLOCKED_WAL);
    cr_expect(blocked_take_woken(&worker) == &client[2]);
    cr_expect(blocked_take_woken(&worker) == &client[0]);
    cr_expect(blocked_take_woken(&worker) == NULL);
    cr_expect(client[0].work && client[0].blocked == BLOCKED_NONE);
    cr_expect(client[1].blocked == BLOCKED_LOGIN && !client[1].work);
}

Test(blocked, client_that_is_woken_for_replies_stays_blocked)
{
    blocked_begin(&client[0], BLOCKED_VIEW);
    blocked_wake(&client[0]);
    blocked_wake(&client[0]);
    cr_expect(blocked_take_woken(&worker) == &client[0]);
    cr_expect(blocked_take_woken(&worker) == NULL);
    cr_expect(worker_first_blocked(&worker, BLOCKED_VIEW) == &client[0]);
}

Test(blocked, cancelled_client_leaves_both_queues_at_any_position)
{
    for (unsigned gone = 0; gone < 3; gone++) {
        for (unsigned i = 0; i < 3; i++) {
            blocked_begin(&client[i], BLOCKED_BUFFER);
            blocked_wake(&client[i]);
        }
        blocked_cancel(&client[gone]);
        blocked_begin(&client[gone], BLOCKED_BUFFER);
        blocked_end_all(&worker, BLOCKED_BUFFER);
        cr_expect(blocked_take_woken(&worker) == &client[gone == 0 ? 1 : 0]);
        cr_expect(blocked_take_woken(&worker) == &client[gone == 2 ? 1 : 2]);
        cr_expect(blocked_take_woken(&worker) == &client[gone]);
        cr_expect(blocked_take_woken(&worker) == NULL);
        cr_expect(not(client[gone].work), "an incomplete request is read first");
    }
}
