/*
 * damage.h - lists the unreadable ranges of a file and tells corruption from torn writes.
 *
 * An unreadable range is damage if it had been synced. Otherwise it is a torn write of a crashed or
 * running process. Later blocks record what was synced, so the whole file must be read first.
 * Tested in t/unit/disk/recovery_scan_damage.c.
 */
#pragma once
#include "base/err.h"
#include "disk/block_reader.h"
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct damage {
    uint64_t offset, bytes;
    int      error;     /* errno value of the failed read, or 0 */
    bool     is_mended; /* one byte was repaired; nothing is lost */
};

/* Returns the damaged or repaired range that the reader found last. */
struct damage damage_found(const struct block_reader *w);

/* A zeroed one is empty. */
struct damage_list {
    struct damage *list;
    size_t      count;
    size_t      cap;    /* private */
    uint64_t    synced; /* the file was durable up to this offset; raised by the caller */
};

/* Adjacent ranges are merged. Returns false if out of memory. */
MUST_CHECK bool damage_add(struct damage_list *l, struct damage loss);
/* True for a torn write, false for damage. */
bool damage_is_torn(const struct damage_list *l, const struct damage *loss);
/* Formats "NAME, offset 64: 100 bytes are damaged", without a full stop. */
void damage_describe(const struct damage *loss, const char *name, struct err_detail *ret);
void damage_free(struct damage_list *l);
