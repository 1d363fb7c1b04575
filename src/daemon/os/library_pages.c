#define _GNU_SOURCE /* dl_iterate_phdr() */
#include "daemon/os/library_pages.h"

#include <link.h>
#include <stdint.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

/* True if the loader has written to the library's code. */
static bool
has_text_relocations(const struct dl_phdr_info *lib, const ElfW(Phdr) * dynamic)
{
    /* NOLINTNEXTLINE(performance-no-int-to-ptr): the loader gives addresses as numbers */
    const ElfW(Dyn) *d = (const ElfW(Dyn) *)(lib->dlpi_addr + dynamic->p_vaddr);

    for (; d->d_tag != DT_NULL; d++) {
        if (d->d_tag == DT_TEXTREL || (d->d_tag == DT_FLAGS && (d->d_un.d_val & DF_TEXTREL) != 0)) {
            return true;
        }
    }
    return false;
}

static int
library_release(struct dl_phdr_info *lib, size_t size, void *arg)
{
    const ElfW(Phdr) *end = lib->dlpi_phdr + lib->dlpi_phnum;
    uintptr_t page = (uintptr_t)sysconf(_SC_PAGESIZE);
    bool is_clean = strchr(lib->dlpi_name, '/') != NULL; /* neither the program nor the vDSO */

    (void)size;
    (void)arg;
    for (const ElfW(Phdr) *p = lib->dlpi_phdr; p < end; p++) {
        is_clean = is_clean && (p->p_type != PT_DYNAMIC || !has_text_relocations(lib, p));
    }
    for (const ElfW(Phdr) *p = lib->dlpi_phdr; is_clean && p < end; p++) {
        uintptr_t from = (lib->dlpi_addr + p->p_vaddr + page - 1) / page * page;
        uintptr_t to = (lib->dlpi_addr + p->p_vaddr + p->p_filesz) / page * page;

        if (p->p_type == PT_LOAD && (p->p_flags & PF_W) == 0 && from < to) {
            /* NOLINTNEXTLINE(performance-no-int-to-ptr) */
            (void)madvise((void *)from, to - from, MADV_DONTNEED);
        }
    }
    return 0;
}

void
library_pages_release(void)
{
    (void)dl_iterate_phdr(library_release, NULL);
}
