/*
 * secrets.h - creates the keys, logins and certificates in a folder of `magpiectl init`.
 *
 * A secret that exists stays. Errors and texts go to the file set. Tested in t/system/ctl_init.py.
 */
#pragma once
#include "ctl/setup/machines.h"

/* Creates the cluster key, the CA, and the one certificate that all machines share. Signs that
 * again if the machines have changed, or if renews is set. Keeps a certificate of another CA.
 * front is a further host for the certificate, such as a load balancer, or NULL. */
void secrets_create(struct file_set *s, const struct machines *all, const char *front, bool renews);
/* Derives a key file from node/cluster.keys: that of a team, or a copy if team is NULL. Replaces
 * the file only if node/cluster.keys is from a later key rotation. */
void secrets_derive_keys(struct file_set *s, const char *name, const char *team);
/* Adds a login to node/users if it is missing. Returns its password. */
const char *secrets_add_login(struct file_set *s, const char *user);
/* Gives the folder witness the keys, the certificate and the operator's login. */
void secrets_share_with_witness(struct file_set *s);
