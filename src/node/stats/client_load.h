/*
 * client_load.h - samples the commands and bytes of clients by their address, for "stats clients".
 *
 * A client counts at the node that it is connected to, whichever node executes its commands.  Its
 * bytes are the keys and values that it sends, and all replies.  Other nodes and the dashboard are
 * no clients.  Large transfers have a sampler of their own, as in hotkeys.h.
 *
 * All calls: the worker's thread, unless noted.  Tested in t/cluster/usage.py.
 */
#pragma once
#include "node/core/client.h"
#include "node/stats/heavy_hitters.h"

#define CLIENT_LOAD_NAME_MAX sizeof(((struct addr *)0)->ip)

/* These take the samples that are due. */
void client_load_note_batch(const struct client *d, unsigned n);
void client_load_note_bytes(const struct client *d, struct sampler *s, size_t bytes);

/* Counts the first n commands of the worker's batch, without values that are yet to come. */
static inline void
client_load_batch(const struct client *d, struct worker *w, unsigned n)
{
    w->samplers.requests.left -= (int32_t)n;
    if (__builtin_expect(w->samplers.requests.left < 0, 0)) {
        client_load_note_batch(d, n);
    }
}

/* Counts bytes of replies, or a value that is streamed. */
static inline void
client_load_bytes(const struct client *d, struct worker *w, size_t bytes)
{
    if (__builtin_expect(bytes >= WORKER_SAMPLE_LARGE, 0)) {
        if (sampler_is_due(&w->samplers.large_transfers)) {
            client_load_note_bytes(d, &w->samplers.large_transfers, bytes);
        }
    } else if (sampler_is_due(&w->samplers.transfers)) {
        client_load_note_bytes(d, &w->samplers.transfers, bytes);
    }
}

/* Lists the busiest addresses.  Returns false if out of memory.  Any thread. */
MUST_CHECK bool client_load_list(const struct node *n, usec_t now, struct heavy_hitters_list *ret);
/* Puts the busiest of them into a gateway's next reports.  Any thread. */
void client_load_report(const struct node *n, usec_t now);
/* Returns the address of a row as text, which may be in out. */
const char *client_load_print(const struct heavy_hitters_row *row, char out[ADDR_TEXT_MAX]);
