/*
 * backup.c - fuzzes the reader of backups.  The input is read as it is, and again with right
 * checksums, so that it reaches the items.  What is accepted must survive a rewrite.
 *
 * parser: src/disk/backup_file.c
 */
#include "base/hash.h"
#include "disk/backup_file.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#define HEAD 16u /* bytes of the file's header, and of a block's */

int LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t len);

/* Follows doc/storage.md#data-directory. */
static void
checks_set(char *bytes, size_t len)
{
    if (len < HEAD) {
        return;
    }
    uint32_t first = (uint32_t)XXH3_64bits(bytes, 12), size = 0;
    uint64_t check = first;

    memcpy(bytes + 12, &first, sizeof first);
    for (size_t at = HEAD; len - at >= HEAD; at += HEAD + size) {
        memcpy(&size, bytes + at + 4, sizeof size);
        if (size > len - at - HEAD) {
            return;
        }
        check = XXH3_64bits_withSeed(bytes + at + HEAD, size,
                                     XXH3_64bits_withSeed(bytes + at, 8, check));
        memcpy(bytes + at + 8, &check, sizeof check);
    }
}

static err_t
item_copy(struct backup_file *in, struct backup_file *out, const struct backup_file_item *item)
{
    struct slice part;
    err_t e = backup_file_write_item(out, item, NULL);

    while (!e && !(e = backup_file_read_value(in, &part, NULL)) && part.len > 0) {
        e = backup_file_write_value(out, part, NULL);
    }
    return e;
}

/* Rewrites a backup into *ret, which the caller frees; ret NULL: skips the values instead.
 * Returns false if the backup is refused. */
static bool
file_read(char *bytes, size_t len, char **ret, size_t *ret_len)
{
    FILE *from = fmemopen(bytes, len, "rb"), *to = ret ? open_memstream(ret, ret_len) : NULL;
    struct backup_file in, out = { 0 };
    struct backup_file_info info;
    struct backup_file_item item;
    bool some;
    err_t e = backup_file_open(&in, from, "in", &info, NULL);

    e = e || !to ? e : backup_file_create(&out, to, "out", &info, NULL);
    while (!e && !(e = backup_file_read_item(&in, &item, &some, NULL)) && some) {
        e = to ? item_copy(&in, &out, &item) : ERR_OK;
    }
    e = e || !to ? e : backup_file_finish(&out, in.is_partial, NULL);
    assert(in.is_refused == (e != ERR_OK));
    assert(e || (in.offset == len && !backup_file_is_drained(&in)));
    backup_file_fini(&in);
    backup_file_fini(&out);
    fclose(from);
    if (to) {
        fclose(to);
    }
    return !e;
}

int
LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t len)
{
    char *copy = malloc(len + 1), *once = NULL, *twice = NULL;
    size_t once_len = 0, twice_len = 0;

    assert(copy != NULL);
    if (len > 0) {
        memcpy(copy, bytes, len);
        (void)file_read(copy, len, NULL, NULL);
        checks_set(copy, len);
    }
    if (len > 0 && file_read(copy, len, &once, &once_len)) {
        bool is_read = file_read(once, once_len, &twice, &twice_len);

        assert(is_read && twice_len == once_len && memcmp(once, twice, once_len) == 0);
        (void)is_read;
    }
    free(copy);
    free(once);
    free(twice);
    return 0;
}
