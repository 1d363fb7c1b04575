/*
 * settings_flash.c - parses flash_path, a list of FILE:SIZE[:BUCKET] as in memcached's ext_path.
 *
 * Tested in t/unit/settings/settings_flash.c.
 */
#include "settings/settings.h"

#include "base/lines.h"
#include "settings/memcached_errors.h"

#include <stdio.h>

#define FILE_BYTES_MIN  (UINT64_C(16) << 20)
#define TOTAL_BYTES_MAX (UINT64_C(16) << 40)
#define FRACTION_MAX    1e16 /* further digits are less than a byte */

static const struct slice none;

/* Takes the next field that is not empty, as strtok() does.  It is empty at the end of the text. */
static struct slice
field_take(struct slice *text, char separator)
{
    struct slice field;

    while (text->len > 0 && text->ptr[0] == separator) {
        *text = slice_from(*text, 1);
    }
    field = slice_before(*text, separator);
    *text = slice_from(*text, field.len);
    return field;
}

/* Returns the bytes of the unit with which the text ends, as in memcached; 0: there is none. */
static uint64_t
unit_parse(struct slice text)
{
    static const char units[] = "mMgGtTpP";
    const char *unit = strchr(units, text.ptr[text.len - 1]);

    return unit != NULL ? UINT64_C(1) << (20 + 10 * ((unit - units) / 2)) : 0;
}

/*
 * Reads a number of units, which may have a fraction.  As in memcached, it is 0 if it starts with
 * no digit.  A size above TOTAL_BYTES_MAX is not exact.  False if other text follows the digits.
 */
static bool
size_parse(struct slice text, uint64_t unit, uint64_t *ret)
{
    double number = 0, divisor = 1;
    bool is_fraction = false;
    size_t i = text.len > 0 && text.ptr[0] == '+';

    for (; i < text.len; i++) {
        if (text.ptr[i] == '.' && !is_fraction) {
            is_fraction = true;
        } else if (text.ptr[i] < '0' || text.ptr[i] > '9') {
            break;
        } else if (divisor < FRACTION_MAX) {
            number = number * 10 + (text.ptr[i] - '0');
            divisor *= is_fraction ? 10 : 1;
        }
    }
    number = number * (double)unit / divisor;
    *ret = number <= (double)TOTAL_BYTES_MAX ? (uint64_t)number : TOTAL_BYTES_MAX + 1;
    return i == text.len || i == 0;
}

static bool
bucket_is_known(struct slice name)
{
    return slice_is_listed(name, "default compact chunked lowttl coldcompact old", ' ');
}

static err_t
entry_parse(struct slice text, struct settings_flash_file *ret, struct err_detail *d)
{
    struct slice path = field_take(&text, ':');
    struct slice size = field_take(&text, ':');
    struct slice bucket = field_take(&text, ':');

    *ret = (struct settings_flash_file){ .path = path };
    if (path.len == 0) {
        return memcached_errors_set(d, ERR_INVALID, MC_ERROR_FLASH_NO_FILE, none, none);
    }
    if (size.len == 0) {
        return memcached_errors_set(d, ERR_INVALID, MC_ERROR_FLASH_NO_SIZE, none, none);
    }
    if (unit_parse(size) == 0) {
        return memcached_errors_set(d, ERR_INVALID, MC_ERROR_FLASH_NO_UNIT, none, none);
    }
    if (!size_parse(lines_trim(slice_of(size.ptr, size.len - 1)), unit_parse(size), &ret->bytes)) {
        return err_set(d, ERR_INVALID,
                       "flash_path (-o ext_path): '%.*s' is not a size such as 500m or 1.5g",
                       (int)size.len, size.ptr);
    }
    if (bucket.len > 0 && !bucket_is_known(bucket)) {
        return memcached_errors_set(d, ERR_INVALID, MC_ERROR_FLASH_BUCKET, bucket, none);
    }
    if (ret->bytes == 0) {
        return memcached_errors_set(d, ERR_RANGE, MC_ERROR_FLASH_ZERO, none, none);
    }
    if (ret->bytes < FILE_BYTES_MIN) {
        return err_set(d, ERR_RANGE, "flash_path (-o ext_path): %.*s must have at least 16m",
                       (int)path.len, path.ptr);
    }
    return ERR_OK;
}

/* On failure, *count is the number of files before the invalid one. */
static err_t
list_parse(const char *list, struct settings_flash_file ret[SETTINGS_FLASH_FILES_MAX],
           unsigned *count, struct err_detail *d)
{
    struct slice rest = slice_of(list, strlen(list));
    uint64_t total = 0;

    *count = 0;
    do {
        struct settings_flash_file file;
        err_t e = entry_parse(lines_trim(field_take(&rest, ',')), &file, d);

        if (e) {
            return e;
        }
        for (unsigned i = 0; i < *count; i++) {
            if (slice_eq(ret[i].path, file.path)) {
                return err_set(d, ERR_INVALID, "flash_path (-o ext_path): %.*s is given twice",
                               (int)file.path.len, file.path.ptr);
            }
        }
        total += file.bytes;
        if (*count == SETTINGS_FLASH_FILES_MAX || total > TOTAL_BYTES_MAX) {
            return err_set(d, ERR_RANGE, "flash_path (-o ext_path): more than %s",
                           total > TOTAL_BYTES_MAX ? "16t in all" : "16 files");
        }
        ret[(*count)++] = file;
    } while (rest.len > 0);
    return ERR_OK;
}

unsigned
settings_flash_files(const struct settings *s,
                     struct settings_flash_file ret[SETTINGS_FLASH_FILES_MAX])
{
    unsigned count;

    return list_parse(s->flash.flash_path, ret, &count, NULL) == ERR_OK ? count : 0;
}

static err_t
list_check(const char *list, struct err_detail *d)
{
    struct settings_flash_file files[SETTINGS_FLASH_FILES_MAX];
    unsigned count;

    return list_parse(list, files, &count, d);
}

err_t
settings_flash_add(struct settings *s, const char *entry, struct err_detail *d)
{
    /* The first option replaces the list of a file or the environment. */
    const char *old = s->given[SETTING_flash_path] >= SETTINGS_FROM_NAME ? s->flash.flash_path : "";
    char list[2 * SETTINGS_TEXT_MAX + 1]; /* a list that is cut here is too long anyway */
    err_t e;

    if (entry == NULL) {
        return memcached_errors_set(d, ERR_INVALID, MC_ERROR_FLASH_MISSING, none, none);
    }
    snprintf(list, sizeof list, "%s%s%s", old, old[0] != '\0' ? "," : "", entry);
    e = list_check(list, d);
    return e ? e : settings_set(s, "flash_path", list, d);
}

err_t
settings_flash_check(const struct settings *s, struct err_detail *d)
{
    return s->flash.flash_path[0] != '\0' ? list_check(s->flash.flash_path, d) : ERR_OK;
}
