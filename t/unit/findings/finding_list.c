#include "findings/finding_text.h"

#include <criterion/criterion.h>
#include <stdio.h>

static const char *
line_of(const struct finding *f)
{
    static char text[FINDING_TEXT_MAX];

    return finding_text_line(f, text);
}

Test(finding_list, every_row_has_words_and_survives_its_rows)
{
    for (enum finding_id id = 0; id < FINDINGS; id++) {
        const struct finding_row *row = &finding_table[id];
        struct finding_list l = { .node = SLICE("n0") };
        struct buf rows = { 0 };
        char text[FINDING_TEXT_MAX];
        struct finding read;

        cr_expect(id == 0 || row[-1].level <= row->level, "%s is in its section", row->name);
        cr_expect(*row->cause != '\0' && *row->remedy != '\0' && strlen(row->label) <= 12);
        finding_list_add(&l, id, 7, "a\tb\tc");
        cr_assert(finding_text_write(l.row, 0, &rows));
        struct slice rest = slice_of(rows.ptr, rows.len);

        cr_assert(finding_text_read(&rest, &read) && read.id == id && read.level == row->level);
        cr_expect_str_eq(line_of(&read), finding_text_line(l.row, text));
        cr_expect(strpbrk(text, "{}") == NULL, "%s", text);
        finding_list_fini(&l);
        buf_free(&rows);
    }
}

Test(finding_list, nodes_share_a_line_with_the_worst_figure)
{
    struct finding_list l = { .row = NULL };

    for (unsigned i = 0; i < 5; i++) {
        l.node = slice_of(&"abcde"[i], 1);
        finding_list_add(&l, FINDING_gateway_silent, i % 4, "%u s", i % 4);
    }
    cr_assert(l.count == 1);
    cr_expect(strstr(line_of(l.row), "a, b, c and 2 more: not checked, no report for 3 s;"));
    finding_list_fini(&l);
}

Test(finding_list, full_list_keeps_the_worst_and_admits_the_loss)
{
    static const enum finding_id notes[] = { FINDING_pool_unused, FINDING_pool_too_small,
                                             FINDING_pool_unreserved, FINDING_unsaved };
    struct finding_list l = { .row = NULL };

    for (unsigned i = 0; i < 2 * FINDING_LIST_MAX; i++) {
        finding_list_add(&l, notes[i % 4], 0, "%u", i);
    }
    cr_expect_str_eq(finding_text_health(&l), "ok");
    finding_list_add_if(&l, FINDING_isolated, true);
    cr_assert(finding_list_finish(&l) && l.count == FINDING_LIST_MAX);
    cr_expect(l.row[0].id == FINDING_isolated && l.row[1].id == FINDING_unknown);
    finding_list_fini(&l);
}

Test(finding_list, too_many_of_one_name_are_admitted_and_change_no_verdict)
{
    static const enum finding_id kinds[] = { FINDING_pool_unused, FINDING_dead };

    for (size_t k = 0; k < sizeof kinds / sizeof *kinds; k++) {
        struct finding_list l = { .row = NULL };
        bool is_admitted = false;

        for (unsigned i = 0; i <= FINDING_LIST_SAME_MAX; i++) {
            finding_list_add(&l, kinds[k], 0, "%u", i);
        }
        const char *health = finding_text_health(&l);

        cr_assert(finding_list_finish(&l));
        for (size_t i = 0; i < l.count; i++) {
            is_admitted |= l.row[i].id == FINDING_unknown;
        }
        cr_expect(is_admitted);
        cr_expect_str_eq(finding_text_health(&l), health);
        finding_list_fini(&l);
    }
}

Test(finding_list, text_that_is_cut_ends_in_dots)
{
    struct finding_list l = { .row = NULL };

    finding_list_add(&l, FINDING_unsaved, 0, "%0500d", 0);
    cr_expect(strstr(line_of(l.row), "000...; put it"));
    finding_list_fini(&l);
}

Test(finding_list, placeholder_in_a_name_or_key_stays_as_it_is)
{
    static const char *const names[] = { "{on}", "a{nodes}{s}:", "{at}{prefix}", "{on\\}", "}{" };

    for (size_t i = 0; i < sizeof names / sizeof *names; i++) {
        struct finding_list l = { .node = SLICE("n0") };
        struct buf rows = { 0 };
        struct finding read;
        char wanted[256];

        finding_list_add(&l, FINDING_prefix_floods, 0, "%s\t9 %%\tadd %s", names[i], names[i]);
        finding_list_add(&l, FINDING_dead, 0, "%s\t1 s", names[i]);
        snprintf(wanted, sizeof wanted, "%s for 1 s;", names[i]);
        cr_expect(strstr(line_of(&l.row[0]), wanted), "%s", line_of(&l.row[0]));
        cr_expect_str_eq(l.row[0].subject, names[i]);

        cr_assert(finding_text_write(&l.row[1], 0, &rows));
        struct slice rest = slice_of(rows.ptr, rows.len);

        cr_assert(finding_text_read(&rest, &read));
        snprintf(wanted, sizeof wanted,
                 "keys with %s push out others: they are 9 %% of the written bytes; to stop that, "
                 "add %s",
                 names[i], names[i]);
        cr_expect_str_eq(line_of(&read), wanted);
        finding_list_fini(&l);
        buf_free(&rows);
    }
}

Test(finding_list, finding_of_a_later_release_is_shown_as_text_and_is_not_healthy)
{
    struct slice rows = SLICE("STAT 0:name later\r\nSTAT 0:level grave\r\n"
                              "STAT 0:cause a\033[2J\nb {prefix}\r\nSTAT 0:remedy {\r\n");
    struct finding f;

    cr_assert(finding_text_read(&rows, &f));
    cr_expect(f.id == FINDINGS && f.level == FINDING_CRITICAL);
    cr_expect_str_eq(line_of(&f), "a?[2J?b (hidden); {");
}
