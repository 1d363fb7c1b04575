/*
 * stage.h - gives a written scenario a simulated cluster, a client, and its checks.
 *
 * A scenario can end in two wrong ways. stage_expect*() exit with STAGE_HARMED: a client has got a
 * wrong reply, or a copy is missing. Everything else exits with 1: the scenario did not reach the
 * case that it is about, which proves nothing. Each scenario has a process of its own.
 *
 * Keys that begin with "a:" have the level all, with "q:" quorum, and all others one. A returned
 * text is valid until the end of the process.
 */
#pragma once
#include "../cluster/sim_host.h"

#define STAGE_NODES_MAX 8u
#define STAGE_HARMED    3 /* exit status */
#define STAGE_WAIT_MAX  (300 * USEC_PER_SEC)

struct stage {
    struct sim_clock world;
    struct sim_network paths;
    struct host host[STAGE_NODES_MAX];
    const char *options[16];
    unsigned keys_made;
};

struct stage_call;

/* -- the cluster -- */

/* Prepares all machines, and starts none. options: "name=value", separated by spaces. With
 * data_dir=disk they keep their records. The first `seeds` nodes are the seeds. */
void stage_prepare(struct stage *s, unsigned seeds, const char *options);
/* Starts so many nodes, and waits until they are in sync. Until then all rules are on, and their
 * acts do not count. */
void stage_start_prepared(struct stage *s, unsigned nodes);
/* Does both; all those nodes are seeds. */
void stage_start(struct stage *s, unsigned nodes, const char *options);
/* Blocks or opens the paths between two nodes, in both directions. */
void stage_cut(struct stage *s, unsigned a, unsigned b, bool on);
/* The same between one node and all others. */
void stage_isolate(struct stage *s, unsigned node, bool on);
/* The same for the streams between two nodes; their datagrams pass. */
void stage_cut_tcp(struct stage *s, unsigned a, unsigned b, bool on);

/* Returns the view that a running node's workers get. */
const struct view *stage_view(const struct stage *s, unsigned at);
/* Returns what the node `at` knows of a node; all zeroes but MEMBER_LEFT if nothing. */
const struct view_node *stage_member(const struct stage *s, unsigned at, unsigned node);
/* Returns a key's primary as the node `at` sees it, or STAGE_NODES_MAX. */
unsigned stage_primary(const struct stage *s, unsigned at, const char *key);
/* Returns a new key. Its first owners, as the node `at` sees them, are these digits in this
 * order. Its future owners follow the current ones. */
const char *stage_key(struct stage *s, unsigned at, const char *prefix, const char *owners);

/* -- time -- */

void stage_run(struct stage *s, usec_t time);
/* Runs one event after the other until the condition holds. */
#define STAGE_UNTIL(s, condition)                                                                  \
    for (usec_t until_ = (s)->world.now + STAGE_WAIT_MAX; !(condition);) {                         \
        stage_need(s, sim_clock_step(&(s)->world, until_), #condition);                            \
    }
/* Waits until all running nodes say "in sync", and count each other as members. */
void stage_await_sync(struct stage *s);
/* Ends the run with status 1 unless it is true. */
void stage_need(const struct stage *s, bool holds, const char *what);

/* -- clients -- */

/* Sends commands on a new connection, and lets no time pass. Adds the last "\r\n". */
struct stage_call *__attribute__((format(printf, 3, 4))) stage_send(struct stage *s, unsigned node,
                                                                    const char *format, ...);
/* Waits for all replies of the call. Returns them, or those before the connection broke. */
const char *stage_reply(struct stage *s, struct stage_call *call);
/* The node has to acknowledge the write. NULL as value deletes the key. */
void stage_write(struct stage *s, unsigned node, const char *key, const char *value);
/* Writes so many new keys with that prefix and size of value. Ignores errors. */
void stage_fill(struct stage *s, unsigned node, const char *prefix, unsigned count, unsigned bytes);
/* Returns what a client gets at that node; NULL for a miss. An error ends the run. */
const char *stage_read(struct stage *s, unsigned node, const char *key);
/* Returns the value in that node's store, verified or not, or NULL. No node notices it. */
const char *stage_stored(const struct stage *s, unsigned node, const char *key);

/* -- checks; NULL as value stands for a miss -- */

/* A client of that node gets this value. */
void stage_expect(struct stage *s, unsigned node, const char *key, const char *value);
/* It gets this value or a miss. */
void stage_expect_or_miss(struct stage *s, unsigned node, const char *key, const char *value);
/* Each running owner of the key stores this value. */
void stage_expect_copies(const struct stage *s, const char *key, const char *value);
