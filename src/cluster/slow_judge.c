#include "cluster/slow_judge.h"
#include "base/num.h"

#define DELAY_MIN   (20 * USEC_PER_MSEC)  /* less is noise of the scheduler */
#define FAR_ABOVE   5                     /* times the delay of another link */
#define SCORE_FALL  4                     /* times faster than it rises */
#define STEP_MAX    (SLOW_JUDGE_TIME / 4) /* a pause of this node proves nothing of a peer */
#define HELD_UP_MAX (2 * USEC_PER_SEC)    /* of a stall; else one outage looks like 10 s of them */
#define FRESH       (3 * USEC_PER_SEC) /* a sample or a vote counts so long after the next is due */
#define LEAST_EVERY                                                                                \
    (600 * USEC_PER_SEC) /* a constant delay is distance after one or two of these */

/* A smaller load explains no delay. */
#define CPU_MIN     50u
#define TRAFFIC_MIN 4096u
#define CPU_LEAD    250u /* one saturated thread shows, however much the other threads do */
#define CPU_FULL    750u /* of each worker */

#define PAUSE_MIN    (15 * USEC_PER_SEC)
#define PAUSE_MAX    (64 * PAUSE_MIN)
#define PAUSE_FORGET (1800 * USEC_PER_SEC) /* of service; then the pause starts anew */

/* -- what a node sees of a peer ---------------------------------------------------------------- */

static void
sample_add(struct slow_judge_meter *m, usec_t round_trip)
{
    m->sample[m->at] = (uint32_t)num_min_i64(round_trip, UINT32_MAX);
    m->at = (m->at + 1) % SLOW_JUDGE_SAMPLES;
    m->count += m->count < SLOW_JUDGE_SAMPLES;
}

static void
samples_sort(const struct slow_judge_meter *m, uint32_t ret[SLOW_JUDGE_SAMPLES])
{
    for (unsigned i = 0; i < m->count; i++) {
        unsigned at = i;

        for (; at > 0 && ret[at - 1] > m->sample[i]; at--) {
            ret[at] = ret[at - 1];
        }
        ret[at] = m->sample[i];
    }
}

static void
least_update(struct slow_judge_meter *m, usec_t round_trip, usec_t now)
{
    if (m->count == 0 || now - m->least_since >= LEAST_EVERY) {
        m->least[1] = m->count == 0 ? round_trip : m->least[0];
        m->least[0] = round_trip;
        m->least_since = now;
    }
    m->least[0] = num_min_i64(m->least[0], round_trip);
}

void
slow_judge_measure(struct slow_judge_meter *m, struct slow_judge_sample s, usec_t now)
{
    uint32_t sorted[SLOW_JUDGE_SAMPLES] = { 0 };
    usec_t left = s.round_trip > 0 ? s.round_trip : 1, least;
    unsigned added = 0;

    least_update(m, left, now);
    least = num_min_i64(m->least[0], m->least[1]);
    /* Without the pings that were held up, long stalls would look rare (coordinated omission). */
    do {
        sample_add(m, left);
        left -= s.interval;
    } while (left > least && ++added < SLOW_JUDGE_SAMPLES / 2 && added * s.interval < HELD_UP_MAX);
    samples_sort(m, sorted);
    m->round_trip = sorted[m->count - 1 - m->count / 4];
    m->tail = sorted[m->count - 1 - m->count / 8];
    m->distance = s.is_remote ? sorted[0] : least;
    m->has_late = sorted[m->count - 1] - m->distance >= DELAY_MIN;
    m->fresh_until = now + s.interval + FRESH;
}

static bool
meter_is_fresh(const struct slow_judge_meter *m, usec_t now)
{
    return m->count >= SLOW_JUDGE_SAMPLES / 2 && now <= m->fresh_until;
}

static usec_t
meter_delay(const struct slow_judge_meter *m, bool of_tail)
{
    return (of_tail ? m->tail : m->round_trip) - m->distance;
}

/* True if the link's delay is far above that of most other links. */
static bool
meter_stands_out(const struct slow_judge_meter *m, const struct slow_judge_meter *first,
                 bool by_tail, usec_t now)
{
    usec_t delay = meter_delay(m, by_tail);
    unsigned others = 0, faster = 0;

    if (!meter_is_fresh(m, now) || delay < DELAY_MIN || delay < m->distance) {
        return false;
    }
    for (const struct slow_judge_meter *o = first; o; o = o->next) {
        if (o != m && meter_is_fresh(o, now)) {
            others++;
            faster += FAR_ABOVE * meter_delay(o, by_tail) <= delay;
        }
    }
    return 2 * faster > others;
}

void
slow_judge_round(struct slow_judge_meter *first, usec_t elapsed, usec_t now)
{
    usec_t step = num_min_i64(elapsed, STEP_MAX);

    for (struct slow_judge_meter *m = first; m; m = m->next) {
        if (meter_stands_out(m, first, false, now) ||
            (m->score > 0 && meter_stands_out(m, first, true, now))) {
            m->score = num_min_i64(m->score + step, SLOW_JUDGE_TIME);
        } else {
            m->score -= num_min_i64(m->score, SCORE_FALL * step);
        }
        m->is_slow = m->score == SLOW_JUDGE_TIME || (m->is_slow && m->score > 0);
    }
}

/* -- busy or slow ------------------------------------------------------------------------------ */

/* Returns the load of the other node, as it would be with the greater weight of this one. */
static uint64_t
load_scale(uint32_t load, const struct slow_judge_node *node, const struct slow_judge_node *other)
{
    bool is_larger = other->weight > 0 && node->weight > other->weight;

    return is_larger ? (uint64_t)load * node->weight / other->weight : load;
}

bool
slow_judge_is_busier(struct slow_judge_node node, struct slow_judge_node other)
{
    uint64_t cpu = load_scale(other.load.cpu, &node, &other);
    uint64_t traffic = load_scale(other.load.traffic, &node, &other);

    if (node.load.traffic >= TRAFFIC_MIN && node.load.traffic > traffic + traffic / 4) {
        return true;
    }
    return node.load.cpu >= CPU_MIN &&
           (node.load.cpu > cpu + cpu / 4 || node.load.cpu > cpu + CPU_LEAD ||
            node.load.cpu >= (uint64_t)CPU_FULL * node.workers);
}

/* -- what the peers say of a node -------------------------------------------------------------- */

void
slow_judge_hear(struct slow_judge_vote *v, struct slow_judge_answer a, usec_t now)
{
    v->round_trip = a.round_trip;
    v->slow_until = a.round_trip > 0 ? now + a.interval + FRESH : 0;
    if (a.is_busier) {
        /* The samples of a load outlast it, and so does the score. */
        v->busier_until = now + SLOW_JUDGE_SAMPLES * a.interval + SLOW_JUDGE_TIME / 2;
    }
}

void
slow_judge_count(struct slow_judge_tally *t, const struct slow_judge_vote *v, usec_t now)
{
    t->peers++;
    if (now < v->slow_until) {
        t->round_trip = t->slow++ == 0 ? v->round_trip : num_min_i64(t->round_trip, v->round_trip);
        t->slow_at_equal_load += now >= v->busier_until;
    }
}

enum slow_judge_verdict
slow_judge_verdict(const struct slow_judge_tally *t)
{
    if (2 * t->slow <= t->peers) {
        return SLOW_JUDGE_NORMAL;
    }
    return 2 * t->slow_at_equal_load > t->peers ? SLOW_JUDGE_SLOW : SLOW_JUDGE_BUSY;
}

/* -- demotion ---------------------------------------------------------------------------------- */

bool
slow_judge_can_spare(struct slow_judge_ring r)
{
    return r.away + 1 < r.replicas && 2 * (r.away + 1) < r.nodes && (r.away == 0 || !r.uses_quorum);
}

usec_t
slow_judge_pause(usec_t last, usec_t served)
{
    return last == 0 || served >= PAUSE_FORGET ? PAUSE_MIN : num_min_i64(2 * last, PAUSE_MAX);
}
