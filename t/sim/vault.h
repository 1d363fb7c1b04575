/*
 * vault.h - a node with a data directory, in one process and in virtual time, whose disk fails and
 * whose machine stops.
 *
 * The node is real: its workers execute what clients send, daemon/persist/wal_writer writes the
 * log, daemon/persist/snapshot_scan takes snapshots, disk/recovery_scan and
 * daemon/persist/recovery_apply read them back.  Only the threads are not: each is a function that
 * does one step, and they take turns as chance has it, also in the middle of each other's calls
 * (vault_weave).
 *
 *   vault.c        a run: what is to happen, and the course of it
 *   vault_node.c   the node's threads, from its start to its end
 *   vault_asks.c   what clients ask
 *   vault_users.c  whether the answers are right
 *   vault_plant.c  bugs on purpose
 */
#pragma once
#include "base/rng.h"
#include "daemon/persist/snapshot_scan.h"
#include "daemon/persist/wal_writer.h"
#include "disk.h"
#include "disk/datadir.h"
#include "drive.h"
#include "ledger.h"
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

enum vault_plant {
    PLANT_NOTHING,
    PLANT_UNSYNCED,  /* a sync is forgotten now and then */
    PLANT_NAMELESS,  /* a new file's name is not synced */
    PLANT_HASTY,     /* answers go before the sync */
    PLANT_DEAF,      /* a write that failed counts as written */
    PLANT_STUBBORN,  /* a sync that failed is tried again as if it had done nothing */
    PLANT_UNMARKED,  /* the directory is not marked as behind */
    PLANT_UNBURIED,  /* recovery forgets what is gone */
    PLANT_TIDY,      /* the segment in front of a snapshot is removed, too */
    PLANT_EARLY,     /* old files go before the new snapshot is whole */
    PLANT_LATE,      /* a snapshot is numbered by the segment after the one it needs */
    PLANT_UNFLUSHED, /* blocks do not tell of flushes */
    PLANT_ABSENT,    /* evictions are not written, nor deletes of what was evicted */
    PLANTS
};

/* What is wished of a run, from the command line. */
struct vault_wish {
    uint64_t seed;
    uint32_t without;     /* a bit for each trait */
    unsigned acts;        /* steps of each life of the node; 0: the seed decides */
    unsigned lives, keys; /* likewise */
    enum vault_plant plant;
    bool trace;
};

struct vault_figures {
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

enum vault_end { END_POWER, END_KILL, END_STOP };

struct vault {
    struct vault_wish wish;
    struct vault_figures *figures;
    struct rng rng;
    uint32_t traits;
    unsigned workers, lives, steps, life, step, keys;
    enum settings_fsync fsync;
    usec_t window; /* what an interval promises */
    unsigned scan; /* buckets that a snapshot looks at in a step, at most */
    usec_t now;
    struct disk disk;
    struct ledger ledger;
    uint32_t ids;
    unsigned hot; /* the key that everybody asks for, for a moment */

    /* The node. */
    struct settings settings;
    struct node *node;
    struct drive_node worker[VAULT_WORKERS];
    struct user user[VAULT_USERS];
    struct datadir dir;
    struct wal_writer *scribe;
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

/* -- vault.c */

/* A whole run; ends the process if something is wrong. */
void vault_run(const struct vault_wish *wish, struct vault_figures *figures);
__attribute__((noreturn, format(printf, 2, 3))) void vault_fail(struct vault *v, const char *fmt,
                                                                ...);
__attribute__((format(printf, 2, 3))) void vault_trace(struct vault *v, const char *fmt, ...);
bool vault_has(const struct vault *v, enum trait t);
unsigned vault_pick(struct vault *v, unsigned limit);
/* Others go on, in the middle of a call of the writer or of who takes snapshots. */
void vault_weave(struct vault *v);
const char *trait_word(enum trait t);

/* -- vault_node.c */

/* Starts the node with what lies on the disk, and compares it with the ledger.  False: the power
 * went off meanwhile; p says what is promised still. */
bool vault_start(struct vault *v, struct promise *p);
/* One step of the writer, of a snapshot, of the upkeep thread. */
void vault_write(struct vault *v);
void vault_snapshot(struct vault *v);
void vault_upkeep(struct vault *v);
/* Stops in order: with a last snapshot, unless it is for a disk that fails. */
void vault_stop(struct vault *v);
/* The process is gone; its files are as they are. */
void vault_drop(struct vault *v);
/* What the store holds of a key; the value is added to bytes, which may be NULL. */
struct holding vault_look(struct vault *v, unsigned key, struct buf *bytes);

/* -- vault_asks.c */

void ask_draw(struct vault *v, const struct user *u, struct ask *a);
/* As it is sent; fills in a->len. */
void ask_write(struct vault *v, struct buf *out, struct ask *a);
/* Adds the value that has this number, for this key. */
void ask_value(struct vault *v, unsigned key, uint32_t id, uint32_t len, struct buf *out);

/* -- vault_users.c */

void users_start(struct vault *v);
void users_drop(struct vault *v);
/* A worker's turn: one of its users speaks, or not. */
void users_turn(struct vault *v, unsigned worker, bool speaks);
/* A user that does not wait for the journal has its turn, if there is any. */
void users_go_on(struct vault *v);
/* True if nobody waits for an answer. */
bool users_are_idle(const struct vault *v);

/* -- vault_plant.c */

/* The run whose modules are wrapped; NULL: none. */
extern struct vault *vault_at_work;
const char *plant_word(enum vault_plant p);
const char *plant_text(enum vault_plant p);
/* Found only by short runs of many keys, and of these by one in thousands. */
bool plant_is_rare(enum vault_plant p);
/* Puts itself between the disk and its calls. */
void plant_disk(struct vault *v);
