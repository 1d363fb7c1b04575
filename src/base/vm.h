/*
 * vm.h - reserves, commits and releases virtual memory.
 *
 * Ranges are rounded outward to whole pages; vm_discard(), vm_huge() and vm_small() round inward.
 * Any thread.
 */
#pragma once
#include "base/err.h"
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

size_t vm_page_size(void);

/* Reserves inaccessible address space, which costs no memory.  Returns NULL on failure. */
void *vm_reserve(size_t bytes);
/* Makes a range readable and writable, initially zero.  False if out of memory. */
MUST_CHECK bool vm_commit(void *ptr, size_t bytes);
/* Returns committed pages to the kernel; they stay usable and read as zero. */
void vm_discard(void *ptr, size_t bytes);
/* Unmaps a whole reservation.  NULL is allowed. */
void vm_release(void *ptr, size_t bytes);
/* Requests transparent huge pages, if the system has them. */
void vm_huge(void *ptr, size_t bytes);
/* Undoes vm_huge(), so that discarded pages stay free. */
void vm_small(void *ptr, size_t bytes);
/* Prefaults committed pages.  False on failure. */
MUST_CHECK bool vm_populate(void *ptr, size_t bytes);
/* The same for pages that other threads may use meanwhile.  No effect before Linux 5.14. */
void vm_prepare(void *ptr, size_t bytes);

/* File-backed memory: a shared mapping of the file from offset 0, which outlives the process.
 * at and bytes are multiples of the page size. */

/* As vm_reserve(); free with vm_release().  The file must be writable and may be shorter. */
void *vm_reserve_file(int fd, size_t bytes);
/*
 * Allocates disk space for a range, so that a full file system cannot cause SIGBUS.  Existing data
 * stays; holes read as zero.  Call before vm_commit(), and again after vm_discard_file().  False if
 * out of space.
 */
MUST_CHECK bool vm_take_file(int fd, size_t at, size_t bytes);
/* Returns the free bytes of the file's file system, or UINT64_MAX if it states no size. */
uint64_t vm_file_room(int fd);
/* Punches a hole, if the file system supports it. */
void vm_discard_file(int fd, size_t at, size_t bytes);
/* Truncates the file to 0 bytes.  Any further access needs vm_take_file() first. */
MUST_CHECK bool vm_empty_file(int fd);
/* Waits until the range is written to storage.  False on failure. */
MUST_CHECK bool vm_sync_file(void *ptr, size_t bytes);
