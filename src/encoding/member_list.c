#include "encoding/member_list.h"
#include "encoding/stat_rows.h"

#include <string.h>

/* Returns what precedes the colon in a row's name; empty if the row is not a member's. */
static struct slice
id_of(struct slice name)
{
    const char *colon = memchr(name.ptr, ':', name.len);

    return slice_of(name.ptr, colon ? (size_t)(colon - name.ptr) : 0);
}

bool
member_list_next(struct slice *rest, struct listed_member *ret)
{
    struct slice first = *rest, name, value, id = SLICE("");

    while (id.len == 0) {
        first = *rest;
        if (!stat_rows_next(rest, &name, &value)) {
            return false;
        }
        id = id_of(name);
    }
    for (struct slice next = *rest;
         stat_rows_next(&next, &name, &value) && slice_eq(id_of(name), id);) {
        *rest = next;
    }
    *ret = (struct listed_member){ .id = id, .rows = slice_of(first.ptr, first.len - rest->len) };
    ret->client = member_list_value(ret, "client");
    ret->state = member_list_value(ret, "state");
    value = member_list_value(ret, "name");
    ret->name = value.len > 0 ? value : ret->client;
    return true;
}

struct listed_member
member_list_find(struct slice reply, struct slice id)
{
    const struct slice none = SLICE("");
    struct listed_member m;

    while (member_list_next(&reply, &m)) {
        if (slice_eq(m.id, id)) {
            return m;
        }
    }
    return (struct listed_member){ none, none, none, none, none };
}

struct slice
member_list_name(struct slice reply, struct slice id, struct slice fallback)
{
    struct slice name = member_list_find(reply, id).name;

    return name.len > 0 ? name : fallback;
}

struct slice
member_list_value(const struct listed_member *m, const char *name)
{
    return stat_rows_find_of(m->rows, m->id, name);
}

bool
member_list_is_called(const struct listed_member *m, struct slice word)
{
    return slice_eq(m->name, word) || slice_eq(m->id, word) || slice_eq(m->client, word);
}

bool
member_list_is_demoted(const struct listed_member *m)
{
    return slice_is(member_list_value(m, "slow"), "demoted");
}

bool
member_list_is_slow(const struct listed_member *m)
{
    return member_list_is_demoted(m) || slice_is(member_list_value(m, "slow"), "yes");
}

bool
member_list_is_down(const struct listed_member *m)
{
    return slice_is(m->state, "dead") || slice_is(m->state, "left");
}

bool
member_list_is_replaced(const struct listed_member *m)
{
    return slice_is(m->state, "dead") && slice_is(member_list_value(m, "place"), "-");
}

bool
member_list_is_superseded(const struct listed_member *m)
{
    return member_list_is_replaced(m) && slice_is(member_list_value(m, "superseded"), "yes");
}

bool
member_list_is_witness(const struct listed_member *m)
{
    return slice_is(member_list_value(m, "witness"), "yes");
}

size_t
member_list_count_holders(struct slice reply)
{
    struct listed_member m;
    size_t count = 0;

    while (member_list_next(&reply, &m)) {
        count += !member_list_is_down(&m) && !member_list_is_witness(&m);
    }
    return count;
}

struct slice
member_list_sync_status(struct slice reply)
{
    struct slice verdict = stat_rows_find(reply, "sync_status");
    struct slice skew = stat_rows_find(reply, "clock_skew"), rest = reply;
    struct listed_member m;

    if (verdict.len > 0) {
        return verdict;
    }
    /* Up to 0.3.0, a server leaves dead members and clocks out. */
    while (member_list_next(&rest, &m)) {
        if (member_list_is_replaced(&m) && !member_list_is_superseded(&m)) {
            return SLICE("no");
        }
    }
    return skew.len > 0 && !slice_is(skew, "0") ? SLICE("no") : stat_rows_find(reply, "in_sync");
}

struct slice
member_list_head(struct slice reply)
{
    struct slice rest = reply;
    struct listed_member m;

    return member_list_next(&rest, &m) ? slice_of(reply.ptr, (size_t)(m.rows.ptr - reply.ptr))
                                       : reply;
}

unsigned
member_list_release(struct slice version)
{
    const char *p = version.ptr;

    if (version.len < 4) {
        return 1;
    }
    return p[0] == '0' && p[1] == '.' && p[2] >= '1' && p[2] < '5' && p[3] == '.'
               ? (unsigned)(p[2] - '0')
               : MEMBER_LIST_FINDINGS;
}
