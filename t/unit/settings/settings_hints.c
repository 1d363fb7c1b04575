/* Hints for names that are no settings. */
#include "settings/settings.h"

#include <criterion/criterion.h>

static const char *
name_of(const struct setting *row)
{
    return row != NULL ? row->name : "";
}

Test(settings_hints, unknown_name_leads_to_the_setting)
{
    static const char *const rows[][2] = {
        { "MAX_MEMORY_MB", "memory_limit" },  /* foreign, in any case */
        { "replication-factor", "replicas" }, /* with dashes */
        { "node.name", "node_id" },           /* with dots */
        { "conn_limit", "max_connections" },  /* memcached's long option */
        { "ssl_chain_cert", "tls_cert" },     /* its -o option */
        { "memroy-limit", "memory_limit" },   /* mistyped */
        { "copy_rat", "resync_rate" },        /* a mistyped former name */
        { "xyzzy", "" },
        { "", "" },
    };

    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        cr_expect_str_eq(name_of(settings_hint(slice_of(rows[i][0], strlen(rows[i][0])))),
                         rows[i][1], "%s", rows[i][0]);
    }
}

Test(settings_hints, variable_without_the_prefix_is_noticed)
{
    static const char *const rows[][2] = {
        { "MAX_MEMORY_MB=512", "memory_limit" },
        { "MEMORY_LIMIT=1g", "memory_limit" },
        { "MEMCACHED_CACHE_SIZE=512", "memory_limit" },
        { "MAGPIED_PORT=1", "port" },
        { "magpie_port=1", "port" },
        { "REPLICATION_FACTOR=3", "" }, /* replicas is set */
        { "MAGPIE_PORT=1", "" },        /* is read */
        { "USER=me", "" },
        { "XDG_CONFIG_HOME=/", "" },
        { "REDIS_PORT=6379", "" },
        { "MEMCACHED_PORT=tcp://10.0.0.7:11211", "" },
        { "MEMCACHED_PORT_FILENAME=/p", "" },
        { "_", "" },
    };
    static struct settings s;

    settings_defaults(&s);
    cr_assert(!settings_set(&s, "replicas", "3", NULL));
    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        cr_expect_str_eq(name_of(settings_hint_variable(&s, rows[i][0])), rows[i][1], "%s",
                         rows[i][0]);
    }
}
