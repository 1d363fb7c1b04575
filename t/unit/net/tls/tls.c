/* Tests handshakes and data between the two ends of a socket pair, and which peers are rejected. */
#include "authority.h"
#include "effort.h"
#include "net/channel.h"

#include <criterion/criterion.h>
#include <criterion/new/assert.h>
#include <errno.h>
#include <openssl/ssl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

/* -- two ends ---------------------------------------------------------------------------------- */

/* Takes the context. */
static struct channel
end_of(int fd, struct tls_context *context)
{
    struct channel c = channel_of(fd);

    c.tls = tls_new(context, fd);
    cr_assert(ne(ptr, c.tls, NULL));
    tls_context_free(context);
    return c;
}

static struct tls_context *
context_of(const struct tls_config *config)
{
    struct tls_context *context = NULL;
    struct err_detail d = { "" };

    cr_assert(eq(int, tls_context_new(config, &context, &d), ERR_OK), "%s", d.text);
    return context;
}

/* c[0] calls, c[1] is called. */
static void
pair_open(struct channel c[2], const struct tls_config *calls, const struct tls_config *called)
{
    int fd[2];

    cr_assert(eq(int, socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0, fd), 0));
    c[0] = end_of(fd[0], context_of(calls));
    c[1] = end_of(fd[1], context_of(called));
}

static void
pair_close(struct channel c[2])
{
    channel_close(&c[0]);
    channel_close(&c[1]);
}

/*
 * Drives both sides until each is done or has failed. Returns 0, or the errno of the first failure.
 * The client learns of a rejection only after its handshake has finished, so it reads too.
 */
static int
pair_shake(struct channel c[2])
{
    int done[2] = { -1, -1 }, failed = 0;
    char byte;

    for (int i = 0; i < 20 && failed == 0; i++) {
        int k = i % 2;

        errno = 0;
        done[k] = done[k] == 1 ? 1 : tls_handshake(c[k].tls);
        failed = done[k] != 1 && errno != EAGAIN ? errno : 0;
    }
    if (failed == 0 && done[0] == 1 && channel_recv(&c[0], &byte, 1) < 0 && errno != EAGAIN) {
        failed = errno;
    }
    return done[0] == 1 && done[1] == 1 ? failed : failed != 0 ? failed : EAGAIN;
}

static void
send_all(struct channel *c, const char *bytes, size_t len)
{
    struct iovec iov = { (void *)(uintptr_t)bytes, len };

    cr_assert(eq(long, channel_send(c, &iov, 1), (long)len));
    cr_assert(eq(int, channel_flush(c), 1));
}

static void
expect_hello(struct channel c[2])
{
    char got[16];

    send_all(&c[0], "hello", 5);
    cr_assert(eq(long, channel_recv(&c[1], got, sizeof got), 5));
    cr_expect(zero(int, memcmp(got, "hello", 5)));
    cr_expect(eq(long, channel_recv(&c[1], got, sizeof got), -1));
    cr_expect(eq(int, errno, EAGAIN));
}

/* -- keys -------------------------------------------------------------------------------------- */

/* The one key that a side knows. */
struct secrets {
    uint64_t first;
    unsigned char byte;
};

static bool
find(void *arg, uint64_t id, const char *tenant, unsigned char key[TLS_KEY])
{
    const struct secrets *s = arg;

    (void)tenant;
    memset(key, s->byte, TLS_KEY);
    return id == s->first;
}

static bool
first(void *arg, uint64_t *ret_id, unsigned char key[TLS_KEY])
{
    const struct secrets *s = arg;

    *ret_id = s->first;
    memset(key, s->byte, TLS_KEY);
    return true;
}

static void
keys_open(struct channel c[2], struct secrets *calls, struct secrets *called)
{
    struct tls_config caller = { .keys = { find, first, calls } };
    struct tls_config answerer = { .serves = true, .keys = { find, first, called } };

    pair_open(c, &caller, &answerer);
}

Test(tls, peer_with_the_key_is_accepted)
{
    struct secrets both = { 7, 'k' };
    struct channel c[2];
    char byte;

    keys_open(c, &both, &both);
    cr_assert(eq(int, pair_shake(c), 0));
    cr_expect(tls_is_up(c[0].tls) && tls_is_up(c[1].tls));
    expect_hello(c);
    channel_close(&c[0]);
    cr_expect(eq(long, channel_recv(&c[1], &byte, 1), 0));
    channel_close(&c[1]);
}

/* A command that was given up must not arrive because the network is whole again just then. */
Test(tls, aborted_connection_sends_nothing_more)
{
    struct secrets both = { 7, 'k' };
    static char much[1 << 16];
    struct iovec iov = { much, sizeof much };
    struct channel c[2];
    size_t before = 0, after = 0;
    ssize_t n;

    keys_open(c, &both, &both);
    cr_assert(zero(int, pair_shake(c)));
    while (channel_send(&c[0], &iov, 1) > 0 && channel_flush(&c[0]) == 1) {
    }
    cr_assert(zero(int, channel_flush(&c[0])), "the socket is full, and there is more");
    while ((n = recv(c[1].fd, much, sizeof much, 0)) > 0) {
        before += (size_t)n;
    }
    tls_abort(c[0].tls);
    channel_close(&c[0]);
    while ((n = recv(c[1].fd, much, sizeof much, 0)) > 0) {
        after += (size_t)n;
    }
    cr_expect(lt(sz, 0, before));
    cr_expect(zero(sz, after));
    pair_close(c);
}

/* A broken socket is always ready, so EAGAIN would make the caller retry forever. */
Test(tls, disconnect_with_unsent_data_is_an_error)
{
    struct secrets both = { 7, 'k' };
    static char much[1 << 16];
    struct iovec iov = { much, sizeof much };
    struct channel c[2];

    keys_open(c, &both, &both);
    cr_assert(zero(int, pair_shake(c)));
    while (channel_send(&c[0], &iov, 1) > 0 && channel_flush(&c[0]) == 1) {
    }
    cr_assert(zero(int, channel_flush(&c[0])), "the socket is full, and there is more");
    channel_close(&c[1]);
    cr_expect(eq(long, channel_send(&c[0], &iov, 1), -1));
    cr_expect(ne(int, errno, EAGAIN));
    channel_close(&c[0]);
}

/* Small records that arrived together are read in one iteration, like small packets. */
Test(tls, records_that_came_together_are_read_together)
{
    struct secrets both = { 7, 'k' };
    struct channel c[2];
    char got[64];

    keys_open(c, &both, &both);
    cr_assert(zero(int, pair_shake(c)));
    for (int i = 0; i < 5; i++) {
        send_all(&c[0], "hello", 5);
    }
    cr_expect(eq(long, channel_recv(&c[1], got, 12), 12), "no more than there is room for");
    cr_expect(channel_has_more(&c[1]));
    cr_expect(eq(long, channel_recv(&c[1], got, sizeof got), 13));
    cr_expect(zero(int, channel_has_more(&c[1])));
    send_all(&c[0], "hello", 5);
    cr_assert(eq(long, send(c[0].fd, "nonsense in between", 19, 0), 19));
    cr_expect(eq(long, channel_recv(&c[1], got, sizeof got), 5), "what was good is heard");
    cr_expect(eq(long, channel_recv(&c[1], got, sizeof got), -1));
    cr_expect(eq(int, errno, EPROTO));
    pair_close(c);
}

Test(tls, peer_without_the_key_is_rejected)
{
    struct secrets ours = { 7, 'k' }, same_id = { 7, 'x' }, other_id = { 8, 'k' };
    struct channel c[2];

    keys_open(c, &same_id, &ours);
    cr_expect(ne(int, pair_shake(c), 0));
    pair_close(c);
    keys_open(c, &other_id, &ours);
    cr_expect(ne(int, pair_shake(c), 0));
    pair_close(c);
}

/* -- certificates ------------------------------------------------------------------------------ */

/* What is in the directory that each test gets. */
static const char *const file_names[] = { "ca", "other-ca", "good",  "caller",
                                          "old", "foreign", "large", "junk" };
enum { CA, OTHER_CA, GOOD, CALLER, OLD, FOREIGN, LARGE, JUNK, FILES };

static char dir[] = "/tmp/magpie-tls-XXXXXX";
static char file[FILES][64];

static void
certs_make(void)
{
    struct authority *a = authority_new("Ours"), *other = authority_new("Theirs");
    FILE *junk;

    cr_assert(ne(ptr, mkdtemp(dir), NULL));
    for (int i = 0; i < FILES; i++) {
        snprintf(file[i], sizeof file[i], "%s/%s", dir, file_names[i]);
    }
    authority_write(a, file[CA]);
    authority_write(other, file[OTHER_CA]);
    authority_issue(a, &(struct authority_wish){ "node.example", 1, 0 }, file[GOOD]);
    authority_issue(a, &(struct authority_wish){ "192.0.2.7", 1, 0 }, file[CALLER]);
    authority_issue(a, &(struct authority_wish){ "node.example", -1, 0 }, file[OLD]);
    authority_issue(other, &(struct authority_wish){ "node.example", 1, 0 }, file[FOREIGN]);
    authority_issue(a, &(struct authority_wish){ "node.example", 1, 2000 }, file[LARGE]);
    junk = fopen(file[JUNK], "w");
    fputs("-----BEGIN CERTIFICATE-----\nAAAA\n", junk);
    fclose(junk);
    authority_free(a);
    authority_free(other);
}

static void
certs_remove(void)
{
    for (int i = 0; i < FILES; i++) {
        (void)unlink(file[i]);
    }
    (void)rmdir(dir);
}

TestSuite(tls_certs, .init = certs_make, .fini = certs_remove, .timeout = 120);

/* Runs a handshake with these certificates and trust settings. */
static const char *
outcome(int shown, const char *name, int caller_shows, enum tls_verify wanted)
{
    static char why[TLS_ERROR_TEXT];
    struct tls_config calls = { .ca = file[CA], .verify = TLS_VERIFY_REQUIRE, .name = name };
    struct tls_config called = { .serves = true, .cert = file[shown], .ca = file[CA],
                                 .verify = wanted };
    struct channel c[2];
    int error;

    calls.cert = caller_shows >= 0 ? file[caller_shows] : NULL;
    pair_open(c, &calls, &called);
    error = pair_shake(c);
    snprintf(why, sizeof why, "fine");
    if (error != 0) {
        char text[2][TLS_ERROR_TEXT];

        snprintf(why, sizeof why, "%s", strstr(tls_error(c[0].tls, text[0]), ": ") != NULL
                                            ? text[0] : tls_error(c[1].tls, text[1]));
    }
    pair_close(c);
    return why;
}

Test(tls_certs, server_certificate_and_name_are_verified)
{
    static const struct {
        int shown;
        const char *name, *says;
    } row[] = {
        { GOOD, "node.example", "fine" },
        { GOOD, NULL, "fine" },
        { CALLER, "192.0.2.7", "fine" },
        { GOOD, "other.example", "hostname mismatch" },
        { GOOD, "192.0.2.7", "IP address mismatch" },
        { OLD, "node.example", "has expired" },
        { FOREIGN, "node.example", "unable to get local issuer certificate" },
        { LARGE, "node.example", "fine" },
    };

    for (size_t i = 0; i < sizeof row / sizeof *row; i++) {
        const char *says = outcome(row[i].shown, row[i].name, -1, TLS_VERIFY_NONE);

        cr_expect(ne(ptr, strstr(says, row[i].says), NULL), "%s for %s: %s",
                  file_names[row[i].shown], row[i].name, says);
    }
}

Test(tls_certs, client_certificate_follows_the_verify_mode)
{
    static const struct {
        int shown; /* -1: nothing */
        enum tls_verify wanted;
        const char *says;
    } row[] = {
        { -1, TLS_VERIFY_SHOWN, "fine" },
        { CALLER, TLS_VERIFY_SHOWN, "fine" },
        { CALLER, TLS_VERIFY_REQUIRE, "fine" },
        { FOREIGN, TLS_VERIFY_NONE, "fine" },
        { -1, TLS_VERIFY_REQUIRE, "peer did not return a certificate" },
        { FOREIGN, TLS_VERIFY_SHOWN, "unable to get local issuer certificate" },
        { FOREIGN, TLS_VERIFY_REQUIRE, "unable to get local issuer certificate" },
        { OLD, TLS_VERIFY_REQUIRE, "has expired" },
    };

    for (size_t i = 0; i < sizeof row / sizeof *row; i++) {
        const char *says = outcome(GOOD, "node.example", row[i].shown, row[i].wanted);

        cr_expect(ne(ptr, strstr(says, row[i].says), NULL), "row %zu: %s", i, says);
    }
}

/* A server without a CA does not fall back to the system's trust store. */
Test(tls_certs, client_certificates_fail_without_a_ca)
{
    struct tls_config calls = { .cert = file[CALLER] };
    struct tls_config called = { .serves = true, .cert = file[GOOD], .verify = TLS_VERIFY_REQUIRE };
    struct channel c[2];

    pair_open(c, &calls, &called);
    cr_expect(ne(int, pair_shake(c), 0));
    pair_close(c);
}

Test(tls_certs, unusable_files_are_reported)
{
    static const struct {
        int cert, key, ca; /* -1: none; FILES: one that is not there */
        err_t error;
        const char *says;
    } row[] = {
        { FILES, -1, -1, ERR_IO, "certificate nowhere: No such file" },
        { JUNK, -1, -1, ERR_INVALID, "certificate " },
        { CA, -1, -1, ERR_INVALID, "private key " },
        { GOOD, FILES, -1, ERR_IO, "private key nowhere: No such file" },
        { GOOD, CALLER, -1, ERR_INVALID, "key values mismatch" },
        { GOOD, -1, FILES, ERR_IO, "authorities nowhere: No such file" },
        { GOOD, -1, JUNK, ERR_INVALID, "authorities " },
    };

    for (size_t i = 0; i < sizeof row / sizeof *row; i++) {
        int which[] = { row[i].cert, row[i].key, row[i].ca };
        const char *name[3];
        struct tls_context *context = NULL;
        struct err_detail d = { "" };

        for (int k = 0; k < 3; k++) {
            name[k] = which[k] < 0 ? NULL : which[k] == FILES ? "nowhere" : file[which[k]];
        }
        cr_expect(eq(int,
                     tls_context_new(&(struct tls_config){ .serves = true,
                                                           .cert = name[0],
                                                           .key = name[1],
                                                           .ca = name[2],
                                                           .verify = TLS_VERIFY_SHOWN },
                                     &context, &d),
                     row[i].error),
                  "row %zu", i);
        cr_expect(ne(ptr, strstr(d.text, row[i].says), NULL), "row %zu: %s", i, d.text);
        cr_expect(eq(ptr, context, NULL));
    }
}

/* -- what is on the wire ----------------------------------------------------------------------- */

/* Moves what one socket has to another, so many bytes at most; how many it were. */
static size_t
relay(int from, int to, size_t most)
{
    char bytes[4096];
    ssize_t n = recv(from, bytes, most < sizeof bytes ? most : sizeof bytes, 0);

    if (n > 0) {
        cr_assert(eq(long, send(to, bytes, (size_t)n, 0), (long)n));
    }
    return n > 0 ? (size_t)n : 0;
}

/* A caller and a server with a wire between them that can be cut. */
struct wire {
    struct channel c[2];
    int tap[2]; /* the wire's end of each */
};

static void
wire_open(struct wire *w, struct tls_context *calls, struct tls_context *called)
{
    struct tls_context *context[2] = { tls_context_share(calls), tls_context_share(called) };

    for (int i = 0; i < 2; i++) {
        int fd[2];

        cr_assert(eq(int, socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0, fd), 0));
        w->c[i] = end_of(fd[0], context[i]);
        w->tap[i] = fd[1];
    }
}

static void
wire_close(struct wire *w)
{
    pair_close(w->c);
    close(w->tap[0]);
    close(w->tap[1]);
}

/* A handshake truncated at any byte is an error, and nothing worse. */
Test(tls_certs, a_handshake_may_be_cut_at_every_byte, LONG_ONLY)
{
    struct tls_config calls = { .ca = file[CA], .verify = TLS_VERIFY_REQUIRE };
    struct tls_config called = { .serves = true, .cert = file[GOOD] };
    struct tls_context *caller = context_of(&calls), *server = context_of(&called);
    bool up = false;
    size_t cut;

    for (cut = 0; !up; cut += effort(7, 1)) {
        struct wire w;
        size_t passed = 0;
        int result = 0;

        cr_assert(lt(sz, cut, 4000), "it never ends");
        wire_open(&w, caller, server);
        for (int i = 0; i < 8 && !up; i++) {
            (void)tls_handshake(w.c[0].tls);
            passed += relay(w.tap[0], w.tap[1], cut - passed);
            result = tls_handshake(w.c[1].tls);
            up = result == 1;
            (void)relay(w.tap[1], w.tap[0], 4096);
        }
        if (!up) {
            cr_expect(eq(int, errno, EAGAIN), "cut at %zu", cut);
            (void)shutdown(w.tap[1], SHUT_WR);
            cr_expect(ne(int, tls_handshake(w.c[1].tls), 1), "cut at %zu", cut);
            cr_expect(ne(int, errno, EAGAIN), "cut at %zu", cut);
        }
        wire_close(&w);
    }
    cr_expect(lt(sz, 300, cut), "a whole handshake has more bytes");
    tls_context_free(caller);
    tls_context_free(server);
}

/* ... and a peer that sends one byte at a time is accepted. */
Test(tls_certs, a_handshake_may_come_byte_by_byte)
{
    struct tls_config calls = { .ca = file[CA], .verify = TLS_VERIFY_REQUIRE };
    struct tls_config called = { .serves = true, .cert = file[LARGE] };
    struct tls_context *caller = context_of(&calls), *server = context_of(&called);
    struct wire w;
    int turns = 0;

    wire_open(&w, caller, server);
    while (!tls_is_up(w.c[0].tls) || !tls_is_up(w.c[1].tls)) {
        cr_assert(lt(int, turns++, 2000000));
        cr_assert(tls_handshake(w.c[0].tls) == 1 || errno == EAGAIN);
        (void)relay(w.tap[0], w.tap[1], 1);
        cr_assert(tls_handshake(w.c[1].tls) == 1 || errno == EAGAIN);
        (void)relay(w.tap[1], w.tap[0], 64);
    }
    wire_close(&w);
    tls_context_free(caller);
    tls_context_free(server);
}

/* -- other clients ----------------------------------------------------------------------------- */

/* One that speaks a version at most, and may come back with the session it got. */
static int
stranger_shakes(struct tls_context *server, int version, SSL_SESSION **session)
{
    SSL_CTX *context = SSL_CTX_new(TLS_client_method());
    SSL *ssl = SSL_new(context);
    struct channel c;
    int fd[2], result = 0;
    char byte;

    cr_assert(eq(int, socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0, fd), 0));
    c = end_of(fd[1], tls_context_share(server));
    SSL_set_security_level(ssl, 0); /* so that it offers 1.1 at all */
    SSL_set_max_proto_version(ssl, version);
    SSL_set_fd(ssl, fd[0]);
    if (*session != NULL) {
        SSL_set_session(ssl, *session);
    }
    for (int i = 0; i < 10; i++) {
        (void)SSL_connect(ssl);
        result = tls_handshake(c.tls);
    }
    if (result == 1) {
        (void)SSL_read(ssl, &byte, 1); /* tickets come behind the handshake */
        result = tls_is_resumed(c.tls) ? 2 : 1;
        SSL_SESSION_free(*session);
        *session = SSL_get1_session(ssl);
    }
    SSL_shutdown(ssl);
    SSL_free(ssl);
    SSL_CTX_free(context);
    channel_close(&c);
    close(fd[0]);
    return result;
}

/* A peer that supports only an older version is rejected. */
Test(tls_certs, downgrade_is_refused)
{
    static const struct {
        bool only_13;
        int version, result;
    } row[] = {
        { false, TLS1_1_VERSION, -1 }, { false, TLS1_2_VERSION, 1 }, { false, TLS1_3_VERSION, 1 },
        { true, TLS1_2_VERSION, -1 },  { true, TLS1_3_VERSION, 1 },
    };

    for (size_t i = 0; i < sizeof row / sizeof *row; i++) {
        struct tls_config config = { .serves = true, .cert = file[GOOD] };
        struct tls_context *server;
        SSL_SESSION *session = NULL;

        config.only_13 = row[i].only_13;
        server = context_of(&config);
        cr_expect(eq(int, stranger_shakes(server, row[i].version, &session), row[i].result),
                  "row %zu", i);
        SSL_SESSION_free(session);
        tls_context_free(server);
    }
}

/* A second connection costs less, but not at another listener: there others may be asked for. */
Test(tls_certs, sessions_resume_on_the_issuing_server)
{
    static const int version[] = { TLS1_2_VERSION, TLS1_3_VERSION };
    struct tls_config config = { .serves = true, .cert = file[GOOD] };

    for (size_t i = 0; i < 2; i++) {
        struct tls_context *here = context_of(&config), *there = context_of(&config);
        SSL_SESSION *session = NULL;

        cr_expect(eq(int, stranger_shakes(here, version[i], &session), 1));
        cr_expect(eq(int, stranger_shakes(here, version[i], &session), 2));
        cr_expect(eq(int, stranger_shakes(there, version[i], &session), 1));
        SSL_SESSION_free(session);
        tls_context_free(here);
        tls_context_free(there);
    }
}

/* Otherwise a certificate would be good for ever. */
Test(tls_certs, required_client_certificate_is_checked_each_time)
{
    static const int version[] = { TLS1_2_VERSION, TLS1_3_VERSION };
    struct tls_config config = { .serves = true, .cert = file[GOOD], .ca = file[CA],
                                 .verify = TLS_VERIFY_SHOWN, .caches = true };

    for (size_t i = 0; i < 2; i++) {
        struct tls_context *server = context_of(&config);
        SSL_SESSION *session = NULL;

        cr_expect(eq(int, stranger_shakes(server, version[i], &session), 1));
        cr_expect(eq(int, stranger_shakes(server, version[i], &session), 1));
        SSL_SESSION_free(session);
        tls_context_free(server);
    }
}
