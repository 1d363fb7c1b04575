#include "node/peer/breaker.h"

#include <assert.h>

/* True if at least span has gone by since then, or the clock was set back. */
static bool
time_passed(usec_t then, usec_t span, usec_t now)
{
    return now - then >= span || now < then;
}

static void
breaker_close(struct breaker *b, usec_t now)
{
    *b = (struct breaker){ .state = BREAKER_CLOSED, .window = now, .since = now };
}

/* Returns the backoff after `tries` probes, including jitter. */
static usec_t
probe_wait(unsigned tries, struct rng *rng)
{
    double wait = (double)BREAKER_PROBE_FIRST;

    for (unsigned i = 0; i < tries && wait < (double)BREAKER_PROBE_MAX; i++) {
        wait *= 1.5;
    }
    if (wait > (double)BREAKER_PROBE_MAX) {
        wait = (double)BREAKER_PROBE_MAX;
    }
    return (usec_t)(wait * (1.05 + 0.45 * rng_unit(rng)));
}

static void
breaker_open(struct breaker *b, struct rng *rng, usec_t now)
{
    b->state = BREAKER_OPEN;
    b->since = now;
    b->probe_at = now + probe_wait(b->tries, rng);
    b->proven = false;
    b->soft = 0;
    b->asked = 0;
    b->failed = 0;
}

/* Half-opens the breaker for one trial request. */
static void
breaker_ramp(struct breaker *b, usec_t now)
{
    b->state = BREAKER_HALF_OPEN;
    b->since = now;
    b->probe_at = now;
    b->proven = false;
    b->let_in = 0;
}

/* Starts a new counting window if the current one has ended. */
static void
window_turn(struct breaker *b, usec_t now)
{
    if (time_passed(b->window, BREAKER_WINDOW, now)) {
        b->window = now;
        b->asked = 0;
        b->failed = 0;
    }
}

/* True if a half-open breaker admits one more request. */
static bool
half_lets(struct breaker *b, usec_t now)
{
    if (b->proven) {
        return b->let_in++ % BREAKER_SHARE == 0;
    }
    if (now < b->probe_at && b->probe_at - now <= BREAKER_RAMP) {
        return false;
    }
    /* The first trial, or the previous one never reported a result. */
    b->probe_at = now + BREAKER_RAMP;
    return true;
}

bool
breaker_allow(struct breaker *b, usec_t now)
{
    if (b->state == BREAKER_OPEN) {
        return false;
    }
    if (b->state == BREAKER_HALF_OPEN) {
        if (b->proven && time_passed(b->since, BREAKER_RAMP, now)) {
            breaker_close(b, now);
        } else if (!half_lets(b, now)) {
            return false;
        }
    }
    window_turn(b, now);
    b->asked++;
    return true;
}

void
breaker_success(struct breaker *b, usec_t now)
{
    /* While open, a reply belongs to an earlier request and proves nothing. */
    if (b->state == BREAKER_OPEN) {
        return;
    }
    b->soft = 0;
    if (b->state != BREAKER_HALF_OPEN) {
        return;
    }
    b->proven = true;
    if (time_passed(b->since, BREAKER_RAMP, now)) {
        breaker_close(b, now);
    }
}

/* Counts a timeout. Returns true if a threshold is reached. */
static bool
soft_is_enough(struct breaker *b, usec_t now)
{
    unsigned sample;

    window_turn(b, now);
    b->soft++;
    b->failed++;
    /* A failed request may have been sent in the previous window. */
    sample = b->asked > b->failed ? b->asked : b->failed;
    return b->soft >= BREAKER_SOFT || (sample >= BREAKER_SAMPLE && 2 * b->failed >= sample);
}

bool
breaker_failure(struct breaker *b, bool hard, bool may_open, struct rng *rng, usec_t now)
{
    assert(rng);
    if (b->state == BREAKER_OPEN) {
        return false;
    }
    /* Count even without may_open, so that the next failure can open the breaker. */
    if (!soft_is_enough(b, now) && !hard && b->state == BREAKER_CLOSED) {
        return false;
    }
    if (!may_open) {
        if (b->state == BREAKER_HALF_OPEN) {
            breaker_ramp(b, now);
        }
        return false;
    }
    breaker_open(b, rng, now);
    return true;
}

bool
breaker_probe(struct breaker *b, struct rng *rng, usec_t now)
{
    assert(rng);
    /* probe_at is at most one backoff away, unless the clock was set back. */
    if (b->state != BREAKER_OPEN ||
        (now < b->probe_at && b->probe_at - now <= 2 * BREAKER_PROBE_MAX)) {
        return false;
    }
    b->tries++;
    b->probe_at = now + probe_wait(b->tries, rng);
    assert(b->probe_at > now);
    return true;
}

void
breaker_half_open(struct breaker *b, usec_t now)
{
    if (b->state == BREAKER_OPEN) {
        breaker_ramp(b, now);
    }
}
