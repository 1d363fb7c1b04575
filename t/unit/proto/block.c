#include "proto/block.h"
#include "base/hash.h"
#include "proto/record_codec.h"
#include <criterion/criterion.h>
#include <criterion/new/assert.h>
#include <stdlib.h>

static const struct file_head file = {
    .kind = FILE_LOG, .node = 0x1122334455667788, .number = 17, .created = 1750000000000000
};
static const struct block block = {
    .kind = BLOCK_ENTRIES, .len = 1000, .payload_check = 5, .synced = 640, .flushed = 7,
    .flush_version = 8, .flush_at = -9, .sums = 10,
};

/* The format is on disks: these bytes must not change. */
Test(block, a_file_begins_with_the_documented_bytes)
{
    static const unsigned char want[FILE_HEAD - 8] =
        "\x89mgpie1\n" "\1\0\0\0" "\1\0\0\0" "\x88\x77\x66\x55\x44\x33\x22\x11" "\x11\0\0\0\0\0\0\0"
        "\x00\x60\x5b\xa0\x9d\x37\x06\x00"; /* and zeros */
    char out[FILE_HEAD];
    struct file_head back;

    file_write_head(&file, out);
    cr_expect(eq(int, memcmp(out, want, sizeof want), 0));
    cr_expect(eq(int, file_read_head(slice_of(out, sizeof out), &back), BLOCK_OK));
    cr_expect(eq(int, back.kind, FILE_LOG));
    cr_expect(eq(u64, back.node, file.node));
    cr_expect(eq(u64, back.number, 17));
    cr_expect(eq(i64, back.created, file.created));
    cr_expect(eq(u64, back.last_end, 0));
    back.last_end = 5;
    back.last_synced = 6;
    file_write_head(&back, out);
    cr_expect(eq(int, out[40], 5));
    cr_expect(eq(int, out[48], 6));
    cr_expect(eq(int, file_read_head(slice_of(out, sizeof out), &back), BLOCK_OK));
    cr_expect(eq(u64, back.last_end, 5));
    cr_expect(eq(u64, back.last_synced, 6));
}

/* Whatever bit is changed: it is no file of ours, or damaged. */
Test(block, a_changed_file_head_is_seen)
{
    char out[FILE_HEAD];
    struct file_head back;

    file_write_head(&file, out);
    for (size_t bit = 0; bit < 8 * sizeof out; bit++) {
        enum block_result want = bit < 64 ? BLOCK_NONE : BLOCK_DAMAGED;

        out[bit / 8] = (char)(out[bit / 8] ^ 1 << bit % 8);
        cr_expect(eq(int, file_read_head(slice_of(out, sizeof out), &back), want), "bit %zu", bit);
        out[bit / 8] = (char)(out[bit / 8] ^ 1 << bit % 8);
    }
    for (size_t len = 0; len < sizeof out; len++) {
        cr_expect(eq(int, file_read_head(slice_of(out, len), &back), BLOCK_NONE));
    }
}

Test(block, newer_format_is_distinguished_from_damage)
{
    char out[FILE_HEAD];
    struct file_head back;

    file_write_head(&file, out);
    for (int format = 0; format < 4; format++) {
        out[8] = (char)format;
        uint64_t check = hash_bytes(out, sizeof out - sizeof check);
        memcpy(out + sizeof out - sizeof check, &check, sizeof check);
        cr_expect(eq(int, file_read_head(slice_of(out, sizeof out), &back),
                     format == 0 ? BLOCK_DAMAGED : format <= 2 ? BLOCK_OK : BLOCK_FORMAT));
    }
}

Test(block, a_block_head_is_read_back)
{
    char out[BLOCK_HEAD];
    struct block b;

    block_write_head(&block, &file, 640, out);
    cr_expect(eq(int, block_read_head(slice_of(out, sizeof out), &file, 640, &b), BLOCK_OK));
    cr_expect(eq(int, b.kind, BLOCK_ENTRIES));
    cr_expect(eq(u32, b.len, 1000));
    cr_expect(eq(u64, b.payload_check, 5));
    cr_expect(eq(u64, b.synced, 640));
    cr_expect(eq(u64, b.flushed, 7));
    cr_expect(eq(u64, b.flush_version, 8));
    cr_expect(eq(i64, b.flush_at, -9));
    cr_expect(eq(u64, b.sums, 10));
    cr_expect(eq(u64, b.count, 0));
    b.kind = BLOCK_INDEX;
    b.count = 11;
    block_write_head(&b, &file, 640, out);
    cr_expect(eq(int, block_read_head(slice_of(out, sizeof out), &file, 640, &b), BLOCK_OK));
    cr_expect(eq(u64, b.sums, 0));
    cr_expect(eq(u64, b.count, 11));
}

/* However the bytes are handed over. */
Test(block, sums_are_those_of_the_documented_formula)
{
    unsigned char bytes[700];

    for (size_t i = 0; i < sizeof bytes; i++) {
        bytes[i] = (unsigned char)(i < 300 ? 255 : 255 - i * i);
    }
    for (size_t cut = 0; cut <= sizeof bytes; cut++) {
        struct block_sums sums = { 0 };
        uint64_t plain = 0, weighted = 0;

        for (size_t i = 0; i < sizeof bytes; i++) {
            plain += bytes[i];
            weighted += bytes[i] * (sizeof bytes - i);
        }
        block_sums_add(&sums, bytes, cut);
        block_sums_add(&sums, bytes + cut, sizeof bytes - cut);
        cr_expect(eq(u64, sums.plain, plain), "cut at %zu", cut);
        cr_expect(eq(u64, sums.weighted, weighted), "cut at %zu", cut);
        cr_expect(eq(u64, block_sums_end(&sums), weighted << 16 | (plain & 0xffff)));
    }
}

/* Also for a long payload, where the sums overflow. */
Test(block, one_wrong_byte_is_repaired_and_two_are_not)
{
    enum { LEN = 3 << 20 };
    char *payload = malloc(LEN);
    struct block_sums sums = { 0 };
    struct block b = { .len = LEN };

    memset(payload, 0xff, LEN);
    block_sums_add(&sums, payload, LEN);
    b.sums = block_sums_end(&sums);
    b.payload_check = block_check(slice_of(payload, LEN));
    for (size_t at = 0; at < LEN; at += LEN / 7) {
        for (int value = 0; value < 255; value += 127) {
            payload[at] = (char)value;
            cr_expect(block_repair(&b, payload), "byte %zu", at);
            cr_expect(eq(int, payload[at], -1), "byte %zu", at);
        }
        payload[at] = payload[LEN - 1] = 3;
        cr_expect(eq(int, block_repair(&b, payload), at == LEN - 1));
        cr_expect(eq(int, payload[at], 3), "nothing is changed");
        payload[at] = payload[LEN - 1] = -1;
    }
    free(payload);
}

Test(block, one_wrong_header_byte_is_repaired_and_two_are_not)
{
    char out[BLOCK_HEAD];
    struct block b;

    block_write_head(&block, &file, 640, out);
    for (size_t at = 0; at < sizeof out; at++) {
        char was = out[at], next = out[(at + 1) % sizeof out];

        out[at] = (char)(was + 100);
        memset(&b, 0, sizeof b);
        cr_expect(block_mend_head(slice_of(out, sizeof out), &file, 640, &b), "byte %zu", at);
        cr_expect(eq(u32, b.len, block.len));
        cr_expect(eq(u64, b.payload_check, block.payload_check));
        cr_expect(eq(u64, b.sums, block.sums));
        out[(at + 1) % sizeof out] = (char)(next + 1);
        cr_expect(eq(int, block_mend_head(slice_of(out, sizeof out), &file, 640, &b), false));
        out[at] = was;
        out[(at + 1) % sizeof out] = next;
    }
    cr_expect(eq(int, block_mend_head(slice_of(out, sizeof out - 1), &file, 640, &b), false));
}

/* What lay there before, belongs to another file or was changed is no block. */
Test(block, block_at_another_position_is_rejected)
{
    char out[BLOCK_HEAD];
    struct file_head other[3] = { file, file, file };
    struct block b;

    block_write_head(&block, &file, 640, out);
    other[0].node++;
    other[1].number++;
    other[2].created++;
    for (int i = 0; i < 3; i++) {
        cr_expect(eq(int, block_read_head(slice_of(out, sizeof out), &other[i], 640, &b),
                     BLOCK_NONE), "file %d", i);
    }
    cr_expect(eq(int, block_read_head(slice_of(out, sizeof out), &file, 648, &b), BLOCK_NONE));
    for (size_t bit = 0; bit < 8 * sizeof out; bit++) {
        out[bit / 8] = (char)(out[bit / 8] ^ 1 << bit % 8);
        cr_expect(eq(int, block_read_head(slice_of(out, sizeof out), &file, 640, &b), BLOCK_NONE),
                  "bit %zu", bit);
        out[bit / 8] = (char)(out[bit / 8] ^ 1 << bit % 8);
    }
    for (size_t len = 0; len < sizeof out; len++) {
        cr_expect(eq(int, block_read_head(slice_of(out, len), &file, 640, &b), BLOCK_NONE));
    }
}

Test(block, blocks_are_aligned)
{
    cr_expect(eq(u64, block_span(0), 64));
    cr_expect(eq(u64, block_span(1), 72));
    cr_expect(eq(u64, block_span(8), 72));
    cr_expect(eq(u64, block_span(BLOCK_MAX), UINT64_C(64) + (UINT64_C(1) << 32)));
}

/* A record, a note and a tombstone; any cut leaves what is whole and then says so. */
Test(block, entries_come_back_and_cut_ones_do_not)
{
    struct record r = { .key = SLICE("key"), .value = SLICE("value"), .version = 5 };
    struct record gone = { .key = SLICE("other"), .version = 6, .tombstone = true, .expires = 9 };
    char all[2 * RECORD_CODEC_HEAD_MAX + BLOCK_NOTE + 5];
    size_t end[3];

    end[0] = record_codec_write(&r, all);
    memcpy(all + end[0], "value", 5);
    end[0] += 5;
    entry_write_note(0xabcdef, 77, all + end[0]);
    end[1] = end[0] + BLOCK_NOTE;
    end[2] = end[1] + record_codec_write(&gone, all + end[1]);
    for (size_t len = 0; len <= end[2]; len++) {
        char *copy = malloc(len > 0 ? len : 1); /* so that a look behind it is seen */
        struct slice rest = slice_of(memcpy(copy, all, len), len);
        struct entry e[3];
        int count = 0;

        while (count < 3 && entry_read(&rest, &e[count]) == BLOCK_OK) {
            count++;
        }
        cr_assert(eq(int, count, (len >= end[0]) + (len >= end[1]) + (len >= end[2])), "cut %zu",
                  len);
        if (count == 3) {
            cr_expect(e[0].is_note == false && slice_is(e[0].record.value, "value"));
            cr_expect(e[1].is_note && e[1].hash == 0xabcdef && e[1].version == 77);
            cr_expect(e[2].is_note == false && e[2].record.tombstone);
            cr_expect(slice_is(e[2].record.key, "other"));
            cr_expect(eq(sz, rest.len, 0));
        }
        free(copy);
    }
}

/* Releases 0.3.0 and 0.4.0 read 16 bits of a KEY's index, and no word of a scale above 95. */
Test(block, digests_and_strict_words_use_bits_that_older_releases_ignore)
{
    static const struct {
        struct removal_note note;
        const char *head;
    } row[] = {
        { { .kind = REMOVAL_NOTE_KEY, .touches = 0x102, .digest = 0xabcdef },
          "\xff\xff\x01\xab\x02\x01\xef\xcd" },
        { { .kind = REMOVAL_NOTE_RUN, .digest = 0xabcdef }, "\xff\xff\x07\xab\x00\x00\xef\xcd" },
        { { .kind = REMOVAL_NOTE_WORD, .is_strict = true, .scale = 24, .index = 9 },
          "\xff\xff\x02\x98\x09\x00\x00\x00" },
        { { .kind = REMOVAL_NOTE_PREFIX, .scale = 200 }, "\xff\xff\x04\xc8\x00\x00\x00\x00" },
    };

    for (size_t i = 0; i < sizeof row / sizeof *row; i++) {
        const struct removal_note *n = &row[i].note;
        char bytes[BLOCK_NOTE];
        struct slice in = slice_of(bytes, sizeof bytes);
        struct entry e;

        entry_write_removal(n, bytes);
        cr_expect(memcmp(bytes, row[i].head, 8) == 0, "row %zu", i);
        cr_assert(eq(int, entry_read(&in, &e), BLOCK_OK));
        cr_expect(e.removal.digest == n->digest && e.removal.touches == n->touches &&
                      e.removal.is_strict == n->is_strict && e.removal.scale == n->scale,
                  "row %zu", i);
    }
}

/* Between nodes a value may come later; in a file there is no later. */
Test(block, a_value_in_parts_is_damage)
{
    struct record r = { .key = SLICE("key"), .value = { NULL, 5 }, .version = 5 };
    char out[RECORD_CODEC_HEAD_MAX];
    struct slice rest = slice_of(out, record_codec_write(&r, out));
    struct entry e;

    cr_expect(eq(int, entry_read(&rest, &e), BLOCK_DAMAGED));
}
