#include "node/region/region_repeats.h"
#include "store/store_replication.h"

#define SAME_DELETE (40 * USEC_PER_MSEC) /* its replicas send it about so far apart */

static bool
repeat_is_queued(struct region_queue *q, const struct region_entry *e, const char *key)
{
    struct region_entry have;

    return region_queue_find(q, slice_of(key, e->key_len), &have) && have.step == e->step &&
           have.origin == e->origin && e->stamp - have.stamp <= SAME_DELETE;
}

/* Among the repeats, the version is the stamp that the delete has had in its own region. */
void
region_repeats_add(struct region_repeats *r, struct region_input *in, struct region_entry e,
                   const char *key)
{
    const struct pools *p = settings_pools(in->node->settings);
    const struct pool *pool = regions_pool_of(p, slice_of(key, e.key_len));
    bool has_arrived = e.step == REGION_STEP_AGAIN || e.step == REGION_STEP_WALK;
    struct region_link *own = &in->link[0];

    if (!region_entry_is_delete(&e) || pool == NULL || pool->regions != POOL_REGIONS_DELETES ||
        !(has_arrived || pool->repeats_at_home)) {
        return;
    }
    struct region_queue *q = &r->queue[pool - p->pool];

    e.step = e.step == REGION_STEP_DELETE || e.step == REGION_STEP_AGAIN ? REGION_STEP_AGAIN
                                                                         : REGION_STEP_WALK;
    e.version = region_version_after(e.stamp, REGION_MARK_MARGIN);
    e.stamp = (uint64_t)(in->now + pool->lag);
    own->deletes_until =
        num_max_u64(own->deletes_until, region_version_after(own->context->clock, pool->lag));
    own->sole_until = e.options & REGION_ENTRY_SOLE ? own->deletes_until : own->sole_until;
    if (repeat_is_queued(q, &e, key)) {
        return;
    }
    if (r->bytes > region_marks_queue_limit(in, 0) || !region_queue_put(q, &e, key)) {
        own->has_lost = true;
        own->dropped = own->context->clock;
        in->repeats_lost_at = in->now;
    } else {
        r->bytes += sizeof e + e.key_len;
    }
}

/* True if the link's region may lack the delete of this repeat. */
static bool
link_needs_relay(const struct region_link *l, const struct region_entry *repeat)
{
    return repeat->origin != 0 && l->status.mark <= repeat->version &&
           region_list_tag(l->region.name) != repeat->origin;
}

/* A region that returns gets the deletes of a whole cut at once. Its relays must not overflow the
 * queue for a region that is reachable, because that one would then have to empty its pools. */
static bool
relay_must_wait(const struct region_input *in, const struct region_entry *repeat)
{
    for (unsigned i = 1; i < in->count; i++) {
        const struct region_link *l = &in->link[i];

        if (link_needs_relay(l, repeat) && region_link_is_up(l) &&
            region_queue_bytes(&l->deletes) > region_marks_queue_limit(in, i) / 2) {
            return true;
        }
    }
    return false;
}

static void
repeat_release(const struct region_input *in, struct region_entry e, const char *key)
{
    bool is_due = e.stamp <= (uint64_t)in->now;
    const struct region_entry repeat = e;

    e.version = 0;
    e.stamp = in->clock - 1;
    if (is_due) {
        e.origin = 0;
        region_link_queue(&in->link[0], &e, key, region_marks_queue_limit(in, 0));
    }
    e.step = e.step == REGION_STEP_AGAIN ? REGION_STEP_DELETE : REGION_STEP_PREFIX;
    if (!is_due) {
        region_link_queue(&in->link[0], &e, key, region_marks_queue_limit(in, 0));
    }
    for (unsigned i = 1; is_due && i < in->count; i++) {
        struct region_link *l = &in->link[i];

        if (link_needs_relay(l, &repeat)) {
            region_link_queue(l, &e, key, region_marks_queue_limit(in, i));
        }
    }
}

void
region_repeats_release(struct region_repeats *r, const struct region_input *in, bool hands_over)
{
    struct region_entry e;

    for (unsigned id = 0; r->bytes > 0 && id < POOLS_IDS; id++) {
        for (const char *key; (key = region_queue_first(&r->queue[id], &e)) != NULL &&
                              (hands_over || e.stamp <= (uint64_t)in->now);) {
            if (!hands_over && relay_must_wait(in, &e)) {
                break;
            }
            repeat_release(in, e, key);
            r->bytes -= sizeof e + e.key_len;
            region_queue_pop(&r->queue[id]);
        }
    }
    if (hands_over && in->count > 0) {
        struct region_link *own = &in->link[0];

        own->deletes_until = num_min_u64(own->deletes_until, in->clock - 1);
        own->sole_until = num_min_u64(own->sole_until, own->deletes_until);
    }
}

void
region_repeats_fini(struct region_repeats *r)
{
    for (unsigned id = 0; id < POOLS_IDS; id++) {
        region_queue_fini(&r->queue[id]);
    }
    r->bytes = 0;
}
