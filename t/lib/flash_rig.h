/*
 * flash_rig.h - gives a node of drive.h a flash file in memory, and acts as its threads.
 *
 * The file and the live map outlive the node, so a test can kill it and start another.  The rig
 * remembers what it has stored under its numbered keys, and aborts if it reads anything else.
 */
#pragma once
#include "drive.h"
#include "node/flash/flash_load.h"
#include "node/flash/flash_read.h"
#include "node/flash/flash_save.h"

#define FLASH_RIG_KEYS      (1u << 18)
#define FLASH_RIG_VALUE_MAX (2u << 20) /* bytes */

struct flash_rig {
    /* The test may set these. */
    int read_error, write_error; /* errno values */
    usec_t write_takes;          /* the node's clock advances by this during a write, */
    usec_t look_takes;           /* and by this whenever the flash thread reads it */
    void (*before_write)(void);
    bool holds_reads;  /* the workers' reads begin, and do not end */
    bool holds_writer; /* the flash thread does nothing */
    bool has_log;      /* the next node has a write-ahead log, and the test is its writer */
    int key_len;       /* bytes, at least */
    uint32_t ttl;      /* seconds, of the next values */

    struct drive_node *n;
    struct flash_layout layout;
    char *bytes; /* of all regions */
    struct live_map *map;
    struct flash_writer *writer;
    struct flash_load load; /* of the last start */
    struct flash_io *held;  /* reads at the device */
    struct flash_rig_key {
        uint32_t generation, len; /* len 0: it is deleted */
    } *key;
};

/* Starts a node with a new file; options are as for drive_node_init(). */
void flash_rig_init(struct flash_rig *r, struct drive_node *n, uint64_t file_bytes,
                    const char *const *options);
/* Takes a copy of a closed file's bytes, and has no numbered keys.  flash_rig_start() follows. */
void flash_rig_adopt(struct flash_rig *r, struct drive_node *n, const struct flash_layout *layout,
                     const char *file);
/* Ends the reads and the flash thread.  The caller frees the node, and then the rig. */
void flash_rig_detach(struct flash_rig *r);
void flash_rig_free(struct flash_rig *r);
/* Does all three. */
void flash_rig_fini(struct flash_rig *r);

/* Frees the node, and saves nothing. */
void flash_rig_kill(struct flash_rig *r);
/* Saves first.  An empty ring means a standalone node. */
struct flash_save flash_rig_stop(struct flash_rig *r, usec_t time, struct slice ring);
/* Starts the next node, at r->n->now.  Returns the result of flash_load(). */
bool flash_rig_start(struct flash_rig *r, const char *const *options, struct flash_load load);

/* -- threads ----------------------------------------------------------------------------------- */

/* Advances the clock. */
void flash_rig_pass(struct flash_rig *r, usec_t time);
/* Runs the flash thread until it would sleep.  Aborts if it never does. */
void flash_rig_settle(struct flash_rig *r);
/* Reads for the worker, and ends its waits.  Returns true if a read has ended. */
bool flash_rig_serve(struct flash_rig *r);
/* Ends one read that is held. */
void flash_rig_end_read(struct flash_rig *r);
/* Sends the input, and runs all threads until the connection has nothing more to do.  Returns the
 * bytes that the node has taken. */
size_t flash_rig_say(struct flash_rig *r, struct drive *d, struct slice in);

/* -- numbered keys ----------------------------------------------------------------------------- */

/* These two are valid until the next call. */
struct slice flash_rig_key(const struct flash_rig *r, uint32_t number);
struct slice flash_rig_value(const struct flash_rig *r, uint32_t number);

/* Stores new values of len bytes, each after the flash thread has made room.  Returns how many
 * were stored. */
uint32_t flash_rig_put(struct flash_rig *r, uint32_t first, uint32_t count, uint32_t len);
void flash_rig_delete(struct flash_rig *r, uint32_t number);
/* Returns how many of these keys have a readable value.  That counts as no access. */
uint32_t flash_rig_count(struct flash_rig *r, uint32_t first, uint32_t count);

/* Moves any key's value to flash now. */
void flash_rig_move(struct flash_rig *r, struct slice key);
/* Returns 0 if the key has no live stub. */
uint64_t flash_rig_place(struct flash_rig *r, struct slice key);
/* Aborts unless the live map, the regions' counts and the statistics agree with the stubs. */
void flash_rig_audit(struct flash_rig *r);
