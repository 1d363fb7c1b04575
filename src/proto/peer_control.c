#include "proto/peer_control.h"

struct peer_frame
peer_control_write_ping(const struct peer_ping *m)
{
    return (struct peer_frame){
        .type = PEER_PING,
        .flags = (uint8_t)((m->wants_hits ? PEER_WITH_HITS : 0) |
                           (m->wants_totals ? PEER_WITH_TOTALS : 0) |
                           (m->wants_events ? PEER_WITH_EVENTS : 0) |
                           (m->is_unrestricted ? PEER_UNRESTRICTED : 0) |
                           (m->is_gateway ? PEER_GATEWAY : 0) | (m->watches ? PEER_WATCH : 0)),
        .id = m->id,
        .word = m->from,
        .origin = m->cpu,
        .deadline_ms = m->traffic,
        .count = m->worker,
        .body_len = m->body_len,
    };
}

struct peer_ping
peer_control_read_ping(const struct peer_frame *f)
{
    return (struct peer_ping){ .id = f->id,
                               .from = f->word,
                               .cpu = f->origin,
                               .traffic = f->deadline_ms,
                               .wants_hits = (f->flags & PEER_WITH_HITS) != 0,
                               .wants_totals = (f->flags & PEER_WITH_TOTALS) != 0,
                               .wants_events = (f->flags & PEER_WITH_EVENTS) != 0,
                               .is_gateway = (f->flags & PEER_GATEWAY) != 0,
                               .watches = (f->flags & PEER_WATCH) != 0,
                               .is_unrestricted = (f->flags & PEER_UNRESTRICTED) != 0,
                               .worker = f->count,
                               .body_len = f->body_len };
}

struct peer_frame
peer_control_write_pong(const struct peer_pong *m)
{
    return (struct peer_frame){
        .type = PEER_PONG,
        .flags = (uint8_t)((m->is_busier ? PEER_BUSIER : 0) | (m->is_cut_off ? PEER_CUT_OFF : 0) |
                           (m->has_skew ? PEER_SKEW : 0) | (m->hears_none ? PEER_UNHEARD : 0)),
        .id = m->id,
        .count = m->fault,
        .word = m->concerns,
        .origin = m->ring,
        .deadline_ms = m->lag_ms,
        .first = m->round_trip_ms,
        .body_len = m->body_len,
    };
}

struct peer_pong
peer_control_read_pong(const struct peer_frame *f)
{
    return (struct peer_pong){ .id = f->id,
                               .fault = f->count,
                               .concerns = f->word,
                               .ring = f->origin,
                               .lag_ms = f->deadline_ms,
                               .round_trip_ms = f->first,
                               .is_busier = (f->flags & PEER_BUSIER) != 0,
                               .has_skew = (f->flags & PEER_SKEW) != 0,
                               .is_cut_off = (f->flags & PEER_CUT_OFF) != 0,
                               .hears_none = (f->flags & PEER_UNHEARD) != 0,
                               .body_len = f->body_len };
}

struct peer_frame
peer_control_write_pull(const struct peer_pull *m)
{
    static const uint8_t flags[] = { [PEER_PULL_DROP] = PEER_DROP, [PEER_PULL_SHARE] = PEER_SHARE };

    return (struct peer_frame){ .type = PEER_PULL,
                                .flags = flags[m->kind],
                                .id = m->frame,
                                .first = m->index,
                                .word = m->kind == PEER_PULL_SHARE ? m->to_frame : m->bytes };
}

struct peer_pull
peer_control_read_pull(const struct peer_frame *f)
{
    struct peer_pull m = { .frame = f->id, .index = f->first };

    if (f->flags & PEER_DROP) {
        m.kind = PEER_PULL_DROP;
    } else if (f->flags & PEER_SHARE) {
        m.kind = PEER_PULL_SHARE;
        m.to_frame = f->word;
    } else {
        m.bytes = f->word;
    }
    return m;
}

struct peer_frame
peer_control_write_lookup(const struct peer_lookup *m)
{
    static const uint8_t flags[] = { [PEER_LOOKUP_KEPT] = PEER_EACH,
                                     [PEER_LOOKUP_GONE] = PEER_GONE };
    bool is_hot = m->kind == PEER_LOOKUP_HOT;

    return (struct peer_frame){ .type = is_hot ? PEER_HOT : PEER_LOOKUP,
                                .flags = (uint8_t)(flags[m->kind] | (m->evicts ? PEER_EVICT : 0)),
                                .id = m->as_of,
                                .word = is_hot ? m->from : m->ring,
                                .origin = (uint32_t)m->from,
                                .count = m->count,
                                .body_len = m->count * PEER_HASH };
}

struct peer_lookup
peer_control_read_lookup(const struct peer_frame *f)
{
    if (f->type == PEER_HOT) {
        return (struct peer_lookup){ .kind = PEER_LOOKUP_HOT, .count = f->count, .from = f->word };
    }
    return (struct peer_lookup){ .kind = f->flags & PEER_GONE   ? PEER_LOOKUP_GONE
                                         : f->flags & PEER_EACH ? PEER_LOOKUP_KEPT
                                                                : PEER_LOOKUP_SAMPLE,
                                 .count = f->count,
                                 .from = f->origin,
                                 .ring = f->word,
                                 .as_of = f->id,
                                 .evicts = (f->flags & PEER_EVICT) != 0 };
}

struct peer_frame
peer_control_write_found(const struct peer_found *m)
{
    return (struct peer_frame){ .type = PEER_FOUND,
                                .flags = (uint8_t)((m->is_each ? PEER_EACH : 0) |
                                                   (m->is_gone ? PEER_GONE : 0)),
                                .id = m->ring,
                                .word = m->as_of,
                                .count = m->count,
                                .first = m->present,
                                .body_len = m->is_each ? m->count * PEER_FOUND_KEY : 0 };
}

struct peer_found
peer_control_read_found(const struct peer_frame *f)
{
    return (struct peer_found){ .is_each = (f->flags & PEER_EACH) != 0,
                                .is_gone = (f->flags & PEER_GONE) != 0,
                                .count = f->count,
                                .present = f->first,
                                .ring = f->id,
                                .as_of = f->word };
}
