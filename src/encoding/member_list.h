/*
 * member_list.h - reads the members out of a reply to "stats cluster" or "stats ring".
 *
 * A member is a run of rows "STAT <id>:<name> <value>" with one id.  The reply may come from any
 * server.  All slices point into it, and nothing is allocated.  Tested in
 * t/unit/encoding/member_list.c and t/fuzz/member_list.c.
 */
#pragma once
#include "base/slice.h"

/* A value that the reply lacks is empty. */
struct listed_member {
    struct slice id;
    struct slice client; /* address for clients */
    struct slice name;   /* the address for clients if the server is too old to tell */
    struct slice state;  /* "alive", "suspect", "dead" or "left" */
    struct slice rows;   /* all rows of the member */
};

/* Takes the next member off *rest.  Returns false at the end. */
bool member_list_next(struct slice *rest, struct listed_member *ret);
/* Returns the member with this id; all its values are empty if there is none. */
struct listed_member member_list_find(struct slice reply, struct slice id);
/* Returns the name of the member with this id, or fallback if it has none. */
struct slice member_list_name(struct slice reply, struct slice id, struct slice fallback);

/* Returns the value of the row "<id>:<name>". */
struct slice member_list_value(const struct listed_member *m, const char *name);
/* True if the word is the member's name, id or address for clients. */
bool member_list_is_called(const struct listed_member *m, struct slice word);
/* True if the member is no primary because it is slow. */
bool member_list_is_demoted(const struct listed_member *m);
/* True if it is that, or slow. */
bool member_list_is_slow(const struct listed_member *m);
/* True if the member is dead or has stopped. */
bool member_list_is_down(const struct listed_member *m);
/* True if the member is dead and has no ring entry.  Another node may have its address. */
bool member_list_is_replaced(const struct listed_member *m);
/* True if such a member's capacity is back, so that it fails no check. */
bool member_list_is_superseded(const struct listed_member *m);
/* True if the member is a witness, which holds no keys. */
bool member_list_is_witness(const struct listed_member *m);
/* Returns the number of members that are neither down nor witnesses. */
size_t member_list_count_holders(struct slice reply);
/* Returns "all" if the cluster is in sync, else "no"; empty if the reply is not of a cluster. */
struct slice member_list_sync_status(struct slice reply);
/* Returns the rows before the first member. */
struct slice member_list_head(struct slice reply);

#define MEMBER_LIST_FINDINGS 5u /* the first release with "stats findings" */

/* Returns N for version 0.N.x, from 1 for an unknown one up to MEMBER_LIST_FINDINGS. */
unsigned member_list_release(struct slice version);
