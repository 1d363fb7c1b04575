/*
 * consensus_save.c - decides when the votes are saved, and holds the answers back until then.
 *
 * A voter may use its name after a restart only if the disk has every vote that it has sent. So it
 * stops saving in two steps: it overwrites the saved votes, and answers at once only after that.
 * If the disk does not respond, it takes a new name, as after a restart without a disk.
 */
#include "cluster/consensus_impl.h"

#include <assert.h>

#define SAVE_TIMEOUT (2 * USEC_PER_SEC)
#define SAVE_PAUSE   (60 * USEC_PER_SEC) /* after a timeout: each new name costs an epoch */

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

bool
consensus_save_holds(const struct consensus *c)
{
    return c->save.state != SAVE_OFF && save_is_open(c);
}

void
consensus_save_on_change(struct consensus *c, usec_t now)
{
    if (c->save.state == SAVE_ON) {
        save_begin(c, SAVE_ON, now);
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
consensus_claim(struct consensus *c, uint64_t voter_run)
{
    assert(c->status.ring.generation == 0);
    c->status.voter_run = voter_run;
}

void
consensus_resume(struct consensus *c, const struct vote_message *votes,
                 struct ring_entries *entries, usec_t now)
{
    assert(c->status.ring.generation == 0);
    consensus_adopt(c, votes->ring, entries, NULL, now);
    voter_resume(&c->voter, votes);
    c->save.state = SAVE_ON;
}

void
consensus_give_up_votes(struct consensus *c, usec_t now)
{
    uint64_t *run = &c->status.voter_run;

    *run = (*run > c->config.self.run ? *run : c->config.self.run) + 1;
    c->ballot = (struct ballot){ .state = BALLOT_NONE };
    save_begin(c, SAVE_OFF, now);
}

usec_t
consensus_save_timeout(const struct consensus *c)
{
    return consensus_save_holds(c) ? c->save.open_at + SAVE_TIMEOUT : INT64_MAX;
}

void
consensus_save_step(struct consensus *c, const struct consensus_report *report, usec_t now)
{
    struct save *s = &c->save;

    if (report->saved != s->done || report->is_late) {
        s->done = report->saved;
        s->open_at = now;
    }
    if (now >= consensus_save_timeout(c)) {
        consensus_give_up_votes(c, now);
        s->paused_until = now + SAVE_PAUSE;
    }
    if (s->state == SAVE_ON && !report->saves) {
        save_begin(c, SAVE_ENDING, now);
    } else if (s->state != SAVE_ON && !save_is_open(c)) {
        s->state = SAVE_OFF;
        if (report->saves && now >= s->paused_until) {
            save_begin(c, SAVE_ON, now);
        }
    }
}
