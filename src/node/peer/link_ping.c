#include "node/peer/link_ping.h"
#include "node/core/hit_meter.h"
#include "node/core/regions.h"
#include "node/peer/link_gateway.h"
#include "node/peer/peers.h"
#include "proto/app_codec.h"
#include "proto/gateway_codec.h"
#include "proto/peer_control.h"
#include "proto/peer_reports.h"

#define REPORT_EVERY (250 * USEC_PER_MSEC) /* between the rounds of LINK_PING_REPORTER */
#define PING_EVERY   USEC_PER_SEC          /* ... and of the other workers */
#define PING_LINKS   64u /* so many links add one interval, or pings would dominate the traffic */
#define REPORT_LINKS 16u /* the same for the reporter, until it is as slow as the other workers */
#define PROBE_WAIT   USEC_PER_SEC       /* for the pong while the circuit breaker is open */
#define PONG_WAIT    (2 * USEC_PER_SEC) /* for input after another ping; at least peer_timeout */
#define PAUSE_WAIT   (7 * USEC_PER_SEC) /* TCP retransmits after 6.2 s, and next after 12.6 s */

usec_t
link_ping_interval(const struct peers *p)
{
    usec_t links = 0;

    for (unsigned i = 0; i < p->at_count; i++) {
        links += p->at[i] != NULL; /* replaced members have none */
    }
    usec_t report = REPORT_EVERY * (1 + links / REPORT_LINKS);
    usec_t ping = PING_EVERY * (1 + links / PING_LINKS);

    return p->worker->index == LINK_PING_REPORTER && report < ping ? report : ping;
}

usec_t
link_ping_pause(struct peers *p)
{
    usec_t interval = link_ping_interval(p), spread = interval * 2 / 5;

    if (p->worker->view->is_gateway) {
        return link_gateway_pause(p);
    }
    if (p->worker->index != LINK_PING_REPORTER) {
        return interval;
    }
    for (const struct link *l = p->first; l; l = l->next) {
        spread = l->pace.meter.has_late ? interval * 4 / 5 : spread;
    }
    return interval - (usec_t)rng_below(&p->rng, (uint64_t)spread);
}

usec_t
link_ping_silence_max(const struct peers *p)
{
    return PING_EVERY * (1 + (usec_t)p->at_count / PING_LINKS) + PING_EVERY / 2;
}

/* Returns until when the link counts as working, if the peer has answered a ping of this time. */
static usec_t
works_until(const struct link *l, usec_t pinged)
{
    return pinged + link_ping_interval(l->peers) + LINK_PING_TRUST - REPORT_EVERY;
}

void
link_ping_send(struct link *l, usec_t now)
{
    struct peer_ping ping = { .id = (uint64_t)now };
    char body[GATEWAY_CODEC_MAX + APP_CODEC_MAX] = "";

    ping.wants_hits = l->peers->worker->index == LINK_PING_REPORTER;
    link_pace_ask(l, &ping);
    if (l->peers->worker->view->is_gateway) {
        link_gateway_report(l, &ping, body, now);
    }
    struct peer_frame f = peer_control_write_ping(&ping);

    if (link_send_frame(l, &f, body)) {
        l->pinged = now;
    }
}

static usec_t
pong_wait(const struct peers *p)
{
    usec_t timeout = SETTINGS_LIVE(p->worker->node->settings->cluster.peer_timeout);

    return timeout > PONG_WAIT ? timeout : PONG_WAIT;
}

usec_t
link_ping_give_up_time(const struct peers *p)
{
    return link_ping_interval(p) + pong_wait(p);
}

/* True if a new connection would have to repeat commands or the parts of a value. */
static bool
link_carries_commands(const struct link *l)
{
    const struct request *r = l->first;

    while (r && request_has_records(r) && !r->in_parts) {
        r = r->next;
    }
    return r || l->paused;
}

/* Returns when the unanswered ping times out. Other input shows that the pong is only queued. */
static usec_t
pong_deadline(const struct link *l)
{
    usec_t wait = l->breaker.state == BREAKER_OPEN ? PROBE_WAIT : pong_wait(l->peers);

    if (network_pause_affects(l) && wait < PAUSE_WAIT && link_carries_commands(l)) {
        wait = PAUSE_WAIT;
    }
    return (l->heard > l->pinged ? l->heard : l->pinged) + 1 + wait;
}

void
link_ping_step(struct link *l, bool is_round, usec_t now)
{
    if (l->state != LINK_UP) {
        return;
    }
    if (l->pinged != 0) {
        l->is_bad |= now >= pong_deadline(l);
    } else if ((is_round && l->breaker.state != BREAKER_OPEN) ||
               (!l->first && l->heard < l->peers->ping_before) ||
               breaker_probe(&l->breaker, &l->peers->rng, now)) {
        link_ping_send(l, now);
    }
}

usec_t
link_ping_due(const struct link *l)
{
    if (l->state != LINK_UP || l->is_bad) {
        return INT64_MAX;
    }
    if (l->pinged != 0) {
        return pong_deadline(l);
    }
    return l->breaker.state == BREAKER_OPEN ? l->breaker.probe_at : INT64_MAX;
}

/* A peer that answers after its timeouts was only late. */
static void
breaker_retry(struct link *l, usec_t now)
{
    if (l->breaker.state == BREAKER_OPEN) {
        l->congested_until = now + LINK_CONGESTED_FOR;
    }
    breaker_half_open(&l->breaker, now);
}

void
link_ping_connected(struct link *l, usec_t now)
{
    link_pace_connected(l, now);
    l->pinged = l->reported = 0;
    l->has_totals = false;
    link_stats_set(l->row, PEER_ROW_REPORT_UNTIL, 0);
    link_stats_set(l->row, PEER_ROW_REPORT, 0);
    link_stats_set(l->row, PEER_ROW_HITS, 0);
    link_stats_set(l->row, PEER_ROW_SIZES, 0);
    link_stats_set(l->row, PEER_ROW_WORKS_UNTIL, works_until(l, now));
    if (l->breaker.state == BREAKER_OPEN) {
        breaker_retry(l, now);
        link_ping_send(l, now);
    }
}

/* Returns the value of PEER_ROW_HITS: one word, so that no reader sees half of a report. */
static int64_t
hits_pack(struct slice body)
{
    struct hit_report r;

    return peer_read_hits(body, &r) == PEER_OK ? 1 + ((int64_t)r.copied << 32 | r.rate) : 0;
}

bool
link_ping_hits(const struct link_stats_row *row, usec_t now, struct hit_report *ret)
{
    int64_t packed = link_stats_get(row, PEER_ROW_HITS) - 1;

    if (packed < 0 || now > link_stats_get(row, PEER_ROW_WORKS_UNTIL)) {
        return false;
    }
    *ret = (struct hit_report){ .rate = (uint32_t)packed, .copied = (uint16_t)(packed >> 32) };
    return true;
}

/* One word has the rate, the first ratio and a mark; the other has the remaining four. */
static void
sizes_keep(struct link *l, struct slice body)
{
    struct size_report r;
    int64_t more;

    if (peer_read_sizes(body, &r) != PEER_OK) {
        link_stats_set(l->row, PEER_ROW_SIZES, 0);
        return;
    }
    memcpy(&more, &r.ratio[1], sizeof more);
    link_stats_set(l->row, PEER_ROW_SIZES_MORE, more);
    link_stats_set(l->row, PEER_ROW_SIZES, INT64_C(1) << 48 | (int64_t)r.ratio[0] << 32 | r.rate);
}

bool
link_ping_sizes(const struct link_stats_row *row, usec_t now, struct size_report *ret)
{
    int64_t first = link_stats_get(row, PEER_ROW_SIZES);
    int64_t more = link_stats_get(row, PEER_ROW_SIZES_MORE);

    *ret = (struct size_report){ .rate = (uint32_t)first, .ratio = { (uint16_t)(first >> 32) } };
    memcpy(&ret->ratio[1], &more, sizeof more);
    return first != 0 && now <= link_stats_get(row, PEER_ROW_WORKS_UNTIL);
}

bool
link_ping_answered(struct link *l, const struct peer_frame *f, struct slice body, usec_t now)
{
    struct peer_pong pong = peer_control_read_pong(f);
    usec_t until = works_until(l, l->pinged);

    if (l->pinged == 0) {
        return true;
    }
    link_pace_answered(l, &pong, now);
    link_note_delay(l, l->pinged, now);
    link_stats_set(l->row, PEER_ROW_REPORT_ACKED, l->pinged - pong.lag_ms * USEC_PER_MSEC);
    l->pinged = 0;
    if (l->peers->worker->view->is_gateway) {
        link_gateway_answered(l, body, now);
        network_pause_answered(l->peers, pong.hears_none, now);
    }
    link_route_answered(l, pong.is_cut_off, now);
    /* A pong does not show that the peer makes progress with requests. SWIM has pings of its own,
     * and needs this one only to end a silence. */
    if (!l->first || l->breaker.state != BREAKER_CLOSED) {
        l->heard = now;
        l->news_good = l->was_silent;
    }
    breaker_retry(l, now);
    if (l->breaker.state == BREAKER_HALF_OPEN) {
        breaker_success(&l->breaker, now); /* a pong counts like a reply */
    }
    link_stats_set(l->row, PEER_ROW_REPORT_PEER, (int64_t)pong.concerns);
    link_stats_set(l->row, PEER_ROW_REPORT_RING, pong.ring);
    link_stats_set(l->row, PEER_ROW_REPORT_SKEW, pong.has_skew);
    link_stats_set(l->row, PEER_ROW_REPORT, pong.fault);
    link_stats_set(l->row, PEER_ROW_REPORT_UNTIL, until - pong.lag_ms * USEC_PER_MSEC);
    link_stats_set(l->row, PEER_ROW_HITS, hits_pack(body));
    if (l->peers->worker->index == LINK_PING_REPORTER) {
        link_stats_set(l->row, PEER_ROW_OWN_RATE, hit_meter_read(l->peers->worker->node, now).rate);
    }
    sizes_keep(l, body);
    if (body.len >= PEER_HITS + PEER_SIZES && !l->peers->worker->view->is_gateway) {
        regions_take_report(l->peers->worker->node, l->node,
                            slice_from(body, PEER_HITS + PEER_SIZES));
    }
    link_stats_set(l->row, PEER_ROW_WORKS_UNTIL, until);
    link_show(l, now);
    return true;
}
