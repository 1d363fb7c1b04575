/*
 * inventory.c - reads from the stores and disks of all nodes which version of each key they have:
 * before and after a process ends, and for the report of a failure.
 */
#include "flush_floor.h"
#include "partition_check.h"
#include "proto/record_codec.h"
#include "run_impl.h"
#include "store/store.h"
#include "store/store_replication.h"
#include <assert.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define STOP_NOTICE (2 * USEC_PER_SEC) /* until nodes use a network that has healed */

/* The newest version of each key. */
struct holdings {
    uint64_t *version;
    unsigned keys;
};

static void
holdings_add(const struct holdings *all, struct slice key, uint64_t version)
{
    unsigned number = key_number(key);

    if (number < all->keys && version > all->version[number]) {
        all->version[number] = version;
    }
}

static void
add_record(void *arg, const struct store_record *record)
{
    holdings_add(arg, record->key, record->version);
}

static void
add_memory(const struct holdings *all, struct host *h)
{
    struct holdings to = *all;
    uint64_t cursor = 0;

    while (!store_scan_kinds(h->upkeep_ctx, &cursor, 1000, STORE_ANY, add_record, &to)) {
    }
}

static void
add_disk(const struct holdings *all, const struct host *h)
{
    struct slice rest = slice_of(h->disk.records.ptr, h->disk.records.len);
    struct record r;

    while (h->has_disk && rest.len > 0) {
        enum peer_result read = record_codec_read(&rest, &r);

        assert(read == PEER_OK);
        holdings_add(all, r.key, r.version);
    }
}

/* Adds versions that a node must remember, even if they have expired or were evicted. With a view,
 * only those of the keys that it holds. */
static void
add_applied(const struct holdings *all, const uint64_t *applied, const struct view *v)
{
    for (unsigned key = 0; key < all->keys; key++) {
        char text[KEY_NAME_MAX];
        struct slice name = key_name(key, text);

        if (!v || view_holds(v, name, store_hash(name))) {
            holdings_add(all, name, applied[key]);
        }
    }
}

static void
take_version(void *arg, const struct store_record *record)
{
    *(uint64_t *)arg = record->version;
}

/* The oldest version of a key among the other owners that serve; 0 if there are none. */
static uint64_t
version_served(struct run *r, const struct host *but, unsigned key)
{
    char text[16];
    struct slice name = slice_of(text, (size_t)sprintf(text, "k%u", key));
    uint64_t oldest = UINT64_MAX;

    for (struct host *h = r->host; h < r->host + r->host_count; h++) {
        const struct view *v = h != but && h->running ? atomic_load(&h->node->view) : NULL;
        uint64_t version = 0;

        if (v && view_is_serving(v) && view_holds(v, name, store_hash(name)) &&
            !view_lacks(v, v->self, name, store_hash(name), false)) {
            store_show(h->upkeep_ctx, store_hash(name), STORE_ANY, take_version, &version);
            version = version ? version : *key_probe_applied(r, h->index, key);
            oldest = version < oldest ? version : oldest;
        }
    }
    return oldest == UINT64_MAX ? 0 : oldest;
}

/* A flush_all counts as the node's copy of the records that it removed. */
static void
add_flush(const struct holdings *all, const struct host *h, bool from_disk)
{
    for (unsigned key = 0; key < all->keys; key++) {
        uint64_t floor = from_disk ? flush_floor_of_disk(&h->disk, key)
                                   : flush_floor_of_store(h->node->store, key);

        all->version[key] = floor > all->version[key] ? floor : all->version[key];
    }
}

/* Returns when the records of a process that ends now were lost. Without a disk, a drain that gives
 * up loses them as it leaves the ring: the process only closes its connections after that. */
static usec_t
loss_time(const struct run *r, const struct host *h)
{
    const struct run_ring_state *p = &r->place[h->index];

    return !h->has_disk && p->run == h->runs && p->removed_at != 0 ? p->removed_at : r->world.now;
}

/* True if the disk lacks the process's last flush_all, and so do the nodes that g looks at: the
 * serving owners of the key, or all nodes and disks. */
static bool
gone_has_flush(const struct run *r, const struct host *h, const struct gone *g)
{
    uint64_t floor = flush_floor_of_store(h->node->store, g->key);

    if (!h->has_disk || floor <= flush_floor_of_disk(&h->disk, g->key)) {
        return false;
    }
    return g->for_now ? g->left == 0 && *key_probe_applied(r, h->index, g->key) != 0
                      : g->left < floor;
}

/* Records the versions above `left` as lost, in the way that `how` says. */
static void
gone_add(struct run *r, const struct holdings *left, const struct holdings *had,
         const struct host *h, struct gone how)
{
    for (unsigned key = 0; key < had->keys; key++) {
        if (had->version[key] > left->version[key]) {
            how.key = key;
            how.at = loss_time(r, h);
            how.until = HISTORY_NEVER;
            how.left = left->version[key];
            how.had = had->version[key];
            how.saved = r->saved[h->index * had->keys + key];
            how.has_flush = gone_has_flush(r, h, &how);
            partition_check_gone(&r->history, &how);
        }
    }
}

/* True if the plan has more than this many crashes, leaves and joins of single nodes. A full outage
 * does not count, because the nodes wait for each other. */
static bool
plan_has_churn(const struct plan *p, unsigned more_than)
{
    unsigned count = 0;

    for (unsigned i = 0; i < p->faults; i++) {
        count += !p->fault[i].skip && p->fault[i].kind >= FAULT_CRASH &&
                 p->fault[i].kind != FAULT_DEVICE;
    }
    return count > more_than;
}

/* True if the host could tell every running node during its stop, directly or through others. A
 * node that has started since is no path between the earlier ones. */
static bool
stop_was_heard(const struct run *r, const struct host *h)
{
    usec_t from = h->leaving_at - STOP_NOTICE;
    uint32_t running = 0, earlier = 0;

    for (unsigned i = 0; i < r->host_count; i++) {
        running |= r->host[i].running ? 1u << i : 0;
        earlier |= r->host[i].started_at <= h->leaving_at ? 1u << i : 0;
    }
    return partition_log_kept_joined(&r->history.sides, running, from, r->world.now) &&
           partition_log_kept_joined(&r->history.sides, running & earlier, from, r->world.now);
}

/* Adds what the other processes and all disks have. */
static void
add_others(struct run *r, const struct holdings *left, const struct host *but)
{
    for (struct host *h = r->host; h < r->host + r->host_count; h++) {
        const struct view *v = h->running ? atomic_load(&h->node->view) : NULL;

        if (!v || v->node[v->self].in_ring) { /* the others ignore a new node's flush_all */
            add_flush(left, h, h == but || !h->running);
        }
        if (h != but && h->running) {
            add_memory(left, h);
            add_applied(left, key_probe_applied(r, h->index, 0), v);
        } else {
            add_disk(left, h);
            add_applied(left, r->saved + h->index * left->keys, NULL);
        }
    }
}

void
run_on_removed(struct run *r, struct host *h)
{
    struct holdings left = { sim_alloc(r->plan.keys * sizeof *left.version), r->plan.keys };
    struct holdings had = { sim_alloc(r->plan.keys * sizeof *had.version), r->plan.keys };

    add_memory(&had, h);
    add_others(r, &left, h);
    gone_add(r, &left, &had, h, (struct gone){ .only_misses = stop_was_heard(r, h) });
    free(left.version);
    free(had.version);
}

/* Records what the disk of h lacks. A higher version on another side is no copy of that. */
static void
host_losses_add(struct run *r, const struct holdings *had, const struct host *h)
{
    struct holdings saved = { sim_alloc(had->keys * sizeof *saved.version), had->keys };

    add_flush(&saved, h, true);
    add_disk(&saved, h);
    add_applied(&saved, r->saved + h->index * saved.keys, NULL);
    gone_add(r, &saved, had, h,
             (struct gone){ .for_now = true, .is_of_host = true, .host = h->index });
    free(saved.version);
}

/* Records what is lost with the memory of h. */
static void
memory_lose(struct run *r, struct host *h, bool in_peace)
{
    unsigned keys = r->plan.keys;
    struct holdings left = { .keys = keys }, had = { .keys = keys };
    bool is_apart = partition_log_are_apart(&r->history.sides);

    left.version = sim_alloc(keys * sizeof *left.version);
    had.version = sim_alloc(keys * sizeof *had.version);
    add_memory(&had, h);
    add_flush(&had, h, false);
    add_applied(&had, key_probe_applied(r, h->index, 0), NULL);
    for (unsigned key = 0; key < keys; key++) {
        left.version[key] = version_served(r, h, key);
    }
    if (plan_has_churn(&r->plan, 0) || is_apart) {
        gone_add(r, &left, &had, h, (struct gone){ .for_now = true, .host = h->index });
    }
    if (is_apart && !in_peace) {
        host_losses_add(r, &had, h);
    }
    add_others(r, &left, h);
    gone_add(r, &left, &had, h, (struct gone){ .only_misses = in_peace && stop_was_heard(r, h) });
    free(left.version);
    free(had.version);
}

void
run_on_end(void *arg, struct host *h, bool in_peace)
{
    struct run *r = arg;
    /* A node that stops in time in an otherwise healthy cluster has handed its records over. */
    bool has_handed_over = in_peace && !partition_log_are_apart(&r->history.sides) &&
                           r->world.now - h->leaving_at < plan_drain_timeout(&r->plan) &&
                           !plan_has_churn(&r->plan, !r->plan.halt && !r->plan.outage);

    if (run_current == r && r->plan.nodes > 1 && !has_handed_over) {
        memory_lose(r, h, in_peace);
    }
}

void
run_on_discard(void *arg, struct host *h)
{
    struct run *r = arg;

    memory_lose(r, h, false);
    memset(key_probe_applied(r, h->index, 0), 0, r->plan.keys * sizeof *r->applied);
}

void
run_on_saved(void *arg, struct host *h)
{
    struct run *r = arg;

    memcpy(r->saved + h->index * r->plan.keys, key_probe_applied(r, h->index, 0),
           r->plan.keys * sizeof *r->saved);
    run_flash_on_saved(r, h);
}

void
run_on_started(void *arg, struct host *h)
{
    struct run *r = arg;

    memcpy(key_probe_applied(r, h->index, 0), r->saved + h->index * r->plan.keys,
           r->plan.keys * sizeof *r->saved);
    run_flash_on_started(r, h);
}

void
run_take_inventory(struct run *r, const char *when)
{
    unsigned keys = r->plan.keys;
    uint64_t *version = sim_alloc(r->host_count * keys * sizeof *version);

    for (unsigned i = 0; i < r->host_count; i++) {
        struct holdings one = { version + i * keys, keys };

        if (r->host[i].running) {
            add_memory(&one, &r->host[i]);
        } else {
            add_disk(&one, &r->host[i]);
        }
    }
    partition_check_inventory(&r->history, when, version);
}

static void
print_record(void *arg, const struct store_record *record)
{
    printf("%" PRIx64 "%s%s", record->version & UINT64_C(0xfffffffff), record->tombstone ? "x" : "",
           (const char *)arg);
}

void
run_trace_key(struct run *r)
{
    char key[16], verified[] = "", unverified[] = "?";
    uint64_t hash = store_hash(slice_of(key, (size_t)sprintf(key, "k%d", r->plan.watch)));

    printf("%11.6f key", (double)r->world.now / 1e6);
    for (unsigned i = 0; i < r->host_count; i++) {
        const struct view *v = r->host[i].running ? atomic_load(&r->host[i].node->view) : NULL;

        if (v) {
            printf(" %u%c", i, view_primary(v, slice_of(key, strlen(key)), hash) == v->self ? '='
                                                                                           : ':');
            store_show(r->host[i].upkeep_ctx, hash, STORE_VERIFIED, print_record, verified);
            store_show(r->host[i].upkeep_ctx, hash, STORE_UNVERIFIED, print_record, unverified);
        }
    }
    printf("\n");
}
