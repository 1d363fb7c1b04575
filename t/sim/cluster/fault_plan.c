#include "fault_plan.h"
#include "base/rng.h"
#include <inttypes.h>

static const char *const words[FAULTS] = {
    "loss", "duplicate", "reorder", "delay", "block", "partition", "reset", "squeeze",
    "stop", "stall",     "slow",    "crash", "power", "leave",     "join",
};

static const char *const level_word[] = { [WRITE_LEVEL_ONE] = "one",
                                         [WRITE_LEVEL_ALL] = "all",
                                         [WRITE_LEVEL_QUORUM] = "quorum" };

const char *
fault_word(enum fault_kind kind)
{
    return kind == FAULT_NO_TCP ? "no-tcp" : kind == FAULT_DEVICE ? "device" : words[kind];
}

const char *
plan_level_word(enum write_level level)
{
    return level_word[level];
}

static unsigned
pick(struct rng *r, unsigned limit)
{
    return (unsigned)rng_below(r, limit);
}

static double
fault_amount(struct rng *r, enum fault_kind kind)
{
    switch (kind) {
    case FAULT_LOSS:
        return 0.02 + 0.3 * rng_unit(r);
    case FAULT_DUPLICATE:
    case FAULT_REORDER:
        return 0.5 * rng_unit(r);
    case FAULT_DELAY:
        return 2000 + 400000 * rng_unit(r); /* usec */
    case FAULT_RESET:
        return 1 + pick(r, 6);
    case FAULT_SQUEEZE:
        return 64 + pick(r, 4000); /* bytes */
    case FAULT_SLOW:
        return 1000 + 100000 * rng_unit(r); /* usec */
    default:
        return 0;
    }
}

static void
fault_draw(struct plan *p, struct rng *r, uint32_t kinds)
{
    struct fault *t = &p->fault[p->faults];

    do {
        t->kind = (enum fault_kind)pick(r, FAULTS);
    } while ((kinds >> t->kind & 1) == 0);
    t->at = (usec_t)rng_below(r, (uint64_t)p->until * 3 / 4);
    t->span = (usec_t)rng_below(r, (pick(r, 3) ? 2 : 12) * (uint64_t)USEC_PER_SEC);
    t->a = pick(r, p->nodes);
    t->b = (t->a + 1 + pick(r, p->nodes - 1)) % p->nodes;
    t->mask = 1 + pick(r, (1u << p->nodes) - 2);
    t->amount = fault_amount(r, t->kind);
    if (t->kind == FAULT_JOIN) {
        t->a = p->nodes + p->extra;
        if (p->extra == 2) {
            return; /* at most two nodes join */
        }
        p->extra++;
    }
    p->faults++;
}

static unsigned
given(unsigned wanted, unsigned drawn)
{
    return wanted ? wanted : drawn;
}

/* Uses a separate random stream, so these choices do not change the rest of a seed's plan. */
static void
copies_draw(struct plan *p, uint64_t seed)
{
    static const enum write_level levels[] = { WRITE_LEVEL_ONE, WRITE_LEVEL_ALL, WRITE_LEVEL_QUORUM,
                                               WRITE_LEVEL_ONE };
    struct rng r;
    unsigned replicas;

    rng_init(&r, seed ^ UINT64_C(0x636f70696573));
    replicas = 1 + pick(&r, 8) * 3 / 8;
    p->replicas = replicas < p->nodes ? replicas : p->nodes;
    p->level = levels[pick(&r, 4)];
    p->disks = pick(&r, 2);
    p->outage = p->disks && pick(&r, 4) == 0 && p->nodes > 1;
    p->halt = p->disks && !p->outage && pick(&r, 4) == 0 && p->nodes > 1;
}

void
plan_draw(struct plan *p, uint64_t seed)
{
    struct rng r;
    uint32_t kinds = 0;
    unsigned style, count, until, few, many;

    rng_init(&r, seed ^ UINT64_C(0x706c616e));
    /* Draws every number, even if overridden, so the later ones stay the same. */
    many = given(0, 6 + pick(&r, 5));
    few = given(0, 3 + pick(&r, 3));
    p->nodes = given(p->nodes, pick(&r, 20) ? few : many);
    copies_draw(p, seed);
    p->users = given(p->users, 2 + pick(&r, 10));
    p->keys = given(p->keys, 4 + pick(&r, 60));
    until = given(0, 4 + pick(&r, 12));
    p->until = p->until ? p->until : (usec_t)until * USEC_PER_SEC;
    p->workers = 1 + pick(&r, 2);
    p->depth = 1 + pick(&r, pick(&r, 3) ? 8 : 60);
    p->think = 3000 + pick(&r, 60000);
    p->large = pick(&r, 3) ? 0 : 2000 + pick(&r, 200000);
    p->placement = pick(&r, 2) ? 0 : pick(&r, 3);
    p->weights = pick(&r, 3) == 0;
    p->loud = pick(&r, 3) == 0;
    p->forgets = pick(&r, 4) == 0;
    p->clocks = pick(&r, 3) == 0;
    p->flushes = pick(&r, 5) == 0;
    style = pick(&r, 5);
    if (style == 0 || p->nodes < 2) {
        return; /* a run without faults */
    }
    p->small_memory = pick(&r, 5) == 0;
    if (p->small_memory) {
        p->keys += 150;
        p->large = 60000;
    }
    p->slow_users = pick(&r, 4) == 0;
    p->hanging_users = pick(&r, 3) == 0;
    /* Usually few fault kinds, sometimes many. One style never changes the ring. */
    while (kinds == 0) {
        kinds = (uint32_t)rng_next(&r) & (style > 3 ? ~0u : (uint32_t)rng_next(&r));
        kinds &= (1u << FAULTS) - 1;
        if (style == 2) {
            kinds &= (1u << FAULT_CRASH) - 1;
        }
    }
    count = 1 + pick(&r, style > 3 ? FAULTS_DRAWN - 1 : 8);
    while (count-- > 0) {
        fault_draw(p, &r, kinds);
    }
}

void
plan_make_exact(struct plan *p, uint64_t seed)
{
    struct rng r;

    rng_init(&r, seed ^ UINT64_C(0x6578616374));
    p->level = WRITE_LEVEL_QUORUM;
    p->replicas = p->replicas == 1 && p->nodes >= 3 && pick(&r, 4) ? 3 : p->replicas;
    p->counts = true;
    p->clocks = pick(&r, 3) != 0;
    p->small_memory = p->flushes = false;
    p->auto_forget = pick(&r, 3) ? 0 : p->auto_forget;
    p->silence.hosts = pick(&r, 4) ? 0 : p->silence.hosts;
    p->until += p->cuts ? (usec_t)pick(&r, 6) * USEC_PER_SEC : 0;
    for (unsigned n = pick(&r, 4); n > 0 && p->faults < FAULTS_DRAWN && p->nodes > 1; n--) {
        fault_draw(p, &r, 1u << FAULT_STOP);
    }
}

bool
plan_is_strict(const struct plan *p)
{
    if (p->outage || p->halt) {
        return false;
    }
    for (unsigned i = 0; i < p->faults; i++) {
        if (!p->fault[i].skip) {
            return false;
        }
    }
    return !p->small_memory;
}

enum write_level
plan_level(const struct plan *p, unsigned key)
{
    while (key >= PLAN_PREFIXES) {
        key /= PLAN_PREFIXES;
    }
    return p->mixes_levels ? p->level_of[key] : p->level;
}

usec_t
plan_busy_time(const struct plan *p)
{
    return p->busy_until > 0 && p->busy_until < p->until ? p->busy_until : p->until;
}

usec_t
plan_drain_timeout(const struct plan *p)
{
    return p->drain_timeout > 0 ? p->drain_timeout : 60 * USEC_PER_SEC;
}

usec_t
plan_stop_max(const struct plan *p)
{
    return 2 * plan_drain_timeout(p) + 10 * USEC_PER_SEC;
}

bool
plan_blocks_a_link(const struct plan *p, usec_t time)
{
    for (unsigned i = 0; i < p->faults; i++) {
        if (!p->fault[i].skip && p->fault[i].kind == FAULT_BLOCK && p->fault[i].span >= time) {
            return true;
        }
    }
    return false;
}

static void
load_print(const struct plan *p, FILE *out)
{
    fprintf(out,
            "  %u quiet keys; %u short-lived keys and %u fillers a second for %.1f s; "
            "drain_timeout %.1f s",
            p->quiet_keys, p->expiring, p->filling, (double)plan_busy_time(p) / 1e6,
            (double)plan_drain_timeout(p) / 1e6);
    for (unsigned digit = 0; p->mixes_levels && digit < PLAN_PREFIXES; digit++) {
        fprintf(out, "%s k%u=%s", digit ? "" : ";", digit, level_word[p->level_of[digit]]);
    }
    fprintf(out, "\n");
}

void
plan_print(const struct plan *p, FILE *out)
{
    fprintf(
        out,
        "%u nodes of %u workers, %u clients of depth %u thinking %lld us, %u keys, placement %u, "
        "%u replicas, level %s"
        "%s%s%s%s%s%s%s%s%s%s%s, "
        "values to %u bytes, %.1f s\n",
        p->nodes, p->workers, p->users, p->depth, (long long)p->think, p->keys, p->placement,
        p->replicas, level_word[p->level], p->disks ? ", disks" : "",
        p->outage ? ", an outage" : "", p->halt ? ", full restart" : "",
        p->weights ? ", weights" : "", p->loud ? ", loud" : "",
        p->forgets ? ", dead nodes are removed" : "",
        p->prefixes ? ", delete_prefix" : p->flushes ? ", flush_all" : "",
        p->small_memory ? ", small memory" : "", p->clocks ? ", clocks" : "",
        p->slow_users ? ", slow clients" : "", p->hanging_users ? ", clients disconnect" : "",
        p->large, (double)p->until / 1e6);
    if (p->quiet_keys > 0) {
        load_print(p, out);
    }
    if (p->gateways > 0) {
        fprintf(out, "  %u gateways\n", p->gateways);
    }
    if (p->flash_bytes > 0) {
        fprintf(out, "  flash files of %" PRIu64 " KiB\n", p->flash_bytes >> 10);
    }
    if (p->far_delay > 0) {
        fprintf(out, "  node %u is %lld us away\n", p->far_host, (long long)p->far_delay);
    }
    if (p->cuts) {
        fprintf(out,
                "  replace_after %.1f s, auto_forget %.1f s (0: default)%s%s; no requests to "
                "nodes %x from %.3f to %.3f s\n",
                (double)p->replace_after / 1e6, (double)p->auto_forget / 1e6,
                p->begins_cut ? ", partitioned from the start" : "",
                p->keeps_all ? ", no deletes" : "", p->silence.hosts, (double)p->silence.from / 1e6,
                (double)p->silence.until / 1e6);
    }
    for (unsigned i = 0; i < p->faults; i++) {
        const struct fault *t = &p->fault[i];

        if (!t->skip) {
            fprintf(out, "  %2u: %-9s at %7.3f s for %7.3f s, a %u, b %u, mask %x, %g\n", i,
                    fault_word(t->kind), (double)t->at / 1e6, (double)t->span / 1e6, t->a, t->b,
                    t->mask, t->amount);
        }
        if (!t->skip && t->period > 0) {
            fprintf(out, "      of each %lld us\n", (long long)t->period);
        }
    }
}
