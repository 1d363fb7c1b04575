/*
 * stats_gateways.c - answers "stats gateways".
 *
 * Tested in t/unit/node/forward/gateway_server.c and t/cluster/gateways.py.
 */
#include "base/hash.h"
#include "encoding/uri.h"
#include "node/core/gateway_table.h"
#include "node/stats/stats.h"

/* A tenant's gateway could report the id of another, and hide that one from the list. */
static uint64_t
gateway_id(const struct gateway_row *row)
{
    uint64_t id = row->report.id;
    uint64_t part[] = { id, hash_bytes(row->tenant, strlen(row->tenant)), id };

    return row->tenant[0] != '\0' ? hash_bytes(part, sizeof part) >> 1 : id;
}

static void
gateway_emit(struct stats_sink *s, const struct gateway_row *row)
{
    const struct gateway_report *g = &row->report;
    char tenant[URI_TEXT_MAX(KEYRING_TENANT_MAX) + 1] = "";

    if (!s->tenant) {
        tenant[uri_encode(slice_of(row->tenant, strlen(row->tenant)), tenant)] = '\0';
    }
    stats_set_prefix(s, "%016llx", (unsigned long long)gateway_id(row));
#define STATS_ROWS ROWS_OF_GATEWAY
#include "node/stats/stats_rows.def"
}

void
stats_gateways_emit(struct stats_sink *s)
{
    struct gateway_row row;

    for (size_t at = 0; gateway_table_next(s->worker->node->gateways, &at, &row);) {
        gateway_emit(s, &row);
    }
}
