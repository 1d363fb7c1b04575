/*
 * memory_share.h - fits a node's memory beside the memcached processes of its machine.
 *
 * The node cannot do that itself, because its service sees no other process.
 * Tested in t/system/ctl_install.py and t/fuzz/memory_share.c.
 */
#pragma once
#include "ctl/setup/file_set.h"

/* Returns the configuration, with a number in place of "memory_limit = auto" if a memcached runs.
 * It then adds memory_max, so that the node can grow without a restart, and says so on standard
 * error. Reads /proc and /sys below the root of the set. */
const char *memory_share_apply(struct file_set *s, const char *conf);

/* Returns the number after the label at the start of a line, as in /proc/meminfo. Returns 0 if
 * there is none, or if it has more than 12 digits. */
uint64_t memory_share_number(struct slice text, const char *label);
/* Returns the MiB that memcached's command line gives it. A NUL ends each argument. */
uint64_t memory_share_limit(struct slice arguments);
