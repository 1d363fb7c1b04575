/*
 * findings.c - fuzzes the rules and the verdict: any replies give sorted findings of one line each.
 *
 * parser: src/findings/finding_text.c src/findings/verdict.c src/findings/cluster_rules.c
 */
#include "encoding/stat_lists.h"
#include "findings/finding_text.h"
#include "findings/server_rules.h"
#include "findings/verdict.h"
#include <assert.h>

int LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t len);

int
LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t len)
{
    struct buf rows = { 0 };
    bool ok = buf_add(&rows, bytes, len);
    struct verdict v = { .cluster = stat_lists_find(&rows, "stats cluster") };
    struct slice list[SERVER_LISTS] = { [SERVER_LIST_NODE] = slice_of(bytes, len) };
    struct listed_member m = { .name = SLICE("self") };
    struct slice rest = v.cluster;
    char text[FINDING_TEXT_MAX];
    unsigned members = 0;

    do {
        verdict_add(&v, &m, &rows, NULL);
    } while (members++ < 4 && member_list_next(&rest, &m));
    server_rules_apply(&v.list, list);
    ok = ok && verdict_finish(&v);
    assert(ok && v.list.count <= FINDING_LIST_MAX);
    for (size_t i = 0; i < v.list.count; i++) {
        size_t text_len = strlen(finding_text_line(&v.list.row[i], text));

        assert(i == 0 || v.list.row[i - 1].level <= v.list.row[i].level);
        assert(json_valid_text(slice_of(text, text_len)) && strpbrk(text, "\r\n\033") == NULL);
    }
    verdict_fini(&v);
    buf_free(&rows);
    return 0;
}
