/*
 * member_table.h - stores the known members by id, and chooses the probe order.
 *
 * An index is valid until a member is removed. The round lists the members to probe and is shuffled
 * after each pass (randomized round robin). Private to cluster/swim. One owner thread.
 */
#pragma once
#include "base/clock.h"
#include "base/rng.h"
#include "types/cluster.h"

#define MEMBER_TABLE_NONE 0xffffu

struct member {
    const struct member_info *info;      /* its latest announcement */
    usec_t                    since;     /* of its state */
    uint32_t                  ahead;     /* latest known incarnation minus info->incarnation */
    uint32_t                  heard;     /* last data link traffic, in units of 1,024 us; wraps */
    uint16_t                  suspicion; /* slot, if it is a suspect */
    uint16_t                  broadcast; /* slot in the broadcast queue, if any */
    uint8_t                   state;     /* enum member_state */
    uint8_t                   skips;     /* probes skipped because of recent traffic */
    bool                      in_round : 1;
    bool                      was_cut : 1; /* it has returned from dead without a restart */
    bool                      has_refused : 1; /* a connection, since its latest announcement */
    unsigned                  last_exit : 2;   /* enum swim_exit */
    unsigned                  answers : 3;     /* probes answered since its last datagram */
    uint8_t                   reported;  /* bool: already dead or left when first seen */
};

/* Storage for member info; see struct swim_config. */
struct member_table_share {
    const struct member_info *(*share)(void *arg, const struct member_info *info);
    void (*release)(void *arg, const struct member_info *info);
    void *arg;
};

struct member_table {
    struct member            *at;
    size_t                    count, capacity;
    /* hash table from id to index; MEMBER_TABLE_NONE: empty slot */
    uint16_t                 *table;
    size_t                    mask;
    uint64_t                  salt;  /* against hash flooding */
    uint16_t                 *round;
    size_t                    round_count, round_capacity;
    size_t                    round_at;
    struct member_table_share store;
};

/* Returns a copy of *info, or NULL if out of memory. Free with member_table_release(). */
const struct member_info *member_table_share(const struct member_table *r,
                                             const struct member_info *info);
/* The same for an update of old. Restores what an older node has dropped from it. */
const struct member_info *member_table_share_update(const struct member_table *r,
                                                    const struct member_info *old,
                                                    const struct member_info *info);
void member_table_release(const struct member_table *r, const struct member_info *info);

void member_table_init(struct member_table *r, const struct member_table_share *store,
                       uint64_t salt);
void member_table_fini(struct member_table *r);
/* The index of a member, or MEMBER_TABLE_NONE. */
uint16_t member_table_find(const struct member_table *r, node_id id);
/* Adds a member with a new id, and takes ownership of info. If out of memory, releases info and
 * returns MEMBER_TABLE_NONE. */
uint16_t member_table_add(struct member_table *r, const struct member_info *info, usec_t now);
/* Removes a member and moves the last one from *ret_moved to its index. Updates the round; the
 * caller must update all other stored indices. */
void member_table_remove(struct member_table *r, uint16_t index, uint16_t *ret_moved);
/* Inserts a member at a random position of the round, if absent. Returns false if out of memory. */
bool member_table_round_add(struct member_table *r, uint16_t index, struct rng *rng);
/* Returns the next alive or suspected member of the round, or MEMBER_TABLE_NONE. */
uint16_t member_table_round_next(struct member_table *r, struct rng *rng);

static inline uint64_t
member_incarnation(const struct member *m)
{
    return m->info->incarnation + m->ahead;
}

static inline bool
member_is_here(const struct member *m)
{
    return m->state == MEMBER_ALIVE || m->state == MEMBER_SUSPECT;
}
