/*
 * pools.h - defines pools, which are named sets of key prefixes with a policy, and finds the pool
 * of a key.
 *
 * settings/pools_file.h builds a table from pools_file and write_levels. A process without either
 * has none. A table never changes, and one that has been in force lasts as long as its node. So
 * any thread may keep the pointer, and compare it with settings_pools() to notice a change.
 */
#pragma once
#include "base/clock.h"
#include "base/prefix_map.h"
#include "base/slice.h"
#include <stdint.h>

#define POOLS_MAX          256U  /* in a file, beside default */
#define POOLS_PREFIXES_MAX 1024U /* in a file */
#define POOLS_TENANTS_MAX  256U
#define POOLS_TEXT_MAX     (1U << 20)          /* bytes of a file */
#define POOLS_WORD_MAX     250U                /* bytes of a prefix or a user's name */
#define POOLS_BYTES_MAX    (UINT64_C(1) << 50) /* of a reserve or a max */
#define POOLS_RULES_NAME   "write_levels."     /* and a level: the pools of that setting */
#define POOLS_NAME_MAX     63U                 /* bytes; letters, digits and "_-." */
#define POOLS_IDS          (POOLS_MAX + 4)     /* with default, and the three of write_levels */
#define POOLS_DEFAULT      0U                  /* id of the pool of all other keys */
#define POOLS_WHOLE        1000000U            /* the share of 100 % */
#define POOLS_DIGEST_MAX   0xffffffU
#define POOLS_RESERVE_MAX  900000U /* the share of all reserves */
#define POOLS_LAG          (10 * USEC_PER_SEC)
#define POOLS_LAG_MAX      (300 * USEC_PER_SEC)
#define POOLS_REFILL_MAX   800000 /* microseconds; clients are advised a timeout of 1 s or more */

/* In the order of the setting's choices. */
enum write_level { WRITE_LEVEL_ONE, WRITE_LEVEL_ALL, WRITE_LEVEL_QUORUM };

/* What travels to other regions. */
enum pool_regions { POOL_REGIONS_NONE, POOL_REGIONS_WRITES, POOL_REGIONS_DELETES };

/* An amount of room. At most one member is set; zeroed: not given. */
struct pool_size {
    uint32_t share; /* of POOLS_WHOLE */
    uint64_t bytes; /* for the whole cluster */
};

struct pool {
    char name[POOLS_NAME_MAX + 1]; /* empty: no pool has this id */
    bool has_level;                /* false: write_level applies */
    enum write_level level;
    struct pool_size reserve, max;
    usec_t near;   /* 0: each read asks the primary */
    usec_t refill; /* 0: no read waits for a missing key */
    enum pool_regions regions;
    bool names_regions;   /* its line has that option, if only as regions=none */
    bool names_lag;       /* likewise */
    usec_t lag;           /* with POOL_REGIONS_DELETES: after which a delete is repeated; else 0 */
    bool repeats_at_home; /* the deleting region repeats it too */
    unsigned line;        /* in the text that was parsed; 0: none */
};

struct pool_prefix {
    struct slice bytes; /* never empty */
    unsigned pool;
};

enum pool_right { POOL_RIGHT_NONE, POOL_RIGHT_READ, POOL_RIGHT_WRITE };

/* A login that some pool names. */
struct pool_tenant {
    struct slice name;
    uint8_t right[POOLS_IDS]; /* enum pool_right, by the id of the pool */
};

struct pools {
    struct prefix_map map; /* from a key to the id of its pool */
    /* By id. A name keeps its id from one table of a node to the next; other nodes may differ. */
    struct pool *pool;
    struct pool_prefix *prefix; /* sorted, so each is followed by those that extend it */
    struct pool_tenant *tenant;
    unsigned id_count, prefix_count, tenant_count;
    unsigned levels;              /* bit 1 << level for each level that a pool has */
    enum write_level write_level; /* of the pools without a level */
    /* Of which keys are at level one, up to POOLS_DIGEST_MAX; 0: all or none are. */
    uint32_t digest;
    bool has_sizes; /* some pool has a reserve or a max */
    bool has_near, has_refill, has_regions;
    uint64_t regions_digest;   /* of which keys travel, and how; 0: none do */
    struct pool_tenant region; /* with has_regions: the login of the other regions */
    char *bytes;               /* that the slices point to */
};

/* Returns the id of the pool with the longest prefix of key. p must not be NULL. */
static inline __attribute__((always_inline)) unsigned
pools_id_of(const struct pools *p, struct slice key)
{
    return prefix_map_find(&p->map, key);
}

static inline bool
pools_is_at_one(const struct pools *p, unsigned id)
{
    return (p->pool[id].has_level ? p->pool[id].level : p->write_level) == WRITE_LEVEL_ONE;
}

/* Returns the table's digest if the key is at level one, and else 0. p may be NULL. */
static inline uint32_t
pools_digest_at_one(const struct pools *p, struct slice key)
{
    return p != NULL && p->digest != 0 && pools_is_at_one(p, pools_id_of(p, key)) ? p->digest : 0;
}

/* Returns that prefix, or NULL for a key of the default pool. Slow. p may be NULL. */
const struct pool_prefix *pools_prefix_of(const struct pools *p, struct slice key);
/* These return NULL if there is none of that name. Slow. p may be NULL. */
const struct pool *pools_find(const struct pools *p, struct slice name);
const struct pool_tenant *pools_find_tenant(const struct pools *p, struct slice name);
const char *pools_level_name(enum write_level level);
/* NULL is allowed. */
void pools_free(struct pools *p);
