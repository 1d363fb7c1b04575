#include "membership/step/membership_file.h"
#include "membership/agreement/membership_majority.h"
#include "membership/decisions/membership_config.h"
#include "membership/decisions/membership_leave.h"
#include "membership/decisions/membership_memfile.h"
#include "membership/decisions/membership_restore.h"
#include "membership/decisions/membership_search.h"
#include "membership/decisions/membership_self.h"
#include "membership/decisions/membership_takeover.h"
#include "membership/gossip/membership_members.h"
#include "membership/gossip/membership_send.h"
#include "membership/knowledge/membership_life.h"
#include "membership/knowledge/membership_ring.h"
#include "membership/knowledge/membership_saved.h"
#include "membership/last_run.h"
#include "membership/repair/membership_anti_entropy.h"
#include "membership/repair/membership_complete.h"
#include "membership/repair/membership_coverage.h"
#include "membership/repair/membership_first_run.h"
#include "membership/repair/membership_former_keys.h"
#include "membership/repair/membership_stand_in.h"
#include "membership/step/membership_sync.h"
#include "node/core/node.h"
#include "proto/gossip_codec.h"
#include "store/store_replication.h"

#include <assert.h>

/* -- reading ----------------------------------------------------------------------------------- */

/* A saved time of 0 means none. */
static void
time_lower(usec_t *time, uint64_t saved)
{
    *time = saved > 0 && saved < (uint64_t)*time ? (usec_t)saved : *time;
}

/* The arguments are those of membership_has_data(). Ignores malformed data. */
static void
ring_read(struct membership *c, usec_t until, struct slice saved_ring, usec_t now)
{
    struct gossip_codec_reader r;
    struct gossip_message m;
    enum gossip_codec_result result = gossip_codec_open(&r, saved_ring, c->label);
    /* the clock may be behind */
    usec_t last_record = saved_ring.len == 0 ? 1 : until < now ? until : now;
    usec_t whole_at = last_record, covered_at = last_record, complete = 0;

    assert(c->due == 0 && until > 0);
    membership_self_init(c, now); /* loading the records may have taken long */
    if (c->node) {
        c->node->restored_until = store_highest_version(c->node->store);
    }
    while (result == GOSSIP_CODEC_OK && (result = gossip_codec_next(&r, &m)) == GOSSIP_CODEC_OK) {
        if (m.kind == GOSSIP_CONFIG) {
            membership_config_restore(c, m.config);
        }
        if (membership_saved_read(c, &m) || m.kind != GOSSIP_DIGEST ||
            membership_former_keys_read(c, &m)) {
            continue;
        }
        if (m.digest == MEMBERSHIP_CLEAN_STOP) {
            membership_stand_in_restore(c, (uint32_t)m.ring_digest);
        } else if (m.digest == MEMBERSHIP_HAD_ALL && c->node) {
            c->node->had_all_until = (usec_t)m.ring_digest;
        } else if (m.digest == MEMBERSHIP_DELIVERED && c->node) {
            c->node->delivered_until = m.ring_digest < (uint64_t)now ? (usec_t)m.ring_digest : 0;
        } else if (m.digest == MEMBERSHIP_FIRST_RUN) {
            /* A run in the future had a wrong clock. */
            c->self.first_run = ~m.ring_digest <= c->self.nonce ? ~m.ring_digest : 1;
        } else if (m.digest != 0) {
            time_lower(&whole_at, m.digest);
            time_lower(&covered_at, m.ring_digest != 0 ? m.ring_digest : m.digest);
        } else if (m.ring_digest != 0) {
            complete = last_record;
            time_lower(&complete, m.ring_digest);
        } else {
            membership_complete_restore_foreign(c);
        }
    }
    membership_saved_finish(c, r.header.from);
    membership_coverage_on_records(c, until, whole_at, covered_at);
    if (complete != 0) {
        membership_complete_restore(c, complete);
    }
}

usec_t
membership_saved_whole_at(const struct membership *c, struct slice saved_ring)
{
    struct gossip_codec_reader r;
    struct gossip_message m;
    enum gossip_codec_result result = gossip_codec_open(&r, saved_ring, c->label);
    usec_t at = result == GOSSIP_CODEC_OK ? INT64_MAX : 0;

    while (result == GOSSIP_CODEC_OK && (result = gossip_codec_next(&r, &m)) == GOSSIP_CODEC_OK) {
        time_lower(&at, m.kind == GOSSIP_DIGEST ? m.digest : 0);
    }
    return at;
}

void
membership_has_data(struct membership *c, usec_t until, struct slice saved_ring, usec_t now)
{
    c->self.first_run = saved_ring.len > 0 ? 1 : c->self.nonce; /* older releases save none */
    ring_read(c, until, saved_ring, now);
    membership_restore_begin(c, now);
    membership_announce(c, now);
}

void
membership_has_memfile(struct membership *c, usec_t until, struct slice saved_ring, usec_t now)
{
    ring_read(c, until, saved_ring, now);
    membership_memfile_begin(c, now);
}

bool
membership_resume(struct membership *c, const struct last_run_files *files, usec_t now)
{
    /* Also without records: the other nodes wait for all previous members. */
    bool has_disk = files->disk.until != 0 || files->disk.ring.len > 0;
    /* These two have a ring only after a clean stop without a data directory. */
    const struct last_run *file = files->memory.ring.len > 0 ? &files->memory : &files->flash;

    if (has_disk) {
        membership_has_data(c, files->disk.until != 0 ? files->disk.until : 1, files->disk.ring,
                            now);
    }
    if (file->ring.len > 0) {
        membership_has_memfile(c, file->until, file->ring, now);
    }
    if ((has_disk || file->ring.len > 0) && (files->disk.is_damaged || file->is_damaged)) {
        membership_data_is_damaged(c);
    }
    if (has_disk && files->disk.is_damaged) { /* a flash file adds no key to the data directory */
        membership_log_is_damaged(c, now);
    }
    membership_search_restore(c, files->disk.ring);
    membership_search_restore(c, files->memory.ring);
    membership_search_restore(c, files->flash.ring);
    if (files->saves_votes) {
        membership_has_disk(c, files->votes, now);
    }
    return has_disk;
}

/* -- writing ----------------------------------------------------------------------------------- */

bool
membership_keeps_saved_ring(const struct membership *c)
{
    return c->self.phase == PHASE_JOINING || c->life->stops_early ||
           (membership_first_run_has_to_judge(c) && !view_is_serving(c->view) &&
            c->settings->disk.data_dir[0] != '\0');
}

/* Appends one of the numbers from MEMBERSHIP_CLEAN_STOP down, if the condition holds. Readers that
 * take these for times, as release 0.2.0 does, ignore them as too late. */
static bool
mark_add(bool holds, uint64_t mark, uint64_t value, struct buf *out)
{
    struct gossip_message m = { .kind = GOSSIP_DIGEST, .digest = mark, .ring_digest = value };

    return !holds || gossip_codec_append(&m, out);
}

/* In the file, a GOSSIP_DIGEST has the times since which the cluster is degraded, with and without
 * replaced members. One with a digest of 0 has the time of membership_complete_saved() instead. It
 * is written with a time of 0 only while this node is foreign (membership_complete.h). */
static bool
content_write(struct membership *c, struct buf *out)
{
    struct gossip_message degraded;
    struct gossip_message complete = { .kind = GOSSIP_DIGEST,
                                       .ring_digest = membership_complete_saved(c) };
    uint64_t seeds = cluster_member_seeds(&c->self);
    bool has_disk = c->settings->disk.data_dir[0] != '\0';
    struct ring_entries *ops = membership_majority_entries(c, c->swim_now);
    bool ok = ops && membership_sync_append_ring(c, ops, out) &&
              mark_add(view_owes_repair(c->view), MEMBERSHIP_OWES_REPAIR, 0, out) &&
              mark_add(membership_leave_has_handed_over(c), MEMBERSHIP_HANDED_OVER, 0, out) &&
              mark_add(has_disk, MEMBERSHIP_FIRST_RUN, ~c->self.first_run, out) &&
              mark_add(has_disk, MEMBERSHIP_SEEDS, ~seeds, out) &&
              (!membership_coverage_message(c, &degraded) || gossip_codec_append(&degraded, out)) &&
              ((complete.ring_digest == 0 && c->complete->came_from == 0) ||
               gossip_codec_append(&complete, out));

    for (unsigned word = 0; ok && word < VIEW_QUORUM_WORDS; word++) {
        struct gossip_message groups;

        ok = !membership_former_keys_message(c, word, &groups) || gossip_codec_append(&groups, out);
    }
    ring_entries_free(ops);
    return ok && membership_search_save(c, out);
}

bool
membership_write_ring(struct membership *c, struct buf *out)
{
    return membership_send_header(c, c->self.nonce, out) && content_write(c, out);
}

/* The content follows from the view, except for the end of a handover. Without a current view, its
 * parts would describe different rings. */
static bool
ring_may_be_saved(const struct membership *c)
{
    bool may_differ = !c->out.view_given || (c->life->stage != STOP_NONE && !c->out.view_stale);

    return may_differ && membership_has_files(c) && c->view->ring_ops > 0 &&
           !membership_keeps_saved_ring(c);
}

struct slice
membership_file_step(struct membership *c)
{
    struct buf *given = &c->file->given, *next = &c->file->next;

    next->len = 0;
    if (!ring_may_be_saved(c) || !content_write(c, next) ||
        (given->len == GOSSIP_CODEC_HEADER + next->len &&
         memcmp(given->ptr + GOSSIP_CODEC_HEADER, next->ptr, next->len) == 0)) {
        return SLICE("");
    }
    given->len = 0;
    if (!membership_send_header(c, c->self.nonce, given) || !buf_add(given, next->ptr, next->len)) {
        given->len = 0; /* the next call tries again */
    }
    return slice_of(given->ptr, given->len);
}

bool
membership_write_clean_stop(const struct membership *c, struct buf *out)
{
    const struct ring_entry *own = membership_self_entry(c);
    usec_t began = membership_clock_past(c, c->takeover->began);
    usec_t lag = c->node ? atomic_load(&c->node->skew.lag) : 0;
    usec_t delivered = c->node ? atomic_load(&c->node->delivered_until) : 0;
    /* No failover has preceded its stop. A draft has no regular stamps. */
    bool has_stopped = c->life->has_left && c->life->stage != STOP_NONE;
    bool has_served = has_stopped && own && view_dead_count(c->view) == 0 && !c->view->has_missed &&
                      membership_anti_entropy_is_verified(c) &&
                      (c->self.phase == PHASE_UP || own->stamp >= began || c->ring->draft != 0);

    return membership_keeps_saved_ring(c) ||
           (mark_add(true, MEMBERSHIP_CLEAN_STOP, UINT64_C(1) << 63 | c->stand_in->last_ring,
                     out) &&
            mark_add(has_served && lag < began, MEMBERSHIP_HAD_ALL, (uint64_t)(began - lag), out) &&
            mark_add(delivered > 0, MEMBERSHIP_DELIVERED,
                     (uint64_t)membership_clock_wall(c, delivered), out));
}
