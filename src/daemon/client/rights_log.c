#include "daemon/client/rights_log.h"
#include "base/log.h"
#include "node/auth/login_check.h"
#include "node/core/gateway_table.h"
#include "node/core/tenant.h"

#define LINES_MAX 2 /* of a worker, for log_limit_allow() */

static struct log_field
field_of(const char *name, const char *text)
{
    return (struct log_field){ name, slice_of(text, strlen(text)), 0 };
}

static void
refusal_log(const struct refusal_note *note, uint64_t missed)
{
    struct log_field field[6];
    size_t count = 0;
    char from[140];

    conn_addr_print(&note->from, from, sizeof from);
    field[count++] = field_of("from", from);
    field[count++] = (struct log_field){ "user", slice_of(note->user, note->user_len), 0 };
    field[count++] = field_of("command", note->command);
    if (note->pool != NULL) {
        field[count++] = field_of("pool", note->pool);
    }
    if (note->key_len > 0) {
        field[count++] = (struct log_field){ "key", slice_of(note->key, note->key_len), 0 };
    }
    if (missed > 0) {
        field[count++] = (struct log_field){ .name = "not_logged", .number = (int64_t)missed };
    }
    log_fields(LOG_LEVEL_WARNING, field, count, "auth: command refused, %s",
               strchr(reply_text(note->why), ' ') + 1);
}

void
rights_log_refusals(struct log_limit *limit, struct worker *w)
{
    struct refusal_note *note = &w->login_state->refusal;
    uint64_t missed;

    if (note->count == 0) {
        return;
    }
    if (log_limit_allow(limit, w->now, LINES_MAX, &missed)) {
        refusal_log(note, missed);
    }
    limit->missed += note->count - 1;
    note->count = 0;
}

static void
former_tenants_log(const struct pools *before, const struct pools *now, struct auth *users)
{
    for (unsigned i = 0; i < before->tenant_count; i++) {
        struct slice name = before->tenant[i].name;
        char text[LOG_QUOTE_MAX];

        if (users != NULL && pools_find_tenant(now, name) == NULL &&
            (auth_get_lookup(users) != NULL || auth_has_user(users, name))) {
            log_line(LOG_LEVEL_WARNING,
                     "auth: no pool names the user %s any more; its logins now have all rights",
                     log_quote(name, text));
        }
    }
}

static void
older_review(struct rights_log *l, const struct node *n, usec_t time)
{
    const struct view *v = n->view;
    bool has_older = gateway_table_sum(n->gateways, time).older > 0;

    for (uint16_t i = 0; v != NULL && !v->is_gateway && i < v->count; i++) {
        has_older |= v->node[i].state < MEMBER_DEAD && !member_can(&v->node[i].info, CAN_POOLS);
    }
    if (has_older && !l->has_older) {
        log_line(LOG_LEVEL_WARNING, "auth: a node or gateway of an older release knows no tenants; "
                                    "its clients have all rights until it is upgraded");
    }
    l->has_older = has_older;
    l->older_at = time + USEC_PER_SEC;
}

void
rights_log_review(struct rights_log *l, const struct node *n, usec_t time)
{
    bool knows_pools = node_knows_pools(n);
    const struct pools *pools = settings_pools(n->settings);
    struct slice forced = tenant_of_gateway(n);
    bool has_tenants = pools != NULL && pools->tenant_count > 0;
    bool is_open = tenant_is_bypassed(n);
    bool is_unnamed = forced.len > 0 && knows_pools && pools_find_tenant(pools, forced) == NULL;
    char text[LOG_QUOTE_MAX];

    if (l->pools != NULL && l->pools != pools && forced.len == 0) {
        former_tenants_log(l->pools, pools, n->auth);
    }
    if (is_open && !l->is_open) {
        log_line(LOG_LEVEL_WARNING,
                 "auth: pools name users, but clients without a login have all rights here; set "
                 "auth_file and require_login, or tenant on a gateway");
    }
    if (is_unnamed && !l->is_unnamed) {
        log_line(LOG_LEVEL_ERROR,
                 "auth: no pool names the tenant %s of this gateway; it refuses all keys",
                 log_quote(forced, text));
    }
    if (has_tenants && time >= l->older_at) {
        older_review(l, n, time);
    }
    l->pools = pools;
    l->is_open = is_open;
    l->is_unnamed = is_unnamed;
}
