#include "gateway/gateway_former.h"
#include "settings/settings.h"
#include "settings/settings_cluster.h"

#include <string.h>

static void
member_add(struct gateway_former *f, const struct addr *addr)
{
    if (addr->port != 0 && f->count < ISOLATION_PEERS) {
        f->addr[f->count++] = *addr;
    }
}

void
gateway_former_init(struct gateway_former *f, const struct settings *s)
{
    *f = (struct gateway_former){ .settings = s, .first_join = settings_cluster_hash_join(s) };
}

void
gateway_former_update(struct gateway_former *f, const struct gateway_state *s, const struct view *v)
{
    f->cluster = s->ring.generation != 0 ? s->ring.cluster : 0;
    if (s->header.identity != GOSSIP_CODEC_IDENTITY_NONE) { /* a data link tells neither */
        f->installation = s->installation;
    }
    f->count = 0;
    for (uint16_t i = 0; i < v->count; i++) {
        if (i != v->self && v->node[i].state < MEMBER_DEAD) {
            member_add(f, &v->node[i].info.addr);
        }
    }
    /* After a shutdown, any of these may start first. */
    for (uint16_t i = 0; i < v->count; i++) {
        if (v->node[i].state >= MEMBER_DEAD && !view_node_is_replaced(&v->node[i])) {
            member_add(f, &v->node[i].info.addr);
        }
    }
}

bool
gateway_former_admits(const struct gateway_former *f, const struct gateway_state *s,
                      const struct addr *from, uint32_t seeds)
{
    const struct view_node *sender = gateway_state_find(s, s->header.from);
    bool is_listed = false;

    for (unsigned i = 0; i < f->count; i++) {
        is_listed |= memcmp(&f->addr[i], from, sizeof *from) == 0;
    }
    bool is_same = f->cluster != 0 && s->ring.cluster == f->cluster;
    bool shares_seeds =
        sender && seeds >= CLUSTER_SEEDS_DIGEST && cluster_member_seeds(&sender->info) == seeds;

    return is_listed && s->installation == f->installation && (is_same || shares_seeds);
}

bool
gateway_former_write(const struct gateway_former *f, struct buf *out)
{
    /* The next run has one of these two values of join, unless the gateway was moved. */
    struct member_info info = { .id = 1,
                                .nonce = f->first_join,
                                .ready = settings_cluster_hash_join(f->settings) };
    struct gossip_message member = { .kind = GOSSIP_ALIVE, .info = &info };
    struct gossip_message origin = { .kind = GOSSIP_ORIGIN,
                                     .id = f->cluster,
                                     .digest = f->installation };
    uint16_t label = gossip_codec_label(f->settings->cluster.cluster_name);
    bool ok = gateway_state_write_request(&info, label, out) && gossip_codec_append(&origin, out);

    for (unsigned i = 0; ok && i < f->count; i++) {
        info.addr = f->addr[i];
        ok = gossip_codec_append(&member, out);
    }
    return ok;
}

void
gateway_former_read(struct gateway_former *f, struct slice saved)
{
    struct gossip_codec_reader r;
    struct gossip_message m;

    if (gossip_codec_open(&r, saved, gossip_codec_label(f->settings->cluster.cluster_name)) !=
        GOSSIP_CODEC_OK) {
        return;
    }
    while (gossip_codec_next(&r, &m) == GOSSIP_CODEC_OK) {
        if (m.kind == GOSSIP_ORIGIN) {
            f->cluster = m.id;
            f->installation = m.digest;
        } else if (m.kind == GOSSIP_ALIVE &&
                   (m.info->nonce == f->first_join || m.info->ready == f->first_join)) {
            member_add(f, &m.info->addr);
        }
    }
}
