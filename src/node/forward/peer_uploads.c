#include "node/forward/peer_uploads.h"
#include "node/command/execute.h"
#include "node/command/tenant_link.h"
#include "node/core/bulkq.h"
#include "node/core/upload.h"
#include "node/forward/admit.h"
#include "node/forward/peer_answers.h"

#define UPLOADS_MAX 256u /* at once */

bool
peer_uploads_begin(struct peer_uploads *list, const struct exec_origin *from,
                   const struct command *c, struct reply *r)
{
    struct worker *w = from->client->worker;
    struct upload *p = list->count < UPLOADS_MAX ? upload_new(w, c, from->item) : NULL;

    if (!p) {
        store_drop(w->ctx, from->item);
        r->code = list->count < UPLOADS_MAX ? RPL_NO_MEMORY : RPL_PEER_BUSY;
        return false;
    }
    p->id = from->target.frame;
    p->command.request = from->request;
    p->tried_at = from->tried_at;
    p->next = list->first;
    list->first = p;
    list->count++;
    return true;
}

/* Replies to an upload that is complete or has run out of memory, and frees it. */
static void
upload_end(struct client *d, const struct peer_frame *f, struct upload *p, bool whole)
{
    struct worker *w = d->worker;
    struct peer_answers a = { .d = d, .asked = f, .allowance = SIZE_MAX };
    struct item *item = p->item;
    struct reply r = { 0 };
    struct reply denial = { .code = d->tenant ? tenant_link_admit(d, &p->command) : RPL_OK };
    struct exec_origin from = { .client = d,
                                .target = { .is_peer = true, .frame = f->id },
                                .item = item,
                                .request = p->command.request,
                                .tried_at = p->tried_at };
    struct admission admission =
        admit_command(d, &p->command, ADMIT_PEER_UPLOAD_END, ROUTE_UNKNOWN);

    p->item = NULL;
    /* Its sender tries again while the old value is read. */
    if (admission.verdict == ADMIT_RUN && whole && w->flash &&
        flash_admit_waits_for_value(d, &p->command, false)) {
        admission = (struct admission){ .verdict = ADMIT_REFUSE, .node = ROUTE_NO_NODE };
    }
    if (admission.verdict == ADMIT_REFUSE) {
        store_drop(w->ctx, item);
        peer_answers_refuse(&a, 0, PEER_NOT_OWNER, peer_answers_owner(&a, admission.node));
    } else if (denial.code != RPL_OK) {
        store_drop(w->ctx, item); /* the pools have changed meanwhile */
        peer_answers_put(&a, 0, &p->command, &denial);
    } else if (!whole) {
        struct exec_ctx x;

        store_drop(w->ctx, item);
        exec_ctx_init(&x, d);
        execute_starved(&x, &p->command, &r);
        peer_answers_put(&a, 0, &p->command, &r);
    } else if (exec_owned(&from, &p->command, &r)) {
        peer_answers_put(&a, 0, &p->command, &r);
    }
    peer_answers_end(&a);
    upload_free(w, p);
}

bool
peer_uploads_on_part(struct client *peer, struct peer_uploads *list, const struct peer_frame *f,
                     struct slice body)
{
    struct upload **at = &list->first, *p;
    bool last = (f->flags & PEER_LAST) != 0;

    while (*at && (*at)->id != f->id) {
        at = &(*at)->next;
    }
    if ((p = *at) == NULL) {
        return true; /* it was refused already */
    }
    if (body.len > p->cursor.left || last != (body.len == p->cursor.left)) {
        return false;
    }
    if (peer->tenant && body.len >= PEER_PART_MAX) { /* a trickle is no progress */
        p->since = store_seconds(peer->worker->ctx);
    }
    bool is_stored = upload_write(peer->worker, &p->cursor, &body);

    if (!is_stored || last) {
        *at = p->next;
        list->count--;
        upload_end(peer, f, p, is_stored);
    }
    return true;
}

void
peer_uploads_drop(struct worker *w, struct peer_uploads *list)
{
    for (struct upload *p; (p = list->first) != NULL; list->count--) {
        list->first = p->next;
        upload_free(w, p);
    }
}
