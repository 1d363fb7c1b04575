/*
 * breaker.h - stops requests to a failing peer and resumes them gradually (circuit breaker).
 *
 * A hard failure (refused, reset) opens it at once. Timeouts open it after BREAKER_SOFT in a row,
 * or if half of at least BREAKER_SAMPLE requests in one second fail. While it is open, the caller
 * probes with exponential backoff: BREAKER_PROBE_FIRST, times 1.5 up to BREAKER_PROBE_MAX, plus 5
 * to 50 % jitter. A successful probe half-opens it. It then admits one request, after its reply
 * every tenth, and all one second after the probe. A failure reopens it and continues the backoff.
 *
 * A zeroed struct is closed. A clock jump resets counts or triggers a probe, but never prolongs a
 * wait. One thread.
 */
#pragma once
#include "base/clock.h"
#include "base/rng.h"
#include <stdbool.h>
#include <stdint.h>

#define BREAKER_SOFT        3  /* consecutive timeouts */
#define BREAKER_SAMPLE      20 /* requests */
#define BREAKER_SHARE       10 /* half-open: admits one request in this many */
#define BREAKER_WINDOW      USEC_PER_SEC
#define BREAKER_RAMP        USEC_PER_SEC
#define BREAKER_PROBE_FIRST (100 * USEC_PER_MSEC)
#define BREAKER_PROBE_MAX   (5 * USEC_PER_SEC)

enum breaker_state { BREAKER_CLOSED, BREAKER_OPEN, BREAKER_HALF_OPEN };

struct breaker {
    enum breaker_state state;
    bool               proven;        /* half-open: a request has succeeded */
    unsigned           soft;          /* consecutive timeouts */
    unsigned           asked, failed; /* in the window */
    unsigned           tries;         /* probes since it was closed */
    unsigned           let_in;        /* half-open: attempts since the first success */
    usec_t             window;        /* start of the second that is counted */
    usec_t             since;         /* when the state began */
    usec_t             probe_at;      /* next attempt, if open, or half-open and not proven */
};

/* True if a request may be sent now. Counts it. */
bool breaker_allow(struct breaker *b, usec_t now);
void breaker_success(struct breaker *b, usec_t now);
/*
 * Records a failure. Returns true if the breaker has just opened. Pass may_open = false if so many
 * peers fail that the fault is probably local. A closed breaker then stays closed, and a half-open
 * one restarts with one request.
 */
bool breaker_failure(struct breaker *b, bool hard, bool may_open, struct rng *rng, usec_t now);
/* True if the breaker is open and the caller must send a probe. Schedules the next one. */
bool breaker_probe(struct breaker *b, struct rng *rng, usec_t now);
/* Call when a probe succeeds or gossip reports that the peer is back. */
void breaker_half_open(struct breaker *b, usec_t now);
