#include "history.h"
#include "run_impl.h"
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

enum key_class
key_class(unsigned key)
{
    return key % 4 == 3 ? KEY_LIST : key % 4 == 2 ? KEY_COUNTER : KEY_REGISTER;
}

struct slice
key_name(unsigned key, char room[static KEY_NAME_MAX])
{
    return slice_of(room, (size_t)snprintf(room, KEY_NAME_MAX, "k%u", key));
}

unsigned
key_number(struct slice name)
{
    unsigned key = 0;

    if (name.len < 2 || name.ptr[0] != 'k') {
        return KEY_ALL;
    }
    for (size_t i = 1; i < name.len; i++) {
        key = key * 10 + (unsigned)(name.ptr[i] - '0');
    }
    return key;
}

/* In a run with large values, every fourth register always has one length above 1 KiB. Its reads
 * are conditional, and a stale copy would give a well-formed reply. */
static uint32_t
register_length(unsigned key, uint32_t wanted_len)
{
    uint32_t large = run_current ? run_current->plan.large : 0, len = 1100 + key * 1777 % 5000;

    if (large == 0 || key % 8 != 1) {
        return wanted_len;
    }
    return len < large ? len : large;
}

/* With flash, most values are long enough to go there. Spaces follow a counter or an element. */
static uint32_t
flash_padding(uint32_t wanted_len, uint32_t most)
{
    if (!run_current || run_current->plan.flash_bytes == 0 || wanted_len % 8 == 0) {
        return 0;
    }
    return 64 + (wanted_len < most ? wanted_len : most);
}

/* A register's value: "v17:", and letters that depend on the number.  Of a list: "17,". */
uint32_t
value_length(const struct operation *op, uint32_t number, uint32_t wanted_len)
{
    char room[32];
    int n;

    switch (key_class(op->key)) {
    case KEY_COUNTER:
        return (uint32_t)snprintf(room, sizeof room, "%" PRIu64, op->delta) +
               (op->kind == REQ_INCR ? 0 : flash_padding(wanted_len, 100));
    case KEY_LIST:
        return (uint32_t)snprintf(room, sizeof room, "%u,", number) +
               flash_padding(wanted_len, 60000);
    case KEY_REGISTER:
        break;
    }
    n = snprintf(room, sizeof room, "v%u:", number);
    wanted_len = register_length(op->key, wanted_len + flash_padding(wanted_len, 0));
    return wanted_len > (uint32_t)n ? wanted_len : (uint32_t)n;
}

static char
value_letter(uint32_t number, size_t i)
{
    return (char)('a' + (number * 7 + i + i / 26) % 26);
}

size_t
value_write(const struct operation *op, uint32_t number, char *room)
{
    size_t n;

    if (key_class(op->key) != KEY_REGISTER) {
        n = (size_t)(key_class(op->key) == KEY_COUNTER ? sprintf(room, "%" PRIu64, op->delta)
                                                       : sprintf(room, "%u,", number));
        memset(room + n, ' ', op->length - n);
        return op->length;
    }
    n = (size_t)sprintf(room, "v%u:", number);
    for (; n < op->length; n++) {
        room[n] = value_letter(number, n);
    }
    return n;
}

/* Consumes a number followed by `end` from *at. Returns 0 if there is none. */
static uint32_t
number_take(struct slice *at, char end)
{
    uint32_t n = 0;
    size_t i = 0;

    while (i < at->len && i < 9 && at->ptr[i] >= '0' && at->ptr[i] <= '9') {
        n = n * 10 + (uint32_t)(at->ptr[i++] - '0');
    }
    if (i == 0 || i == at->len || at->ptr[i] != end) {
        return 0;
    }
    while (end == ',' && i + 1 < at->len && at->ptr[i + 1] == ' ') {
        i++;
    }
    *at = slice_from(*at, i + 1);
    return n;
}

uint32_t
value_number(struct slice bytes)
{
    if (bytes.len > 0 && bytes.ptr[0] == 'v') {
        bytes = slice_from(bytes, 1);
        return number_take(&bytes, ':');
    }
    return number_take(&bytes, ',');
}

size_t
value_good(const struct history *h, struct slice bytes)
{
    uint32_t number = value_number(bytes);
    size_t n = 0;

    while (n < bytes.len && bytes.ptr[n] != ':') {
        n++;
    }
    for (n += n<bytes.len; number> 0 && number < h->count && n < bytes.len; n++) {
        if (n == h->op[number].length || bytes.ptr[n] != value_letter(number, n)) {
            break;
        }
    }
    return n;
}

static bool
value_read_register(const struct history *h, struct slice bytes, struct content *ret,
                    uint32_t *ret_newest, const char **why)
{
    uint32_t number = value_number(bytes);
    const struct operation *o = &h->op[number];

    if (number == 0 || number >= h->count || bytes.ptr[0] != 'v') {
        *why = "a value that was never written";
        return false;
    }
    if (bytes.len != o->length) {
        *why = "a value with the wrong length";
        return false;
    }
    for (size_t i = bytes.len; i-- > 0 && bytes.ptr[i] != ':';) {
        if (bytes.ptr[i] != value_letter(number, i)) {
            *why = "a value with corrupted bytes";
            return false;
        }
    }
    *ret = (struct content){ true, 1, number };
    *ret_newest = number;
    return true;
}

static bool
value_read_list(const struct history *h, struct slice bytes, struct content *ret,
                uint32_t *ret_newest, const char **why)
{
    struct slice all = bytes;

    *ret = (struct content){ .exists = true };
    *ret_newest = 0;
    while (bytes.len > 0) {
        struct slice left = slice_of(all.ptr, (size_t)(bytes.ptr - all.ptr)), seen = left;
        uint32_t number = number_take(&bytes, ',');

        if (number == 0 || number >= h->count) {
            *why = "a list element that was never written";
            return false;
        }
        while (seen.len > 0) {
            if (number_take(&seen, ',') == number) {
                *why = "a duplicated list element";
                return false;
            }
        }
        ret->value = ret->value * VALUE_BASE + number;
        ret->len++;
        if (*ret_newest == 0 || h->op[number].ended > h->op[*ret_newest].ended) {
            *ret_newest = number;
        }
    }
    *why = "an empty list";
    return ret->len > 0;
}

bool
value_read(const struct history *h, unsigned key, struct slice bytes, struct content *ret,
           uint32_t *ret_newest, const char **why)
{
    uint32_t newest = 0;
    bool ok;

    *ret_newest = 0;
    switch (key_class(key)) {
    case KEY_REGISTER:
        ok = value_read_register(h, bytes, ret, ret_newest, why);
        break;
    case KEY_LIST:
        ok = value_read_list(h, bytes, ret, ret_newest, why);
        break;
    default:
        *ret = (struct content){ .exists = true };
        *why = "a counter that is not a number";
        for (size_t i = 0; i < bytes.len && bytes.ptr[i] != ' '; i++) {
            if (bytes.ptr[i] < '0' || bytes.ptr[i] > '9') {
                return false;
            }
            ret->value = ret->value * 10 + (uint64_t)(bytes.ptr[i] - '0');
        }
        return bytes.len > 0;
    }
    newest = *ret_newest;
    if (ok && h->op[newest].key != key) {
        *why = "another key's value";
        return false;
    }
    return ok;
}
