/* memory_limit: its numbers, "auto", and the checks against the machine. */
#include "settings/settings.h"

#include <criterion/criterion.h>

#define MIB ((size_t)1 << 20)

static struct settings s;

static void
machine_has(size_t mib)
{
    settings_defaults(&s);
    s.machine = (struct settings_machine){ .total = mib * MIB, .available = mib * MIB / 2 };
}

Test(settings_memory, option_and_setting_take_the_same_numbers,
     .disabled = sizeof(size_t) < 8) /* sizes above 4 GiB */
{
    static const struct {
        const char *text;
        size_t      by_letter, by_name; /* MiB */
    } rows[] = {
        { "64", 64, 64 },         { "64m", 64, 64 },      { "64MB", 64, 64 },
        { "64Mi", 64, 64 },       { "2GiB", 2048, 2048 }, { "1048575", 1048575, 1048575 },
        { "67108864", 64, 64 },   { "auto", 3072, 3072 },
        { "2097152", 2097152, 2 }, /* valid as megabytes and as bytes: both keep their meaning */
    };

    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        machine_has(4096);
        cr_expect(!settings_set_letter(&s, 'm', rows[i].text, NULL) &&
                      s.store.memory_limit == rows[i].by_letter * MIB, "-m %s", rows[i].text);
        machine_has(4096);
        cr_expect(!settings_set(&s, "memory_limit", rows[i].text, NULL) &&
                      s.store.memory_limit == rows[i].by_name * MIB, "%s", rows[i].text);
    }
}

Test(settings_memory, total_of_the_buffers_follows_a_large_cache, .disabled = sizeof(size_t) < 8)
{
    static const size_t mib[][2] = { { 64, 32 }, { 1024, 64 }, { 16384, 64 }, { 524288, 2048 } };

    for (size_t i = 0; i < sizeof mib / sizeof *mib; i++) {
        machine_has(4096);
        s.store.memory_limit = mib[i][0] * MIB;
        cr_expect_eq(settings_buffer_total(&s), mib[i][1] * MIB, "-m %zu", mib[i][0]);
    }
}

Test(settings_memory, auto_leaves_room_for_the_rest_of_the_process,
     .disabled = sizeof(size_t) < 8) /* sizes above 4 GiB */
{
    static const size_t rows[][2] = { { 64, 16 }, { 128, 32 }, { 256, 141 }, { 512, 374 },
                                      { 1024, 768 }, { 65536, 49152 } };

    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        cr_expect_eq(settings_memory_auto(rows[i][0] * MIB), rows[i][1] * MIB, "%zu", rows[i][0]);
    }
}

Test(settings_memory, limit_beyond_the_machine_is_refused_with_figures)
{
    struct err_detail d;

    machine_has(512);
    cr_assert(!settings_set(&s, "memory_limit", "512m", NULL));
    cr_expect(!settings_check(&s, &d));
    cr_expect(settings_memory_check_free(s.store.memory_limit, &s.machine, &d));
    cr_expect(strstr(d.text, "512 MiB exceed the 256 MiB that are free"), "%s", d.text);
    cr_expect(!settings_memory_check_free(256 * MIB, &s.machine, &d));

    cr_assert(!settings_set(&s, "memory_limit", "513m", NULL));
    s.machine.is_cgroup = true;
    cr_expect(settings_check(&s, &d));
    cr_expect_str_eq(d.text, "memory_limit (-m): 513 MiB exceed this container's limit (cgroup) of "
                             "512 MiB; lower it, or use auto (374 MiB)");
    cr_assert(!settings_set(&s, "memory_file", "/mnt/pmem/items", NULL));
    cr_expect(!settings_check(&s, &d), "a memory file may be on a larger device");

    machine_has(32);
    cr_expect(!settings_check(&s, &d), "the default starts everywhere");
    cr_assert(!settings_set_letter(&s, 'L', NULL, NULL));
    cr_expect(settings_check(&s, &d), "unless it is taken at once");
}
