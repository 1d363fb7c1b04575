/*
 * flash_device.h - abstracts the flash files for the flash thread, so that tests can inject faults.
 *
 * Offsets count the bytes of all regions in a row.  Offsets, lengths and memory are multiples of
 * FLASH_ALIGN, and no call crosses the end of a region.
 */
#pragma once
#include "base/clock.h"
#include <stddef.h>
#include <stdint.h>

struct flash_device {
    /* These block, and return 0 or an errno value. */
    int (*read)(void *arg, char *room, size_t bytes, uint64_t offset);
    int (*write)(void *arg, const char *bytes, size_t len, uint64_t offset);
    /* Returns the node's steady time. */
    usec_t (*now)(void *arg);
    void *arg; /* not owned */
};
