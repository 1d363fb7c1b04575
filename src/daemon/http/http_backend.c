#include "daemon/http/http_backend.h"
#include "base/num.h"
#include "daemon/client/internal_client.h"
#include "daemon/http/http_conns.h"
#include "daemon/peer/member_query.h"
#include "node/core/node.h"
#include "node/core/tenant.h"

#include <stdlib.h>

/* The local timeout allows for commands forwarded to other nodes. */
#define HERE_TIMEOUT  (10 * USEC_PER_SEC)
#define WAITING_MAX   (HTTP_CONNECTIONS_MAX - 16) /* leaves room for event streams and /health */
#define GATHER_MAX    16384u /* bytes: shorter parts are sent together */

/* The local connection of a thread that may hold a claim. */
struct kept {
    struct text_client link;
    struct buf act_as; /* the line that has limited its rights, or empty */
};

static pthread_key_t kept_key;
static bool has_kept_key;

static void
kept_free(void *arg)
{
    struct kept *k = arg;

    text_client_close(&k->link);
    buf_free(&k->act_as);
    free(k);
}

void
http_backend_init(struct http_backend *backend, struct internal_client *internal,
                  struct member_query *members)
{
    *backend = (struct http_backend){ .internal = internal, .members = members };
    pthread_mutex_init(&backend->lock, NULL);
    has_kept_key = has_kept_key || pthread_key_create(&kept_key, kept_free) == 0;
}

void
http_backend_fini(struct http_backend *backend)
{
    while (backend->count > 0) {
        text_client_close(&backend->idle[--backend->count]);
    }
}

bool
http_backend_ask_members(void *arg, struct member_request *r, size_t count)
{
    const struct http_backend_user *user = arg;
    struct buf act_as = { 0 };
    bool ok = user->backend->waiting++ < WAITING_MAX &&
              tenant_write_act_as(tenant_follow(user->tenant), &act_as);

    for (size_t i = 0; i < count; i++) {
        r[i].act_as = slice_of(act_as.ptr, act_as.len);
    }
    member_query_run(user->backend->members, r, ok ? count : 0);
    user->backend->waiting--;
    buf_free(&act_as);
    return ok;
}

/* Limits a local connection to the tenant's rights. */
static err_t
backend_act_as(struct text_client *a, const struct tenant *t, struct err_detail *d)
{
    struct buf line = { 0 };
    struct slice reply;
    err_t e = tenant_write_local_act_as(t, &line)
                  ? text_client_send(a, slice_of(line.ptr, line.len), d)
                  : err_set(d, ERR_NOMEM, "out of memory");

    buf_free(&line);
    e = e ? e : text_client_line(a, &reply, d);
    return e || slice_is(reply, "OK") ? e : err_set(d, ERR_DENIED, "the node knows no tenants");
}

err_t
http_backend_open(const struct http_backend_user *user, struct text_client *ret,
                  struct err_detail *d)
{
    const struct tenant *tenant = tenant_follow(user->tenant);
    struct channel link = channel_of(-1);
    err_t e = internal_client_connect(user->backend->internal, NULL, &link.fd, d);

    if (!e) {
        text_client_adopt(ret, &link, "this node", HERE_TIMEOUT);
    }
    return e || tenant == NULL ? e : backend_act_as(ret, tenant, d);
}

/* Takes a local connection from the pool.  False if it is empty. */
static bool
backend_take(struct http_backend *backend, struct text_client *ret)
{
    bool found;

    pthread_mutex_lock(&backend->lock);
    found = backend->count > 0;
    if (found) {
        *ret = backend->idle[--backend->count];
    }
    pthread_mutex_unlock(&backend->lock);
    return found;
}

/* Releases a buffer that a large value has grown. */
static void
backend_shrink(struct text_client *a)
{
    if (a->in.cap > 16 * GATHER_MAX) {
        buf_free(&a->in);
        a->used = 0;
    }
}

/* Returns a fully read connection to the pool, or closes it. */
static void
backend_give(struct http_backend *backend, struct text_client *a)
{
    pthread_mutex_lock(&backend->lock);
    if (backend->count < HTTP_BACKEND_IDLE) {
        backend->idle[backend->count++] = *a;
        a->link = channel_of(-1);
        a->in = (struct buf){ 0 };
    }
    pthread_mutex_unlock(&backend->lock);
    text_client_close(a);
}

/* Sends all parts in as few writes as possible. */
static err_t
backend_send(struct text_client *a, const struct slice *part, size_t parts, struct err_detail *d)
{
    struct buf line = { 0 };
    err_t e = ERR_OK;

    for (size_t i = 0; i < parts && !e; i++) {
        if (part[i].len <= GATHER_MAX) {
            e = buf_add(&line, part[i].ptr, part[i].len) ? ERR_OK : ERR_NOMEM;
            continue;
        }
        e = text_client_send(a, slice_of(line.ptr, line.len), d);
        line.len = 0;
        if (!e) {
            e = text_client_send(a, part[i], d);
        }
    }
    if (!e) {
        e = text_client_send(a, slice_of(line.ptr, line.len), d);
    }
    buf_free(&line);
    return e;
}

/* Returns the length of the value after this line, with its CRLF; 0 if none follows. */
static uint64_t
value_behind(struct slice line)
{
    uint64_t len;
    bool has_value = slice_is(slice_take(&line, ' '), "VA");

    return has_value && num_parse_u64(slice_before(line, ' '), &len) ? len + 2 : 0;
}

static err_t
backend_add(struct buf *ret, struct slice bytes, struct err_detail *d)
{
    return buf_add(ret, bytes.ptr, bytes.len) ? ERR_OK : err_set(d, ERR_NOMEM, "out of memory");
}

static err_t
backend_receive(struct text_client *a, struct buf *ret, struct err_detail *d)
{
    struct slice line;
    uint64_t left;
    bool is_row;
    err_t e;

    do {
        e = text_client_line(a, &line, d);
        if (e) {
            return e;
        }
        is_row = line.len > 5 && memcmp(line.ptr, "STAT ", 5) == 0;
        left = value_behind(line);
        e = backend_add(ret, line, d);
        if (!e) {
            e = backend_add(ret, SLICE("\r\n"), d);
        }
    } while (is_row && !e);
    while (left > 0 && !e) {
        e = text_client_some(a, (size_t)(left < SIZE_MAX ? left : SIZE_MAX), &line, d);
        if (!e) {
            left -= line.len;
            e = backend_add(ret, line, d);
        }
    }
    return e;
}

static bool
kept_describe(const struct http_backend_user *user, struct buf *out)
{
    return user->tenant == NULL || tenant_write_local_act_as(tenant_follow(user->tenant), out);
}

/* Takes the thread's connection if it has the user's rights.  The requests of a proxy may come from
 * several users. */
static bool
kept_take(const struct http_backend_user *user, struct text_client *ret)
{
    struct kept *k = has_kept_key ? pthread_getspecific(kept_key) : NULL;
    struct buf act_as = { 0 };
    bool fits =
        k != NULL && kept_describe(user, &act_as) &&
        slice_eq(slice_of(act_as.ptr, act_as.len), slice_of(k->act_as.ptr, k->act_as.len)) &&
        pthread_setspecific(kept_key, NULL) == 0;

    buf_free(&act_as);
    if (fits) {
        *ret = k->link;
        buf_free(&k->act_as);
        free(k);
    }
    return fits;
}

/* Gives the connection to the thread, in place of any other.  Closes it if out of memory. */
static void
kept_give(const struct http_backend_user *user, struct text_client *a)
{
    struct kept *before = has_kept_key ? pthread_getspecific(kept_key) : NULL;
    struct kept *k = has_kept_key ? calloc(1, sizeof *k) : NULL;

    if (k == NULL) {
        text_client_close(a);
        return;
    }
    k->link = *a;
    if (!kept_describe(user, &k->act_as) || pthread_setspecific(kept_key, k) != 0) {
        kept_free(k);
    } else if (before != NULL) {
        kept_free(before);
    }
}

static bool
reply_may_claim(const struct http_backend *backend, struct slice reply)
{
    const struct pools *pools = settings_pools(backend->internal->node->settings);

    return pools != NULL && pools->has_refill && slice_starts(reply, SLICE("EN "));
}

err_t
http_backend_ask(void *arg, const struct slice *part, size_t parts, struct buf *ret,
                 struct err_detail *d)
{
    const struct http_backend_user *user = arg;
    struct http_backend *backend = user->backend;
    bool is_pooled = user->tenant == NULL;
    struct text_client a = { 0 };
    bool was_kept = kept_take(user, &a);
    size_t start = ret->len;
    err_t e = ERR_OK;

    if (!was_kept && (!is_pooled || !backend_take(backend, &a))) {
        e = http_backend_open(user, &a, d);
    }
    if (!e) {
        e = backend_send(&a, part, parts, d);
    }
    if (!e) {
        e = backend_receive(&a, ret, d);
    }
    backend_shrink(&a);
    if (!e &&
        (was_kept || reply_may_claim(backend, slice_of(ret->ptr + start, ret->len - start)))) {
        kept_give(user, &a);
    } else if (!e && is_pooled) {
        backend_give(backend, &a);
    } else {
        text_client_close(&a);
    }
    return e;
}
