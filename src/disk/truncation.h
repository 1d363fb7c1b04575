/*
 * truncation.h - detects a truncated log segment from the header of the next one.
 *
 * A file cut at a block boundary, as by an incomplete copy, looks complete by itself. The last
 * segment cannot be checked. Tested in t/unit/disk/recovery_scan.c and t/fuzz/datadir.c.
 */
#pragma once
#include "disk/damage.h"
#include "disk/file_list.h"

/* Adds the missing tail of segment files->list[i], which was read up to `end`, to l and raises
 * l->synced. Returns false if out of memory. */
MUST_CHECK bool truncation_look(struct damage_list *l, uint64_t end, struct vfs *v,
                                const struct file_list *files, size_t i);
