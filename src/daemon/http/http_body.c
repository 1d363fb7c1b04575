#include "daemon/http/http_body.h"
#include "node/core/node.h"

#include <microhttpd.h>
#include <poll.h>
#include <sys/socket.h>

#define LARGE     (128u << 10) /* bytes; smaller bodies are not counted */
#define POOL_PART 4u           /* of the node's buffers */
#define ROOM_WAIT (5 * USEC_PER_SEC)
#define RETRY_MS  10

/* Returns the amount reserved, or 0 if there is no room now. */
static size_t
room_reserve(struct http_body_pool *p, size_t bytes)
{
    size_t most = settings_buffer_total(p->node->settings) / POOL_PART;
    size_t used = atomic_load(&p->used);

    bytes = bytes < most ? bytes : most;
    do {
        if (used + bytes > most) {
            return 0;
        }
    } while (!atomic_compare_exchange_weak(&p->used, &used, used + bytes));
    buffer_budget_add(&p->node->buffers, BUFFER_CLIENTS, (int64_t)bytes);
    return bytes;
}

static void
room_release(struct http_body_pool *p, size_t reserved)
{
    if (reserved > 0) {
        buffer_budget_add(&p->node->buffers, BUFFER_CLIENTS, -(int64_t)reserved);
        atomic_fetch_sub(&p->used, reserved);
    }
}

/* Sleeps briefly.  Returns false at the deadline or at shutdown. */
static bool
room_wait(const struct http_body_pool *p, usec_t deadline)
{
    struct pollfd stop = { .fd = p->stop, .events = POLLIN };

    return clock_now() < deadline && poll(&stop, 1, RETRY_MS) <= 0;
}

/* Writes the response to the socket and frees r->body.  libmicrohttpd 0.9 cannot respond while it
 * reads a body. */
static bool
refusal_send(int fd, struct admin_response *r)
{
    struct buf all = { 0 };
    bool ok = buf_printf(&all,
                         "HTTP/1.1 %u %s\r\nConnection: close\r\nContent-Type: %s\r\n"
                         "X-Content-Type-Options: nosniff\r\nContent-Length: %zu\r\n\r\n",
                         r->status, MHD_get_reason_phrase_for(r->status), r->type, r->body.len) &&
              buf_add(&all, r->body.ptr, r->body.len) &&
              send(fd, all.ptr, all.len, MSG_NOSIGNAL) == (ssize_t)all.len;

    buf_free(&all);
    buf_free(&r->body);
    return ok;
}

void
http_body_refuse_size(const struct http_body *b, struct admin_response *r)
{
    admin_refuse(r, 413, "a body has at most %zu bytes (item_size_max)", b->max);
}

static void
room_refuse(struct admin_response *r)
{
    admin_refuse(r, 503, "other requests use the memory for large bodies, try again");
}

/* Waits for room if the body grows large with len more bytes.  Returns false if there is none. */
static bool
body_admit(struct http_body_pool *p, struct http_body *b, size_t len)
{
    usec_t deadline = clock_now() + ROOM_WAIT;

    while (b->reserved == 0 && b->bytes.len + len > LARGE) {
        b->reserved = room_reserve(p, b->expected);
        if (b->reserved == 0 && !room_wait(p, deadline)) {
            return false;
        }
    }
    return true;
}

void
http_body_free(struct http_body_pool *p, struct http_body *b)
{
    buf_free(&b->bytes);
    room_release(p, b->reserved);
    b->reserved = 0;
}

bool
http_body_take(struct http_body_pool *p, struct http_body *b, struct MHD_Connection *connection,
               struct slice bytes)
{
    const union MHD_ConnectionInfo *info;
    struct admin_response r = { 0 };

    if (b->dropped > 0) {
        b->dropped += bytes.len;
        return b->dropped <= b->max + HTTP_BODY_DROPPED_MAX;
    }
    if (b->expected > b->max || bytes.len > b->max - b->bytes.len) {
        http_body_refuse_size(b, &r);
    } else if (!body_admit(p, b, bytes.len)) {
        room_refuse(&r);
    } else {
        return buf_add(&b->bytes, bytes.ptr, bytes.len);
    }
    http_body_free(p, b);
    b->dropped = bytes.len;
    info = MHD_get_connection_info(connection, MHD_CONNECTION_INFO_CONNECTION_FD);
    return refusal_send(info != NULL ? info->connect_fd : -1, &r);
}

void
http_body_answer(struct http_body_pool *p, struct http_body *b, const struct admin_request *q,
                 struct admin_response *r)
{
    usec_t deadline = clock_now() + ROOM_WAIT;

    admin_answer(p->admin, q, r);
    if (b->reserved > 0 || r->body.len <= LARGE || !slice_is(q->method, "GET")) {
        return;
    }
    size_t len = r->body.len;
    b->reserved = room_reserve(p, len);
    if (b->reserved > 0) {
        return;
    }
    buf_free(&r->body);
    while (b->reserved == 0 && room_wait(p, deadline)) {
        b->reserved = room_reserve(p, len);
    }
    if (b->reserved > 0) {
        admin_answer(p->admin, q, r);
    } else {
        *r = (struct admin_response){ 0 };
        room_refuse(r);
    }
}
