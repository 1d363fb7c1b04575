#include "daemon/os/machine_memory.h"
#include "base/num.h"
#include "daemon/os/small_file.h"

#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <sys/resource.h>
#include <unistd.h>

#define FILE_MAX 8192 /* bytes */
/* Resource limits count mappings that take almost no memory. */
#define STACKS_BYTES    (128u << 20)
#define LIBRARIES_BYTES (64u << 20)

/* The two versions of cgroups, at their conventional mount points. */
static const struct hierarchy {
    const char *controller; /* as /proc/self/cgroup names it */
    const char *mount;
    const char *limit; /* file; holds "max" or a huge number if there is none */
    const char *used;  /* row of memory.stat: what the kernel cannot reclaim without swap */
} hierarchies[] = {
    { "", "/sys/fs/cgroup", "/memory.max", "anon " },
    { "memory", "/sys/fs/cgroup/memory", "/memory.limit_in_bytes", "total_rss " },
};

/* Reads a file as a C string, which is empty on failure. */
static void
text_read(const char *folder, const char *name, char text[FILE_MAX])
{
    char path[PATH_MAX];
    size_t len = 0;
    int fd = (size_t)snprintf(path, sizeof path, "%s%s", folder, name) < sizeof path
                 ? open(path, O_RDONLY | O_CLOEXEC)
                 : -1;

    if (fd >= 0) {
        len = small_file_read(fd, text, FILE_MAX, &len) ? 0 : len;
        (void)close(fd);
    }
    text[len] = '\0';
}

/* Returns the number after label at the start of a line, times unit, or otherwise. */
static size_t
number_read(const char *folder, const char *name, const char *label, size_t unit, size_t otherwise)
{
    char text[FILE_MAX];

    text_read(folder, name, text);
    for (struct slice rest = slice_of(text, strlen(text)); rest.len > 0;) {
        const char *line = slice_take(&rest, '\n').ptr;
        uint64_t n;

        if (strncmp(line, label, strlen(label)) == 0) {
            line += strlen(label);
            line += strspn(line, " \t");
            return num_parse_u64(slice_of(line, strspn(line, "0123456789")), &n) &&
                           n <= SIZE_MAX / unit
                       ? (size_t)n * unit
                       : otherwise;
        }
    }
    return otherwise;
}

/* Returns the path in the line "ID:CONTROLLERS:PATH", or an empty one. */
static struct slice
cgroup_find(const char *text, const char *controller)
{
    for (struct slice rest = slice_of(text, strlen(text)); rest.len > 0;) {
        struct slice path = slice_take(&rest, '\n');

        (void)slice_take(&path, ':');
        struct slice names = slice_take(&path, ':');

        do { /* version 2 has one empty name */
            if (slice_is(slice_take(&names, ','), controller) && path.len > 0) {
                return path;
            }
        } while (names.len > 0);
    }
    return SLICE("");
}

static void
ceiling_apply(struct settings_machine *m, enum settings_ceiling which, size_t bytes)
{
    if (bytes < settings_memory_usable(m)) {
        m->ceiling = which;
        m->below_ceiling = bytes > 0 ? bytes : 1;
    }
}

/* Applies the limits from the process's cgroup up to the mount point.  A container may see only
 * the last, which then is its own.  own: bytes that this process uses. */
static void
cgroups_apply(const char *root, const struct hierarchy *h, size_t own, struct settings_machine *m)
{
    char text[FILE_MAX], folder[PATH_MAX];
    size_t top = strlen(root) + strlen(h->mount);
    struct slice path;

    text_read(root, "/proc/self/cgroup", text);
    path = cgroup_find(text, h->controller);
    if ((size_t)snprintf(folder, sizeof folder, "%s%s%.*s/", root, h->mount, (int)path.len,
                         path.ptr) >= sizeof folder) {
        return;
    }
    for (char *slash; (slash = strrchr(folder + top, '/')) != NULL;) {
        size_t limit, above, others, left;

        *slash = '\0';
        limit = number_read(folder, h->limit, "", 1, SIZE_MAX);
        /* Version 1 reports the limits of ancestors that a container cannot see. */
        above = number_read(folder, "/memory.stat", "hierarchical_memory_limit ", 1, SIZE_MAX);
        limit = above < limit ? above : limit;
        ceiling_apply(m, SETTINGS_CEILING_HIGH,
                      number_read(folder, "/memory.high", "", 1, SIZE_MAX));
        others = number_read(folder, "/memory.stat", h->used, 1, 0);
        others -= own < others ? own : others;
        left = limit > others ? limit - others : 0;
        m->available = left < m->available ? left : m->available;
        if (limit < m->total) {
            m->total = limit;
            m->is_cgroup = true;
        }
    }
}

/* Returns what a resource limit leaves beside so many bytes, or SIZE_MAX if there is none. */
static size_t
rlimit_read(int resource, size_t taken)
{
    struct rlimit limit;

    if (getrlimit(resource, &limit) < 0 || limit.rlim_cur == RLIM_INFINITY ||
        limit.rlim_cur >= SIZE_MAX) {
        return SIZE_MAX;
    }
    return limit.rlim_cur > taken ? (size_t)limit.rlim_cur - taken : 0;
}

static void
rlimits_apply(struct settings_machine *m, size_t mapped)
{
    size_t space = rlimit_read(RLIMIT_AS, STACKS_BYTES + LIBRARIES_BYTES);

    ceiling_apply(m, SETTINGS_CEILING_DATA, rlimit_read(RLIMIT_DATA, STACKS_BYTES));
    if (space != SIZE_MAX) { /* the hash table reserves as much as the items */
        ceiling_apply(m, SETTINGS_CEILING_ADDRESS, space / 2);
        m->addressable = settings_memory_auto(space / 2 + 1);
        m->unmapped = rlimit_read(RLIMIT_AS, mapped);
    }
}

struct settings_machine
machine_memory_read(const char *root)
{
    /* systemd's ProcSubset=pid hides /proc/meminfo. */
    uint64_t physical = (uint64_t)sysconf(_SC_PHYS_PAGES) * (uint64_t)sysconf(_SC_PAGESIZE);
    size_t own = number_read(root, "/proc/self/status", "RssAnon:", 1024, 0);
    struct settings_machine m = {
        .total = number_read(root, "/proc/meminfo", "MemTotal:", 1024,
                             physical < SIZE_MAX ? (size_t)physical : SIZE_MAX),
    };
    size_t unused = number_read(root, "/proc/meminfo", "MemAvailable:", 1024, m.total);

    m.available = unused < m.total && own < m.total - unused ? unused + own : m.total;
    for (size_t i = 0; i < sizeof hierarchies / sizeof *hierarchies; i++) {
        cgroups_apply(root, &hierarchies[i], own, &m);
    }
    rlimits_apply(&m, number_read(root, "/proc/self/status", "VmSize:", 1024, LIBRARIES_BYTES));
    if (m.below_ceiling >= m.total) { /* a lower hard limit was found later */
        m.ceiling = SETTINGS_CEILING_NONE;
    }
    return m;
}
