/*
 * admin_findings.c - serves /findings, the verdict on the whole cluster.
 *
 * Tested in t/integration/findings.py.
 */
#include "admin/admin_handler.h"
#include "findings/finding_text.h"
#include "findings/verdict.h"

static bool
poll_add(struct call *c, struct admin_poll *p, struct verdict *v)
{
    if (!admin_poll_run(c, v->cluster, p)) {
        return false;
    }
    for (const struct admin_reply *r = p->reply; r < p->reply + p->count; r++) {
        if (!r->is_skipped) {
            verdict_add(v, &r->member, &r->rows, r->status != 0 ? r->why.text : NULL);
        }
    }
    return true;
}

bool
admin_findings_merge(struct call *c, struct finding_list *ret)
{
    struct buf cluster = { 0 };
    bool ok = admin_ask_rows(c, "stats cluster", &cluster);
    struct verdict v = { .cluster = slice_of(cluster.ptr, cluster.len),
                         .stripped = c->admin->key_prefix };
    const struct listed_member self = admin_poll_self(c, v.cluster);
    struct admin_poll members = { .choose = verdict_commands };
    struct admin_poll gateway = { .commands = "stats findings", .only = &self };

    ok = ok && (!stat_rows_says(v.cluster, "gateway", "yes") || poll_add(c, &gateway, &v)) &&
         poll_add(c, &members, &v);
    if (ok && !verdict_finish(&v)) {
        admin_refuse(c->response, 500, "out of memory");
        ok = false;
    }
    *ret = v.list;
    v.list = (struct finding_list){ .row = NULL };
    verdict_fini(&v);
    admin_poll_fini(&gateway);
    admin_poll_fini(&members);
    buf_free(&cluster);
    return ok;
}

void
admin_findings(struct call *c)
{
    struct finding_list list;

    if (admin_findings_merge(c, &list)) {
        struct json j = admin_json(c);

        finding_text_json(&list, false, &j);
        admin_json_end(c, &j);
    }
    finding_list_fini(&list);
}
