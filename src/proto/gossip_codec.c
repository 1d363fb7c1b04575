#include "proto/gossip_codec.h"
#include "base/hash.h"
#include "crypto/keyring.h"
#include "proto/config_codec.h"
#include "proto/gossip_bytes.h"
#include "proto/vote_codec.h"

#include <assert.h>

#define MAGIC    0xb6 /* first byte of every packet */
#define CRITICAL 0x80 /* type bit: reject the packet if the type is unknown */
#define TLV      3u   /* bytes: type, length */
#define SEARCH_SHIFT 6 /* member_info.search shares a byte with unsaved; 0.4.0 ignores its bits */
_Static_assert(CLUSTER_SETTINGS <= SEARCH_SHIFT, "another setting needs another byte");

uint16_t
gossip_codec_label(const char *cluster)
{
    return (uint16_t)hash_bytes(cluster, strlen(cluster));
}

uint64_t
gossip_codec_installation(const char *name)
{
    return name[0] != '\0' ? hash_bytes(name, strlen(name)) | 1 : 0;
}

/* -- bytes ------------------------------------------------------------------------------------- */

static char *
put_addr(char *p, const struct addr *a)
{
    bool   v4 = addr_is_v4(a);
    size_t skip = v4 ? ADDR_V4_AT : 0;

    p = put(p, v4 ? 4 : 6, 1);
    p = put(p, a->port, 2);
    memcpy(p, a->ip + skip, sizeof a->ip - skip);
    return p + sizeof a->ip - skip;
}

static void
get_addr(struct input *in, struct addr *ret)
{
    uint64_t kind = get(in, 1);
    size_t   skip = kind == 4 ? ADDR_V4_AT : 0;

    ret->port = (uint16_t)get(in, 2);
    if ((kind != 4 && kind != 6) || in->rest.len < sizeof ret->ip - skip) {
        in->bad = true;
        return;
    }
    *ret = (struct addr){ .ip = { ADDR_V4(0, 0, 0, 0) }, .port = ret->port };
    memcpy(ret->ip + skip, in->rest.ptr, sizeof ret->ip - skip);
    in->rest = slice_from(in->rest, sizeof ret->ip - skip);
}

/* -- member info ------------------------------------------------------------------------------- */

static char *
put_info(char *p, const struct member_info *i)
{
    bool asks = cluster_config_is_known(&i->asks);
    uint32_t flags = i->unsaved | (uint32_t)i->search << SEARCH_SHIFT;

    p = put(p, i->id, 8);
    p = put(p, i->incarnation, 8);
    p = put(p, i->nonce, 8);
    p = put_addr(p, &i->addr);
    p = put(p, i->client_port, 2);
    p = put(p, i->weight, 2);
    p = put(p, i->workers, 2);
    p = put(p, i->phase, 1);
    p = put(p, i->version_min, 1);
    p = put(p, i->version_max, 1);
    p = put(p, i->features, 8);
    p = put(p, i->ring_ops, 4);
    p = put(p, i->ring_digest, 8);
    p = put(p, i->ready, 8);
    p = put_text(p, i->host);
    p = put_text(p, i->zone);
    p = put(p, i->keys, 4);
    if (i->name[0] != '\0' || i->release[0] != '\0' || i->voter_run != 0 || asks) {
        p = put_text(p, i->name);
        p = put_text(p, i->release);
    }
    p = i->voter_run != 0 || asks ? put(p, i->voter_run, 8) : p;
    p = asks ? put(config_codec_write_values(p, &i->asks), flags, 1) : p;
    if (asks && (i->rights | i->operators | i->guards) != 0) {
        p = put(put(p, i->asks.of[CLUSTER_SET_POOLS], 4), i->rights, 4);
        p = put(put(p, i->guards, 1), i->operators, 4);
        return i->first_run != 0 ? put(p, i->first_run, 8) : p;
    }
    return asks ? config_codec_write_digest(p, &i->asks) : p;
}

static void
get_info(struct input *in, struct member_info *ret)
{
    ret->id = get(in, 8);
    ret->incarnation = get(in, 8);
    ret->nonce = get(in, 8);
    get_addr(in, &ret->addr);
    ret->client_port = (uint16_t)get(in, 2);
    ret->weight = (uint16_t)get(in, 2);
    ret->workers = (uint16_t)get(in, 2);
    ret->phase = (uint8_t)get(in, 1);
    ret->version_min = (uint8_t)get(in, 1);
    ret->version_max = (uint8_t)get(in, 1);
    ret->features = get(in, 8);
    ret->ring_ops = (uint32_t)get(in, 4);
    ret->ring_digest = get(in, 8);
    ret->ready = get(in, 8);
    get_text(in, ret->host, CLUSTER_HOST_MAX);
    get_text(in, ret->zone, CLUSTER_ZONE_MAX);
    ret->keys = (uint32_t)get(in, 4);
    if ((ret->features & (CLUSTER_NAMED | CLUSTER_ASKS)) != 0 && in->rest.len > 0) {
        get_text(in, ret->name, CLUSTER_NODE_MAX);
        get_text(in, ret->release, CLUSTER_RELEASE_MAX);
        ret->voter_run = in->rest.len >= 8 ? get(in, 8) : 0;
    }
    if ((ret->features & CLUSTER_ASKS) != 0 && in->rest.len > 0) {
        config_codec_read_values(in, &ret->asks);
        ret->unsaved = (uint32_t)get(in, 1);
        ret->search = (uint8_t)(ret->unsaved >> SEARCH_SHIFT);
        ret->unsaved &= CLUSTER_CONFIG_ALL;
        config_codec_read_digest(in, &ret->asks);
        ret->rights = in->rest.len >= 4 ? (uint32_t)get(in, 4) : 0;
        ret->guards = in->rest.len > 0 ? (uint8_t)get(in, 1) : 0;
        ret->operators = in->rest.len >= 4 ? (uint32_t)get(in, 4) : 0;
        ret->first_run = in->rest.len >= 8 ? get(in, 8) : 0;
    }
    in->bad |= ret->id == 0 || ret->phase > PHASE_LEFT || ret->version_min > ret->version_max;
}

static char *
put_op(char *p, const struct ring_entry *op)
{
    p = put(p, op->kind, 1);
    p = put(p, op->node, 8);
    p = put(p, (uint64_t)op->stamp, 8);
    p = put(p, op->proposer, 8);
    p = put(p, op->client_port, 2);
    p = put(p, op->weight, 2);
    p = put(p, op->placement, 1);
    p = put(p, op->replicas, 1);
    p = put(p, op->state, 1);
    p = put(p, op->run, 8);
    p = put_text(p, op->host);
    return put_text(p, op->zone);
}

static void
get_op(struct input *in, struct ring_entry *ret)
{
    uint64_t kind = get(in, 1);

    ret->node = get(in, 8);
    ret->stamp = (usec_t)get(in, 8);
    ret->proposer = get(in, 8);
    ret->client_port = (uint16_t)get(in, 2);
    ret->weight = (uint16_t)get(in, 2);
    ret->placement = (uint8_t)get(in, 1);
    ret->replicas = (uint8_t)get(in, 1);
    ret->state = (uint8_t)get(in, 1);
    ret->run = get(in, 8);
    get_text(in, ret->host, CLUSTER_HOST_MAX);
    get_text(in, ret->zone, CLUSTER_ZONE_MAX);
    if (kind < RING_ENTRY_MEMBER || kind > RING_ENTRY_PLACEMENT) {
        in->bad = true;
        return;
    }
    ret->kind = (enum ring_entry_kind)kind;
    in->bad |= (ret->kind == RING_ENTRY_PLACEMENT) != (ret->node == 0) || ret->stamp < 0 ||
               ret->placement > RING_KETAMA_OAT || ret->replicas > CLUSTER_OWNERS_MAX ||
               (ret->kind == RING_ENTRY_PLACEMENT && ret->replicas == 0) ||
               ret->state > RING_REPLACED_DISPUTED;
}

/* -- messages ---------------------------------------------------------------------------------- */

size_t
gossip_codec_write_header(const struct gossip_codec_header *h, char *out, size_t size)
{
    char *p = out;

    assert(h->from != 0 && h->identity < GOSSIP_CODEC_IDENTITY_END);
    if (size < GOSSIP_CODEC_HEADER) {
        return 0;
    }
    p = put(p, MAGIC, 1);
    p = put(p, h->version, 1);
    p = put(p, h->flags, 1);
    p = put(p, h->identity & 0xff, 1);
    p = put(p, h->label, 2);
    p = put(p, h->identity >> 8, 2);
    p = put(p, h->from, 8);
    p = put(p, h->nonce, 8);
    p = put(p, h->sequence, 8);
    assert(p == out + GOSSIP_CODEC_HEADER);
    return GOSSIP_CODEC_HEADER;
}

static char *
put_keys(char *p, const struct gossip_message *m)
{
    p = put(p, (uint64_t)m->stamp, 8);
    p = put(p, m->digest, 4);
    p = put(p, m->keys.len / KEYRING_KEY, 1);
    if (m->keys.len > 0) {
        memcpy(p, m->keys.ptr, m->keys.len);
    }
    return p + m->keys.len;
}

static void
get_keys(struct input *in, struct gossip_message *m)
{
    m->stamp = (usec_t)get(in, 8);
    m->digest = get(in, 4);
    m->keys.len = (size_t)get(in, 1) * KEYRING_KEY;
    m->keys.ptr = in->rest.ptr;
    in->bad |= m->stamp < 0 || m->keys.len > KEYRING_PACKED_MAX || m->keys.len > in->rest.len;
}

static char *
put_clock(char *p, const struct gossip_message *m)
{
    p = put(p, (uint64_t)m->stamp, 8);
    p = put(p, m->digest, 8);
    p = put(p, m->id, 8);
    return put(p, m->refused, 1);
}

static void
get_clock(struct input *in, struct gossip_message *m)
{
    m->stamp = (usec_t)get(in, 8);
    m->digest = get(in, 8);
    m->id = get(in, 8);
    m->refused = get(in, 1) != 0;
    in->bad |= m->stamp < 0;
}

static char *
put_origin(char *p, const struct gossip_message *m)
{
    p = put(p, m->digest, 8);
    p = put(p, m->seq, 4);
    p = put(p, m->refused, 1);
    return m->id != 0 ? put(put(p, m->id, 8), (uint64_t)m->stamp, 8) : p;
}

static void
get_origin(struct input *in, struct gossip_message *m)
{
    m->digest = get(in, 8);
    m->seq = (uint32_t)get(in, 4);
    m->refused = get(in, 1) != 0;
    if (in->rest.len >= 8 + 8) { /* 0.5.0 and earlier neither send nor read these */
        m->id = get(in, 8);
        m->stamp = m->id != 0 ? (usec_t)get(in, 8) : 0;
    }
}

static char *
put_former_size(char *p, const struct gossip_message *m)
{
    p = put(p, m->id, 8);
    p = put(p, m->incarnation, 8);
    return put(p, m->seq, 4);
}

static void
get_former_size(struct input *in, struct gossip_message *m)
{
    m->id = get(in, 8);
    m->incarnation = get(in, 8);
    m->seq = (uint32_t)get(in, 4);
}

static char *
put_link(char *p, const struct gossip_message *m)
{
    p = put(p, m->id, 8);
    p = put(p, m->digest, 8);
    return put(p, m->refused, 1);
}

static void
get_link(struct input *in, struct gossip_message *m)
{
    m->id = get(in, 8);
    m->digest = get(in, 8);
    m->refused = get(in, 1) != 0;
}

static char *
put_relayed(char *p, const struct gossip_message *m)
{
    p = put(p, m->from, 8);
    p = put(p, m->id, 8);
    p = put(p, m->ring_digest, 8);
    return put(p, m->seq, 1);
}

static void
get_relayed(struct input *in, struct gossip_message *m)
{
    m->from = get(in, 8);
    m->id = get(in, 8);
    m->ring_digest = get(in, 8);
    m->seq = (uint32_t)get(in, 1);
    in->bad |= m->from == m->id || (m->seq != GOSSIP_AGREE && m->seq != GOSSIP_AGREED);
}

static char *
put_gone(char *p, const struct gossip_message *m)
{
    p = put(p, m->state == MEMBER_LEFT, 1);
    p = put(p, m->incarnation, 8);
    p = put(p, (uint64_t)m->stamp, 8);
    return put_info(p, m->info);
}

static void
get_gone(struct input *in, struct gossip_message *m, struct member_info *info)
{
    m->state = get(in, 1) != 0 ? MEMBER_LEFT : MEMBER_DEAD;
    m->incarnation = get(in, 8);
    m->stamp = (usec_t)get(in, 8);
    get_info(in, info);
    m->info = info;
    m->id = info->id;
    in->bad |= m->stamp < 0;
}

static void
get_alive(struct input *in, struct gossip_message *m, struct member_info *info)
{
    uint64_t state = get(in, 1);

    m->state = state <= MEMBER_LEFT ? (enum member_state)state : MEMBER_ALIVE;
    in->bad |= state > MEMBER_LEFT;
    get_info(in, info);
    m->info = info;
    m->id = info->id;
    m->incarnation = info->incarnation;
}

static char *
put_accusation(char *p, const struct gossip_message *m)
{
    p = put(p, m->id, 8);
    p = put(p, m->incarnation, 8);
    p = put(p, m->from, 8);
    return m->kind == GOSSIP_SUSPECT ? put(p, m->refused, 1) : p;
}

static char *
put_body(char *p, const struct gossip_message *m)
{
    switch (m->kind) {
    case GOSSIP_PING:
        p = put(p, m->seq, 4);
        p = put(p, m->id, 8);
        break;
    case GOSSIP_ACK:
    case GOSSIP_NACK:
        p = put(p, m->seq, 4);
        break;
    case GOSSIP_PING_REQ:
        p = put(p, m->seq, 4);
        p = put(p, m->id, 8);
        p = put_addr(p, &m->addr);
        break;
    case GOSSIP_ALIVE:
        assert(m->info->id != 0);
        p = put(p, m->state, 1);
        p = put_info(p, m->info);
        break;
    case GOSSIP_SUSPECT:
    case GOSSIP_DEAD:
        return put_accusation(p, m);
    case GOSSIP_RING:
    case GOSSIP_VOTED:
        p = put_op(p, &m->op);
        break;
    case GOSSIP_DIGEST:
        p = put(p, m->digest, 8);
        p = put(p, m->ring_digest, 8);
        break;
    case GOSSIP_AGREE:
    case GOSSIP_AGREED:
        p = put(p, m->seq, 4);
        p = put(p, m->ring_digest, 8);
        break;
    case GOSSIP_KEYS:
        return put_keys(p, m);
    case GOSSIP_CLOCK:
        return put_clock(p, m);
    case GOSSIP_GONE:
        return put_gone(p, m);
    case GOSSIP_VOTE:
        return vote_codec_write(p, m->vote);
    case GOSSIP_ORIGIN:
        return put_origin(p, m);
    case GOSSIP_FORMER_SIZE:
        return put_former_size(p, m);
    case GOSSIP_LINK:
        return put_link(p, m);
    case GOSSIP_RELAYED:
        return put_relayed(p, m);
    case GOSSIP_CONFIG:
        return config_codec_write(p, m->config);
    case GOSSIP_RIGHTS:
        return config_codec_write_rights(p, m->rights);
    }
    return p;
}

size_t
gossip_codec_write(const struct gossip_message *m, char *out, size_t size)
{
    size_t n = gossip_size(m);
    char  *p = out;

    if (n > size) {
        return 0;
    }
    p = put_body(p + TLV, m);
    (void)put(put(out, m->kind, 1), (size_t)(p - out) - TLV, 2);
    if (m->kind == GOSSIP_CONFIG) {
        p = config_codec_write_text(p, cluster_config_pools(m->config));
    }
    for (unsigned i = 0; m->kind == GOSSIP_RIGHTS && i <= m->rights->count; i++) {
        p = config_codec_write_text(p, rights_news_text(m->rights, i));
    }
    assert(p == out + n);
    return n;
}

/* Validates all types and lengths before any message is used. */
static enum gossip_codec_result
packet_check(struct slice rest)
{
    while (rest.len > 0) {
        struct input in = { .rest = rest };
        uint64_t     type = get(&in, 1);
        uint64_t     len = get(&in, 2);

        if (in.bad || len > in.rest.len) {
            return GOSSIP_CODEC_MALFORMED;
        }
        if (type & CRITICAL) {
            return GOSSIP_CODEC_VERSION;
        }
        rest = slice_from(in.rest, (size_t)len);
    }
    return GOSSIP_CODEC_OK;
}

enum gossip_codec_result
gossip_codec_open(struct gossip_codec_reader *r, struct slice packet, uint16_t label)
{
    struct input                in = { .rest = packet };
    struct gossip_codec_header *h = &r->header;

    *r = (struct gossip_codec_reader){ 0 };
    if (get(&in, 1) != MAGIC || packet.len < GOSSIP_CODEC_HEADER) {
        return GOSSIP_CODEC_MALFORMED;
    }
    h->version = (uint8_t)get(&in, 1);
    h->flags = (uint8_t)get(&in, 1);
    h->identity = (uint32_t)get(&in, 1);
    h->label = (uint16_t)get(&in, 2);
    h->identity |= (uint32_t)get(&in, 2) << 8;
    h->from = get(&in, 8);
    h->nonce = get(&in, 8);
    h->sequence = get(&in, 8);
    if (h->version != GOSSIP_CODEC_FORMAT) {
        return GOSSIP_CODEC_VERSION;
    }
    if (h->label != label) {
        return GOSSIP_CODEC_LABEL;
    }
    if ((h->flags & ~GOSSIP_CODEC_FLAG_SEALED) != 0) {
        return GOSSIP_CODEC_VERSION;
    }
    if (h->from == 0) {
        return GOSSIP_CODEC_MALFORMED;
    }
    r->rest = in.rest;
    if (h->flags & GOSSIP_CODEC_FLAG_SEALED) {
        return r->rest.len >= GOSSIP_CODEC_SEAL ? GOSSIP_CODEC_SEALED : GOSSIP_CODEC_MALFORMED;
    }
    return packet_check(r->rest);
}

enum gossip_codec_result
gossip_codec_unsealed(struct gossip_codec_reader *r, struct slice messages)
{
    r->rest = messages;
    return packet_check(messages);
}

static void
get_accusation(struct input *in, struct gossip_message *m)
{
    m->id = get(in, 8);
    m->incarnation = get(in, 8);
    m->from = get(in, 8);
    in->bad |= m->id == 0 || m->from == 0;
    m->refused = m->kind == GOSSIP_SUSPECT && get(in, 1) != 0;
}

static void
get_ping(struct input *in, struct gossip_message *m)
{
    m->seq = (uint32_t)get(in, 4);
    m->id = get(in, 8);
    in->bad |= m->id == 0;
    if (m->kind == GOSSIP_PING_REQ) {
        get_addr(in, &m->addr);
    }
}

static void
get_digests(struct input *in, struct gossip_message *m)
{
    if (m->kind == GOSSIP_DIGEST) {
        m->digest = get(in, 8);
    } else {
        m->seq = (uint32_t)get(in, 4);
    }
    m->ring_digest = get(in, 8);
}

/* Reads the body of a known message type; ignores trailing bytes. */
static void
body_read(struct input *in, struct gossip_message *m, struct gossip_codec_reader *r)
{
    switch (m->kind) {
    case GOSSIP_PING:
    case GOSSIP_PING_REQ:
        get_ping(in, m);
        break;
    case GOSSIP_ACK:
    case GOSSIP_NACK:
        m->seq = (uint32_t)get(in, 4);
        break;
    case GOSSIP_ALIVE:
        get_alive(in, m, &r->info);
        break;
    case GOSSIP_CLOCK:
        get_clock(in, m);
        break;
    case GOSSIP_ORIGIN:
        get_origin(in, m);
        break;
    case GOSSIP_FORMER_SIZE:
        get_former_size(in, m);
        break;
    case GOSSIP_LINK:
        get_link(in, m);
        break;
    case GOSSIP_RELAYED:
        get_relayed(in, m);
        break;
    case GOSSIP_GONE:
        get_gone(in, m, &r->info);
        break;
    case GOSSIP_VOTE:
        vote_codec_read(in, &r->vote);
        m->vote = &r->vote;
        break;
    case GOSSIP_SUSPECT:
    case GOSSIP_DEAD:
        get_accusation(in, m);
        break;
    case GOSSIP_RING:
    case GOSSIP_VOTED:
        get_op(in, &m->op);
        break;
    case GOSSIP_DIGEST:
    case GOSSIP_AGREE:
    case GOSSIP_AGREED:
        get_digests(in, m);
        break;
    case GOSSIP_KEYS:
        get_keys(in, m);
        break;
    case GOSSIP_CONFIG:
        m->config = config_codec_read(in, r->rest, &r->config);
        break;
    case GOSSIP_RIGHTS:
        m->rights = config_codec_read_rights(in, r->rest, &r->rights);
        break;
    }
}

enum gossip_codec_result
gossip_codec_next(struct gossip_codec_reader *r, struct gossip_message *ret)
{
    while (r->rest.len > 0) {
        struct gossip_message m = { 0 };
        struct input          in = { .rest = r->rest };
        uint64_t              type = get(&in, 1);
        uint64_t              len = get(&in, 2);

        if (in.bad || len > in.rest.len || (type & CRITICAL)) {
            /* The caller ignored an error from gossip_codec_open(). */
            return GOSSIP_CODEC_MALFORMED;
        }
        r->rest = slice_from(in.rest, (size_t)len);
        if ((type < GOSSIP_PING || type > GOSSIP_CLOCK) &&
            (type < GOSSIP_VOTE || type > GOSSIP_RIGHTS)) {
            continue;
        }
        in.rest.len = (size_t)len;
        m.kind = (enum gossip_kind)type;
        r->info = (struct member_info){ 0 };
        body_read(&in, &m, r);
        if (in.bad) {
            return GOSSIP_CODEC_MALFORMED;
        }
        *ret = m;
        return GOSSIP_CODEC_OK;
    }
    return GOSSIP_CODEC_END;
}
