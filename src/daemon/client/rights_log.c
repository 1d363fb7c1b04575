#include "daemon/client/rights_log.h"
#include "base/log.h"
#include "node/auth/login_check.h"
#include "node/stats/own_findings.h"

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
    if (note->why != RPL_TENANT_EARLY && note->why != RPL_DENIED_COMMAND) { /* a pool would help */
        own_findings_note_refusal(w, slice_of(note->user, note->user_len),
                                  slice_of(note->key, note->key_len), note->count);
    }
    limit->missed += note->count - 1;
    note->count = 0;
}
