#include "types/command.h"
#include "types/metrics.h"
#include "types/reply.h"
#include "types/stat_table.h"

#include <criterion/criterion.h>
#include <criterion/new/assert.h>

static bool
same_text(const char *a, const char *b)
{
    return a != NULL && b != NULL && strcmp(a, b) == 0;
}

/* A word means one command. */
Test(tables, command_words_are_unique_and_explained)
{
    for (int i = 0; i < OPS; i++) {
        for (int j = 0; j < i; j++) {
            cr_expect(not(same_text(op_word((enum op)i), op_word((enum op)j))), "%s",
                      op_word((enum op)i));
        }
        cr_expect(lt(sz, 0, strlen(op_rows[i].help)), "%d", i);
    }
    cr_expect_str_eq(op_word(OP_META_GET), "mg");
    cr_expect(eq(ptr, (void *)(uintptr_t)op_word(OP_NOOP), NULL));
    cr_expect(eq(int, op_kind(OP_GATS), KIND_RETRIEVE));
    cr_expect(eq(int, op_kind(OP_CAS), KIND_STORE));
    cr_expect(eq(int, op_kind(OP_TOUCH), KIND_MODIFY));
    cr_expect(eq(int, op_kind(OP_META_NOOP), KIND_META));
    cr_expect(eq(int, op_kind(OP_STATS), KIND_ADMIN));
}

Test(tables, command_flags_fit_together)
{
    for (enum op op = 0; op < OPS; op++) {
        const struct op_row *row = &op_rows[op];
        bool has_key = op_has(op, CMD_KEY);

        cr_expect(row->wire < 128 && (!has_key || row->wire != 0), "%s", row->help);
        cr_expect(has_key || !op_has(op, CMD_VALUE | CMD_MULTIGET | CMD_READ), "%s", row->help);
        cr_expect(op_has(op, CMD_WRITE | CMD_TRANSACTION) || !op_has(op, CMD_VALUE), "%s",
                  row->help);
        cr_expect(row->kind != KIND_STORE || op_has(op, CMD_VALUE), "%s", row->help);
        cr_expect(row->kind != KIND_RETRIEVE || !row->word || op_has(op, CMD_MULTIGET), "%s",
                  row->help);
    }
}

/* What memcached tells operators in words of their own. */
static bool
is_operators(const char *text)
{
    static const char *const word[] = { "BADCLASS ",   "BUSY ", "Error TLS",       "NOSPARE ",
                                        "NOTSTARTED ", "SAME ", "WATCHER_FAILED ",
                                        "WATCHER_TOO_MANY " };
    bool known = false;

    for (size_t i = 0; i < sizeof word / sizeof *word; i++) {
        known |= strncmp(text, word[i], strlen(word[i])) == 0;
    }
    return known;
}

/* Clients tell errors by their first word and lines by their end: a text must not confuse them. */
Test(tables, error_texts_start_as_clients_expect)
{
    for (int i = 0; i < REPLIES; i++) {
        enum reply_code code = (enum reply_code)i;
        const char     *text = reply_text(code);
        const char     *meta = reply_meta(code);

        if (text != NULL) {
            cr_expect(eq(ptr, strpbrk(text, "\r\n"), NULL), "%s", text);
        }
        if (meta != NULL) {
            cr_expect(eq(sz, strlen(meta), 2), "%s", meta);
        }
        if (reply_is_error(code)) {
            cr_expect(ne(ptr, (void *)(uintptr_t)text, NULL), "%d", i);
            cr_expect(ne(int, reply_status(code), 0), "%s", text);
            cr_expect(strncmp(text, "ERROR", 5) == 0 || strncmp(text, "CLIENT_ERROR ", 13) == 0 ||
                          strncmp(text, "SERVER_ERROR ", 13) == 0 ||
                          code == RPL_SHUTDOWN_REFUSED || /* memcached's has a colon */
                          strncmp(text, "MEMLIMIT_", 9) == 0 || is_operators(text),
                      "%s", text);
        }
    }
    cr_expect(not(reply_is_error(RPL_NOTHING)));
    cr_expect(reply_is_error(RPL_ERROR));
}

static struct metrics     metrics_a;
static struct metrics     metrics_b;
static struct metrics_sum metrics_now;
static struct metrics_sum metrics_base;

/* A key is unique in its group, a metric among all rows, and an export's number in its group. */
Test(tables, statistics_are_unique_and_explained)
{
    const struct statistic *group = stat_table_rows;

    for (const struct statistic *a = stat_table_rows; a->form != STATISTIC_END; a++) {
        const char *what = a->key ? a->key : a->metric;
        const char *help =
            a->help ? a->help : stat_table_find_family(stat_table_family_name(a->metric))->help;

        group = a->form == STATISTIC_GROUP ? a : group;
        cr_expect(help && help[0] != '\0', "%s", what);
        for (const struct statistic *b = stat_table_rows; b < a; b++) {
            cr_expect(not(b > group && same_text(a->key, b->key)), "%s", what);
            cr_expect(not(b->form != STATISTIC_FAMILY && same_text(a->metric, b->metric)), "%s",
                      what);
        }
        if (a->form == STATISTIC_COMPUTED && a->number != STATISTIC_BY_CODE) {
            cr_expect(stat_table_find_export(group->key, a->number) == a, "%s", what);
            cr_expect(a->number == 0 || stat_table_find_export(group->key, a->number - 1), "%s",
                      what);
        }
    }
}

/* Prometheus wants one kind and one help for a name, and counters called _total. */
Test(tables, metrics_of_one_name_share_a_family)
{
    for (const struct statistic *a = stat_table_rows; a->form != STATISTIC_END; a++) {
        struct slice name = stat_table_family_name(a->metric ? a->metric : "");
        const struct statistic *family = a->metric ? stat_table_find_family(name) : a;
        bool is_total = name.len > 6 && slice_is(slice_from(name, name.len - 6), "_total");

        cr_expect(not(a->metric && is_total != (a->kind == METRIC_COUNTER)), "%s", a->metric);
        cr_expect(family->kind == a->kind, "%s", a->metric);
        cr_expect(family == a || (family->form == STATISTIC_FAMILY && a->form != STATISTIC_FAMILY),
                  "%s", a->metric);
    }
}

/* "stats reset" takes counters back to zero and leaves gauges alone. */
Test(tables, a_baseline_hides_counters_only)
{
    metric_add(&metrics_a, M_CMD_GET, 5);
    metric_add(&metrics_b, M_CMD_GET, 7);
    metric_add(&metrics_a, M_CURR_CONNS, 3);
    metric_add(&metrics_b, M_CURR_CONNS, -1);
    metrics_collect(&metrics_base, &metrics_a);
    metrics_collect(&metrics_base, &metrics_b);
    metric_add(&metrics_b, M_CMD_GET, 30);
    metrics_collect(&metrics_now, &metrics_a);
    metrics_collect(&metrics_now, &metrics_b);
    cr_expect(eq(i64, metrics_now.value[M_CMD_GET], 42));
    cr_expect(eq(i64, metrics_since(&metrics_now, &metrics_base, M_CMD_GET), 30));
    cr_expect(eq(i64, metrics_since(&metrics_now, &metrics_base, M_CURR_CONNS), 2));
}
