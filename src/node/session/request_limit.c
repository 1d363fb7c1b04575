#include "node/session/request_limit.h"

#include <assert.h>
#include <string.h>

void
request_limit_init(struct worker *w)
{
    struct time_slice *q = &w->time_slice;
    bool has_limit = w->node->settings->net.read_buf_mem_limit > 0;

    w->replies_max = has_limit ? worker_buffer_share(w) / REQUEST_LIMIT_REPLY_BYTES : SIZE_MAX;
    w->limits_requests = has_limit || q->is_exact;
    q->ignores_clock = q->is_exact && q->requests_max > w->replies_max;
}

/* Returns the end of the first line, which the parser has found before. */
static const char *
line_end(struct slice in)
{
    const char *end = memchr(in.ptr, '\n', in.len);

    assert(end);
    return end;
}

/* True if the i-th command of the batch begins a multiget that exceeds the limit. */
static bool
has_too_many_keys(const struct worker *w, unsigned i)
{
    const struct command *c = &w->batch[i];
    size_t keys = 1;

    if (!command_has_more_keys(c) || w->marks[i].parser.text.in_keys ||
        w->marks[i].in.len / 2 <= w->replies_max) {
        return false;
    }
    for (const char *p = c->key.ptr, *end = line_end(w->marks[i].in); p + 1 < end; p++) {
        keys += p[0] == ' ' && p[1] != ' ' && p[1] != '\r';
    }
    return keys > w->replies_max;
}

unsigned
request_limit_admit(const struct client *d, unsigned n, unsigned done)
{
    const struct worker *w = d->worker;

    if (w->time_slice.is_exact && done > w->replies_max && client_owes(d)) {
        return 0;
    }
    for (unsigned i = 0; i < n; i++) {
        if (has_too_many_keys(w, i)) {
            return i;
        }
    }
    return n;
}

void
request_limit_refuse(struct client *d)
{
    static const struct command line = { .protocol = PROTO_TEXT };
    static const struct reply refusal = { .code = RPL_NO_MEMORY_GET };

    if (!has_too_many_keys(d->worker, 0)) {
        client_fail(d, M_RESP_BUF_OOM);
        return;
    }
    metric_add(&d->worker->metrics, M_RESP_BUF_OOM, 1);
    d->in.rest = slice_from(d->in.rest, (size_t)(line_end(d->in.rest) + 1 - d->in.rest.ptr));
    d->parser = (union parser){ 0 };
    client_reply(d, &line, &refusal);
}

unsigned
request_limit_count(const struct worker *w, unsigned n)
{
    unsigned count = n;

    for (unsigned i = 0; w->time_slice.is_exact && i < n; i++) {
        count -= command_has_more_keys(&w->batch[i]);
    }
    return count;
}
