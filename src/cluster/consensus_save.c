/*
 * consensus_save.c - decides when the votes are saved, and holds the answers back until then.
 *
 * The disk has to have every vote that the voter has sent. So it stops saving in two steps: it
 * overwrites the saved votes, and answers at once only after that.
 *
 * A slow or failed disk must not stop a failover, so an answer waits only briefly. If the process
 * ends before the disk has caught up, the next one resumes outdated votes. With other voters that
 * have missed the same epochs, it can then be a second majority.
 */
#include "cluster/consensus_impl.h"

#include <assert.h>

static bool
save_is_open(const struct consensus *c)
{
    return c->save.done != c->status.save;
}

static void
save_begin(struct consensus *c, enum save_state state, usec_t now)
{
    c->save.open_at = save_is_open(c) ? c->save.open_at : now;
    c->save.state = state;
    c->status.save++;
}

usec_t
consensus_save_holds_until(const struct consensus *c)
{
    return c->save.state != SAVE_OFF && save_is_open(c) ? c->save.open_at + CONSENSUS_SAVE_WAIT : 0;
}

void
consensus_save_on_change(struct consensus *c, usec_t now)
{
    if (c->save.state == SAVE_ON) {
        save_begin(c, SAVE_ON, now);
    }
}

void
consensus_save_step(struct consensus *c, const struct consensus_report *report, usec_t now)
{
    struct save *s = &c->save;

    if (report->saved != s->done) {
        s->done = report->saved;
        s->open_at = now;
    }
    if (report->saves != (s->state == SAVE_ON)) {
        save_begin(c, report->saves ? SAVE_ON : SAVE_ENDING, now);
    } else if (s->state == SAVE_ENDING && !save_is_open(c)) {
        s->state = SAVE_OFF;
    }
}

struct vote_message
consensus_votes(const struct consensus *c)
{
    struct vote_message m = voter_promise(&c->voter);

    m.ring = c->status.ring;
    return c->save.state == SAVE_ON ? m : (struct vote_message){ .kind = VOTE_NEWS };
}

void
consensus_resume(struct consensus *c, uint64_t voter_run, const struct vote_message *votes,
                 struct ring_entries *entries, usec_t now)
{
    assert(c->status.ring.generation == 0);
    c->status.voter_run = voter_run;
    consensus_adopt(c, votes->ring, entries, NULL, now);
    voter_resume(&c->voter, votes);
    c->save.state = SAVE_ON;
}

void
consensus_erase_votes(struct consensus *c, usec_t now)
{
    assert(c->status.ring.generation == 0);
    save_begin(c, SAVE_OFF, now);
}
