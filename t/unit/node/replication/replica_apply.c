/*
 * replica_apply.c - records that another node sends, into the store of one that is to hold them
 * too.
 */
#include "node/replication/replica_apply.h"
#include "node/replication/request_dedup.h"
#include "frames.h"
#include "mesh.h"
#include "node/replication/request_dedup.h"
#include "proto/record_codec.h"
#include "store/store_replication.h"
#include <criterion/criterion.h>
#include <criterion/new/assert.h>
#include <stdio.h>
#include <stdlib.h>

#define LONG (PEER_INLINE_MAX + 5000u)

static struct mesh          m;
static struct replica_apply in;
static struct worker *w;
static char                 mine[64], its[64]; /* a key of this primary, and one of the other */
static uint64_t             version;

static void
begin(void)
{
    static const char *const options[] = { "tombstone_life=1m", NULL };

    mesh_init(&m, 2, options);
    m.replicas = 2;
    mesh_settle(&m);
    mesh_key(&m, 0, "mine", 0, mine);
    mesh_key(&m, 1, "its", 0, its);
    w = m.node[0].worker;
    in = (struct replica_apply){ 0 };
    version = store_last_version(w->ctx);
}

static void
end(void)
{
    replica_apply_cancel(w, &in);
    mesh_fini(&m);
}

TestSuite(replica_apply, .init = begin, .fini = end);

static struct slice
text(const char *s)
{
    return slice_of(s, strlen(s));
}

/* A newer record than all before. */
static struct record
record(const char *key, const char *value)
{
    version += 256;
    return (struct record){ .key = text(key), .value = text(value), .version = version };
}

static void
add(struct buf *body, const struct record *r)
{
    char head[RECORD_CODEC_HEAD_MAX];

    frames_add(body, head, record_codec_write(r, head));
    frames_add(body, r->value.ptr ? r->value.ptr : "", r->value.ptr ? r->value.len : 0);
}

/* The body of a frame that another node sent when its clock said this. */
static struct buf
told_at(usec_t now)
{
    char head[PEER_RECORDS_HEAD];
    struct buf body = { 0 };

    frames_add(&body, head, peer_write_records_head(now / USEC_PER_MSEC, 7, head));
    return body;
}

static enum replica_apply_end
take(const struct buf *body, unsigned count, uint64_t ring, bool *refused)
{
    struct peer_frame f = { .type = PEER_RECORDS, .id = 1, .count = (uint16_t)count, .ring = ring };

    *refused = false;
    return replica_apply_records(w, &in, &f, slice_of(body->ptr, body->len), ARRIVAL_WRITE,
                                 refused);
}

/* What is held under a key; false: nothing. */
static bool
look(const char *key, struct store_hit *h)
{
    return store_get(w->ctx, text(key), store_hash(text(key)), STORE_PEEK | STORE_NO_VALUE, h) ==
           STORE_HIT;
}

/* Sets up an established connection from a node with a clock that is ahead by ahead_ms. */
static void
meet(int64_t ahead_ms)
{
    struct buf body = told_at(w->now + ahead_ms * USEC_PER_MSEC);
    bool refused;

    in = (struct replica_apply){ 0 };
    cr_assert(eq(int, take(&body, 0, w->view->ring_digest, &refused), REPLICA_APPLY_DONE));
    in.timed_since -= 2 * USEC_PER_SEC;
    buf_free(&body);
}

/* A session that lives a minute lives a minute on each node, whatever their clocks say. */
Test(replica_apply, ttl_is_converted_to_the_local_clock)
{
    static const struct {
        int64_t     ahead_ms; /* of the sender's clock */
        int64_t     ttl, late_ms;
        const char *why;
    } row[] = {
        { 0, 60, 0, "clocks agree" },
        { 400, 60, 400, "closer than seconds tell: the very same second" },
        { -400, 60, 0, "likewise" },
        { 100000, 60, 0, "the sender's is 100 s ahead" },
        { -100000, 60, 0, "or behind" },
        { 3600000, 3000, 0, "an hour" },
        { 1700, 60, 0, "no whole seconds: rather too early than too late" },
        { -1700, 60, 0, "likewise" },
    };

    for (size_t i = 0; i < sizeof row / sizeof row[0]; i++) {
        usec_t there = m.node[0].now + row[i].ahead_ms * USEC_PER_MSEC;
        struct buf body = told_at(there);
        struct record r = record(its, "v");
        struct store_hit h;
        bool refused;

        meet(row[i].ahead_ms);
        r.expires = there / USEC_PER_SEC + row[i].ttl;
        add(&body, &r);
        cr_expect(eq(int, take(&body, 1, w->view->ring_digest, &refused), REPLICA_APPLY_DONE));
        cr_assert(look(its, &h), "%s", row[i].why);
        int64_t left_there = r.expires * 1000 - there / USEC_PER_MSEC;
        int64_t left = (store_epoch(w->node->store) + h.expires) * 1000 -
                       m.node[0].now / USEC_PER_MSEC;
        cr_expect(le(i64, left, left_there + row[i].late_ms), "%s", row[i].why);
        cr_expect(lt(i64, left_there - 1000, left), "%s", row[i].why);
        buf_free(&body);
    }
}

/* A node or network that stalls for some seconds does not extend TTLs. */
Test(replica_apply, delayed_record_expires_on_time)
{
    for (int known = 0; known < 2; known++) {
        usec_t there = w->now - 5 * USEC_PER_SEC;
        struct buf body = told_at(there);
        struct record r = record(its, "v");
        struct store_hit h;
        bool refused;

        in = (struct replica_apply){ 0 };
        if (known) {
            meet(0);
        }
        r.expires = there / USEC_PER_SEC + 60;
        add(&body, &r);
        cr_expect(eq(int, take(&body, 1, w->view->ring_digest, &refused), REPLICA_APPLY_DONE));
        cr_assert(look(its, &h));
        cr_expect(eq(i64, store_epoch(w->node->store) + h.expires, r.expires), "known: %d", known);
        buf_free(&body);
    }
}

/* By any clock. */
Test(replica_apply, record_without_ttl_never_expires)
{
    struct buf body = told_at(m.node[0].now + 100 * USEC_PER_SEC);
    struct record r = record(its, "v");
    struct store_hit h;
    bool refused;

    add(&body, &r);
    cr_expect(eq(int, take(&body, 1, w->view->ring_digest, &refused), REPLICA_APPLY_DONE));
    cr_expect(look(its, &h) && h.expires == 0);
    buf_free(&body);
}

/* What ended on the way is not shown, and does not leave what was there before it either. */
Test(replica_apply, expired_record_replaces_the_old_value)
{
    struct buf body = told_at(m.node[0].now);
    struct record old = record(its, "old"), r = record(its, "new");
    struct store_hit h;
    bool refused;

    r.expires = m.node[0].now / USEC_PER_SEC - 10;
    add(&body, &old);
    add(&body, &r);
    cr_expect(eq(int, take(&body, 2, w->view->ring_digest, &refused), REPLICA_APPLY_DONE));
    cr_expect(not(look(its, &h)));
    cr_expect(eq(int, refused, false), "no copy is missing here");
    buf_free(&body);
}

/* Two primaries of one key would each lose the other's writes. */
Test(replica_apply, updates_from_a_former_primary_are_refused)
{
    struct record r[] = { record(mine, "theirs"), record(its, "new") };
    struct buf body = told_at(m.node[0].now);
    struct store_hit h;
    bool refused;

    add(&body, &r[0]);
    add(&body, &r[1]);
    cr_expect(eq(int, take(&body, 2, w->view->ring_digest + 1, &refused), REPLICA_APPLY_DONE));
    cr_expect(refused, "sent under another ring, and this node is primary in ours");
    cr_expect(not(look(mine, &h)));
    cr_expect(look(its, &h), "a key of which the sender is primary is accepted");
    cr_expect(eq(i64, drive_metric(&m.node[0], M_COPIES_REFUSED), 1));
    cr_expect(eq(int, take(&body, 2, w->view->ring_digest, &refused), REPLICA_APPLY_DONE));
    cr_expect(not(refused), "sent under the same ring: it was in flight during the change");
    cr_expect(look(mine, &h));
    buf_free(&body);
}

/* They may be outdated.  A refusal would fail writes at level "all" while a replica restarts. */
Test(replica_apply, updates_under_an_older_ring_entry_stay_unverified)
{
    struct record r = record(its, "v");
    struct buf body = told_at(m.node[0].now); /* by the ring entry with stamp 7 */
    struct view *v = m.node[0].node->view;
    struct store_hit h;
    bool refused = false;

    add(&body, &r);
    v->told_from = 8;
    cr_expect(eq(int, take(&body, 1, w->view->ring_digest, &refused), REPLICA_APPLY_DONE));
    cr_expect(not(look(its, &h)));
    cr_expect(not(refused));
    cr_expect(eq(i64, store_unverified(w->node->store), 1));
    v->told_from = 7;
    cr_expect(eq(int, take(&body, 1, w->view->ring_digest, &refused), REPLICA_APPLY_DONE));
    cr_expect(look(its, &h));
    buf_free(&body);
}

static enum replica_apply_end
part(uint64_t id, unsigned number, size_t len, bool last, bool *known)
{
    static char bytes[LONG];
    struct peer_frame f = { .type = PEER_PART, .id = id, .first = (uint16_t)number,
                            .flags = last ? PEER_LAST : 0, .body_len = (uint32_t)len };

    memset(bytes, 'a' + (int)number, sizeof bytes);
    return replica_apply_part(w, &in, &f, slice_of(bytes, len), known);
}

/* Begins a frame of three records, the outer two of which have long values. */
static void
take_long(void)
{
    struct record r[] = { record("its-a", ""), record("its-b", "b"), record("its-c", "") };
    struct buf body = told_at(m.node[0].now);
    bool refused;

    r[0].value = r[2].value = (struct slice){ NULL, LONG };
    for (unsigned i = 0; i < 3; i++) {
        add(&body, &r[i]);
    }
    cr_assert(eq(int, take(&body, 3, w->view->ring_digest, &refused), REPLICA_APPLY_MORE));
    cr_assert(eq(uint, in.count, 2u));
    buf_free(&body);
}

/* Long values of one frame come in turns; none is shown before it is whole. */
Test(replica_apply, chunked_value_appears_with_its_last_chunk)
{
    struct store_hit h;
    bool known;

    take_long();
    cr_expect(look("its-b", &h) && h.value_len == 1, "a short one does not wait");
    cr_expect(eq(int, part(1, 0, 5000, false, &known), REPLICA_APPLY_MORE));
    cr_expect(eq(int, part(1, 2, 1, false, &known), REPLICA_APPLY_MORE));
    cr_expect(eq(int, part(1, 0, LONG - 5000, true, &known), REPLICA_APPLY_MORE),
              "another is missing");
    cr_expect(look("its-a", &h) && h.value_len == LONG);
    cr_expect(not(look("its-c", &h)));
    cr_expect(eq(int, part(2, 2, 1, false, &known), REPLICA_APPLY_MORE));
    cr_expect(not(known), "of another frame");
    cr_expect(eq(int, part(1, 1, 1, true, &known), REPLICA_APPLY_MORE));
    cr_expect(not(known), "of a record that had no parts");
    cr_expect(eq(int, part(1, 2, LONG - 1, true, &known), REPLICA_APPLY_DONE));
    cr_expect(known);
    cr_expect(look("its-c", &h) && h.value_len == LONG);
    cr_expect(eq(uint, in.count, 0u));
}

Test(replica_apply, chunked_value_under_an_older_ring_entry_stays_unverified)
{
    struct view *v = m.node[0].node->view;
    struct store_hit h;
    bool known;

    v->told_from = 8;
    take_long();
    cr_expect(eq(int, part(1, 0, LONG, true, &known), REPLICA_APPLY_MORE));
    cr_expect(known && !look("its-a", &h));
    cr_expect(eq(i64, store_unverified(w->node->store), 2), "with the short one");
}

/* A retry that is taken for a duplicate would be answered with STORED, and nothing is stored. */
Test(replica_apply, command_of_a_chunked_value_counts_only_with_its_last_chunk)
{
    struct record r = record("its-a", "");
    struct buf body = told_at(m.node[0].now);
    uint64_t found, number;
    bool known, refused;

    r.value = (struct slice){ NULL, LONG };
    r.request = 77;
    add(&body, &r);
    cr_assert(eq(int, take(&body, 1, w->view->ring_digest, &refused), REPLICA_APPLY_MORE));
    cr_expect(not(request_dedup_find(w->node->requests, 77, &found, &number)));
    cr_expect(eq(int, part(1, 0, LONG, true, &known), REPLICA_APPLY_DONE));
    cr_expect(request_dedup_find(w->node->requests, 77, &found, &number) && found == r.version);
    buf_free(&body);
}

/* The connection broke: what was there before would be older than what another node answered. */
Test(replica_apply, half_a_value_leaves_nothing_behind)
{
    struct buf body = told_at(m.node[0].now);
    struct record old = record("its-a", "old");
    struct store_hit h;
    bool refused, known;

    add(&body, &old);
    cr_expect(eq(int, take(&body, 1, w->view->ring_digest, &refused), REPLICA_APPLY_DONE));
    take_long();
    cr_expect(eq(int, part(1, 0, 5000, false, &known), REPLICA_APPLY_MORE));
    replica_apply_cancel(w, &in);
    cr_expect(eq(uint, in.count, 0u));
    cr_expect(not(look("its-a", &h)), "neither the old value nor a part of the new one");
    cr_expect(eq(int, take(&body, 1, w->view->ring_digest, &refused), REPLICA_APPLY_DONE));
    cr_expect(not(look("its-a", &h)), "nor if the old one is sent once more");
    buf_free(&body);
}

/* A connection from before a partition can end long after the resync. */
/* The write was not acknowledged, so the old value is the last that was. */
Test(replica_apply, half_a_value_keeps_the_old_one_if_the_reply_waits_for_replicas)
{
    struct buf body = told_at(m.node[0].now);
    struct record old = record("its-a", "old");
    struct store_hit h;
    bool refused, known;

    w->node->settings->cluster.write_level = WRITE_LEVEL_ALL;
    add(&body, &old);
    cr_expect(eq(int, take(&body, 1, w->view->ring_digest, &refused), REPLICA_APPLY_DONE));
    take_long();
    cr_expect(eq(int, part(1, 0, 5000, false, &known), REPLICA_APPLY_MORE));
    replica_apply_cancel(w, &in);
    cr_expect(look("its-a", &h) && h.value_len == 3);
    buf_free(&body);
}

Test(replica_apply, half_a_value_does_not_remove_the_same_one_from_another_transfer)
{
    struct replica_apply stale;
    struct store_hit h;
    bool known;

    take_long();
    stale = in;
    in = (struct replica_apply){ .first = NULL };
    version -= 3 * 256; /* the same three records */
    take_long();
    cr_expect(eq(int, part(1, 0, LONG, true, &known), REPLICA_APPLY_MORE));
    cr_expect(eq(int, part(1, 2, LONG, true, &known), REPLICA_APPLY_DONE));
    replica_apply_cancel(w, &stale);
    cr_expect(look("its-a", &h));
}

/* The unverified record may be the only copy of a later write. */
Test(replica_apply, older_record_does_not_replace_an_unverified_one)
{
    struct record old = record("its-a", "old"), newer = record("its-a", "newer");
    struct slice key = text("its-a");
    struct store_hit h;
    bool refused;

    for (unsigned i = 0; i < 2; i++) {
        struct buf body = told_at(m.node[0].now), again = told_at(m.node[0].now);

        add(&body, &newer);
        add(&again, &old);
        cr_expect(eq(int, take(&body, 1, w->view->ring_digest, &refused), REPLICA_APPLY_DONE));
        cr_assert(store_mark_unverified(w->ctx, key, store_hash(key), UINT64_MAX));
        cr_expect(eq(int, take(&again, 1, w->view->ring_digest, &refused), REPLICA_APPLY_DONE));
        cr_expect(not(look("its-a", &h)), "%s", i == 0 ? "acts" : "starts over");
        cr_expect(eq(i64, store_unverified(w->node->store), 1));
        m.place[0] = RING_SYNCING;
        mesh_settle(&m);
        buf_free(&body);
        buf_free(&again);
    }
}

/* Parts that do not add up would leave a value with bytes of another. */
Test(replica_apply, parts_that_do_not_add_up_are_malformed)
{
    static const struct {
        size_t      first, second;
        bool        last;
        const char *why;
    } row[] = {
        { 5000, LONG - 4999, true, "one byte too many" },
        { 5000, LONG - 5001, true, "one too few, and no more to come" },
        { 5000, LONG - 5000, false, "all, but more is to come" },
    };

    for (size_t i = 0; i < sizeof row / sizeof row[0]; i++) {
        bool known;

        take_long();
        cr_expect(eq(int, part(1, 0, row[i].first, false, &known), REPLICA_APPLY_MORE));
        cr_expect(eq(int, part(1, 0, row[i].second, row[i].last, &known), REPLICA_APPLY_BAD), "%s",
                  row[i].why);
        replica_apply_cancel(w, &in);
    }
}

/* A faulty node or an impostor: the connection is closed, and nothing else is affected. */
Test(replica_apply, a_body_that_is_cut_anywhere_is_malformed)
{
    struct record r[] = { record(its, "value"), record("its-2", "another") };
    struct buf body = told_at(m.node[0].now);
    bool refused;

    add(&body, &r[0]);
    add(&body, &r[1]);
    for (size_t n = 0; n < body.len; n++) {
        struct buf cut = { .ptr = malloc(n > 0 ? n : 1), .len = n };

        memcpy(cut.ptr, body.ptr, n);
        cr_expect(eq(int, take(&cut, 2, 0, &refused), REPLICA_APPLY_BAD), "after %zu bytes", n);
        free(cut.ptr);
    }
    cr_expect(eq(int, take(&body, 1, 0, &refused), REPLICA_APPLY_BAD), "more records than it says");
    cr_expect(eq(int, take(&body, 3, 0, &refused), REPLICA_APPLY_BAD), "or fewer");
    cr_expect(eq(int, take(&body, 2, 0, &refused), REPLICA_APPLY_DONE));
    buf_free(&body);
}

/* A command that is sent again to another node is not executed there a second time. */
Test(replica_apply, the_commands_that_made_the_records_are_learned)
{
    struct buf body = told_at(m.node[0].now);
    struct record r = record(its, "12");
    uint64_t got_version = 0, number = 0;
    bool refused;

    r.request = 4711;
    add(&body, &r);
    cr_expect(eq(int, take(&body, 1, w->view->ring_digest, &refused), REPLICA_APPLY_DONE));
    cr_expect(request_dedup_find(w->node->requests, 4711, &got_version, &number));
    cr_expect(eq(u64, got_version, r.version));
    cr_expect(eq(u64, number, 12));
    buf_free(&body);
}

/* The record includes earlier commands, which were not replicated to this node. */
Test(replica_apply, new_replica_may_miss_earlier_commands_of_a_replicated_key)
{
    static const struct {
        unsigned        replicas;
        enum ring_state place;
        bool            may_miss;
        const char     *why;
    } row[] = {
        { 2, RING_UP, false, "it has been a replica all the time" },
        { 2, RING_JOINING, true, "it has not copied the key yet" },
        { 2, RING_SYNCING, true, "it has been away" },
        { 1, RING_UP, true, "it is a replica only in a ring that it does not know yet" },
    };

    for (size_t i = 0; i < sizeof row / sizeof *row; i++) {
        struct buf body = told_at(m.node[0].now);
        struct record r = record(its, "1,2,");
        bool refused;

        m.replicas = row[i].replicas;
        m.place[0] = row[i].place;
        mesh_settle(&m);
        r.request = 2;
        add(&body, &r);
        take(&body, 1, w->view->ring_digest + (row[i].replicas == 1), &refused);
        cr_expect(eq(int, request_dedup_may_miss(w->node->requests, store_hash(r.key), w->now),
                     row[i].may_miss), "%s", row[i].why);
        buf_free(&body);
        end();
        begin();
    }
}
