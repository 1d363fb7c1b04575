#include "copies.h"
#include "cluster/view.h"
#include "ledger.h"
#include "store/store.h"
#include "store/store_replication.h"
#include <string.h>

#define EXPIRES_SOON 5u /* seconds */

static void
record_take(void *ret, const struct store_record *r)
{
    if (!r->tombstone) {
        *(struct store_record *)ret = *r;
    }
}

/* The version is 0 if the node lacks the key. */
static struct store_record
record_of(const struct host *h, uint64_t hash)
{
    struct store_record r = { .version = 0 };

    store_show(h->upkeep_ctx, hash, STORE_VERIFIED | STORE_NO_VALUES, record_take, &r);
    return r;
}

static void
key_assert(struct testbed *t, const struct host *primary, const char *name)
{
    struct slice key = slice_of(name, strlen(name));
    uint64_t hash = store_hash(key);
    const struct view *v = atomic_load(&primary->node->view);
    struct store_record own = record_of(primary, hash);

    if (view_primary(v, key, hash) != v->self || own.version == 0 ||
        (own.expires != 0 && own.expires <= store_seconds(primary->upkeep_ctx) + EXPIRES_SOON)) {
        return;
    }
    for (const struct host *h = t->host; h < t->host + SCENARIO_MACHINES; h++) {
        if (!h->running || scenario_is_witness(t->scenario, h->index)) {
            continue;
        }
        struct store_record copy = record_of(h, hash);

        if (view_holds(atomic_load(&h->node->view), key, hash) &&
            (copy.version != own.version || copy.touches != own.touches ||
             copy.standing == STORE_SPARE)) {
            scenario_print(t->scenario);
            sim_fail(&t->world, "node %u has no lasting copy of key %s", h->index, name);
        }
    }
}

void
copies_assert(struct testbed *t)
{
    if (t->scenario->top_level == LEVEL_ONE) {
        return;
    }
    for (unsigned key = ledger_key(LEVEL_ALL, GROUP_REGISTER, 0); key < LEDGER_KEYS; key++) {
        for (unsigned i = 0; i < SCENARIO_MACHINES; i++) {
            if (t->host[i].running && !scenario_is_witness(t->scenario, i)) {
                key_assert(t, &t->host[i], ledger_name(key));
            }
        }
    }
}
