#include "node/replication/resync/page_lanes.h"
#include "node/peer/peers.h"
#include "node/replication/resync/page_scan.h"
#include "node/wal/wal_buffer.h"
#include "store/store_flash.h"

#include <assert.h>
#include <stdlib.h>

#define LANES        (PEER_LANES - 1)
#define FIRST_TAG    8u /* the low byte of an id; resync.c and copy_fetch.c have the lower ones */
#define FLIGHT_MAX   (2u << 20)
#define FLIGHT_SHARE 32u
#define CATCH_UP     (2 * USEC_PER_MSEC) /* timers are this late, so requests come in bursts */
#define COST_MAX     (10 * USEC_PER_MSEC)
#define LOG_BYTES    ((size_t)2 * PAGE_SCAN_BYTES) /* of a page: its last value may double it */

enum lane_state { LANE_UNUSED, LANE_RUNS, LANE_ENDED };

struct lane {
    struct page_pull pull;
    enum lane_state state;
    uint32_t expected; /* bytes in the window */
    size_t charged;    /* bytes, for the request in flight */
};

struct page_lanes {
    struct page_pull *lead; /* its times are those of all lanes together */
    size_t page_bytes;      /* what a reply probably has */
    unsigned flight;
    struct flow_window window; /* of the pages in flight */
    bool is_ending;            /* a lane has ended, so an unused one would get nothing */
    struct lane lane[LANES];
};

static void
pull_begin(struct worker *w)
{
    w->wal_waits.expected += LOG_BYTES;
    atomic_fetch_add(&w->node->pulls, 1);
}

static void
pulls_end(struct worker *w, unsigned count)
{
    assert(w->wal_waits.expected >= count * LOG_BYTES); /* each has begun in this worker */
    w->wal_waits.expected -= count * LOG_BYTES;
    atomic_fetch_sub(&w->node->pulls, count);
}

struct page_lanes *
page_lanes_new(struct page_pull *lead)
{
    struct page_lanes *all = calloc(1, sizeof *all);

    if (all == NULL) {
        return NULL;
    }
    all->lead = lead;
    all->window.growth = (int32_t)(FLIGHT_MAX - FLOW_WINDOW_USUAL);
    all->page_bytes = FLIGHT_MAX; /* until a reply shows that the values are small */
    for (unsigned i = 0; i < LANES; i++) {
        all->lane[i].pull.lane = (uint16_t)(i + 1);
        all->lane[i].pull.cursor = lead->cursor;
    }
    return all;
}

void
page_lanes_free(struct worker *w, struct page_lanes *all)
{
    for (unsigned i = 0; all != NULL && i < LANES; i++) {
        page_pull_cancel(w, &all->lane[i].pull);
    }
    pulls_end(w, all != NULL ? all->flight : 0);
    free(all);
}

bool
page_lanes_await(const struct page_lanes *all, uint64_t id)
{
    unsigned i = (uint8_t)id - FIRST_TAG;

    return all != NULL && i < LANES && page_pull_awaits(&all->lane[i].pull, id);
}

/* Replies cannot wait for the disk. */
static bool
pages_fit_the_log(const struct worker *w)
{
    const struct wal_buffer *j = w->node->wal;
    size_t bytes = w->wal_waits.expected + LOG_BYTES;

    return j == NULL ||
           (bytes <= wal_buffer_expected_max(j) && wal_buffer_has_room_beyond(j, w->index, bytes));
}

/* Replies cannot wait for memory, so a node with flash asks only for what it has room for. */
static bool
window_has_room(const struct page_lanes *all, const struct worker *w)
{
    size_t each = all->page_bytes > PAGE_SCAN_BYTES ? all->page_bytes : PAGE_SCAN_BYTES;
    size_t of_node = atomic_load(&w->node->pulls) * each;

    assert(all->flight <= LANES);
    if (all->flight == 0) {
        return true;
    }
    bool fits_link = all->flight * each < FLIGHT_MAX && flow_window_has_room(&all->window);
    bool fits_memory =
        of_node < SETTINGS_LIVE(w->node->settings->store.memory_limit) / FLIGHT_SHARE;

    if (!fits_link || !pages_fit_the_log(w) || !fits_memory) {
        return false;
    }
    return !w->flash || store_room(w->node->store, 2 * (of_node + each)) != STORE_ROOM_NONE;
}

/* Counts the request, and sets the time of the next one. */
static void
pace_follow(struct worker *w, struct page_lanes *all, struct lane *sent)
{
    struct page_pull *lead = all->lead;
    usec_t from = lead->next > w->now - CATCH_UP ? lead->next : w->now - CATCH_UP;
    usec_t by_cost = from + 2 * (lead->cost_usec < COST_MAX ? lead->cost_usec : COST_MAX);

    assert(sent->pull.id != 0);
    sent->charged = all->page_bytes < PAGE_SCAN_BYTES ? all->page_bytes : PAGE_SCAN_BYTES;
    usec_t by_rate = page_pull_charge(w, (int64_t)sent->charged, from);

    sent->state = LANE_RUNS;
    sent->expected = (uint32_t)(all->page_bytes < FLIGHT_MAX ? all->page_bytes : FLIGHT_MAX);
    all->window.flight += sent->expected;
    all->flight++;
    pull_begin(w);
    lead->asked = w->now;
    lead->next = by_rate > by_cost ? by_rate : by_cost;
}

bool
page_lanes_run(struct link *l, struct page_lanes *all, uint8_t flags, uint64_t since)
{
    struct worker *w = l->peers->worker;

    for (unsigned i = 0; i < LANES; i++) {
        struct lane *a = &all->lane[i];

        if (a->pull.id != 0 || (all->is_ending && a->state != LANE_RUNS)) {
            continue;
        }
        if (!window_has_room(all, w) || !page_pull_is_due(l, all->lead, w->now)) {
            return false;
        }
        page_pull_ask(l, &a->pull, (uint64_t)w->now << 8 | (FIRST_TAG + i), flags, since);
        if (a->pull.id == 0) {
            page_pull_postpone(all->lead, w->now);
            return page_pull_is_due(l, all->lead, w->now); /* false; it sets the timer */
        }
        pace_follow(w, all, a);
    }
    return all->flight == 0;
}

static void
reply_count(struct worker *w, struct page_lanes *all, const struct lane *a)
{
    usec_t by_rate = page_pull_charge(w, (int64_t)a->pull.bytes - (int64_t)a->charged, 0);

    assert(all->flight > 0);
    if (a->pull.bytes > 2 * PAGE_SCAN_BYTES && by_rate > all->lead->next) {
        all->lead->next = by_rate;
    }
    metric_add(&w->metrics, M_PULLED_BYTES, (int64_t)a->pull.bytes);
    if (w->now > a->pull.asked) {
        flow_window_end(&all->window,
                        (struct flow_window_charge){ a->expected, FLOW_WINDOW_REPAIR },
                        w->now - a->pull.asked);
    } else { /* the clock has not moved, so this is no measure of the path */
        all->window.flight -= a->expected;
    }
    all->flight--;
    pulls_end(w, 1);
}

bool
page_lanes_on_frame(struct link *l, struct page_lanes *all, const struct peer_frame *f,
                    struct slice body)
{
    struct worker *w = l->peers->worker;
    struct lane *a = &all->lane[(uint8_t)f->id - FIRST_TAG];

    if (f->type == PEER_LATER) {
        reply_count(w, all, a);
        page_pull_postpone(all->lead, w->now);
        a->pull.id = 0;
        a->state = all->is_ending ? LANE_ENDED : LANE_RUNS;
        return true;
    }
    if (!page_pull_on_frame(l, &a->pull, f, body)) {
        return false;
    }
    if (!page_pull_has_reply(&a->pull)) {
        return true;
    }
    reply_count(w, all, a);
    all->page_bytes = a->pull.bytes > all->page_bytes / 2 ? a->pull.bytes : all->page_bytes / 2;
    all->lead->cost_usec = a->pull.cost_usec;
    all->lead->refused_at = 0;
    if (page_pull_end_reply(&a->pull)) {
        a->state = LANE_ENDED;
        all->is_ending = true;
    }
    return true;
}
