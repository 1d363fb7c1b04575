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

#define PERSIST_WORKERS  3
#define PERSIST_CLIENTS  8
#define PERSIST_PIPELINE 8 /* most commands that a client sends before it reads replies */

/* Features of a run. The seed selects some, and --without disables some. */
enum trait {
    TRAIT_LONG,     /* large values: not copied into log buffers, also chunked */
    TRAIT_TTL,      /* short TTLs, touch and gat */
    TRAIT_FLUSH,    /* flush_all, immediate and delayed */
    TRAIT_SMALL,    /* less memory than data */
    TRAIT_SNAPSHOT, /* snapshots */
    TRAIT_WEAVE,    /* threads interleave inside each other's calls */
    TRAIT_FAULT,    /* disk errors */
    TRAIT_CUT,      /* short writes */
    TRAIT_POWER,    /* power loss */
    TRAIT_KILL,     /* the process is killed; the page cache survives */
    TRAIT_STOP,     /* clean stops */
    TRAIT_CLOCK,    /* the clock is behind after a restart */
    TRAITS
};

enum persist_mutant {
    MUTANT_NOTHING,
    MUTANT_UNSYNCED,  /* a sync is skipped occasionally */
    MUTANT_NAMELESS,  /* a new file's name is not synced */
    MUTANT_HASTY,     /* replies are sent before the sync */
    MUTANT_DEAF,      /* a failed write counts as successful */
    MUTANT_STUBBORN,  /* a failed sync is retried and trusted */
    MUTANT_UNMARKED,  /* the directory is not marked as incomplete */
    MUTANT_UNBURIED,  /* recovery ignores deletions */
    MUTANT_TIDY,      /* the segment before a snapshot is removed too */
    MUTANT_EARLY,     /* old files are removed before the new snapshot is complete */
    MUTANT_LATE,      /* a snapshot claims one segment too many */
    MUTANT_UNFLUSHED, /* blocks do not record flushes */
    MUTANT_ABSENT,    /* evictions and deletes of evicted keys are not logged */
    MUTANTS
};

/* Options of a run, from the command line. */
struct persist_sim_options {
    uint64_t seed;
    uint32_t without;     /* a bit for each trait */
    unsigned steps;       /* steps per process; 0: the seed decides */
    unsigned lives, keys; /* likewise */
    enum persist_mutant mutant;
    bool trace;
};

struct persist_sim_figures {
    uint64_t runs, lives, powers, kills, stops, commands, snapshots, faults, emptied, evictions,
        recovered, weaves;
};

/* One command of a client. */
struct ask {
    enum op op;
    unsigned key;
    uint32_t id; /* of the value, also its client flags */
    uint32_t len;
    int64_t exptime;
    usec_t at; /* when it was sent */
    uint64_t cas, delta;
    uint64_t seq;       /* sequence number when executed; 0: not yet, or refused */
    const char *answer; /* expected prefix of the reply; NULL: not executed yet */
};

struct user {
    struct drive drive;
    unsigned worker;
    struct buf out;
    struct ask ask[PERSIST_PIPELINE];
    unsigned count, done, told; /* sent; executed or refused; answered */
    uint64_t cas;               /* the last cas value it read, of cas_key */
    unsigned cas_key;
};

enum persist_sim_end { END_POWER, END_KILL, END_STOP };

struct persist_sim {
    struct persist_sim_options options;
    struct persist_sim_figures *figures;
    struct rng rng;
    uint32_t traits;
    unsigned workers, lives, steps, life, step, keys;
    enum settings_fsync fsync;
    usec_t window; /* the fsync interval */
    unsigned scan; /* most buckets per snapshot step */
    usec_t now;
    struct disk disk;
    struct durability_model model;
    uint32_t ids;
    unsigned hot; /* the key that all clients currently favour */

    /* The node. */
    struct settings settings;
    struct node *node;
    struct drive_node worker[PERSIST_WORKERS];
    struct user user[PERSIST_CLIENTS];
    struct datadir dir;
    struct wal_writer *wal_writer;
    struct metrics eye_row, upkeep_row;
    struct store_ctx *eye; /* for inspecting the store */
    struct store_ctx *maintenance;
    bool serves; /* clients are served */
    bool wants_stop;
    uint64_t woken;  /* mask of the workers that were woken */
    unsigned depth;  /* nesting of interleaved calls */
    unsigned executing; /* commands in progress */
    bool is_marking; /* the log writer's lock is held */

    struct {
        usec_t next; /* when it next checks the log buffers */
        bool is_at_work;
        enum { WANTED_NOTHING, WANTED_SYNC, WANTED_CUT } wanted;
        uint64_t segment, lacks; /* result of the last request; segment 0: it failed */
        uint64_t written;        /* last operation buffered before the last successful round */
        bool fails;
        usec_t fails_since;
    } writer;
    struct {
        enum { SNAPSHOT_NONE, SNAPSHOT_CUT, SNAPSHOT_SCAN, SNAPSHOT_SYNC } state;
        bool is_at_work;
        struct store_ctx *ctx;
        struct snapshot_scan capture;
        uint64_t number, lacks;
        uint64_t begun; /* last operation before its scan began */
        uint64_t kept;  /* likewise, for the last complete snapshot */
        uint64_t log;   /* wal_writer_bytes() then */
    } snapshot;

    bool faulted;  /* a disk fault occurred during this process */
    bool unmarked; /* ... and the directory could not be marked; an error was logged */
    uint64_t base; /* last operation before this process started */
};

/* -- persist_sim.c */

/* Executes a whole run. Exits if an invariant is violated. */
void persist_sim_run(const struct persist_sim_options *options,
                     struct persist_sim_figures *figures);
__attribute__((noreturn, format(printf, 2, 3))) void persist_sim_fail(struct persist_sim *v,
                                                                      const char *fmt, ...);
__attribute__((format(printf, 2, 3))) void persist_sim_trace(struct persist_sim *v, const char *fmt,
                                                             ...);
bool persist_sim_has(const struct persist_sim *v, enum trait t);
unsigned persist_sim_pick(struct persist_sim *v, unsigned limit);
/* Lets other threads run inside a call of the log writer or the snapshot thread. */
void persist_sim_weave(struct persist_sim *v);
const char *trait_word(enum trait t);

/* -- persist_node.c */

/* Starts the node from the disk and checks the recovered data against the model. Returns false on
 * power loss; p then holds the remaining guarantee. */
bool persist_sim_start(struct persist_sim *v, struct guarantee *p);
/* One step of the writer, of a snapshot, of the maintenance thread. */
void persist_sim_write(struct persist_sim *v);
void persist_sim_snapshot(struct persist_sim *v);
void persist_sim_upkeep(struct persist_sim *v);
/* Stops cleanly, with a final snapshot unless a disk failure caused the stop. */
void persist_sim_stop(struct persist_sim *v);
/* Ends the process and leaves its files as they are. */
void persist_sim_drop(struct persist_sim *v);
/* Returns a key's state in the store. Copies the value to bytes (NULL is allowed). */
struct key_state persist_sim_look(struct persist_sim *v, unsigned key, struct buf *bytes);

/* -- persist_requests.c */

void ask_draw(struct persist_sim *v, const struct user *u, struct ask *a);
/* Encodes a request and fills in a->len. */
void ask_write(struct persist_sim *v, struct buf *out, struct ask *a);
/* Appends the value with this id for this key. */
void ask_value(struct persist_sim *v, unsigned key, uint32_t id, uint32_t len, struct buf *out);

/* -- persist_clients.c */

void persist_clients_start(struct persist_sim *v);
void persist_clients_drop(struct persist_sim *v);
/* Runs one loop iteration of a worker; speaks: one of its clients sends. */
void persist_clients_turn(struct persist_sim *v, unsigned worker, bool speaks);
/* Runs a random client, unless it waits for the log. */
void persist_clients_go_on(struct persist_sim *v);
/* True if no client waits for a reply. */
bool persist_clients_are_idle(const struct persist_sim *v);

/* -- persist_mutants.c */

/* The run that the --wrap hooks report to, or NULL. */
extern struct persist_sim *persist_sim_current;
const char *mutant_word(enum persist_mutant p);
const char *mutant_text(enum persist_mutant p);
/* True if only one in thousands of short runs with many keys detects the mutant. */
bool mutant_is_rare(enum persist_mutant p);
/* Interposes the mutants on the disk's operations. */
void mutant_disk(struct persist_sim *v);
