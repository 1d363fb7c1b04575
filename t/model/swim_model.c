#include "swim_model.h"
#include <assert.h>
#include <stdlib.h>
#include <string.h>

static void
change_add(struct swim *s, enum swim_change_kind kind, int i, bool is_dead)
{
    if (s->changes < sizeof s->change / sizeof s->change[0]) {
        s->change[s->changes++] = (struct swim_change){ .kind = kind, .id = MODEL_ID + (unsigned)i,
                                                        .is_dead = is_dead };
    }
}

static bool
member_hear(const struct swim *from, struct swim *to, int i)
{
    const struct member_info *was = &to->info[i], *is = &from->info[i];
    bool gone = from->state[i] != MEMBER_ALIVE, was_gone = to->state[i] != MEMBER_ALIVE;

    if (is->id == 0) {
        return false;
    }
    if (i == to->self) {
        if (from->state[i] != MEMBER_DEAD || is->nonce != was->nonce ||
            is->incarnation < was->incarnation) {
            return false;
        }
        to->info[i].incarnation = is->incarnation + 1;
        change_add(to, SWIM_SELF_REFUTED, i, true);
        return true;
    }
    if (is->incarnation < was->incarnation ||
        (is->incarnation == was->incarnation && (was->id == 0 || from->state[i] <= to->state[i]))) {
        return false;
    }
    change_add(to, was->id == 0 ? SWIM_JOINED : gone && !was_gone ? SWIM_DIED :
                   !gone && was_gone ? SWIM_RETURNED : SWIM_CHANGED, i, false);
    to->info[i] = *is;
    to->state[i] = from->state[i];
    return true;
}

bool
swim_model_gossip(const struct swim *from, struct swim *to)
{
    bool news = false;

    for (int i = 0; i < MODEL_NODES; i++) {
        news = member_hear(from, to, i) || news;
    }
    return news;
}

void
swim_model_declare_dead(struct swim *s, int i)
{
    assert(i != s->self && s->info[i].id != 0);
    s->state[i] = MEMBER_DEAD;
    change_add(s, SWIM_DIED, i, false);
}

/* -- swim.h ------------------------------------------------------------------------------------ */

void
swim_config_defaults(struct swim_config *c)
{
    *c = (struct swim_config){ .probe_interval = 1 };
}

struct swim *
swim_new(const struct swim_config *config, usec_t now)
{
    struct swim *s = calloc(1, sizeof *s);

    (void)now;
    if (s) {
        s->self = (int)(config->self.id - MODEL_ID);
        s->info[s->self] = config->self;
        s->info[s->self].incarnation = config->self.nonce * 1000;
    }
    return s;
}

void
swim_free(struct swim *s)
{
    free(s);
}

err_t
swim_step(struct swim *s, const struct swim_event *ev, usec_t now, struct swim_out *out)
{
    static struct swim_change told[2 * MODEL_NODES];
    struct member_info *self = &s->info[s->self];

    (void)now;
    if (ev->kind == SWIM_INFO) {
        uint64_t incarnation = self->incarnation + 1;

        *self = *ev->info;
        self->incarnation = incarnation;
    } else if (ev->kind == SWIM_LEAVE) {
        self->incarnation++;
        self->phase = PHASE_LEFT;
        s->state[s->self] = MEMBER_LEFT;
    }
    memcpy(told, s->change, sizeof told);
    *out = (struct swim_out){ .change = told, .change_count = s->changes, .wake_at = INT64_MAX };
    s->changes = 0;
    return ERR_OK;
}

bool
swim_member_find(const struct swim *s, node_id id, struct swim_member *ret)
{
    unsigned i = (unsigned)(id - MODEL_ID);

    if (i >= MODEL_NODES || s->info[i].id == 0) {
        return false;
    }
    /* A member is declared dead after all of its announcements. */
    *ret = (struct swim_member){ .info = &s->info[i], .state = s->state[i],
                                  .since = MODEL_START +
                                           (s->state[i] == MEMBER_DEAD ? USEC_PER_SEC : 0) };
    return true;
}

bool
swim_member_at(const struct swim *s, size_t i, struct swim_member *ret)
{
    if (i == 0) {
        return swim_member_find(s, s->info[s->self].id, ret);
    }
    for (int k = 0; k < MODEL_NODES; k++) {
        if (k != s->self && s->info[k].id != 0 && --i == 0) {
            return swim_member_find(s, s->info[k].id, ret);
        }
    }
    return false;
}

size_t
swim_alive(const struct swim *s)
{
    size_t n = 0;

    for (int i = 0; i < MODEL_NODES; i++) {
        n += s->info[i].id != 0 && s->state[i] == MEMBER_ALIVE;
    }
    return n;
}

unsigned
swim_awareness(const struct swim *s)
{
    (void)s;
    return 0;
}

bool
swim_is_isolated(const struct swim *s)
{
    (void)s;
    return false;
}

/* Unused: swim_model_gossip() transfers full states. */
bool
swim_state_at(const struct swim *s, size_t i, struct gossip_message *ret)
{
    (void)s, (void)i, (void)ret;
    return false;
}

uint64_t
swim_digest(const struct swim *s)
{
    (void)s;
    return 0;
}

err_t
swim_spread(struct swim *s, const struct gossip_message *m)
{
    (void)s, (void)m;
    return ERR_OK;
}
