/*
 * prefixes.c - fuzzes replies to "stats prefixes", and each line as a key: the report is bounded
 * JSON, and a key's prefix leads back to the key's node.
 *
 * parser: src/encoding/prefix_report.c src/encoding/key_prefix.c
 */
#include "encoding/prefix_report.h"

#include <assert.h>
#include <stdlib.h>

int LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t len);

static void
keys_count(struct slice rest)
{
    struct prefix_tree *t = prefix_tree_new(64);
    double keys = 0;

    assert(t);
    while (rest.len > 0) {
        const char *end = memchr(rest.ptr, '\n', rest.len);
        struct slice key = slice_of(rest.ptr, end ? (size_t)(end + 1 - rest.ptr) : rest.len);
        struct prefix_tree_node *n = prefix_tree_of_key(t, key);
        struct slice prefix = slice_of(key.ptr, n->len);

        assert(n->len <= key.len && slice_eq(prefix, slice_of(n->text, n->len)));
        n->own[PREFIX_ITEMS]++;
        keys++;
        assert(prefix_tree_of_prefix(t, prefix)->len == prefix.len);
        rest = slice_from(rest, key.len);
    }
    for (unsigned i = 0; i < t->count; i++) {
        keys -= t->node[i].own[PREFIX_ITEMS];
    }
    assert(keys > -0.5 && keys < 0.5);
    free(t);
}

int
LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t len)
{
    const struct slice input = slice_of(bytes, len);
    struct prefix_report report = { .tree = NULL };
    struct buf text = { 0 };
    struct json j = json_to(&text);
    err_t e = prefix_report_add(&report, input);
    bool ok = prefix_report_finish(&report);

    assert(ok && (e == ERR_OK || e == ERR_CORRUPT) && report.rows <= PREFIX_TREE_SHOWN);
    prefix_report_json(&report, &j, NULL);
    assert(!j.failed && json_valid_text(slice_of(text.ptr, text.len)));
    assert(!memchr(text.ptr, '\033', text.len));
    buf_free(&text);
    prefix_report_fini(&report);
    keys_count(input);
    return 0;
}
