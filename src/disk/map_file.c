#include "disk/map_file.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/magic.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/vfs.h>
#include <unistd.h>

#define SHARED_FOLDER "/dev/shm"
#define NEW_SUFFIX    ".new"

void
map_file_init(struct map_file *m, const char *folders, int flash_fd)
{
    char folder[sizeof m->path / 2];
    struct statfs fs;
    struct stat st = { 0 };
    int len = snprintf(folder, sizeof folder, "%.*s", (int)strcspn(folders, ":"), folders);
    bool is_fit = folder[0] == '/' && (size_t)len < sizeof folder && statfs(folder, &fs) == 0 &&
                  fs.f_type == TMPFS_MAGIC;

    (void)fstat(flash_fd, &st);
    *m = (struct map_file){ .error = 0 };
    snprintf(m->path, sizeof m->path, "%s/magpie-flash-%llx-%llx", is_fit ? folder : SHARED_FOLDER,
             (unsigned long long)st.st_dev, (unsigned long long)st.st_ino);
}

struct live_map *
map_file_read(const struct map_file *m, const struct flash_layout *layout, uint64_t run)
{
    int fd = open(m->path, O_RDONLY | O_CLOEXEC | O_NOFOLLOW | O_NONBLOCK);
    struct live_map *map = NULL;
    struct stat st;

    if (fd < 0) {
        return NULL;
    }
    if (fstat(fd, &st) == 0 && S_ISREG(st.st_mode) && st.st_uid == geteuid() &&
        (st.st_mode & (S_IRWXG | S_IRWXO)) == 0 && st.st_size >= (off_t)sizeof *map &&
        (uint64_t)st.st_size <= layout->map_bytes) {
        map = malloc((size_t)st.st_size);
    }
    if (map != NULL && (read(fd, map, (size_t)st.st_size) != st.st_size || map->run != run ||
                        !flash_layout_has_map(layout, map, (size_t)st.st_size))) {
        free(map);
        map = NULL;
    }
    (void)close(fd);
    return map;
}

/* Maps a new file.  Returns 0 or an errno value. */
static int
shared_make(struct map_file *m, const char *path)
{
    struct statfs fs;
    void *memory = MAP_FAILED;
    int error, fd;

    (void)unlink(path);
    fd = open(path, O_RDWR | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    if (fd < 0) {
        return errno;
    }
    /* A map on a disk could be outdated after a power cut.  Other programs need room too. */
    error = fstatfs(fd, &fs) < 0       ? errno
            : fs.f_type != TMPFS_MAGIC ? EXDEV
            : fs.f_blocks > 0 && m->bytes / (size_t)fs.f_bsize > fs.f_bavail / 2
                ? ENOSPC
                : posix_fallocate(fd, 0, (off_t)m->bytes);
    if (error == 0) {
        memory = mmap(NULL, m->bytes, PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
        error = memory == MAP_FAILED ? errno : 0;
    }
    (void)close(fd);
    m->map = error == 0 ? memory : NULL;
    return error;
}

/* Maps the file from which last was read.  Returns false if it cannot. */
static bool
shared_resume(struct map_file *m, const struct live_map *head, const struct live_map *last)
{
    size_t bytes = (size_t)flash_align(live_map_bytes(&last->shape));
    int fd = open(m->path, O_RDWR | O_CLOEXEC | O_NOFOLLOW);

    if (fd < 0) {
        return false;
    }
    void *memory = mmap(NULL, bytes, PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
    (void)close(fd);
    if (memory == MAP_FAILED) {
        return false;
    }
    m->map = memory;
    m->bytes = bytes;
    m->error = 0;
    m->map->has_leftovers |= head->has_leftovers;
    return true;
}

static void
map_fill(struct live_map *to, const struct live_map *head, struct live_map_shape shape,
         const struct live_map *last)
{
    const size_t words = last != NULL ? last->shape.records / 64 : 0;

    memcpy(to, last != NULL ? last : head, sizeof *to);
    to->run = head->run;
    to->shape = shape;
    to->has_leftovers |= head->has_leftovers;
    for (uint32_t i = 0; last != NULL && i < shape.regions; i++) {
        to->word[i] = last->word[i];
        memcpy(live_map_bits(to, i), &last->word[shape.regions + i * words], words * 8);
    }
}

bool
map_file_create(struct map_file *m, const struct live_map *head, const struct live_map *last)
{
    struct live_map_shape shape =
        last != NULL && last->shape.records > head->shape.records ? last->shape : head->shape;
    bool is_same_run = last != NULL && last->run == head->run;
    char fresh[sizeof m->path + sizeof NEW_SUFFIX];

    if (!is_same_run) {
        map_file_remove(m);
    } else if (shape.records == last->shape.records && shared_resume(m, head, last)) {
        return true;
    }
    m->bytes = (size_t)flash_align(live_map_bytes(&shape));
    snprintf(fresh, sizeof fresh, "%s" NEW_SUFFIX, m->path);
    m->error = shared_make(m, fresh);
    if (m->error != 0 && is_same_run && shared_resume(m, head, last)) {
        (void)unlink(fresh);
        return true;
    }
    if (m->error != 0) {
        void *memory =
            mmap(NULL, m->bytes, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);

        m->map = memory != MAP_FAILED ? memory : NULL;
    }
    if (m->map != NULL) {
        map_fill(m->map, head, shape, last);
    }
    if (m->error == 0 && rename(fresh, m->path) < 0) {
        m->error = errno;
    }
    if (m->error != 0) {
        (void)unlink(fresh);
        map_file_remove(m);
    }
    return m->map != NULL;
}

void
map_file_remove(struct map_file *m)
{
    (void)unlink(m->path);
}

void
map_file_close(struct map_file *m)
{
    if (m->map != NULL) {
        (void)munmap(m->map, m->bytes);
    }
    m->map = NULL;
}
