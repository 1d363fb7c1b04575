#include "encoding/prefix_tree.h"
#include "base/hash.h"

#include <assert.h>
#include <stdlib.h>

#define SLOTS_PER_NODE 2u
#define SCORE_SHIFT    21 /* leaves a float's exponent and two more bits */
#define SCORE_BINS     1024u

/* Shares that earn a prefix its row. */
#define SHARE_LEAST    0.001 /* of the total; raised until the rows fit */
#define SHARE_SIBLING  0.02  /* of its parent; more siblings than that are names of things */
#define SHARE_LONE_KEY 0.5   /* of its parent, if it has hardly any keys */
#define SHARE_NAMESPACE                                                                            \
    0.02                    /* of the total, for a first field that is a number or a lone key's    \
                             */
#define SHARE_TENANT   0.04 /* of the total, for a number in the middle */
#define SHARE_VERSION  0.3  /* of its parent, likewise */
#define SHARE_TO_MERGE 0.25 /* scales all of them, because a node sees only its part */
#define FEW            2.5  /* keys or samples that may be chance */

/* The measures in which a prefix can stand out. */
static const enum prefix_measure weights[] = { PREFIX_ITEMS,        PREFIX_MEMORY,
                                               PREFIX_BYTES,        PREFIX_READS,
                                               PREFIX_WRITES,       PREFIX_EVICTIONS,
                                               PREFIX_REDUNDANT,    PREFIX_REFILL_REDUNDANT,
                                               PREFIX_WAITS_IN_VAIN };
#define WEIGHTS (sizeof weights / sizeof weights[0])

struct prefix_tree *
prefix_tree_new(unsigned capacity)
{
    struct prefix_tree *t =
        malloc(sizeof *t + capacity * (sizeof t->node[0] + SLOTS_PER_NODE * sizeof *t->slot));

    assert(capacity >= 64 && capacity <= 16384 && (capacity & (capacity - 1)) == 0);
    if (t) {
        t->capacity = capacity;
        t->slot = (uint16_t *)(void *)&t->node[capacity];
        prefix_tree_clear(t);
    }
    return t;
}

static void
slots_clear(struct prefix_tree *t)
{
    memset(t->slot, 0, (size_t)t->capacity * SLOTS_PER_NODE * sizeof *t->slot);
}

void
prefix_tree_clear(struct prefix_tree *t)
{
    t->count = 1;
    t->node[0] = (struct prefix_tree_node){ .len = 0 };
    slots_clear(t);
}

/* Returns the slot with this hash, or the free one for it. */
static uint16_t *
slot_find(const struct prefix_tree *t, uint64_t hash)
{
    size_t mask = (size_t)t->capacity * SLOTS_PER_NODE - 1;
    size_t at = hash & mask;

    while (t->slot[at] != 0 && t->node[t->slot[at]].hash != hash) {
        at = (at + 1) & mask;
    }
    return &t->slot[at];
}

void
prefix_tree_note_size(struct prefix_tree_node *n, uint64_t id, uint32_t size)
{
    unsigned at = PREFIX_TREE_LARGEST - 1;

    if (size <= n->largest_size[at]) {
        return;
    }
    for (unsigned i = 0; i < PREFIX_TREE_LARGEST; i++) {
        if (n->largest_size[i] > 0 && n->largest_id[i] == id) {
            return;
        }
    }
    for (; at > 0 && size > n->largest_size[at - 1]; at--) {
        n->largest_size[at] = n->largest_size[at - 1];
        n->largest_id[at] = n->largest_id[at - 1];
    }
    n->largest_size[at] = size;
    n->largest_id[at] = id;
}

/* -- folding ----------------------------------------------------------------------------------- */

/* Removes the nodes without is_kept, and gives their figures to their parents.  The parent of a
 * kept node must be kept. */
static void
tree_fold(struct prefix_tree *t)
{
    uint16_t count = 1;

    for (unsigned i = t->count - 1; i > 0; i--) {
        const struct prefix_tree_node *n = &t->node[i];
        struct prefix_tree_node *parent = &t->node[n->parent];

        if (n->is_kept) {
            continue;
        }
        for (unsigned m = 0; m < PREFIX_MEASURES; m++) {
            parent->own[m] += n->own[m];
        }
        for (unsigned k = 0; k < PREFIX_TREE_LARGEST && n->largest_size[k] > 0; k++) {
            prefix_tree_note_size(parent, n->largest_id[k], n->largest_size[k]);
        }
    }
    for (unsigned i = 1; i < t->count; i++) {
        if (t->node[i].is_kept) {
            t->node[i].parent = t->node[t->node[i].parent].moved_to;
            t->node[i].moved_to = count++;
        }
    }
    slots_clear(t);
    for (unsigned i = 1; i < t->count; i++) {
        uint16_t to = t->node[i].moved_to;

        if (t->node[i].is_kept) {
            memmove(&t->node[to], &t->node[i], sizeof t->node[0]);
            *slot_find(t, t->node[to].hash) = to;
        }
    }
    t->count = count;
}

/* Sets each node's score to the sum of its shares, with those of longer prefixes. */
static void
tree_score(struct prefix_tree *t)
{
    for (unsigned i = 0; i < t->count; i++) {
        t->node[i].score = 0;
    }
    for (size_t w = 0; w < WEIGHTS; w++) {
        double total = 0;

        for (unsigned i = 0; i < t->count; i++) {
            total += t->node[i].own[weights[w]];
        }
        for (unsigned i = 0; i < t->count && total > 0; i++) {
            t->node[i].score += (float)(t->node[i].own[weights[w]] / total);
        }
    }
    for (unsigned i = t->count - 1; i > 0; i--) {
        t->node[t->node[i].parent].score += t->node[i].score;
    }
}

/* Returns a logarithm of the score, in steps of a quarter. */
static unsigned
score_bin(float score)
{
    uint32_t bits;

    memcpy(&bits, &score, sizeof bits);
    return (bits >> SCORE_SHIFT) % SCORE_BINS;
}

/* Frees at least half of the nodes. */
static __attribute__((noinline)) void
tree_prune(struct prefix_tree *t)
{
    uint16_t in_bin[SCORE_BINS] = { 0 };
    unsigned lowest = SCORE_BINS;

    tree_score(t);
    for (unsigned i = 1; i < t->count; i++) {
        in_bin[score_bin(t->node[i].score)]++;
    }
    for (unsigned kept = 1; lowest > 0 && kept + in_bin[lowest - 1] <= t->capacity / 2;) {
        kept += in_bin[--lowest];
    }
    for (unsigned i = 1; i < t->count; i++) {
        t->node[i].is_kept = score_bin(t->node[i].score) >= lowest;
    }
    tree_fold(t);
}

/* -- adding ------------------------------------------------------------------------------------ */

/* Returns the node of the last of these prefixes of text. */
static struct prefix_tree_node *
tree_find(struct prefix_tree *t, const char *text, const struct key_prefix_end *end, unsigned depth)
{
    uint64_t hash[KEY_PREFIX_DEPTH];
    unsigned known = depth;
    uint16_t at = 0;

    if (t->count + depth > t->capacity) {
        tree_prune(t);
    }
    for (; known > 0; known--) {
        hash[known - 1] = hash_bytes(text, end[known - 1].len);
        at = *slot_find(t, hash[known - 1]);
        if (at != 0) {
            break;
        }
    }
    for (; known < depth; known++) {
        struct prefix_tree_node *n = &t->node[t->count];

        *n = (struct prefix_tree_node){
            .len = end[known].len, .kind = end[known].kind, .parent = at, .hash = hash[known]
        };
        memcpy(n->text, text, n->len);
        at = (uint16_t)t->count++;
        *slot_find(t, n->hash) = at;
    }
    return &t->node[at];
}

struct prefix_tree_node *
prefix_tree_of_key(struct prefix_tree *t, struct slice key)
{
    struct key_prefix_end end[KEY_PREFIX_DEPTH];

    return tree_find(t, key.ptr, end, key_prefix_split(key, end));
}

struct prefix_tree_node *
prefix_tree_of_prefix(struct prefix_tree *t, struct slice prefix)
{
    struct key_prefix_end end[KEY_PREFIX_DEPTH];
    unsigned depth = key_prefix_split(prefix, end);
    size_t found = depth > 0 ? end[depth - 1].len : 0;

    /* "user" has lost the number that made it a prefix of "user17". */
    if (found < prefix.len && prefix.len <= KEY_PREFIX_MAX && depth < KEY_PREFIX_DEPTH) {
        end[depth++] = (struct key_prefix_end){ (uint8_t)prefix.len, KEY_PREFIX_NAME };
    }
    return tree_find(t, prefix.ptr, end, depth);
}

/* -- choosing ---------------------------------------------------------------------------------- */

/* The figures of a node with those of its longer prefixes. */
struct branch {
    double sum[PREFIX_MEASURES];
    double items_left, samples_left; /* without those of kept nodes */
    bool has_rows;                   /* a longer prefix deserves a row */
};

struct choice {
    struct prefix_tree *tree;
    struct branch *branch; /* by node */
    double least;          /* share of the total */
    double scale;          /* of the other shares */
    double few;
};

static double
share_of(const struct branch *part, const struct branch *whole, enum prefix_measure m)
{
    return part->sum[m] > 0 ? part->sum[m] / whole->sum[m] : 0;
}

/* True if the node has a notable share of some measure. */
static bool
name_stands_out(const struct choice *c, unsigned i)
{
    const struct branch *own = &c->branch[i];
    unsigned parent = c->tree->node[i].parent;
    double needed = parent != 0 ? SHARE_SIBLING : 0;

    if (own->sum[PREFIX_KEYS] > 0 && own->sum[PREFIX_KEYS] < c->few) {
        needed = parent != 0 ? SHARE_LONE_KEY : SHARE_NAMESPACE;
    }
    for (size_t w = 0; w < WEIGHTS; w++) {
        enum prefix_measure m = weights[w];

        if ((m < PREFIX_READS || own->sum[PREFIX_SAMPLES] > c->few) &&
            share_of(own, c->branch, m) >= c->least &&
            share_of(own, &c->branch[parent], m) >= needed * c->scale) {
            return true;
        }
    }
    return false;
}

/* True if the node has most of its parent's stampedes, or waits in vain. */
static bool
node_has_stampedes(const struct choice *c, unsigned i)
{
    static const enum prefix_measure measures[] = { PREFIX_REDUNDANT, PREFIX_REFILL_REDUNDANT,
                                                    PREFIX_WAITS_IN_VAIN };
    const struct branch *own = &c->branch[i];
    const struct branch *parent = &c->branch[c->tree->node[i].parent];

    for (size_t m = 0; m < sizeof measures / sizeof *measures; m++) {
        if (share_of(own, parent, measures[m]) >= SHARE_VERSION * c->scale &&
            share_of(own, c->branch, measures[m]) >= c->least) {
            return true;
        }
    }
    return false;
}

/* A number in the middle gets a row only on the way to a name, and if it is one of a few. */
static bool
node_deserves_row(const struct choice *c, unsigned i)
{
    const struct prefix_tree_node *n = &c->tree->node[i];
    const struct branch *own = &c->branch[i];
    enum prefix_measure m = own->sum[PREFIX_ITEMS] > 0 ? PREFIX_ITEMS : PREFIX_SAMPLES;
    double of_parent = share_of(own, &c->branch[n->parent], m) / c->scale;
    double of_all = share_of(own, c->branch, m) / c->scale;
    bool has_keys = own->sum[PREFIX_KEYS] >= c->few;

    if (n->kind == KEY_PREFIX_NAME) {
        return name_stands_out(c, i);
    }
    if (node_has_stampedes(c, i)) {
        return true; /* it may be a pool's prefix, and its parent another pool's */
    }
    if (n->kind == KEY_PREFIX_NAMESPACE && has_keys && of_all >= SHARE_NAMESPACE) {
        return name_stands_out(c, i);
    }
    return own->has_rows && (has_keys ? of_all >= SHARE_TENANT || of_parent >= SHARE_VERSION
                                      : of_parent >= SHARE_LONE_KEY);
}

static bool
is_row(double items, double samples)
{
    return items >= 0.5 || samples >= 0.5;
}

bool
prefix_tree_is_row(const struct prefix_tree_node *n)
{
    /* The rest of a long value may count where its key does not. */
    return is_row(n->own[PREFIX_ITEMS] + n->own[PREFIX_MEMORY], n->own[PREFIX_SAMPLES]);
}

/* Sets is_kept.  Returns the number of rows. */
static unsigned
choice_mark(const struct choice *c)
{
    struct prefix_tree *t = c->tree;
    unsigned rows = 0;

    for (unsigned i = 0; i < t->count; i++) {
        struct branch *b = &c->branch[i];

        b->has_rows = false;
        b->items_left = b->sum[PREFIX_ITEMS] + b->sum[PREFIX_MEMORY];
        b->samples_left = b->sum[PREFIX_SAMPLES];
    }
    for (unsigned i = t->count - 1; i > 0; i--) {
        t->node[i].is_kept = node_deserves_row(c, i);
        c->branch[t->node[i].parent].has_rows |= t->node[i].is_kept;
    }
    t->node[0].is_kept = true;
    for (unsigned i = 1; i < t->count; i++) {
        struct prefix_tree_node *n = &t->node[i];
        const double *sum = c->branch[i].sum;

        n->is_kept = n->is_kept && t->node[n->parent].is_kept;
        if (n->is_kept) {
            c->branch[n->parent].items_left -= sum[PREFIX_ITEMS] + sum[PREFIX_MEMORY];
            c->branch[n->parent].samples_left -= sum[PREFIX_SAMPLES];
        }
    }
    for (unsigned i = 0; i < t->count; i++) {
        rows += t->node[i].is_kept && is_row(c->branch[i].items_left, c->branch[i].samples_left);
    }
    return rows;
}

bool
prefix_tree_choose(struct prefix_tree *t, enum prefix_tree_use use)
{
    bool shows = use == PREFIX_TREE_TO_SHOW;
    struct choice c = { .tree = t,
                        .branch = calloc(t->count, sizeof *c.branch),
                        .scale = shows ? 1 : SHARE_TO_MERGE,
                        .few = shows ? FEW : 0 };

    if (!c.branch) {
        return false;
    }
    for (unsigned i = t->count; i-- > 0;) {
        for (unsigned m = 0; m < PREFIX_MEASURES; m++) {
            c.branch[i].sum[m] += t->node[i].own[m];
            c.branch[t->node[i].parent].sum[m] += i > 0 ? c.branch[i].sum[m] : 0;
        }
    }
    c.least = SHARE_LEAST * c.scale;
    while (choice_mark(&c) > (shows ? PREFIX_TREE_SHOWN : PREFIX_TREE_MERGED)) {
        c.least *= 1.25;
    }
    free(c.branch);
    tree_fold(t);
    return true;
}
