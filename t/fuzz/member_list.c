/*
 * member_list.c - fuzzes the member list: each row with an id belongs to exactly one member.
 *
 * parser: src/encoding/member_list.c src/encoding/stat_rows.c
 */
#include "encoding/member_list.h"
#include "encoding/stat_rows.h"
#include <assert.h>
#include <stdint.h>

int LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t len);

static bool
is_inside(struct slice part, struct slice all)
{
    return part.len == 0 || (part.ptr >= all.ptr && part.ptr + part.len <= all.ptr + all.len);
}

/* Counts the rows with this id, or with any id if it is empty. */
static size_t
rows_count(struct slice rows, struct slice id)
{
    struct slice name, value;
    size_t count = 0;

    while (stat_rows_next(&rows, &name, &value)) {
        const char *colon = memchr(name.ptr, ':', name.len);
        struct slice own = slice_of(name.ptr, colon ? (size_t)(colon - name.ptr) : 0);

        count += own.len > 0 && (id.len == 0 || slice_eq(own, id));
    }
    return count;
}

int
LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t len)
{
    const struct slice reply = slice_of((const char *)bytes, len), any = SLICE("");
    struct slice rest = reply, wanted = stat_rows_find(reply, "self");
    struct listed_member m, found = member_list_find(reply, wanted);
    size_t rows = 0;

    while (member_list_next(&rest, &m)) {
        bool is_down = member_list_is_down(&m), is_replaced = member_list_is_replaced(&m);
        bool is_called = member_list_is_called(&m, m.client);

        assert(m.id.len > 0 && is_inside(m.rows, reply) && is_inside(m.id, m.rows));
        assert(is_inside(m.name, m.rows) && is_inside(m.client, m.rows));
        assert(is_inside(m.state, m.rows) && is_called && (is_down || !is_replaced));
        assert(!slice_eq(m.id, wanted) || (found.id.len > 0 && found.rows.ptr <= m.rows.ptr));
        rows += rows_count(m.rows, m.id);
    }
    assert(rows == rows_count(reply, any));
    assert(member_list_count_holders(reply) <= rows);
    assert(found.id.len == 0 || slice_eq(found.id, wanted));
    assert(member_list_name(reply, wanted, SLICE("?")).len > 0);
    return 0;
}
