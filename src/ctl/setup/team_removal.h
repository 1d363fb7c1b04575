/*
 * team_removal.h - removes a team from a folder of `magpiectl init`, or gives it another name.
 *
 * Either way, the old login and the old gateway's key lose all rights, and no other team gains any.
 * Errors go to the file set. Tested in t/system/ctl_init.py and t/integration/recipe.py.
 */
#pragma once
#include "ctl/setup/file_set.h"

/* Removes the team's login, gateway and rights, and the pools that init has made for it alone. Such
 * a pool stays, without users and reserve, if its keys would pass to another team. */
void team_removal_remove(struct file_set *s, const char *team);
/* word is OLD=NEW. The team gets a new login and a new key. Its keys keep their prefix. */
void team_removal_replace(struct file_set *s, const char *word);
