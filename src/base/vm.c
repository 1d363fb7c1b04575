#define _GNU_SOURCE /* fallocate() */
#include "base/vm.h"

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <stdint.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/statvfs.h>
#include <unistd.h>

size_t
vm_page_size(void)
{
    long size = sysconf(_SC_PAGESIZE);

    assert(size > 0);
    return (size_t)size;
}

/* The whole pages that cover a range. */
static void
range_widen(void **ptr, size_t *bytes)
{
    size_t    mask = vm_page_size() - 1;
    uintptr_t start = (uintptr_t)*ptr;
    size_t    before = start & mask;

    *ptr = (char *)*ptr - before;
    *bytes = (*bytes + before + mask) & ~mask;
}

/* The whole pages inside a range. */
static void
range_narrow(void **ptr, size_t *bytes)
{
    size_t mask = vm_page_size() - 1;
    size_t before = -(uintptr_t)*ptr & mask;

    if (*bytes < before) {
        *bytes = 0;
        return;
    }
    *ptr = (char *)*ptr + before;
    *bytes = (*bytes - before) & ~mask;
}

static void *
range_map(size_t bytes, int flags, int fd)
{
    size_t mask = vm_page_size() - 1;
    void  *ptr;

    if (bytes == 0 || bytes > SIZE_MAX - mask) {
        return NULL;
    }
    ptr = mmap(NULL, (bytes + mask) & ~mask, PROT_NONE, flags | MAP_NORESERVE, fd, 0);
    return ptr == MAP_FAILED ? NULL : ptr;
}

void *
vm_reserve(size_t bytes)
{
    return range_map(bytes, MAP_PRIVATE | MAP_ANONYMOUS, -1);
}

bool
vm_commit(void *ptr, size_t bytes)
{
    range_widen(&ptr, &bytes);
    return bytes == 0 || mprotect(ptr, bytes, PROT_READ | PROT_WRITE) == 0;
}

void
vm_discard(void *ptr, size_t bytes)
{
    range_narrow(&ptr, &bytes);
    if (bytes != 0 && madvise(ptr, bytes, MADV_DONTNEED) != 0) {
        /* Locked memory (mlockall) cannot be discarded, but must still read as zero. */
        memset(ptr, 0, bytes);
    }
}

void
vm_release(void *ptr, size_t bytes)
{
    if (ptr != NULL) {
        int failed = 0;

        range_widen(&ptr, &bytes);
        failed = munmap(ptr, bytes);
        assert(failed == 0);
        (void)failed;
    }
}

void
vm_huge(void *ptr, size_t bytes)
{
    range_narrow(&ptr, &bytes);
    if (bytes != 0) {
        /* Fails harmlessly without transparent huge pages. */
        (void)madvise(ptr, bytes, MADV_HUGEPAGE);
    }
}

void
vm_small(void *ptr, size_t bytes)
{
    range_narrow(&ptr, &bytes);
    if (bytes != 0) {
        (void)madvise(ptr, bytes, MADV_NOHUGEPAGE);
    }
}

bool
vm_populate(void *ptr, size_t bytes)
{
    range_widen(&ptr, &bytes);
#ifdef MADV_POPULATE_WRITE
    if (bytes == 0 || madvise(ptr, bytes, MADV_POPULATE_WRITE) == 0) {
        return true;
    }
    if (errno != EINVAL) {
        return false;
    }
#endif
    /* Kernels before 5.14: touch every page. */
    for (size_t at = 0; at < bytes; at += vm_page_size()) {
        volatile char *byte = (char *)ptr + at;

        *byte = *byte;
    }
    return true;
}

void
vm_prepare(void *ptr, size_t bytes)
{
    range_widen(&ptr, &bytes);
#ifdef MADV_POPULATE_WRITE
    (void)madvise(ptr, bytes, MADV_POPULATE_WRITE);
#endif
}

void *
vm_reserve_file(int fd, size_t bytes)
{
    return range_map(bytes, MAP_SHARED, fd);
}

bool
vm_take_file(int fd, size_t at, size_t bytes)
{
    int e;

    do {
        e = posix_fallocate(fd, (off_t)at, (off_t)bytes);
    } while (e == EINTR);
    return e == 0;
}

uint64_t
vm_file_room(int fd)
{
    struct statvfs fs;

    return fstatvfs(fd, &fs) < 0 || fs.f_blocks == 0 ? UINT64_MAX
                                                     : (uint64_t)fs.f_bavail * fs.f_frsize;
}

void
vm_discard_file(int fd, size_t at, size_t bytes)
{
    /* Fails harmlessly if the file system has no holes. */
    (void)fallocate(fd, FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE, (off_t)at, (off_t)bytes);
}

bool
vm_empty_file(int fd)
{
    return ftruncate(fd, 0) == 0;
}

bool
vm_sync_file(void *ptr, size_t bytes)
{
    range_widen(&ptr, &bytes);
    return bytes == 0 || msync(ptr, bytes, MS_SYNC) == 0;
}
