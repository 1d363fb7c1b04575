/*
 * gateway_io.h - drives a gateway (gateway/gateway.h) from its timer, its seeds and its workers.
 *
 * It takes the place of cluster_io.h, and only dials: a gateway has no cluster port.
 *
 * Main thread, unless noted. All functions but the first two allow NULL. Tested in
 * t/cluster/gateways.py.
 */
#pragma once
#include "daemon/cluster/cluster_io.h"

struct gateway_io;

/* Of the callbacks, only changed, saved_members and up are used. up follows the first ring, or a
 * second without one. The caller owns the result. */
MUST_CHECK err_t gateway_io_new(const struct cluster_io_config *config, struct gateway_io **ret,
                                struct err_detail *d);
/* Starts to look for the cluster. Stores workers, which receive views. members: the last that the
 * last run has saved; may be empty. */
void gateway_io_start(struct gateway_io *g, struct worker_threads *workers, struct slice members);

/* Returns the hello that the gateway sends; zeroed for NULL. */
struct peer_hello gateway_io_hello(const struct gateway_io *g);
/* Takes the states that the workers have received. Call after each loop iteration. */
void gateway_io_poll(struct gateway_io *g);
/* Applies a change of the setting join.  NULL is allowed. */
void gateway_io_follow_settings(struct gateway_io *g);
/* Passes on a link's evidence. Any thread, until the workers have stopped. */
void gateway_io_report(struct gateway_io *g, node_id id, enum member_evidence what);
void gateway_io_keys_reload(struct gateway_io *g);
/* Takes keyring_file_wanted() if no node answers.  Otherwise the keys come from the nodes, which
 * may get their files later.  NULL is allowed. */
void gateway_io_keys_step(struct gateway_io *g);

/* Closes all sockets and stops callbacks. Call before the workers stop. */
void gateway_io_stop(struct gateway_io *g);
/* Frees g and all views. Call after the workers and the node are freed. */
void gateway_io_free(struct gateway_io *g);
