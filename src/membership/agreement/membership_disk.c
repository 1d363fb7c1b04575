#include "membership/agreement/membership_disk.h"
#include "membership/gossip/membership_members.h"
#include "membership/gossip/membership_send.h"
#include "membership/knowledge/membership_saved.h"
#include "proto/gossip_codec.h"
#include <assert.h>

/* True if the votes are whole, and of the cluster of the saved ring. A run of 0.1.0, or without a
 * cluster, replaces only that ring. */
static bool
votes_are_valid(const struct membership *c, const struct gossip_codec_header *h)
{
    const struct vote_message *vote = &c->disk->votes.vote, *last = &c->saved->rings.vote;

    return h->from == c->self.id && h->nonce != 0 && h->nonce < VOTE_NUMBER_MAX &&
           vote->ring.generation != 0 && vote->accepted <= vote->number &&
           vote->ring.digest == ring_entries_digest(c->disk->votes.used) &&
           ring_plan_is_plausible(&vote->ring, &last->ring) && last->ring.generation != 0 &&
           last->ring.cluster == vote->ring.cluster && (last->flags & VOTE_FACTS) == 0;
}

void
membership_has_disk(struct membership *c, struct slice saved_votes, usec_t now)
{
    struct gossip_codec_reader r;
    struct gossip_message m;
    enum gossip_codec_result result = gossip_codec_open(&r, saved_votes, c->label);

    assert(c->due == 0);
    while (result == GOSSIP_CODEC_OK && (result = gossip_codec_next(&r, &m)) == GOSSIP_CODEC_OK) {
        (void)membership_rings_add(c, &c->disk->votes, &m);
    }
    c->disk->may_resume = result == GOSSIP_CODEC_END && votes_are_valid(c, &r.header);
    c->self.voter_run = c->disk->may_resume ? r.header.nonce : c->self.nonce;
    membership_announce(c, now);
}

void
membership_disk_resume(struct membership *c, const struct vote_ring *heard, usec_t now)
{
    struct ring_changes changes;
    struct vote_message votes;

    if (heard->generation == 0) {
        return;
    }
    if (heard->cluster != c->disk->votes.vote.ring.cluster) {
        membership_disk_discard(c, now); /* an old data directory must not take over a cluster */
    } else if (c->disk->may_resume) {
        c->disk->may_resume = false;
        votes = membership_rings_vote(&c->disk->votes, &changes);
        consensus_resume(c->consensus, c->self.voter_run, &votes, c->disk->votes.used, now);
        c->disk->votes.used = NULL;
    }
}

void
membership_disk_discard(struct membership *c, usec_t now)
{
    if (c->disk->may_resume) {
        c->disk->may_resume = false;
        consensus_erase_votes(c->consensus, now);
        c->self.voter_run = c->self.nonce;
        membership_announce(c, now);
        c->out.view_stale = true;
        c->out.view_next = now;
    }
}

/* Returns false if out of memory. */
static bool
votes_write(struct membership *c, struct buf *out)
{
    const struct consensus_status *s = consensus_status(c->consensus);
    struct vote_message votes = consensus_votes(c->consensus);
    struct gossip_message message[MEMBERSHIP_VOTE_MAX];
    size_t count = votes.ring.generation != 0 ? membership_rings_messages(&votes, message) : 0;
    bool ok = membership_send_header(c, s->voter_run, out) &&
              (count == 0 || membership_rings_append(s->entries, GOSSIP_RING, out));

    for (size_t i = 0; i < count; i++) {
        ok = ok && gossip_codec_append(&message[i], out);
    }
    return ok;
}

void
membership_disk_step(struct membership *c, usec_t now)
{
    const struct consensus_status *s = consensus_status(c->consensus);

    if (c->disk->unsaved != s->unsaved && membership_may_note(&c->disk->note_next, now)) {
        MEMBERSHIP_NOTE(c, MEMBERSHIP_SLOW_DISK);
    }
    c->disk->unsaved = s->unsaved;
    if (c->disk->given == s->save) {
        return;
    }
    if (votes_write(c, &c->out.votes)) {
        c->disk->given = s->save;
    } else {
        c->out.votes.len = 0;
        metric_add(c->metrics, M_MALLOC_FAILS, 1);
    }
}
