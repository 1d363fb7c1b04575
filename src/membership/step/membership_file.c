#include "membership/step/membership_file.h"
#include "membership/agreement/membership_majority.h"
#include "membership/decisions/membership_config.h"
#include "membership/decisions/membership_leave.h"
#include "membership/decisions/membership_search.h"
#include "membership/decisions/membership_self.h"
#include "membership/decisions/membership_takeover.h"
#include "membership/gossip/membership_members.h"
#include "membership/gossip/membership_send.h"
#include "membership/knowledge/membership_life.h"
#include "membership/knowledge/membership_ring.h"
#include "membership/knowledge/membership_saved.h"
#include "membership/knowledge/membership_start.h"
#include "membership/last_run.h"
#include "membership/repair/membership_anti_entropy.h"
#include "membership/repair/membership_complete.h"
#include "membership/repair/membership_coverage.h"
#include "membership/repair/membership_former_keys.h"
#include "membership/repair/membership_stand_in.h"
#include "membership/step/membership_sync.h"
#include "node/core/node.h"
#include "proto/gossip_codec.h"
#include "store/store_replication.h"

#include <assert.h>

/* -- reading ----------------------------------------------------------------------------------- */

/* Returns a saved time, but none after the limit. 0 stands for none. */
static usec_t
time_limit(usec_t saved, usec_t limit)
{
    return saved > 0 && saved < limit ? saved : limit;
}

/* Gives the parts what the file says about them. */
static void
run_restore(struct membership *c, usec_t until, usec_t last_record, usec_t now)
{
    const struct saved_run *r = &c->saved->run;
    bool may_be_stale = !r->is_clean && last_record <= r->stale_until;
    usec_t had_all = may_be_stale ? time_limit(r->stale_from, last_record) : last_record;

    if (r->is_clean) {
        membership_stand_in_restore(c, r->complete_ring);
    }
    if (c->node) {
        c->node->had_all_until = r->had_all_until;
        c->node->delivered_until = r->delivered_until < now ? r->delivered_until : 0;
    }
    if (r->has_disk) { /* a run in the future had a wrong clock */
        c->self.first_run = r->first_run <= c->self.nonce ? r->first_run : 1;
    }
    if (r->is_foreign) {
        membership_complete_restore_foreign(c);
    }
    membership_former_keys_restore(c, r->former);
    membership_coverage_on_records(c, until, time_limit(r->whole_at, had_all),
                                   time_limit(r->covered_at, had_all));
    if (r->complete_until != 0) {
        membership_complete_restore(c, time_limit(r->complete_until, last_record));
    }
}

/* The arguments are those of membership_has_data(). Ignores malformed data. */
static void
ring_read(struct membership *c, usec_t until, struct slice saved_ring, usec_t now)
{
    struct gossip_codec_reader r;
    struct gossip_message m;
    enum gossip_codec_result result = gossip_codec_open(&r, saved_ring, c->label);

    assert(c->due == 0 && until > 0);
    membership_self_init(c, now); /* loading the records may have taken long */
    if (c->node) {
        c->node->restored_until = store_highest_version(c->node->store);
    }
    while (result == GOSSIP_CODEC_OK && (result = gossip_codec_next(&r, &m)) == GOSSIP_CODEC_OK) {
        if (m.kind == GOSSIP_CONFIG) {
            membership_config_restore(c, m.config);
        }
        membership_saved_read(c, &m);
    }
    membership_saved_finish(c, r.header.from);
    if (c->node) {
        c->node->has_cut_files = !c->saved->run.is_clean;
    }
    /* The clock may be behind. */
    run_restore(c, until, saved_ring.len == 0 ? 1 : time_limit(until, now), now);
}

usec_t
membership_saved_whole_at(const struct membership *c, struct slice saved_ring)
{
    struct gossip_codec_reader r;
    struct gossip_message m;
    enum gossip_codec_result result = gossip_codec_open(&r, saved_ring, c->label);
    struct saved_run run = { .whole_at = result == GOSSIP_CODEC_OK ? INT64_MAX : 0 };

    while (result == GOSSIP_CODEC_OK && (result = gossip_codec_next(&r, &m)) == GOSSIP_CODEC_OK) {
        (void)!saved_run_read(&run, &m); /* the times need no memory */
    }
    usec_t at = run.whole_at;

    saved_run_fini(&run);
    return at;
}

void
membership_has_data(struct membership *c, usec_t until, struct slice saved_ring, usec_t now)
{
    c->self.first_run = saved_ring.len > 0 ? 1 : c->self.nonce; /* older releases save none */
    ring_read(c, until, saved_ring, now);
    membership_start_on_files(c, true);
    membership_announce(c, now);
}

void
membership_has_memfile(struct membership *c, usec_t until, struct slice saved_ring, usec_t now)
{
    ring_read(c, until, saved_ring, now);
    membership_start_on_files(c, false);
    membership_announce(c, now);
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
    if (files->members.len > 0) {
        membership_search_restore(c, files->members);
        membership_sync_invite_former(c);
    }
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
           (membership_start_is_behind(c) && !view_is_serving(c->view) &&
            c->settings->disk.data_dir[0] != '\0');
}

static bool
content_write(struct membership *c, struct buf *out)
{
    struct saved_run run = {
        .owes_repair = view_owes_repair(c->view),
        .has_handed_over = membership_leave_has_handed_over(c),
        .has_disk = c->settings->disk.data_dir[0] != '\0',
        .first_run = c->self.first_run,
        .seeds = cluster_member_seeds(&c->self),
        .complete_until = (usec_t)membership_complete_saved(c),
        .is_foreign = c->complete->came_from != 0,
    };
    struct ring_entries *ops = membership_majority_entries(c, c->swim_now);

    membership_coverage_save(c, &run);
    memcpy(run.former, c->former_keys->groups, sizeof run.former);
    bool ok = ops && membership_start_save(c, &run) && membership_sync_append_ring(c, ops, out) &&
              saved_run_write(&run, out) && membership_search_save(c, out);

    saved_run_fini(&run);
    ring_entries_free(ops);
    return ok;
}

bool
membership_write_ring(struct membership *c, struct buf *out)
{
    return membership_send_header(c, c->self.nonce, out) && content_write(c, out);
}

bool
membership_write_members(const struct membership *c, struct buf *out)
{
    struct gossip_codec_header h = { .label = c->label,
                                     .version = GOSSIP_CODEC_FORMAT,
                                     .identity = GOSSIP_CODEC_IDENTITY_NONE,
                                     .from = c->self.id,
                                     .nonce = 1 }; /* equal members give equal bytes */

    return gossip_codec_append_header(&h, out) && membership_search_save(c, out);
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
    bool has_stopped = c->life->has_left && c->takeover->began != 0;
    /* No failover has preceded its stop. A draft has no regular stamps. */
    bool has_served = has_stopped && own && view_dead_count(c->view) == 0 && !c->view->has_missed &&
                      membership_anti_entropy_is_verified(c) &&
                      (c->self.phase == PHASE_UP || own->stamp >= began || c->ring->draft != 0);
    struct saved_run run = {
        .complete_ring = c->stand_in->last_ring,
        .had_all_until = has_served && lag < began ? began - lag : 0,
        .delivered_until = delivered > 0 ? membership_clock_wall(c, delivered) : 0,
    };

    return membership_keeps_saved_ring(c) || saved_run_write_clean_stop(&run, out);
}
