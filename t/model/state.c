/*
 * state.c - hashes states, and checks invariants and final conditions.
 *
 * Only the order of stamps, incarnations and views matters, so each is hashed as its rank. A digest
 * is hashed as the position of its first occurrence.
 */
#include "base/hash.h"
#include "world.h"
#include <assert.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>

#define WORDS_MAX 1536
#define RANKS_MAX 512

enum group { STAMPS, INCARNATIONS = STAMPS + MODEL_NODES + 1, VIEWS = INCARNATIONS + MODEL_NODES,
             ROUNDS = VIEWS + MODEL_NODES, EPOCHS = ROUNDS + MODEL_NODES };

struct paper {
    uint16_t word[WORDS_MAX];
    unsigned words;
    struct rank { uint64_t value; uint16_t group, at; } rank[RANKS_MAX];
    unsigned ranks;
    uint64_t digest[64];
    unsigned digests;
};

static void
put(struct paper *p, uint64_t value)
{
    assert(p->words < WORDS_MAX && value <= UINT16_MAX);
    p->word[p->words++] = (uint16_t)value;
}

/* Adds a number that is compared only by order. */
static void
put_rank(struct paper *p, unsigned group, uint64_t value)
{
    assert(p->ranks < RANKS_MAX);
    p->rank[p->ranks++] = (struct rank){ value, (uint16_t)group, (uint16_t)p->words };
    put(p, 0);
}

/* Adds a number that is compared only for equality. */
static void
put_digest(struct paper *p, uint64_t value)
{
    unsigned i = 0;

    while (i < p->digests && p->digest[i] != value) {
        i++;
    }
    if (i == p->digests) {
        assert(i < 64);
        p->digest[p->digests++] = value;
    }
    put(p, value == 0 ? 0 : i + 1);
}

static int
rank_order(const void *a, const void *b)
{
    const struct rank *p = a, *q = b;

    return p->group != q->group ? (p->group > q->group) - (p->group < q->group)
                                : (p->value > q->value) - (p->value < q->value);
}

/* A ring entry's stamp grows by 1 or MEMBERSHIP_VERDICT_STEP, so small distances matter. */
static uint16_t
rank_distance(unsigned group, uint64_t by)
{
    uint64_t most = group < INCARNATIONS ? 3 * MEMBERSHIP_VERDICT_STEP : 1;

    return (uint16_t)(by < most ? by : most);
}

static void
put_ranks(struct paper *p)
{
    uint64_t last = 0;
    uint16_t rank = 0;

    qsort(p->rank, p->ranks, sizeof p->rank[0], rank_order);
    for (unsigned i = 0; i < p->ranks; i++) {
        const struct rank *r = &p->rank[i];
        uint64_t by = i > 0 && p->rank[i - 1].group == r->group ? r->value - last : r->value != 0;

        rank = i > 0 && p->rank[i - 1].group == r->group ? rank : 0;
        rank = (uint16_t)(rank + rank_distance(r->group, by));
        last = r->value;
        p->word[r->at] = rank;
    }
}

static void
put_view(struct paper *p, int i, const struct view *v)
{
    put_rank(p, VIEWS + (unsigned)i, v->number);
    put_rank(p, VIEWS + (unsigned)i, v->ring_number);
    put_rank(p, VIEWS + (unsigned)i, v->held_number);
    put_rank(p, ROUNDS + (unsigned)i, v->copies);
    put_rank(p, STAMPS + (unsigned)i, (uint64_t)v->told_from);
    put_digest(p, v->ring_digest);
    put_digest(p, v->ring_id);
    put_digest(p, v->next_ring_id);
    put_digest(p, v->before ? v->before->ring_digest : 0);
    put(p, (uint64_t)v->minority << 2 | (uint64_t)v->has_missed << 1 | v->was_away);
    put(p, (uint64_t)v->waits << 11 | (uint64_t)v->lacks << 10 | (uint64_t)v->copies_all << 9 |
               (uint64_t)v->past_lost << 8 | v->past_count);
    for (uint16_t k = 0; k < v->past_count; k++) {
        put_digest(p, (uint64_t)(uintptr_t)v->past[k].ring);
        put_digest(p, (uint64_t)(uintptr_t)v->past[k].next);
    }
    for (uint16_t k = 0; k < v->count; k++) {
        const struct view_node *n = &v->node[k];

        put_rank(p, STAMPS + (unsigned)(n->info.id - MODEL_ID), (uint64_t)n->entry_stamp);
        put(p, n->info.id << 8 | (uint64_t)n->serving << 7 | (uint64_t)n->place << 4 | n->state);
    }
}

static void
put_entry(struct paper *p, const struct ring_entry *op)
{
    put_rank(p, STAMPS + (unsigned)(op->node == 0 ? MODEL_NODES : op->node - MODEL_ID),
             (uint64_t)op->stamp);
    put(p, op->node << 8 | (uint64_t)op->kind << 4 | op->state);
    /* The terms in the proposer of the placement never change here. */
    put(p, op->kind == RING_ENTRY_PLACEMENT ? 0 : op->proposer << 8 | op->run);
}

static void
put_ring(struct paper *p, uint64_t epoch, const struct ring_entries *entries)
{
    put_rank(p, EPOCHS, epoch);
    for (size_t k = 0; k < ring_entries_count(entries); k++) {
        put_entry(p, ring_entries_at(entries, k));
    }
}

static void
put_control(struct paper *p, const struct membership *c, const struct swim *s)
{
    const struct membership_anti_entropy *a = c->anti_entropy;
    const bool flags[] = {
        c->life->has_met,
        a->ring_missed,
        a->copied,
        a->caught_up,
        c->out.view_stale,
        a->misses_some,
        a->had_gap,
        c->life->has_left,
        c->change->has_drained,
        c->leave->offers_last,
        c->leave->offers_dropped,
    };

    put_ring(p, c->ring->agreed.epoch, c->ops);
    for (unsigned k = 0; k < c->votes->request.count; k++) {
        put_entry(p, &c->votes->request.at[k]);
    }
    put(p, (uint64_t)c->votes->request.count << 8 | c->change->kind);
    put(p, c->life->stage << 12 | c->majority->state << 8 | c->barrier->state << 4 | c->self.phase);
    for (size_t k = 0; k < sizeof flags / sizeof *flags; k++) {
        put(p, flags[k]);
    }
    put_rank(p, STAMPS + (unsigned)(c->self.id - MODEL_ID), (uint64_t)c->change->told_from);
    put_digest(p, c->self.ready);
    put_digest(p, c->digest);
    put_digest(p, c->ring->applied_digest);
    put_digest(p, !membership_barrier_is_open(c) ? 0 : c->barrier->digest);
    for (size_t k = 0; membership_barrier_is_open(c) && k < c->barrier->confirmed.count; k++) {
        put(p, ((const node_id *)c->barrier->confirmed.items)[k]);
    }
    put(p, !membership_barrier_is_open(c) ? 0 : c->barrier->cause);
    put(p, c->barrier->questioner.port);
    for (unsigned k = 0; k < c->barrier->asker_count; k++) {
        put(p, c->barrier->asker[k].port);
    }
    put_digest(p, c->barrier->questioner.port != 0 ? c->barrier->question.ring_digest : 0);
    for (unsigned k = 0; k < MODEL_NODES; k++) {
        const struct member_info *m = &s->info[k];

        put_rank(p, INCARNATIONS + k, m->incarnation);
        put(p, m->nonce << 8 | (uint64_t)m->phase << 4 | s->state[k]);
        put_digest(p, m->ready);
        put(p, c->majority->state != MAJORITY_YES &&
                   membership_list_has(&c->majority->heard, m->id));
    }
}

static void
put_node(struct paper *p, int i, const struct node *n)
{
    put(p, (uint64_t)n->run << 3 | (uint64_t)n->gap << 1 | n->runs);
    for (unsigned k = 0; k < model.workers; k++) {
        for (int j = 0; j < MODEL_NODES; j++) {
            const struct track *t = &n->track[k][j];

            put(p, (uint64_t)t->flights << 13 | (uint64_t)t->gap << 11 | (uint64_t)t->done << 10 |
                       (uint64_t)t->paged << 9 | t->page);
            put_rank(p, ROUNDS + (unsigned)i, t->round);
            for (unsigned f = 0; f < t->flights; f++) {
                put_digest(p, t->flight[f].ring);
                put_rank(p, VIEWS + (unsigned)i, t->flight[f].facts);
                put_rank(p, STAMPS + (unsigned)j, (uint64_t)t->flight[f].entry_stamp);
                put(p, (uint64_t)t->flight[f].gap << 8 | t->flight[f].version);
            }
        }
    }
    if (!n->runs) {
        return;
    }
    put(p, (uint64_t)n->record << 8 | n->told);
    put(p, (uint64_t)n->hidden << 1 | n->missed_live);
    put(p, n->offered == n->lives[0]->view->copies);
    put(p, n->lives[0]->view->compare_round == n->whole.anti_entropy.compare_round);
    put_control(p, &n->whole.handle, &n->swim);
    put_rank(p, ROUNDS + (unsigned)i, n->whole.anti_entropy.copy_round);
    put_view(p, i, n->made->view);
    put_rank(p, VIEWS + (unsigned)i, n->swept);
    for (unsigned k = 0; k < model.workers; k++) {
        put_rank(p, ROUNDS + (unsigned)i, n->copied[k]);
        if (n->lives[k] != n->made) {
            put_view(p, i, n->lives[k]->view);
        }
    }
}

uint64_t
world_hash(const struct world *w)
{
    static struct paper p;

    p.words = p.ranks = p.digests = 0;
    for (int i = 0; i < MODEL_NODES; i++) {
        put_node(&p, i, w->node[i]);
        for (int j = 0; j < MODEL_NODES; j++) {
            put_digest(&p, w->agreed[i][j]);
        }
    }
    put_ring(&p, w->voters.status.ring.epoch, w->voters.status.entries);
    put_ranks(&p);
    put(&p, (uint64_t)w->left.writes << 12 | (uint64_t)w->left.kills << 9 |
                (uint64_t)w->left.starts << 6 | (uint64_t)w->left.burials << 3 | w->left.rests);
    put(&p, (uint64_t)w->left.timeouts << 8 | w->left.drops);
    put(&p, w->forgets);
    put(&p, (uint64_t)w->version << 8 | w->floor);
    put(&p, (uint64_t)w->cut_off[0] << 2 | (uint64_t)w->cut_off[1] << 1 | w->cut_off[2]);
    put(&p, (uint64_t)w->doubts[0] << 2 | (uint64_t)w->doubts[1] << 1 | w->doubts[2]);
    for (int i = 0; i < 2; i++) {
        put(&p, (uint64_t)w->wait[i].version << 8 | (uint64_t)w->wait[i].missing << 4 |
                    (uint64_t)w->wait[i].by << 2 | w->wait[i].failed);
        put(&p, (uint64_t)w->wait[i].vain << 1 | w->wait[i].forgets);
    }
    return hash_bytes(p.word, p.words * sizeof p.word[0]);
}

/* -- invariants -------------------------------------------------------------------------------- */

__attribute__((format(printf, 1, 2))) static void
wrong(const char *what, ...)
{
    va_list args;

    if (model.wrong[0] == '\0') {
        va_start(args, what);
        vsnprintf(model.wrong, sizeof model.wrong, what, args);
        va_end(args);
    }
}

void
world_check(const struct world *w)
{
    uint64_t by[MODEL_NODES] = { 0 };

    for (int i = 0; i < MODEL_NODES; i++) {
        const struct node *n = w->node[i];

        for (unsigned k = 0; n->runs && k < model.workers; k++) {
            uint8_t seen = n->record;

            if (!worker_serves(n, k)) {
                continue;
            }
            by[i] = n->lives[k]->view->ring_digest;
            if ((seen & 1) && seen < w->floor && !w->cut_off[i] && !model.gaps) {
                wrong("(%d) node %d serves a stale value", model.all ? 1 : 2, i);
            }
            if (w->forgets >> (seen >> 1) & 1 && !w->cut_off[i] && !model.gaps) {
                wrong("(1) node %d serves a value derived from a stale one", i);
            }
            for (int j = 0; j < i; j++) {
                if (by[j] == by[i]) {
                    wrong("(3) nodes %d and %d are both primary under the same ring entries", j, i);
                }
            }
        }
    }
}

/* Checks that the replicas have the newest version of any running node, and other nodes none. */
static void
check_record(const struct world *w, int i)
{
    const struct node *n = w->node[i];
    uint8_t newest = 0;

    for (int j = 0; view_holds(n->made->view, model_key, model.hash) && j < MODEL_NODES; j++) {
        newest = w->node[j]->told > newest ? w->node[j]->told : newest;
    }
    if (n->hidden) {
        wrong("(5) node %d keeps an unverified record forever", i);
    }
    if (n->record != newest && ((n->record | newest) & 1)) { /* deletions are all alike */
        wrong("(6) in the end node %d has version %u instead of %u", i, n->record, newest);
    }
}

void
world_check_end(const struct world *w)
{
    uint64_t digest = 0;
    int serve = 0, run = 0;

    for (int i = 0; i < MODEL_NODES; i++) {
        const struct node *n = w->node[i];
        bool serves = false;

        if (!n->runs) {
            continue;
        }
        run++;
        if (digest != 0 && n->whole.handle.digest != digest) {
            wrong("(5) node %d never agrees on the ring entries", i);
        }
        digest = n->whole.handle.digest;
        for (unsigned k = 0; k < model.workers; k++) {
            serves = serves || worker_serves(n, k);
        }
        serve += serves;
        if ((n->record & 1) && n->record < w->floor &&
            view_holds(n->made->view, model_key, model.hash)) {
            wrong("(%d) node %d keeps a stale value that it may serve later", model.all ? 1 : 2, i);
        }
        if (!view_is_serving(n->made->view) || n->made->view->lacks) {
            wrong("(5) node %d never finishes its resync", i);
        }
        check_record(w, i);
    }
    if (run > 0 && serve != 1) {
        wrong("(5) in the end the key has %d primaries among %d nodes", serve, run);
    }
}

void
world_settle(struct world *w, FILE *log)
{
    bool moved = true;

    for (int round = 0; moved && round < 100; round++) {
        moved = false;
        for (unsigned kind = 0; kind < MOVE_WRITE; kind++) {
            for (unsigned at = 0; at < MODEL_NODES * MODEL_NODES * WORKERS_MAX; at++) {
                struct transition m = { (uint8_t)kind, (uint8_t)(at / 2 / MODEL_NODES),
                                  (uint8_t)(at / 2 % MODEL_NODES), at % 2 };

                if (move_is_one(m, model.workers) && transition_apply(w, m)) {
                    moved = true;
                    world_check(w);
                    if (log) {
                        fputs("    then ", log);
                        transition_print(m, log);
                    }
                }
            }
        }
    }
    if (moved) {
        wrong("(5) the cluster never settles");
    }
}

/* -- printing ---------------------------------------------------------------------------------- */

void
transition_print(struct transition m, FILE *out)
{
    static const char *const text[][2] = {
        [MOVE_TALK] = { " gossips with ", ", sending its full state" },
        [MOVE_ASK] = { " asks ", " whether it has applied the same ring" },
        [MOVE_AGREED] = { "'s ring confirmation reaches ", "" },
        [MOVE_ADOPT] = { ": worker adopts the newest view" },
        [MOVE_SWEEP] = { " marks foreign records unverified" },
        [MOVE_EFFECT] = { "'s record reaches ", "" },
        [MOVE_GIVE_UP] = { "'s records for ", " are lost" },
        [MOVE_PULL] = { " asks ", " for a resync page" },
        [MOVE_PAGE] = { " receives the resync page from ", "" },
        [MOVE_EXIT] = { " exits after leaving" },
        [MOVE_MISS] = { " detects that ", " is dead" },
        [MOVE_GAP] = { " reports that ", " missed updates" },
        [MOVE_HAND_OFF] = { " hands off or revives its unverified record" },
        [MOVE_PONG] = { " answers the poll of ", "" },
        [MOVE_VOTE] = { "'s request is decided" },
        [MOVE_FOLLOW] = { " learns of the latest ring" },
        [MOVE_TIMEOUT] = { "'s poll times out" },
        [MOVE_KILL] = { " crashes" },
        [MOVE_START] = { " restarts" },
        [MOVE_BURY] = { " wrongly declares ", " dead" },
        [MOVE_DROP] = { "'s records for ", " overflow the queue and are dropped" },
    };

    if (m.kind == MOVE_WRITE) {
        fprintf(out, "%d executes a %s", m.i, m.j ? "set" : "delete");
    } else if (m.kind == MOVE_REST) {
        fprintf(out, "%d is told to stop%s", m.i, m.j ? " permanently" : "");
    } else {
        fprintf(out, "%d%s", m.i, text[m.kind][0]);
        if (text[m.kind][1]) {
            fprintf(out, "%d%s", m.j, text[m.kind][1]);
        }
    }
    if (model.workers > 1) {
        fprintf(out, " (worker %d)", m.w);
    }
    fputc('\n', out);
}

void
world_print(const struct world *w, FILE *out)
{
    static const char *const phase[] = { "joining", "syncing", "up", "draining", "left" };
    static const char *const state[] = { "UP",      "LEAVING", "JOINING", "SYNCING",
                                         "DOUBTED", "LOST",    "MISSED" };

    for (int i = 0; i < MODEL_NODES; i++) {
        const struct node *n = w->node[i];

        if (!n->runs) {
            continue;
        }
        fprintf(out, "      %d: %s%s,%s record %u of %u;", i, phase[n->whole.handle.self.phase],
                membership_barrier_is_open(&n->whole.handle) ? " waits" : "",
                n->hidden ? " hidden" : "", n->record, w->floor);
        for (size_t k = 0; k < ring_entries_count(n->whole.handle.ops); k++) {
            const struct ring_entry *op = ring_entries_at(n->whole.handle.ops, k);

            if (op->kind == RING_ENTRY_MEMBER) {
                fprintf(out, " %d=%s", (int)(op->node - MODEL_ID), state[op->state]);
            }
        }
        for (unsigned k = 0; k < model.workers; k++) {
            fprintf(out, " |%s%s", worker_serves(n, k) ? " serves" : "",
                    n->lives[k] != n->made ? " older view" : "");
        }
        fputc('\n', out);
    }
}
