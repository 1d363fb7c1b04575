/*
 * client_conns.c - tests the replies to another node that wait for the worker's links.
 */
#include "daemon/client/client_conns.h"
#include "drive.h"
#include "proto/peer.h"
#include <criterion/criterion.h>
#include <criterion/new/assert.h>
#include <sys/socket.h>
#include <unistd.h>

bool __wrap_session_tx_precedes_links(const struct session *s);

/* A link has unsent output at all times. */
bool
__wrap_session_tx_precedes_links(const struct session *s)
{
    return session_tx_bytes(s) > 0;
}

static void
stop_after_one_iteration(void *arg)
{
    loop_stop(arg);
}

/* A draining stream reads without an event, as one with buffered TLS records does. */
Test(client_conns, held_reply_is_sent_in_the_next_iteration_although_input_is_paused)
{
    static const struct conn_addr place = { .kind = CONN_UNIX };
    struct loop loop = { .turn_end = stop_after_one_iteration, .arg = &loop };
    struct client_conns all;
    struct channel channel;
    struct client_conn *c;
    struct drive_node n;
    char frame[PEER_HEADER];
    int end[2];

    drive_node_init(&n, (const char *const[]){ NULL });
    cr_assert(eq(int, loop_init(&loop), ERR_OK));
    client_conns_init(&all, n.worker, &loop, NULL, NULL);
    cr_assert(eq(int, socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0, end), 0));
    channel = channel_of(end[1]);
    c = client_new(n.node, &channel, SESSION_PEER, &place, &place, loop.now);
    cr_assert(c != NULL);
    client_conns_add(&all, c);

    peer_write_header(&(struct peer_frame){ .type = PEER_PING }, frame);
    cr_assert(eq(long, write(end[0], frame, sizeof frame), PEER_HEADER));
    client_conns_drain(&all, true);
    cr_expect(eq(long, read(end[0], frame, sizeof frame), -1), "the pong is held");

    n.worker->owes_max = PEER_HEADER; /* the pong pauses the input */
    loop_wake(&loop);
    loop_run(&loop);
    cr_expect(eq(long, read(end[0], frame, sizeof frame), PEER_HEADER), "the pong is sent");

    client_conns_fini(&all);
    (void)close(end[0]);
    loop_fini(&loop);
    drive_node_fini(&n);
}
