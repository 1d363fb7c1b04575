#include "membership/replay_window.h"

#include <stdlib.h>
#include <string.h>

#define SENDERS_MAX CLUSTER_MEMBERS_MAX
#define WORDS       (REPLAY_WINDOW_SIZE / 64)
#define RUNS        2

struct window_run {
    uint64_t run; /* 0: none */
    uint64_t top; /* highest sequence number received */
    /* a bit for each of the last REPLAY_WINDOW_SIZE numbers up to that one */
    uint64_t seen[WORDS];
};

struct replay_window_sender {
    node_id            id;
    uint64_t           present;     /* run, see replay_window_set_run(); 0: not known */
    usec_t             heard[RUNS]; /* time of the last packet */
    struct window_run *run[RUNS];     /* the second is usually NULL */
};

/* -- numbers of one run ------------------------------------------------------------------------ */

static bool
run_take(struct window_run *r, uint64_t number)
{
    uint64_t *word = &r->seen[number / 64 % WORDS], bit = UINT64_C(1) << number % 64;

    if (number > r->top) {
        if (number - r->top >= REPLAY_WINDOW_SIZE) {
            memset(r->seen, 0, sizeof r->seen);
        } else {
            for (uint64_t i = r->top + 1; i < number; i++) {
                r->seen[i / 64 % WORDS] &= ~(UINT64_C(1) << i % 64);
            }
        }
        r->top = number;
        *word |= bit;
        return true;
    }
    if (r->top - number >= REPLAY_WINDOW_SIZE || (*word & bit)) {
        return false;
    }
    *word |= bit;
    return true;
}

/* -- senders ----------------------------------------------------------------------------------- */

static void
sender_forget(struct replay_window *r, struct replay_window_sender *s)
{
    for (unsigned i = 0; i < RUNS; i++) {
        free(s->run[i]);
    }
    array_remove(&r->senders, s, sizeof *s);
}

static usec_t
sender_heard(const struct replay_window_sender *s)
{
    return s->heard[0] > s->heard[1] ? s->heard[0] : s->heard[1];
}

/* Finds or adds a sender. Returns NULL if out of memory. */
static struct replay_window_sender *
sender_get(struct replay_window *r, node_id id)
{
    struct replay_window_sender *all = r->senders.items, *silent = all;

    if (r->senders.count == SENDERS_MAX && !array_find(&r->senders, id, sizeof *all)) {
        for (struct replay_window_sender *s = all; s < all + SENDERS_MAX; s++) {
            silent = sender_heard(s) < sender_heard(silent) ? s : silent;
        }
        sender_forget(r, silent);
    }
    return array_get(&r->senders, id, sizeof *all);
}

/* Returns the slot for a new run: a free one, or the longer silent one. Never evicts the current
 * run, which would allow replays. Returns RUNS if the run is too old. */
static unsigned
run_entry(const struct replay_window_sender *s, uint64_t run)
{
    unsigned silent = s->heard[0] <= s->heard[1] ? 0 : 1;

    for (unsigned i = 0; i < RUNS; i++) {
        if (!s->run[i]) {
            return i;
        }
    }
    if (run != s->present && (run < s->run[0]->run || run < s->run[1]->run)) {
        return RUNS;
    }
    return s->run[silent]->run == s->present ? 1 - silent : silent;
}

enum replay_result
replay_window_check(struct replay_window *r, node_id from, uint64_t run, uint64_t number,
                    usec_t now)
{
    struct replay_window_sender *s = sender_get(r, from);
    unsigned i = 0;

    if (!s) {
        return REPLAY_NO_MEMORY;
    }
    while (i < RUNS && !(s->run[i] && s->run[i]->run == run)) {
        i++;
    }
    if (i == RUNS) {
        i = run_entry(s, run);
        if (i == RUNS) {
            return REPLAY_DUPLICATE;
        }
        if (!s->run[i]) {
            s->run[i] = malloc(sizeof *s->run[i]);
        }
        if (!s->run[i]) {
            return REPLAY_NO_MEMORY;
        }
        *s->run[i] = (struct window_run){ .run = run };
    }
    if (!run_take(s->run[i], number)) {
        return REPLAY_DUPLICATE;
    }
    s->heard[i] = now;
    return REPLAY_NEW;
}

void
replay_window_set_run(struct replay_window *r, node_id from, uint64_t run)
{
    struct replay_window_sender *s = sender_get(r, from);

    if (s) {
        s->present = run;
    }
}

void
replay_window_free(struct replay_window *r)
{
    for (struct replay_window_sender *all = r->senders.items; r->senders.count > 0;) {
        sender_forget(r, &all[r->senders.count - 1]);
    }
    free(r->senders.items);
    *r = (struct replay_window){ 0 };
}
