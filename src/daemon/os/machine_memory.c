#include "daemon/os/machine_memory.h"
#include "base/num.h"
#include "daemon/os/small_file.h"

#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#define FILE_MAX 8192 /* bytes */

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

static const char *
line_next(const char *line)
{
    line += strcspn(line, "\n");
    return line + (*line == '\n');
}

/* Returns the number after label at the start of a line, times unit, or otherwise. */
static size_t
number_read(const char *folder, const char *name, const char *label, size_t unit, size_t otherwise)
{
    char text[FILE_MAX];

    text_read(folder, name, text);
    for (const char *line = text; *line != '\0'; line = line_next(line)) {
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

/* Returns the path in the line "ID:CONTROLLER:PATH", or an empty one. */
static struct slice
cgroup_find(const char *text, const char *controller)
{
    size_t len = strlen(controller);

    for (const char *line = text; *line != '\0'; line = line_next(line)) {
        const char *at = line + strspn(line, "0123456789");

        if (*at == ':' && strncmp(at + 1, controller, len) == 0 && at[1 + len] == ':') {
            return slice_of(at + len + 2, strcspn(at + len + 2, "\n"));
        }
    }
    return SLICE("");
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
        size_t limit, others, left;

        *slash = '\0';
        limit = number_read(folder, h->limit, "", 1, SIZE_MAX);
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
    return m;
}
