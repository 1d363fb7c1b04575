/*
 * persist_sim.h - simulates a node with a data directory under disk faults and crashes.
 *
 * The workers, the write-ahead log, snapshots and recovery are the real code, in virtual time. Each
 * thread is replaced by a step function. Steps interleave at random, also inside each other's calls
 * (persist_sim_weave).
 *
 * - persist_sim.c plans and drives a run.
 * - persist_node.c starts, steps and stops the node's threads.
 * - persist_requests.c generates requests.
 * - persist_clients.c sends them and checks the replies.
 * - persist_mutants.c injects deliberate bugs.
 */
#pragma once
#include "base/rng.h"
#include "daemon/persist/snapshot_scan.h"
#include "daemon/persist/wal_writer.h"
#include "disk.h"
#include "disk/datadir.h"
#include "drive.h"
#include "durability_model.h"
#include <stdbool.h>
#include <stdint.h>

#define VAULT_WORKERS  3
#define VAULT_USERS    8
#define VAULT_PIPELINE 8 /* commands that a user sends at most before it reads the answers */

/* What may happen in a run; a seed has some of them, and --without leaves some out. */
enum trait {
    TRAIT_LONG,     /* values that are not copied into lanes, also in pieces */
    TRAIT_TTL,      /* values that live for some seconds, touch and gat */
    TRAIT_FLUSH,    /* flush_all, at once and later */
    TRAIT_SMALL,    /* less memory than there is data */
    TRAIT_SNAPSHOT, /* snapshots */
    TRAIT_WEAVE,    /* threads go on in the middle of others' calls */
    TRAIT_FAULT,    /* errors of the disk */
    TRAIT_CUT,      /* writes that take a part of what they are given */
    TRAIT_POWER,    /* the machine stops */
    TRAIT_KILL,     /* the process is killed, and the machine goes on */
    TRAIT_STOP,     /* the node is stopped in order */
    TRAIT_CLOCK,    /* the clock is behind after a restart */
    TRAITS
};

enum persist_mutant {
    MUTANT_NOTHING,
    MUTANT_UNSYNCED,  /* a sync is forgotten now and then */
    MUTANT_NAMELESS,  /* a new file's name is not synced */
    MUTANT_HASTY,     /* answers go before the sync */
    MUTANT_DEAF,      /* a write that failed counts as written */
    MUTANT_STUBBORN,  /* a sync that failed is tried again as if it had done nothing */
    MUTANT_UNMARKED,  /* the directory is not marked as behind */
    MUTANT_UNBURIED,  /* recovery forgets what is gone */
    MUTANT_TIDY,      /* the segment in front of a snapshot is removed, too */
    MUTANT_EARLY,     /* old files go before the new snapshot is whole */
    MUTANT_LATE,      /* a snapshot is numbered by the segment after the one it needs */
    MUTANT_UNFLUSHED, /* blocks do not tell of flushes */
    MUTANT_ABSENT,    /* evictions are not written, nor deletes of what was evicted */
    MUTANTS
};

/* What is wished of a run, from the command line. */
struct persist_sim_options {
    uint64_t seed;
    uint32_t without;     /* a bit for each trait */
    unsigned serving;     /* steps of each life of the node; 0: the seed decides */
    unsigned lives, keys; /* likewise */
    enum persist_mutant plant;
    bool trace;
};

struct persist_sim_figures {
    uint64_t runs, lives, powers, kills, stops, commands, snapshots, faults, emptied, evictions,
        recovered, weaves;
};

/* One command of a user. */
struct ask {
    enum op op;
    unsigned key;
    uint32_t id; /* of the value, also its client flags */
    uint32_t len;
    int64_t exptime;
    usec_t at; /* when it was asked */
    uint64_t cas, delta;
    uint64_t act;       /* when it was executed; 0: not yet, or refused */
    const char *answer; /* how it begins; NULL: not executed yet */
};

struct user {
    struct drive drive;
    unsigned worker;
    struct buf out;
    struct ask ask[VAULT_PIPELINE];
    unsigned count, done, told; /* asked; executed or refused; answered */
    uint64_t cas;               /* what it saw last of a key */
    unsigned cas_key;
};

enum persist_sim_end { END_POWER, END_KILL, END_STOP };

struct persist_sim {
    struct persist_sim_options wish;
    struct persist_sim_figures *figures;
    struct rng rng;
    uint32_t traits;
    unsigned workers, lives, steps, life, step, keys;
    enum settings_fsync fsync;
    usec_t window; /* what an interval promises */
    unsigned scan; /* buckets that a snapshot looks at in a step, at most */
    usec_t now;
    struct disk disk;
    struct durability_model ledger;
    uint32_t ids;
    unsigned hot; /* the key that everybody asks for, for a moment */

    /* The node. */
    struct settings settings;
    struct node *node;
    struct drive_node worker[VAULT_WORKERS];
    struct user user[VAULT_USERS];
    struct datadir dir;
    struct wal_writer *wal_writer;
    struct metrics eye_row, upkeep_row;
    struct store_ctx *eye; /* looks at what is there */
    struct store_ctx *upkeep;
    bool serves; /* users are served */
    bool wants_stop;
    uint64_t woken;  /* workers whose next turn was asked for */
    unsigned depth;  /* of calls in whose middle others go on */
    bool is_marking; /* the scribe's lock is held */

    struct {
        usec_t next; /* when it looks at the lanes again */
        bool is_at_work;
        enum { WANTED_NOTHING, WANTED_SYNC, WANTED_CUT } wanted;
        uint64_t segment, lacks; /* after what was wanted; 0: it failed */
        uint64_t written;        /* acts that were in its lanes when the last good round began */
        bool fails;
        usec_t fails_since;
    } writer;
    struct {
        enum { SNAPSHOT_NONE, SNAPSHOT_CUT, SNAPSHOT_SCAN, SNAPSHOT_SYNC } state;
        bool is_at_work;
        struct store_ctx *ctx;
        struct snapshot_scan capture;
        uint64_t number, lacks;
        uint64_t begun; /* acts when its scan began */
        uint64_t kept;  /* ... of the last one that is whole */
        uint64_t log;   /* wal_writer_bytes() then */
    } snapshot;

    bool faulted;  /* the disk did something wrong in this life */
    bool unmarked; /* ... and even that could not be noted: the operator was told */
    uint64_t base; /* acts when this life began */
};

/* -- persist_sim.c */

/* A whole run; ends the process if something is wrong. */
void persist_sim_run(const struct persist_sim_options *wish, struct persist_sim_figures *figures);
__attribute__((noreturn, format(printf, 2, 3))) void persist_sim_fail(struct persist_sim *v,
                                                                      const char *fmt, ...);
__attribute__((format(printf, 2, 3))) void persist_sim_trace(struct persist_sim *v, const char *fmt,
                                                             ...);
bool persist_sim_has(const struct persist_sim *v, enum trait t);
unsigned persist_sim_pick(struct persist_sim *v, unsigned limit);
/* Others go on, in the middle of a call of the writer or of who takes snapshots. */
void persist_sim_weave(struct persist_sim *v);
const char *trait_word(enum trait t);

/* -- persist_node.c */

/* Starts the node with what lies on the disk, and compares it with the ledger.  False: the power
 * went off meanwhile; p says what is promised still. */
bool persist_sim_start(struct persist_sim *v, struct promise *p);
/* One step of the writer, of a snapshot, of the upkeep thread. */
void persist_sim_write(struct persist_sim *v);
void persist_sim_snapshot(struct persist_sim *v);
void persist_sim_upkeep(struct persist_sim *v);
/* Stops in order: with a last snapshot, unless it is for a disk that fails. */
void persist_sim_stop(struct persist_sim *v);
/* The process is gone; its files are as they are. */
void persist_sim_drop(struct persist_sim *v);
/* What the store holds of a key; the value is added to bytes, which may be NULL. */
struct holding persist_sim_look(struct persist_sim *v, unsigned key, struct buf *bytes);

/* -- persist_requests.c */

void ask_draw(struct persist_sim *v, const struct user *u, struct ask *a);
/* As it is sent; fills in a->len. */
void ask_write(struct persist_sim *v, struct buf *out, struct ask *a);
/* Adds the value that has this number, for this key. */
void ask_value(struct persist_sim *v, unsigned key, uint32_t id, uint32_t len, struct buf *out);

/* -- persist_clients.c */

void persist_clients_start(struct persist_sim *v);
void persist_clients_drop(struct persist_sim *v);
/* A worker's turn: one of its users speaks, or not. */
void persist_clients_turn(struct persist_sim *v, unsigned worker, bool speaks);
/* A user that does not wait for the journal has its turn, if there is any. */
void persist_clients_go_on(struct persist_sim *v);
/* True if nobody waits for an answer. */
bool persist_clients_are_idle(const struct persist_sim *v);

/* -- persist_mutants.c */

/* The run whose modules are wrapped; NULL: none. */
extern struct persist_sim *persist_sim_current;
const char *mutant_word(enum persist_mutant p);
const char *mutant_text(enum persist_mutant p);
/* Found only by short runs of many keys, and of these by one in thousands. */
bool mutant_is_rare(enum persist_mutant p);
/* Puts itself between the disk and its calls. */
void mutant_disk(struct persist_sim *v);
