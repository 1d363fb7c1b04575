#define _GNU_SOURCE /* memfd_create() */
#include "host_memfile.h"
#include "base/vm.h"
#include "daemon/maintenance.h"
#include "daemon/memfile.h"
#include "host_threads.h"

#include <stdlib.h>
#include <sys/mman.h>
#include <unistd.h>

#define FILE_ID_FIRST (1 << 30) /* above all descriptors */

struct host_memfile {
    struct host_memfile *next;
    int id;           /* in place of a descriptor, for the store */
    struct buf bytes; /* the file, while no process has it */

    /* Of the process. */
    struct memfile shipped;
    char *memory;
    size_t size; /* bytes of the file, in that memory */
};

static struct host_memfile *files; /* of all hosts */

static void
descriptor_open(struct host_memfile *f)
{
    f->shipped.fd = memfd_create("memory file", MFD_CLOEXEC);
    f->shipped.is_open = true;
    sim_need(f->shipped.fd >= 0);
}

/* -- the start --------------------------------------------------------------------------------- */

void
host_memfile_open(struct host *h, struct process_info *facts)
{
    if (!h->has_memfile) {
        return;
    }
    if (h->has_disk || h->flash || !settings_holds_keys(&h->settings)) {
        sim_fail(h->world, "node %u: the daemon would not use a memory file", h->index);
    }
    if (!h->memfile) {
        h->memfile = sim_alloc(sizeof *h->memfile);
        h->memfile->next = files;
        h->memfile->id = files ? files->id + 1 : FILE_ID_FIRST;
        files = h->memfile;
    }
    h->memfile->shipped = (struct memfile){ .path = h->settings.ext.memory_file,
                                            .in_cluster = settings_has_cluster(&h->settings) };
    facts->in_file = true;
    facts->memory_file = h->memfile->id;
}

static void
file_take_up(struct host *h)
{
    struct host_memfile *f = h->memfile;

    descriptor_open(f);
    sim_need(f->bytes.len == 0 ||
             write(f->shipped.fd, f->bytes.ptr, f->bytes.len) == (ssize_t)f->bytes.len);
    buf_free(&f->bytes);
    if (!memfile_take_up(&f->shipped, h->node, &h->ring)) {
        sim_fail(h->world, "node %u cannot use its memory file", h->index);
    }
    memfile_close(&f->shipped);
}

void
host_memfile_take_up(struct host *h)
{
    if (h->has_memfile) {
        host_threads_call(h, file_take_up);
    }
}

struct last_run
host_memfile_last_run(const struct host *h)
{
    return h->has_memfile ? h->memfile->shipped.last_run : (struct last_run){ 0 };
}

static void
records_discard(struct host *h)
{
    struct memfile scan = { 0 };

    while (!memfile_discard(&scan, h->node)) {
    }
}

void
host_memfile_discard(struct host *h)
{
    host_threads_call(h, records_discard);
}

/* -- the end ----------------------------------------------------------------------------------- */

/* The descriptor gets only the tail. */
static void
file_save(struct host *h)
{
    struct host_memfile *f = h->memfile;

    sim_need(f->shipped.in_cluster || maintenance_sweep_prefixes(h->node, true));
    memfile_save(&f->shipped, h->node, slice_of(h->ring.ptr, h->ring.len));
}

void
host_memfile_end(struct host *h, enum host_end how)
{
    struct host_memfile *f = h->memfile;

    if (!h->has_memfile || how == HOST_LOSES_POWER) {
        return;
    }
    descriptor_open(f);
    if (how == HOST_STOPS) {
        host_threads_call(h, file_save);
    }
    off_t tail = lseek(f->shipped.fd, 0, SEEK_END);

    sim_need(tail >= 0 && buf_reserve(&f->bytes, f->size + (size_t)tail) &&
             buf_add(&f->bytes, f->memory, f->size) &&
             pread(f->shipped.fd, f->bytes.ptr + f->size, (size_t)tail, 0) == tail);
    f->bytes.len += (size_t)tail;
    memfile_close(&f->shipped);
}

void
host_memfile_free(struct host *h)
{
    struct host_memfile **at = &files;

    if (!h->memfile) {
        return;
    }
    while (*at != h->memfile) {
        at = &(*at)->next;
    }
    *at = h->memfile->next;
    buf_free(&h->memfile->bytes);
    free(h->memfile);
    h->memfile = NULL;
}

/* -- the replaced functions -------------------------------------------------------------------- */

typeof(vm_reserve_file) __wrap_vm_reserve_file;
typeof(vm_take_file) __wrap_vm_take_file;
typeof(vm_discard_file) __wrap_vm_discard_file;
typeof(vm_empty_file) __wrap_vm_empty_file;

static struct host_memfile *
file_find(int id)
{
    struct host_memfile *f = files;

    while (f->id != id) {
        f = f->next;
    }
    return f;
}

void *
__wrap_vm_reserve_file(int id, size_t bytes)
{
    struct host_memfile *f = file_find(id);

    f->memory = vm_reserve(bytes);
    f->size = 0;
    return f->memory;
}

/* The store takes each part of the file before it reads that part. */
bool
__wrap_vm_take_file(int id, size_t at, size_t bytes)
{
    struct host_memfile *f = file_find(id);
    bool loads = f->shipped.is_open && at >= f->size;

    f->size = at + bytes > f->size ? at + bytes : f->size;
    return vm_commit(f->memory + at, bytes) &&
           (!loads || pread(f->shipped.fd, f->memory + at, bytes, (off_t)at) >= 0);
}

void
__wrap_vm_discard_file(int id, size_t at, size_t bytes)
{
    vm_discard(file_find(id)->memory + at, bytes);
}

bool
__wrap_vm_empty_file(int id)
{
    struct host_memfile *f = file_find(id);

    vm_discard(f->memory, f->size);
    f->size = 0;
    return ftruncate(f->shipped.fd, 0) == 0;
}
