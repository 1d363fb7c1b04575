/*
 * flash_state.h - names the states of a node's flash device, which are the values of M_FLASH_STATE.
 *
 * No state makes the node unavailable: a bad device costs only misses.  Any thread.
 */
#pragma once

enum flash_state {
    FLASH_OK = 0,
    FLASH_SLOW = 1,    /* reads time out, or writers evict because the device does not keep up */
    FLASH_FAILING = 2, /* I/O errors, wrong checksums or no space */
};

/* Returns the word that "stats flash" shows. */
static inline const char *
flash_state_word(enum flash_state state)
{
    return state == FLASH_OK ? "ok" : state == FLASH_SLOW ? "slow" : "failing";
}
