/*
 * ledger.h - records what the clients of t/sim/promises have sent, and what they have got.
 *
 * A key has one command under way at most, so its calls have an order. Each stored value carries
 * the number of its call in its client flags, and each touch has an expiry time of its own. So a
 * reply tells which set and which touch it shows.
 */
#pragma once
#include "base/clock.h"
#include "base/slice.h"
#include <stdint.h>

enum level { LEVEL_ONE, LEVEL_ALL, LEVEL_QUORUM, LEVELS };

/* A key is named LEVEL:GROUP:NUMBER, as in "q:s:17". */
enum group {
    GROUP_REGISTER, /* often set, deleted and deleted by prefix; some values expire soon */
    GROUP_COUNTER,
    GROUP_LIST,    /* each append adds one byte */
    GROUP_SESSION, /* large, seldom set, and often touched; most are on flash */
    GROUPS
};

#define LEDGER_GROUP_KEYS 32u
#define LEDGER_KEYS       (LEVELS * GROUPS * LEDGER_GROUP_KEYS)
#define LEDGER_NO_KEY     LEDGER_KEYS
#define LEDGER_COUNTER    1000u        /* a counter is set to this times the number of the call */
#define LEDGER_NEAR       USEC_PER_SEC /* the most that a pool has */

enum verb {
    VERB_LOOK, /* asks for all but the value */
    VERB_GET,
    VERB_TOUCH,
    VERB_GAT,
    VERB_SET,
    VERB_ADD,
    VERB_BUMP, /* incr or append */
    VERB_DELETE,
    VERB_PREFIX, /* deletes the group of its key */
    VERB_FLUSH,
    VERB_STATUS,
    VERBS
};

enum outcome {
    OUTCOME_PENDING,
    OUTCOME_OK,
    OUTCOME_MISS,   /* the key is absent; status: not in sync */
    OUTCOME_EXISTS, /* add */
    OUTCOME_ERROR,
    OUTCOME_LOST, /* the connection has ended */
};

struct call {
    enum verb verb;
    enum outcome outcome;
    unsigned key;
    unsigned door;     /* the node of its client; after the nodes comes the gateway */
    uint32_t previous; /* the call before, on this key or of the flushes; 0: none */
    uint32_t size;     /* of the value that it stores */
    unsigned ttl;      /* that it sets, in seconds; 0: none */
    bool is_audit;
    bool is_ready; /* a status has said so, as /health/ready would */
    usec_t lag;    /* by which the gateway's copy may be older; began is earlier by as much */
    usec_t began, ended;
    uint64_t written; /* ledger.written when it began */
    /* What the reply shows. */
    uint32_t value; /* the call that has stored it; 0: the reply does not tell */
    int bumps;      /* since then; -1: likewise */
    usec_t expires; /* INT64_MAX: never; 0: likewise */
};

struct ledger {
    struct call *call; /* [0] is unused */
    uint32_t count, size;
    uint32_t last[LEDGER_KEYS + 1]; /* of each key, and of the flushes */
    uint64_t written;               /* bytes of all values that were sent or received */
};

/* Returns the number of the new call. Pointers to calls become invalid. */
uint32_t ledger_add(struct ledger *l, struct call c);
/* Prints the calls of a key, and the flushes, to stderr. */
void ledger_print(const struct ledger *l, unsigned key);
/* Returns the key's name, which is valid until the next call. */
const char *ledger_name(unsigned key);

static inline enum level
ledger_level(unsigned key)
{
    return (enum level)(key / LEDGER_GROUP_KEYS / GROUPS);
}

static inline enum group
ledger_group(unsigned key)
{
    return (enum group)(key / LEDGER_GROUP_KEYS % GROUPS);
}

static inline unsigned
ledger_key(enum level level, enum group group, unsigned number)
{
    return (level * GROUPS + group) * LEDGER_GROUP_KEYS + number;
}

/* True for the lists and sessions with a number that starts with 1. Their pools have a reserve. */
static inline bool
ledger_is_reserved(unsigned key)
{
    unsigned number = key % LEDGER_GROUP_KEYS;

    return ledger_group(key) >= GROUP_LIST && (number == 1 || number / 10 == 1);
}

/* True if the key is in a pool with near, once the cluster has pools. */
static inline bool
ledger_is_near(unsigned key)
{
    unsigned number = key % LEDGER_GROUP_KEYS;

    return ledger_level(key) != LEVEL_QUORUM && (number == 3 || number >= 30);
}

/* True if the key is in a pool with refill, once the cluster has pools. */
static inline bool
ledger_has_refill(unsigned key)
{
    unsigned number = key % LEDGER_GROUP_KEYS;

    return ledger_level(key) != LEVEL_QUORUM && ledger_group(key) <= GROUP_COUNTER &&
           (number == 2 || number / 10 == 2);
}

/* True if it may or may not have taken effect, or may still do so. */
static inline bool
ledger_is_open(const struct call *c)
{
    return c->outcome == OUTCOME_PENDING || c->outcome >= OUTCOME_ERROR;
}
