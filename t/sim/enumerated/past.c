#include "past.h"
#include "probe.h"
#include <stdio.h>
#include <string.h>

#define STEP      (250 * USEC_PER_MSEC)
#define WAIT_MAX  (120 * USEC_PER_SEC)
#define STOP_GAP  (3 * USEC_PER_SEC)
#define DOWN_TIME (90 * USEC_PER_SEC) /* the kernel has forgotten the connections by then */
#define ALL_NODES ((1u << NODES) - 1)
#define PATTERN   6u

/* The keys exceed this reserve, so the cluster counts as full although it has few keys. With room
 * for all keys on the last node, the second stop would become a drain and leave empty files. */
#define FULL_POOL "full prefix=o: level=one reserve=1k\n"

/* What a round of writes does with a key, by its number modulo PATTERN: s sets, d deletes. */
struct writes {
    const char *pattern, *value;
};

/* By the number of nodes that have stopped. */
static const struct writes own_writes[NODES] = {
    { "ssssss", PAST_VALUE "0" },
    { "--sd--", PAST_VALUE "1" },
    { "----sd", PAST_VALUE "2" },
};
static const struct writes foreign_writes[] = {
    { "s-s-s-", PAST_VALUE_FOREIGN },
    { "----d-", NULL },
};

const char *
past_key(enum level level, unsigned key)
{
    static char name[16];

    snprintf(name, sizeof name, "%c:%u", "oaq"[level], key);
    return name;
}

void
past_run_until(struct past *p, usec_t until)
{
    while (p->world.now < until && sim_clock_step(&p->world, until)) {
    }
}

/* -- the machines ------------------------------------------------------------------------------ */

static void
on_event(void *arg, struct host *h)
{
    (void)arg, (void)h;
}

static void
on_end(void *arg, struct host *h, bool in_peace)
{
    (void)arg, (void)h, (void)in_peace;
}

static void
machines_init(struct past *p, enum seeds seeds)
{
    static const struct host_ops ops = { .ring = on_event,
                                         .end = on_end,
                                         .saved = on_event,
                                         .started = on_event,
                                         .loaded = on_event,
                                         .closed = on_event,
                                         .discards = on_event };
#define OPTIONS "replicas=3", "memory_limit=4m", "peer_error=error", "write_levels=a:=all,q:=quorum"
    static const char *const with_join[] = { "join=unused.invalid", OPTIONS, NULL };
    static const char *const without_join[] = { "cluster=yes", OPTIONS, NULL };

    sim_network_init(&p->paths, &p->world, PROBE_SITE + 1);
    for (unsigned node = 0; node < NODES; node++) {
        struct host *h = &p->host[node];

        host_init(h, &p->world, &p->paths, node, &ops);
        h->options = seeds == SEEDS_FIRST && node == 0 ? without_join : with_join;
        h->seeds = seeds == SEEDS_ALL ? NODES : 1; /* they are given as addresses */
        h->weight = 1;
        h->pools = FULL_POOL;
    }
}

static void
machine_equip(struct host *h, bool has_memfile)
{
    h->has_memfile = has_memfile;
    h->has_disk = h->has_log = !has_memfile;
}

static void
step_or_fail(struct past *p, usec_t since, const char *what)
{
    if (p->world.now - since > WAIT_MAX) {
        sim_fail(&p->world, "the history needs this, but it does not happen: %s", what);
    }
    past_run_until(p, p->world.now + STEP);
}

static void
cluster_found(struct past *p)
{
    struct probe_status s[NODES] = { 0 };
    usec_t since = p->world.now;

    for (unsigned node = 0; node < NODES; node++) {
        host_start(&p->host[node]);
        past_run_until(p, p->world.now + STEP);
    }
    while (!s[0].is_in_sync || !s[1].is_in_sync || !s[2].is_in_sync) {
        step_or_fail(p, since, "all nodes say \"in sync\"");
        probe_ask_status(&p->paths, ALL_NODES, p->world.now + PROBE_PATIENCE, s);
    }
}

static void
nodes_stop(struct past *p, unsigned nodes)
{
    usec_t since = p->world.now + STOP_GAP;

    past_run_until(p, since);
    for (unsigned node = 0; node < NODES; node++) {
        if ((nodes >> node & 1) != 0) {
            host_leave(&p->host[node], false);
        }
    }
    for (unsigned node = 0; node < NODES; node++) {
        while ((nodes >> node & 1) != 0 && p->host[node].running) {
            step_or_fail(p, since, "a stop ends");
        }
    }
    past_run_until(p, p->world.now + STOP_GAP);
}

/* Takes the data directories out of the stopped machines. */
static void
disks_remove(struct past *p, struct host_log *ret[static NODES])
{
    for (unsigned node = 0; node < NODES; node++) {
        ret[node] = p->host[node].log;
        p->host[node].log = NULL;
    }
    past_run_until(p, p->world.now + DOWN_TIME);
}

/* -- the clients ------------------------------------------------------------------------------- */

/* Repeats the commands until each has succeeded. Frees them. */
static void
commands_run(struct past *p, unsigned node, struct buf *commands)
{
    usec_t since = p->world.now;

    for (bool is_done = false; !is_done;) {
        struct probe probe = { 0 };
        const char *reply;

        step_or_fail(p, since, "the writes are acknowledged");
        sim_need(buf_add(&probe.out, commands->ptr, commands->len));
        probe_send(&probe, &p->paths, node);
        probe_await(&p->world, &probe, 1, p->world.now + WAIT_MAX);
        do {
            reply = probe_take(&probe);
        } while (!strcmp(reply, "HD") || !strcmp(reply, "NF") || !strcmp(reply, "OK"));
        is_done = strcmp(reply, "MN") == 0;
        probe_fini(&probe);
    }
    buf_free(commands);
}

/* Writes through that node, and notes the values in `latest` unless that is NULL. */
static void
level_write(struct past *p, unsigned node, enum level level, const struct writes *w,
            const char **latest)
{
    struct buf commands = { 0 };

    for (unsigned key = 0; key < PAST_KEYS; key++) {
        char action = w->pattern[key % PATTERN];
        const char *name = past_key(level, key);

        if (action == '-' || (key >= PAST_KEYS_READ && (w != own_writes || key % 2 == 0))) {
            continue;
        }
        sim_need(action == 'd' ? buf_printf(&commands, "md %s\r\n", name)
                               : buf_printf(&commands, "ms %s %zu\r\n%s\r\n", name,
                                            strlen(w->value), w->value));
        if (latest != NULL) {
            latest[key] = action == 'd' ? PAST_MISS : w->value;
        }
    }
    commands_run(p, node, &commands);
}

/* -- the two clusters -------------------------------------------------------------------------- */

static void
own_write(struct past *p, unsigned running)
{
    unsigned count = (unsigned)__builtin_popcount(running);
    enum level top = 2 * count > NODES ? LEVEL_QUORUM : LEVEL_ALL;

    for (enum level level = LEVEL_ONE; level <= top; level++) {
        level_write(p, (unsigned)__builtin_ctz(running), level, &own_writes[NODES - count],
                    p->latest[level]);
    }
}

/* The judge counts on the earlier files, which a drain would have emptied. */
static void
ring_assert_whole(struct past *p, unsigned running)
{
    struct probe_status s[NODES];

    probe_ask_status(&p->paths, running, p->world.now + PROBE_PATIENCE, s);
    if (s[__builtin_ctz(running)].dead != NODES - (unsigned)__builtin_popcount(running)) {
        sim_fail(&p->world, "the history needs a stopped node to keep its place, but it has left");
    }
}

static void
own_cluster_play(struct past *p, const struct start_case *c)
{
    unsigned running = ALL_NODES;

    for (unsigned node = 0; node < NODES; node++) {
        machine_equip(&p->host[node], c->files[node] == FILES_MEMORY);
    }
    cluster_found(p);
    own_write(p, running);
    for (const unsigned *node = c->stop_order; node < c->stop_order + NODES; node++) {
        if (c->files[*node] == FILES_EARLIER) {
            nodes_stop(p, 1u << *node);
            running &= ~(1u << *node);
            ring_assert_whole(p, running);
            own_write(p, running);
        }
    }
    nodes_stop(p, running);
    disks_remove(p, p->own);
}

static void
foreign_cluster_play(struct past *p)
{
    struct buf flush = { 0 };

    for (unsigned node = 0; node < NODES; node++) {
        machine_equip(&p->host[node], false);
    }
    cluster_found(p);
    sim_need(buf_printf(&flush, "flush_all\r\n"));
    commands_run(p, 0, &flush);
    for (enum level level = LEVEL_ONE; level < LEVELS; level++) {
        level_write(p, 0, level, &foreign_writes[0], NULL);
        level_write(p, 0, level, &foreign_writes[1], NULL);
    }
    nodes_stop(p, ALL_NODES);
    disks_remove(p, p->foreign);
}

void
past_play(struct past *p, const struct start_case *c)
{
    for (unsigned i = 0; i < LEVELS * PAST_KEYS; i++) {
        p->latest[i / PAST_KEYS][i % PAST_KEYS] = PAST_MISS;
    }
    machines_init(p, c->seeds);
    own_cluster_play(p, c);
    foreign_cluster_play(p);
}

void
past_deal_files(struct past *p, const struct start_case *c)
{
    for (unsigned node = 0; node < NODES; node++) {
        struct host *h = &p->host[node];

        machine_equip(h, c->files[node] == FILES_MEMORY);
        h->log = start_case_has_data(c, node)      ? p->own[node]
                 : c->files[node] == FILES_FOREIGN ? p->foreign[node]
                                                   : NULL;
        p->paths.site[node].powered = !c->is_silent;
    }
}
