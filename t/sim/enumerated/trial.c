#include "trial.h"
#include <string.h>

#define VALUE_NEW    "new"
#define SYNC_MAX     (90 * USEC_PER_SEC)
#define SYNC_STEP    USEC_PER_SEC
#define ABSENT_WATCH (65 * USEC_PER_SEC)

/* The times of the rounds after each start, in milliseconds: at once, at each deadline, and after
 * the timers of the nodes. PAST_KEYS has a key for each write of these rounds. */
static const usec_t round_at[] = { 300, 4000, 10000, 20000, 30000, 36000, 61000 };

enum write_state {
    WRITE_NONE,
    WRITE_MAY_SHOW, /* it has failed, or a node outside the cluster has acknowledged it */
    WRITE_MUST_SHOW
};

struct trial {
    struct past *past;
    struct verdict *verdict;
    struct situation now; /* but for its node and status */
    struct probe_status status[NODES];
    unsigned running;
    usec_t started_at, next_start;
    unsigned keys_used; /* at each level */
    enum write_state write[LEVELS][PAST_KEYS];
};

static bool
is_past_value(const char *reply)
{
    return strncmp(reply, PAST_VALUE, strlen(PAST_VALUE)) == 0;
}

static bool
is_read_failure(const char *reply)
{
    return !is_past_value(reply) && strcmp(reply, PAST_MISS) != 0 &&
           strcmp(reply, PAST_VALUE_FOREIGN) != 0 && strcmp(reply, VALUE_NEW) != 0;
}

static struct situation
situation_at(const struct trial *t, unsigned node)
{
    struct situation s = t->now;

    s.node = node;
    s.status = t->status[node];
    return s;
}

/* Returns the breach that a reply to a read is unless it is excused, or BREACHES. */
static enum breach
read_classify(const struct trial *t, enum level level, unsigned key, const char *reply)
{
    enum write_state write = t->write[level][key];
    const char *latest = write == WRITE_MUST_SHOW ? VALUE_NEW : t->past->latest[level][key];

    if (is_read_failure(reply)) {
        return (enum breach)(BREACH_ONE_FAILS + level);
    }
    if (strcmp(reply, latest) == 0 || (write != WRITE_NONE && strcmp(reply, VALUE_NEW) == 0)) {
        return BREACHES;
    }
    if (strcmp(reply, PAST_VALUE_FOREIGN) == 0) {
        return BREACH_FOREIGN;
    }
    if (write != WRITE_NONE) {
        return write == WRITE_MUST_SHOW ? BREACH_WRITE_LOST : BREACHES;
    }
    /* Only earlier files have such a value. So the node has those, or has met a node with them. */
    if (strcmp(reply, PAST_MISS) != 0) {
        return level == LEVEL_ONE ? BREACHES : BREACH_OUTDATED;
    }
    if (t->now.is_settled) {
        return level == LEVEL_ONE ? BREACH_FOREIGN_REMOVES : BREACH_KEY_LOST;
    }
    return level == LEVEL_QUORUM ? BREACH_LOCK_MISSES : BREACHES;
}

static void
reads_judge(struct trial *t, unsigned node, enum level level, unsigned keys, struct probe *probe)
{
    struct situation s = situation_at(t, node);

    for (unsigned key = 0; key < keys; key++) {
        const char *reply = probe_take(probe);
        enum breach breach = read_classify(t, level, key, reply);

        sim_trace(&t->past->world, "client at %u: get %s: %s", node, past_key(level, key), reply);
        if (breach == BREACH_KEY_LOST && level == LEVEL_QUORUM) {
            verdict_note(t->verdict, &s, BREACH_LOCK_MISSES, "get %s: EN", past_key(level, key));
        }
        if (breach != BREACHES) {
            verdict_note(t->verdict, &s, breach, "get %s: %s", past_key(level, key), reply);
        }
    }
}

/* Judges a write, and the read that follows it. */
static void
write_judge(struct trial *t, unsigned node, enum level level, unsigned key, struct probe *probe)
{
    struct situation s = situation_at(t, node);
    const char *name = past_key(level, key);
    const char *written = probe_take(probe);
    const char *read = probe_take(probe);
    bool is_stored = strcmp(written, "HD") == 0;

    sim_trace(&t->past->world, "client at %u: set %s: %s, get: %s", node, name, written, read);
    t->write[level][key] = is_stored && verdict_is_member(&s) ? WRITE_MUST_SHOW : WRITE_MAY_SHOW;
    if (!is_stored || strcmp(read, VALUE_NEW) != 0) {
        verdict_note(t->verdict, &s, (enum breach)(BREACH_ONE_FAILS + level), "set %s: %s, get: %s",
                     name, written, read);
    }
}

static usec_t
reply_deadline(const struct trial *t)
{
    usec_t until = t->past->world.now + PROBE_PATIENCE;

    return until < t->next_start ? until : t->next_start;
}

static void
status_update(struct trial *t)
{
    struct sim_clock *world = &t->past->world;

    t->now.since_start = world->now - t->started_at;
    probe_ask_status(&t->past->paths, t->running, reply_deadline(t), t->status);
    for (unsigned node = 0; node < NODES; node++) {
        struct situation s = situation_at(t, node);

        if ((t->running >> node & 1) == 0) {
            continue;
        }
        sim_trace(world, "client at %u: answers %d, isolated %d, in sync %d, alive 0x%x", node,
                  s.status.answers, s.status.is_isolated, s.status.is_in_sync, s.status.alive);
        if (!s.status.answers) {
            verdict_note(t->verdict, &s, BREACH_CLOSED, "stats cluster: no reply");
        }
    }
}

/* Reads so many keys of each level at each node that answers, and writes one if asked to. Each of
 * those has a connection of its own, so that a command that waits delays no other level. */
static void
round_run(struct trial *t, unsigned keys, bool writes)
{
    struct probe probes[2 * NODES * LEVELS] = { 0 };
    struct probe *reader = probes, *writer = probes + NODES * LEVELS;
    unsigned written[NODES] = { 0 };

    for (unsigned i = 0; i < NODES * LEVELS; i++) {
        unsigned node = i / LEVELS;
        enum level level = (enum level)(i % LEVELS);

        if (!t->status[node].answers) {
            continue;
        }
        for (unsigned key = 0; key < keys; key++) {
            sim_need(buf_printf(&reader[i].out, "mg %s v\r\n", past_key(level, key)));
        }
        probe_send(&reader[i], &t->past->paths, node);
        if (writes) {
            written[node] = level == LEVEL_ONE ? t->keys_used++ : written[node];
            const char *name = past_key(level, written[node]);

            sim_need(written[node] < PAST_KEYS &&
                     buf_printf(&writer[i].out, "ms %s %zu\r\n" VALUE_NEW "\r\nmg %s v\r\n", name,
                                strlen(VALUE_NEW), name));
            probe_send(&writer[i], &t->past->paths, node);
        }
    }
    probe_await(&t->past->world, probes, 2 * NODES * LEVELS, reply_deadline(t));
    for (unsigned i = 0; i < NODES * LEVELS; i++) {
        unsigned node = i / LEVELS;

        if (t->status[node].answers) {
            reads_judge(t, node, (enum level)(i % LEVELS), keys, &reader[i]);
        }
        if (t->status[node].answers && writes) {
            write_judge(t, node, (enum level)(i % LEVELS), written[node], &writer[i]);
        }
        probe_fini(&reader[i]);
        probe_fini(&writer[i]);
    }
}

/* Lets time pass until then, or until all nodes run and say "in sync". */
static void
time_pass(struct trial *t, usec_t until)
{
    const struct probe_status *s = t->status;

    while (t->now.started == NODES && !t->now.is_settled && t->past->world.now < until) {
        usec_t next = t->past->world.now + SYNC_STEP + (t->past->world.now - t->started_at) / 4;

        past_run_until(t->past, next < until ? next : until);
        status_update(t);
        t->now.is_settled = s[0].is_in_sync && s[1].is_in_sync && s[2].is_in_sync;
    }
    if (!t->now.is_settled) {
        past_run_until(t->past, until);
    }
}

/* Starts the next node, and watches the cluster for so long. */
static void
start_watch(struct trial *t, usec_t time)
{
    unsigned node = t->now.c->order[t->now.started++];

    t->started_at = t->past->world.now;
    t->next_start = t->now.started < t->now.c->starts ? t->started_at + time : INT64_MAX;
    t->running |= 1u << node;
    host_start(&t->past->host[node]);
    for (size_t i = 0; i < sizeof round_at / sizeof *round_at; i++) {
        if (round_at[i] * USEC_PER_MSEC >= time) {
            break;
        }
        time_pass(t, t->started_at + round_at[i] * USEC_PER_MSEC);
        if (t->now.is_settled) {
            return;
        }
        status_update(t);
        round_run(t, PAST_KEYS_READ, true);
    }
    time_pass(t, t->started_at + time);
}

void
trial_run(struct past *p, const struct start_case *c, struct verdict *v)
{
    struct trial t = { .past = p, .verdict = v, .now = { .c = c }, .keys_used = PAST_KEYS_READ };

    past_deal_files(p, c);
    for (unsigned i = 0; i + 1 < c->starts; i++) {
        start_watch(&t, c->gap[i]);
    }
    start_watch(&t, c->starts == NODES ? SYNC_MAX : ABSENT_WATCH);
    if (t.now.is_settled) {
        round_run(&t, t.keys_used, false);
        round_run(&t, 0, true);
    }
    for (unsigned node = 0; c->starts == NODES && node < NODES; node++) {
        struct situation s = situation_at(&t, node);

        if (!s.status.is_in_sync) {
            verdict_note(v, &s, BREACH_NO_SYNC, "it counts %d nodes as alive%s",
                         __builtin_popcount(s.status.alive),
                         s.status.is_isolated ? ", and is isolated" : "");
        }
    }
    v->has_ended = true;
}
