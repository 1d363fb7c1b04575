/*
 * map_file.h - keeps the live map (types/live_map.h) in shared memory, so that it outlives a kill.
 *
 * It is a file on a tmpfs, named by the flash file's device and inode.  A reboot removes it, and
 * with it any doubt about writes that the device has lost.  Other users can write to /dev/shm, so
 * only a private file of this user is read.
 *
 * One thread at a time.  Tested in t/unit/disk/flash_file.c.
 */
#pragma once
#include "proto/flash_codec.h"
#include <limits.h>

/* Zeroed: closed. */
struct map_file {
    char path[PATH_MAX];
    struct live_map *map; /* whole pages */
    size_t bytes;
    int error; /* why the map is in private memory; 0: it is shared */
};

/* Chooses the name.  Uses the first of the folders, which colons separate, if that is a tmpfs, and
 * else /dev/shm. */
void map_file_init(struct map_file *m, const char *folders, int flash_fd);
/* Returns a copy of the map of that run, or NULL.  The caller frees it. */
struct live_map *map_file_read(const struct map_file *m, const struct flash_layout *layout,
                               uint64_t run);
/*
 * Makes m->map with the run and at least the shape of head.  It has the content of last, or that
 * of head and no bits if last is NULL.  Replaces an earlier file at once.  If last is of the same
 * run, it has come from that file, which stays in use unless a larger map is needed and fits.
 * Returns false if out of memory.
 */
bool map_file_create(struct map_file *m, const struct live_map *head, const struct live_map *last);
/* Removes the file; the memory stays. */
void map_file_remove(struct map_file *m);
void map_file_close(struct map_file *m);
