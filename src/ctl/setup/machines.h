/*
 * machines.h - lists the nodes and witnesses of a cluster, for `magpiectl init` and `install`.
 *
 * The file "machines" has a line "HOST node|witness [ZONE]" for each, and comments from "#".
 * Errors and texts go to the file set. Tested in t/system/ctl_init.py and t/system/ctl_install.py.
 */
#pragma once
#include "ctl/setup/file_set.h"

#define MACHINES_MAX       1024
#define MACHINES_SEEDS_MAX 7 /* nodes that init puts into join */

enum machine_role { MACHINE_NODE, MACHINE_WITNESS };

struct machine {
    const char *host; /* an IP address without brackets, or a DNS name */
    const char *zone; /* NULL: none */
    enum machine_role role;
};

/* Zeroed: empty. */
struct machines {
    struct machine machine[MACHINES_MAX];
    unsigned count, node_count;
    unsigned port, cluster_port; /* of the nodes; only init sets them */
};

/* Returns "node" or "witness". */
const char *machines_role_name(enum machine_role role);
/* True for a DNS name, and for an IP address without brackets. */
bool machines_is_host(const char *host);
/* Adds the machines of a file's text, which may be NULL. */
void machines_parse(struct machines *all, struct file_set *s, const char *text);
/* Adds HOST or HOST@ZONE to the list and to the file node/machines, unless it is there. */
void machines_add(struct machines *all, struct file_set *s, const char *word,
                  enum machine_role role);
/* Removes a host from the list and from that file. Returns false if it is not listed. */
bool machines_remove(struct machines *all, struct file_set *s, const char *host);
/* Returns NULL if no machine has this host. */
const struct machine *machines_find(const struct machines *all, const char *host);
/* Returns the machine of this role that has an address of a local interface, or the local host
 * name. Returns NULL unless there is exactly one. Asks no name server. */
const struct machine *machines_find_own(const struct machines *all, enum machine_role role);
/* Returns HOST:PORT, or [HOST]:PORT for IPv6. */
const char *machines_address(struct file_set *s, const char *host, unsigned port);
