#define _GNU_SOURCE /* pthread_setname_np() */
#include "daemon/http/http.h"
#include "admin/admin.h"
#include "base/log.h"
#include "base/num.h"
#include "daemon/client/internal_client.h"
#include "daemon/client/sockaddr_conv.h"
#include "daemon/http/http_auth.h"
#include "daemon/http/http_backend.h"
#include "daemon/http/http_body.h"
#include "daemon/http/http_listener.h"
#include "daemon/http/http_stream.h"
#include "node/auth/auth.h"
#include "node/auth/login_throttle.h"
#include "node/core/node.h"
#include "node/core/tenant.h"
#include "store/store.h"
#include "types/cluster.h"

#include <errno.h>
#include <microhttpd.h>
#include <pthread.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/eventfd.h>
#include <sys/random.h>
#include <unistd.h>

#define HTTP_HEAD_MAX       32768u /* bytes of a request without its body */
/* Connection limit that is never reached (http_conns.h): libmicrohttpd 0.9.75 deadlocks at its
 * limit. */
#define HTTP_LIBRARY_MAX    1000000u
#define HTTP_BLOCK          16384u /* bytes of events sent at once, at most */
#define HTTP_STREAM_SILENCE 60     /* send timeout of a stream, in seconds */

struct http {
    struct http_config config;
    struct admin admin;
    _Atomic bool was_ready; /* for admin */
    struct internal_client internal;
    struct http_backend backend;
    struct http_backend_user self; /* has all rights */
    struct http_body_pool bodies;
    int stop;        /* readable at shutdown */
    _Atomic int streams, answering;
    struct http_listener port;
    struct login_throttle throttle; /* of the token */
    struct MHD_Daemon *server;
    char client[LISTEN_ADDR_HOST_MAX + 16];
    char name[CLUSTER_NODE_MAX + 1];
};

/* One request while it is being read. */
struct visit {
    struct http_body body;
    struct http_backend_user user;  /* its tenant is owned */
    struct admin_backend as_tenant; /* asks as that user */
    bool begun;
    bool known;  /* authenticated as a user */
    bool barred; /* throttled: the token is not checked */
    char target[]; /* path and query, as they were sent */
};

static void
http_allow_silence(struct MHD_Connection *connection, unsigned seconds)
{
    (void)MHD_set_connection_option(connection, MHD_CONNECTION_OPTION_TIMEOUT, seconds);
}

/* -- answering --------------------------------------------------------------------------------- */

/* Adds the headers to the response, queues it and releases it. */
static enum MHD_Result
http_queue(struct MHD_Connection *connection, struct MHD_Response *m,
           const struct admin_response *r)
{
    if (r->status != 304) {
        (void)MHD_add_response_header(m, "Content-Type", r->type);
    }
    if (r->etag[0] != '\0') {
        (void)MHD_add_response_header(m, "ETag", r->etag);
    }
    if (r->varies) {
        (void)MHD_add_response_header(m, "Vary", "Accept");
    }
    if (r->allow != NULL) {
        (void)MHD_add_response_header(m, "Allow", r->allow);
    }
    if (r->policy != NULL) {
        (void)MHD_add_response_header(m, "Content-Security-Policy", r->policy);
        (void)MHD_add_response_header(m, "Referrer-Policy", "no-referrer");
    }
    if (r->status == 401 && r->basic) {
        (void)MHD_add_response_header(m, "WWW-Authenticate",
                                      "Basic realm=\"Magpie\", charset=\"UTF-8\"");
    }
    if (r->status == 401) {
        (void)MHD_add_response_header(m, "WWW-Authenticate", "Bearer");
    }
    (void)MHD_add_response_header(m, "Cache-Control", "no-cache");
    (void)MHD_add_response_header(m, "X-Content-Type-Options", "nosniff");
    enum MHD_Result result = MHD_queue_response(connection, r->status, m);

    MHD_destroy_response(m);
    return result;
}

/* Sends a response and frees its body. */
static enum MHD_Result
http_reply(struct MHD_Connection *connection, struct admin_response *r)
{
    bool has_body = r->body.len > 0;
    struct MHD_Response *m =
        MHD_create_response_from_buffer(r->body.len, has_body ? r->body.ptr : "",
                                        has_body ? MHD_RESPMEM_MUST_FREE : MHD_RESPMEM_PERSISTENT);

    if (!has_body || m == NULL) {
        buf_free(&r->body);
    }
    return m != NULL ? http_queue(connection, m, r) : MHD_NO;
}

/* -- events ------------------------------------------------------------------------------------ */

struct show {
    struct http *http;
    struct http_stream *stream;
};

static ssize_t
http_on_read(void *arg, uint64_t at, char *out, size_t max)
{
    size_t n = http_stream_read(((struct show *)arg)->stream, out, max);

    (void)at;
    return n > 0 ? (ssize_t)n : MHD_CONTENT_READER_END_OF_STREAM;
}

static void
http_on_read_end(void *arg)
{
    struct show *show = arg;

    http_stream_close(show->stream);
    atomic_fetch_sub(&show->http->streams, 1);
    free(show);
}

/* Begins a stream; false: *r says why not. */
static bool
http_open_stream(struct http *h, struct MHD_Connection *connection, struct admin_response *r,
                 const struct visit *v, struct show **ret)
{
    const union MHD_ConnectionInfo *info =
        MHD_get_connection_info(connection, MHD_CONNECTION_INFO_CONNECTION_FD);
    struct show *show = calloc(1, sizeof *show);
    struct err_detail d = { "" };
    err_t e;

    if (show == NULL || info == NULL) {
        free(show);
        admin_refuse(r, 500, "out of memory");
        return false;
    }
    if (atomic_fetch_add(&h->streams, 1) >= HTTP_STREAMS_MAX) {
        atomic_fetch_sub(&h->streams, 1);
        free(show);
        admin_refuse(r, 503, "%d others are shown events, which is the most", HTTP_STREAMS_MAX);
        return false;
    }
    show->http = h;
    e = http_stream_open(&h->admin, r, &v->user, info->connect_fd, h->stop, &show->stream, &d);
    if (e) {
        http_on_read_end(show);
        admin_refuse(r, 503, "%s", d.text);
        return false;
    }
    *ret = show;
    return true;
}

static enum MHD_Result
http_show(struct http *h, struct MHD_Connection *connection, struct admin_response *r,
          const struct visit *v)
{
    struct MHD_Response *m;
    struct show *show;

    if (!http_open_stream(h, connection, r, v, &show)) {
        return http_reply(connection, r);
    }
    m = MHD_create_response_from_callback(MHD_SIZE_UNKNOWN, HTTP_BLOCK, http_on_read, show,
                                          http_on_read_end);
    if (m == NULL) {
        http_on_read_end(show);
        return MHD_NO;
    }
    http_allow_silence(connection, HTTP_STREAM_SILENCE);
    return http_queue(connection, m, r);
}

/* -- requests ---------------------------------------------------------------------------------- */

static struct slice
slice_of_text(const char *text)
{
    return slice_of(text != NULL ? text : "", text != NULL ? strlen(text) : 0);
}

/* True for a client on this machine. */
static bool
http_is_local(struct MHD_Connection *connection)
{
    const union MHD_ConnectionInfo *fd =
        MHD_get_connection_info(connection, MHD_CONNECTION_INFO_CONNECTION_FD);
    struct conn_row row = { .peer = http_listener_from(connection) };

    if (fd != NULL) {
        row.local = sockaddr_conv_local(fd->connect_fd);
    }
    return conn_is_local(&row);
}

static void
http_read_head(struct MHD_Connection *connection, const char *method, const struct visit *v,
               struct admin_request *ret)
{
    *ret = (struct admin_request){
        .method = slice_of_text(method),
        .target = slice_of_text(v->target),
        .body = slice_of(v->body.bytes.ptr, v->body.bytes.len),
        .local = http_is_local(connection),
        .known = v->known,
        .now = clock_wall(),
        .tenant = tenant_follow(v->user.tenant) != NULL ? &v->as_tenant : NULL,
    };
    ret->may_repair = ret->tenant != NULL && v->user.tenant->may_repair;
    for (int i = 0; i < ADMIN_HEADERS; i++) {
        ret->header[i] = slice_of_text(MHD_lookup_connection_value(
            connection, MHD_HEADER_KIND, admin_header_name((enum admin_header)i)));
    }
    if (v->barred) {
        ret->header[ADMIN_AUTHORIZATION] = (struct slice){ 0 };
    }
}

/* Rejects a request by its headers where possible, before the client sends the body. */
static enum MHD_Result
http_begin(struct http *h, struct MHD_Connection *connection, const struct admin_request *q,
           struct visit *v)
{
    const struct settings *s = h->config.node->settings;
    struct admin_response r = { 0 };
    struct slice length = slice_of_text(
        MHD_lookup_connection_value(connection, MHD_HEADER_KIND, MHD_HTTP_HEADER_CONTENT_LENGTH));
    bool waits = MHD_lookup_connection_value(connection, MHD_HEADER_KIND, MHD_HTTP_HEADER_EXPECT);
    uint64_t len = 0;

    if (!admin_admits(&h->admin, q, &r)) {
        if (r.status == 401 && v->barred) {
            admin_refuse(&r, 429, "too many wrong tokens from this address, wait a minute");
        } else if (r.status == 401 && h->admin.token[0] != '\0' &&
                   q->header[ADMIN_AUTHORIZATION].len > 0) {
            struct conn_addr from = http_listener_from(connection);

            login_throttle_fail(&h->throttle, &from, SETTINGS_LIVE(s->auth.failed_logins),
                                clock_now());
        }
        return http_reply(connection, &r);
    }
    v->body.max = 2 * SETTINGS_LIVE(s->store.item_size_max) + HTTP_HEAD_MAX; /* for escapes */
    if (MHD_lookup_connection_value(connection, MHD_HEADER_KIND,
                                    MHD_HTTP_HEADER_TRANSFER_ENCODING) != NULL ||
        !num_parse_u64(length, &len)) {
        len = v->body.max; /* chunked */
    }
    if (len > v->body.max + (waits ? 0 : HTTP_BODY_DROPPED_MAX)) {
        http_body_refuse_size(&v->body, &r);
        return http_reply(connection, &r);
    }
    v->body.expected = (size_t)len;
    return MHD_YES;
}

/* Checks the credentials, and gives the visit its rights.  Returns false if out of memory. */
static bool
http_login(struct http *h, struct MHD_Connection *connection, const struct admin_request *q,
           struct visit *v)
{
    struct conn_addr from = http_listener_from(connection);
    const struct node *n = h->config.node;
    /* An optional login limits a tenant too. */
    bool takes_logins = h->admin.logins || (n->auth != NULL && h->admin.token[0] == '\0');

    v->user.backend = &h->backend;
    v->as_tenant = (struct admin_backend){ http_backend_ask, http_backend_ask_members, &v->user };
    if (takes_logins && q->header[ADMIN_AUTHORIZATION].len > 0) {
        v->user.tenant = http_auth_enters(&h->internal, &from, q->header[ADMIN_AUTHORIZATION]);
    }
    v->known = v->user.tenant != NULL;
    if (v->known || tenant_of_gateway(n).len == 0) {
        return true;
    }
    v->user.tenant = tenant_new(n, SLICE(""), tenant_of_gateway(n));
    return v->user.tenant != NULL;
}

/* True if the client has recently sent too many wrong tokens. */
static bool
http_is_barred(struct http *h, struct MHD_Connection *connection, const struct admin_request *q)
{
    const struct settings *s = h->config.node->settings;
    struct conn_addr from = http_listener_from(connection);

    return h->admin.token[0] != '\0' && q->header[ADMIN_AUTHORIZATION].len > 0 &&
           !login_throttle_allow(&h->throttle, &from, SETTINGS_LIVE(s->auth.failed_logins),
                                 clock_now());
}

/* Called for the headers, for each piece of the body, and at the end. */
static enum MHD_Result
http_on_request(void *arg, struct MHD_Connection *connection, const char *url, const char *method,
                const char *version, const char *bytes, size_t *len, void **visit)
{
    struct http *h = arg;
    struct visit *v = *visit;
    struct admin_request q;
    struct admin_response r;

    (void)url; /* decoded, so a NUL byte ends it */
    (void)version;
    if (v == NULL) {
        return MHD_NO;
    }
    if (v->begun && *len > 0) {
        bool taken = http_body_take(&h->bodies, &v->body, connection, slice_of(bytes, *len));

        *len = 0;
        return taken ? MHD_YES : MHD_NO;
    }
    if (v->body.dropped > 0) {
        return MHD_NO; /* it has its response */
    }
    http_read_head(connection, method, v, &q);
    if (!v->begun) {
        v->begun = true;
        if (!http_login(h, connection, &q, v)) {
            return MHD_NO;
        }
        v->barred = http_is_barred(h, connection, &q);
        http_read_head(connection, method, v, &q);
        return http_begin(h, connection, &q, v);
    }
    if (v->known && auth_has_removed(h->config.node->auth, v->user.tenant->login)) {
        return MHD_NO; /* while it sent the body */
    }
    http_conns_note(&h->port.conns, connection, 0);
    q.may_wait = h->answering++ < HTTP_CONNECTIONS_MAX / 2;
    http_body_answer(&h->bodies, &v->body, &q, &r);
    h->answering--;
    if (r.stream && strcmp(method, "HEAD") != 0) {
        return http_show(h, connection, &r, v);
    }
    http_conns_note(&h->port.conns, connection, clock_now());
    return http_reply(connection, &r);
}

/* Starts a request and saves its raw target, which the library does not keep. */
static void *
http_on_target(void *arg, const char *target, struct MHD_Connection *connection)
{
    static __thread bool is_named; /* each connection has a thread of its own */
    size_t len = strlen(target) + 1;
    struct visit *v = calloc(1, sizeof *v + len);

    http_conns_note(&((struct http *)arg)->port.conns, connection, clock_now());
    http_allow_silence(connection, HTTP_SILENCE_MAX);
    if (!is_named) {
        is_named = true;
        (void)pthread_setname_np(pthread_self(), "mp-http");
    }
    if (v != NULL) {
        memcpy(v->target, target, len);
    }
    return v;
}

static void
http_on_end(void *arg, struct MHD_Connection *connection, void **visit,
            enum MHD_RequestTerminationCode why)
{
    struct visit *v = *visit;

    http_conns_note(&((struct http *)arg)->port.conns, connection, clock_now());
    if (why == MHD_REQUEST_TERMINATED_COMPLETED_OK) {
        http_allow_silence(connection, HTTP_IDLE_MAX);
    }
    if (v != NULL) {
        http_body_free(&((struct http *)arg)->bodies, &v->body);
        free(v->user.tenant);
        free(v);
        *visit = NULL;
    }
}

/* -- start and stop ---------------------------------------------------------------------------- */

static void
http_free(struct http *h)
{
    http_listener_close(&h->port);
    if (h->stop >= 0) {
        (void)close(h->stop);
    }
    free(h);
}

err_t
http_open(const struct http_config *config, struct http **ret, struct err_detail *d)
{
    const struct settings *s = config->node->settings;
    struct err_detail why = { "" };
    struct settings_http place;
    struct http *h;
    uint64_t salt = 0;
    err_t e = settings_http(s, &place, d);

    *ret = NULL;
    if (e) {
        return e;
    }
    /* A default HTTP port would bypass the file permissions of a node that serves only a Unix
     * socket. */
    if (!place.is_on || (config->client_port == 0 && !s->chosen[SETTING_http])) {
        return ERR_OK;
    }
    h = calloc(1, sizeof *h);
    if (h == NULL) {
        return err_set(d, ERR_NOMEM, "out of memory for HTTP");
    }
    h->config = *config;
    h->stop = eventfd(0, EFD_CLOEXEC);
    e = h->stop < 0 || getrandom(&salt, sizeof salt, 0) < 0
            ? err_set(&why, ERR_IO, "eventfd(), getrandom(): %s", strerror(errno))
            : http_listener_open(&h->port, config->node, config->certs, &place, &why);
    login_throttle_init(&h->throttle, salt);
    if (!e) {
        *ret = h;
        return ERR_OK;
    }
    http_free(h);
    if (s->chosen[SETTING_http]) {
        return err_set(d, e, "failed to serve HTTP at %.80s (http): %.140s", s->admin.http,
                       why.text);
    }
    log_line(LOG_LEVEL_WARNING,
             "http: cannot listen on %s: %s; HTTP and the dashboard are disabled",
             s->admin.http, why.text);
    return ERR_OK;
}

void
http_write_ports(const struct http *h, FILE *out)
{
    bool asked = h != NULL && h->config.node->settings->chosen[SETTING_http];

    for (unsigned i = 0; asked && http_listener_number(&h->port, i) != 0; i++) {
        fprintf(out, "HTTP: %u\n", http_listener_number(&h->port, i));
    }
}

/* True if the store accepts an item of this size. */
static bool
http_fits(void *arg, struct slice key, size_t value_len, uint32_t flags)
{
    const struct store_spec spec = { .key = key,
                                     .value_len = (uint32_t)value_len,
                                     .client_flags = flags };

    return value_len <= UINT32_MAX && node_item_fits(arg, &spec);
}

/* Describes this node to admin/. */
static void
http_describe(struct http *h)
{
    const struct settings *s = h->config.node->settings;
    const char *host = h->config.host[0] != '\0' ? h->config.host : "127.0.0.1";

    if (h->config.client_port != 0) {
        snprintf(h->client, sizeof h->client, strchr(host, ':') != NULL ? "[%s]:%u" : "%s:%u", host,
                 h->config.client_port);
    }
    h->self.backend = &h->backend;
    h->admin.backend =
        (struct admin_backend){ http_backend_ask, http_backend_ask_members, &h->self };
    h->admin.client = h->client;
    h->admin.name = *cluster_name_of_id(s->process.node_id, h->name) != '\0' ? h->name : h->client;
    h->admin.host = h->port.host;
    h->admin.loopback = h->port.is_loopback;
    h->admin.token = s->admin.http_token;
    http_follow_settings(h);
    h->admin.clustered = h->config.clustered;
    h->admin.was_ready = &h->was_ready;
    h->admin.hides_keys = !s->admin.dump_enabled;
    h->admin.key_prefix = settings_key_prefix(s);
    h->admin.fits = http_fits;
    h->admin.fits_arg = h->config.node;
    h->admin.commands = (enum settings_commands)s->admin.cluster_commands;
}

void
http_follow_settings(struct http *h)
{
    if (h != NULL) {
        h->admin.logins = node_requires_login(h->config.node);
        h->admin.lacks_users = node_lacks_users(h->config.node);
    }
}

err_t
http_start(struct http *h, struct worker_threads *workers, struct err_detail *d)
{
    sigset_t all, before;

    if (h == NULL) {
        return ERR_OK;
    }
    http_describe(h);
    h->bodies.node = h->config.node;
    h->bodies.admin = &h->admin;
    h->bodies.stop = h->stop;
    internal_client_open(&h->internal, h->config.node, h->config.loop, workers);
    http_backend_init(&h->backend, &h->internal, h->config.members);
    /* Its threads inherit the mask. */
    sigfillset(&all);
    pthread_sigmask(SIG_SETMASK, &all, &before);
    h->server = MHD_start_daemon(
        MHD_USE_INTERNAL_POLLING_THREAD | MHD_USE_THREAD_PER_CONNECTION | MHD_USE_POLL |
            MHD_USE_ITC | MHD_USE_NO_LISTEN_SOCKET,
        0, NULL, NULL, http_on_request, h, MHD_OPTION_CONNECTION_LIMIT,
        HTTP_LIBRARY_MAX, MHD_OPTION_CONNECTION_TIMEOUT,
        (unsigned)HTTP_SILENCE_MAX, MHD_OPTION_CONNECTION_MEMORY_LIMIT, (size_t)HTTP_HEAD_MAX,
        MHD_OPTION_URI_LOG_CALLBACK, http_on_target, h, MHD_OPTION_NOTIFY_COMPLETED, http_on_end, h,
        MHD_OPTION_NOTIFY_CONNECTION, http_listener_on_connection, &h->port, MHD_OPTION_END);
    pthread_sigmask(SIG_SETMASK, &before, NULL);
    if (h->server == NULL) {
        return err_set(d, ERR_IO, "cannot start the HTTP threads");
    }
    http_listener_start(&h->port, h->config.loop, h->server);
    log_line(LOG_LEVEL_INFO, "http: listening on port %u%s", http_listener_number(&h->port, 0),
             h->port.tls != LISTEN_ADDR_TLS_OFF ? " with TLS" : "");
    return ERR_OK;
}

void
http_stop(struct http *h)
{
    if (h == NULL) {
        return;
    }
    internal_client_close(&h->internal);
    (void)eventfd_write(h->stop, 1); /* cannot fail on an eventfd */
    http_listener_close(&h->port);
    if (h->server != NULL) {
        MHD_stop_daemon(h->server);
    }
    http_tls_proxy_wait(&h->port.relays);
    http_backend_fini(&h->backend);
    http_free(h);
}
