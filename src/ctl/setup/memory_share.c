#include "ctl/setup/memory_share.h"
#include "base/lines.h"
#include "base/num.h"
#include "ctl/setup/conf_text.h"

#include <dirent.h>
#include <inttypes.h>
#include <limits.h>
#include <stdio.h>

#define MIB_SHIFT     20
#define FILE_BYTES    8192
#define MEMCACHED_MIB 64 /* its default */
#define DIGITS_MAX    12 /* so that no sum overflows */

/* Returns the start of a file, which is empty if it cannot be read. Valid until room is reused. */
static struct slice
text_read(const char *folder, const char *name, char room[FILE_BYTES])
{
    char path[PATH_MAX];
    bool fits = (size_t)snprintf(path, sizeof path, "%s/%s", folder, name) < sizeof path;
    FILE *file = fits ? fopen(path, "re") : NULL;
    size_t len = file ? fread(room, 1, FILE_BYTES, file) : 0;

    if (file) {
        fclose(file);
    }
    return slice_of(room, len);
}

uint64_t
memory_share_number(struct slice text, const char *label)
{
    while (text.len > 0) {
        struct slice line = slice_take(&text, '\n');
        uint64_t number;

        if (slice_starts(line, slice_of(label, strlen(label)))) {
            line = slice_before(lines_trim(slice_from(line, strlen(label))), ' ');
            return line.len <= DIGITS_MAX && num_parse_u64(line, &number) ? number : 0;
        }
    }
    return 0;
}

uint64_t
memory_share_limit(struct slice arguments)
{
    uint64_t mib = MEMCACHED_MIB;

    while (arguments.len > 0) {
        struct slice word = slice_take(&arguments, '\0');
        bool has_own_word = slice_is_listed(word, "-m --memory-limit", ' ');
        uint64_t given = has_own_word ? memory_share_number(slice_take(&arguments, '\0'), "")
                                      : memory_share_number(word, "-m") +
                                            memory_share_number(word, "--memory-limit=");

        mib = given > 0 ? given : mib;
    }
    return mib;
}

/* Returns the MiB that all memcached processes have, or may still take. */
static uint64_t
memcached_mib(const char *root)
{
    char proc[PATH_MAX], folder[PATH_MAX + NAME_MAX + 1], room[FILE_BYTES];
    uint64_t sum = 0;

    snprintf(proc, sizeof proc, "%s/proc", root);
    DIR *all = opendir(proc);

    for (const struct dirent *one; all && (one = readdir(all)) != NULL;) {
        snprintf(folder, sizeof folder, "%s/%s", proc, one->d_name);
        if (slice_is(text_read(folder, "comm", room), "memcached\n")) {
            uint64_t resident =
                memory_share_number(text_read(folder, "status", room), "VmRSS:") / 1024;

            sum += num_max_u64(resident, memory_share_limit(text_read(folder, "cmdline", room)));
        }
    }
    if (all) {
        closedir(all);
    }
    return sum;
}

/* Returns the MiB of the machine, or of the container that stands for it; 0 if unknown. */
static uint64_t
machine_mib(const char *root)
{
    static const char *const limits[] = { "sys/fs/cgroup/memory.max",
                                          "sys/fs/cgroup/memory/memory.limit_in_bytes" };
    char room[FILE_BYTES];
    uint64_t mib = memory_share_number(text_read(root, "proc/meminfo", room), "MemTotal:") / 1024;

    for (size_t i = 0; i < sizeof limits / sizeof *limits; i++) {
        uint64_t limit = memory_share_number(text_read(root, limits[i], room), "") >> MIB_SHIFT;

        mib = limit > 0 ? num_min_u64(mib, limit) : mib;
    }
    return mib;
}

/* Returns what "auto" gives a node on a machine of this size. */
static size_t
auto_mib(uint64_t machine)
{
    size_t bytes = (size_t)num_min_u64(machine, SIZE_MAX >> MIB_SHIFT) << MIB_SHIFT;

    return settings_memory_auto(bytes) >> MIB_SHIFT;
}

const char *
memory_share_apply(struct file_set *s, const char *conf)
{
    const char *value = conf_text_value(s, conf, SETTING_memory_limit);
    uint64_t taken = memcached_mib(s->root), total = machine_mib(s->root);

    if (!value || strcmp(value, "auto") != 0 || total == 0 || taken == 0) {
        return conf;
    }
    const char *max = file_set_text(s, "%" PRIu64 "m  # room to grow", total);

    if (conf_text_parse(s, "magpie.conf", conf)->store.memory_max == 0) {
        conf = conf_text_assign(s, conf, SETTING_memory_max, max);
    }
    size_t mib = auto_mib(total > taken ? total - taken : 1);

    fprintf(stderr,
            "magpiectl: memcached takes %" PRIu64 " of %" PRIu64 " MiB, so the node gets %zu MiB; "
            "install again once memcached has stopped\n",
            taken, total, mib);
    return conf_text_assign(s, conf, SETTING_memory_limit,
                            file_set_text(s, "%zum  # beside memcached", mib));
}
