#include "ledger.h"
#include "../engine/sim_clock.h"
#include <stdio.h>
#include <stdlib.h>

#define PRINTED_MAX 24u /* calls of a key, apart from its sets */

uint32_t
ledger_add(struct ledger *l, struct call c)
{
    unsigned list = c.verb >= VERB_PREFIX ? LEDGER_NO_KEY : c.key;

    if (l->count + 1 >= l->size) {
        l->size = l->size > 0 ? 2 * l->size : 4096;
        l->call = realloc(l->call, l->size * sizeof *l->call);
        sim_need(l->call != NULL);
    }
    c.written = l->written;
    c.ended = INT64_MAX;
    c.bumps = -1;
    l->written += c.size;
    l->count++;
    if (c.verb != VERB_STATUS) {
        c.previous = l->last[list];
        l->last[list] = l->count;
    }
    l->call[l->count] = c;
    return l->count;
}

const char *
ledger_name(unsigned key)
{
    static char name[16];

    snprintf(name, sizeof name, "%c:%c:%u", "oaq"[ledger_level(key) % LEVELS],
             "rcls"[ledger_group(key)], key % LEDGER_GROUP_KEYS);
    return name;
}

static void
call_print(const struct call *c, uint32_t number)
{
    static const char *const verb[VERBS] = { "look", "get",    "touch",  "gat",   "set",   "add",
                                             "bump", "delete", "prefix", "flush", "status" };
    static const char *const outcome[] = { "pending", "ok", "miss", "exists", "error", "lost" };

    fprintf(stderr, "  %6u %-6s %-7s at %u, %.4f to %.4f, ttl %u, after %llu KB", number,
            verb[c->verb], outcome[c->outcome], c->door, (double)c->began / 1e6,
            c->ended == INT64_MAX ? 0. : (double)c->ended / 1e6, c->ttl,
            (unsigned long long)c->written >> 10);
    if (c->value != 0) {
        fprintf(stderr, ": value %u + %d, until %.0f", c->value, c->bumps,
                c->expires == INT64_MAX ? -1. : (double)c->expires / 1e6);
    }
    fputc('\n', stderr);
}

void
ledger_print(const struct ledger *l, unsigned key)
{
    unsigned printed = 0;

    for (uint32_t i = l->count; i > 0; i--) {
        const struct call *c = &l->call[i];
        bool covers = c->verb == VERB_PREFIX && c->key == key - key % LEDGER_GROUP_KEYS;

        if (c->verb == VERB_FLUSH || covers ||
            (c->verb < VERB_PREFIX && c->key == key &&
             (printed++ < PRINTED_MAX || c->verb == VERB_SET))) {
            call_print(c, i);
        }
    }
}
