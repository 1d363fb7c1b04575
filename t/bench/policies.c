/*
 * policies.c - prints the hit ratios of LRU, S3-FIFO, W-TinyLFU and GDSF on a trace from stdin.
 *
 * usage: policies MIB
 *
 * The trace has the format of replay.c.  Every line is a get, and a key is one letter and a number
 * below KEYS.  An item takes its key, its value and memcached's header; no memory is wasted.
 *
 *   S3-FIFO     Yang et al., SOSP 2023: a small queue of 10 %, a main queue and a ghost queue
 *   W-TinyLFU   Einziger et al., 2017: a window of 1 % before a segmented LRU; exact counters
 *   GDSF        Cherkasova, 1998: evicts the lowest frequency per byte, with aging
 */
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define KEYS   (1u << 23)
#define HEADER 59u

enum queue { NOWHERE, SMALL, MAIN, PROTECTED, GHOST, QUEUES };

/* The first QUEUES entries are the heads of circular lists; `next` of a head is the oldest. */
struct entry {
    uint32_t prev, next, bytes, count;
    uint32_t halvings; /* W-TinyLFU: those that `count` has had */
    uint32_t place;    /* GDSF: in the heap, from 1 */
    double priority;
    enum queue queue;
};

struct cache {
    struct entry *entry;
    uint64_t limit, bytes[QUEUES];
    uint32_t items, requests, halvings;
    uint32_t *heap;
    double floor;
};

/* Makes the key the newest of a queue. */
static void
move(struct cache *c, uint32_t key, enum queue to)
{
    struct entry *all = c->entry, *e = &all[key];

    if (e->queue != NOWHERE) {
        all[e->prev].next = e->next;
        all[e->next].prev = e->prev;
        c->bytes[e->queue] -= e->bytes;
        c->items--;
    }
    e->queue = to;
    if (to != NOWHERE) {
        e->prev = all[to].prev;
        e->next = to;
        all[e->prev].next = all[to].prev = key;
        c->bytes[to] += e->bytes;
        c->items++;
    }
}

static uint32_t
oldest(const struct cache *c, enum queue queue)
{
    return c->entry[queue].next;
}

static bool
is_over(const struct cache *c)
{
    return c->bytes[SMALL] + c->bytes[MAIN] + c->bytes[PROTECTED] > c->limit;
}

static void
lru(struct cache *c, uint32_t key)
{
    move(c, key, MAIN);
    while (is_over(c)) {
        move(c, oldest(c, MAIN), NOWHERE);
    }
}

static void
s3_fifo(struct cache *c, uint32_t key)
{
    struct entry *e = &c->entry[key];

    if (e->queue == SMALL || e->queue == MAIN) {
        e->count += e->count < 3;
        return;
    }
    e->count = 0;
    move(c, key, e->queue == GHOST ? MAIN : SMALL);
    while (is_over(c)) {
        bool is_small = c->bytes[SMALL] > c->limit / 10;
        uint32_t victim = oldest(c, is_small ? SMALL : MAIN), count = c->entry[victim].count;

        c->entry[victim].count = is_small || count == 0 ? 0 : count - 1;
        move(c, victim, is_small ? (count > 1 ? MAIN : GHOST) : (count > 0 ? MAIN : NOWHERE));
    }
    while (c->bytes[GHOST] > c->limit / 10 * 9) {
        move(c, oldest(c, GHOST), NOWHERE);
    }
}

static uint32_t
frequency(struct cache *c, uint32_t key)
{
    struct entry *e = &c->entry[key];

    e->count = c->halvings - e->halvings < 4 ? e->count >> (c->halvings - e->halvings) : 0;
    e->halvings = c->halvings;
    return e->count;
}

static void
w_tinylfu(struct cache *c, uint32_t key)
{
    struct entry *e = &c->entry[key];

    e->count = frequency(c, key) < 15 ? e->count + 1 : 15;
    if (++c->requests > 10 * (c->items + 100)) {
        c->requests /= 2;
        c->halvings++;
    }
    move(c, key, e->queue == NOWHERE || e->queue == SMALL ? SMALL : PROTECTED);
    while (c->bytes[PROTECTED] > c->limit / 10 * 8) {
        move(c, oldest(c, PROTECTED), MAIN);
    }
    while (c->bytes[SMALL] > c->limit / 100) {
        uint32_t candidate = oldest(c, SMALL);

        move(c, candidate, MAIN);
        while (is_over(c) && c->entry[candidate].queue == MAIN) {
            uint32_t victim = oldest(c, MAIN);

            move(c, frequency(c, candidate) > frequency(c, victim) ? victim : candidate, NOWHERE);
        }
    }
    while (is_over(c)) {
        move(c, oldest(c, c->bytes[MAIN] > 0 ? MAIN : PROTECTED), NOWHERE);
    }
}

static double
heap_priority(const struct cache *c, uint32_t place)
{
    return c->entry[c->heap[place]].priority;
}

/* Puts the key into the heap of c->items keys, starting from a vacant place. */
static void
heap_settle(struct cache *c, uint32_t key, uint32_t place)
{
    double priority = c->entry[key].priority;

    for (;;) {
        uint32_t other = 2 * place;

        other += other < c->items && heap_priority(c, other + 1) < heap_priority(c, other);
        if (place > 1 && priority < heap_priority(c, place / 2)) {
            other = place / 2;
        } else if (other > c->items || priority <= heap_priority(c, other)) {
            break;
        }
        c->heap[place] = c->heap[other];
        c->entry[c->heap[place]].place = place;
        place = other;
    }
    c->heap[place] = key;
    c->entry[key].place = place;
}

static void
gdsf(struct cache *c, uint32_t key)
{
    struct entry *e = &c->entry[key];
    bool is_new = e->queue == NOWHERE;

    move(c, key, MAIN);
    e->count = is_new ? 1 : e->count + 1;
    e->priority = c->floor + (double)e->count / e->bytes;
    heap_settle(c, key, is_new ? c->items : e->place);
    while (is_over(c)) {
        c->floor = heap_priority(c, 1);
        move(c, c->heap[1], NOWHERE);
        heap_settle(c, c->heap[c->items + 1], 1);
    }
}

static void (*const policies[])(struct cache *, uint32_t) = { lru, s3_fifo, w_tinylfu, gdsf };
#define POLICIES (sizeof policies / sizeof policies[0])

[[noreturn]] static void
fail(const char *why)
{
    fprintf(stderr, "policies: %s\n", why);
    exit(EXIT_FAILURE);
}

static void
cache_init(struct cache *c, uint64_t limit)
{
    *c = (struct cache){ .entry = calloc(QUEUES + KEYS, sizeof *c->entry),
                         .heap = calloc(KEYS + 1, sizeof *c->heap),
                         .limit = limit };
    if (c->entry == NULL || c->heap == NULL) {
        fail("out of memory");
    }
    for (uint32_t queue = 0; queue < QUEUES; queue++) {
        c->entry[queue].prev = c->entry[queue].next = queue;
    }
}

/* Returns true for a hit.  A key keeps its size while it is in a queue. */
static bool
cache_get(struct cache *c, unsigned policy, uint32_t key, uint32_t bytes)
{
    struct entry *e = &c->entry[key];
    bool is_hit = e->queue != NOWHERE && e->queue != GHOST;

    e->bytes = e->queue == NOWHERE ? bytes : e->bytes;
    policies[policy](c, key);
    return is_hit;
}

int
main(int argc, char **argv)
{
    static struct cache caches[POLICIES];
    uint64_t hits[POLICIES] = { 0 }, reads = 0;

    if (argc != 2) {
        fail("usage: policies MIB");
    }
    for (unsigned i = 0; i < POLICIES; i++) {
        cache_init(&caches[i], (uint64_t)strtoul(argv[1], NULL, 10) << 20);
    }
    for (char line[160]; fgets(line, sizeof line, stdin) != NULL; reads++) {
        char *comma = strchr(line, ','), *end = NULL;
        unsigned long key = comma != NULL && comma[1] != 0 ? strtoul(comma + 2, &end, 10) : KEYS;

        if (key >= KEYS || *end != ',') {
            fail("a line has no key, or there are too many keys");
        }
        uint32_t bytes =
            HEADER + (uint32_t)(end - comma - 1) + (uint32_t)strtoul(end + 1, NULL, 10);
        for (unsigned i = 0; i < POLICIES; i++) {
            hits[i] += cache_get(&caches[i], i, QUEUES + (uint32_t)key, bytes);
        }
    }
    for (unsigned i = 0; i < POLICIES; i++) {
        printf("%.2f\n", reads > 0 ? 100.0 * (double)hits[i] / (double)reads : 0);
    }
    return EXIT_SUCCESS;
}
