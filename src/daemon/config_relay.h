/*
 * config_relay.h - sends a "config set" to the other members, for "config spread".
 *
 * By default only local clients may change a node's settings, so magpiectl cannot ask each member
 * itself.  This node asks them through their cluster ports, one after the other, in a thread that
 * ends with the last.  Main thread.  Tested in t/cluster/cluster_settings.py.
 */
#pragma once
#include "daemon/peer/peer_text.h"
#include <pthread.h>

struct node_config_relay;

/* Zeroed: idle. */
struct config_relay {
    struct peer_text          self;
    struct node_config_relay *job; /* NULL: there is no thread to join */
    pthread_t                 thread;
    _Atomic bool              stop;
};

/* Starts to send job.  The job before must be done. */
void config_relay_start(struct config_relay *r, const struct peer_text *self,
                        struct node_config_relay *job);
/* Skips the remaining members and waits for the thread. */
void config_relay_stop(struct config_relay *r);
