/*
 * tenant_link.h - applies a tenant's rights to what a gateway with that tenant's key sends.
 *
 * The gateway checks its clients too, but the node relies on none of that. An honest gateway is
 * refused only while it has other pools than the node.
 *
 * All calls: the worker's thread, for a connection with d->key_tenant. Tested in
 * t/cluster/tenant_keys.py.
 */
#pragma once
#include "node/core/client.h"
#include "proto/walk_codec.h"
#include "types/key_scope.h"

/* Returns RPL_OK if a forwarded command may run. Else counts the refusal, and returns its error. */
enum reply_code tenant_link_admit(struct client *d, struct command *c);
/* The same for the value of a WALK_STEP, which it reads into *ret. */
enum reply_code tenant_link_read_step(struct client *d, struct slice value, struct walk_step *ret);
/* Returns the tenant that the arguments of "act_as" describe, which is at most the key's. This also
 * takes other connections. Returns NULL if they are invalid, or if out of memory. The caller frees
 * the result with free(). */
struct tenant *tenant_link_act_as(const struct client *d, struct slice args);
/* True if a key's holder may not use this scope of tenant_scope(), which is then only its prefix.
 * The pools do not single that prefix out, so the holder could choose one that gives the scope the
 * id of another tenant's. */
bool tenant_link_is_free_scope(const struct tenant *t, struct slice prefix,
                               const struct key_scope *scope);
/* Returns the number that stands for a tenant in the store's deletions by prefix; not 0. */
uint16_t tenant_link_number(struct slice name);
