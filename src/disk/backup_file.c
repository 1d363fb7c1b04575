#include "disk/backup_file.h"
#include "base/hash.h"

#include <assert.h>
#include <errno.h>
#include <string.h>

/* As in PNG, the bytes around the name reveal a transfer as text. */
#define MAGIC      "\x89MPB\r\n\x1a\n"
#define MAGIC_NAME "MPB"

#define MARK_KEY_BINARY 1u
#define EXPIRES_MAX     (INT64_C(1) << 40)

enum kind { KIND_INFO = 1, KIND_ITEMS = 2, KIND_COMPRESSED = 3, KIND_END = 4, KIND_PARTIAL = 5 };

/* Later formats must keep this, or they read as damaged. */
struct file_head {
    char magic[8];
    uint32_t format, check;
};

struct block_head {
    uint32_t kind, len;
    uint64_t check;
};

struct __attribute__((packed)) item_head {
    uint8_t key_len, marks;
    uint32_t flags, size;
    int64_t expires;
};

struct totals {
    uint64_t items, value_bytes;
};

static uint32_t
file_check(const struct file_head *h)
{
    return (uint32_t)hash_bytes(h, offsetof(struct file_head, check));
}

static uint64_t
block_check(uint64_t before, const struct block_head *h, const void *payload)
{
    uint64_t seed = XXH3_64bits_withSeed(h, offsetof(struct block_head, check), before);

    return XXH3_64bits_withSeed(payload, h->len, seed);
}

static err_t
file_begin(struct backup_file *f, FILE *stream, const char *name, struct err_detail *d)
{
    *f = (struct backup_file){ .stream = stream, .name = name, .rest = SLICE("") };
    return buf_reserve(&f->payload, BACKUP_FILE_BLOCK)
               ? ERR_OK
               : err_set(d, ERR_NOMEM, "out of memory for a block of the backup");
}

void
backup_file_fini(struct backup_file *f)
{
    buf_free(&f->payload);
    block_compress_fini(&f->z);
}

/* -- writing ----------------------------------------------------------------------------------- */

static err_t
write_error(const struct backup_file *f, struct err_detail *d)
{
    return err_set(d, ERR_IO, "cannot write %.150s: %s", f->name, strerror(errno));
}

static err_t
bytes_write(struct backup_file *f, const void *bytes, size_t n, struct err_detail *d)
{
    f->offset += n;
    return fwrite(bytes, 1, n, f->stream) == n ? ERR_OK : write_error(f, d);
}

static void
payload_add(struct backup_file *f, const void *bytes, size_t n)
{
    assert(n <= BACKUP_FILE_BLOCK - f->payload.len);
    memcpy(f->payload.ptr + f->payload.len, bytes, n);
    f->payload.len += n;
}

/* Writes f->payload as a block, unless it is empty. */
static err_t
block_write(struct backup_file *f, enum kind kind, struct err_detail *d)
{
    const struct iovec plain = { f->payload.ptr, f->payload.len };
    struct slice packed =
        kind == KIND_ITEMS ? block_compress_encode(&f->z, &plain, 1, false) : SLICE("");
    struct slice payload = packed.len > 0 ? packed : slice_of(plain.iov_base, plain.iov_len);
    struct block_head h = { packed.len > 0 ? KIND_COMPRESSED : kind, (uint32_t)payload.len, 0 };

    if (payload.len == 0) {
        return ERR_OK;
    }
    f->payload.len = 0;
    f->check = h.check = block_check(f->check, &h, payload.ptr);
    err_t e = bytes_write(f, &h, sizeof h, d);

    return e ? e : bytes_write(f, payload.ptr, payload.len, d);
}

err_t
backup_file_create(struct backup_file *f, FILE *stream, const char *name,
                   const struct backup_file_info *info, struct err_detail *d)
{
    struct file_head h = { .format = BACKUP_FILE_FORMAT };
    err_t e = file_begin(f, stream, name, d);

    if (e) {
        return e;
    }
    assert(info->prefix_len <= KEY_MAX);
    memcpy(h.magic, MAGIC, sizeof h.magic);
    f->check = h.check = file_check(&h);
    payload_add(f, &info->created, sizeof info->created);
    payload_add(f, info->prefix, info->prefix_len);
    e = bytes_write(f, &h, sizeof h, d);
    return e ? e : block_write(f, KIND_INFO, d);
}

err_t
backup_file_write_item(struct backup_file *f, const struct backup_file_item *item,
                       struct err_detail *d)
{
    const struct item_head h = { (uint8_t)item->key.len, item->key_binary ? MARK_KEY_BINARY : 0,
                                 item->flags, item->size, item->expires };
    bool fits = sizeof h + item->key.len + item->size <= BACKUP_FILE_BLOCK - f->payload.len;
    err_t e = fits ? ERR_OK : block_write(f, KIND_ITEMS, d);

    assert(f->value_left == 0 && item->key.len - 1 < KEY_MAX && item->size <= VALUE_MAX);
    if (e) {
        return e;
    }
    payload_add(f, &h, sizeof h);
    payload_add(f, item->key.ptr, item->key.len);
    f->items++;
    f->value_bytes += item->size;
    f->value_left = item->size;
    return ERR_OK;
}

err_t
backup_file_write_value(struct backup_file *f, struct slice part, struct err_detail *d)
{
    err_t e = ERR_OK;

    assert(part.len <= f->value_left);
    f->value_left -= (uint32_t)part.len;
    while (!e && part.len > 0) {
        size_t room = BACKUP_FILE_BLOCK - f->payload.len, n = part.len < room ? part.len : room;

        payload_add(f, part.ptr, n);
        part = slice_from(part, n);
        e = n == room ? block_write(f, KIND_ITEMS, d) : ERR_OK;
    }
    return e;
}

err_t
backup_file_finish(struct backup_file *f, bool is_partial, struct err_detail *d)
{
    const struct totals t = { f->items, f->value_bytes };
    err_t e = block_write(f, KIND_ITEMS, d);

    assert(f->value_left == 0);
    payload_add(f, &t, sizeof t);
    e = e ? e : block_write(f, is_partial ? KIND_PARTIAL : KIND_END, d);
    return e || fflush(f->stream) == 0 ? e : write_error(f, d);
}

/* -- reading ----------------------------------------------------------------------------------- */

static err_t
damage_report(struct backup_file *f, const char *what, struct err_detail *d)
{
    f->is_refused = true;
    return err_set(d, ERR_CORRUPT, "%.120s is damaged at byte %llu: %s", f->name,
                   (unsigned long long)f->block_at, what);
}

static err_t
read_error(const struct backup_file *f, struct err_detail *d)
{
    return err_set(d, ERR_IO, "cannot read %.150s: %s", f->name, strerror(errno));
}

/* Describes a read that returned too little. */
static err_t
short_read_report(struct backup_file *f, struct err_detail *d)
{
    if (ferror(f->stream)) {
        return read_error(f, d);
    }
    f->is_refused = true;
    return err_set(d, ERR_CORRUPT, "%.120s is truncated: it ends after %llu bytes", f->name,
                   (unsigned long long)f->offset);
}

static bool
bytes_read(struct backup_file *f, void *ret, size_t n)
{
    size_t got = fread(ret, 1, n, f->stream);

    f->offset += got;
    return got == n;
}

static err_t
rest_decompress(struct backup_file *f, struct err_detail *d)
{
    uint32_t len = 0;

    if (!block_compress_is_available()) {
        f->is_refused = true;
        return err_set(d, ERR_FORMAT, "%.120s is compressed, and this build lacks libzstd",
                       f->name);
    }
    memcpy(&len, f->rest.ptr, f->rest.len < sizeof len ? 0 : sizeof len);
    f->rest = len <= BACKUP_FILE_BLOCK ? block_compress_decode(&f->z, f->rest) : SLICE("");
    return f->rest.len > 0 ? ERR_OK : damage_report(f, "a block cannot be decompressed", d);
}

/* Reads the next block into f->rest. A compressed one is returned as KIND_ITEMS. */
static err_t
block_read(struct backup_file *f, uint32_t *ret_kind, struct err_detail *d)
{
    struct block_head h;

    f->block_at = f->offset;
    if (!bytes_read(f, &h, sizeof h)) {
        return short_read_report(f, d);
    }
    if (h.len == 0 || h.len > BACKUP_FILE_BLOCK) {
        return damage_report(f, "a block has an impossible length", d);
    }
    if (!bytes_read(f, f->payload.ptr, h.len)) {
        return short_read_report(f, d);
    }
    if (h.check != block_check(f->check, &h, f->payload.ptr)) {
        return damage_report(f, "a block has a wrong checksum", d);
    }
    f->check = h.check;
    f->rest = slice_of(f->payload.ptr, h.len);
    *ret_kind = h.kind == KIND_COMPRESSED ? KIND_ITEMS : h.kind;
    return h.kind == KIND_COMPRESSED ? rest_decompress(f, d) : ERR_OK;
}

/* start: the first bytes of a file without the magic. */
static err_t
stranger_report(struct backup_file *f, struct slice start, struct err_detail *d)
{
    const char *hint = start.len == 0 ? "it is empty" : "it has another format";

    for (size_t at = 0; at + strlen(MAGIC_NAME) <= start.len; at++) {
        if (memcmp(start.ptr + at, MAGIC_NAME, strlen(MAGIC_NAME)) == 0) {
            hint = "its start is damaged; was it copied as text?";
        }
    }
    f->is_refused = true;
    return err_set(d, ERR_CORRUPT, "%.120s is not a backup: %s", f->name, hint);
}

static err_t
head_read(struct backup_file *f, struct err_detail *d)
{
    struct file_head h;
    bool is_whole = bytes_read(f, &h, sizeof h);
    size_t got = (size_t)f->offset;

    if (!ferror(f->stream) &&
        (got == 0 || memcmp(&h, MAGIC, got < sizeof h.magic ? got : sizeof h.magic) != 0)) {
        return stranger_report(f, slice_of(&h, got), d);
    }
    if (!is_whole) {
        return short_read_report(f, d);
    }
    if (h.check != file_check(&h)) {
        return damage_report(f, "the header has a wrong checksum", d);
    }
    if (h.format != BACKUP_FILE_FORMAT) {
        f->is_refused = true;
        return err_set(d, ERR_FORMAT, "%.120s has backup format %u; use a newer magpiectl", f->name,
                       h.format);
    }
    f->check = h.check;
    return ERR_OK;
}

err_t
backup_file_open(struct backup_file *f, FILE *stream, const char *name,
                 struct backup_file_info *ret, struct err_detail *d)
{
    uint32_t kind = 0;
    err_t e = file_begin(f, stream, name, d);

    e = e ? e : head_read(f, d);
    e = e ? e : block_read(f, &kind, d);
    if (e) {
        return e;
    }
    if (kind != KIND_INFO || f->rest.len < sizeof ret->created ||
        f->rest.len > sizeof ret->created + KEY_MAX) {
        return damage_report(f, "the first block does not describe the backup", d);
    }
    memcpy(&ret->created, f->rest.ptr, sizeof ret->created);
    ret->prefix_len = (uint8_t)(f->rest.len - sizeof ret->created);
    memcpy(ret->prefix, f->rest.ptr + sizeof ret->created, ret->prefix_len);
    f->rest.len = 0;
    return ERR_OK;
}

err_t
backup_file_read_value(struct backup_file *f, struct slice *ret, struct err_detail *d)
{
    uint32_t kind = KIND_ITEMS;
    err_t e = f->value_left > 0 && f->rest.len == 0 ? block_read(f, &kind, d) : ERR_OK;

    if (e || kind != KIND_ITEMS) {
        return e ? e : damage_report(f, "a value is incomplete", d);
    }
    *ret = slice_of(f->rest.ptr, f->rest.len < f->value_left ? f->rest.len : f->value_left);
    f->rest = slice_from(f->rest, ret->len);
    f->value_left -= (uint32_t)ret->len;
    return ERR_OK;
}

/* f->rest is the payload of the block KIND_END or KIND_PARTIAL. */
static err_t
end_check(struct backup_file *f, struct err_detail *d)
{
    const struct totals t = { f->items, f->value_bytes };

    if (!slice_eq(f->rest, slice_of(&t, sizeof t))) {
        return damage_report(f, "the totals do not match the items", d);
    }
    f->block_at = f->offset;
    if (fgetc(f->stream) != EOF) {
        return damage_report(f, "data follows the end of the backup", d);
    }
    return ferror(f->stream) ? read_error(f, d) : ERR_OK;
}

static err_t
item_take(struct backup_file *f, struct backup_file_item *ret, struct err_detail *d)
{
    struct item_head h = { 0 };

    memcpy(&h, f->rest.ptr, f->rest.len < sizeof h ? 0 : sizeof h);
    if (h.key_len == 0 || h.key_len > KEY_MAX || f->rest.len < sizeof h + h.key_len ||
        h.marks > MARK_KEY_BINARY || h.size > VALUE_MAX || h.expires < 0 ||
        h.expires > EXPIRES_MAX) {
        return damage_report(f, "an item is malformed", d);
    }
    *ret = (struct backup_file_item){ slice_of(f->rest.ptr + sizeof h, h.key_len), h.marks != 0,
                                      h.flags, h.size, h.expires };
    f->rest = slice_from(f->rest, sizeof h + h.key_len);
    f->items++;
    f->value_bytes += h.size;
    f->value_left = h.size;
    return ERR_OK;
}

err_t
backup_file_read_item(struct backup_file *f, struct backup_file_item *ret, bool *ret_some,
                      struct err_detail *d)
{
    uint32_t kind = KIND_ITEMS;
    struct slice skipped;
    err_t e = ERR_OK;

    *ret_some = false;
    while (!e && f->value_left > 0) {
        e = backup_file_read_value(f, &skipped, d);
    }
    e = e || f->rest.len > 0 ? e : block_read(f, &kind, d);
    if (e || kind == KIND_END || kind == KIND_PARTIAL) {
        f->is_partial = kind == KIND_PARTIAL;
        return e ? e : end_check(f, d);
    }
    e = kind == KIND_ITEMS ? item_take(f, ret, d) : damage_report(f, "a block is misplaced", d);
    *ret_some = !e;
    return e;
}

bool
backup_file_is_drained(const struct backup_file *f)
{
    return f->rest.len <= f->value_left;
}
