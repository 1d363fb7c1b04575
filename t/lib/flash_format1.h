/*
 * flash_format1.h - builds a flash file of format 1, byte by byte, without the code under test.
 *
 * Later releases must read these bytes, so this file never follows a change in src/.  It is the
 * file of a cluster node after a clean stop, with four regions:
 *
 *     0  free
 *     1  values "plain", "deleted" and "fields"; in a second block "second"
 *     2  a ring; the record "small" and the tombstone "gone"; a note on the removed key "lost"
 *     3  the value "flushed"
 */
#pragma once
#include "base/hash.h"

#include <string.h>

#define FORMAT1_PAGE      ((size_t)4096) /* bytes, like the next four */
#define FORMAT1_REGION    (16 * FORMAT1_PAGE)
#define FORMAT1_HEADER    176u
#define FORMAT1_MAP       128u
#define FORMAT1_BYTES     (2 * FORMAT1_PAGE + 4 * FORMAT1_REGION)
#define FORMAT1_RUN       UINT64_C(0x1122334455667788)
#define FORMAT1_NODE      UINT64_C(0xabcdef)
#define FORMAT1_CLOSED_AT INT64_C(1749999990000000)       /* Unix time in microseconds */
#define FORMAT1_EXPIRES   INT64_C(1750001000)             /* and in seconds */
#define FORMAT1_VERSION   (UINT64_C(1749999900000) << 20) /* of all records but "flushed" */
#define FORMAT1_SEQUENCE  UINT64_C(700)                   /* of region 3; 1 and 2 follow */
#define FORMAT1_BLOCKS    6u

/* The offsets count from the first region. */
static const struct format1_site {
    uint64_t sequence, offset;
} format1_sites[FORMAT1_BLOCKS] = {
    { FORMAT1_SEQUENCE + 1, FORMAT1_REGION },
    { FORMAT1_SEQUENCE + 1, FORMAT1_REGION + 2 * FORMAT1_PAGE },
    { FORMAT1_SEQUENCE + 2, 2 * FORMAT1_REGION },
    { FORMAT1_SEQUENCE + 2, 2 * FORMAT1_REGION + FORMAT1_PAGE },
    { FORMAT1_SEQUENCE + 2, 2 * FORMAT1_REGION + 2 * FORMAT1_PAGE },
    { FORMAT1_SEQUENCE, 3 * FORMAT1_REGION },
};

static inline void
format1_number(char **at, uint64_t value, unsigned bytes)
{
    for (unsigned i = 0; i < bytes; i++) {
        *(*at)++ = (char)(i < 8 ? value >> 8 * i : 0);
    }
}

static inline void
format1_text(char **at, const char *text)
{
    while (*text != '\0') {
        *(*at)++ = *text++;
    }
}

/* The value of a key is its first letter, so many times. */
static inline uint32_t
format1_len(const char *key)
{
    return 200 + (uint32_t)strlen(key);
}

/* Writes a record's head; its optional fields and its key follow. */
static inline void
format1_head(char **at, unsigned flags, const char *key, uint32_t len, uint64_t version)
{
    format1_number(at, flags, 2);
    format1_number(at, strlen(key), 2);
    format1_number(at, len, 4);
    format1_number(at, version, 8);
}

/* Sets the checksum of a directory of so many bytes. */
static inline void
format1_seal(char *block, size_t bytes, struct format1_site site)
{
    char seed[16], *at = seed;

    format1_number(&at, site.sequence, 8);
    format1_number(&at, site.offset, 8);
    format1_number(&block, XXH3_64bits_withSeed(block + 8, bytes - 8, XXH3_64bits(seed, 16)), 8);
}

struct format1_block {
    struct format1_site site;
    char *start, *entry, *value; /* the last two: where the next goes */
};

static inline struct format1_block
format1_block_begin(char *regions, unsigned i)
{
    char *start = regions + format1_sites[i].offset;

    return (struct format1_block){ format1_sites[i], start, start + 32, start + FORMAT1_PAGE };
}

static inline void
format1_block_end(const struct format1_block *b, unsigned kind, unsigned first)
{
    char *at = b->start + 8;

    format1_number(&at, kind, 4);
    format1_number(&at, (uint64_t)(b->entry - b->start), 4);
    format1_number(&at, (uint64_t)(b->value - b->start) - FORMAT1_PAGE, 4);
    format1_number(&at, first, 4);
    format1_seal(b->start, (size_t)(b->entry - b->start), b->site);
}

static inline void
format1_value(struct format1_block *b, const char *key, uint64_t version)
{
    const unsigned is_elsewhere = 1 << 13, has_fields = 1 | 2 | 4 | 8, key_is_binary = 1 << 9;
    unsigned more = strcmp(key, "fields") == 0 ? has_fields | key_is_binary : 0;
    uint32_t len = format1_len(key);
    char parts[24], *at = parts;

    format1_head(&b->entry, is_elsewhere | more, key, len, version);
    if (more != 0) {
        format1_number(&b->entry, 77, 4); /* client flags */
        format1_number(&b->entry, FORMAT1_EXPIRES, 8);
        format1_number(&b->entry, 3, 2);     /* touches */
        format1_number(&b->entry, 12345, 8); /* cas */
    }
    format1_text(&b->entry, key);

    memset(b->value + 8, key[0], len);
    format1_number(&at, XXH3_64bits(key, strlen(key)), 8);
    format1_number(&at, version, 8);
    format1_number(&at, XXH3_64bits(b->value + 8, len), 8);
    format1_number(&b->value, XXH3_64bits(parts, sizeof parts), 8);
    b->value += ((size_t)len + 7) / 8 * 8;
}

static inline void
format1_values(char *regions)
{
    struct format1_block b = format1_block_begin(regions, 0);

    format1_value(&b, "plain", FORMAT1_VERSION);
    format1_value(&b, "deleted", FORMAT1_VERSION);
    format1_value(&b, "fields", FORMAT1_VERSION);
    format1_block_end(&b, 1, 0);
    b = format1_block_begin(regions, 1);
    format1_value(&b, "second", FORMAT1_VERSION);
    format1_block_end(&b, 1, 3);
    b = format1_block_begin(regions, 5);
    format1_value(&b, "flushed", FORMAT1_VERSION - 1);
    format1_block_end(&b, 1, 0);
}

static inline void
format1_saved(char *regions)
{
    const unsigned has_expires = 2, is_tombstone = 1 << 5;
    struct format1_block b = format1_block_begin(regions, 2);

    format1_text(&b.entry, "the ring");
    format1_block_end(&b, 2, 0);

    b = format1_block_begin(regions, 3);
    format1_head(&b.entry, 0, "small", 5, FORMAT1_VERSION);
    format1_text(&b.entry, "smallvalue");
    format1_head(&b.entry, is_tombstone | has_expires, "gone", 0, FORMAT1_VERSION + 256);
    format1_number(&b.entry, FORMAT1_EXPIRES, 8);
    format1_text(&b.entry, "gone");
    format1_block_end(&b, 3, 0);

    b = format1_block_begin(regions, 4);
    format1_number(&b.entry, 0xffff, 2);
    format1_number(&b.entry, 1, 1); /* a note on one key */
    format1_number(&b.entry, 0, 1 + 4);
    format1_number(&b.entry, XXH3_64bits("lost", 4), 8);
    format1_number(&b.entry, FORMAT1_VERSION + 256, 8);
    format1_block_end(&b, 4, 0);
}

static inline void
format1_map(char *at)
{
    static const uint64_t sequence[] = { 0, FORMAT1_SEQUENCE + 1, FORMAT1_SEQUENCE + 2,
                                         FORMAT1_SEQUENCE };
    static const uint64_t bits[] = { 0, 1 | 4 | 8, 0, 1 };

    format1_number(&at, FORMAT1_RUN, 8);
    format1_number(&at, FORMAT1_REGION, 8);
    format1_number(&at, 4, 4);                   /* regions */
    format1_number(&at, 64, 4);                  /* records of each */
    format1_number(&at, FORMAT1_VERSION - 1, 8); /* the floor of flush_all */
    format1_number(&at, (uint64_t)(FORMAT1_EXPIRES + 1000) * 1000 << 20, 8); /* a delayed one, */
    format1_number(&at, FORMAT1_EXPIRES + 1000, 8);                          /* and its time */
    format1_number(&at, FORMAT1_SEQUENCE + 3, 8); /* the next sequence number */
    format1_number(&at, 0, 8);                    /* it has no leftovers */
    for (unsigned i = 0; i < 8; i++) {
        format1_number(&at, i < 4 ? sequence[i] : bits[i - 4], 8);
    }
}

static inline void
format1_seal_header(char *file)
{
    char *at = file + FORMAT1_HEADER - 8;

    format1_number(&at, XXH3_64bits(file, FORMAT1_HEADER - 8), 8);
}

/* Fills FORMAT1_BYTES. */
static inline void
format1_file(char *file)
{
    char *at = memset(file, 0, FORMAT1_BYTES);

    format1_map(file + FORMAT1_PAGE);
    format1_values(file + 2 * FORMAT1_PAGE);
    format1_saved(file + 2 * FORMAT1_PAGE);

    format1_text(&at, "mp-flash");
    format1_number(&at, 1, 8); /* the format */
    format1_number(&at, FORMAT1_RUN, 8);
    format1_number(&at, FORMAT1_NODE, 8);
    format1_number(&at, FORMAT1_BYTES, 8); /* the size in the settings */
    format1_number(&at, FORMAT1_REGION, 8);
    format1_number(&at, FORMAT1_PAGE, 8); /* room for the map */
    format1_number(&at, 1, 4);            /* files */
    format1_number(&at, 4, 4);            /* regions */
    format1_number(&at, 4, 16 * 4);       /* those of each file */
    format1_number(&at, 0, 4);            /* this file's index */
    format1_number(&at, 1, 4);            /* of a cluster node without a data directory */
    format1_number(&at, FORMAT1_CLOSED_AT, 8);
    format1_number(&at, XXH3_64bits(file + FORMAT1_PAGE, FORMAT1_MAP), 8);
    format1_number(&at, FORMAT1_SEQUENCE + 2, 8); /* the first region that the stop has saved, */
    format1_number(&at, 3, 8);                    /* and its blocks */
    format1_seal_header(file);
}
