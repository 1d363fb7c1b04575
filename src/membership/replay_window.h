/*
 * replay_window.h - which packets of others have come: none counts twice.
 *
 * A packet has the run of its sender (the nonce of the process) and a number that rises within it.
 * Of each run the last REPLAY_WINDOW_WINDOW numbers are remembered; older ones count as seen.  Of
 * each sender two runs are known, for two processes may claim to be one node and both are to be
 * heard; a run that is older than they is over, unless it is known otherwise that it is the present
 * one: a clock may have gone back.
 *
 * Only packets that were proved to be their sender's may be asked about: each sender takes memory.
 */
#pragma once
#include "types/cluster.h"
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define REPLAY_WINDOW_WINDOW 1024u /* numbers */

struct replay_window_sender;

/* Zeroed it has heard of nobody. */
struct replay_window {
    struct replay_window_sender *sender; /* in the order of their ids */
    size_t                count, cap;
};

enum replay_result {
    REPLAY_NEW,
    REPLAY_DUPLICATE,
    REPLAY_NO_MEMORY, /* no memory for another sender */
};

/* Notes that a packet has come.  Of more senders than there can be members the one that was silent
 * longest is forgotten. */
enum replay_result replay_window_check(struct replay_window *r, node_id from, uint64_t run,
                                       uint64_t number, usec_t now);
/* That is the sender's present run, as far as others can tell. */
void replay_window_set_run(struct replay_window *r, node_id from, uint64_t run);
void replay_window_free(struct replay_window *r);
