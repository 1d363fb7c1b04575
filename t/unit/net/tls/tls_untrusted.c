/* What clients of any kind do to a server that they have shaken hands with. */
#include "authority.h"
#include "net/channel.h"

#include <criterion/criterion.h>
#include <criterion/new/assert.h>
#include <errno.h>
#include <openssl/ssl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

static struct tls_context *server;
static struct channel called;
static SSL *stranger;
static int stranger_fd;
static BIO *said; /* the client's output, not yet sent */

static void
server_open(void)
{
    struct authority *a = authority_new("Ours");
    char path[] = "/tmp/magpie-strangers-XXXXXX";
    struct tls_config config = { .serves = true, .cert = path };
    int fd = mkstemp(path);

    cr_assert(ge(int, fd, 0));
    (void)close(fd);
    authority_issue(a, &(struct authority_wish){ "node.example", 1, 0 }, path);
    authority_free(a);
    cr_assert(zero(int, tls_context_new(&config, &server, NULL)));
    (void)unlink(path);
}

/* Connects a client with that TLS version, which is accepted. */
static void
stranger_comes(int version)
{
    SSL_CTX *context = SSL_CTX_new(TLS_client_method());
    int fd[2], up = 0;

    cr_assert(zero(int, socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0, fd)));
    called = channel_of(fd[1]);
    called.tls = tls_new(server, fd[1]);
    stranger_fd = fd[0];
    stranger = SSL_new(context);
    SSL_CTX_free(context);
    SSL_set_max_proto_version(stranger, version);
    SSL_set_fd(stranger, stranger_fd);
    for (int i = 0; i < 10 && up != 1; i++) {
        (void)SSL_connect(stranger);
        up = tls_handshake(called.tls);
    }
    cr_assert(eq(int, up, 1));
    said = BIO_new(BIO_s_mem());
    SSL_set0_wbio(stranger, said);
}

/* Sends the client's pending output at once. Returns the number of bytes. */
static long
stranger_sends(void)
{
    char *bytes = NULL;
    long len = BIO_get_mem_data(said, &bytes);

    cr_assert(eq(long, send(stranger_fd, bytes, (size_t)len, 0), len));
    (void)BIO_reset(said);
    return len;
}

static void
stranger_goes(void)
{
    SSL_free(stranger);
    channel_close(&called);
    (void)close(stranger_fd);
}

static void
server_close(void)
{
    tls_context_free(server);
}

TestSuite(tls_untrusted, .init = server_open, .fini = server_close, .timeout = 120);

/* New keys, which cost both sides some calculation. */
static void
stranger_renews(int count, int kind)
{
    while (count-- > 0) {
        cr_assert(eq(int, SSL_key_update(stranger, kind), 1));
        cr_assert(eq(int, SSL_do_handshake(stranger), 1));
    }
}

Test(tls_untrusted, occasional_key_update_is_allowed)
{
    char got[16];

    stranger_comes(TLS1_3_VERSION);
    for (int i = 0; i < 100; i++) {
        stranger_renews(2, SSL_KEY_UPDATE_REQUESTED);
        cr_assert(eq(int, SSL_write(stranger, "hello", 5), 5));
        (void)stranger_sends();
        cr_assert(eq(long, channel_recv(&called, got, sizeof got), 5));
        cr_assert(eq(int, SSL_read(stranger, got, sizeof got), -1), "it takes the answers");
    }
    stranger_goes();
}

/* True if the server reads nothing more from the client. */
static bool
is_unheard(void)
{
    char byte;
    ssize_t n = channel_recv(&called, &byte, 1);

    return n == 0 || (n < 0 && errno != EAGAIN);
}

Test(tls_untrusted, key_update_flood_is_refused)
{
    static const int kind[] = { SSL_KEY_UPDATE_NOT_REQUESTED, SSL_KEY_UPDATE_REQUESTED };

    for (size_t i = 0; i < 2; i++) {
        stranger_comes(TLS1_3_VERSION);
        stranger_renews(1000, kind[i]);
        (void)stranger_sends();
        cr_expect(is_unheard());
        stranger_goes();
    }
}

/* Replies that the client does not read do not fill the memory. */
Test(tls_untrusted, key_update_replies_do_not_accumulate)
{
    static char much[1 << 16];
    struct iovec iov = { much, sizeof much };
    int turns = 0;

    stranger_comes(TLS1_3_VERSION);
    while (channel_send(&called, &iov, 1) > 0 && channel_flush(&called) == 1) {
    }
    do {
        stranger_renews(10, SSL_KEY_UPDATE_REQUESTED);
        (void)stranger_sends();
    } while (!is_unheard() && ++turns < 100);
    cr_expect(lt(int, turns, 100));
    stranger_goes();
}

/* -- the end ----------------------------------------------------------------------------------- */

/* The socket does not tell of an end that was read together with the last bytes. */
Test(tls_untrusted, close_notify_after_data_is_detected)
{
    char got[16];

    stranger_comes(TLS1_3_VERSION);
    cr_assert(eq(int, SSL_write(stranger, "hello", 5), 5));
    (void)SSL_shutdown(stranger);
    (void)stranger_sends();
    cr_expect(eq(long, channel_recv(&called, got, sizeof got), 5));
    cr_expect(channel_has_more(&called));
    cr_expect(zero(long, channel_recv(&called, got, sizeof got)));
    cr_expect(zero(int, channel_has_more(&called)));
    stranger_goes();
}

/* Otherwise the event loop would spin on bytes that no read returns. */
Test(tls_untrusted, bytes_after_close_notify_are_not_pending)
{
    char got[16];

    stranger_comes(TLS1_3_VERSION);
    (void)SSL_shutdown(stranger);
    cr_assert(eq(int, BIO_write(said, "more", 4), 4));
    (void)stranger_sends();
    cr_expect(zero(long, channel_recv(&called, got, sizeof got)));
    cr_expect(zero(int, channel_has_more(&called)));
    stranger_goes();
}

/* A client that half-closes without close_notify still gets its replies, as without TLS. */
Test(tls_untrusted, half_closed_peer_gets_its_replies)
{
    char got[16];

    stranger_comes(TLS1_3_VERSION);
    (void)shutdown(stranger_fd, SHUT_WR);
    cr_expect(zero(long, channel_recv(&called, got, sizeof got)));
    cr_expect(eq(long, channel_send(&called, &(struct iovec){ "answer", 6 }, 1), 6));
    cr_expect(eq(int, SSL_read(stranger, got, sizeof got), 6));
    stranger_goes();
}

Test(tls_untrusted, garbage_after_data_is_detected)
{
    static const char record[5 + 20] = "\x17\x03\x03\0\x14 nobody's";
    char got[16];

    stranger_comes(TLS1_3_VERSION);
    cr_assert(eq(int, SSL_write(stranger, "hello", 5), 5));
    cr_assert(eq(int, BIO_write(said, record, sizeof record), (int)sizeof record));
    (void)stranger_sends();
    cr_expect(eq(long, channel_recv(&called, got, sizeof got), 5));
    cr_expect(channel_has_more(&called));
    cr_expect(eq(long, channel_recv(&called, got, sizeof got), -1));
    cr_expect(eq(int, errno, EPROTO));
    cr_expect(zero(int, channel_has_more(&called)));
    stranger_goes();
}
