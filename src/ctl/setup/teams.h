/*
 * teams.h - adds teams and their pools to a folder of `magpiectl init`.
 *
 * A team has a login, a pool of the keys that start with "TEAM:", and a gateway's folder. The keys
 * of the team "default" have no prefix. A team may instead own prefixes that its keys have already.
 * Its gateway then adds none, and the team "default" keeps its rights to these keys. Errors go to
 * the file set. Tested in t/system/ctl_init.py and t/scenarios/takeover_teams.py.
 */
#pragma once
#include "ctl/setup/file_set.h"

#define TEAMS_DEFAULT "default"

enum teams_use { TEAMS_SESSIONS, TEAMS_LOCKS };

/* Adds what the team of TEAM[=PREFIX] lacks. seeds is the value of its gateway's setting join.
 * Add the team "default" first. */
void teams_add(struct file_set *s, const char *word, const char *seeds);
/* Gives the keys of [TEAM=]PREFIX a pool with the write level that this use needs. Returns false
 * if they have one already. */
bool teams_add_prefix(struct file_set *s, const char *word, enum teams_use use);
/* Gives regions=writes to the pools of sessions, except those that the text earlier lists. That
 * is an earlier node/pools, or NULL. */
void teams_send_sessions(struct file_set *s, const char *earlier);
/* Gives regions=deletes to a team's own pool. Fails if that pool has another value. */
void teams_send_deletes(struct file_set *s, const char *team);
/* Returns the digest of the pools that travel, which regions compare; 0 if there are none. */
uint64_t teams_digest_regions(struct file_set *s);
/* Checks node/pools, and updates the key files of all gateways after a key rotation. */
void teams_finish(struct file_set *s);
