#include "proto/block.h"
#include "base/hash.h"
#include "proto/record_codec.h"

#include <assert.h>
#include <string.h>

_Static_assert(__BYTE_ORDER__ == __ORDER_LITTLE_ENDIAN__, "a head in memory is one on the disk");

/* "\x89mgpie1\n": not valid text, and detects newline conversion. */
#define FILE_MAGIC  UINT64_C(0x0a31656970676d89)
#define BLOCK_MAGIC 0x6b6c626du /* "mblk" */
#define NOTE_FLAGS  0xffffu                      /* invalid as a record's flags */

/* -- files ------------------------------------------------------------------------------------- */

struct file_bytes {
    uint64_t magic;
    uint32_t format, kind;
    uint64_t node, number;
    int64_t  created;
    uint64_t last_end, last_synced;
    uint64_t check; /* checksum of the preceding fields */
};
_Static_assert(sizeof(struct file_bytes) == FILE_HEAD, "the head of a file");

static uint64_t
file_check(const struct file_bytes *b)
{
    return hash_bytes(b, offsetof(struct file_bytes, check));
}

void
file_write_head(const struct file_head *h, char out[FILE_HEAD])
{
    struct file_bytes b = {
        .magic = FILE_MAGIC,
        .format = h->is_compressed ? FILE_FORMAT : FILE_FORMAT_PLAIN,
        .kind = h->kind,
        .node = h->node,
        .number = h->number,
        .created = h->created,
        .last_end = h->last_end,
        .last_synced = h->last_synced,
    };

    assert(h->kind == FILE_LOG || h->kind == FILE_SNAPSHOT);
    b.check = file_check(&b);
    memcpy(out, &b, sizeof b);
}

uint32_t
file_format(struct slice in)
{
    struct file_bytes b;

    if (in.len < sizeof b) {
        return 0;
    }
    memcpy(&b, in.ptr, sizeof b);
    return b.magic == FILE_MAGIC && b.check == file_check(&b) ? b.format : 0;
}

enum block_result
file_read_head(struct slice in, struct file_head *ret)
{
    struct file_bytes b;

    if (in.len < sizeof b) {
        return BLOCK_NONE;
    }
    memcpy(&b, in.ptr, sizeof b);
    if (b.magic != FILE_MAGIC) {
        return BLOCK_NONE;
    }
    if (b.check != file_check(&b)) {
        return BLOCK_DAMAGED;
    }
    if (b.format > FILE_FORMAT) {
        return BLOCK_FORMAT;
    }
    if (b.format < FILE_FORMAT_PLAIN || (b.kind != FILE_LOG && b.kind != FILE_SNAPSHOT)) {
        return BLOCK_DAMAGED;
    }
    *ret = (struct file_head){
        .kind = (enum file_kind)b.kind,
        .node = b.node,
        .number = b.number,
        .created = b.created,
        .last_end = b.last_end,
        .last_synced = b.last_synced,
        .is_compressed = b.format != FILE_FORMAT_PLAIN,
    };
    return BLOCK_OK;
}

/* -- blocks ------------------------------------------------------------------------------------ */

struct block_bytes {
    uint32_t magic, check;
    uint32_t kind, len; /* kind: the file's tag is in the upper 24 bits */
    uint64_t payload_check, synced, flushed, flush_version;
    int64_t  flush_at;
    uint64_t count; /* or sums */
};
_Static_assert(sizeof(struct block_bytes) == BLOCK_HEAD, "the head of a block");

/* Distinguishes a file from an earlier one with the same number. */
static uint32_t
file_tag(const struct file_head *file)
{
    return (uint32_t)file->created << 8;
}

/* Checksum of a block header, without its check field, seeded with its location. */
static uint32_t
head_check(const struct block_bytes *b, const struct file_head *file, uint64_t offset)
{
    struct {
        uint64_t node, number, offset;
        struct block_bytes head;
    } all = { file->node, file->number, offset, *b };

    all.head.check = 0;
    return (uint32_t)hash_bytes(&all, sizeof all);
}

uint64_t
block_check(struct slice payload)
{
    return hash_bytes(payload.ptr, payload.len);
}

void
block_write_head(const struct block *b, const struct file_head *file, uint64_t offset,
                 char out[BLOCK_HEAD])
{
    struct block_bytes bytes = {
        .magic = BLOCK_MAGIC,
        .kind = file_tag(file) | b->kind,
        .len = b->len,
        .payload_check = b->payload_check,
        .synced = b->synced,
        .flushed = b->flushed,
        .flush_version = b->flush_version,
        .flush_at = b->flush_at,
        .count = b->kind == BLOCK_INDEX ? b->count : b->sums,
    };

    assert(b->kind >= BLOCK_ENTRIES && b->kind <= BLOCK_COMPRESSED && offset % BLOCK_ALIGN == 0);
    bytes.check = head_check(&bytes, file, offset);
    memcpy(out, &bytes, sizeof bytes);
}

enum block_result
block_read_head(struct slice in, const struct file_head *file, uint64_t offset, struct block *ret)
{
    struct block_bytes b;
    uint32_t kind;

    if (in.len < sizeof b) {
        return BLOCK_NONE;
    }
    memcpy(&b, in.ptr, sizeof b);
    kind = b.kind & 0xff;
    if (b.magic != BLOCK_MAGIC || b.check != head_check(&b, file, offset) ||
        kind < BLOCK_ENTRIES || kind > BLOCK_COMPRESSED ||
        (file->created != 0 && b.kind - kind != file_tag(file))) {
        return BLOCK_NONE;
    }
    *ret = (struct block){
        .kind = (enum block_kind)kind,
        .len = b.len,
        .payload_check = b.payload_check,
        .synced = b.synced,
        .flushed = b.flushed,
        .flush_version = b.flush_version,
        .flush_at = b.flush_at,
        .count = kind == BLOCK_INDEX ? b.count : 0,
        .sums = kind == BLOCK_INDEX ? 0 : b.count,
    };
    return BLOCK_OK;
}

/* -- single-byte error correction -------------------------------------------------------------- */

#define PLAIN_BITS 16 /* of the plain sum; the difference of two bytes needs 9 */
#define PLAIN_MASK ((UINT64_C(1) << PLAIN_BITS) - 1)
#define ROWS       16 /* the most that 16-bit lanes can sum without overflow */
#define WORDS      2  /* of a row */
#define ROW        (WORDS * sizeof(uint64_t))

typedef uint64_t row __attribute__((vector_size(ROW))); /* added in one instruction */

/* Dot product of four 16-bit lanes and four factors in reverse order. */
static uint64_t
lanes_times(uint64_t lanes, uint64_t times)
{
    return lanes * times >> 48;
}

/* Sum of four 16-bit lanes; it may exceed 16 bits. */
static uint64_t
lanes_sum(uint64_t lanes)
{
    const uint64_t mask = UINT64_C(0x0000ffff0000ffff);
    uint64_t pairs = (lanes & mask) + (lanes >> 16 & mask);

    return (pairs & UINT32_MAX) + (pairs >> 32);
}

/* Adds ROWS rows by column.  Summing the running sums weights each byte by its distance from the
 * last row, so the loop needs no multiplication. */
static void
sums_add_rows(struct block_sums *s, const unsigned char *p)
{
    const uint64_t mask = UINT64_C(0x00ff00ff00ff00ff), ones = UINT64_C(0x0001000100010001);
    row even = { 0 }, odd = { 0 };   /* columns */
    row evens = { 0 }, odds = { 0 }; /* sums of the running sums */

    for (int i = 0; i < ROWS; i++, p += ROW) {
        row bytes;

        memcpy(&bytes, p, sizeof bytes);
        even += bytes & mask;
        odd += bytes >> 8 & mask;
        evens += even;
        odds += odd;
    }
    s->weighted += ROWS * ROW * s->plain;
    for (unsigned i = 0; i < WORDS; i++) {
        uint64_t plain = lanes_times(even[i], ones) + lanes_times(odd[i], ones);

        s->plain += plain;
        s->weighted += ROW * (lanes_sum(evens[i]) + lanes_sum(odds[i])) -
                       i * sizeof(uint64_t) * plain -
                       lanes_times(even[i], UINT64_C(0x0000000200040006)) -
                       lanes_times(odd[i], UINT64_C(0x0001000300050007));
    }
}

void
block_sums_add(struct block_sums *s, const void *bytes, size_t n)
{
    struct block_sums sums = *s;
    const unsigned char *p = bytes;

    for (; n >= ROWS * ROW; n -= ROWS * ROW, p += ROWS * ROW) {
        sums_add_rows(&sums, p);
    }
    for (; n > 0; n--, p++) {
        sums.plain += *p;
        sums.weighted += sums.plain;
    }
    *s = sums;
}

uint64_t
block_sums_end(const struct block_sums *s)
{
    return s->weighted << PLAIN_BITS | (s->plain & PLAIN_MASK);
}

bool
block_repair(const struct block *b, char *payload)
{
    struct block_sums sums = { 0 };
    int64_t by, moment, from_end; /* size and position of the error */
    uint64_t is;
    char *wrong, was;

    block_sums_add(&sums, payload, b->len);
    is = block_sums_end(&sums);
    by = (int16_t)(b->sums - is);
    moment = (int64_t)((b->sums & ~PLAIN_MASK) - (is & ~PLAIN_MASK)) / (1 << PLAIN_BITS);
    from_end = by != 0 ? moment / by : 0;
    if (from_end < 1 || from_end > b->len || from_end * by != moment) {
        return false;
    }
    wrong = payload + b->len - from_end;
    was = *wrong;
    *wrong = (char)(was + by);
    if (block_check(slice_of(payload, b->len)) == b->payload_check) {
        return true;
    }
    *wrong = was;
    return false;
}

bool
block_mend_head(struct slice in, const struct file_head *file, uint64_t offset, struct block *ret)
{
    const uint32_t magic = BLOCK_MAGIC;
    unsigned char head[BLOCK_HEAD];
    size_t from = sizeof magic, to = sizeof head, wrong = 0;

    if (in.len < sizeof head) {
        return false;
    }
    memcpy(head, in.ptr, sizeof head);
    for (size_t i = 0; i < sizeof magic; i++) {
        if (head[i] != (magic >> 8 * i & 0xff)) {
            from = i; /* the wrong byte is in the magic */
            to = i + 1;
            wrong++;
        }
    }
    for (size_t i = from; i < to && wrong < 2; i++) {
        for (unsigned by = 1; by < 256; by++) {
            head[i]++;
            if (block_read_head(slice_of((char *)head, sizeof head), file, offset, ret) ==
                BLOCK_OK) {
                return true;
            }
        }
        head[i]++;
    }
    return false;
}

/* -- entries ----------------------------------------------------------------------------------- */

#define NOTE_LEARNED 0x80u /* in kind */
#define NOTE_STRICT  0x80u /* in the scale of a word */

struct note_bytes {
    uint16_t flags;
    uint8_t  kind, scale;
    uint32_t index;
    uint64_t hash, version;
};
_Static_assert(sizeof(struct note_bytes) == BLOCK_NOTE, "a note");

void
entry_write_note(uint64_t hash, uint64_t version, char out[BLOCK_NOTE])
{
    struct note_bytes b = { .flags = NOTE_FLAGS, .hash = hash, .version = version };

    memcpy(out, &b, sizeof b);
}

void
entry_write_removal(const struct removal_note *note, char out[BLOCK_NOTE])
{
    struct note_bytes b = {
        .flags = NOTE_FLAGS,
        .kind = (uint8_t)(note->kind | (note->is_learned ? NOTE_LEARNED : 0)),
        .scale = note->scale | (note->is_strict ? NOTE_STRICT : 0),
        .index = note->index,
        .hash = note->hash,
        .version = note->version,
    };

    if (note->kind == REMOVAL_NOTE_KEY || note->kind == REMOVAL_NOTE_RUN) {
        b.scale = (uint8_t)(note->digest >> 16);
        b.index = note->digest << 16 | note->touches;
    }
    memcpy(out, &b, sizeof b);
}

/* An unknown kind is read as a floor, which only casts doubt. */
static struct removal_note
note_removal(const struct note_bytes *b)
{
    unsigned kind = b->kind & ~NOTE_LEARNED;
    struct removal_note ret = {
        .kind = kind < REMOVAL_NOTE_KINDS ? (enum removal_note_kind)kind : REMOVAL_NOTE_FLOOR,
        .is_learned = (b->kind & NOTE_LEARNED) != 0,
        .hash = b->hash,
        .version = b->version,
    };

    if (kind == REMOVAL_NOTE_KEY || kind == REMOVAL_NOTE_RUN) {
        ret.touches = (uint16_t)b->index;
        ret.digest = (uint32_t)b->scale << 16 | b->index >> 16;
        return ret;
    }
    ret.is_strict = (kind == REMOVAL_NOTE_WORD || kind == REMOVAL_NOTE_OLD_WORD) &&
                    (b->scale & NOTE_STRICT) != 0;
    ret.scale = (uint8_t)(b->scale - (ret.is_strict ? NOTE_STRICT : 0));
    ret.index = b->index;
    return ret;
}

enum block_result
entry_read(struct slice *payload, struct entry *ret)
{
    struct note_bytes b;
    uint16_t flags;

    if (payload->len < sizeof flags) {
        return BLOCK_DAMAGED;
    }
    memcpy(&flags, payload->ptr, sizeof flags);
    if (flags != NOTE_FLAGS) {
        ret->is_note = false;
        /* On disk, values must be inline. */
        return record_codec_read(payload, &ret->record) == PEER_OK &&
                       (ret->record.value.ptr != NULL || ret->record.value.len == 0)
                   ? BLOCK_OK
                   : BLOCK_DAMAGED;
    }
    if (payload->len < sizeof b) {
        return BLOCK_DAMAGED;
    }
    memcpy(&b, payload->ptr, sizeof b);
    *payload = slice_from(*payload, sizeof b);
    ret->is_note = true;
    ret->hash = b.hash;
    ret->version = b.version;
    ret->removal = note_removal(&b);
    return BLOCK_OK;
}
