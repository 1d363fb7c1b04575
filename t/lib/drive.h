/*
 * drive.h - drives sessions without sockets, as net/ and daemon/ do, for tests and simulations.
 *
 * A drive_node is a whole node with one worker in memory; a drive is one connection to it. The test
 * chooses the size of each read, and how fast the client receives its replies.
 */
#pragma once
#include "base/buf.h"
#include "node/core/node.h"
#include "node/core/worker.h"
#include "node/session/session.h"
#include "settings/settings.h"
#include <stdbool.h>
#include <stddef.h>

#define DRIVE_START (INT64_C(1750000000) * USEC_PER_SEC) /* wall clock at the start */
#define DRIVE_ALL   ((size_t)-1)

struct drive_node {
    struct settings settings;
    struct node *node;
    struct worker *worker;
    usec_t now;
    unsigned dictionary; /* drive_node_pack(); 0: nothing is compressed */
};

/* options are "name=value" strings, terminated by NULL, on top of the defaults. Aborts on error. */
void drive_node_init(struct drive_node *n, const char *const *options);
/* Likewise at that time. Calls prepare() when the node has no worker yet. */
void drive_node_init_prepared(struct drive_node *n, const char *const *options, usec_t now,
                              void (*prepare)(void *arg), void *arg);
/* Likewise with a write-ahead log; the test is its writer. */
void drive_node_init_log(struct drive_node *n, const char *const *options, bool always);
/* Likewise with authentication. users is a file as auth_load() reads it. NULL: the test answers the
 * lookups (node/auth/auth_lookup.h). */
void drive_node_init_auth(struct drive_node *n, const char *const *options, const char *users);
/* Stores the key "packed", with a value that compresses.  compresses: that item is compressed, and
 * after each turn every other one that gains, if libzstd is there. */
void drive_node_pack(struct drive_node *n, bool compresses);
void drive_node_fini(struct drive_node *n);
int64_t drive_metric(struct drive_node *n, enum metric id);

struct drive {
    struct drive_node *node;
    struct session *session; /* NULL once the connection is closed */
    struct buf got;          /* what the client received */
    bool broken;             /* session_park() failed */
};

void drive_init(struct drive *d, struct drive_node *n, enum session_accepts accepts);
void drive_fini(struct drive *d);

/*
 * Runs one loop iteration of the connection. Reads up to read_max bytes of in if the session wants
 * input, sends up to send_max bytes, and closes the connection if it has ended. Returns the bytes
 * read.
 */
size_t drive_turn(struct drive *d, const char *in, size_t len, size_t read_max, size_t send_max);

/* Iterates until all of in is read, in reads of at most cut bytes, and all output is sent; or until
 * the connection closes. */
void drive_say(struct drive *d, const char *in, size_t len, size_t cut);
