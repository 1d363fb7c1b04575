/*
 * settings_pace.c - derives rates and timeouts that are "auto" from the size of the node.
 *
 * Tested in t/unit/settings/settings_pace.c.
 */
#include "settings/settings.h"

#define MIB ((uint64_t)1 << 20)

#define TRANSFER_SECONDS 600u /* for all that a node holds */
#define RATE_MAX         (1024 * MIB)
#define SAVE_RATE        (128 * MIB) /* of a slow device */
#define SAVE_MIN         (10 * USEC_PER_SEC)
#define SAVE_MAX         (1800 * USEC_PER_SEC)

static uint64_t
capacity_bytes(const struct settings *s)
{
    struct settings_flash_file file[SETTINGS_FLASH_FILES_MAX];
    uint64_t bytes = SETTINGS_LIVE(s->store.memory_limit);

    for (unsigned i = settings_has_flash(s) ? settings_flash_files(s, file) : 0; i-- > 0;) {
        bytes += file[i].bytes;
    }
    return bytes;
}

static uint64_t
rate_for(uint64_t bytes, uint64_t least)
{
    uint64_t rate = bytes / TRANSFER_SECONDS;

    return rate < least ? least : rate < RATE_MAX ? rate : RATE_MAX;
}

uint64_t
settings_resync_rate(const struct settings *s)
{
    uint64_t rate = SETTINGS_LIVE(s->cluster.resync_rate);

    return SETTINGS_LIVE(s->chosen[SETTING_resync_rate]) ? rate : rate_for(capacity_bytes(s), rate);
}

uint64_t
settings_snapshot_rate(const struct settings *s)
{
    uint64_t rate = SETTINGS_LIVE(s->disk.snapshot_rate);

    return SETTINGS_LIVE(s->chosen[SETTING_snapshot_rate])
               ? rate
               : rate_for(SETTINGS_LIVE(s->store.memory_limit), rate);
}

bool
settings_stop_is_elastic(const struct settings *s)
{
    return !SETTINGS_LIVE(s->chosen[SETTING_drain_timeout]);
}

usec_t
settings_drain_timeout(const struct settings *s)
{
    usec_t least = SETTINGS_LIVE(s->cluster.drain_timeout);

    if (!settings_stop_is_elastic(s) || settings_is_gateway(s)) {
        return least;
    }
    usec_t transfer = (usec_t)(capacity_bytes(s) / settings_resync_rate(s)) * USEC_PER_SEC;

    return transfer > least ? transfer : least;
}

usec_t
settings_flash_save_time(const struct settings *s, usec_t left)
{
    usec_t time = (usec_t)(SETTINGS_LIVE(s->store.memory_limit) / SAVE_RATE) * USEC_PER_SEC;

    time = settings_stop_is_elastic(s) || time < left / 2 ? time : left / 2;
    return time < SAVE_MIN ? SAVE_MIN : time < SAVE_MAX ? time : SAVE_MAX;
}
