#include "disk/truncation.h"
#include "disk/datadir.h"

/* Reads the header of the segment after list[i]. Returns false if it is missing or unreadable. */
static bool
next_read(struct vfs *v, const struct file_list *files, size_t i, struct file_head *ret)
{
    char bytes[FILE_HEAD], name[DATADIR_NAME_MAX];
    struct vfs_file *file = NULL;
    size_t n = 0;
    int error;

    if (i + 1 >= files->segments ||
        files->list[i + 1].head.number != files->list[i].head.number + 1) {
        return false;
    }
    datadir_name(FILE_LOG, files->list[i + 1].head.number, false, name);
    error = v->ops->open(v, name, VFS_READ, &file);
    error = error != 0 ? error : v->ops->read(file, bytes, sizeof bytes, 0, &n);
    v->ops->close(file);
    return error == 0 && file_read_head(slice_of(bytes, n), ret) == BLOCK_OK &&
           ret->kind == FILE_LOG && ret->number == files->list[i + 1].head.number;
}

/* True if any of this segment was synced, which implies that all earlier ones were. */
static bool
next_was_synced(struct vfs *v, const struct file_list_file *next, const struct file_head *head)
{
    char name[DATADIR_NAME_MAX];
    uint64_t synced = 0;
    bool is_damaged;
    struct block_reader w;

    datadir_name(FILE_LOG, head->number, false, name);
    if (block_reader_open(&w, v, name, head, next->bytes, &is_damaged, NULL)) {
        return false;
    }
    while (synced == 0 && block_reader_next(&w) != BLOCK_READER_END) {
        synced = w.block.synced;
    }
    block_reader_close(&w);
    return synced > 0;
}

bool
truncation_look(struct damage_list *l, uint64_t end, struct vfs *v, const struct file_list *files,
                size_t i)
{
    struct file_head next;
    bool is_open = false; /* the result depends on whether it was synced */

    if (!next_read(v, files, i, &next)) {
        return true;
    }
    if (end < next.last_end &&
        !damage_add(l, (struct damage){ .offset = end, .bytes = next.last_end - end })) {
        return false;
    }
    l->synced = next.last_synced > l->synced ? next.last_synced : l->synced;
    for (size_t n = 0; n < l->count; n++) {
        is_open = is_open || (l->list[n].offset >= l->synced && l->list[n].offset < next.last_end);
    }
    if (is_open && next_was_synced(v, &files->list[i + 1], &next)) {
        l->synced = next.last_end;
    }
    return true;
}
