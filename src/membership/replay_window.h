/*
 * replay_window.h - detects replayed gossip packets with a sliding window for each sender.
 *
 * A packet has its sender's run (the nonce of the process) and a rising sequence number. Numbers
 * below the window count as duplicates. Two runs are tracked for each sender, since two processes
 * may claim one id. An older run is rejected unless replay_window_set_run() names it: the sender's
 * clock may have gone back.
 *
 * Check only authenticated packets, because each sender takes memory.
 */
#pragma once
#include "base/array.h"
#include "types/cluster.h"

#define REPLAY_WINDOW_SIZE 1024u /* sequence numbers */

/* A zeroed struct is empty. */
struct replay_window {
    struct array senders; /* sorted by id */
};

enum replay_result {
    REPLAY_NEW,
    REPLAY_DUPLICATE,
    REPLAY_NO_MEMORY, /* no memory for another sender */
};

/* Checks and records a packet. Beyond CLUSTER_MEMBERS_MAX senders, evicts the longest silent
 * one. */
enum replay_result replay_window_check(struct replay_window *r, node_id from, uint64_t run,
                                       uint64_t number, usec_t now);
/* Sets the sender's current run, as known from a connection or from gossip. */
void replay_window_set_run(struct replay_window *r, node_id from, uint64_t run);
void replay_window_free(struct replay_window *r);
