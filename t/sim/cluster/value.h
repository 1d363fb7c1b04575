/*
 * value.h - generates a unique value for each write, so a read can identify and verify it.
 *
 * A key is a register (get, set, add, replace, cas, delete, touch), a counter (incr) or a list
 * (append, prepend).
 */
#pragma once
#include "base/slice.h"
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct deed;
struct history;

#define KEY_ALL UINT32_MAX /* of flush_all */

enum key_class { KEY_REGISTER, KEY_COUNTER, KEY_LIST };
enum key_class key_class(unsigned key);

#define VALUE_BASE UINT64_C(0x9e3779b97f4a7c15) /* of the polynomial of a list */

/* What a key holds: a number, or a list of operations by whose values it was put together. */
struct content {
    bool exists;
    uint32_t len;   /* of the list; 0: a number */
    uint64_t value; /* the number, or a polynomial of the list */
};

/* Bytes of the value that an operation stores, into room; returns how many: op->length. */
size_t value_write(const struct deed *op, uint32_t number, char *room);
/* How many bytes it needs for a text of about so many. */
uint32_t value_length(const struct deed *op, uint32_t number, uint32_t wish);
/*
 * Reads what is stored under a key: fills *ret and the number of the newest operation in it. False:
 * nobody wrote that; why says what is wrong.
 */
bool value_read(const struct history *h, unsigned key, struct slice bytes, struct content *ret,
                uint32_t *ret_newest, const char **why);
/* The operation whose value begins so, or 0. */
uint32_t value_number(struct slice bytes);

/* How many bytes from the front are those of the value that it begins as. */
size_t value_good(const struct history *h, struct slice bytes);
