/*
 * engine_file.h - runs a store in a memory file across restarts, with self-identifying values.
 *
 * The including file must define _GNU_SOURCE first.
 */
#pragma once
#include "engine.h"

#include <sys/mman.h>
#include <unistd.h>

#define LIMIT    ((size_t)8 << 20) /* bytes of memory */
#define VALUE    ((uint32_t)300000) /* bytes of the longest value */
#define KEY_SIZE 40

/* A file in memory, empty. */
static inline int
file_new(void)
{
    int fd = memfd_create("items", MFD_CLOEXEC);

    cr_assert_geq(fd, 0);
    return fd;
}

static inline struct store_config
file_config(int fd)
{
    struct store_config config = engine_config(LIMIT);

    config.in_file = true;
    config.file = fd;
    return config;
}

/* A store in a file, as the next process makes it. */
static inline struct store_adopted
file_open(struct engine *e, const struct store_config *config)
{
    struct err_detail d = { "" };
    struct store_adopted got;

    e->row = aligned_alloc(64, sizeof *e->row);
    memset(e->row, 0, sizeof *e->row);
    e->now = config->start;
    e->store = store_new(config, &d);
    cr_assert_not_null(e->store, "%s", d.text);
    cr_assert_eq(store_restart(e->store, (uint64_t)lseek(config->file, 0, SEEK_END),
                               (struct store_loader){ .metrics = e->row }, &got,
                               &d), ERR_OK, "%s", d.text);
    e->ctx = store_ctx_new(e->store, e->row);
    cr_assert_not_null(e->ctx);
    store_turn(e->ctx, e->now);
    return got;
}

/* Ends it, cleanly or not. */
static inline void
file_close(struct engine *e, bool save)
{
    struct err_detail d = { "" };

    store_ctx_free(e->ctx);
    if (save) {
        cr_assert_eq(store_save(e->store, &d), ERR_OK, "%s", d.text);
    }
    store_free(e->store);
    free(e->row);
}

/* Ends it cleanly, and begins again some time later. */
static inline struct store_adopted
file_reopen(struct engine *e, struct store_config *config, double seconds)
{
    config->start = e->now + (usec_t)(seconds * 1e6);
    file_close(e, true);
    return file_open(e, config);
}

static inline void
file_write(int fd, off_t at, const void *bytes, size_t n)
{
    cr_assert_eq(pwrite(fd, bytes, n, at), (ssize_t)n);
}

/* Returns bytes derived from the key and their offset. */
static inline const char *
value_of(const char *key, uint32_t size)
{
    static char data[VALUE];
    uint64_t x = store_hash(engine_text(key)) | 1;

    for (uint32_t i = 0; i < size; i += 8) {
        uint64_t w = (x + i) * UINT64_C(0x9e3779b97f4a7c15);
        memcpy(data + i, &w, size - i < 8 ? size - i : 8);
    }
    return data;
}

static inline uint64_t
put_sized(struct engine *e, const char *key, uint32_t size, int64_t exptime, uint32_t flags)
{
    return engine_put(e, key, slice_of(value_of(key, size), size), exptime, flags);
}

/* Reads a whole value; false: a miss. */
static inline bool
read_key(struct engine *e, const char *key, char *out, struct store_hit *hit)
{
    if (engine_look(e, key, hit) != STORE_HIT) {
        return false;
    }
    if (hit->pinned != NULL) {
        store_read_value(e->store, hit->pinned, out);
        store_unpin(e->ctx, hit->pinned);
    } else {
        memcpy(out, hit->value.ptr, hit->value_len);
    }
    return true;
}

/* True if the key is there and has exactly its own value. */
static inline bool
is_whole(struct engine *e, const char *key, struct store_hit *hit)
{
    static char have[VALUE];

    return read_key(e, key, have, hit) && memcmp(have, value_of(key, hit->value_len),
                                                 hit->value_len) == 0;
}
