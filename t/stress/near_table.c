/*
 * near_table.c - threads read one key through a shared copy, and write it, as a gateway's do.
 *
 * A counter stands for the primary's value. No copy may be older than a write that has ended, and
 * each thread that waits for a claim must be woken.
 */
#include "node/core/near_table.h"
#include "effort.h"

#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>

#define THREADS 4u
#define STRIPE  7u

static struct near_table *table;
static _Atomic uint64_t value, acknowledged, woken, hits, wrong;
static _Atomic unsigned started;
static pthread_mutex_t copy_lock = PTHREAD_MUTEX_INITIALIZER;
static struct copy {
    uint64_t ticket, value;
} copy;

static void
key_write(unsigned stripe)
{
    near_table_begin_write(table, stripe);
    sched_yield();
    atomic_fetch_add(&value, 1);
    near_table_end_write(table, stripe);
    atomic_fetch_add(&acknowledged, 1);
}

static void
key_fetch(uint64_t ticket)
{
    struct copy fresh = { ticket, value };

    sched_yield();
    pthread_mutex_lock(&copy_lock);
    copy = fresh;
    pthread_mutex_unlock(&copy_lock);
    if (near_table_release(table, STRIPE)) {
        woken = UINT64_MAX;
    }
}

/* A lost wake-up hangs here. */
static void
key_await(uint64_t claim, unsigned self)
{
    uint64_t bit = UINT64_C(1) << self;

    for (bool waits = claim_await(near_table_cell(table, STRIPE), claim); waits;) {
        while (!(atomic_fetch_and(&woken, ~bit) & bit)) {
            sched_yield();
        }
        waits = claim_is_awaited(near_table_cell(table, STRIPE), claim);
    }
}

static void
key_read(unsigned self)
{
    uint64_t least = acknowledged, ticket = near_table_ticket(table, STRIPE);
    uint64_t claim = *near_table_cell(table, STRIPE);

    pthread_mutex_lock(&copy_lock);
    struct copy found = copy;
    pthread_mutex_unlock(&copy_lock);
    if (ticket == 0) {
        sched_yield();
    } else if (found.ticket == ticket) {
        (void)near_table_count_hit(table, STRIPE);
        atomic_fetch_add(found.value >= least ? &hits : &wrong, 1);
    } else if (claim_state(claim, 0) == CLAIM_STATE_OPEN) {
        key_await(claim, self);
    } else if (claim_replace(near_table_cell(table, STRIPE), claim, claim_of(USEC_PER_SEC, 0))) {
        key_fetch(ticket);
    }
}

static void *
worker_main(void *arg)
{
    unsigned self = atomic_fetch_add(&started, 1);

    for (unsigned round = 0; round < effort(200, 5000); round++) {
        for (unsigned i = 0; i < 10 + self; i++) {
            key_read(self);
        }
        key_write(round % 4 == 0 ? NEAR_TABLE_ALL : STRIPE);
    }
    return arg;
}

int
main(void)
{
    pthread_t threads[THREADS];

    table = near_table_new();
    for (unsigned i = 0; i < THREADS; i++) {
        if (!table || pthread_create(&threads[i], NULL, worker_main, NULL) != 0) {
            abort();
        }
    }
    for (unsigned i = 0; i < THREADS; i++) {
        pthread_join(threads[i], NULL);
    }
    free(table);
    printf("near_table: %llu copies were right, %llu wrong\n", (unsigned long long)hits,
           (unsigned long long)wrong);
    return wrong != 0 || hits == 0;
}
