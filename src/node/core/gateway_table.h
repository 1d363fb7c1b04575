/*
 * gateway_table.h - lists the gateways that are connected to this node, with their last reports.
 *
 * Any thread. Tested in t/unit/node/forward/gateway_server.c.
 */
#pragma once
#include "base/clock.h"
#include "crypto/keyring.h"
#include "types/app_report.h"
#include "types/client_addr.h"
#include "types/gateway_report.h"
#include <stddef.h>

#define GATEWAY_TABLE_SILENT (15 * USEC_PER_SEC) /* an older report is out of date */
#define GATEWAY_TABLE_GRACE  (10 * USEC_PER_SEC) /* for a tenant's gateway to fetch new keys */

struct gateway_row {
    void *link; /* reserved for base/row_table.h */
    bool is_open;
    struct conn_addr from;
    usec_t heard; /* time of the report */
    struct gateway_report report;
    bool reports_apps;                   /* false for an older release */
    bool is_unrestricted;                /* tenant_is_bypassed() there */
    char tenant[KEYRING_TENANT_MAX + 1]; /* of the key that it has proved; may be empty */
    struct app_clients clients;
    struct app_findings findings;
};

/* True if a rotation has to wait for the gateway. digest and age are those of this node's keys. A
 * tenant's gateway counts only for a while, because its report may be false. */
static inline bool
gateway_table_is_behind(const struct gateway_row *row, uint32_t digest, usec_t age)
{
    return row->report.keys != digest && (row->tenant[0] == '\0' || age < GATEWAY_TABLE_GRACE);
}

struct gateway_table;

/* Returns NULL if out of memory. */
struct gateway_table *gateway_table_new(void);
/* NULL is allowed. */
void gateway_table_free(struct gateway_table *t);

/* Copies value into a row, or into a new one if row is NULL. Returns that row, or NULL if out of
 * memory. */
struct gateway_row *gateway_table_put(struct gateway_table *t, struct gateway_row *row,
                                      const struct gateway_row *value);
void gateway_table_close(struct gateway_table *t, struct gateway_row *row);

/* True if this process of a gateway is connected. */
bool gateway_table_has(struct gateway_table *t, node_id id, uint64_t nonce);
/* Copies the next open row; *cursor starts at 0. Returns false at the end. */
bool gateway_table_next(struct gateway_table *t, size_t *cursor, struct gateway_row *ret);

struct gateway_table_sum {
    uint64_t connections; /* of clients */
    unsigned older;       /* gateways without reports_apps */
};

/* Adds up the gateways that are not silent. */
struct gateway_table_sum gateway_table_sum(struct gateway_table *t, usec_t now);

/* Adds change to the number of all their connections, and returns the result. */
unsigned gateway_table_links(struct gateway_table *t, int change);

/* Notes, and tells, that a client has asked for the nodes, by which it can bypass gateways. */
void gateway_table_note_discovery(struct gateway_table *t);
bool gateway_table_has_discovery(const struct gateway_table *t);
