/*
 * flash_file.h - opens, reads and writes the files of the flash tier (proto/flash_codec.h).
 *
 * The files are locked, have mode 0600, and are allocated when they are laid out.  I/O bypasses the
 * page cache where the file system allows it.  Regions alternate between the files.  A file is cut
 * down if the disk lacks room, and laid out again by the first start that finds much more.
 *
 * The header says "open" from before the node serves until a clean stop has saved the live map.
 * While it does, the map is in shared memory (map_file.h).  A start without either map is empty.
 *
 * Any thread may read and write regions.  Tested in t/unit/disk/flash_file.c.
 */
#pragma once
#include "base/err.h"
#include "base/slice.h"
#include "disk/map_file.h"
#include "proto/flash_codec.h"

struct flash_file_config {
    unsigned files; /* 1..FLASH_FILES_MAX */
    struct {
        struct slice path;
        uint64_t bytes;
    } file[FLASH_FILES_MAX];
    size_t value_max, memory_limit; /* bytes */
    enum flash_owner owner;
    uint64_t node;
    bool has_last_ring;     /* false: a node with a data directory has found none there */
    bool is_outdated;       /* the node has run without the file */
    const char *map_folder; /* "" or no tmpfs: /dev/shm; not owned */
};

/* Where the live map has come from. */
enum flash_file_past {
    FLASH_FILE_NEW,       /* the first file was empty */
    FLASH_FILE_DISCARDED, /* it had something else; `why` says what */
    FLASH_FILE_CLOSED,    /* by a clean stop */
    FLASH_FILE_KILLED,    /* its process has left the map in shared memory */
};

struct flash_file {
    unsigned files;
    int fd[FLASH_FILES_MAX];
    char *path[FLASH_FILES_MAX];
    uint64_t wanted_bytes[FLASH_FILES_MAX];
    struct flash_header header;     /* of the first file */
    struct flash_region_site *site; /* by region */
    struct map_file map;
    bool is_direct;      /* all files bypass the page cache */
    uint32_t read_align; /* bytes; 512 or FLASH_ALIGN */

    /* For the caller's decisions and log lines. */
    enum flash_file_past past;
    struct flash_header last; /* of the last run, if its map was taken */
    struct err_detail why;    /* to follow "because" */
    uint64_t lacking_bytes;   /* that the disk had no room for */
};

/* Call flash_file_close() afterwards, also on failure.  Does not change the values in the file. */
MUST_CHECK err_t flash_file_open(const struct flash_file_config *config, struct flash_file *ret,
                                 struct err_detail *d);

/* Returns the descriptor for an offset as in node/flash/flash_device.h, and the offset in it. */
int flash_file_locate(const struct flash_file *f, uint64_t offset, uint64_t *ret_offset);
/* These return 0 or an errno value.  The end of a file is EIO. */
int flash_file_read(const struct flash_file *f, char *room, size_t bytes, uint64_t offset);
int flash_file_write(const struct flash_file *f, const char *bytes, size_t len, uint64_t offset);

/* Copies the live map into the file, syncs, marks the file as closed, and removes the shared
 * memory. No stub may change any more.  closed_at: the time of day.  Returns 0 or an errno value.
 */
int flash_file_save(struct flash_file *f, struct flash_saved saved, int64_t closed_at);
/* In place of that, if nothing has changed: lets the next start find what this one has found. */
int flash_file_leave(struct flash_file *f);
/* Without either, the next start finds what it would find after a kill. */
void flash_file_close(struct flash_file *f);
