#include "cluster/ring.h"

#include "base/hash.h"
#include "base/num.h"
#include "base/panic.h"

#include <assert.h>
#include <stdlib.h>

/* Size of a serialized entry: the fixed fields, and two strings with their lengths. */
#define RING_ENTRY_BYTES_MAX (40 + 1 + CLUSTER_HOST_MAX + 1 + CLUSTER_ZONE_MAX)

/* The bits of a proposer with terms: this mark (26), is_suspended (1), placement (2),
 * replicas - 1 (3), rules (32). */
#define TERMS_MARK UINT64_C(0x2e771a6)

struct ring_entries {
    struct ring_entry *op; /* sorted by .node, unique */
    uint32_t           count;
    uint32_t           cap;
    uint64_t           digest; /* sum of ring_entry_hash() of all */
    uint32_t           oldest; /* index of the oldest REMOVED entry; cap: none */
    bool               oldest_is_known;
    uint32_t           holds;  /* further owners */
};

struct ring_entries *
ring_entries_new(void)
{
    return calloc(1, sizeof(struct ring_entries));
}

void
ring_entries_free(struct ring_entries *o)
{
    if (!o || o->holds-- > 0) {
        return;
    }
    free(o->op);
    free(o);
}

struct ring_entries *
ring_entries_hold(struct ring_entries *o)
{
    if (o) {
        o->holds++;
    }
    return o;
}

void
ring_entries_clear(struct ring_entries *o)
{
    free(o->op);
    *o = (struct ring_entries){ .op = NULL };
}

/* -- entries ----------------------------------------------------------------------------------- */

static char *
ring_entry_put(char *p, uint64_t value, unsigned bytes)
{
    for (unsigned i = 0; i < bytes; i++) {
        *p++ = (char)(value >> 8 * i & 0xff);
    }
    return p;
}

static char *
ring_entry_put_text(char *p, const char *text, size_t max)
{
    size_t len = strnlen(text, max);

    *p++ = (char)len;
    memcpy(p, text, len);
    return p + len;
}

/* Serializes an entry portably. Returns the length. */
static size_t
ring_entry_bytes(const struct ring_entry *op, char out[RING_ENTRY_BYTES_MAX])
{
    char *p = out;

    p = ring_entry_put(p, op->kind, 1);
    p = ring_entry_put(p, op->node, 8);
    p = ring_entry_put(p, (uint64_t)op->stamp, 8);
    p = ring_entry_put(p, op->proposer, 8);
    p = ring_entry_put(p, op->client_port, 2);
    p = ring_entry_put(p, op->weight, 2);
    p = ring_entry_put(p, op->placement, 1);
    p = ring_entry_put(p, op->replicas, 1);
    p = ring_entry_put(p, op->state, 1);
    p = ring_entry_put(p, op->run, 8);
    p = ring_entry_put_text(p, op->host, CLUSTER_HOST_MAX);
    p = ring_entry_put_text(p, op->zone, CLUSTER_ZONE_MAX);
    assert((size_t)(p - out) <= RING_ENTRY_BYTES_MAX);
    return (size_t)(p - out);
}

static uint64_t
ring_entry_hash(const struct ring_entry *op)
{
    char   bytes[RING_ENTRY_BYTES_MAX];
    size_t len = ring_entry_bytes(op, bytes);

    return hash_bytes(bytes, len);
}

/* Compares two entries of one node: > 0 if a wins, 0 if equal. With the same stamp and proposer
 * the bytes decide, so that all nodes still agree. */
static int
ring_entry_order(const struct ring_entry *a, const struct ring_entry *b)
{
    char   bytes_a[RING_ENTRY_BYTES_MAX], bytes_b[RING_ENTRY_BYTES_MAX];
    size_t len_a, len_b;
    int    order;

    assert(a->node == b->node);
    if (a->stamp != b->stamp) {
        return a->stamp > b->stamp ? 1 : -1;
    }
    order = num_order(a->proposer, b->proposer);
    if (order != 0) {
        return order;
    }
    len_a = ring_entry_bytes(a, bytes_a);
    len_b = ring_entry_bytes(b, bytes_b);
    order = memcmp(bytes_a, bytes_b, len_a < len_b ? len_a : len_b);
    return order != 0 ? order : num_order(len_a, len_b);
}

bool
ring_entry_is_same(const struct ring_entry *a, const struct ring_entry *b)
{
    return a->node == b->node && a->stamp == b->stamp && a->proposer == b->proposer &&
           a->kind == b->kind && a->state == b->state && a->run == b->run &&
           a->client_port == b->client_port && a->weight == b->weight &&
           a->placement == b->placement && a->replicas == b->replicas &&
           strcmp(a->host, b->host) == 0 && strcmp(a->zone, b->zone) == 0;
}

struct ring_terms
ring_entry_terms(const struct ring_entry *placement)
{
    if (!placement) {
        return (struct ring_terms){ RING_NATIVE, 1, 0, false };
    }
    uint64_t bits = placement->proposer;

    if (bits >> 38 != TERMS_MARK || (bits >> 35 & 3) > RING_KETAMA_OAT) {
        return (struct ring_terms){ (enum ring_placement)placement->placement,
                                    placement->replicas, 0, false };
    }
    return (struct ring_terms){ (enum ring_placement)(bits >> 35 & 3),
                                (unsigned)(bits >> 32 & 7) + 1, (uint32_t)bits, bits >> 37 & 1 };
}

void
ring_entry_set_terms(struct ring_entry *placement, struct ring_terms terms)
{
    assert(terms.next_replicas - 1 < CLUSTER_OWNERS_MAX);
    placement->proposer = TERMS_MARK << 38 | (uint64_t)terms.is_suspended << 37 |
                          (uint64_t)terms.next_placement << 35 |
                          (uint64_t)(terms.next_replicas - 1) << 32 | terms.rules;
}

/* True if the entry is valid. */
static bool
ring_entry_is_sound(const struct ring_entry *op)
{
    if (op->stamp < 0 || op->stamp > RING_STAMP_MAX || op->weight > CLUSTER_WEIGHT_MAX) {
        return false;
    }
    switch (op->kind) {
    case RING_ENTRY_MEMBER:
        return op->node != 0 && op->state <= RING_REPLACED_DISPUTED;
    case RING_ENTRY_REMOVED:
        return op->node != 0;
    case RING_ENTRY_PLACEMENT:
        return op->node == 0 && op->placement <= RING_KETAMA_OAT && op->replicas >= 1 &&
               op->replicas <= CLUSTER_OWNERS_MAX;
    }
    return false;
}

/* Returns the entry with unused fields and string padding zeroed. */
static struct ring_entry
ring_entry_bare(const struct ring_entry *op)
{
    struct ring_entry bare = {
        .kind = op->kind, .node = op->node, .stamp = op->stamp, .proposer = op->proposer
    };

    if (op->kind == RING_ENTRY_MEMBER) {
        bare.client_port = op->client_port;
        bare.weight = op->weight;
        bare.state = op->state;
        bare.run = op->run;
        memcpy(bare.host, op->host, strnlen(op->host, CLUSTER_HOST_MAX));
        memcpy(bare.zone, op->zone, strnlen(op->zone, CLUSTER_ZONE_MAX));
    } else if (op->kind == RING_ENTRY_PLACEMENT) {
        bare.placement = op->placement;
        bare.replicas = op->replicas;
    }
    return bare;
}

/* -- the set ----------------------------------------------------------------------------------- */

/* Returns the index of a node's entry, or its insertion point. */
static uint32_t
ops_place(const struct ring_entries *o, node_id node)
{
    uint32_t low = 0, high = o->count;

    if (o->count > 0 && o->op[o->count - 1].node < node) {
        return o->count; /* fast path: a full state arrives sorted */
    }
    while (low < high) {
        uint32_t middle = low + (high - low) / 2;

        if (o->op[middle].node < node) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    return low;
}

static bool
ops_has(const struct ring_entries *o, uint32_t place, node_id node)
{
    return place < o->count && o->op[place].node == node;
}

/* Compares two REMOVED entries: < 0 if a is older. */
static int
end_order(const struct ring_entry *a, const struct ring_entry *b)
{
    int order = num_order((uint64_t)a->stamp, (uint64_t)b->stamp);

    order = order != 0 ? order : num_order(a->proposer, b->proposer);
    return order != 0 ? order : num_order(a->node, b->node);
}

/* Sets o->oldest. Returns false if there is no REMOVED entry. */
static bool
ops_oldest(struct ring_entries *o)
{
    if (!o->oldest_is_known) {
        o->oldest = o->cap;
        for (uint32_t i = 0; i < o->count; i++) {
            if (o->op[i].kind == RING_ENTRY_REMOVED &&
                (o->oldest == o->cap || end_order(&o->op[i], &o->op[o->oldest]) < 0)) {
                o->oldest = i;
            }
        }
        o->oldest_is_known = true;
    }
    return o->oldest < o->cap;
}

/* Evicts the oldest REMOVED entry. Returns false if there is none, or news is an older removal. */
static bool
ops_expire(struct ring_entries *o, const struct ring_entry *news)
{
    if (!ops_oldest(o) ||
        (news->kind == RING_ENTRY_REMOVED && end_order(news, &o->op[o->oldest]) < 0)) {
        return false;
    }
    o->digest -= ring_entry_hash(&o->op[o->oldest]);
    o->count--;
    memmove(o->op + o->oldest, o->op + o->oldest + 1, (o->count - o->oldest) * sizeof *o->op);
    o->oldest_is_known = false;
    return true;
}

/* Opens a slot at that index. Returns false if the set is full or out of memory. */
static bool
ops_open(struct ring_entries *o, uint32_t place)
{
    if (o->count >= RING_OPS_MAX) {
        return false;
    }
    if (o->count == o->cap) {
        uint32_t           cap = o->cap == 0 ? 16 : o->cap * 2;
        struct ring_entry *op = realloc(o->op, cap * sizeof *op);

        if (!op) {
            return false;
        }
        o->op = op;
        o->cap = cap;
    }
    memmove(o->op + place + 1, o->op + place, (o->count - place) * sizeof *o->op);
    o->count++;
    return true;
}

bool
ring_entries_merge(struct ring_entries *o, const struct ring_entry *op)
{
    struct ring_entry bare;
    uint32_t          place;

    if (!ring_entry_is_sound(op)) {
        return false;
    }
    bare = ring_entry_bare(op);
    place = ops_place(o, bare.node);
    if (!ops_has(o, place, bare.node) && o->count >= RING_OPS_MAX) {
        if (!ops_expire(o, &bare)) {
            return false;
        }
        place = ops_place(o, bare.node);
    }
    if (ops_has(o, place, bare.node)) {
        if (ring_entry_order(&bare, &o->op[place]) <= 0) {
            return false;
        }
        o->digest -= ring_entry_hash(&o->op[place]);
    } else if (!ops_open(o, place)) {
        return false;
    }
    o->op[place] = bare;
    o->oldest_is_known = false;
    o->digest += ring_entry_hash(&bare);
    DEBUG_ASSERT(place == 0 || o->op[place - 1].node < bare.node);
    return true;
}

/* Makes all JOINING entries UP, with this stamp or a later one. */
static void
group_promote(struct ring_entries *o, usec_t stamp)
{
    for (uint32_t i = 0; i < o->count; i++) {
        struct ring_entry op = o->op[i];

        if (op.kind == RING_ENTRY_MEMBER && op.state == RING_JOINING) {
            op.state = RING_UP;
            op.stamp = stamp > op.stamp ? stamp : op.stamp + 1;
            (void)ring_entries_merge(o, &op);
        }
    }
}

struct ring_entries *
ring_entries_copy(const struct ring_entries *o, const struct ring_changes *changes)
{
    struct ring_entries *copy = ring_entries_new();

    if (!copy) {
        return NULL;
    }
    copy->cap = o->count + RING_CHANGES_MAX; /* so no merge runs out of memory */
    copy->op = malloc(copy->cap * sizeof *copy->op);
    if (!copy->op) {
        free(copy);
        return NULL;
    }
    for (; copy->count < o->count; copy->count++) {
        copy->op[copy->count] = o->op[copy->count];
    }
    copy->digest = o->digest;
    for (unsigned i = 0; changes && i < changes->count; i++) {
        if (changes->at[i].proposer == RING_PROPOSER_GROUP) {
            group_promote(copy, changes->at[i].stamp); /* first: the others may add JOINING ones */
        }
    }
    for (unsigned i = 0; changes && i < changes->count; i++) {
        if (changes->at[i].proposer != RING_PROPOSER_GROUP) {
            (void)ring_entries_merge(copy, &changes->at[i]);
        }
    }
    return copy;
}

uint32_t
ring_entries_count(const struct ring_entries *o)
{
    return o->count;
}

uint64_t
ring_entries_digest(const struct ring_entries *o)
{
    return o->digest;
}

const struct ring_entry *
ring_entries_at(const struct ring_entries *o, size_t i)
{
    assert(i < o->count);
    return &o->op[i];
}

bool
ring_entries_next(const struct ring_entries *o, const struct ring_entry **at)
{
    *at = *at ? *at + 1 : o->op;
    return o->count > 0 && *at < o->op + o->count;
}

const struct ring_entry *
ring_entries_find(const struct ring_entries *o, node_id node)
{
    uint32_t place = ops_place(o, node);

    return ops_has(o, place, node) ? &o->op[place] : NULL;
}

/* -- changes ----------------------------------------------------------------------------------- */

bool
ring_changes_add(struct ring_changes *c, const struct ring_entry *op)
{
    unsigned at = 0;

    while (at < c->count && c->at[at].node < op->node) {
        at++;
    }
    if (at < c->count && c->at[at].node == op->node) {
        c->at[at] = ring_entry_order(op, &c->at[at]) > 0 ? *op : c->at[at];
        return true;
    }
    if (c->count == RING_CHANGES_MAX) {
        return false;
    }
    memmove(c->at + at + 1, c->at + at, (c->count++ - at) * sizeof *c->at);
    c->at[at] = *op;
    return true;
}

const struct ring_entry *
ring_changes_find(const struct ring_changes *c, node_id node)
{
    for (unsigned i = 0; i < c->count; i++) {
        if (c->at[i].node == node) {
            return &c->at[i];
        }
    }
    return NULL;
}

bool
ring_changes_are_same(const struct ring_changes *a, const struct ring_changes *b)
{
    for (unsigned i = 0; a->count == b->count && i < a->count; i++) {
        if (!ring_entry_is_same(&a->at[i], &b->at[i])) {
            return false;
        }
    }
    return a->count == b->count;
}
