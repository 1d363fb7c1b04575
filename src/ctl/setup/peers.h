/*
 * peers.h - makes the cluster in a folder of `magpiectl init` a region, and adds the other regions.
 *
 * The file "peer" has all that another region needs: name, address, CA, a digest of the pools that
 * travel, and the password of the login region, which all regions share. The setting regions lists
 * the others, and peers/NAME.pem has the CA of each. Errors and texts go to the file set.
 * Tested in t/system/ctl_init.py and t/scenarios/regions_init.py.
 */
#pragma once
#include "ctl/cli/subcommand.h"
#include "ctl/setup/file_set.h"

struct peers_own {
    const char *name;    /* NULL: the cluster is no region */
    const char *address; /* HOST:PORT, by which the others reach it */
    const char *host;    /* of the address, without brackets */
    bool is_new;         /* no earlier run has completed it as a region */
};

/* Reads --region, or else what an earlier run has written. */
struct peers_own peers_find_own(struct file_set *s, const struct subcommand_call *c);
/* Adds the regions of --peer. Rewrites the files that follow from node/users, node/pools and the
 * setting regions, so those must be complete. Does nothing unless the cluster is a region. */
void peers_write(struct file_set *s, const struct peers_own *own, const struct subcommand_call *c);
