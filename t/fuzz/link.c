/*
 * link.c - fuzzes the calling end of a link. Whatever another node replies, every client eventually
 * gets a reply, and nothing leaks.
 *
 * The first byte sets the read size of links; if it is odd, items are compressed. The second sets
 * how slowly clients read, whether keys have replicas, and whether this node lacks them. Steps
 * follow: clients of one of three nodes request keys of the other two, which reply with the
 * fuzzer's bytes; connections break, clients disconnect, time passes. A setup (fuzz_setup.h) may
 * precede the steps.
 */
#include "node/peer/link.h"
#include "frames.h"
#include "fuzz_requests.h"
#include "fuzz_setup.h"
#include "mesh.h"
#include "node/replication/copies/copy_fetch.h"
#include "node/replication/resync/handoff.h"
#include "node/session/session.h"
#include "node/session/worker_turn.h"
#include "node/stats/survival.h"
#include "proto/peer_reports.h"
#include "store/store.h"
#include "store/store_replication.h"
#include <stdio.h>
#include <stdlib.h>

#define CLIENTS 4
#define ASKED   64 /* ids of frames that are remembered of a link */
#define STEP_FULL 0xff /* selects step_full() */

int LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t len);

struct fuzz {
    struct mesh mesh;
    struct drive client[CLIENTS]; /* the last one speaks binary */
    struct frames_in in;
    size_t cut, slow;
    uint64_t asked[MESH_MAX][ASKED]; /* by the node that is asked */
    uint16_t count[MESH_MAX][ASKED];
    unsigned asked_count[MESH_MAX];
    uint64_t told[MESH_MAX][ASKED]; /* RECORDS that are to be acknowledged, and RESYNCs */
    unsigned told_count[MESH_MAX];
    struct peer_frame offer[MESH_MAX][ASKED]; /* OFFERs without an answer */
    unsigned offer_count[MESH_MAX];
    struct buf out[MESH_MAX]; /* what was sent to each */
};

static struct fuzz_requests_keys keys;
static const bool all_nodes[MESH_MAX] = { true, true, true, true, true };

/* -- clients ----------------------------------------------------------------------------------- */

static void
client_renew(struct fuzz *f, unsigned i)
{
    drive_fini(&f->client[i]);
    mesh_client(&f->mesh, 0, &f->client[i]);
}

/* Those that got answers read them. */
static void
push(struct fuzz *f)
{
    struct session *s;

    while ((s = session_next_woken(f->mesh.node[0].worker)) != NULL) {
        (void)drive_turn(session_driver(s), "", 0, DRIVE_ALL, f->slow);
    }
}

static void
say(struct fuzz *f, unsigned i, const char *bytes, size_t len)
{
    size_t at = 0;

    for (unsigned idle = 0; f->client[i].session && at < len && idle < 3; idle++) {
        size_t n = drive_turn(&f->client[i], bytes + at, len - at, DRIVE_ALL, f->slow);

        at += n;
        idle = n > 0 ? 0 : idle;
        push(f);
    }
}

static void
say_any(struct fuzz *f, unsigned i, unsigned which)
{
    struct buf out = { 0 };

    (i == CLIENTS - 1 ? fuzz_requests_binary : fuzz_requests_text)(&keys, which, &out);
    say(f, i, out.ptr, out.len);
    buf_free(&out);
}

/* -- links ------------------------------------------------------------------------------------- */

static struct link *
link_to(struct fuzz *f, unsigned node)
{
    return f->mesh.wire[0][node].link;
}

/* Remembers what was asked in the bytes that were sent. */
static void
asked_read(struct fuzz *f, unsigned node)
{
    struct buf *b = &f->out[node];
    struct peer_frame h;
    enum peer_result is;

    while ((is = peer_read_frame(slice_of(b->ptr, b->len), &h)) == PEER_OK) {
        struct slice body = slice_of(b->ptr + PEER_HEADER, h.body_len);
        unsigned at = f->asked_count[node] % ASKED;

        assert(h.type == PEER_COMMANDS || h.type == PEER_PART || h.type == PEER_PING ||
               h.type == PEER_RECORDS || h.type == PEER_RESYNC || h.type == PEER_OFFER ||
               h.type == PEER_REMOVALS || h.type == PEER_HOT || h.type == PEER_LOOKUP ||
               h.type == PEER_PULL);
        if (h.type == PEER_HOT || h.type == PEER_LOOKUP) {
            assert(h.count > 0 && body.len == h.count * PEER_HASH);
            assert(h.type == PEER_LOOKUP || h.word == mesh_id(0));
        }
        if (h.type == PEER_OFFER) {
            assert(f->offer_count[node] < ASKED);
            f->offer[node][f->offer_count[node]++] = h;
        }
        if (h.type == PEER_RECORDS || h.type == PEER_RESYNC) {
            f->told[node][f->told_count[node]++ % ASKED] = h.id;
        }
        for (unsigned i = 0; h.type == PEER_COMMANDS && i < h.count; i++) {
            struct command c;
            enum peer_value value;
            bool ok = peer_read_command(&body, &c, &value) == PEER_OK;

            assert(ok);
        }
        if (h.type == PEER_COMMANDS) {
            assert(body.len == 0 && h.count > 0);
            f->asked[node][at] = h.id;
            f->count[node][at] = h.count;
            f->asked_count[node]++;
        }
        buf_shift(b, PEER_HEADER + h.body_len);
    }
    assert(is == PEER_MORE);
}

/* What is to be sent is. */
static void
links_send(struct fuzz *f)
{
    struct peers *p = f->mesh.node[0].worker->peers;

    while (peers_next_dirty(p)) {
    }
    for (unsigned node = 1; node < 3; node++) {
        struct iovec iov[5];
        int count;

        while ((count = link_tx(link_to(f, node), iov, 1 + (int)(f->cut % 5))) > 0) {
            size_t sent = 0;

            for (int i = 0; i < count; i++) {
                size_t n = i + 1 == count && iov[i].iov_len > f->cut ? f->cut : iov[i].iov_len;

                frames_add(&f->out[node], iov[i].iov_base, n);
                sent += n;
            }
            link_tx_done(link_to(f, node), sent);
        }
        asked_read(f, node);
    }
}

static void
break_link(struct fuzz *f, unsigned node)
{
    struct link *l = link_to(f, node);

    f->out[node].len = 0;
    f->offer_count[node] = 0;
    if (l->state == LINK_UP) {
        link_down(l, f->mesh.node[0].now);
        push(f);
    }
}

static void
connect_links(struct fuzz *f)
{
    for (unsigned node = 1; node < 3; node++) {
        struct link *l = link_to(f, node);

        if (link_is_over(l) && l->state == LINK_UP) {
            break_link(f, node);
        }
        if (link_is_due(l, f->mesh.node[0].now)) {
            link_dialing(l, f->mesh.node[0].now);
            link_up(l, 1, f->mesh.node[0].now);
        }
    }
}

/* Bytes of the other node come in. */
static void
hear(struct fuzz *f, unsigned node, struct slice bytes)
{
    struct drive_node *n = &f->mesh.node[0];
    struct link *l = link_to(f, node);

    while (bytes.len > 0 && l->state == LINK_UP) {
        struct iovec room = link_rx_space(l);
        size_t part = bytes.len < f->cut ? bytes.len : f->cut;
        bool ok;

        assert(room.iov_base);
        part = part < room.iov_len ? part : room.iov_len;
        memcpy(room.iov_base, bytes.ptr, part);
        bytes = slice_from(bytes, part);
        if (!link_rx(l, part, n->now)) {
            break_link(f, node);
            return;
        }
        push(f);
        ok = link_park(l);
        assert(ok);
        memset(n->worker->peers->rx, 0xa5, WORKER_RX_BYTES);
    }
}

/* -- steps ------------------------------------------------------------------------------------- */

/* An id that was asked, or any. */
static uint64_t
id_pick(struct fuzz *f, unsigned node, uint16_t *count)
{
    unsigned n = frames_u8(&f->in),
             all = f->asked_count[node] < ASKED ? f->asked_count[node] : ASKED;

    *count = 1;
    if (n >= 250 || all == 0) {
        return n;
    }
    n = (f->asked_count[node] - 1 - n % all) % ASKED; /* 0 is the last one */
    *count = f->count[node][n];
    return f->asked[node][n];
}

static void
step_answers(struct fuzz *f, unsigned node, bool honest)
{
    struct buf body = { 0 }, out = { 0 };
    uint16_t asked;
    struct peer_frame h = { .type = PEER_ANSWERS, .id = id_pick(f, node, &asked) };

    h.first = honest ? 0 : (uint16_t)(frames_u8(&f->in) % 80);
    h.count = honest ? asked : (uint16_t)(frames_u8(&f->in) % 80);
    if (honest) {
        static const struct peer_entry e = { .kind = PEER_ANSWER, .len = 4 };
        char entry[PEER_ENTRY];

        peer_write_entry(&e, entry);
        for (unsigned i = 0; i < h.count; i++) {
            frames_add(&body, entry, sizeof entry);
            frames_add(&body, "OK\r\n", 4);
        }
    } else {
        frames_entries(&f->in, h.count, &body);
    }
    frames_put(&out, h, slice_of(body.ptr, body.len));
    hear(f, node, slice_of(out.ptr, out.len));
    buf_free(&body);
    buf_free(&out);
}

/* Answers the last offer.  Behind the end of the input all verdicts are DROP. */
static void
step_verdicts(struct fuzz *f, unsigned node)
{
    struct peer_frame h = f->offer[node][--f->offer_count[node]];
    unsigned how = frames_u8(&f->in);
    struct buf body = { 0 }, out = { 0 };

    h.type = PEER_VERDICTS;
    h.flags = how & PEER_REFUSED;
    for (unsigned i = 0; i < h.count + (how >> 7); i++) {
        frames_add(&body, &(uint8_t){ (uint8_t)(frames_u8(&f->in) ^ PEER_OFFER_DROP) }, 1);
    }
    frames_put(&out, h, slice_of(body.ptr, body.len));
    hear(f, node, slice_of(out.ptr, out.len));
    buf_free(&body);
    buf_free(&out);
}

/* All news are acknowledged, and all questions for records have no more to tell. */
static void
merge_all(struct fuzz *f, unsigned node)
{
    unsigned all = f->told_count[node] < ASKED ? f->told_count[node] : ASKED;

    for (unsigned i = 0; i < all; i++) {
        struct buf body = { 0 }, out = { 0 };
        /* To a request by hash, served says how many of the hashes are answered. */
        struct peer_frame page = { .type = PEER_RECORDS, .id = f->told[node][i],
                                   .flags = PEER_LAST, .served = UINT16_MAX };

        frames_put(&out, (struct peer_frame){ .type = PEER_MERGED, .id = f->told[node][i] },
                   slice_of("", 0));
        frames_records(&f->in, 0, false, 1, 0, &body);
        frames_put(&out, page, slice_of(body.ptr, body.len));
        hear(f, node, slice_of(out.ptr, out.len));
        buf_free(&body);
        buf_free(&out);
    }
    f->told_count[node] = 0;
    while (f->offer_count[node] > 0) {
        step_verdicts(f, node);
    }
}

/* What answers news, and questions for records. */
static void
step_copies(struct fuzz *f, unsigned node)
{
    unsigned what = frames_u8(&f->in), n = f->told_count[node];
    struct worker *w = f->mesh.node[0].worker;
    struct buf body = { 0 }, out = { 0 };
    struct peer_frame h = { .type = PEER_MERGED, .flags = (uint8_t)frames_u8(&f->in) };

    h.id = n > 0 ? f->told[node][(n - 1 - (what >> 4) % (n < ASKED ? n : ASKED)) % ASKED] : what;
    if (what % 16 == 12) {
        h.type = PEER_REMOVALS;
        h.count = (uint16_t)(frames_u8(&f->in) % 20);
        frames_removals(&f->in, h.count, store_last_version(w->ctx), &body);
    } else if (what % 16 == 8) {
        struct slice bytes;

        h.type = h.flags % 2 ? PEER_FLOORS : PEER_REMOVALS;
        h.count = (uint16_t)(frames_u8(&f->in) % 20);
        bytes = frames_bytes(&f->in, frames_u8(&f->in));
        frames_add(&body, bytes.ptr, bytes.len);
    } else if (what % 4 == 1) {
        h.type = PEER_LATER;
    } else if (what % 4 > 1) {
        h.type = PEER_RECORDS;
        h.first = (uint16_t)(frames_u8(&f->in) % 4);
        h.count = (uint16_t)(frames_u8(&f->in) % 20);
        h.cursor = frames_u8(&f->in); /* 0: the page goes on */
        frames_records(&f->in, h.count, false, store_last_version(w->ctx), w->now / USEC_PER_SEC,
                       &body);
    }
    frames_put(&out, h, slice_of(body.ptr, body.len));
    hear(f, node, slice_of(out.ptr, out.len));
    buf_free(&body);
    buf_free(&out);
}

static void
step_frame(struct fuzz *f, unsigned node)
{
    struct buf out = { 0 };
    uint16_t asked;
    unsigned type = frames_u8(&f->in); /* the corpus depends on the modulus */
    struct peer_frame h = { .type = type == 13 * 19 ? PEER_REMOVALS
                                                    : (enum peer_type)(1 + type % 13) };

    h.flags = (uint8_t)frames_u8(&f->in);
    h.id = id_pick(f, node, &asked);
    h.first = (uint16_t)(frames_u8(&f->in) % 80);
    h.count = (uint16_t)(frames_u8(&f->in) % 80);
    frames_put(&out, h, frames_bytes(&f->in, frames_u16(&f->in)));
    hear(f, node, slice_of(out.ptr, out.len));
    buf_free(&out);
}

/* Whatever the other nodes report, the share of surviving hits is a share. */
static void
survival_check(struct fuzz *f)
{
    const struct worker *w = f->mesh.node[0].worker;
    struct survival_member members[MESH_MAX];
    struct survival s;

    survival_collect(w->node, w->view, w->now, members);
    s = survival_of(w->view, members);
    assert(!s.is_known || (s.share >= 0 && s.share <= 1));
}

/* Writes a key of this node, and reads it often enough for hints and lookups. */
static void
say_own(struct fuzz *f, unsigned reads)
{
    char line[1200];

    say(f, 0, line, (size_t)sprintf(line, "set %s 0 0 1000\r\n%01000d\r\n", keys.own, 0));
    while (reads-- > 0) {
        say(f, 0, line, (size_t)sprintf(line, "mg %s\r\n", keys.own));
    }
}

/* What the nodes of a full cluster do. step_copies() has the pages that answer a fetch. */
static void
step_full(struct fuzz *f)
{
    static const char zero[PEER_BODY_MAX];
    const struct worker *w = f->mesh.node[0].worker;
    unsigned what = frames_u8(&f->in), node = 1 + (what >> 3) % 2;
    struct peer_frame part = { .type = PEER_PART, .flags = what >> 5 & PEER_LAST,
                               .id = f->told[node][(f->told_count[node] - 1) % ASKED] };
    struct buf out = { 0 };

    if (what % 4 == 0) {
        say_own(f, frames_u8(&f->in));
    } else if (what % 4 == 1) { /* as after a HOT */
        copy_fetch_want(link_to(f, node), frames_key_hash(frames_u8(&f->in)));
    } else if (what % 4 == 2) {
        frames_put_found(&f->in, w->view->ring_digest, store_last_version(w->ctx), &out);
    } else if (what & 16) { /* a long value of frames_record() */
        frames_put(&out, part, slice_of(zero, PEER_INLINE_MAX + 1 + frames_u8(&f->in)));
    } else {
        frames_put(&out, (struct peer_frame){ .type = PEER_PONG }, frames_bytes(&f->in, PEER_HITS));
    }
    hear(f, node, slice_of(out.ptr, out.len));
    survival_check(f);
    buf_free(&out);
}

static void
step_time(struct fuzz *f, usec_t time)
{
    struct drive_node *n = &f->mesh.node[0];

    n->now += time;
    worker_turn(n->worker, n->now);
    if (peers_due(n->worker->peers) <= n->now) {
        peers_tick(n->worker->peers, n->now);
    }
    push(f);
    connect_links(f);
    push(f);
}

static void
step(struct fuzz *f)
{
    unsigned what = frames_u8(&f->in), node = 1 + (what >> 3) % 2, client = (what >> 4) % CLIENTS;

    switch (what % 8) {
    case 0:
    case 1:
        say_any(f, client, frames_u8(&f->in));
        break;
    case 2:
        step_answers(f, node, false);
        break;
    case 3:
        step_answers(f, node, true);
        break;
    case 4:
        if ((what & 64) && f->offer_count[node] > 0) {
            step_verdicts(f, node);
        } else if (what & 128) {
            step_copies(f, node);
        } else {
            step_frame(f, node);
        }
        break;
    case 5:
        hear(f, node, frames_bytes(&f->in, frames_u16(&f->in)));
        break;
    case 6:
        step_time(f, (usec_t)frames_u8(&f->in) * 4 * USEC_PER_MSEC);
        break;
    default:
        if (what == STEP_FULL) {
            step_full(f);
        } else if (what & 64) {
            client_renew(f, client);
        } else {
            break_link(f, node);
        }
        break;
    }
    if (!f->client[client].session) {
        client_renew(f, client);
    }
    links_send(f);
}

static bool
is_congested(struct peers *p)
{
    bool is = false;

    for (const struct link *l = peers_next(p, NULL); l; l = l->next) {
        is = is || (l->first && link_is_congested(l));
    }
    return is;
}

/* The peers stop replying: every pending request fails, and its client continues. */
static void
settle(struct fuzz *f)
{
    struct peers *p = f->mesh.node[0].worker->peers;

    f->slow = DRIVE_ALL;
    for (unsigned i = 0, kept = 0; i < 40; i++) {
        i = is_congested(p) && kept++ < 200 ? 0 : i; /* overload.h keeps deletes for so long */
        step_time(f, 300 * USEC_PER_MSEC);
        for (unsigned k = 0; k < CLIENTS; k++) {
            (void)drive_turn(&f->client[k], "", 0, DRIVE_ALL, DRIVE_ALL);
        }
        links_send(f);
        for (unsigned node = 1; node < 3; node++) {
            merge_all(f, node);
        }
    }
    for (struct link *l = peers_next(p, NULL); l; l = peers_next(p, l)) {
        assert(!l->first && l->flight == 0 && !l->open_frame);
    }
    /* Offers begin after the last page, which the input may have withheld. */
    assert(p->offers->flight == 0);
    assert(p->worker->view->lacks || store_unverified(p->worker->node->store) == 0);
    for (unsigned k = 0; k < CLIENTS; k++) {
        assert(!f->client[k].session || session_wants_more(f->client[k].session));
    }
}

static void
unverified_add(struct worker *w, const char *key, size_t len)
{
    static const char zero[FUZZ_REQUESTS_LONG];
    struct store_record r = { .key = slice_of(key, strlen(key)), .value = slice_of(zero, len),
                              .version = store_version_at(w->node->store, w->now) };
    bool ok = store_merge(w->ctx, &r) == STORE_MERGED &&
              store_mark_unverified(w->ctx, r.key, store_hash(r.key), UINT64_MAX);

    assert(ok);
}

/* 0: each key is on one node; else on two.  2: this node reads what it is to hold.  3: it has
 * records to offer. */
static void
copies_begin_at(struct mesh *m, unsigned mode)
{
    if (mode > 0) {
        m->replicas = 2;
        m->place[0] = mode == 2 ? RING_SYNCING : RING_UP;
        m->copies = 1;
        mesh_view(m, 0, all_nodes);
        (void)mesh_sweep(m, 0);
    }
    if (mode == 3) {
        unverified_add(m->node[0].worker, keys.own, 5);
        unverified_add(m->node[0].worker, keys.near, 5);
        unverified_add(m->node[0].worker, keys.far, FUZZ_REQUESTS_LONG);
    }
}

int
LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t len)
{
    static struct fuzz f;
    unsigned setup;

    if (len < 2) {
        return 0;
    }
    memset(&f, 0, sizeof f);
    f.in = (struct frames_in){ bytes + 2, len - 2 };
    f.cut = bytes[0] == 255 ? WORKER_RX_BYTES : 1 + bytes[0] * 4u;
    f.slow = bytes[1] == 0 ? DRIVE_ALL : bytes[1];
    setup = fuzz_setup_read(&f.in);
    fuzz_setup_init(&f.mesh, 3, setup, "memory_limit=8m");
    mesh_key(&f.mesh, 0, "own", 0, keys.own);
    mesh_key(&f.mesh, 1, "near", 0, keys.near);
    mesh_key(&f.mesh, 2, "far", 0, keys.far);
    drive_node_pack(&f.mesh.node[0], bytes[0] % 2 == 1);
    f.mesh.stops[1] = (setup & FUZZ_SETUP_STOPS) != 0;
    copies_begin_at(&f.mesh, bytes[1] % 4);
    if (setup & FUZZ_SETUP_FULL) {
        fuzz_setup_fill(&f.mesh, setup);
        mesh_view(&f.mesh, 0, all_nodes); /* in which it has been full, and so takes over */
    }
    for (unsigned i = 0; i < CLIENTS; i++) {
        mesh_client(&f.mesh, 0, &f.client[i]);
    }
    while (f.in.left > 0) {
        step(&f);
    }
    settle(&f);
    for (unsigned i = 0; i < CLIENTS; i++) {
        drive_fini(&f.client[i]);
    }
    for (unsigned i = 1; i < 3; i++) {
        buf_free(&f.out[i]);
        if (link_to(&f, i)->state == LINK_DOWN) { /* mesh_fini() thinks that it is up */
            session_free(f.mesh.wire[0][i].peer);
            f.mesh.wire[0][i] = (struct mesh_wire){ 0 };
        }
    }
    mesh_fini(&f.mesh);
    return 0;
}
