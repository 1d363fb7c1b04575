/* Tests the short form of the setting zone. */
#include "settings/zone_name.h"

#include "settings/settings.h"
#include "types/cluster.h"

#include <criterion/criterion.h>
#include <criterion/new/assert.h>

static_assert(ZONE_NAME_MAX == CLUSTER_ZONE_MAX, "a short name fits a ring entry");

#define LONGEST "a23456789-123456789-123456789-123456789-123456789-123456789-123"

static struct settings settings;

Test(zone_name, long_names_get_the_same_short_form_in_every_release)
{
    static const struct {
        const char *name, *kept, *why;
    } row[] = {
        { "", "", "no zone" },
        { "ap-southeast-1a", "ap-southeast-1a", "15 bytes stay" },
        { "europe-central-a", "8yzs~-central-a", "16 bytes do not" },
        { "northamerica-northeast1-a", "rz76~rtheast1-a", "the end stays" },
        { "asia-northeast1-a", "ccki~rtheast1-a", "the hash tells regions apart" },
        { LONGEST, "tl9i~456789-123", "the longest label of Kubernetes" },
    };

    for (size_t i = 0; i < sizeof row / sizeof *row; i++) {
        settings_defaults(&settings);
        cr_assert(eq(int, settings_set(&settings, "zone", row[i].name, NULL), ERR_OK));
        cr_expect(strcmp(settings.cluster.zone, row[i].kept) == 0, "%s: %s", row[i].why,
                  settings.cluster.zone);
    }
}

Test(zone_name, name_of_64_bytes_is_refused)
{
    settings_defaults(&settings);
    cr_expect(eq(int, settings_set(&settings, "zone", LONGEST "4", NULL), ERR_RANGE));
}
