#include "daemon/config_relay.h"
#include "base/log.h"
#include "daemon/peer/member_query.h"
#include "encoding/sanitize.h"
#include "node/core/node_config.h"

static void
answer_set(struct node_config_member *m)
{
    static const char refused[] = "CLIENT_ERROR ";
    struct buf *reply = &m->request.replies;
    struct slice line = slice_of(reply->ptr, reply->len > 2 ? reply->len - 2 : 0);

    sanitize_text(reply->ptr, line.len);
    if (m->request.error) {
        line = slice_of(m->request.why.text, strlen(m->request.why.text));
    } else if (slice_is(line, "ERROR")) {
        line = SLICE("its version cannot change settings; it needs a restart");
    } else if (line.len >= sizeof refused && memcmp(line.ptr, refused, strlen(refused)) == 0) {
        line = slice_from(line, strlen(refused));
    }
    err_set(&m->answer, ERR_OK, "%.*s", (int)line.len, line.ptr);
    buf_free(reply);
}

/* Counts one member.  After the last, publishes all answers. */
static void
relay_on_done(void *arg)
{
    struct node_config_relay *job = arg;
    const unsigned count = job->count;

    if (atomic_fetch_add(&job->ended, 1) + 1 < count) {
        return;
    }
    for (struct node_config_member *m = job->member; m < job->member + count; m++) {
        if (m->answer.text[0] == '\0') {
            answer_set(m);
        }
        if (job->is_logged && strcmp(m->answer.text, "OK") != 0) {
            log_line(LOG_LEVEL_WARNING, "gateway: a node has not executed \"%.*s\": %s",
                     (int)strcspn(job->line, "\r"), job->line, m->answer.text);
        }
    }
    atomic_store_explicit(&job->done, count, memory_order_release);
}

void
config_relay_start(struct member_query *q, struct node_config_relay *job)
{
    for (unsigned i = 0, count = job->count; i < count; i++) {
        struct member_request *r = &job->member[i].request;

        *r = (struct member_request){ .is_exclusive = true, .done = relay_on_done, .arg = job };
        r->lines = (struct buf){ .ptr = job->line, .len = strlen(job->line) }; /* borrowed */
        (void)addr_print(&job->member[i].addr, r->address);
        if (job->member[i].answer.text[0] == '\0') {
            member_query_post(q, r);
        } else {
            relay_on_done(job);
        }
    }
}
