#include "node/replication/resync/removal_sync.h"
#include "cluster/view.h"
#include "node/core/reply_writer.h"
#include "node/peer/peers.h"
#include "node/replication/invalidation.h"
#include "node/replication/prefix_sync.h"
#include "node/replication/record_drop.h"
#include "node/replication/replicate.h"
#include "node/replication/resync/stand_in.h"
#include "node/wal/record_convert.h"
#include "proto/block.h"
#include "store/store_replication.h"

#include <assert.h>

#define NOTES_MAX  (PEER_BODY_MAX / BLOCK_NOTE) /* in one frame */
#define READS_MAX  256u                         /* calls of store_read_removals() for one frame */
#define FLOORS_MAX 2048u                        /* in one frame */

struct receiver {
    uint16_t at;       /* in the view */
    unsigned keys_max; /* it gets about so many exact notes in a frame */
};

/* True until this node has forgotten the removals of its time alone or in another cluster. The
 * members may ask for notes earlier, because the ring can still show its id as serving. */
static bool
notes_are_foreign(const struct worker *w)
{
    struct store *s = w->node->store;

    return store_is_lone(s, STORE_LONE_FORGETS) && store_is_lone(s, STORE_LONE_YIELDS);
}

/* Fills a body with the next notes. Returns true after the last. */
static bool
body_fill(struct worker *w, struct peer_frame *f, char *body, uint64_t *cursor, struct receiver to)
{
    bool has_digests = to.at != VIEW_NO_NODE && member_can(&w->view->node[to.at].info, CAN_DIGESTS);
    struct store_removals some;
    unsigned keys = 0;

    for (unsigned n = 0;
         n < READS_MAX && keys < to.keys_max && f->count + STORE_REMOVALS_MAX <= NOTES_MAX; n++) {
        if (notes_are_foreign(w) || !store_read_removals(w->node->store, cursor, &some)) {
            return true;
        }
        for (unsigned i = 0; i < some.count; i++) {
            if (!has_digests && (some.note[i].is_strict || some.note[i].kind == REMOVAL_NOTE_RUN)) {
                continue;
            }
            some.note[i].digest = has_digests ? some.note[i].digest : 0;
            entry_write_removal(&some.note[i], body + f->body_len);
            f->count++;
            f->body_len += BLOCK_NOTE;
            keys += some.note[i].kind == REMOVAL_NOTE_KEY;
        }
    }
    return false;
}

static bool
note_read(struct slice *body, struct removal_note *ret)
{
    struct entry e;

    if (entry_read(body, &e) != BLOCK_OK || !e.is_note || e.version > RECORD_VERSION_MAX) {
        return false;
    }
    *ret = e.removal;
    return true;
}

/* A frame, and the note of it that is being applied. */
struct proof {
    struct worker *w;
    struct replica_apply *in;
    const struct peer_frame *frame;
    struct removal_note note, run;
    bool has_touch; /* this node has the value of the note, with that touch or a later one */
};

/* Sets has_touch, but only for a key at level one. A value above that level may yet be dropped as
 * unconfirmed. The note then keeps an older value from returning. */
static void
touch_find(void *arg, const struct store_record *r)
{
    struct proof *p = arg;

    p->has_touch = !r->tombstone && r->version == p->note.version &&
                   r->touches >= p->note.touches &&
                   worker_level_of(p->w, r->key) == WRITE_LEVEL_ONE;
}

/* Deletes a value that the note outdates. A replica does so only for an invalidation. */
static void
value_judge(void *arg, const struct store_record *r)
{
    const struct proof *p = arg;
    struct worker *w = p->w;
    bool is_primary = view_primary(w->view, r->key, p->note.hash) == w->view->self;
    bool may_judge = is_primary || (p->frame->flags & PEER_RELAYED) != 0;
    struct store_record tombstone = store_tombstone_over(w->ctx, r->key, r->version);

    if (r->tombstone || !may_judge || !removal_note_outdates(&p->note, r->version, r->touches)) {
        return;
    }
    if (p->note.version == r->version) {
        /* Only the expiry time is outdated. A tombstone would delete the touched value too, which
         * another node may yet offer. */
        struct store_record touched = { .key = r->key,
                                        .version = r->version,
                                        .touches = p->note.touches };

        assert(r->touches < touched.touches);
        /* An unverified value goes as in a handoff. In a filter, a note of this node's own would
         * make its repair delete the touched value. */
        if (!record_drop(w, r, STORE_DROP_HANDED_OFF)) {
            (void)record_drop(w, &touched, STORE_DROP_ENDED);
        }
        if (is_primary) {
            replicate_note_gap(w, r->key);
        }
    } else if (is_primary) {
        (void)replica_apply_handoff(w, p->in, p->frame, 0, &tombstone);
    } else {
        (void)replica_apply_record(w, p->in, &tombstone);
    }
    metric_add(&w->metrics, M_OUTDATED_DELETIONS, 1);
}

static void
note_apply(struct proof *p)
{
    removal_note_follow(&p->run, &p->note);
    if (removal_note_is_rule(&p->note)) {
        prefix_sync_learn(p->w, &p->note);
        return;
    }
    /* A touch comes without its value, and so leaves notes on a key that lives on. In a filter,
     * such a note would cast doubt on the touched value itself. */
    p->has_touch = false;
    if (p->note.kind == REMOVAL_NOTE_KEY && p->note.touches != 0) {
        store_show(p->w->ctx, p->note.hash, STORE_ANY | STORE_NO_VALUES, touch_find, p);
    }
    if (p->has_touch) {
        return;
    }
    store_learn_removal(p->w->ctx, &p->note);
    if (p->note.kind == REMOVAL_NOTE_KEY) {
        store_show(p->w->ctx, p->note.hash, STORE_ANY | STORE_NO_VALUES, value_judge, p);
    }
}

/* -- at the end of a resync -------------------------------------------------------------------- */

bool
removal_sync_write(struct worker *w, uint16_t to, uint64_t id, uint64_t *cursor)
{
    struct peer_frame f = { .type = PEER_REMOVALS, .id = id, .clock = store_last_version(w->ctx) };
    char *head = w->tx + w->tx_used;
    bool is_last = body_fill(w, &f, head + PEER_HEADER, cursor, (struct receiver){ to, NOTES_MAX });

    reply_writer_frame(w, &f);
    return is_last;
}

void
removal_sync_write_floors(struct worker *w, uint64_t id)
{
    uint64_t clock = store_last_version(w->ctx);

    for (unsigned part = 0; part < STORE_PARTS;) {
        struct peer_frame f = { .type = PEER_FLOORS, .id = id, .clock = clock };
        char *head = w->tx + w->tx_used;

        for (; f.count < FLOORS_MAX && part < STORE_PARTS; part++) {
            uint64_t floor = store_newest_removal(w->node->store, part);

            if (floor != 0 && !notes_are_foreign(w)) {
                peer_write_hash(part, head + PEER_HEADER + f.body_len);
                peer_write_hash(floor, head + PEER_HEADER + f.body_len + PEER_HASH);
                f.body_len += 2 * PEER_HASH;
                f.count++;
            }
        }
        reply_writer_frame(w, &f);
    }
}

static bool
floor_read(struct slice *body, struct removal_note *ret)
{
    uint64_t part, floor;

    if (peer_read_hash(body, &part) != PEER_OK || peer_read_hash(body, &floor) != PEER_OK ||
        part >= STORE_PARTS) {
        return false;
    }
    *ret = store_floor_note((unsigned)part, floor);
    return true;
}

/* Applies the frame's notes or floors, and advances *body. Returns false at a malformed one. */
static bool
notes_apply(struct proof *p, struct slice *body)
{
    for (uint16_t i = 0; i < p->frame->count; i++) {
        if (!(p->frame->type == PEER_FLOORS ? floor_read : note_read)(body, &p->note)) {
            return false;
        }
        note_apply(p);
    }
    return true;
}

bool
removal_sync_learn(struct worker *w, struct replica_apply *in, const struct peer_frame *f,
                   struct slice body)
{
    if (!notes_apply(&(struct proof){ .w = w, .in = in, .frame = f }, &body)) {
        return false;
    }
    store_observe_version(w->ctx, f->clock);
    return body.len == 0;
}

void
removal_sync_assume_floors(struct worker *w)
{
    /* Not the version of a past time: that is too low if the clock was set since. */
    uint64_t now = store_version_at(w->node->store, w->now);
    uint64_t minute = store_version_at(w->node->store, w->now + 60 * USEC_PER_SEC) - now;

    for (unsigned part = 0; now > minute && part < STORE_PARTS; part++) {
        struct removal_note floor = store_floor_note(part, now - minute);

        store_learn_removal(w->ctx, &floor);
    }
}

/* -- requests ---------------------------------------------------------------------------------- */

bool
removal_sync_push(struct link *l, uint64_t id, uint64_t *cursor, bool *ret_is_last)
{
    struct worker *w = l->peers->worker;
    uint16_t to = view_find(w->view, l->node);
    struct peer_frame f = { .type = PEER_REMOVALS,
                            .id = id,
                            .ring = w->view->ring_digest,
                            .origin = stand_in_origin(w, to) };
    char body[NOTES_MAX * BLOCK_NOTE];

    *ret_is_last = body_fill(w, &f, body, cursor, (struct receiver){ to, INVALIDATION_KEYS_MAX });
    return link_send_frame(l, &f, body);
}

/* An empty page acknowledges the notes of a repair. */
static void
page_write_empty(struct worker *w, uint64_t id)
{
    struct peer_page page = record_convert_page(w->node->store, w->now, 0);
    struct peer_frame f = {
        .type = PEER_RECORDS, .flags = PEER_LAST, .id = id, .body_len = PEER_PAGE_HEAD
    };

    peer_write_page(&page, w->tx + w->tx_used + PEER_HEADER);
    reply_writer_frame(w, &f);
}

void
removal_sync_serve(struct client *d, struct replica_apply *in, const struct peer_frame *f,
                   struct slice body)
{
    struct worker *w = d->worker;
    const struct view *v = w->view;
    struct proof p = { .w = w, .in = in, .frame = f };
    bool is_repair = (f->flags & PEER_RELAYED) == 0;

    if (!v || v->self == VIEW_NO_NODE || body.len != (size_t)f->count * BLOCK_NOTE) {
        d->closing = d->broken = true;
    } else if (!is_repair && f->to != v->node[v->self].info.id) {
        (void)invalidation_send(peers_at(w->peers, view_find(v, f->to)), f, body.ptr);
    } else if (is_repair &&
               (f->ring != v->ring_digest || worker_is_blocked(w) || replicate_has_backlog(w))) {
        reply_writer_frame(w, &(struct peer_frame){ .type = PEER_LATER, .id = f->id });
    } else if (!notes_apply(&p, &body) || body.len != 0) {
        d->closing = d->broken = true;
    } else if (is_repair) {
        stand_in_note_removals(w, f->origin);
        page_write_empty(w, f->id);
    } else if (w->peers && (f->flags & PEER_PREFIXES) == 0) {
        w->peers->invalidated_at = w->now;
        w->peers->due = w->now;
    }
}
