/*
 * client_conns.c - tests the replies that wait for the worker's links, and remote clients.
 */
#include "daemon/client/client_conns.h"
#include "daemon/client/client_conn.h"
#include "daemon/client/sockaddr_conv.h"
#include "drive.h"
#include "net/listener.h"
#include "proto/peer.h"
#include <arpa/inet.h>
#include <criterion/criterion.h>
#include <criterion/new/assert.h>
#include <sys/socket.h>
#include <unistd.h>

bool __wrap_session_tx_precedes_links(const struct session *s);

static bool links_have_output = true;

bool
__wrap_session_tx_precedes_links(const struct session *s)
{
    return links_have_output && session_tx_bytes(s) > 0;
}

/* Adds a peer that has sent a ping.  *ret_fd is its end. */
static struct client_conn *
pinging_peer(struct client_conns *all, int *ret_fd)
{
    static const struct conn_addr place = { .kind = CONN_UNIX };
    struct channel channel;
    struct client_conn *c;
    char frame[PEER_HEADER];
    int end[2];

    cr_assert(eq(int, socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0, end), 0));
    channel = channel_of(end[1]);
    c = client_new(all->worker->node, &channel, SESSION_PEER, &place, &place, all->loop->now);
    cr_assert(c != NULL);
    client_conns_add(all, c);
    peer_write_header(&(struct peer_frame){ .type = PEER_PING }, frame);
    cr_assert(eq(long, write(end[0], frame, sizeof frame), PEER_HEADER));
    *ret_fd = end[0];
    return c;
}

Test(client_conns, held_replies_follow_the_links_although_input_is_paused_or_a_peer_closes)
{
    struct loop loop = { 0 };
    struct client_conns all;
    struct client_conn *c[3];
    struct drive_node n;
    char frame[PEER_HEADER];
    int fd[3];

    drive_node_init(&n, (const char *const[]){ NULL });
    cr_assert(eq(int, loop_init(&loop), ERR_OK));
    client_conns_init(&all, n.worker, &loop, NULL, NULL);
    for (int i = 0; i < 3; i++) {
        c[i] = pinging_peer(&all, &fd[i]);
    }
    client_conns_drain(&all, true); /* reads without an event */
    client_conns_send_held(&all);
    cr_expect(eq(long, read(fd[0], frame, sizeof frame), -1), "the pong is held");

    n.worker->owes_max = PEER_HEADER; /* the pong pauses the input */
    client_kill(c[1]);
    links_have_output = false;
    client_conns_send_held(&all);
    for (int i = 0; i < 3; i++) {
        cr_expect(eq(long, read(fd[i], frame, sizeof frame), i == 1 ? 0 : PEER_HEADER));
        (void)close(fd[i]);
    }
    cr_expect(all.held == NULL);

    client_conns_fini(&all);
    loop_fini(&loop);
    drive_node_fini(&n);
}

static struct conn_addr
address(const char *ip, struct sockaddr_storage *sa)
{
    *sa = (struct sockaddr_storage){ .ss_family = AF_INET };
    cr_assert(eq(int, inet_pton(AF_INET, ip, &((struct sockaddr_in *)sa)->sin_addr), 1));
    return sockaddr_conv_of(sa);
}

/* The socket only has the address 192.0.2.1; it sends nothing. */
Test(client_conns, client_at_an_own_address_is_not_remote_whatever_the_listener)
{
    static const struct {
        const char *listener, *peer;
        bool is_remote;
    } rows[] = {
        { "0.0.0.0", "192.0.2.1", false },   { "0.0.0.0", "192.0.2.2", true },
        { "192.0.2.1", "192.0.2.1", false }, { "192.0.2.1", "192.0.2.2", true },
        { "0.0.0.0", "127.0.0.2", false },
    };
    struct drive_node n;

    drive_node_init(&n, (const char *const[]){ NULL });
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        struct sockaddr_storage sa;
        struct conn_addr local = address(rows[i].listener, &sa), peer = address(rows[i].peer, &sa);
        struct channel channel = channel_of(socket(AF_INET, SOCK_STREAM, 0));

        (void)address("192.0.2.1", &sa);
        cr_assert(zero(int, setsockopt(channel.fd, IPPROTO_IP, IP_FREEBIND, &(int){ 1 }, 4)));
        cr_assert(zero(int, bind(channel.fd, (struct sockaddr *)&sa, sizeof sa)));
        struct client_conn *c = client_new(n.node, &channel, SESSION_AUTO, &peer, &local, n.now);

        client_limit_input(c, n.node, &(struct listener){ 0 }, n.now);
        cr_expect(eq(int, c->row->is_remote, rows[i].is_remote), "row %zu", i);
        client_free(n.node, c);
    }
    drive_node_fini(&n);
}
