#include "gateway/gateway_state.h"
#include "base/hash.h"
#include "cluster/agreement.h"
#include "types/member_level.h"

#include <stdlib.h>
#include <string.h>

/* -- the request ------------------------------------------------------------------------------- */

static bool
header_append(const struct member_info *self, uint16_t label, struct buf *out)
{
    struct gossip_codec_header h = { .label = label,
                                     .version = GOSSIP_CODEC_FORMAT,
                                     .identity = GOSSIP_CODEC_IDENTITY_NONE,
                                     .from = self->id,
                                     .nonce = self->nonce };

    return gossip_codec_append_header(&h, out);
}

bool
gateway_state_write_request(const struct member_info *self, uint16_t label, struct buf *out)
{
    return header_append(self, label, out);
}

bool
gateway_state_is_request(struct slice bytes, uint16_t label)
{
    struct gossip_codec_reader r;

    return bytes.len == GOSSIP_CODEC_HEADER &&
           gossip_codec_open(&r, bytes, label) == GOSSIP_CODEC_OK;
}

/* -- writing ----------------------------------------------------------------------------------- */

/* A suspicion changes no route, and busy clusters have many. Nodes drop a superseded member at
 * different times. */
static uint64_t
node_digest(const struct view_node *n)
{
    bool is_live = n->state < MEMBER_DEAD;
    bool searches = is_live && n->info.search != SEARCH_DONE;
    uint64_t search = !searches ? 0 : cluster_member_has_founded(&n->info) ? 4 : 2;
    uint64_t part[] = { n->info.id,
                        is_live ? MEMBER_ALIVE : n->state,
                        is_live ? n->info.nonce : view_node_is_unreachable(n),
                        is_live ? (uint32_t)n->info.features : 0,
                        is_live ? (uint64_t)n->info.keys << 8 | n->info.phase : 0,
                        is_live ? hash_bytes(&n->info.addr, sizeof n->info.addr) : 0 };

    return n->is_superseded ? 0 : hash_bytes(part, sizeof part) + search;
}

uint64_t
gateway_state_digest(const struct view *v)
{
    uint64_t sum = v->ring_digest + v->quorum.ring.epoch;
    bool has_older = false; /* its digest lacks the rights, and gateways would get many states */

    if (!v->entries || v->ring_ops == 0 || v->self == VIEW_NO_NODE) {
        return 0;
    }
    for (uint16_t i = 0; i < v->count; i++) {
        sum += node_digest(&v->node[i]);
        has_older |= v->node[i].state < MEMBER_DEAD && !member_can(&v->node[i].info, CAN_RIGHTS);
    }
    sum += has_older ? 0 : 4 * (uint64_t)rights_news_digest(&v->rights);
    struct agreement a = agreement_of(v);
    /* A gateway that has its state from a node without the rules gets another. */
    bool has_rules = a.state != AGREEMENT_OLDER &&
                     cluster_config_rules_digest(&v->config.values) == v->terms.rules;

    return (sum + a.digest + (has_rules ? 2 : 0)) | 1;
}

static bool
node_append(const struct view_node *n, usec_t now, struct buf *out)
{
    struct gossip_message m = { .kind = n->state < MEMBER_DEAD ? GOSSIP_ALIVE : GOSSIP_GONE,
                                .state = n->state == MEMBER_SUSPECT ? MEMBER_ALIVE : n->state,
                                .incarnation = n->info.incarnation,
                                .stamp = now > n->since ? now - n->since : 0,
                                .info = &n->info };
    struct gossip_message superseded = { .kind = GOSSIP_FORMER_SIZE, .id = n->info.id };

    return gossip_codec_append(&m, out) &&
           (!n->is_superseded || gossip_codec_append(&superseded, out));
}

bool
gateway_state_write(const struct view *v, uint16_t label, usec_t now, struct buf *out)
{
    struct vote_message vote = { .kind = VOTE_NEWS, .ring = v->quorum.ring };
    struct gossip_message news = { .kind = GOSSIP_VOTE, .vote = &vote };
    struct gossip_message digest = { .kind = GOSSIP_DIGEST, .digest = gateway_state_digest(v) };
    struct gossip_message rules = { .kind = GOSSIP_CONFIG, .config = &v->config };
    struct gossip_message rights = { .kind = GOSSIP_RIGHTS, .rights = &v->rights };
    bool ok = header_append(&v->node[v->self].info, label, out) &&
              gossip_codec_append(&digest, out) &&
              (!cluster_config_is_known(&v->config.values) || gossip_codec_append(&rules, out)) &&
              (rights_news_digest(&v->rights) == 0 || gossip_codec_append(&rights, out)) &&
              (vote.ring.generation == 0 || gossip_codec_append(&news, out));

    for (uint16_t i = 0; ok && i < v->count; i++) {
        ok = node_append(&v->node[i], now, out);
    }
    for (uint32_t i = 0; ok && i < ring_entries_count(v->entries); i++) {
        struct gossip_message m = { .kind = GOSSIP_RING, .op = *ring_entries_at(v->entries, i) };

        ok = gossip_codec_append(&m, out);
    }
    return ok;
}

/* -- reading ----------------------------------------------------------------------------------- */

/* Of two messages about one member, that of its end comes first. */
static int
order_by_id_and_state(const void *a, const void *b)
{
    const struct view_node *p = a, *q = b;

    return p->info.id != q->info.id ? view_order_nodes(a, b) : (int)q->state - (int)p->state;
}

struct view_node *
gateway_state_find(const struct gateway_state *s, node_id id)
{
    struct view_node key = { .info.id = id };

    return s->count > 0 ? bsearch(&key, s->node, s->count, sizeof key, view_order_nodes) : NULL;
}

/* Returns false if the message describes no member. A suspicion can stand for a member's info. */
static bool
message_node(const struct gossip_message *m, const struct view *before, usec_t now,
             struct view_node *ret)
{
    uint16_t at = view_find(before, m->info ? m->info->id : m->id);
    const struct view_node *known = at != VIEW_NO_NODE ? &before->node[at] : NULL;

    if (at == before->self) {
        return false;
    }
    if (m->kind == GOSSIP_SUSPECT && known) {
        *ret = (struct view_node){ .info = known->info, .state = MEMBER_SUSPECT };
    } else if (m->info) {
        *ret = (struct view_node){ .info = *m->info, .state = m->state };
    } else {
        return false;
    }
    if (m->kind == GOSSIP_GONE) {
        ret->since = now - m->stamp;
    } else {
        bool stays = known && known->state == ret->state && known->info.nonce == ret->info.nonce;

        ret->since = stays ? known->since : now;
    }
    return true;
}

static void
message_take(const struct gossip_message *m, struct gateway_state *s)
{
    if (m->kind == GOSSIP_DIGEST) {
        s->digest = m->digest;
    } else if (m->kind == GOSSIP_ORIGIN) {
        s->installation = m->digest;
    } else if (m->kind == GOSSIP_VOTE && (m->vote->flags & VOTE_FACTS) == 0) {
        s->ring = m->vote->ring;
    } else if (m->kind == GOSSIP_CONFIG) {
        s->config = *m->config;
    } else if (m->kind == GOSSIP_RIGHTS) {
        s->rights = *m->rights;
    } else if (m->kind == GOSSIP_KEYS) {
        s->keys_stamp = m->stamp;
        s->keys = m->keys;
    }
}

/* Reads all but the members, and counts those. */
static err_t
messages_read(struct gossip_codec_reader r, struct gateway_state *s, size_t *ret_members)
{
    enum gossip_codec_result result;
    struct gossip_message m;

    *ret_members = 0;
    while ((result = gossip_codec_next(&r, &m)) == GOSSIP_CODEC_OK) {
        *ret_members += m.info || m.kind == GOSSIP_SUSPECT;
        message_take(&m, s);
        /* Without one of its entries, the ring would not be that of any node. */
        if (m.kind == GOSSIP_RING && !ring_entries_merge(s->entries, &m.op)) {
            return ERR_INVALID;
        }
    }
    return result == GOSSIP_CODEC_END && *ret_members <= 2 * (size_t)CLUSTER_MEMBERS_MAX
               ? ERR_OK
               : ERR_INVALID;
}

/* Sorts the members, and drops duplicates and those that have left the ring too. */
static void
nodes_settle(struct gateway_state *s)
{
    size_t kept = 0;
    node_id last = 0;

    qsort(s->node, s->count, sizeof *s->node, order_by_id_and_state);
    for (size_t i = 0; i < s->count; i++) {
        const struct view_node *n = &s->node[i];
        const struct ring_entry *op = ring_entries_find(s->entries, n->info.id);
        bool is_first = n->info.id != last;

        last = n->info.id;
        if (is_first && (n->state != MEMBER_LEFT || (op && op->kind == RING_ENTRY_MEMBER))) {
            s->node[kept++] = *n;
        }
    }
    s->count = kept;
}

static void
members_read(struct gossip_codec_reader r, const struct view *before, usec_t now,
             struct gateway_state *s)
{
    struct gossip_codec_reader again = r;
    struct gossip_message m;

    while (gossip_codec_next(&r, &m) == GOSSIP_CODEC_OK) {
        /* The full state has ALIVE for a dead member too; its GONE tells since when. */
        if (m.kind != GOSSIP_ALIVE || m.state < MEMBER_DEAD) {
            s->count += message_node(&m, before, now, &s->node[s->count]);
        }
    }
    nodes_settle(s);
    while (gossip_codec_next(&again, &m) == GOSSIP_CODEC_OK) {
        struct view_node *n = m.kind == GOSSIP_FORMER_SIZE ? gateway_state_find(s, m.id) : NULL;

        if (n && n->state == MEMBER_DEAD) {
            n->is_superseded = m.seq == 0;
        }
    }
}

err_t
gateway_state_read(struct slice bytes, uint16_t label, const struct view *before, usec_t now,
                   struct gateway_state *ret)
{
    struct gossip_codec_reader r;
    size_t members;
    err_t e;

    *ret = (struct gateway_state){ .entries = ring_entries_new() };
    if (!ret->entries) {
        return ERR_NOMEM;
    }
    if (gossip_codec_open(&r, bytes, label) != GOSSIP_CODEC_OK) {
        return ERR_INVALID;
    }
    ret->header = r.header;
    e = messages_read(r, ret, &members);
    if (e) {
        return e;
    }
    ret->node = calloc(members + 1, sizeof *ret->node);
    if (!ret->node) {
        return ERR_NOMEM;
    }
    members_read(r, before, now, ret);
    /* The gateway must never be the primary of a key. */
    return ret->count < CLUSTER_MEMBERS_MAX &&
                   !ring_entries_find(ret->entries, before->node[before->self].info.id)
               ? ERR_OK
               : ERR_INVALID;
}

void
gateway_state_fini(struct gateway_state *s)
{
    ring_entries_free(s->entries);
    free(s->node);
    *s = (struct gateway_state){ 0 };
}

bool
gateway_state_is_minority(const struct gateway_state *s)
{
    unsigned owners = 0, live = 0;

    for (uint32_t i = 0; i < ring_entries_count(s->entries); i++) {
        const struct ring_entry *op = ring_entries_at(s->entries, i);
        const struct view_node *n = gateway_state_find(s, op->node);

        if (cluster_entry_votes(op, n && cluster_member_is_witness(&n->info))) {
            owners++;
            live += n && n->state == MEMBER_ALIVE && op->state != RING_SYNCING_DISPUTED;
        }
    }
    return 2 * live < owners;
}

void
gateway_state_skip_dead(struct gateway_state *s)
{
    const struct ring_entry *placement = ring_entries_find(s->entries, 0);
    bool skips = placement && placement->replicas > 1 && gateway_state_is_minority(s);
    struct ring_entries *entries = skips ? ring_entries_new() : NULL;

    for (size_t i = 0; entries && i < ring_entries_count(s->entries); i++) {
        struct ring_entry op = *ring_entries_at(s->entries, i);
        const struct view_node *n = gateway_state_find(s, op.node);

        if (cluster_entry_is_serving(&op) && (!n || n->state >= MEMBER_DEAD)) {
            op.state = RING_SYNCING_DISPUTED;
        }
        if (!ring_entries_merge(entries, &op)) {
            ring_entries_free(entries);
            return;
        }
    }
    if (entries) {
        ring_entries_free(s->entries);
        s->entries = entries;
    }
}
