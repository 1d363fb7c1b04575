#include "types/cluster.h"

#include <assert.h>
#include <stdio.h>

const char *
cluster_name_print(const char *host, uint16_t client_port, char out[CLUSTER_NAME_MAX])
{
    (void)snprintf(out, CLUSTER_NAME_MAX, strchr(host, ':') ? "[%.63s]:%u" : "%.63s:%u", host,
                   client_port);
    return out;
}

const char *
cluster_name_of_id(const char *given, char out[CLUSTER_NODE_MAX + 1])
{
    (void)snprintf(out, CLUSTER_NODE_MAX + 1, "%.*s", CLUSTER_NODE_MAX, given);
    for (char *p = out; *p != '\0'; p++) {
        if (*p <= ' ' || *p > '~' || *p == '|') {
            *p = '_';
        }
    }
    return out;
}

const char *
cluster_member_name(const struct member_info *m, char out[CLUSTER_NAME_MAX])
{
    if (m->name[0] != '\0') {
        (void)snprintf(out, CLUSTER_NAME_MAX, "%s", m->name);
    } else if (m->host[0] != '\0') {
        (void)cluster_name_print(m->host, m->client_port, out);
    } else {
        (void)snprintf(out, CLUSTER_NAME_MAX, "%016llx", (unsigned long long)m->id);
    }
    return out;
}

const char *
cluster_member_release(const struct member_info *m)
{
    if (m->release[0] != '\0') {
        return m->release;
    }
    /* Only one release does not announce its version. A node that is known only from its ring
     * entry has no protocol version. */
    return (m->features & CLUSTER_NAMED) == 0 && m->version_max != 0 ? "0.1.0" : "-";
}

const char *
cluster_state_text(enum member_state state)
{
    static const char *const text[] = {
        [MEMBER_ALIVE] = "alive", [MEMBER_SUSPECT] = "suspect", [MEMBER_DEAD] = "dead",
        [MEMBER_LEFT] = "left",
    };

    return text[state];
}

const char *
cluster_phase_text(unsigned phase)
{
    static const char *const text[] = {
        [PHASE_JOINING] = "joining",   [PHASE_SYNCING] = "syncing", [PHASE_UP] = "up",
        [PHASE_DRAINING] = "draining", [PHASE_LEFT] = "left",
    };

    return phase <= PHASE_LEFT ? text[phase] : "unknown";
}

const char *
cluster_ring_state_text(enum ring_state place)
{
    static const char *const text[] = {
        [RING_UP] = "up",           [RING_LEAVING] = "leaving", [RING_JOINING] = "joining",
        [RING_SYNCING] = "syncing", [RING_SYNCING_DISPUTED] = "doubted", [RING_REPLACED] = "lost",
        [RING_REPLACED_DISPUTED] = "missed",
    };

    return text[place];
}

#define TLV 3 /* bytes: type, length */

/* Encoded size of an address: family, port, IP address. */
static size_t
addr_size(const struct addr *a)
{
    return addr_is_v4(a) ? 1 + 2 + 4 : 1 + 2 + 16;
}

static size_t
info_size(const struct member_info *i)
{
    size_t pools = i->asks.of[CLUSTER_SET_POOLS] != 0 ? 4 : 0;
    size_t run = i->first_run != 0 ? 8 : 0;
    size_t rest = (i->rights | i->operators | i->guards) != 0 ? 4 + 4 + 1 + 4 + run : pools;
    size_t asks = cluster_config_is_known(&i->asks) ? CLUSTER_CONFIG_BYTES + 1 + rest : 0;
    size_t optional =
        strlen(i->name) + strlen(i->release) + (i->voter_run != 0 || asks > 0 ? 8 + asks : 0);

    return 8 + 8 + 8 + addr_size(&i->addr) + 2 + 2 + 2 + 1 + 1 + 1 + 8 + 4 + 8 + 8 + 1 +
           strlen(i->host) + 1 + strlen(i->zone) + 4 + (optional > 0 ? 1 + 1 + optional : 0);
}

static size_t
vote_ring_size(const struct vote_ring *r)
{
    return 1 + (r->generation == 0 ? 0 : 4 + 5 * 8 + (size_t)r->voter_count * 16);
}

/* Encoded size of a text that follows its message in parts. */
static size_t
parts_size(struct slice text)
{
    return (text.len + CLUSTER_CONFIG_PART - 1) / CLUSTER_CONFIG_PART * TLV + text.len;
}

static size_t
config_size(const struct cluster_config *c)
{
    size_t pools = parts_size(cluster_config_pools(c));

    return TLV + CLUSTER_CONFIG_BYTES + 2 + strlen(c->write_levels) + (pools > 0 ? 4 + pools : 0);
}

static size_t
rights_size(const struct rights_news *r)
{
    size_t size = TLV;

    for (unsigned i = 0; i <= r->count; i++) {
        size += 4 + parts_size(rights_news_text(r, i));
    }
    return size;
}

size_t
gossip_size(const struct gossip_message *m)
{
    switch (m->kind) {
    case GOSSIP_PING:
        return TLV + 4 + 8;
    case GOSSIP_ACK:
    case GOSSIP_NACK:
        return TLV + 4;
    case GOSSIP_PING_REQ:
        return TLV + 4 + 8 + addr_size(&m->addr);
    case GOSSIP_ALIVE:
        return TLV + 1 + info_size(m->info);
    case GOSSIP_GONE:
        return TLV + 1 + 8 + 8 + info_size(m->info);
    case GOSSIP_SUSPECT:
    case GOSSIP_CLOCK:
        return TLV + 8 + 8 + 8 + 1;
    case GOSSIP_DEAD:
        return TLV + 8 + 8 + 8;
    case GOSSIP_RING:
    case GOSSIP_VOTED:
        return TLV + 1 + 8 + 8 + 8 + 2 + 2 + 1 + 1 + 1 + 8 + 1 + strlen(m->op.host) + 1 +
               strlen(m->op.zone);
    case GOSSIP_DIGEST:
        return TLV + 8 + 8;
    case GOSSIP_AGREE:
    case GOSSIP_AGREED:
        return TLV + 4 + 8;
    case GOSSIP_FORMER_SIZE:
        return TLV + 8 + 8 + 4;
    case GOSSIP_LINK:
        return TLV + 8 + 8 + 1;
    case GOSSIP_RELAYED:
        return TLV + 8 + 8 + 8 + 1;
    case GOSSIP_CONFIG:
        return config_size(m->config);
    case GOSSIP_RIGHTS:
        return rights_size(m->rights);
    case GOSSIP_ORIGIN:
        return TLV + 8 + 4 + 1 + (m->id != 0 ? 8 + 8 : 0);
    case GOSSIP_KEYS:
        return TLV + 8 + 4 + 1 + m->keys.len;
    case GOSSIP_VOTE:
        return TLV + 1 + 1 + 4 * 8 + vote_ring_size(&m->vote->ring) +
               vote_ring_size(&m->vote->value);
    }
    assert(false);
    return 0;
}

static const usec_t restart_seconds[8] = { 0, 3, 9, 27, 81, 243, 729, 2187 };

uint64_t
cluster_restart_bits(usec_t time)
{
    uint64_t step = 0;

    while (step < 7 && time > restart_seconds[step] * USEC_PER_SEC + USEC_PER_SEC / 4) {
        step++;
    }
    return step << CLUSTER_RESTART_SHIFT;
}

usec_t
cluster_member_restart_time(const struct member_info *m)
{
    return restart_seconds[m->features >> CLUSTER_RESTART_SHIFT & 7] * USEC_PER_SEC;
}
