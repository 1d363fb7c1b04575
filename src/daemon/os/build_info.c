#define _GNU_SOURCE /* dl_iterate_phdr() */
#include "config.h"

#include "daemon/os/build_info.h"

#include <link.h>
#include <stdio.h>
#include <string.h>

#define STAMP_BYTES  393216 /* a build without optimization needs the most */
#define QUOTE(x)     #x
#define MARKER(size) "magpie-stamp-" QUOTE(size)

/* build-aux/link-stamped replaces the marker by two strings: the commit and the functions. */
static const char stamp[STAMP_BYTES] = MARKER(STAMP_BYTES);

/* Looks for the build ID in a segment of notes; see elf(5). */
static void
notes_read(struct build_info *b, const unsigned char *notes, size_t size, size_t align)
{
    ElfW(Nhdr) note;

    for (size_t at = 0; at + sizeof note <= size;) {
        memcpy(&note, notes + at, sizeof note);
        size_t value = (at + sizeof note + note.n_namesz + align - 1) / align * align;
        if (note.n_type == NT_GNU_BUILD_ID && note.n_namesz == sizeof "GNU" &&
            memcmp(notes + at + sizeof note, "GNU", sizeof "GNU") == 0) {
            for (size_t i = 0; i < note.n_descsz && i < sizeof b->id / 2; i++) {
                (void)snprintf(b->id + 2 * i, 3, "%02x", notes[value + i]);
            }
        }
        at = (value + note.n_descsz + align - 1) / align * align;
    }
}

static int
program_read(struct dl_phdr_info *object, size_t size, void *arg)
{
    struct build_info *b = arg;

    (void)size;
    b->load_address = object->dlpi_addr;
    for (size_t i = 0; i < object->dlpi_phnum; i++) {
        const ElfW(Phdr) *segment = &object->dlpi_phdr[i];

        if (segment->p_type == PT_NOTE) {
            notes_read(b, (const unsigned char *)(b->load_address + segment->p_vaddr),
                       segment->p_memsz, segment->p_align == 8 ? 8 : 4);
        }
    }
    return 1; /* the first object is the program */
}

const struct build_info *
build_info_get(void)
{
    static struct build_info b = { .id = "unknown" };
    const char *volatile stamped = stamp; /* the compiler must not rely on the initializer */

    if (b.commit == NULL) {
        b.commit = stamped;
        b.functions = b.commit + strlen(b.commit) + 1;
        (void)dl_iterate_phdr(program_read, &b);
        (void)snprintf(b.text, sizeof b.text, "magpied %s (commit %.40s, build ID %s)",
                       MAGPIE_VERSION, b.commit, b.id);
    }
    return &b;
}
