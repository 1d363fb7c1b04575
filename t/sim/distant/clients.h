/*
 * clients.h - plays the applications of all regions, and enters their calls in the checker.
 *
 * Each call has a connection of its own, to any node or to the gateway.
 */
#pragma once
#include "checker.h"

/* Sends a random read or change of one key. */
void clients_act(struct region *r);
/* Sends a flush or a deletion by prefix, maybe as a tenant. */
void clients_flush(struct region *r);
/* Writes and deletes keys that the checker does not know, so that others are evicted and the notes
 * on removals overflow. */
void clients_flood(struct region *r);
/* Sets or deletes all keys of these KEY_POOLS in one region, and waits for the replies. */
void clients_change_all(struct region *r, enum call_verb verb, const char *pools);
/* Reads all keys of these KEY_POOLS in all regions, and waits for the replies. */
void clients_audit(const char *pools);
