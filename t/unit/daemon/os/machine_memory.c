/* The memory of machines and containers, from copies of the kernel's files. */
#define _GNU_SOURCE /* nftw() */
#include "daemon/os/machine_memory.h"

#include <criterion/criterion.h>
#include <ftw.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>

#define MEMINFO "proc/meminfo", "MemTotal:  8388608 kB\nMemFree: 1 kB\nMemAvailable: 4194304 kB\n"
#define V1      "sys/fs/cgroup/memory/"
#define V2      "sys/fs/cgroup/"

static void
file_write(const char *root, const char *name, const char *text)
{
    char path[256];
    FILE *file;

    snprintf(path, sizeof path, "%s/%s", root, name);
    for (char *slash = path + strlen(root); (slash = strchr(slash + 1, '/')) != NULL;) {
        *slash = '\0';
        (void)mkdir(path, 0700);
        *slash = '/';
    }
    file = fopen(path, "w");
    cr_assert(file != NULL && fputs(text, file) >= 0 && fclose(file) == 0, "%s", path);
}

static int
entry_remove(const char *path, const struct stat *st, int kind, struct FTW *walk)
{
    (void)st;
    (void)kind;
    (void)walk;
    return remove(path);
}

Test(machine_memory, lowest_limit_above_the_process_counts,
     .disabled = sizeof(size_t) < 8) /* sizes above 4 GiB */
{
    static const struct {
        const char *why;
        size_t      total, available; /* MiB */
        const char *file[13];         /* names and texts */
    } rows[] = {
        { "no cgroups", 8192, 4096, { MEMINFO } },
        { "the process's own memory is available to it", 8192, 5120,
          { MEMINFO, "proc/self/status", "Name:\tmagpied\nRssAnon:\t 1048576 kB\n" } },
        { "v2 without a limit", 8192, 4096,
          { MEMINFO, "proc/self/cgroup", "0::/a\n", V2 "a/memory.max", "max\n" } },
        { "v2 in a container", 512, 500,
          { MEMINFO, "proc/self/cgroup", "0::/\n", V2 "memory.max", "536870912\n",
            V2 "memory.stat", "anon_thp 0\nanon 12582912\nfile 400000000\n" } },
        { "v2, the parent has the lower limit", 256, 256,
          { MEMINFO, "proc/self/cgroup", "0::/a/b\n", V2 "a/b/memory.max", "536870912\n",
            V2 "a/memory.max", "268435456\n", V2 "c/memory.max", "1048576\n" } },
        { "a limit above the machine's memory", 8192, 4096,
          { MEMINFO, "proc/self/cgroup", "0::/\n", V2 "memory.max", "99999999999\n" } },
        { "v1 without a limit", 8192, 4096,
          { MEMINFO, "proc/self/cgroup", "4:memory:/\n", V1 "memory.limit_in_bytes",
            "9223372036854771712\n" } },
        { "v1 beside v2", 1024, 1023,
          { MEMINFO, "proc/self/cgroup", "5:cpu:/x\n4:memory:/a\n0::/\n",
            V1 "a/memory.limit_in_bytes", "1073741824\n", V1 "a/memory.stat",
            "rss 0\ntotal_rss 1048576\n" } },
        { "v1 in a container, which sees the host's path", 128, 128,
          { MEMINFO, "proc/self/cgroup", "4:memory:/docker/1f\n", V1 "memory.limit_in_bytes",
            "134217728\n" } },
        { "v1, limit on a parent that the container cannot see", 1400, 1400,
          { MEMINFO, V1 "memory.limit_in_bytes", "9223372036854771712\n", V1 "memory.stat",
            "total_rss 0\nhierarchical_memory_limit 1468006400\n" } },
        { "v1, mounted together with another controller", 128, 128,
          { MEMINFO, "proc/self/cgroup", "4:cpu,memory:/a\n", V1 "a/memory.limit_in_bytes",
            "134217728\n" } },
        { "no /proc", 128, 128, { V2 "memory.max", "134217728\n" } },
        { "nonsense", 8192, 4096, { MEMINFO, "proc/self/cgroup", ":\n0:", V2 "memory.max", "-" } },
    };

    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        char root[] = "/tmp/magpie-t-XXXXXX";
        struct settings_machine m;

        cr_assert(mkdtemp(root) != NULL);
        for (const char *const *f = rows[i].file; *f != NULL; f += 2) {
            file_write(root, f[0], f[1]);
        }
        m = machine_memory_read(root);
        cr_expect(m.total >> 20 == rows[i].total && m.available >> 20 == rows[i].available &&
                      m.is_cgroup == (rows[i].total < 8192),
                  "%s: %zu MiB, %zu available", rows[i].why, m.total >> 20, m.available >> 20);
        cr_assert(nftw(root, entry_remove, 8, FTW_DEPTH | FTW_PHYS) == 0);
    }
}
