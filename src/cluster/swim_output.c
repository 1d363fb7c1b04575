/*
 * swim_output.c - builds the output of a SWIM step: datagrams and member changes.
 */
#include "base/array.h"
#include "cluster/swim_impl.h"

#include <stdlib.h>

#define ACCUSATION 27 /* bytes of a SUSPECT or DEAD */

bool
swim_room(struct swim *s, void *array, size_t *capacity, size_t count, size_t size)
{
    bool has_room = array_reserve(array, capacity, count, size);

    s->starved |= !has_room;
    return has_room;
}

struct draft *
swim_draft(struct swim *s, const struct addr *to, enum gossip_kind kind)
{
    struct draft *d;

    if (s->draft_count >= DRAFTS_MAX ||
        !swim_room(s, &s->draft, &s->draft_capacity, s->draft_count, sizeof *d)) {
        return NULL;
    }
    d = &s->draft[s->draft_count++];
    *d = (struct draft){ .to = *to, .kind = kind };
    return d;
}

void
swim_accuse(struct swim *s, struct draft *d, const struct member *m)
{
    if (d == NULL || s->config.no_buddy ||
        (m->state != MEMBER_SUSPECT && m->state != MEMBER_DEAD)) {
        return;
    }
    d->accuse = m->info->id;
    d->dead = m->state == MEMBER_DEAD;
    d->incarnation = member_incarnation(m);
}

void
swim_bare(const struct swim *s, struct draft *d, node_id id)
{
    uint16_t index = member_table_find(&s->table, id);

    if (d != NULL) {
        d->bare =
            index == MEMBER_TABLE_NONE || !addr_equal(&s->table.at[index].info->addr, &d->to);
    }
}

void
swim_notify(struct swim *s, enum swim_change_kind kind, node_id id, node_id from,
          const struct addr *addr)
{
    struct swim_change *c;

    if (!swim_room(s, &s->change, &s->change_capacity, s->change_count, sizeof *c)) {
        return;
    }
    c = &s->change[s->change_count++];
    *c = (struct swim_change){ .kind = kind, .id = id, .from = from };
    if (addr != NULL) {
        c->addr = *addr;
    }
}

usec_t
swim_vary(struct swim *s, usec_t around)
{
    return around / 2 + (usec_t)rng_below(&s->rng, (uint64_t)around + 1);
}

/* Appends an empty message of that kind. Does not clear op. */
static struct gossip_message *
message_add(struct swim *s, enum gossip_kind kind)
{
    struct gossip_message *m;

    if (!swim_room(s, &s->message, &s->message_capacity, s->message_count, sizeof *m)) {
        return NULL;
    }
    m = &s->message[s->message_count++];
    m->kind = kind;
    m->seq = 0;
    m->id = m->from = 0;
    m->incarnation = 0;
    m->addr = (struct addr){ 0 };
    m->state = MEMBER_ALIVE;
    m->refused = false;
    m->info = NULL;
    return m;
}

static void
message_of_broadcast(const struct swim *s, const struct broadcast *r, struct gossip_message *m)
{
    const struct member *about;

    if (r->op != NULL) {
        m->op = *r->op;
        return;
    }
    about = &s->table.at[r->member];
    m->id = about->info->id;
    m->incarnation = member_incarnation(about);
    m->from = r->from;
    m->refused = r->kind == GOSSIP_SUSPECT && swim_was_refused(s, about, r->from);
    m->info = about->info;
}

/* Piggybacks the broadcasts that fit into room bytes, and counts their transmission. */
static void
broadcasts_add(struct swim *s, size_t room)
{
    unsigned limit = broadcast_queue_limit(s->config.retransmit, swim_alive(s));
    uint16_t taken[GOSSIP_PACKET_MAX / ACCUSATION + 1];
    size_t   count = 0, looks = 2 * sizeof taken / sizeof *taken;

    for (uint16_t i = broadcast_queue_first(&s->broadcasts);
         i != BROADCAST_QUEUE_NONE && room >= ACCUSATION && looks > 0;
         i = broadcast_queue_next(&s->broadcasts, i), looks--) {
        const struct broadcast *r = &s->broadcasts.slot[i];
        struct gossip_message  *m = message_add(s, (enum gossip_kind)r->kind);
        size_t                  size;

        if (m == NULL) {
            break;
        }
        message_of_broadcast(s, r, m);
        size = gossip_size(m);
        if (size > room) { /* a smaller one may fit */
            s->message_count--;
            continue;
        }
        room -= size;
        taken[count++] = i;
    }
    for (size_t i = 0; i < count; i++) {
        uint16_t member = s->broadcasts.slot[taken[i]].member;
        bool     of_ring = s->broadcasts.slot[taken[i]].op != NULL;

        if (broadcast_queue_told(&s->broadcasts, taken[i], limit) && !of_ring) {
            s->table.at[member].broadcast = BROADCAST_QUEUE_NONE;
        }
    }
}

/* Makes the messages of a datagram. */
static void
draft_write(struct swim *s, const struct draft *d)
{
    size_t                 first = s->message_count;
    size_t                 room = GOSSIP_PACKET_MAX - GOSSIP_OVERHEAD;
    struct gossip_message *m;

    if (d->kind != 0 && (m = message_add(s, d->kind)) != NULL) {
        m->seq = d->seq;
        m->id = d->id;
        m->addr = d->about;
        m->info = d->kind == GOSSIP_ALIVE ? swim_self(s)->info : NULL;
    }
    if (d->accuse != 0 &&
        (m = message_add(s, d->dead ? GOSSIP_DEAD : GOSSIP_SUSPECT)) != NULL) {
        m->id = d->accuse;
        m->incarnation = d->incarnation;
        m->from = swim_self(s)->info->id;
        m->refused = d->refused;
    }
    for (size_t i = first; i < s->message_count; i++) {
        room -= gossip_size(&s->message[i]);
    }
    if (s->broadcasts.count > 0 && !d->bare) {
        broadcasts_add(s, room);
    }
}

void
swim_output_write(struct swim *s)
{
    size_t count = 0, first = 0;

    if (s->draft_count > s->send_capacity) {
        size_t capacity = s->draft_capacity;
        void  *grown = realloc(s->send, capacity * sizeof *s->send);

        if (grown == NULL) {
            s->starved = true;
            s->draft_count = s->send_capacity;
        } else {
            s->send = grown;
            s->send_capacity = capacity;
        }
    }
    for (size_t i = 0; i < s->draft_count; i++) {
        size_t before = s->message_count;

        draft_write(s, &s->draft[i]);
        if (s->message_count > before) {
            s->send[count].addr = s->draft[i].to;
            s->send[count++].count = s->message_count - before;
        }
    }
    for (size_t i = 0; i < count; i++) { /* the array has stopped moving */
        s->send[i].message = s->message + first;
        first += s->send[i].count;
    }
    s->draft_count = count;
}
