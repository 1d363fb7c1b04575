#define _GNU_SOURCE /* O_DIRECT, F_OFD_SETLK, fallocate() */
#include "disk/flash_file.h"
#include "base/hash.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <sys/file.h>
#include <sys/mman.h>
#include <sys/random.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <sys/vfs.h>
#include <unistd.h>

#define SECTOR     512u
#define DISK_SHARE 10u /* of its free space stays free if a file does not fit */
#define GROW_SHARE 4u  /* of its size: a file that still does not fit is emptied for no less */
#define ZFS_MAGIC  0x2fc12fc1

struct flash_region_site {
    uint32_t file, index;
};

/* -- bytes ------------------------------------------------------------------------------------- */

static int
bytes_read(int fd, char *room, size_t bytes, uint64_t offset)
{
    for (size_t done = 0; done < bytes;) {
        ssize_t n = pread(fd, room + done, bytes - done, (off_t)(offset + done));

        if (n == 0 || (n < 0 && errno != EINTR)) {
            return n == 0 ? EIO : errno;
        }
        done += n > 0 ? (size_t)n : 0;
    }
    return 0;
}

static int
bytes_write(int fd, const char *bytes, size_t len, uint64_t offset)
{
    for (size_t done = 0; done < len;) {
        ssize_t n = pwrite(fd, bytes + done, len - done, (off_t)(offset + done));

        if (n == 0 || (n < 0 && errno != EINTR)) {
            return n == 0 ? ENOSPC : errno;
        }
        done += n > 0 ? (size_t)n : 0;
    }
    return 0;
}

int
flash_file_locate(const struct flash_file *f, uint64_t offset, uint64_t *ret_offset)
{
    const struct flash_layout *l = &f->header.layout;
    struct flash_region_site site = f->site[offset / l->region_bytes];

    *ret_offset =
        flash_layout_start(l, site.file) + site.index * l->region_bytes + offset % l->region_bytes;
    return f->fd[site.file];
}

int
flash_file_read(const struct flash_file *f, char *room, size_t bytes, uint64_t offset)
{
    int fd = flash_file_locate(f, offset, &offset);

    return bytes_read(fd, room, bytes, offset);
}

int
flash_file_write(const struct flash_file *f, const char *bytes, size_t len, uint64_t offset)
{
    int fd = flash_file_locate(f, offset, &offset);

    return bytes_write(fd, bytes, len, offset);
}

/* -- headers ----------------------------------------------------------------------------------- */

/* Writes and syncs the header of each file.  Returns 0 or an errno value. */
static int
headers_write(const struct flash_file *f)
{
    alignas(FLASH_ALIGN) char bytes[FLASH_ALIGN];
    struct flash_header h = f->header;
    int error = 0;

    for (h.index = 0; h.index < f->files && error == 0; h.index++) {
        h.wanted_bytes = f->wanted_bytes[h.index];
        flash_header_write(&h, bytes);
        error = bytes_write(f->fd[h.index], bytes, sizeof bytes, 0);
        error = error == 0 && fdatasync(f->fd[h.index]) < 0 ? errno : error;
    }
    return error;
}

static uint64_t
file_bytes(const struct flash_layout *l, unsigned i)
{
    return flash_layout_start(l, i) + l->file_regions[i] * l->region_bytes;
}

/* Reads one header, and compares it with the settings and with the first.  Returns NULL if it fits,
 * else the reason. */
static const char *
header_take(struct flash_file *f, unsigned i)
{
    alignas(FLASH_ALIGN) char bytes[FLASH_ALIGN];
    struct flash_header h;

    if (bytes_read(f->fd[i], bytes, sizeof bytes, 0) != 0) {
        return "a file has no header";
    }
    switch (flash_header_read(bytes, &h)) {
    case FLASH_HEADER_OK:
        break;
    case FLASH_HEADER_FOREIGN:
        return "Magpie has not written the file";
    case FLASH_HEADER_FORMAT:
        return "a later release has written the file";
    case FLASH_HEADER_DAMAGED:
        return "the file's header is damaged";
    }
    f->last = i == 0 ? h : f->last;
    if (h.index != i || h.layout.files != f->files || h.run != f->last.run ||
        h.closed_at != f->last.closed_at) {
        return "the files are not those of the last run, in that order";
    }
    if (h.wanted_bytes != f->wanted_bytes[i]) {
        return "the size in flash_path has changed";
    }
    return lseek(f->fd[i], 0, SEEK_END) < (off_t)file_bytes(&f->last.layout, i)
               ? "a file has been truncated"
               : NULL;
}

/* -- room on the disk -------------------------------------------------------------------------- */

/* Returns the size that the file can have if its own blocks are freed first. */
static uint64_t
size_that_fits(int fd, uint64_t wanted)
{
    struct statvfs disk;
    struct stat st;

    if (fstatvfs(fd, &disk) < 0 || fstat(fd, &st) < 0 || disk.f_blocks == 0) {
        return wanted;
    }
    uint64_t room = (uint64_t)disk.f_bavail * disk.f_frsize + (uint64_t)st.st_blocks * SECTOR;
    return wanted <= room ? wanted : (room - room / DISK_SHARE) / FLASH_ALIGN * FLASH_ALIGN;
}

/* Returns the bytes that the disk had no room for when the file was laid out. */
static uint64_t
file_lack(const struct flash_file *f, unsigned i)
{
    uint64_t bytes = (uint64_t)lseek(f->fd[i], 0, SEEK_END);

    return bytes < f->wanted_bytes[i] ? f->wanted_bytes[i] - bytes : 0;
}

/* True if the file was cut down to fit, and can now be considerably larger. */
static bool
file_can_grow(const struct flash_file *f, unsigned i)
{
    uint64_t wanted = f->wanted_bytes[i], bytes = wanted - file_lack(f, i);
    uint64_t fits = size_that_fits(f->fd[i], wanted);

    return fits >= bytes + f->last.layout.region_bytes &&
           (fits == wanted || fits >= bytes + bytes / GROW_SHARE);
}

/* -- the last run ------------------------------------------------------------------------------ */

/* Returns the map that a clean stop has saved, or NULL.  The caller frees it. */
static struct live_map *
saved_map_read(const struct flash_file *f)
{
    size_t bytes = (size_t)f->last.layout.map_bytes;
    struct live_map *map = aligned_alloc(FLASH_ALIGN, bytes);

    if (map == NULL || bytes_read(f->fd[0], (char *)map, FLASH_ALIGN, FLASH_ALIGN) != 0 ||
        !flash_layout_has_map(&f->last.layout, map, bytes)) {
        free(map);
        return NULL;
    }
    bytes = live_map_bytes(&map->shape);
    struct live_map_shape shape = map->shape;
    if (bytes_read(f->fd[0], (char *)map, (size_t)flash_align(bytes), FLASH_ALIGN) != 0 ||
        memcmp(&shape, &map->shape, sizeof shape) != 0 ||
        hash_bytes(map, bytes) != f->last.map_sum) {
        free(map);
        return NULL;
    }
    return map;
}

/* Returns the reason why the last run's values are of no use, or NULL. */
static const char *
last_run_check(struct flash_file *f, const struct flash_file_config *config)
{
    const char *why = NULL;

    for (unsigned i = 0; i < f->files && why == NULL; i++) {
        why = header_take(f, i);
    }
    if (why != NULL) {
        return why;
    }
    if (config->is_outdated) {
        return "the node has run without the file";
    }
    if (config->owner == FLASH_STANDALONE && f->last.owner != FLASH_STANDALONE) {
        return "the file is that of a cluster node";
    }
    for (unsigned i = 0; i < f->files; i++) {
        if (file_can_grow(f, i)) {
            return "the disk now has room for a larger file";
        }
    }
    return NULL;
}

/* Sets f->past.  Returns a copy of the last run's map, or NULL.  The caller frees it. */
static struct live_map *
last_map_take(struct flash_file *f, const struct flash_file_config *config)
{
    const char *why = last_run_check(f, config);
    struct live_map *map = NULL;

    if (why == NULL && f->last.closed_at != 0) {
        map = saved_map_read(f);
        why = "the saved live map is damaged";
    } else if (why == NULL) {
        map = map_file_read(&f->map, &f->last.layout, f->last.run);
        why = "the last run has not stopped cleanly, and its live map is gone, as after a reboot";
    }
    if (map != NULL) {
        f->past = f->last.closed_at != 0 ? FLASH_FILE_CLOSED : FLASH_FILE_KILLED;
        return map;
    }
    f->past = lseek(f->fd[0], 0, SEEK_END) == 0 ? FLASH_FILE_NEW : FLASH_FILE_DISCARDED;
    f->last = (struct flash_header){ 0 };
    (void)err_set(&f->why, ERR_INVALID, "%s", why);
    return NULL;
}

/* -- opening ----------------------------------------------------------------------------------- */

static err_t
file_fail(const struct flash_file *f, unsigned i, int error, struct err_detail *d)
{
    return err_set(d,
                   error == EWOULDBLOCK ? ERR_INUSE
                   : error == EACCES    ? ERR_DENIED
                                        : ERR_IO,
                   "flash file %.150s (ext_path): %s", f->path[i],
                   error == EWOULDBLOCK ? "another process uses it, or it is named twice"
                   : error == ENODEV    ? "it is not a regular file"
                                        : strerror(error));
}

static err_t
file_claim(struct flash_file *f, unsigned i, struct err_detail *d)
{
    struct flock whole = { .l_type = F_WRLCK, .l_whence = SEEK_SET };
    struct stat st;

    f->fd[i] = open(f->path[i], O_RDWR | O_CREAT | O_CLOEXEC | O_NOCTTY, 0600);
    if (f->fd[i] < 0 || fstat(f->fd[i], &st) < 0) {
        return file_fail(f, i, errno, d);
    }
    if (!S_ISREG(st.st_mode)) {
        return file_fail(f, i, ENODEV, d);
    }
    /* Older releases see only the first kind of lock, and memcached only the second. */
    if (flock(f->fd[i], LOCK_EX | LOCK_NB) < 0 || fcntl(f->fd[i], F_OFD_SETLK, &whole) < 0) {
        return file_fail(f, i, errno == EACCES ? EWOULDBLOCK : errno, d);
    }
    (void)fchmod(f->fd[i], 0600); /* memcached's may be readable for all */
    f->is_direct = fcntl(f->fd[i], F_SETFL, O_DIRECT) == 0 && f->is_direct;
    return ERR_OK;
}

/* Empties the file and gives it so many bytes, or what the disk has room for.  Returns 0 or an
 * errno value. */
static int
file_allocate(int fd, uint64_t *bytes)
{
    if (ftruncate(fd, 0) < 0) {
        return errno;
    }
    *bytes = size_that_fits(fd, *bytes);
    if (*bytes == 0 || fallocate(fd, 0, 0, (off_t)*bytes) == 0) {
        return *bytes == 0 ? ENOSPC : 0;
    }
    return errno != EOPNOTSUPP || ftruncate(fd, (off_t)*bytes) < 0 ? errno : 0;
}

static err_t
files_lay_out(struct flash_file *f, size_t value_max, struct err_detail *d)
{
    uint64_t bytes[FLASH_FILES_MAX];
    bool is_cut = false;

    for (unsigned i = 0; i < f->files; i++) {
        bytes[i] = f->wanted_bytes[i];
        int error = file_allocate(f->fd[i], &bytes[i]);
        if (error != 0) {
            return file_fail(f, i, error, d);
        }
        is_cut = is_cut || bytes[i] < f->wanted_bytes[i];
    }
    if (!flash_layout_choose(bytes, f->files, value_max, &f->header.layout)) {
        return is_cut ? file_fail(f, 0, ENOSPC, d)
                      : err_set(d, ERR_RANGE,
                                "flash_path (ext_path): a file is too small beside the others; "
                                "give each a hundredth of the total at least");
    }
    return ERR_OK;
}

/* Returns false if out of memory. */
static bool
sites_make(struct flash_file *f)
{
    const struct flash_layout *l = &f->header.layout;
    uint32_t count = 0;

    f->site = calloc(l->regions, sizeof *f->site);
    for (uint32_t index = 0; f->site != NULL && count < l->regions; index++) {
        for (uint32_t file = 0; file < l->files; file++) {
            if (index < l->file_regions[file]) {
                f->site[count++] = (struct flash_region_site){ file, index };
            }
        }
    }
    return f->site != NULL;
}

/* True if the file's first page is in the page cache; false if that is unknown. */
static bool
start_is_cached(int fd)
{
    void *page = mmap(NULL, FLASH_ALIGN, PROT_READ, MAP_SHARED, fd, 0);
    unsigned char state = 0;

    if (page == MAP_FAILED) {
        return false;
    }
    bool is_cached = mincore(page, FLASH_ALIGN, &state) == 0 && (state & 1) != 0;
    (void)munmap(page, FLASH_ALIGN);
    return is_cached;
}

/*
 * True if a read with this alignment works and goes to the device.  O_DIRECT does not promise that:
 * tmpfs and ext4 with data=journal accept the flag and use memory, and Btrfs does so for reads
 * below its block size.  ZFS has a cache of its own, which mincore() does not show.
 */
static bool
read_is_direct(int fd, uint32_t align)
{
    alignas(FLASH_ALIGN) char room[FLASH_ALIGN];
    uint32_t at = align % FLASH_ALIGN;
    struct statfs fs;

    (void)posix_fadvise(fd, 0, 0, POSIX_FADV_DONTNEED);
    return bytes_read(fd, room + at, align, at) == 0 && !start_is_cached(fd) &&
           (fstatfs(fd, &fs) < 0 || fs.f_type != ZFS_MAGIC);
}

/* Sets read_align, and corrects is_direct.  Smaller reads waste less of the device's bandwidth. */
static void
reads_probe(struct flash_file *f)
{
    f->read_align = SECTOR;
    for (unsigned i = 0; i < f->files; i++) {
        if (!read_is_direct(f->fd[i], SECTOR)) {
            f->read_align = FLASH_ALIGN;
            f->is_direct = f->is_direct && read_is_direct(f->fd[i], FLASH_ALIGN);
        }
    }
}

/* After a kill the run keeps its id, so that header and map agree at every moment of the start. */
static err_t
run_begin(struct flash_file *f, const struct flash_file_config *config, const struct live_map *last,
          struct err_detail *d)
{
    struct live_map head = { .shape = flash_layout_shape(&f->header.layout, config->memory_limit) };
    uint64_t random[2];

    if (getrandom(random, sizeof random, 0) != sizeof random) {
        return err_set(d, ERR_IO, "getrandom(): %s", strerror(errno));
    }
    head.run = f->header.run = f->past == FLASH_FILE_KILLED ? f->last.run : random[0];
    head.next_sequence = (random[1] >> 16) + 1;
    f->header.owner = config->owner;
    f->header.node = config->node;
    /* If this start is killed too, the next must not trust what this one has not confirmed. */
    head.has_leftovers =
        last != NULL && flash_header_is_foreign(&f->last, &f->header, config->has_last_ring);
    if (!sites_make(f) || !map_file_create(&f->map, &head, last)) {
        return err_set(d, ERR_NOMEM, "out of memory for the flash file's live map");
    }
    if (f->map.error != 0) { /* no map of the last run may fit, if one is left */
        f->map.map->run = f->header.run = random[0];
    }
    int error = headers_write(f);
    return error != 0 ? file_fail(f, 0, error, d) : ERR_OK;
}

err_t
flash_file_open(const struct flash_file_config *config, struct flash_file *ret,
                struct err_detail *d)
{
    err_t e = ERR_OK;

    *ret = (struct flash_file){ .is_direct = true, .read_align = FLASH_ALIGN };
    for (unsigned i = 0; i < config->files && !e; i++) {
        ret->fd[ret->files++] = -1;
        ret->wanted_bytes[i] = config->file[i].bytes;
        ret->path[i] = strndup(config->file[i].path.ptr, config->file[i].path.len);
        e = ret->path[i] != NULL ? file_claim(ret, i, d)
                                 : err_set(d, ERR_NOMEM, "out of memory for the flash file");
    }
    if (e) {
        return e;
    }
    map_file_init(&ret->map, config->map_folder, ret->fd[0]);
    struct live_map *last = last_map_take(ret, config);
    if (last != NULL) {
        ret->header.layout = ret->last.layout;
    } else {
        e = files_lay_out(ret, config->value_max, d);
    }
    e = e ? e : run_begin(ret, config, last, d);
    free(last);
    if (e) {
        return e;
    }
    for (unsigned i = 0; i < ret->files; i++) {
        ret->lacking_bytes += file_lack(ret, i);
    }
    reads_probe(ret);
    return ERR_OK;
}

/* -- closing ----------------------------------------------------------------------------------- */

int
flash_file_save(struct flash_file *f, struct flash_saved saved, int64_t closed_at)
{
    size_t bytes = live_map_bytes(&f->map.map->shape);
    int error =
        bytes_write(f->fd[0], (const char *)f->map.map, (size_t)flash_align(bytes), FLASH_ALIGN);

    for (unsigned i = 0; i < f->files && error == 0; i++) {
        error = fdatasync(f->fd[i]) < 0 ? errno : 0;
    }
    if (error == 0) {
        f->header.closed_at = closed_at;
        f->header.map_sum = hash_bytes(f->map.map, bytes);
        f->header.saved = saved;
        error = headers_write(f);
    }
    if (error == 0) {
        map_file_remove(&f->map);
    }
    return error;
}

int
flash_file_leave(struct flash_file *f)
{
    if (f->past != FLASH_FILE_CLOSED) {
        return 0; /* the live map is still valid */
    }
    f->header = f->last;
    int error = headers_write(f);
    if (error == 0) {
        map_file_remove(&f->map);
    }
    return error;
}

void
flash_file_close(struct flash_file *f)
{
    map_file_close(&f->map);
    for (unsigned i = 0; i < f->files; i++) {
        if (f->fd[i] >= 0) {
            (void)close(f->fd[i]);
        }
        free(f->path[i]);
    }
    free(f->site);
    *f = (struct flash_file){ 0 };
}
