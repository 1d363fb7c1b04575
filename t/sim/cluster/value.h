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

struct operation;
struct history;

#define KEY_ALL UINT32_MAX /* the key of a flush_all */

/* A counter is set to a multiple of the step, plus the base. */
#define COUNTER_STEP 1000000u
#define COUNTER_BASE 1000u

enum key_class { KEY_REGISTER, KEY_COUNTER, KEY_LIST };
enum key_class key_class(unsigned key);

#define KEY_NAME_MAX 16
/* Writes the name of a key into room, and returns it. */
struct slice key_name(unsigned key, char room[static KEY_NAME_MAX]);
/* The reverse. Returns KEY_ALL for any other name. */
unsigned key_number(struct slice name);

#define VALUE_BASE UINT64_C(0x9e3779b97f4a7c15) /* of the polynomial of a list */

/* A key's content: a number, or the list of operations that built its value. */
struct content {
    bool exists;
    uint32_t len;   /* of the list; 0: a number */
    uint64_t value; /* the number, or a polynomial of the list */
};

/* Writes the value that an operation stores into room. Returns op->length. */
size_t value_write(const struct operation *op, uint32_t number, char *room);
/* Returns the value's length, close to `wish` where the key class allows. */
uint32_t value_length(const struct operation *op, uint32_t number, uint32_t wanted_len);
/*
 * Parses a key's value into *ret and the number of the newest operation in it. Returns false and
 * sets *why if no operation wrote that value.
 */
bool value_read(const struct history *h, unsigned key, struct slice bytes, struct content *ret,
                uint32_t *ret_newest, const char **why);
/* Returns the operation that wrote a value with this prefix, or 0. */
uint32_t value_number(struct slice bytes);

/* Returns how many leading bytes match the value that the prefix identifies. */
size_t value_good(const struct history *h, struct slice bytes);
