/*
 * own_id.h - chooses the ID of a cluster node that has no node_id.
 *
 * A new node's ID follows from its address. Its data directory then keeps that ID, and with it the
 * node's keys and votes, while the address or the machine is that of the last run. If both differ,
 * the node may be a clone of a node that still runs. It then gets another ID, and the files are
 * set aside. A copy of the directory counts as another machine.
 *
 * A kept ID is also that of any new node at the former address. Of two such processes, the later
 * one gives the ID up, and its next start is that of a clone.
 *
 * The file ".machine" holds the ID, address and machine of the last run. Any bytes are valid.
 *
 * Main thread, unless noted. Tested in t/cluster/own_id.py and t/scenarios/new_addresses.py.
 */
#pragma once
#include "disk/datadir.h"
#include "types/cluster.h"

struct settings;

/* Zeroed for a standalone node, and for one with node_id. */
struct own_id {
    node_id id;
    node_id former;     /* that the directory has, if this node must not use it; else 0 */
    node_id of_address; /* the ID of a new node in this place */
    uint64_t machine;   /* machine_print_get() */
    unsigned port;      /* for clients */
    _Atomic bool is_given_up;
    struct datadir *dir; /* for own_id_save(); not owned */
};

/* Fills *ret and returns the ID. Changes no file. self->id is the ID that follows from the address.
 * is_placeholder: that address only stands in for an unknown one, as on other machines. */
node_id own_id_choose(const struct settings *s, const struct member_info *self, bool is_placeholder,
                      struct own_id *ret);
/* True if the next start could choose another ID. */
bool own_id_can_be_given_up(const struct settings *s);
/* Writes the file unless it is current. Errors are retried at the next call. Also for
 * daemon/os/file_watch.h; arg is the struct own_id. */
void own_id_save(void *arg);
