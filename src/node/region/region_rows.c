#include "node/region/region_rows.h"
#include "base/num.h"
#include "cluster/view.h"
#include "node/core/region_notices.h"
#include "store/store_replication.h"

#include <stdio.h>

#define BLIP          (2 * USEC_PER_SEC) /* a failover or a restart of a gateway takes as long */
#define BEHIND        (5 * USEC_PER_SEC)
#define REPEATS_SHOWN (60 * USEC_PER_SEC)

static enum region_state
row_say(struct regions_row *row, enum region_state state, const char *reason)
{
    snprintf(row->reason, sizeof row->reason, "%s", reason);
    return state;
}

static enum region_state
state_of(const struct region_marks *m, const struct region_input *in, unsigned link,
         struct regions_row *row)
{
    const struct region_link *l = &in->link[link];
    bool is_recent =
        store_time_of(in->clock) - store_time_of(row->synced_until) <= BEHIND + l->clock_behind;
    char name[CLUSTER_NAME_MAX];

    if (l->trouble == REGION_REFUSED || (l->trouble == REGION_UNREACHABLE &&
                                         (l->status_at == 0 || in->now - l->status_at > BLIP))) {
        return row_say(row, l->trouble, l->reason);
    }
    if (l->status_at != 0 && !region_marks_agree(in, link)) {
        return row_say(row, REGION_REFUSED,
                       l->status.names != in->names
                           ? "it lists other regions; each must list all others"
                           : "its pools differ in their prefixes, regions= or lag=");
    }
    if (in->backlog->is_torn >> link & 1) {
        return row_say(row, REGION_REFUSED, "its address leads to two clusters");
    }
    if (m->lacking != 0 && !is_recent) {
        snprintf(row->reason, sizeof row->reason,
                 "node %.80s is silent, or has other regions or none",
                 view_name(in->view, m->lacking, name));
        return REGION_UNKNOWN;
    }
    if (l->status_at == 0) {
        return row_say(row, REGION_UNKNOWN, m->has_begun ? "no answer yet" : "this node starts");
    }
    if (!region_marks_are_level(m, in, link) && in->repeats_lost_at != 0 &&
        in->now - in->repeats_lost_at < REPEATS_SHOWN) {
        return row_say(row, REGION_COMPARING,
                       "too many deletes within their lag; shorten it, or raise memory_limit");
    }
    if (!region_marks_are_level(m, in, link)) {
        bool waits = m->debt != REGION_OWES_NOTHING || m->is_moved;

        return row_say(row, REGION_COMPARING,
                       waits ? "waits for a move of keys in this region" : "");
    }
    return is_recent && !l->is_full ? REGION_IN_SYNC : REGION_BEHIND;
}

static unsigned
notices_of(const struct region_input *in, unsigned link)
{
    const struct region_link *l = &in->link[link];
    unsigned has_returned = region_notices_left(l->returns.any, in->clock) > 0;
    unsigned was_cut = region_notices_left(l->returns.after_cut, in->clock) > 0;

    if (link == 0) {
        return region_notices_shown(in->node, in->clock);
    }
    return l->status.notices | has_returned << REGION_NOTICE_EMPTY | was_cut << REGION_NOTICE_CUT;
}

struct regions_row
region_rows_make(const struct region_marks *m, const struct region_input *in, unsigned link,
                 const struct region_compare *c)
{
    const struct region_link *l = &in->link[link];
    uint64_t flushed = region_notices_last(in->node, REGION_NOTICE_FLUSHED);
    struct regions_row row = { .synced_until = m->synced_until[link],
                               .received_until = l->received_until,
                               .queued = region_link_queued(l),
                               .is_full = l->is_full,
                               .gaps = l->gaps,
                               .sent_bytes = l->sent_bytes,
                               .received_bytes = l->received_bytes,
                               .sent = num_min_u64(m->all.sent[link], m->all.sent[0]),
                               .checked = m->all.checked[link],
                               .dropped = l->dropped,
                               .cluster = l->cluster,
                               .notices = (uint8_t)notices_of(in, link),
                               .flushed_for = region_notices_left(flushed, in->clock),
                               .has_rival = l->rival_since != 0 &&
                                            in->now - l->rival_since > REGION_LINK_RIVAL };

    memcpy(row.name, l->region.name, sizeof row.name);
    row.state = link != 0 ? state_of(m, in, link, &row) : REGION_IN_SYNC;
    if (row.has_rival && row.reason[0] == '\0') {
        (void)row_say(&row, row.state, "a second cluster with that name is refused");
    }
    if (row.flushed_for > 0 && row.reason[0] == '\0') {
        (void)row_say(&row, row.state, "but its older values miss here, because of a local flush");
    }
    if (row.state == REGION_COMPARING && m->debt == REGION_OWES_NOTHING) {
        row.percent = region_compare_percent(c, in);
    }
    return row;
}
