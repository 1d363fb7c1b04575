#include "disk/file_list.h"
#include "base/array.h"
#include "disk/block_reader.h"
#include "disk/datadir.h"

#include <stdlib.h>
#include <string.h>

struct listing {
    struct file_list files;
    size_t           cap;
    bool             is_short; /* of memory */
};

static void
listing_add(void *arg, const char *name, uint64_t bytes)
{
    struct listing *l = arg;
    struct file_list_file file = { .head = { .kind = FILE_LOG }, .bytes = bytes };

    file.head.number = datadir_number(FILE_LOG, name);
    if (file.head.number == 0) {
        file.head.kind = FILE_SNAPSHOT;
        file.head.number = datadir_number(FILE_SNAPSHOT, name);
    }
    if (file.head.number == 0 || l->is_short) {
        return;
    }
    if (!array_reserve(&l->files.list, &l->cap, l->files.count, sizeof file)) {
        l->is_short = true;
        return;
    }
    l->files.list[l->files.count++] = file;
    l->files.segments += file.head.kind == FILE_LOG;
}

static int
file_compare(const void *a, const void *b)
{
    const struct file_list_file *x = a, *y = b;

    if (x->head.kind != y->head.kind) {
        return x->head.kind < y->head.kind ? -1 : 1;
    }
    return (x->head.number > y->head.number) - (x->head.number < y->head.number);
}
_Static_assert(FILE_LOG < FILE_SNAPSHOT, "segments come first");

err_t
file_list_read(struct vfs *v, struct file_list *ret, struct err_detail *d)
{
    struct listing l = { .cap = 0 };
    int error = v->ops->list(v, listing_add, &l);

    if (error != 0 || l.is_short) {
        file_list_free(&l.files);
        return error != 0 ? err_set(d, ERR_IO, "the data directory cannot be listed: %s",
                                    strerror(error))
                          : err_set(d, ERR_NOMEM, "out of memory for file names");
    }
    if (l.files.count > 0) {
        qsort(l.files.list, l.files.count, sizeof *l.files.list, file_compare);
    }
    *ret = l.files;
    return ERR_OK;
}

void
file_list_free(struct file_list *f)
{
    free(f->list);
    *f = (struct file_list){ 0 };
}

uint64_t
file_list_base(const struct file_list *files)
{
    uint64_t first = 1;

    for (size_t i = files->segments; i < files->count; i++) {
        first = files->list[i].bytes >= FILE_HEAD ? files->list[i].head.number : first;
    }
    return first;
}

uint64_t
file_list_stamp(const struct file_list *files, struct vfs *v, uint64_t first, uint64_t end)
{
    char name[DATADIR_NAME_MAX];
    uint64_t sum = 0;

    for (size_t i = 0; i < files->count; i++) {
        const struct file_head *h = &files->list[i].head;

        if (h->kind == FILE_LOG ? h->number >= first && h->number < end : h->number == first) {
            datadir_name(h->kind, h->number, false, name);
            sum += vfs_stamp(v, name);
        }
    }
    return sum;
}

uint64_t
file_list_missing(const struct file_list *files, uint64_t last)
{
    uint64_t first = file_list_base(files), present = 0;

    for (size_t i = 0; i < files->segments; i++) {
        const struct file_list_file *f = &files->list[i];

        present += f->head.number >= first && f->head.number <= last && f->bytes >= FILE_HEAD;
    }
    return last >= first ? last - first + 1 - present : 0;
}

uint64_t
file_list_find_node(const struct file_list *files, struct vfs *v)
{
    uint64_t node = 0;

    for (size_t n = 0; n < files->count; n++) {
        const struct file_list_file *f = &files->list[n];
        char name[DATADIR_NAME_MAX];
        bool is_damaged;
        struct block_reader w;

        datadir_name(f->head.kind, f->head.number, false, name);
        if (block_reader_open(&w, v, name, &f->head, f->bytes, &is_damaged, NULL)) {
            continue;
        }
        node = w.head.node;
        block_reader_close(&w);
        if (!is_damaged) {
            break;
        }
    }
    return node;
}
