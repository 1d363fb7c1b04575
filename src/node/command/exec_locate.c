/*
 * exec_locate.c - executes "cluster where KEY [b]" and "cluster ring", which show key placement.
 *
 * Tested in t/unit/node/command/operator.c.
 */
#include "node/command/exec_impl.h"

#include "cluster/view.h"
#include "encoding/base64.h"
#include "encoding/tokenize.h"
#include "proto/key_namespace.h"

#include <assert.h>
#include <stdio.h>

/* Finishes the reply in w->blob. is_whole is false if memory ran out. */
static void
answer_give(struct worker *w, bool is_whole, struct reply *r)
{
    if (is_whole && buf_add(&w->blob, "END\r\n", 5)) {
        r->code = RPL_BLOB;
        r->value = slice_of(w->blob.ptr, w->blob.len);
    } else {
        r->code = RPL_NO_MEMORY;
    }
}

/* Appends the line of a primary ("acting"), or of a replica ("holder") with its ring state. */
static bool
node_add(struct buf *b, const char *what, const struct view *v, uint16_t i, const char *place)
{
    char client[CLUSTER_NAME_MAX];

    if (i == VIEW_NO_NODE) {
        return buf_printf(b, "STAT %s 0 -\r\n", what);
    }
    return buf_printf(b, "STAT %s %016llx %s%s\r\n", what, (unsigned long long)v->node[i].info.id,
                      cluster_name_print(v->node[i].info.host, v->node[i].info.client_port, client),
                      place);
}

/* Appends the line "<id>:name" of a node. */
static bool
name_add(struct buf *b, const struct member_info *m)
{
    char name[CLUSTER_NAME_MAX];

    return buf_printf(b, "STAT %016llx:name %s\r\n", (unsigned long long)m->id,
                      cluster_member_name(m, name));
}

static void
where_answer(struct worker *w, struct slice key, struct reply *r)
{
    const struct view *v = w->view;
    uint64_t hash = store_hash(key);
    uint16_t replica[VIEW_REPLICAS_MAX], acting = view_primary(v, key, hash);
    unsigned count = view_replicas(v, key, hash, replica);
    struct buf *b = &w->blob;
    bool ok;

    b->len = 0;
    ok = buf_printf(b, "STAT hash %016llx\r\n", (unsigned long long)hash) &&
         (v->placement != RING_NATIVE ||
          buf_printf(b, "STAT partition %u\r\n", (unsigned)(hash >> RING_PARTITION_SHIFT))) &&
         node_add(b, "acting", v, acting, "");
    for (unsigned i = 0; ok && i < count; i++) {
        char place[16];

        snprintf(place, sizeof place, " %s", cluster_ring_state_text(v->node[replica[i]].place));
        ok = node_add(b, "holder", v, replica[i], place);
    }
    for (unsigned i = 0; ok && i < count; i++) {
        ok = replica[i] == acting || name_add(b, &v->node[replica[i]].info);
    }
    ok = ok && (acting == VIEW_NO_NODE || name_add(b, &v->node[acting].info));
    answer_give(w, ok, r);
}

/* Returns the primary of a partition, or 0. */
static node_id
partition_node(const struct view *v, unsigned partition)
{
    uint16_t i = view_primary(v, SLICE(""), (uint64_t)partition << RING_PARTITION_SHIFT);

    return i == VIEW_NO_NODE ? 0 : v->node[i].info.id;
}

static void
ring_answer(struct worker *w, struct reply *r)
{
    const struct view *v = w->view;
    struct buf *b = &w->blob;
    bool ok;

    b->len = 0;
    ok = buf_printf(b, "STAT points %zu\r\n", ring_points(v->ring));
    for (unsigned first = 0, last; ok && v->placement == RING_NATIVE && first < CLUSTER_PARTITIONS;
         first = last + 1) {
        node_id id = partition_node(v, first);

        for (last = first;
             last + 1 < CLUSTER_PARTITIONS && partition_node(v, last + 1) == id; last++) {
        }
        ok = buf_printf(b, "STAT %u-%u %016llx\r\n", first, last, (unsigned long long)id);
    }
    answer_give(w, ok, r);
}

bool
exec_where(struct worker *w, const struct words *words, struct reply *r)
{
    struct slice key = words->word[1];
    char bytes[KEY_MAX];

    assert(w->view);
    if (words->count == 1 && slice_is(words->word[0], "ring")) {
        ring_answer(w, r);
        return true;
    }
    if (words->count < 2 || words->count > 3 || !slice_is(words->word[0], "where")) {
        return false;
    }
    if (words->count == 3) {
        size_t len;

        if (!slice_is(words->word[2], "b") || !base64_decode(key, bytes, sizeof bytes, &len)) {
            r->code = RPL_BAD_FORMAT;
            return true;
        }
        key = slice_of(bytes, len);
    }
    if (key.len == 0 || key.len > KEY_MAX) {
        r->code = RPL_BAD_FORMAT;
    } else {
        where_answer(w, key_namespace_add_listed(w->key_prefix, key, bytes), r);
    }
    return true;
}
