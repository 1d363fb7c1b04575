#include "disk/block_reader.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#define WINDOW     (4u << 20)  /* bytes per read */
#define SEARCHED   (1u << 20)  /* bytes per search step */
#define PIECE      4096u       /* bytes per read after a disk error, to lose little */
#define UNREADABLE 0xff        /* fills unreadable bytes; zeros would look like the end */
#define NO_FILE    INT64_MAX   /* a time that no file has */
#define SHOWN_MAX  (64u << 20) /* most bytes of a damaged range in `payload` */

/* -- bytes ------------------------------------------------------------------------------------- */

/* A short read without an error means end of file. */
static int
file_read(struct block_reader *w, char *room, size_t bytes, uint64_t offset, size_t *ret_read)
{
    size_t n = 1;
    int error = 0;

    for (*ret_read = 0; *ret_read < bytes && n > 0 && error == 0; *ret_read += n) {
        n = 0;
        error = w->vfs->ops->read(w->file, room + *ret_read, bytes - *ret_read, offset + *ret_read,
                                  &n);
    }
    return error;
}

/* The same, but fills unreadable parts with UNREADABLE. */
static size_t
file_read_about(struct block_reader *w, char *room, size_t bytes, uint64_t offset)
{
    size_t n, piece;
    int error = file_read(w, room, bytes, offset, &n);

    if (error == 0) {
        return n;
    }
    w->error = error;
    for (size_t at = 0; at < bytes; at += piece) {
        piece = PIECE - (size_t)((offset + at) % PIECE);
        piece = piece < bytes - at ? piece : bytes - at;
        if (file_read(w, room + at, piece, offset + at, &n) != 0) {
            memset(room + at, UNREADABLE, piece);
        } else if (n < piece) {
            return at + n;
        }
    }
    return bytes;
}

/* Moves the buffer to this offset, preserving `keep` bytes. */
static bool
room_shift(struct block_reader *w, uint64_t offset, size_t keep, size_t cap)
{
    const char *from = keep > 0 ? w->room + (offset - w->room_at) : w->room;

    if (cap > w->room_cap) {
        char *room = malloc(cap);
        if (!room) {
            return false;
        }
        if (keep > 0) {
            memcpy(room, from, keep);
        }
        free(w->room);
        w->room = room;
        w->room_cap = cap;
    } else if (keep > 0) {
        memmove(w->room, from, keep);
    }
    w->room_at = offset;
    w->room_len = keep;
    return true;
}

/* Returns at least `want` bytes, or the rest of the file. ptr is NULL if out of memory. */
static struct slice
walk_see(struct block_reader *w, uint64_t offset, uint64_t want)
{
    uint64_t left = w->end - offset, have = 0, size;

    want = want < left ? want : left;
    if (offset >= w->room_at && offset - w->room_at < w->room_len) {
        have = w->room_at + w->room_len - offset;
    }
    if (have < want || !w->room) {
        size = want < w->window && !w->heads_only ? w->window : want;
        size = size < left ? size : left;
        if (!room_shift(w, offset, (size_t)have, size > 0 ? (size_t)size : 1)) {
            w->error = ENOMEM;
            return slice_of(NULL, 0);
        }
        w->room_len += file_read_about(w, w->room + have, (size_t)(size - have), offset + have);
        if (w->room_len < size) {
            w->end = offset + w->room_len; /* the file is shorter than listed */
        }
        have = w->room_len;
    }
    return slice_of(w->room + (offset - w->room_at), (size_t)have);
}

/* -- blocks ------------------------------------------------------------------------------------ */

struct search {
    uint64_t next; /* offset of a block, or the end */
    uint64_t used; /* offset after the last nonzero byte */
};

/* Searches `in`, which starts at this file offset, for a block header. */
static bool
search_bytes(const struct block_reader *w, struct slice in, uint64_t offset, struct search *s)
{
    struct block block;
    uint64_t word;
    size_t i;

    for (i = 0; in.len - i >= sizeof word; i += sizeof word) {
        memcpy(&word, in.ptr + i, sizeof word);
        if (word == 0) {
            continue;
        }
        if (block_read_head(slice_from(in, i), &w->head, offset + i, &block) == BLOCK_OK) {
            s->next = offset + i;
            return true;
        }
        s->used = offset + i + sizeof word;
    }
    for (; i < in.len; i++) {
        s->used = in.ptr[i] != 0 ? offset + i + 1 : s->used;
    }
    return false;
}
_Static_assert(BLOCK_ALIGN == sizeof(uint64_t), "a word is where a block may begin");

/* Finds the next block after a damaged range. */
static struct search
walk_search(struct block_reader *w, uint64_t offset)
{
    struct search s = { .used = offset };
    struct slice in;

    for (uint64_t at = offset; at < w->end; at += in.len - (BLOCK_HEAD - BLOCK_ALIGN)) {
        in = walk_see(w, at, SEARCHED);
        in.len = in.len < SEARCHED ? in.len : SEARCHED;
        if (in.len == 0 || search_bytes(w, in, at, &s) || at + in.len >= w->end) {
            break;
        }
    }
    s.next = s.next != 0 ? s.next : w->end;
    return s;
}

/* Skips trailing zeros or damage. */
static enum block_reader_found
walk_skip(struct block_reader *w)
{
    struct search s = walk_search(w, w->offset);
    uint64_t shown;

    w->block = (struct block){ .len = 0 };
    w->next = s.next;
    if (s.next == w->end && s.used == w->offset && w->error == 0) {
        return BLOCK_READER_END;
    }
    w->bytes = (s.next == w->end && w->error == 0 ? s.used : s.next) - w->offset;
    if (!w->heads_only && w->bytes > BLOCK_HEAD) {
        shown = w->bytes < SHOWN_MAX ? w->bytes : SHOWN_MAX;
        w->payload = walk_see(w, w->offset, shown);
        w->payload = w->payload.len < shown ? slice_of(NULL, 0)
                                            : slice_of(w->payload.ptr + BLOCK_HEAD,
                                                       (size_t)shown - BLOCK_HEAD);
    }
    return BLOCK_READER_DAMAGE;
}

/* Reads the block after a valid header. */
static enum block_reader_found
walk_take(struct block_reader *w)
{
    uint64_t bytes = BLOCK_HEAD + (uint64_t)w->block.len, left = w->end - w->offset;
    bool whole = bytes <= left;
    struct slice in;

    w->next = whole && block_span(w->block.len) < left ? w->offset + block_span(w->block.len)
                                                       : w->end;
    w->bytes = w->next - w->offset;
    if (w->heads_only) {
        return whole ? BLOCK_READER_BLOCK : BLOCK_READER_DAMAGE;
    }
    in = walk_see(w, w->offset, bytes);
    if (in.len < BLOCK_HEAD) {
        return BLOCK_READER_DAMAGE;
    }
    in = slice_from(in, BLOCK_HEAD);
    w->payload = slice_of(in.ptr, in.len < w->block.len ? in.len : w->block.len);
    if (in.len < w->block.len) {
        return BLOCK_READER_DAMAGE;
    }
    bool is_intact = block_check(w->payload) == w->block.payload_check;
    if (!is_intact && !block_repair(&w->block, w->room + (w->payload.ptr - w->room))) {
        return BLOCK_READER_DAMAGE;
    }
    if (w->block.kind == BLOCK_COMPRESSED) {
        in = block_compress_decode(&w->compress, w->payload);
        if (in.len == 0) {
            return BLOCK_READER_DAMAGE;
        }
        w->payload = in;
    }
    w->is_mended = !is_intact;
    return BLOCK_READER_BLOCK;
}

/* Tries to repair one wrong byte in the header. */
static enum block_reader_found
walk_guess_block(struct block_reader *w, struct slice in)
{
    if (block_mend_head(in, &w->head, w->offset, &w->block) && walk_take(w) == BLOCK_READER_BLOCK) {
        w->is_mended = true;
        return BLOCK_READER_BLOCK;
    }
    w->payload = slice_of(NULL, 0);
    return walk_skip(w);
}

enum block_reader_found
block_reader_next(struct block_reader *w)
{
    enum block_reader_found found = BLOCK_READER_END;
    struct slice in;

    w->offset = w->next;
    w->payload = slice_of(NULL, 0);
    w->is_mended = false;
    if (w->offset < w->end) {
        in = walk_see(w, w->offset, BLOCK_HEAD);
        found = block_read_head(in, &w->head, w->offset, &w->block) == BLOCK_OK
                    ? walk_take(w)
                    : walk_guess_block(w, in);
    }
    return found;
}

/* -- files ------------------------------------------------------------------------------------- */

err_t
block_reader_open_at(struct block_reader *w, struct vfs *v, const char *name,
                     const struct file_head *head, uint64_t from, uint64_t to, struct err_detail *d)
{
    int error;

    assert(from % BLOCK_ALIGN == 0);
    *w = (struct block_reader){
        .vfs = v, .head = *head, .next = from, .end = to, .window = to - from
    };
    error = v->ops->open(v, name, VFS_READ, &w->file);
    if (error != 0) {
        w->file = NULL;
        return err_set(d, error == ENOENT ? ERR_UNKNOWN : ERR_IO, "%s cannot be opened: %s", name,
                       strerror(error));
    }
    return ERR_OK;
}

/*
 * With a damaged file header, the blocks show if the node wrote them as a member or standalone. A
 * zeroed header never reached the disk; its blocks may stem from a removed file and are ignored.
 */
static void
walk_guess(struct block_reader *w, const struct file_head *expected, struct slice in)
{
    static const char zeros[FILE_HEAD];

    w->head = *expected;
    if (in.len >= sizeof zeros && memcmp(in.ptr, zeros, sizeof zeros) == 0) {
        w->head.created = NO_FILE;
        return;
    }
    if (walk_search(w, FILE_HEAD).next == w->end) {
        w->head.node = 0;
        if (walk_search(w, FILE_HEAD).next == w->end) {
            w->head.node = expected->node;
        }
    }
}

err_t
block_reader_check_format(uint32_t format, const char *name, struct err_detail *d)
{
    if (format > FILE_FORMAT) {
        return err_set(d, ERR_FORMAT, "%s is of format %u, which a later version wrote; this one "
                       "reads formats up to %u", name, (unsigned)format, FILE_FORMAT);
    }
    if (format > FILE_FORMAT_PLAIN && !block_compress_is_available()) {
        return err_set(d, ERR_DENIED, "%s is compressed, and this program was built without "
                       "libzstd; use a build that has it", name);
    }
    return ERR_OK;
}

/* Checks the file header. */
static err_t
walk_judge(struct block_reader *w, const char *name, const struct file_head *expected,
           bool *ret_damaged, struct err_detail *d)
{
    struct slice in = walk_see(w, 0, FILE_HEAD);
    enum block_result result = file_read_head(in, &w->head);
    err_t e = block_reader_check_format(file_format(in), name, d);

    if (e) {
        return e;
    }
    /* A header with another number may be left over from a removed file. */
    *ret_damaged = result != BLOCK_OK || w->head.kind != expected->kind ||
                   w->head.number != expected->number;
    if (*ret_damaged) {
        walk_guess(w, expected, in);
    }
    return ERR_OK;
}

err_t
block_reader_open(struct block_reader *w, struct vfs *v, const char *name,
                  const struct file_head *expected, uint64_t bytes, bool *ret_damaged,
                  struct err_detail *d)
{
    err_t e = block_reader_open_at(w, v, name, expected, 0, bytes, d);

    w->window = WINDOW;
    e = e ? e : walk_judge(w, name, expected, ret_damaged, d);
    if (e) {
        block_reader_close(w);
        return e;
    }
    w->next = FILE_HEAD < w->end ? FILE_HEAD : w->end;
    return ERR_OK;
}

void
block_reader_close(struct block_reader *w)
{
    if (w->file) {
        w->vfs->ops->close(w->file);
    }
    free(w->room);
    block_compress_fini(&w->compress);
    *w = (struct block_reader){ 0 };
}
