/*
 * prefix_tree.h - adds up figures by key prefix in bounded memory, and chooses prefixes to show.
 *
 * Each key counts at the longest of its prefixes (key_prefix.h) that the tree has; the root has the
 * empty one.  A full tree folds its lightest half into the parents, as lossy counting does for
 * hierarchical heavy hitters (Cormode et al., VLDB 2003).  So totals stay exact, and prefixes that
 * many keys share stay.  One thread at a time.
 */
#pragma once
#include "base/err.h"
#include "encoding/key_prefix.h"

#define PREFIX_TREE_LARGEST 3u /* keys that a node remembers */

/* Of a miss. */
enum prefix_cause {
    PREFIX_EVICTED,
    PREFIX_EXPIRED,
    PREFIX_DELETED,
    PREFIX_FLUSHED,
    PREFIX_NEVER_STORED,
    PREFIX_UNKNOWN,
    PREFIX_CAUSES
};

enum prefix_measure {
    PREFIX_KEYS,   /* distinct ones */
    PREFIX_BYTES,  /* of those keys and their values, as clients wrote them */
    PREFIX_NO_TTL, /* those keys that never expire */
    PREFIX_ITEMS,  /* keys and their copies */
    PREFIX_MEMORY, /* bytes of those items in memory */
    PREFIX_FLASH,  /* bytes of their values on flash */
    PREFIX_READS,  /* from here on: recent traffic */
    PREFIX_HITS,
    PREFIX_WRITES,
    PREFIX_EVICTIONS,
    PREFIX_MISSES,                                     /* one for each cause */
    PREFIX_OLD_MISSES = PREFIX_MISSES + PREFIX_CAUSES, /* see node/stats/miss_causes.h */
    PREFIX_SAMPLES,                                    /* behind the traffic */
    PREFIX_READ_SAMPLES,
    PREFIX_MISS_SAMPLES,
    PREFIX_BURSTS,        /* see node/stats/stampedes.h */
    PREFIX_REDUNDANT,     /* stores in those */
    PREFIX_REFILL_BURSTS, /* the same two in pools with refill */
    PREFIX_REFILL_REDUNDANT,
    PREFIX_LATE_BURSTS,   /* those of them that came after the pool's time */
    PREFIX_BURST_SECONDS, /* from the first miss to the first store, added up for all bursts */
    PREFIX_WAITS_SAVED,
    PREFIX_WAITS_IN_VAIN,
    PREFIX_OLD_COUNT,   /* PREFIX_OLD_MISSES, but not as a rate */
    PREFIX_OLD_SAMPLES, /* one for each cause */
    PREFIX_HOT_SAMPLES = PREFIX_OLD_SAMPLES + PREFIX_CAUSES, /* likewise */
    PREFIX_MEASURES = PREFIX_HOT_SAMPLES + PREFIX_CAUSES
};

/* The measure that counts the misses of a cause. */
#define PREFIX_MISSES_BY(cause) (PREFIX_MISSES + (unsigned)(cause))

/* From these recent counts on, a prefix gets advice. */
#define PREFIX_TREE_REDUNDANT 40 /* stores; more than one small stampede has */
#define PREFIX_TREE_IN_VAIN   10 /* waits */

struct prefix_tree_node {
    double own[PREFIX_MEASURES];                /* without those of longer prefixes */
    uint64_t largest_id[PREFIX_TREE_LARGEST];   /* the caller's names for keys, the largest first */
    uint32_t largest_size[PREFIX_TREE_LARGEST]; /* 0: none */
    uint8_t len;
    char text[KEY_PREFIX_MAX];
    bool has_new_stores, has_new_waits; /* for the caller: redundant ones, and ones in vain */
    /* Private. */
    uint8_t kind;
    uint16_t parent; /* precedes the node */
    uint64_t hash;
    float score;
    uint16_t moved_to;
    bool is_kept;
};

struct prefix_tree {
    unsigned count, capacity;
    uint16_t *slot;                 /* a hash table of node numbers; 0: free */
    struct prefix_tree_node node[]; /* the first is the root */
};

/* capacity: nodes, a power of two from 64 to 16384.  Returns NULL if out of memory.  The caller
 * frees the result with free(). */
struct prefix_tree *prefix_tree_new(unsigned capacity);
void prefix_tree_clear(struct prefix_tree *t);

/* Returns the node at which a key counts, and adds it if necessary.  Valid until the next call. */
struct prefix_tree_node *prefix_tree_of_key(struct prefix_tree *t, struct slice key);
/* The same for the prefix of another tree's node. */
struct prefix_tree_node *prefix_tree_of_prefix(struct prefix_tree *t, struct slice prefix);
/* Notes a key's size, if it is among the largest of the node and new to it. */
void prefix_tree_note_size(struct prefix_tree_node *n, uint64_t id, uint32_t size);

enum prefix_tree_use {
    PREFIX_TREE_TO_SHOW,  /* leaves up to PREFIX_TREE_SHOWN rows */
    PREFIX_TREE_TO_MERGE, /* leaves what may be shown once the trees of other nodes are added */
};
#define PREFIX_TREE_SHOWN  40u
#define PREFIX_TREE_MERGED 120u

/* Folds the prefixes that tell nothing into their parents.  Returns false if out of memory. */
MUST_CHECK bool prefix_tree_choose(struct prefix_tree *t, enum prefix_tree_use use);
/* True if anything counts at the node itself. */
bool prefix_tree_is_row(const struct prefix_tree_node *n);
