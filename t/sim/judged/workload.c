#include "workload.h"
#include "cluster/isolation.h"
#include "node/core/node.h"
#include <stdio.h>

#define STAMPEDE_TICKS 40U
#define TICK           (10 * USEC_PER_MSEC)
#define STATUS_TICKS   50u
#define KEY_PAUSE      (3 * USEC_PER_MSEC) /* a version has the time at which a turn began */
#define PATIENCE       (20 * USEC_PER_SEC) /* for a reply */
#define SYNC_MAX       (90 * USEC_PER_SEC) /* after a failure has ended */
#define READY_MAX      (60 * USEC_PER_SEC) /* after the start of a new node */
#define BUSY_MAX       (9 * USEC_PER_SEC)
#define PAGE_BYTES     24000u
#define LONG_BYTES     50000u
#define BACKLOG_MAX    (128u << 10) /* unsent bytes of a filler */
#define VERB_CHOICES   10u
#define ROOMY_SHARE    33u /* percent of the memory, for pages; it is then half full */

static const struct {
    uint32_t size;
    enum verb verb[VERB_CHOICES];
} groups[GROUPS] = {
    [GROUP_REGISTER] = { 200,
                         { VERB_GET, VERB_GET, VERB_GET, VERB_LOOK, VERB_TOUCH, VERB_SET, VERB_SET,
                           VERB_SET, VERB_ADD, VERB_DELETE } },
    [GROUP_COUNTER] = { 8,
                        { VERB_GET, VERB_GET, VERB_GET, VERB_BUMP, VERB_BUMP, VERB_BUMP, VERB_BUMP,
                          VERB_BUMP, VERB_ADD, VERB_SET } },
    [GROUP_LIST] = { 1500,
                     { VERB_GET, VERB_GET, VERB_LOOK, VERB_LOOK, VERB_LOOK, VERB_TOUCH, VERB_BUMP,
                       VERB_BUMP, VERB_BUMP, VERB_ADD } },
    [GROUP_SESSION] = { 5000,
                        { VERB_GET, VERB_LOOK, VERB_LOOK, VERB_LOOK, VERB_LOOK, VERB_TOUCH,
                          VERB_TOUCH, VERB_TOUCH, VERB_GAT, VERB_ADD } },
};

static unsigned
pick(struct workload *w, unsigned limit)
{
    return (unsigned)rng_below(&w->rng, limit);
}

static usec_t
now_of(const struct workload *w)
{
    return w->testbed->world.now;
}

static const struct host *
door_host(const struct workload *w, unsigned door)
{
    return door < w->doors - 1 ? &w->testbed->host[door] : &w->testbed->gateway;
}

static bool
door_runs(const struct workload *w, unsigned door)
{
    return door_host(w, door)->running && !scenario_is_witness(w->testbed->scenario, door);
}

/* The gateway is always open. */
static unsigned
door_pick(struct workload *w)
{
    unsigned door;

    do {
        door = pick(w, w->doors);
    } while (!w->is_open[door]);
    return door;
}

static struct caller *
client_pick(struct workload *w, unsigned door)
{
    return &w->client[door + pick(w, WORKLOAD_CLIENTS) * w->doors];
}

/* A node without its data directory is a cluster of its own until it has found the others. */
static bool
node_opens(const struct workload *w, const struct host *h)
{
    bool is_new = h->index >= w->testbed->scenario->nodes && h->runs == 1;
    bool has_files = h->has_disk && (w->testbed->wiped >> h->index & 1) == 0;

    if (is_new) {
        return w->is_open[h->index] || w->ready_at[h->index] > w->testbed->spare_is_alone_until;
    }
    return h->is_up && (has_files || !isolation_holds(atomic_load(&h->node->view)));
}

static void
doors_update(struct workload *w)
{
    for (unsigned door = 0; door < w->doors; door++) {
        const struct host *h = door_host(w, door);

        if (h->runs != w->runs[door] || (w->is_open[door] && !h->running)) {
            for (unsigned i = 0; i < WORKLOAD_CLIENTS; i++) {
                caller_hang_up(&w->client[door + i * w->doors]);
            }
            caller_hang_up(&w->filler[door]);
            caller_hang_up(&w->admin[door]);
            caller_hang_up(&w->crowd[door]);
        }
        w->runs[door] = h->runs;
        w->is_open[door] = door == SCENARIO_GATEWAY || (door_runs(w, door) && node_opens(w, h));
    }
}

static void
call_on_end(void *arg, uint32_t number)
{
    struct workload *w = arg;
    const struct call *c = &w->ledger.call[number];
    const char *wrong = judge_call(&w->judge, c);

    if (wrong != NULL) {
        ledger_print(&w->ledger, c->verb < VERB_FLUSH ? c->key : LEDGER_NO_KEY);
        scenario_print(w->testbed->scenario);
        sim_fail(&w->testbed->world, "%s: call %u, key %s", wrong, number,
                 c->verb < VERB_FLUSH ? ledger_name(c->key) : "none");
    }
    if (c->verb == VERB_STATUS) {
        w->in_sync_at[c->door] = c->outcome == OUTCOME_OK ? c->began : 0;
        w->ready_at[c->door] = c->is_ready ? c->began : 0;
    } else if (c->verb < VERB_PREFIX) {
        w->free_at[c->key] = c->ended + KEY_PAUSE;
    }
}

static uint32_t
key_bytes(const struct workload *w, unsigned key)
{
    enum group group = ledger_group(key);
    bool is_long = w->testbed->scenario->has_long_values &&
                   key % LEDGER_GROUP_KEYS == LEDGER_GROUP_KEYS - 1 &&
                   (group == GROUP_REGISTER || group == GROUP_SESSION);

    return is_long ? LONG_BYTES : groups[group].size;
}

/* Does nothing if the key is in use. */
static void
key_call(struct workload *w, struct caller *by, unsigned key, enum verb verb)
{
    struct call c = { .verb = verb, .key = key, .is_audit = by == &w->auditor };
    bool touches = verb == VERB_TOUCH || verb == VERB_GAT;

    if (w->free_at[key] > now_of(w) || (touches && now_of(w) < w->touched_at[key])) {
        return;
    }
    if (touches) {
        w->touched_at[key] = now_of(w) + USEC_PER_SEC;
        c.ttl = 1000 + 50 * pick(w, 20000);
    } else if (verb == VERB_SET || verb == VERB_ADD) {
        c.size = key_bytes(w, key);
        c.ttl = pick(w, 2) * 900;
    }
    if ((touches || c.size > 0) && ledger_group(key) == GROUP_REGISTER && pick(w, 4) == 0) {
        c.ttl = 1 + pick(w, 3);
    }
    if (verb <= VERB_GET && by->door == w->doors - 1 && ledger_is_near(key) && !c.is_audit &&
        pick(w, 8) != 0) {
        c.lag = LEDGER_NEAR;
    }
    w->free_at[key] = INT64_MAX;
    caller_send(by, c);
}

static void
client_act(struct workload *w, struct caller *by)
{
    unsigned key = pick(w, LEDGER_KEYS);

    if (pick(w, 2000) == 0) {
        key = ledger_key(ledger_level(key), GROUP_REGISTER, 0);
        caller_send(by, (struct call){ .verb = VERB_PREFIX, .key = key });
    } else {
        key_call(w, by, key, groups[ledger_group(key)].verb[pick(w, VERB_CHOICES)]);
    }
}

/* Uses the few keys with near, so often that the gateway has copies of them. */
static void
near_act(struct workload *w)
{
    unsigned key = pick(w, LEDGER_KEYS), gateway = w->doors - 1, choice = pick(w, 8);
    struct caller *by = client_pick(w, choice == 0 ? door_pick(w) : gateway);

    while (!ledger_is_near(key)) {
        key = pick(w, LEDGER_KEYS);
    }
    /* A large value that is read counts as written, which would excuse more misses. */
    enum verb read = key_bytes(w, key) <= groups[GROUP_REGISTER].size ? VERB_GET : VERB_LOOK;

    if (by->count == 0) {
        key_call(w, by, key,
                 choice > 1 ? read : groups[ledger_group(key)].verb[pick(w, VERB_CHOICES)]);
    }
}

static void
filler_write(struct workload *w, struct caller *by, uint32_t size, unsigned ttl)
{
    char key[16];

    snprintf(key, sizeof key, "%sf%u", ttl == 0 && w->testbed->scenario->has_safe_pages ? "a:" : "",
             w->fillers++);
    caller_fill(by, key, size, ttl);
}

/* Lets a client at each door read two new keys of a pool with refill. The first is stored in time,
 * and the second in every other round. The ledger has one call on a key at a time, so it cannot
 * judge these; they keep reads waiting while the faults happen. */
static void
stampede_act(struct workload *w, struct caller *filler)
{
    unsigned round = w->ticks / STAMPEDE_TICKS, step = w->ticks % STAMPEDE_TICKS;
    char text[64];

    for (unsigned door = 0; step == 0 && door < w->doors; door++) {
        snprintf(text, sizeof text, "get hot:%u:%u hot:%u:%u", round, door % 2, round, !(door % 2));
        if (w->is_open[door]) {
            caller_tell(&w->crowd[door], text);
        }
    }
    if (step == 5 || (step == 10 && round % 2 == 0)) {
        snprintf(text, sizeof text, "hot:%u:%u", round, step == 10);
        caller_fill(filler, text, 10, 1);
    }
}

static void
patience_check(struct workload *w, struct caller *c, unsigned count)
{
    for (unsigned i = 0; i < count; i++) {
        if (caller_waits_since(&c[i]) < now_of(w) - PATIENCE) {
            caller_hang_up(&c[i]);
        }
    }
}

static void
workload_on_tick(void *arg)
{
    static const unsigned calls[] = {
        [WORKLOAD_RESTS] = 0, [WORKLOAD_IDLES] = 1, [WORKLOAD_RUNS] = 2, [WORKLOAD_HURRIES] = 16
    };
    struct workload *w = arg;

    doors_update(w);
    struct caller *filler = &w->filler[door_pick(w)];

    timer_set(&w->testbed->world, &w->tick, now_of(w) + TICK);
    if (++w->ticks % STATUS_TICKS == 0) {
        patience_check(w, w->client, w->doors * WORKLOAD_CLIENTS);
        patience_check(w, w->admin, w->doors);
        patience_check(w, &w->auditor, 1);
        patience_check(w, &w->flusher, 1);
        for (unsigned i = 0; i < w->doors; i++) {
            if (w->admin[i].count == 0 && door_runs(w, i)) {
                caller_send(&w->admin[i], (struct call){ .verb = VERB_STATUS });
            }
        }
    }
    if (w->pace == WORKLOAD_IDLES && w->ticks % 8 != 0) {
        return;
    }
    for (unsigned i = 0; i < calls[w->pace]; i++) {
        struct caller *by = client_pick(w, door_pick(w));

        if (by->count == 0) {
            client_act(w, by);
        }
    }
    if (w->pace != WORKLOAD_RESTS && w->ticks % 2 == 0) {
        near_act(w);
    }
    if (w->pace > WORKLOAD_IDLES && filler->out.len < BACKLOG_MAX) {
        stampede_act(w, filler);
    }
    if (w->pace != WORKLOAD_RESTS && filler->out.len < BACKLOG_MAX && w->ticks % 4 == 0) {
        for (unsigned i = 0; i < 4 * calls[w->pace]; i++) {
            filler_write(w, filler, 10, 1);
        }
        if (pick(w, 8) == 0 && w->testbed->scenario->is_full) {
            filler_write(w, filler, PAGE_BYTES, 0);
        }
    }
}

void
workload_init(struct workload *w, struct testbed *t)
{
    *w = (struct workload){ .testbed = t, .doors = SCENARIO_GATEWAY + 1 };
    w->judge = (struct judge){
        .ledger = &w->ledger, .scenario = t->scenario, .machines = &t->machines, .testbed = t
    };
    w->config = (struct caller_config){ &t->paths, &w->ledger, w->doors - 1, call_on_end, w };
    rng_init(&w->rng, t->world.seed ^ UINT64_C(0x6c6f6164));
    for (unsigned i = 0; i < w->doors * WORKLOAD_CLIENTS; i++) {
        caller_init(&w->client[i], &w->config, i % w->doors);
    }
    for (unsigned i = 0; i < w->doors; i++) {
        caller_init(&w->filler[i], &w->config, i);
        caller_init(&w->admin[i], &w->config, i);
        caller_init(&w->crowd[i], &w->config, i);
        caller_init(&w->stranger[i], &w->config, i);
    }
    caller_init(&w->auditor, &w->config, w->doors - 1);
    caller_init(&w->flusher, &w->config, 0);
    timer_init(&w->tick, workload_on_tick, w);
    timer_set(&t->world, &w->tick, now_of(w) + TICK);
}

/* Keys are written at different times and read now and then, so that they have all ages. */
void
workload_fill(struct workload *w)
{
    const struct scenario *s = w->testbed->scenario;
    unsigned shares = s->layout == LAYOUT_FLAT ? 3 : s->nodes;
    unsigned bytes = s->is_full
                         ? shares * (SCENARIO_MEMORY + SCENARIO_FLASH)
                         : SCENARIO_ROOMY_MEMORY / 100 * ROOMY_SHARE * s->nodes / s->replicas;
    const unsigned steps = 64, pages = bytes / PAGE_BYTES;

    for (unsigned step = 0; step < steps; step++) {
        for (unsigned i = pages * step / steps; i < pages * (step + 1) / steps; i++) {
            filler_write(w, &w->filler[door_pick(w)], PAGE_BYTES, 0);
        }
        for (unsigned key = 0; key < LEDGER_KEYS; key++) {
            bool is_large = ledger_group(key) >= GROUP_LIST;
            unsigned due = is_large ? 2 * (key % LEDGER_GROUP_KEYS) : steps - 1 - key % 4;
            struct caller *by = client_pick(w, door_pick(w));

            if (step == due || (step > due && pick(w, 8) == 0)) {
                key_call(w, by, key, step == due ? VERB_SET : VERB_GET);
            }
        }
        testbed_run(w->testbed, 2 * TICK);
    }
}

static bool
calls_are_pending(const struct workload *w)
{
    unsigned count = w->auditor.count + w->flusher.count;

    for (unsigned i = 0; i < w->doors * WORKLOAD_CLIENTS; i++) {
        count += w->client[i].count;
    }
    return count > 0;
}

void
workload_rest(struct workload *w)
{
    w->pace = WORKLOAD_RESTS;
    do {
        testbed_run(w->testbed, TICK);
    } while (calls_are_pending(w));
}

void
workload_audit(struct workload *w, enum level level, bool reads_first)
{
    for (unsigned round = !reads_first; round < 2; round++) {
        for (unsigned i = 0; i < 2 * LEDGER_GROUP_KEYS; i++) {
            key_call(w, &w->auditor, ledger_key(level, GROUP_LIST, i),
                     round == 0 ? VERB_GET : VERB_LOOK);
        }
        workload_rest(w);
        testbed_run(w->testbed, KEY_PAUSE);
    }
}

void
workload_take_stock(struct workload *w)
{
    workload_rest(w);
    testbed_run(w->testbed, KEY_PAUSE);
    w->ledger.written++; /* an audit says nothing about other times */
    for (unsigned key = 0; key < LEDGER_KEYS; key++) {
        key_call(w, &w->auditor, key, VERB_LOOK);
        if (w->auditor.count == CALLER_DEPTH) {
            workload_rest(w);
        }
    }
    workload_rest(w);
    w->ledger.written++;
}

void
workload_play(struct workload *w, usec_t time)
{
    usec_t busy = time < BUSY_MAX ? time : BUSY_MAX / 2;

    w->pace = WORKLOAD_RUNS;
    testbed_run(w->testbed, busy);
    w->pace = WORKLOAD_IDLES;
    testbed_run(w->testbed, time - busy);
}

/* Returns one of the running doors that has not said so since that time; w->doors if all have. */
static unsigned
door_find_silent(const struct workload *w, const usec_t *said_at, unsigned doors, usec_t since)
{
    unsigned i = 0;

    while (i < w->doors && ((doors >> i & 1) == 0 || said_at[i] > since || !door_runs(w, i))) {
        i++;
    }
    return i;
}

void
workload_observe(struct workload *w, usec_t time)
{
    usec_t began = now_of(w);

    w->pace = WORKLOAD_IDLES;
    while (now_of(w) < began + time &&
           door_find_silent(w, w->in_sync_at, UINT32_MAX, began + time / 3) < w->doors) {
        testbed_run(w->testbed, 10 * TICK);
    }
}

static void
doors_await(struct workload *w, const usec_t *said_at, unsigned doors, usec_t until,
            const char *complaint)
{
    usec_t began = now_of(w);

    for (unsigned door; (door = door_find_silent(w, said_at, doors, began)) < w->doors;) {
        if (now_of(w) > until) {
            scenario_print(w->testbed->scenario);
            sim_fail(&w->testbed->world, "%s: door %u", complaint, door);
        }
        testbed_run(w->testbed, TICK);
    }
}

void
workload_await_sync(struct workload *w)
{
    doors_await(w, w->in_sync_at, UINT32_MAX,
                now_of(w) + SYNC_MAX + 2 * scenario_copy_time(w->testbed->scenario),
                "the cluster does not get in sync");
}

void
workload_await_ready(struct workload *w, unsigned machines, usec_t from)
{
    from = from > now_of(w) ? from : now_of(w);
    w->pace = WORKLOAD_IDLES;
    doors_await(w, w->ready_at, machines,
                from + READY_MAX + 2 * scenario_copy_time(w->testbed->scenario),
                "a new node does not get ready");
}

void
workload_flush(struct workload *w, unsigned door)
{
    w->flusher.door = door;
    caller_send(&w->flusher, (struct call){ .verb = VERB_FLUSH });
}

void
workload_clear_stranger(struct workload *w, unsigned door)
{
    static const char *const removals[] = { "flush_all", "flush_all", "flush_all 1",
                                            "delete_prefix a:\r\ndelete_prefix q:" };
    char line[64];

    for (unsigned key = pick(w, 8); key < LEDGER_KEYS; key += 8) {
        snprintf(line, sizeof line, "set %s 0 0 1\r\n1\r\ndelete %s", ledger_name(key),
                 ledger_name(key));
        caller_tell(&w->stranger[door], line);
    }
    caller_tell(&w->stranger[door], removals[pick(w, sizeof removals / sizeof *removals)]);
    caller_tell(&w->stranger[door], "set stranger 0 0 1\r\n1");
}

void
workload_ask_stranger(struct workload *w, unsigned door)
{
    for (unsigned i = 0; w->testbed->scenario->top_level == LEVEL_QUORUM && i < 16; i++) {
        key_call(w, &w->client[door], ledger_key(LEVEL_QUORUM, GROUP_SESSION, i), VERB_LOOK);
    }
}

void
workload_burst(struct workload *w, unsigned door, unsigned writes)
{
    for (unsigned key = 0; key < LEDGER_KEYS; key++) {
        struct caller *by = &w->client[w->doors - 1 + key % WORKLOAD_CLIENTS * w->doors];

        if (ledger_group(key) == GROUP_COUNTER) {
            key_call(w, by, key, VERB_BUMP);
        }
    }
    testbed_run(w->testbed, TICK);
    for (unsigned i = 0; i < writes; i++) {
        char key[16];

        snprintf(key, sizeof key, "b%u", i % 100);
        caller_fill(&w->filler[door], key, 1, 0);
    }
}
