/*
 * teams.h - adds teams and their pools to a folder of `magpiectl init`.
 *
 * A team has a login, a pool of the keys that start with "TEAM:", and a gateway's folder. The keys
 * of the team "default" have no prefix. A team may instead own prefixes that its keys have already.
 * Its gateway then adds none, and the team "default" keeps its rights to these keys. Errors go to
 * the file set. Tested in t/system/ctl_init.py and t/scenarios/takeover_teams.py.
 */
#pragma once
#include "ctl/setup/pools_text.h"

#define TEAMS_DEFAULT      "default"
#define TEAMS_GATEWAY      "gateway-" /* and a team: the folder of its gateway */
/* Begins the comment in a gateway's file that names the cluster. It outlasts key rotations. */
#define TEAMS_CLUSTER_MARK "# magpiectl install recognizes the cluster by this line: "
#define TEAMS_NAME_RULE    "a name consists of a-z, 0-9, _ and -, and is not admin or region"

/* True if a team may have this name. */
bool teams_is_name(const char *team);
/* True if the pool has a name that init gives to a pool of this team. */
bool teams_has_pool(const char *team, const struct pool *pool);
/* These return the names of the two files of a team's gateway. */
const char *teams_conf_name(struct file_set *s, const char *team);
const char *teams_keys_name(struct file_set *s, const char *team);

/* Adds what the team of TEAM[=PREFIX] lacks. cluster has the lines by which its gateway finds the
 * nodes. Add the team "default" first. */
void teams_add(struct file_set *s, const char *word, const char *cluster);
/* Adds the one gateway of a plain cluster, which has no teams. */
void teams_add_plain(struct file_set *s, const char *cluster);
/* Gives the keys of [TEAM=]PREFIX a pool with the write level that this use needs. Returns false
 * if they have one already. */
bool teams_add_prefix(struct file_set *s, const char *word, enum pools_text_use use);
/* Gives regions=writes to the pools of sessions, except those that the text earlier lists. That
 * is an earlier node/pools, or NULL. */
void teams_send_sessions(struct file_set *s, const char *earlier);
/* Gives regions=deletes to a team's own pool. Fails if that pool has another value. */
void teams_send_deletes(struct file_set *s, const char *team);
/* Returns the digest of the pools that travel, which regions compare; 0 if there are none. */
uint64_t teams_digest_regions(struct file_set *s);
/* Checks node/pools, and updates the key files of all gateways after a key rotation. */
void teams_finish(struct file_set *s);
