/* The rates and timeouts that follow a node's size. */
#include "settings/settings.h"

#include <criterion/criterion.h>

Test(settings_pace, defaults_follow_the_size_and_given_values_stay, .disabled = sizeof(size_t) < 8)
{
    static const struct {
        const char *memory, *name, *value;
        uint64_t resync_mib, snapshot_mib;
        usec_t drain_seconds, save_seconds;
        const char *why;
    } rows[] = {
        { "64m", "resync_rate", "auto", 64, 64, 60, 10, "a small node" },
        { "150g", "resync_rate", "auto", 256, 256, 600, 1200, "ten minutes" },
        { "150g", "resync_rate", "64m", 64, 256, 2400, 1200, "the timeout follows the rate" },
        { "150g", "drain_timeout", "1m", 256, 256, 60, 50, "the operator fixes the times" },
        { "1g", "flash_path", "/f:2t", 1024, 64, 2049, 10, "the highest rate" },
    };
    static struct settings s;
    struct err_detail d = { "" };

    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        settings_defaults(&s);
        cr_assert_eq(settings_set(&s, "memory_limit", rows[i].memory, &d), ERR_OK, "%s", d.text);
        cr_assert_eq(settings_set(&s, rows[i].name, rows[i].value, &d), ERR_OK, "%s", d.text);
        cr_expect_eq(settings_resync_rate(&s) >> 20, rows[i].resync_mib, "%s", rows[i].why);
        cr_expect_eq(settings_snapshot_rate(&s) >> 20, rows[i].snapshot_mib, "%s", rows[i].why);
        cr_expect_eq(settings_drain_timeout(&s) / USEC_PER_SEC, rows[i].drain_seconds, "%s",
                     rows[i].why);
        cr_expect_eq(settings_flash_save_time(&s, 100 * USEC_PER_SEC) / USEC_PER_SEC,
                     rows[i].save_seconds, "%s", rows[i].why);
    }
}
