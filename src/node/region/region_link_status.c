/*
 * region_link_status.c - judges a region's status, and so decides what its link may send.
 *
 * Clocks are compared by the time of day. After a fast clock was set right, the versions of its
 * region stay ahead for a while, and this node's versions follow them, as within a cluster
 * (node/core/clock_skew.h).
 *
 * A region that has lost all its data cannot know what it had queued. So the link notes its return,
 * and how the contact was before. A cut of under a second looks like none.
 *
 * Tested in t/scenarios/regions_apart.py, t/scenarios/regions_faults.py and t/fuzz/regions.c.
 */
#include "base/num.h"
#include "encoding/sanitize.h"
#include "node/region/region_link.h"
#include "store/store.h"
#include "store/store_replication.h"

#include <stdarg.h>
#include <stdio.h>

#define ASK_EVERY    (200 * USEC_PER_MSEC)
#define ASK_REFUSED  USEC_PER_SEC /* later, because the server logs refusals */
#define REDIAL_AFTER (3 * USEC_PER_SEC)
#define SILENT_AFTER USEC_PER_SEC       /* beyond a round trip */
#define UNSENT_AFTER (2 * USEC_PER_SEC) /* reports alone delay `sent` by half a second */

/* Only the first sign of trouble counts, because a region that has ended may be silent later. */
static void
contact_break(struct region_link *l)
{
    bool was_silent = l->context->now - l->status_at > SILENT_AFTER + l->round_trip;

    if (l->contact == REGION_CONTACT_GOOD) {
        l->contact = was_silent ? REGION_CONTACT_CUT : REGION_CONTACT_CLOSED;
    }
}

/* Call it before the status replaces the last one. `since` also changes when members meet. */
static void
return_judge(struct region_link *l, const struct region_status *s)
{
    bool is_other = l->since != 0 && s->since != l->since;

    contact_break(l);
    if (s->since == 0) {
        return;
    }
    if (is_other && (s->since > l->since_clock || l->was_away)) {
        l->returns.any = l->context->clock;
        l->returns.after_cut =
            l->contact == REGION_CONTACT_CUT ? l->returns.any : l->returns.after_cut;
    }
    bool is_behind =
        store_time_of(s->clock) - store_time_of(num_max_u64(s->sent, s->since)) > UNSENT_AFTER;
    /* The region's own warning would end with its data. */
    bool warns = (s->notices >> REGION_NOTICE_CUT & 1) != 0;

    l->contact = is_behind || warns ? REGION_CONTACT_CUT : REGION_CONTACT_GOOD;
    l->since = s->since;
    l->since_clock = s->clock;
}

void
region_link_status_fail(struct region_link *l, enum region_state what, const char *format, ...)
{
    char text[REGIONS_REASON_MAX];
    va_list args;

    va_start(args, format);
    (void)vsnprintf(text, sizeof text, format, args);
    va_end(args);
    (void)sanitize_ascii(slice_of(text, strlen(text)), l->reason, sizeof l->reason);
    contact_break(l);
    l->contact = what == REGION_REFUSED ? REGION_CONTACT_CUT : l->contact;
    l->trouble = what;
    l->is_accepted &= what != REGION_REFUSED;
}

void
region_link_status_redial(struct region_link *l)
{
    l->redials |= l->context->now - l->side[REGION_THERE].dial_at > REDIAL_AFTER;
}

/* Returns how far a clock is off that was read between these two times of the own one; 0 if it is
 * within the limit. */
static usec_t
clock_offset(const struct region_link *l, uint64_t clock, usec_t from, usec_t until)
{
    usec_t limit = l->context->node->settings->cluster.max_clock_ahead;
    usec_t ahead = store_time_of(clock) - until, behind = from - store_time_of(clock);

    return limit == 0 ? 0 : ahead > limit ? ahead : behind > limit ? -behind : 0;
}

/* Returns how far the region's clock is off, or 0. Follows its versions if only those are ahead,
 * unless a region of release 0.5.0 would then refuse this one. */
static usec_t
clocks_compare(struct region_link *l, const struct region_status *s)
{
    const struct region_link_context *c = l->context;
    struct store *store = c->node->store;
    uint64_t highest =
        num_max_u64(num_max_u64(s->clock, s->mark), num_max_u64(s->gap, s->lost_until));
    usec_t by_versions =
        clock_offset(l, highest, store_time_of(l->asked_clock), store_time_of(c->clock));
    bool may_follow = s->wall != 0 && !(c->has_old_region && by_versions > 0);
    usec_t off = !may_follow ? by_versions
                             : clock_offset(l, s->wall, store_wall(store, l->asked_at),
                                            store_wall(store, c->now));

    if (off == 0 && by_versions > 0) {
        store_accept(store, highest, c->now);
    }
    if (off != 0 || by_versions != 0) {
        l->skewed_until = store_version_at(store, c->now);
    }
    return off;
}

static void
status_accept(struct region_link *l, const struct region_status *s)
{
    usec_t now = l->context->now;
    uint64_t ahead = s->clock > l->asked_clock ? s->clock - l->asked_clock : 0;

    l->was_away = l->trouble != REGION_UNKNOWN && now - l->status_at > REGION_LINK_AWAY;
    return_judge(l, s);
    l->status = *s;
    l->is_accepted = l->has_news = true;
    l->trouble = REGION_UNKNOWN;
    l->status_at = now;
    l->received_until = s->sent > ahead ? s->sent - ahead : l->received_until;
    l->clock_behind =
        store_time_of(l->asked_clock) - store_time_of(num_min_u64(s->clock, l->asked_clock));
    l->round_trip = now - l->asked_at;
    if (l->round_trip_min == 0 || l->round_trip < l->round_trip_min) {
        l->round_trip_min = l->round_trip;
    }
}

static void
cluster_note(struct region_link *l, const struct region_status *s)
{
    l->has_other_cluster |= l->cluster != 0 && s->cluster != 0 && l->cluster != s->cluster;
    l->cluster = s->cluster != 0 || s->wall == 0 ? s->cluster : l->cluster;
}

static void
refusal_note(struct region_link *l, bool is_rival)
{
    l->refused_from = !is_rival ? 0 : l->refused_from != 0 ? l->refused_from : l->asked_clock;
    if (is_rival &&
        store_time_of(l->asked_clock) - store_time_of(l->refused_from) > REGION_LINK_RIVAL) {
        l->refused_until = l->context->clock;
    }
}

/* Returns false if the status is not from that region, or not for this cluster. */
static bool
status_fits(struct region_link *l, const struct region_status *s)
{
    const char *own = l->context->name;

    if (s->name[0] == '\0' || (!s->knows_sender && strcmp(s->name, l->region.name) == 0)) {
        l->unlisted_until = l->asked_clock;
    }
    refusal_note(l, s->is_rival);
    if (s->name[0] == '\0') {
        region_link_status_fail(l, REGION_REFUSED, "a node there lacks the setting regions");
    } else if (strcmp(s->name, own) == 0) {
        region_link_status_fail(l, REGION_REFUSED,
                                "two regions have the name %s, or this is its own address", own);
    } else if (strcmp(s->name, l->region.name) != 0) {
        region_link_status_fail(l, REGION_REFUSED, "the address leads to region %s", s->name);
    } else if (!s->knows_sender) {
        region_link_status_fail(l, REGION_REFUSED,
                                "its setting regions lacks %s, or its gateway has a key_prefix",
                                own);
    } else if (s->is_rival) {
        cluster_note(l, s); /* each may know only an earlier identity of the other */
        region_link_status_fail(l, REGION_REFUSED, "its address for %s leads to another cluster",
                                own);
    } else {
        cluster_note(l, s);
        return true;
    }
    return false;
}

void
region_link_status_take(struct region_link *l, enum region_reply_kind kind,
                        const struct region_reply *r)
{
    bool fits = kind == REGION_REPLY_STATUS && status_fits(l, &r->status);
    usec_t off = fits ? clocks_compare(l, &r->status) : 0;

    l->ask_at = l->context->now + ASK_EVERY;
    /* Values that came before a wrong clock was noticed may have seemed expired. */
    l->has_lost |= l->is_skewed && fits && off == 0;
    l->is_skewed = off != 0;
    if (off != 0) {
        region_link_status_fail(l, REGION_REFUSED, "its clock is %lld s %s; check NTP",
                                (long long)((off > 0 ? off : -off) / USEC_PER_SEC),
                                off > 0 ? "ahead" : "behind");
    } else if (fits) {
        status_accept(l, &r->status);
    } else if (kind != REGION_REPLY_STATUS && slice_is(r->line, "ERROR")) {
        region_link_status_fail(l, REGION_REFUSED,
                                "the server is no Magpie of release 0.5.0 or later");
    } else if (kind != REGION_REPLY_STATUS) {
        bool passes = slice_starts(r->line, SLICE("SERVER_ERROR"));

        region_link_status_fail(l, passes ? REGION_UNREACHABLE : REGION_REFUSED, "%.*s",
                                (int)r->line.len, r->line.ptr);
        l->ask_at += passes ? 0 : ASK_REFUSED;
    }
    if (!fits && l->context->now - l->status_at > REDIAL_AFTER) {
        region_link_status_redial(l);
    }
}
