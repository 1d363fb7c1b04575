/*
 * gossip_impl.h - what the files of gossip share.
 *
 * gossip.c drives control and has what others call; gossip_talks.c is what conversations by TCP
 * lead to, gossip_news.c what other threads have to say, gossip_keys.c the key ring.
 */
#pragma once
#include "daemon/gossip.h"
#include "daemon/notes.h"
#include "daemon/places.h"
#include "daemon/seeds.h"
#include "daemon/talks.h"
#include "daemon/views.h"
#include "node/control.h"
#include <pthread.h>

#define GOSSIP_EVIDENCE_MAX 1024

struct evidence {
    node_id              id;
    enum member_evidence what;
};

struct gossip {
    struct gossip_config config;
    const struct settings *settings;
    struct workers     *workers; /* NULL until gossip_start() */
    struct control     *control;
    struct seeds       *seeds; /* NULL: there are none */
    struct talks        talks;
    struct member_info  self;
    struct places       places;
    struct ev_timer     wake;
    struct ev_timer     leaving;
    struct ev_async     news; /* of seeds, or evidence */
    struct control_work work; /* of the other threads, as control was told last */
    struct views        views;
    struct notes_dead   dead;
    uint64_t            facts_told; /* digest of those that config.facts() was told */
    bool                is_up, leaves, has_left;
    bool                is_alone; /* said so, and nobody has come since */
    usec_t              refresh_next; /* of seeds */
    /* Lines of the log; who is not reached does not keep out who answers and is wrong. */
    usec_t              odd_next, fail_next, wrong_next, double_next, shut_next;
    /* What workers know of the others. */
    pthread_mutex_t     lock;
    struct evidence     evidence[GOSSIP_EVIDENCE_MAX];
    size_t              evidence_count;
};

/* Does what control asked for. */
void gossip_do(struct gossip *g, const struct control_out *out);
/* A time that depends on how fast gossip goes. */
usec_t gossip_scale(const struct gossip *g, usec_t lan);
/* True, and sets the time of the next, if a line of that kind may be written now. */
bool gossip_may_log(const struct gossip *g, usec_t *next);

/* gossip_keys.c: the ring, in *room; NULL: there is none. */
const struct keyring *gossip_keys_ring(const struct gossip *g, struct keyring *room);
/* Warns if there is no ring, and there should be; keeps another one; does what a
 * client asked for. */
void gossip_keys_begin(struct gossip *g);
void gossip_keys_take(struct gossip *g, const struct keyring *ring);
void gossip_keys_obey(struct gossip *g);

/* gossip_talks.c */
extern const struct talks_ops gossip_talks;

/* gossip_news.c: what g->news is for. */
void gossip_on_news(struct ev_loop *ev, struct ev_async *w, int events);
/* Looks for others at these places, see seeds.h; none is fine. */
MUST_CHECK err_t gossip_seek(struct gossip *g, const char *list, struct err_detail *d);
