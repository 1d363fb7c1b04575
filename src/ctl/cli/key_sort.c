#include "ctl/cli/key_sort.h"

#include <errno.h>
#include <pthread.h>
#include <stdlib.h>
#include <unistd.h>

#define RUN_BYTES  (2u << 20) /* of the keys and the pointers to them */
#define READ_BYTES 2048u
#define HEAD_BYTES offsetof(struct keylist_key, text)

/* An entry is the start of a struct keylist_key, up to the end of its text; it is not aligned. */
typedef const char *entry_t;

struct key_sort {
    pthread_mutex_t lock; /* a leaf; for all members during key_sort_add() */
    FILE *file;
    struct buf ends; /* off_t: of each run in the file */
    size_t used;     /* bytes of entries, at the front of the room */
    size_t count;    /* of pointers to them, at its back */
    entry_t *room;   /* RUN_BYTES */
};

/* Reads one run. */
struct cursor {
    off_t next, end; /* what is not in the buffer yet */
    size_t at, len;
    char buffer[READ_BYTES];
};

static struct keylist_key *
entry_head(entry_t entry, struct keylist_key *ret)
{
    return memcpy(ret, entry, HEAD_BYTES);
}

static size_t
entry_bytes(entry_t entry)
{
    struct keylist_key head;

    return HEAD_BYTES + entry_head(entry, &head)->len;
}

/* Returns 0 for the same key. With by_form, KEYLIST_UNKNOWN then comes before KEYLIST_PLAIN. */
static int
entry_compare(entry_t a, entry_t b, bool by_form)
{
    struct keylist_key x, y;
    int order =
        (entry_head(a, &x)->form == KEYLIST_BASE64) - (entry_head(b, &y)->form == KEYLIST_BASE64);

    if (order == 0) {
        order = memcmp(a + HEAD_BYTES, b + HEAD_BYTES, x.len < y.len ? x.len : y.len);
    }
    if (order == 0) {
        order = x.len - y.len;
    }
    return order == 0 && by_form ? y.form - x.form : order;
}

static int
pointer_compare(const void *a, const void *b)
{
    return entry_compare(*(const entry_t *)a, *(const entry_t *)b, true);
}

err_t
key_sort_new(const char *spare, struct key_sort **ret, struct err_detail *d)
{
    struct key_sort *s = malloc(sizeof *s);

    *ret = NULL;
    if (!s) {
        return err_set(d, ERR_NOMEM, "out of memory for sorting the keys");
    }
    *s = (struct key_sort){ .lock = PTHREAD_MUTEX_INITIALIZER, .room = malloc(RUN_BYTES) };
    err_t e = s->room ? keylist_temporary_file(spare, &s->file, d)
                      : err_set(d, ERR_NOMEM, "out of memory for sorting the keys");

    if (e) {
        key_sort_free(s);
        return e;
    }
    *ret = s;
    return ERR_OK;
}

void
key_sort_free(struct key_sort *s)
{
    if (!s) {
        return;
    }
    if (s->file) {
        fclose(s->file);
    }
    pthread_mutex_destroy(&s->lock);
    buf_free(&s->ends);
    free((void *)s->room);
    free(s);
}

/* -- runs -------------------------------------------------------------------------------------- */

static entry_t *
pointers_of(const struct key_sort *s)
{
    return s->room + RUN_BYTES / sizeof(entry_t) - s->count;
}

static err_t
run_write(struct key_sort *s, struct err_detail *d)
{
    entry_t *entry = pointers_of(s);
    size_t count = s->count;

    qsort((void *)entry, count, sizeof *entry, pointer_compare);
    s->used = s->count = 0;
    for (size_t i = 0; i < count; i++) {
        if (fwrite(entry[i], entry_bytes(entry[i]), 1, s->file) != 1) {
            return keylist_file_error(d);
        }
    }
    off_t end = fflush(s->file) == 0 ? ftello(s->file) : -1;

    if (end < 0) {
        return keylist_file_error(d);
    }
    return buf_add(&s->ends, &end, sizeof end)
               ? ERR_OK
               : err_set(d, ERR_NOMEM, "out of memory for sorting the keys");
}

err_t
key_sort_add(struct key_sort *s, const struct keylist_key *key, struct err_detail *d)
{
    size_t bytes = HEAD_BYTES + key->len;

    pthread_mutex_lock(&s->lock);
    bool fits = s->used + bytes + (s->count + 1) * sizeof(entry_t) <= RUN_BYTES;
    err_t e = fits ? ERR_OK : run_write(s, d);

    s->count++;
    *pointers_of(s) = memcpy((char *)s->room + s->used, key, bytes);
    s->used += bytes;
    pthread_mutex_unlock(&s->lock);
    return e;
}

/* -- the merge --------------------------------------------------------------------------------- */

/* Makes sure that the buffer has the whole next entry, unless the run has ended. */
static err_t
cursor_load(struct cursor *c, int fd, struct err_detail *d)
{
    size_t left = c->len - c->at, want = READ_BYTES - left;

    if (left >= sizeof(struct keylist_key) || c->next == c->end) {
        return ERR_OK;
    }
    want = (off_t)want < c->end - c->next ? want : (size_t)(c->end - c->next);
    memmove(c->buffer, c->buffer + c->at, left);
    errno = EIO; /* for a short read */
    if (pread(fd, c->buffer + left, want, c->next) != (ssize_t)want) {
        return keylist_file_error(d);
    }
    c->next += (off_t)want;
    c->at = 0;
    c->len = left + want;
    return ERR_OK;
}

/* A cursor at the end of its run comes last. */
static bool
cursor_is_before(const struct cursor *a, const struct cursor *b)
{
    return a->at < a->len &&
           (b->at == b->len || entry_compare(a->buffer + a->at, b->buffer + b->at, true) < 0);
}

static void
heap_sift(struct cursor **heap, size_t count, size_t at)
{
    struct cursor *moved = heap[at];

    for (size_t child; (child = 2 * at + 1) < count; at = child) {
        child += child + 1 < count && cursor_is_before(heap[child + 1], heap[child]);
        if (!cursor_is_before(heap[child], moved)) {
            break;
        }
        heap[at] = heap[child];
    }
    heap[at] = moved;
}

static err_t
heap_merge(struct cursor **heap, size_t count, int fd, struct keylist *to, struct err_detail *d)
{
    struct keylist_key last = { .len = 0 };
    err_t e = ERR_OK;

    for (size_t i = count / 2; i-- > 0;) {
        heap_sift(heap, count, i);
    }
    while (!e && heap[0]->at < heap[0]->len) {
        entry_t entry = heap[0]->buffer + heap[0]->at;

        if (entry_compare(entry, (entry_t)&last, false) != 0) {
            memcpy(&last, entry, entry_bytes(entry));
            e = keylist_add(to, &last, d);
        }
        heap[0]->at += entry_bytes(entry);
        e = e ? e : cursor_load(heap[0], fd, d);
        heap_sift(heap, count, 0);
    }
    return e;
}

err_t
key_sort_finish(struct key_sort *s, struct keylist *to, struct err_detail *d)
{
    err_t e = run_write(s, d);

    if (e) {
        return e;
    }
    free((void *)s->room);
    s->room = NULL;
    size_t count = s->ends.len / sizeof(off_t);
    struct cursor *cursor = calloc(count, sizeof *cursor);
    struct cursor **heap = (struct cursor **)calloc(count, sizeof(struct cursor *));

    if (!cursor || !heap) {
        e = err_set(d, ERR_NOMEM, "out of memory for sorting the keys");
        goto out;
    }
    for (size_t i = 0; !e && i < count; i++) {
        heap[i] = &cursor[i];
        cursor[i].next = i > 0 ? cursor[i - 1].end : 0;
        memcpy(&cursor[i].end, s->ends.ptr + i * sizeof(off_t), sizeof(off_t));
        e = cursor_load(heap[i], fileno(s->file), d);
    }
    e = e ? e : heap_merge(heap, count, fileno(s->file), to, d);
    e = e ? e : keylist_go(to, 0, d);
out:
    free(cursor);
    free((void *)heap);
    return e;
}
