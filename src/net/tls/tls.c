#include "base/slice.h"
#include "net/tls/tls_impl.h"

#include <errno.h>
#include <openssl/err.h>
#include <openssl/x509v3.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>

#define RECORD_MAX 16384            /* bytes of plain text in a record, RFC 8446 5.1 */
#define SEND_MAX   (4 * RECORD_MAX) /* bytes of plain text that one call takes */
#define WIRE_MAX   (SEND_MAX + 4096)

/* Collects the records of the current call, to send them together.  OpenSSL's writes never
 * block, so a call never needs a retry with the same bytes. */
static _Thread_local struct {
    size_t len;
    char   bytes[WIRE_MAX];
} wire;

/* -- socket BIO -------------------------------------------------------------------------------- */

/* Returns the bytes sent, or -1 and errno. */
static ssize_t
socket_send(const struct tls *t, const char *bytes, size_t len)
{
    ssize_t n;

    do {
        n = send(t->fd, bytes, len, MSG_NOSIGNAL);
    } while (n < 0 && errno == EINTR);
    if (n < 0 && (errno == EAGAIN || errno == EWOULDBLOCK || errno == ENOBUFS)) {
        return 0;
    }
    return n;
}

/* Sends buffered records, then new ones.  Returns 0, or -1 and errno. */
static int
wire_flush(struct tls *t)
{
    size_t len = wire.len;
    ssize_t n = 0;

    wire.len = 0;
    if (t->unsent.len > 0) {
        n = socket_send(t, t->unsent.ptr + t->sent, t->unsent.len - t->sent);
        if (n < 0) {
            return -1;
        }
        t->sent += (size_t)n;
        if (t->sent < t->unsent.len) {
            return buf_add(&t->unsent, wire.bytes, len) ? 0 : (errno = ENOMEM, -1);
        }
        buf_free(&t->unsent);
        t->sent = 0;
    }
    n = len > 0 ? socket_send(t, wire.bytes, len) : 0;
    if (n < 0) {
        return -1;
    }
    return (size_t)n == len || buf_add(&t->unsent, wire.bytes + n, len - (size_t)n)
               ? 0
               : (errno = ENOMEM, -1);
}

static int
wire_write(BIO *b, const char *bytes, int len)
{
    struct tls *t = BIO_get_data(b);

    BIO_clear_retry_flags(b);
    if (t->by_kernel) {
        return -1; /* a record such as an alert would reuse a kTLS sequence number */
    }
    if (wire.len + (size_t)len > sizeof wire.bytes && wire_flush(t) < 0) {
        return -1;
    }
    if ((size_t)len > sizeof wire.bytes) {
        return buf_add(&t->unsent, bytes, (size_t)len) ? len : -1;
    }
    memcpy(wire.bytes + wire.len, bytes, (size_t)len);
    wire.len += (size_t)len;
    return len;
}

static int
wire_read(BIO *b, char *room, int size)
{
    struct tls *t = BIO_get_data(b);
    ssize_t n;

    BIO_clear_retry_flags(b);
    if (t->ahead.len > 0) {
        size = t->ahead.len < (size_t)size ? (int)t->ahead.len : size;
        memcpy(room, t->ahead.ptr, (size_t)size);
        t->ahead = slice_from(t->ahead, (size_t)size);
        return size;
    }
    if (t->closed && !t->filled) {
        BIO_set_retry_read(b);
        return -1;
    }
    /* Flush before reading, or a blocking socket could deadlock with the peer. */
    if (wire.len > 0 && wire_flush(t) < 0) {
        return -1;
    }
    /* On a blocking socket, EAGAIN means a timeout.  SIGSTOP and SIGCONT must not look like one. */
    do {
        n = recv(t->fd, room, (size_t)size, t->closed ? MSG_DONTWAIT : 0);
    } while (n < 0 && errno == EINTR);
    t->filled = n == size;
    if ((n <= 0 && t->closed) || (n < 0 && (errno == EAGAIN || errno == EWOULDBLOCK))) {
        BIO_set_retry_read(b); /* if the input has ended, the next call finds that */
        return -1;
    }
    t->ended = n == 0;
    return (int)n;
}

static long
wire_ctrl(BIO *b, int what, long number, void *ptr)
{
    (void)number;
    (void)ptr;
    if (what == BIO_CTRL_EOF) {
        const struct tls *t = BIO_get_data(b);

        return t->ended;
    }
    return what == BIO_CTRL_FLUSH; /* OpenSSL probes many other controls for each record */
}

static pthread_once_t wire_once = PTHREAD_ONCE_INIT;
static BIO_METHOD *wire_method;

static void
wire_init(void)
{
    BIO_METHOD *m = BIO_meth_new(BIO_get_new_index() | BIO_TYPE_SOURCE_SINK, "wire");

    if (m != NULL && BIO_meth_set_write(m, wire_write) && BIO_meth_set_read(m, wire_read) &&
        BIO_meth_set_ctrl(m, wire_ctrl)) {
        wire_method = m;
    }
}

/* Returns NULL if out of memory. */
static BIO *
wire_new(struct tls *t)
{
    BIO *b;

    pthread_once(&wire_once, wire_init);
    b = wire_method != NULL ? BIO_new(wire_method) : NULL;
    if (b != NULL) {
        BIO_set_data(b, t);
        BIO_set_init(b, 1);
    }
    return b;
}

/* -- connections ------------------------------------------------------------------------------- */

/* Sets the DNS name or address that the peer's certificate must match. */
static bool
name_expect(SSL *ssl, const char *name, bool serves)
{
    X509_VERIFY_PARAM *param = SSL_get0_param(ssl);

    if (X509_VERIFY_PARAM_set1_ip_asc(param, name) == 1) {
        return true;
    }
    ERR_clear_error();
    return X509_VERIFY_PARAM_set1_host(param, name, 0) == 1 &&
           (serves || SSL_set_tlsext_host_name(ssl, tls_lent(name)) == 1);
}

struct tls *
tls_new(struct tls_context *c, int fd)
{
    struct tls *t = calloc(1, sizeof *t);
    BIO *b = t != NULL ? wire_new(t) : NULL;

    if (b == NULL || (t->ssl = SSL_new(c->ssl)) == NULL) {
        BIO_free(b);
        free(t);
        return NULL;
    }
    t->fd = fd;
    t->starved = true;
    t->context = tls_context_share(c);
    SSL_set_app_data(t->ssl, t);
    SSL_set_msg_callback_arg(t->ssl, t);
    SSL_set_bio(t->ssl, b, b);
    if (c->name != NULL && !name_expect(t->ssl, c->name, c->serves)) {
        t->failed = true;
        tls_free(t);
        return NULL;
    }
    if (c->serves) {
        SSL_set_accept_state(t->ssl);
    } else {
        SSL_set_connect_state(t->ssl);
    }
    return t;
}

void
tls_omit_tickets(struct tls *t)
{
    (void)SSL_set_num_tickets(t->ssl, 0);
}

bool
tls_expect(struct tls *t, const char *name)
{
    return name_expect(t->ssl, name, t->context->serves);
}

/* Forgives only a wrong name, and only if the alias fits.  All other checks apply. */
static int
alias_verify(int ok, X509_STORE_CTX *chain)
{
    const SSL *ssl = X509_STORE_CTX_get_ex_data(chain, SSL_get_ex_data_X509_STORE_CTX_idx());
    const struct tls *t = SSL_get_app_data(ssl);
    X509 *cert = X509_STORE_CTX_get0_cert(chain);
    int error = X509_STORE_CTX_get_error(chain), fits;

    if (ok || (error != X509_V_ERR_HOSTNAME_MISMATCH && error != X509_V_ERR_IP_ADDRESS_MISMATCH)) {
        return ok;
    }
    fits = X509_check_ip_asc(cert, t->alias, 0);
    if (fits == -2) { /* not an address */
        fits = X509_check_host(cert, t->alias, 0, 0, NULL);
    }
    if (fits == 1) {
        X509_STORE_CTX_set_error(chain, X509_V_OK);
    }
    return fits == 1;
}

void
tls_expect_also(struct tls *t, const char *alias)
{
    t->alias = alias;
    SSL_set_verify(t->ssl, SSL_get_verify_mode(t->ssl), alias_verify);
}

void
tls_close(struct tls *t)
{
    if (!t->failed && t->by_kernel) {
        ktls_end(t->fd);
    } else if (!t->failed && SSL_is_init_finished(t->ssl)) {
        (void)SSL_shutdown(t->ssl);
        (void)wire_flush(t);
        ERR_clear_error();
    }
    t->failed = true;
}

void
tls_abort(struct tls *t)
{
    buf_free(&t->unsent);
    t->failed = true;
}

void
tls_free(struct tls *t)
{
    if (t == NULL) {
        return;
    }
    tls_close(t);
    tls_handover_end(t);
    SSL_free(t->ssl);
    tls_context_free(t->context);
    buf_free(&t->unsent);
    free(t->tenant);
    free(t);
}

/* Translates a failed OpenSSL call: 0 for EOF, or -1 and errno. */
static int
tls_judge(struct tls *t, int result, int error)
{
    switch (SSL_get_error(t->ssl, result)) {
    case SSL_ERROR_WANT_READ:
        t->starved = true;
        errno = EAGAIN;
        return -1;
    case SSL_ERROR_ZERO_RETURN:
        t->starved = true; /* OpenSSL may go on reporting bytes that it will never return */
        return 0;
    case SSL_ERROR_SYSCALL:
        t->failed = true;
        errno = error != 0 ? error : ECONNRESET;
        return -1;
    default:
        t->failed = true;
        t->error = ERR_peek_last_error();
        ERR_clear_error();
        errno = EPROTO;
        return -1;
    }
}

/* Stands for SSL_MODE_RELEASE_BUFFERS, which OpenSSL 3.2 and later cannot turn off again. */
static void
buffers_release(struct tls *t)
{
    /* Not within a record, which OpenSSL before 3.0.14 does not check (CVE-2024-4741). From 3.2 on,
     * it would wipe a buffer that is freed already, and crash. */
    if (!t->keeps_buffers && SSL_has_pending(t->ssl) == 0 &&
        strcmp(SSL_rstate_string(t->ssl), "RH") == 0 &&
        (OpenSSL_version_num() < 0x30200000 || SSL_alloc_buffers(t->ssl) == 1)) {
        (void)SSL_free_buffers(t->ssl);
    }
}

/* Ends a call by flushing OpenSSL's output, including the alert of a failed handshake. */
static int
tls_settle(struct tls *t, int result)
{
    int error = errno, verdict = result == 1 ? 1 : tls_judge(t, result, error);

    t->up = t->up || SSL_is_init_finished(t->ssl) == 1;
    error = errno;
    buffers_release(t);
    if (wire_flush(t) < 0 && verdict == 1) {
        t->failed = true;
        return -1;
    }
    errno = error;
    return verdict;
}

ssize_t
tls_recv(struct tls *t, void *buf, size_t size)
{
    size_t n = 0, total = 0;
    int result;

    t->behind = false;
    if (t->failed) { /* an error deferred by the previous call */
        errno = EPROTO;
        return -1;
    }
    if (t->unsent.len == 0) {
        t->asides = 0;
    }
    errno = 0;
    t->starved = false;
    result = SSL_read_ex(t->ssl, buf, size, &n);
    /* Read all buffered records, so that the replies can be batched. */
    t->closed = true;
    while (result == 1 && (total += n) < size &&
           (t->ahead.len > 0 || SSL_has_pending(t->ssl) == 1)) {
        n = 0;
        if (SSL_read_ex(t->ssl, (char *)buf + total, size - total, &n) != 1) {
            t->behind = tls_judge(t, 0, 0) == 0 || t->failed; /* the next call reports it */
            break;
        }
    }
    t->closed = false;
    result = tls_settle(t, result);
    return result == 1 ? (ssize_t)total : result;
}

ssize_t
tls_recv_from(struct tls *t, struct slice *ahead, void *buf, size_t size)
{
    ssize_t n;

    t->ahead = *ahead;
    t->filled = false;
    n = tls_recv(t, buf, size);
    *ahead = t->ahead;
    t->ahead.len = 0;
    return n;
}

/* Returns the plaintext of the next record; copies it into room if it spans several iovecs. */
static struct slice
record_gather(const struct iovec *iov, int count, size_t skip, char room[RECORD_MAX])
{
    size_t len = 0;

    for (int i = 0; i < count && len < RECORD_MAX; i++) {
        const char *from = iov[i].iov_base;
        size_t part = iov[i].iov_len;

        if (skip >= part) {
            skip -= part;
            continue;
        }
        from += skip;
        part -= skip;
        skip = 0;
        if (len == 0 && (part >= RECORD_MAX || i == count - 1)) {
            return slice_of(from, part < RECORD_MAX ? part : RECORD_MAX);
        }
        part = part < RECORD_MAX - len ? part : RECORD_MAX - len;
        memcpy(room + len, from, part);
        len += part;
    }
    return slice_of(room, len);
}

int
tls_flush(struct tls *t)
{
    if (t->unsent.len > 0 && wire_flush(t) < 0) {
        t->failed = true;
        return -1;
    }
    return t->unsent.len == 0;
}

void
tls_drop_output(struct tls *t)
{
    buf_free(&t->unsent);
    t->sent = 0;
    t->failed = false;
}

bool
tls_is_sent(const struct tls *t)
{
    return !t->by_kernel || ktls_is_sent(t->fd);
}

/* Switches to kTLS if possible.  The last handshake record must have been sent. */
static void
hand_over(struct tls *t)
{
    t->by_kernel = ktls_begin(t->fd, t->handover, t->records);
    tls_handover_end(t);
}

ssize_t
tls_seal(struct tls *t, struct iovec *iov, int count, struct iovec *room)
{
    char plain[RECORD_MAX];
    size_t size = room->iov_len, done = 0;
    int flushed = tls_flush(t), result = 1;

    room->iov_len = 0;
    if (flushed != 1) {
        errno = flushed == 0 ? EAGAIN : errno;
        return -1;
    }
    if (t->handover != NULL && t->up) {
        hand_over(t);
    }
    if (t->by_kernel) {
        return ktls_send(t->fd, iov, count);
    }
    errno = 0;
    while (result == 1 && done < SEND_MAX) {
        struct slice part = record_gather(iov, count, done, plain);
        size_t n = 0;

        if (part.len == 0) {
            break;
        }
        result = SSL_write_ex(t->ssl, part.ptr, part.len, &n);
        done += n;
    }
    if (result == 1 && t->unsent.len == 0 && wire.len > 0 && wire.len <= size) {
        memcpy(room->iov_base, wire.bytes, wire.len);
        room->iov_len = wire.len;
        wire.len = 0;
    }
    result = tls_settle(t, result);
    return result == 1 ? (ssize_t)done : -1;
}

bool
tls_seal_end(struct tls *t, struct iovec records, size_t sent)
{
    return sent == records.iov_len ||
           buf_add(&t->unsent, (char *)records.iov_base + sent, records.iov_len - sent);
}

ssize_t
tls_send(struct tls *t, struct iovec *iov, int count)
{
    return tls_seal(t, iov, count, &(struct iovec){ 0 });
}

void
tls_keep_buffers(struct tls *t, bool keeps)
{
    t->keeps_buffers = keeps;
    buffers_release(t);
}

bool
tls_has_more(const struct tls *t)
{
    return t->behind || (!t->starved && !t->failed && SSL_has_pending(t->ssl) == 1);
}

uint64_t
tls_key(const struct tls *t)
{
    return t->key;
}

bool
tls_secret(const struct tls *t, bool ours, unsigned char ret[TLS_KEY])
{
    static const char caller[] = "EXPORTER-magpie-caller", called[] = "EXPORTER-magpie-called";

    /* Both labels have the same length. */
    return SSL_export_keying_material(t->ssl, ret, TLS_KEY,
                                      t->context->serves == ours ? called : caller,
                                      sizeof called - 1, NULL, 0, 0) == 1;
}

void
tls_add_key(struct tls *t, uint64_t id)
{
    t->key = id;
}

bool
tls_is_up(const struct tls *t)
{
    return t->up;
}

bool
tls_begins(const struct tls *t)
{
    return !t->up && !t->context->serves;
}

bool
tls_is_resumed(const struct tls *t)
{
    return SSL_session_reused(t->ssl) == 1;
}

int
tls_handshake(struct tls *t)
{
    errno = 0;
    t->starved = false;
    return tls_settle(t, SSL_do_handshake(t->ssl));
}

bool
tls_peer_is_plain(const struct tls *t)
{
    return ERR_GET_REASON(t->error) == SSL_R_WRONG_VERSION_NUMBER;
}

bool
tls_peer_is_unverified(const struct tls *t)
{
    return SSL_get_verify_result(t->ssl) != X509_V_OK;
}

const char *
tls_error(const struct tls *t, char out[TLS_ERROR_TEXT])
{
    long verdict = SSL_get_verify_result(t->ssl);
    const char *reason = ERR_reason_error_string(t->error);

    snprintf(out, TLS_ERROR_TEXT, "%s%s%s", reason != NULL ? reason : "connection lost",
             verdict != X509_V_OK ? ": " : "",
             verdict != X509_V_OK ? X509_verify_cert_error_string(verdict) : "");
    return out;
}

void
tls_thread_end(void)
{
    OPENSSL_thread_stop();
}
