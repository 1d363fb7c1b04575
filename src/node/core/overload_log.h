/*
 * overload_log.h - remembers what is full and which client fills it, for the findings.
 *
 * Each worker finds the client with the most bytes by a majority vote (Boyer and Moore, 1991), and
 * publishes it a few times a second. A client is its login or tenant, or else its address.
 *
 * The worker's thread, unless noted. Tested in t/scenarios/overload.py.
 */
#pragma once
#include "node/core/client.h"

#define OVERLOAD_LOG_GAP USEC_PER_SEC /* without an entry: the overload has ended */

/* Notes a command of so many bytes that is late or refused because of that node. */
void overload_log_add(const struct client *client, uint32_t bytes, node_id node, bool is_replica,
                      bool is_refused);

/* Notes that the value of the client's command has arrived in vain, or too early for the links. */
void overload_log_add_waste(const struct client *client);

/*
 * Returns the bytes that the kernel may buffer for a new client at that address; 0: no limit.
 * NULL: the least of all addresses. Any thread.
 *
 * Clients that time out come back on new connections, and fill those buffers with values that are
 * never stored. That traffic would starve the links between the nodes. So the limit is small for
 * ten seconds after such a value. Then it doubles step by step, until values are wasted again.
 */
int overload_log_input_max(const struct node *n, const struct addr *from, usec_t now);

/* Notes a new connection with such a limit. More than eight a second keep reconnects_until over a
 * second ahead. Only that shows that blocked clients give up. The main thread. */
void overload_log_add_reconnect(struct node *n, usec_t now);
/* Notes that new clients come faster than they can be served. Any thread. */
void overload_log_add_storm(struct node *n, usec_t now);

/* True if clients have just waited for their turns, or for a worker. Any thread. */
bool overload_log_holds_clients(const struct node *n, usec_t now);
