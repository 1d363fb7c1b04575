/*
 * membership_outbox.h - collects what the parts want sent, logged and timed, and scales their
 * times.
 */
#pragma once
#include "membership/shared/membership_state.h"

#include <stdlib.h>
#include <string.h>

/* minimum interval of events that unauthenticated senders can trigger */
#define MEMBERSHIP_NOTE_EVERY    (10 * USEC_PER_SEC)
/* minimum interval of push/pulls triggered by a differing ring or key ring */
#define MEMBERSHIP_DIFFERS_EVERY (20 * USEC_PER_MSEC)
#define MEMBERSHIP_NEWS_FRESH    (2 * USEC_PER_SEC) /* gossip reaches all nodes in this time */

/* Requests a push/pull with that address. */
void membership_call(struct membership *c, const struct addr *addr);
/* Returns the time of day at a steady time: for stamps, which other nodes compare. */
usec_t membership_clock_wall(const struct membership *c, usec_t now);
/* Returns a time of day that is not after the versions given at a past steady time. */
usec_t membership_clock_past(const struct membership *c, usec_t time);

static inline bool
membership_addr_is(const struct addr *a, const struct addr *b)
{
    return memcmp(a, b, sizeof *a) == 0;
}

/* True if this node saves the ring: in its data directory, or at a stop in another file. */
static inline bool
membership_has_files(const struct membership *c)
{
    const struct settings *s = c->settings;

    return s->disk.data_dir[0] != '\0' || s->ext.memory_file[0] != '\0' || settings_has_flash(s);
}

/* True if the driver calls so late that the process must have been paused. */
static inline bool
membership_is_late(const struct membership *c, usec_t now)
{
    return c->due != 0 && now - c->due > USEC_PER_SEC;
}

/* Finds a member. Returns false unless it is alive or suspected. */
static inline bool
membership_find_live(const struct membership *c, node_id id, struct swim_member *ret)
{
    return swim_member_find(c->swim, id, ret) && ret->state < MEMBER_DEAD;
}

/* True if a set of node_id has id. */
static inline bool
membership_list_has(const struct array *l, node_id id)
{
    return array_find(l, id, sizeof id) != NULL;
}

/* Returns the result of array_append() or array_get(), and counts a lack of memory. */
static inline void *
membership_added(struct membership *c, void *item)
{
    metric_add(c->metrics, M_MALLOC_FAILS, item == NULL);
    return item;
}

/* Adds id to such a set. Returns false if out of memory. */
static inline bool
membership_list_put(struct membership *c, struct array *l, node_id id)
{
    return membership_added(c, array_get(l, id, sizeof id)) != NULL;
}

/* Scales a duration of the profile "lan" to this node's gossip_profile. */
static inline usec_t
membership_scale(const struct membership *c, usec_t lan)
{
    switch ((enum settings_profile)c->settings->cluster.gossip_profile) {
    case SETTINGS_PROFILE_LAN:
        return lan;
    case SETTINGS_PROFILE_WAN:
        return 5 * lan;
    case SETTINGS_PROFILE_LOCAL:
        return 2 * lan / 5;
    }
    return lan;
}

/* The same for a limit that the profile "local" must not shorten: a busy machine would reach it. */
static inline usec_t
membership_scale_up(const struct membership *c, usec_t lan)
{
    return membership_scale(c, lan) > lan ? membership_scale(c, lan) : lan;
}

/* The same, and longer in a larger cluster, where gossip takes longer. */
static inline usec_t
membership_timeout(const struct membership *c, usec_t lan, size_t members)
{
    return membership_scale(c, lan) * (usec_t)(1 + swim_alive(c->swim) / members);
}

/* Returns the pause after a poll, or a push/pull for a differing ring: 5 ms with 10 members, 0.5 s
 * from 100. Both their cost and the number of nodes that begin one grow with the cluster. */
static inline usec_t
membership_exchange_pause(const struct membership *c)
{
    usec_t members = swim_alive(c->swim) < 100 ? (usec_t)swim_alive(c->swim) : 100;

    return 50 * members * members;
}

static inline void
membership_wake_by(struct membership *c, usec_t at)
{
    if (at < c->out.wake_at) {
        c->out.wake_at = at;
    }
}

/* True if the time has come. Otherwise it asks for a call at that time. */
static inline bool
membership_is_due(struct membership *c, usec_t at, usec_t now)
{
    if (now < at) {
        membership_wake_by(c, at);
    }
    return now >= at;
}

/* Reports an event: its kind, then designated fields. NULL if out of memory; only the report is
 * lost then. */
#define MEMBERSHIP_NOTE(c, ...)                                                                    \
    membership_added(c, array_append(&(c)->out.note,                                               \
                                     &(struct membership_event){ .kind = __VA_ARGS__ },            \
                                     sizeof(struct membership_event)))

/* True at most once in MEMBERSHIP_NOTE_EVERY. *next is the state of that limit. */
static inline bool
membership_may_note(usec_t *next, usec_t now)
{
    bool may = now >= *next;

    *next = may ? now + MEMBERSHIP_NOTE_EVERY : *next;
    return may;
}
