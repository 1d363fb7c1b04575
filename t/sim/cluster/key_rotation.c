/*
 * key_rotation.c - simulates an operator rotating the gossip keys continuously, in every second
 * run.
 *
 * The operator checks all hosts, including stopped ones, before using or removing a key. A node
 * that shares no key with the others could never rejoin.
 */
#include "run_impl.h"
#include "sim_conn.h"

#define OPERATOR_EVERY (400 * USEC_PER_MSEC)
#define KEYS_WANTED    3u

static void
key_draw(struct run *r, uint8_t bytes[KEYRING_KEY])
{
    for (unsigned i = 0; i < KEYRING_KEY; i++) {
        bytes[i] = (uint8_t)rng_below(&r->keys_rng, 256);
    }
}

/* True if every host that ever ran has this key. */
static bool
all_have(const struct run *r, uint64_t id)
{
    for (unsigned i = 0; i < r->host_count; i++) {
        if (r->host[i].runs > 0 && !keyring_find(&r->host[i].keys, id)) {
            return false;
        }
    }
    return true;
}

static void
operator_works(struct run *r, struct host *h)
{
    static const char *const word[] = {
        [KEYRING_INSTALL] = "installs", [KEYRING_USE] = "uses", [KEYRING_REMOVE] = "removes",
    };
    enum keyring_change what = h->keys.count < KEYS_WANTED ? KEYRING_INSTALL : KEYRING_REMOVE;
    uint64_t id = h->keys.key[rng_below(&r->keys_rng, h->keys.count)].id;
    struct membership_out out = { 0 };
    uint8_t fresh[KEYRING_KEY];
    err_t e;

    if (rng_below(&r->keys_rng, 2) == 0) {
        what = KEYRING_USE;
    }
    if ((what == KEYRING_USE && !all_have(r, id)) ||
        (what == KEYRING_REMOVE && !all_have(r, h->keys.key[0].id))) {
        return;
    }
    key_draw(r, fresh);
    e = membership_key(h->control, what, id, fresh, host_now(h), &out);
    sim_trace(&r->world, "node %u: %s a key: %s", h->index, word[what], e ? err_text(e) : "done");
    r->key_changes += !e;
    host_obey(h, &out);
}

static void
operator_comes(void *arg)
{
    struct run *r = arg;
    struct host *h = &r->host[rng_below(&r->keys_rng, r->host_count)];

    if (r->calm) {
        return;
    }
    timer_set(&r->world, &r->operator, r->world.now + OPERATOR_EVERY);
    if (h->running && h->control && host_is_able(h) && host_quota_wait(h) == 0) {
        operator_works(r, h);
    }
}

void
run_begin_keys(struct run *r)
{
    struct keyring ring = { 0 };
    uint8_t bytes[KEYRING_KEY];

    rng_init(&r->keys_rng, r->world.seed ^ UINT64_C(0x6b657973));
    timer_init(&r->operator, operator_comes, r);
    if (r->world.seed % 2 == 0 || r->mutant != MUTANT_NOTHING || r->plan.fixed) {
        return;
    }
    key_draw(r, bytes);
    sim_need(keyring_install(&ring, bytes, 0) == ERR_OK);
    ring.stamp = 0;
    for (unsigned i = 0; i < r->host_count; i++) {
        r->host[i].keys = ring;
    }
    timer_set(&r->world, &r->operator, r->world.now + OPERATOR_EVERY);
}

void
run_give_keys(struct run *r, struct host *h)
{
    for (unsigned i = 0; h->runs == 0 && i < r->host_count; i++) {
        if (r->host[i].keys.stamp > h->keys.stamp) {
            h->keys = r->host[i].keys;
        }
    }
}

bool
run_keys_differ(const struct run *r)
{
    for (unsigned i = 0; i < r->host_count; i++) {
        const struct host *a = &r->host[i];

        for (unsigned j = 0; a->running && a->control && j < i; j++) {
            const struct host *b = &r->host[j];

            if (b->running && b->control && !run_is_cut(r, i, j) &&
                keyring_digest(&a->keys) != keyring_digest(&b->keys)) {
                return true;
            }
        }
    }
    return false;
}
