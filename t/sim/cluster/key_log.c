#include "key_log.h"
#include "../engine/sim_clock.h"
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

void
key_log_add(struct key_log *l, const struct key_event *e)
{
    if (l->count == l->size) {
        l->size = l->size ? 2 * l->size : 16;
        l->event = realloc(l->event, l->size * sizeof *l->event);
        sim_need(l->event);
    }
    l->event[l->count++] = *e;
}

void
key_log_fini(struct key_log *l)
{
    free(l->event);
}

void
key_log_print(const struct key_log *l)
{
    static const char *const word[] = { "sees",   "misses",           "stores",
                                        "counts", "deletes",          "evicts",
                                        "voids",  "clears",           "sees no owner",
                                        "doubts", "finds it too old", "passes its version on" };

    fprintf(stderr, "what the nodes did with it:\n");
    for (const struct key_event *e = l->event; e < l->event + l->count; e++) {
        fprintf(stderr,
                "  %11.6f node %u %s, operation %u, owners %x, from %" PRIx64 " to %" PRIx64 "\n",
                (double)e->at / 1e6, e->host, word[e->kind], e->number, e->owners, e->before,
                e->version);
    }
}

unsigned
key_log_count(const struct key_log *l, enum key_event_kind kind, usec_t from, usec_t until)
{
    unsigned count = 0;

    for (size_t i = 0; i < l->count && l->event[i].at <= until; i++) {
        count += l->event[i].kind == kind && l->event[i].at >= from;
    }
    return count;
}

bool
key_log_has(const struct key_log *l, enum key_event_kind kind, uint64_t version)
{
    for (const struct key_event *e = l->event; e < l->event + l->count; e++) {
        if (e->kind == kind && e->version >= version) {
            return true;
        }
    }
    return false;
}

bool
key_log_was_evicted(const struct key_log *l, uint64_t version, usec_t from, usec_t until)
{
    for (size_t i = 0; i < l->count && l->event[i].at <= until; i++) {
        const struct key_event *e = &l->event[i];

        if (e->kind == KEY_EVICTED && e->at >= from && e->version >= version) {
            return true;
        }
    }
    return false;
}

uint32_t
key_log_hosts(const struct key_log *l, uint32_t number, usec_t from, usec_t until)
{
    uint32_t hosts = 0;

    for (size_t i = 0; i < l->count && l->event[i].at <= until; i++) {
        const struct key_event *e = &l->event[i];

        if (key_event_is_command(e) && e->at >= from && (e->number == 0 || e->number == number)) {
            hosts |= 1u << e->host | e->owners;
        }
    }
    return hosts;
}
