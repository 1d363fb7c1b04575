/*
 * damage.h - the places of a file where no block could be read, and what it means.
 *
 * What had been synced and cannot be read is damage.  What had not is a torn end: a crash, or a
 * process that is writing right now.  Which of it is known when the whole file has been read, since
 * later blocks tell what was synced.
 */
#pragma once
#include "base/err.h"
#include "disk/block_reader.h"
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct damage {
    uint64_t offset, bytes;
    int      error;     /* errno value of why it could not be read, or 0 */
    bool     is_mended; /* nothing is lost: one byte was wrong */
};

/* What a walk found last, which is damaged or mended. */
struct damage damage_found(const struct block_reader *w);

/* A zeroed one is empty. */
struct damage_list {
    struct damage *list;
    size_t      count;
    size_t      cap;    /* private */
    uint64_t    synced; /* offset: everything in front of it was on the disk; raised by the owner */
};

/* One that begins where the last one ends makes that longer.  False: no memory. */
MUST_CHECK bool damage_add(struct damage_list *l, struct damage loss);
/* True if it is no damage. */
bool damage_is_torn(const struct damage_list *l, const struct damage *loss);
/* A sentence without a full stop for people: "NAME, offset 64: 100 bytes are damaged". */
void damage_describe(const struct damage *loss, const char *name, struct err_detail *ret);
void damage_free(struct damage_list *l);
