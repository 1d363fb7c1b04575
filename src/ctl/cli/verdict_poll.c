#include "ctl/cli/verdict_poll.h"
#include "ctl/cli/stat_query.h"
#include "encoding/stat_rows.h"
#include "findings/verdict.h"

#define TIMEOUT (2 * USEC_PER_SEC)

static err_t
poll_add(struct member_poll *p, struct slice key_prefix, struct verdict *v, struct err_detail *d)
{
    err_t e = member_poll_run(p, d);

    for (const struct member_reply *r = p->reply; !e && r < p->reply + p->count; r++) {
        if (!r->is_skipped) {
            v->stripped = r->is_direct ? SLICE("") : key_prefix;
            verdict_add(v, &r->member, &r->first, r->error ? r->why.text : NULL);
        }
    }
    return e;
}

err_t
verdict_poll_run(struct member_poll *poll, struct slice release, struct finding_list *ret,
                 struct err_detail *d)
{
    struct member_poll own = { .link = poll->link, .commands = verdict_commands_of(release) };
    struct verdict v = { .cluster = poll->cluster };
    struct buf settings = { 0 };
    err_t e = ERR_OK;

    poll->timeout = poll->link->timeout < TIMEOUT ? poll->link->timeout : TIMEOUT;
    poll->skips = member_poll_is_down;
    poll->choose = verdict_commands;
    if (v.cluster.len == 0 || stat_rows_says(v.cluster, "gateway", "yes")) {
        e = poll_add(&own, SLICE(""), &v, d);
    }
    if (!e && stat_rows_says(v.cluster, "gateway", "yes")) {
        e = stat_query_ask(poll->link, "stats settings all", &settings, d);
        e = e == ERR_DENIED ? ERR_OK : e;
    }
    if (!e && v.cluster.len > 0) {
        e = poll_add(poll, stat_rows_find(stat_query_of(&settings), "key_prefix"), &v, d);
    }
    if (!e && !verdict_finish(&v)) {
        e = err_set(d, ERR_NOMEM, "out of memory for the findings");
    }
    *ret = v.list;
    v.list = (struct finding_list){ .row = NULL };
    verdict_fini(&v);
    buf_free(&settings);
    member_poll_fini(&own);
    member_poll_fini(poll);
    return e;
}
