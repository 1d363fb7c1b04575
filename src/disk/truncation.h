/*
 * truncation.h - whether a segment still has its end, as the head of the next one tells.
 *
 * A file that was cut where a block ends looks whole by itself: an incomplete copy of a directory,
 * say.  Of the last segment nobody knows.
 */
#pragma once
#include "disk/damage.h"
#include "disk/file_list.h"

/*
 * For files->list[i], a segment that was read up to end, behind the last thing found: adds to its
 * losses what is missing there, and raises their synced.  False: no memory.
 */
MUST_CHECK bool truncation_look(struct damage_list *l, uint64_t end, struct vfs *v,
                                const struct file_list *files, size_t i);
