#include "net/client/connector.h"
#include "base/lines.h"
#include "base/log.h"
#include "crypto/secret.h"
#include "net/client/dial.h"
#include "net/listen_addr.h"
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#define PASSWORD_MAX 1024 /* bytes */
#define PASSWORD_READ (PASSWORD_MAX + 4) /* with a byte order mark, and one byte too many */
#define ANSWER_MAX   128  /* bytes of a login reply */
#define BINARY_HEAD  24u  /* bytes before the text of a binary reply */

/* -- options ----------------------------------------------------------------------------------- */

err_t
connector_check(const struct connector_options *o, struct err_detail *d)
{
    if (!o->tls && (o->insecure || o->ca || o->cert || o->key || o->name)) {
        return err_set(d, ERR_INVALID, "--%s goes with --tls",
                       o->insecure ? "insecure" : o->ca ? "ca" : o->name ? "tls-name" : "cert");
    }
    if (o->insecure && (o->ca || o->name)) {
        return err_set(d, ERR_INVALID, "--insecure and --%s do not go together",
                       o->ca ? "ca" : "tls-name");
    }
    if (o->key && !o->cert) {
        return err_set(d, ERR_INVALID, "--key goes with --cert");
    }
    if (o->password_file && !o->user) {
        return err_set(d, ERR_INVALID, "--password-file goes with --user");
    }
    if (o->user && !o->password_file && !getenv(CONNECTOR_PASSWORD)) {
        return err_set(d, ERR_INVALID, "--user wants a password: --password-file, or %s in the "
                       "environment", CONNECTOR_PASSWORD);
    }
    return ERR_OK;
}

static void
password_free(struct buf *b)
{
    if (b->ptr) {
        secret_wipe(b->ptr, b->cap);
    }
    buf_free(b);
}

/* Reads up to size bytes.  Returns the count, or -1 and errno. */
static ssize_t
file_read(const char *path, char *room, size_t size)
{
    int fd = open(path, O_RDONLY | O_CLOEXEC), error;
    ssize_t n = fd < 0 ? -1 : read(fd, room, size);

    error = errno;
    if (fd >= 0) {
        close(fd);
    }
    errno = error;
    return n;
}

static err_t
password_read(const struct connector_options *o, struct buf *ret, struct err_detail *d)
{
    const char *said = getenv(CONNECTOR_PASSWORD);
    struct slice text, line;
    struct buf b = { 0 };
    ssize_t n;

    if (!buf_reserve(&b, PASSWORD_READ)) {
        return err_set(d, ERR_NOMEM, "out of memory for a password");
    }
    if (o->password_file) {
        n = file_read(o->password_file, b.ptr, PASSWORD_READ);
    } else {
        n = (ssize_t)strnlen(said, PASSWORD_READ);
        memcpy(b.ptr, said, (size_t)n);
    }
    if (n < 0) {
        password_free(&b);
        return err_set(d, ERR_IO, "%s: %s", o->password_file, strerror(errno));
    }
    text = slice_of(b.ptr, (size_t)n);
    if (lines_begin(&text, d)) {
        password_free(&b);
        return ERR_INVALID;
    }
    line = lines_take(&text);
    b.len = line.len;
    memmove(b.ptr, line.ptr, line.len);
    if (b.len == 0 || b.len > PASSWORD_MAX) {
        password_free(&b);
        return err_set(d, ERR_INVALID, "a password has 1..%d bytes", PASSWORD_MAX);
    }
    *ret = b;
    return ERR_OK;
}

/* Builds the login request. */
static err_t
way_learn(struct connector *w, const struct connector_options *o, connector_hello *hello,
          struct err_detail *d)
{
    struct buf password = { 0 };
    err_t e = password_read(o, &password, d);

    if (!e && !hello(&w->hello, slice_of(o->user, strlen(o->user)),
                     slice_of(password.ptr, password.len), &w->welcome)) {
        e = err_set(d, ERR_NOMEM, "out of memory for a login");
    }
    password_free(&password);
    return e;
}

err_t
connector_open(const struct connector_options *o, connector_hello *hello, struct connector *ret,
               struct err_detail *d)
{
    struct tls_config config = { .cert = o->cert, .key = o->key, .ca = o->ca,
                                 .verify = o->insecure ? TLS_VERIFY_NONE : TLS_VERIFY_REQUIRE };
    struct connector w = { .name = o->name };
    err_t e = connector_check(o, d);

    if (!e && o->tls) {
        e = tls_context_new(&config, &w.tls, d);
    }
    struct cert_chain ca = !e && o->ca ? tls_context_chain(w.tls, false) : (struct cert_chain){ 0 };

    if (ca.ignored[0] != '\0' || (ca.crl_ends != 0 && ca.crl_ends < clock_wall() / USEC_PER_SEC)) {
        log_line(LOG_LEVEL_WARNING, "warning: --ca has %s",
                 ca.ignored[0] != '\0' ? "a block without effect" : "an outdated revocation list");
    }
    if (!e && o->user) {
        e = way_learn(&w, o, hello, d);
    }
    if (e) {
        connector_close(&w);
        return e;
    }
    *ret = w;
    return ERR_OK;
}

void
connector_close(struct connector *w)
{
    tls_context_free(w->tls);
    password_free(&w->hello);
    *w = (struct connector){ 0 };
}

struct connector
connector_for_members(const struct connector *w, const char *address)
{
    struct connector members = w ? *w : (struct connector){ 0 };
    struct listen_addr_spec spec = { .host = "" };
    const char *rest;

    if (members.tls && !members.name && !strchr(address, '/') &&
        !listen_addr_parse(address, &spec, &rest, NULL)) {
        snprintf(members.alias, sizeof members.alias, "%s", spec.host);
    }
    return members;
}

/* -- connecting -------------------------------------------------------------------------------- */

static err_t
way_fail(const struct channel *c, const char *address, const char *what, struct err_detail *d)
{
    char room[TLS_ERROR_TEXT];

    if (errno == EAGAIN || errno == EWOULDBLOCK) {
        return err_set(d, ERR_TIMEOUT, "%s: %s: no answer in time", address, what);
    }
    return err_set(d, ERR_IO, "%s: %s: %s", address, what, channel_error(c, room));
}

/* Runs the TLS handshake.  host is the default name that the certificate must match. */
static err_t
way_secure(const struct connector *w, const char *address, const char *host, struct channel *c,
           struct err_detail *d)
{
    int up;

    c->tls = tls_new(w->tls, c->fd);
    if (!c->tls || !tls_expect(c->tls, w->name ? w->name : host)) {
        return err_set(d, ERR_NOMEM, "out of memory for TLS");
    }
    if (w->alias[0] != '\0') {
        tls_expect_also(c->tls, w->alias);
    }
    up = tls_handshake(c->tls);
    if (up == 0) {
        return err_set(d, ERR_IO, "%s: TLS: the server closed the connection", address);
    }
    return up == 1 ? ERR_OK : way_fail(c, address, "TLS", d);
}

/* Finds the text of a login reply in any protocol.  Returns false if more must follow. */
static bool
answer_parse(struct slice answer, struct slice *ret)
{
    if (answer.len > 0 && answer.ptr[0] == '\x81') {
        *ret = slice_from(answer, answer.len < BINARY_HEAD ? answer.len : BINARY_HEAD);
        return answer.len >= BINARY_HEAD && ret->len >= (uint8_t)answer.ptr[11];
    }
    *ret = lines_take(&(struct slice){ answer.ptr, answer.len });
    return memchr(answer.ptr, '\n', answer.len) != NULL;
}

/* Sends the login request and checks the reply.  A server without logins would store a text login,
 * which is a set.  So a set without a password goes first; only a server with logins refuses it. */
static err_t
way_greet(const struct connector *w, const char *address, struct channel *c, struct err_detail *d)
{
    char answer[ANSWER_MAX] = "", quoted[LOG_QUOTE_MAX];
    bool is_text = slice_is(w->welcome, "STORED\r\n");
    struct slice said = SLICE("");
    size_t len = 0;

    for (int is_probe = is_text; is_probe >= 0; is_probe--) {
        if (channel_send_all(c, is_probe ? SLICE("set auth 0 -1 1\r\n-\r\n")
                                         : slice_of(w->hello.ptr, w->hello.len)) < 0) {
            return way_fail(c, address, "login", d);
        }
        len = 0;
        while (!answer_parse(slice_of(answer, len), &said) && len < sizeof answer) {
            ssize_t n = channel_recv(c, answer + len, sizeof answer - len);

            if (n < 0 && errno != EINTR) {
                return way_fail(c, address, "login", d);
            }
            if (n == 0) {
                return err_set(d, ERR_DENIED, "%s: login: the server closed the connection",
                               address);
            }
            len += n < 0 ? 0 : (size_t)n;
        }
        if (!slice_is(said, "CLIENT_ERROR bad authentication token format")) {
            break;
        }
    }
    return slice_eq(slice_of(answer, len), w->welcome)
               ? ERR_OK
               : err_set(d, ERR_DENIED, "%s: login: the server answers %s", address,
                         log_quote(said, quoted));
}

void
connector_limit(const struct channel *c, usec_t timeout)
{
    struct timeval t = { .tv_sec = (time_t)(timeout / USEC_PER_SEC),
                         .tv_usec = (suseconds_t)(timeout % USEC_PER_SEC) };

    /* These fail only for a closed descriptor, which the next read or write reports. */
    (void)setsockopt(c->fd, SOL_SOCKET, SO_RCVTIMEO, &t, sizeof t);
    (void)setsockopt(c->fd, SOL_SOCKET, SO_SNDTIMEO, &t, sizeof t);
}

err_t
connector_connect(const struct connector *w, const char *address, int port, usec_t timeout,
                  struct channel *ret, struct err_detail *d)
{
    struct channel c = channel_of(-1);
    struct listen_addr_spec spec = { .host = "" };
    bool is_path = strchr(address, '/') != NULL;
    const char *rest;
    err_t e = is_path ? ERR_OK : listen_addr_parse(address, &spec, &rest, d);

    e = e ? e : dial_connect(address, port, timeout, &c.fd, d);
    if (e) {
        return e;
    }
    connector_limit(&c, timeout);
    if (w && w->tls && !is_path && spec.tls != LISTEN_ADDR_TLS_OFF) {
        e = way_secure(w, address, spec.host, &c, d);
    }
    if (!e && w && w->hello.len > 0 && spec.tls != LISTEN_ADDR_TLS_OFF) {
        e = way_greet(w, address, &c, d);
    }
    if (e) {
        channel_close(&c);
        return e;
    }
    *ret = c;
    return ERR_OK;
}
