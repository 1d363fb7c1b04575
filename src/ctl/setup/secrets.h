/*
 * secrets.h - creates the keys, logins and certificates in a folder of `magpiectl init`.
 *
 * A secret that exists stays. Errors and texts go to the file set. Tested in t/system/ctl_init.py.
 */
#pragma once
#include "ctl/setup/machines.h"

/* This file is in each role's folder of a cluster without secrets. So a secure folder never becomes
 * a plain one by losing a file. */
#define SECRETS_PLAIN         "plain"
/* The advice for a folder that has missed a key rotation. */
#define SECRETS_FOLDER_UPDATE "copy a node's key file to node/cluster.keys, run init again"

bool secrets_is_plain(struct file_set *s);
/* Writes that file for a role. */
void secrets_mark_plain(struct file_set *s, const char *role);
/* Fails unless the nodes would accept node/users. */
void secrets_check_logins(struct file_set *s);
/* Creates the cluster key, the CA, and the one certificate that all machines share. Signs that
 * again if the machines have changed, or if renews is set. Keeps a certificate of another CA.
 * front is a further host for the certificate, such as a load balancer, or NULL. */
void secrets_create(struct file_set *s, const struct machines *all, const char *front, bool renews);
/* Derives a key file from node/cluster.keys: that of a team, or a copy if team is NULL. Replaces
 * the file only if node/cluster.keys is from a later key rotation. */
void secrets_derive_keys(struct file_set *s, const char *name, const char *team);
/* Records that a team is gone, and tells the operator that its name would make its key valid again.
 * secrets_derive_keys() repeats that if the name returns before a key rotation. */
void secrets_retire_team(struct file_set *s, const char *team);
/* Returns the first password of a login in node/users, or NULL. */
const char *secrets_find_login(struct file_set *s, const char *user);
/* Removes all lines of a login from node/users. */
void secrets_remove_login(struct file_set *s, const char *user);
/* Adds a login to node/users if it is missing. Returns its password. */
const char *secrets_add_login(struct file_set *s, const char *user);
/* Gives the folder witness the keys, the certificate and the operator's login. */
void secrets_share_with_witness(struct file_set *s);
