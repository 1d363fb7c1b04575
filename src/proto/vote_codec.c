#include "proto/vote_codec.h"
#include "types/cluster.h"

/* No voters stand for no ring. */
static char *
put_vote_ring(char *p, const struct vote_ring *r)
{
    if (r->generation == 0) {
        return put(p, 0, 1);
    }
    p = put(p, r->voter_count, 1);
    p = put(p, r->rank, 4);
    p = put(p, r->cluster, 8);
    p = put(p, r->generation, 8);
    p = put(p, r->founded, 8);
    p = put(p, r->epoch, 8);
    p = put(p, r->digest, 8);
    for (unsigned i = 0; i < r->voter_count; i++) {
        p = put(p, r->voter[i].id, 8);
        p = put(p, r->voter[i].run, 8);
    }
    return p;
}

static void
get_vote_ring(struct input *in, struct vote_ring *ret)
{
    uint64_t count = get(in, 1), last = 0;

    *ret = (struct vote_ring){ .generation = 0 };
    in->bad |= count > VOTERS_MAX;
    if (in->bad || count == 0) {
        return;
    }
    ret->voter_count = (uint8_t)count;
    ret->rank = (uint32_t)get(in, 4);
    ret->cluster = get(in, 8);
    ret->generation = get(in, 8);
    ret->founded = get(in, 8);
    ret->epoch = get(in, 8);
    ret->digest = get(in, 8);
    in->bad |= ret->generation == 0 || ret->generation >= VOTE_NUMBER_MAX ||
               ret->epoch >= VOTE_NUMBER_MAX || ret->rank > CLUSTER_MEMBERS_MAX;
    for (unsigned i = 0; i < count; i++) {
        ret->voter[i].id = get(in, 8);
        ret->voter[i].run = get(in, 8);
        in->bad |= ret->voter[i].id <= last;
        last = ret->voter[i].id;
    }
}

char *
vote_codec_write(char *p, const struct vote_message *m)
{
    p = put(p, m->kind, 1);
    p = put(p, m->flags, 1);
    p = put(p, m->number, 8);
    p = put(p, m->digest, 8);
    p = put(p, m->accepted, 8);
    p = put(p, m->version, 8);
    return put_vote_ring(put_vote_ring(p, &m->ring), &m->value);
}

void
vote_codec_read(struct input *in, struct vote_message *ret)
{
    uint64_t kind = get(in, 1);

    ret->kind = kind < VOTE_KINDS ? (enum vote_kind)kind : VOTE_NEWS;
    ret->changes = NULL;
    ret->flags = (uint8_t)get(in, 1);
    ret->number = get(in, 8);
    ret->digest = get(in, 8);
    ret->accepted = get(in, 8);
    ret->version = get(in, 8);
    get_vote_ring(in, &ret->ring);
    get_vote_ring(in, &ret->value);
    in->bad |= ret->number >= VOTE_NUMBER_MAX;
}
