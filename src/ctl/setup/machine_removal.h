/*
 * machine_removal.h - removes or replaces a machine in a folder of `magpiectl init`.
 *
 * The machine leaves the list, the setting join of each role, and the profiles. Other nodes take
 * its place in join. Errors go to the file set. Tested in t/system/ctl_init.py and
 * t/integration/recipe.py.
 */
#pragma once
#include "ctl/setup/machines.h"

void machine_removal_remove(struct file_set *s, struct machines *all, const char *host);
/* word is OLD=NEW[@ZONE]. The new machine gets the role of the old one, and by default its zone. */
void machine_removal_replace(struct file_set *s, struct machines *all, const char *word);
