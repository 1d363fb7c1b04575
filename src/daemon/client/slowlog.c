#include "daemon/client/slowlog.h"
#include "base/log.h"
#include "cluster/view.h"
#include "node/stats/slow_commands.h"

#include <string.h>

#define LINES_MAX 10u /* per second, so that logging adds no latency */
#define FIELDS     7

static void
note_log(const struct worker *w, const struct slow_commands_note *n, uint64_t missed)
{
    struct log_field field[FIELDS];
    const char *word = n->op != OP_ERROR ? op_word(n->op) : NULL;
    char node[CLUSTER_NAME_MAX];
    size_t count = 0;

    field[count++] = (struct log_field){ .name = "us", .number = n->took };
    if (word != NULL) {
        field[count++] = (struct log_field){ "command", slice_of(word, strlen(word)), 0 };
    }
    if (n->key_len > 0) {
        field[count++] = (struct log_field){ "key", slice_of(n->key, n->key_len), 0 };
    }
    if (n->node != 0) {
        view_name(w->view, n->node, node);
        field[count++] = (struct log_field){ "node", slice_of(node, strlen(node)), 0 };
    }
    if (n->commands > 1) {
        field[count++] = (struct log_field){ .name = "commands", .number = n->commands };
    }
    field[count++] = (struct log_field){ .name = "worker", .number = w->index };
    if (missed > 0) {
        field[count++] = (struct log_field){ .name = "not_logged", .number = (int64_t)missed };
    }
    log_fields(LOG_LEVEL_WARNING, field, count, "slow: %s took longer than slow_log",
              n->commands > 1 ? "a batch of commands (one is shown)"
              : n->node != 0  ? "a forwarded command"
                              : "a command");
}

void
slowlog_turn(struct log_limit *l, struct worker *w, usec_t took)
{
    struct slow_commands *s = w->slow;

    slow_commands_turn(w, took);
    if (s->count == 0 || SETTINGS_LIVE(w->node->settings->log.slow_log) == 0) {
        s->count = s->missed = 0;
        return;
    }
    for (unsigned i = 0; i < s->count; i++) {
        uint64_t missed;

        if (log_limit_allow(l, w->now, LINES_MAX, &missed)) {
            note_log(w, &s->note[i], missed);
        }
    }
    l->missed += s->missed;
    s->count = s->missed = 0;
}
