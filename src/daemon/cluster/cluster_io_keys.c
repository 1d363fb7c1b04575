/*
 * cluster_io_keys.c - connects membership's key ring to the key file and to client requests.
 *
 * Tested in t/cluster/keys.py, t/cluster/renewed_keys.py and t/scenarios/renewed_keys_faults.py.
 */
#include "base/log.h"
#include "crypto/secret.h"
#include "daemon/cluster/cluster_io_impl.h"
#include "daemon/peer/keyring_file.h"
#include "daemon/peer/peer_auth.h"
#include "node/core/gateway_table.h"
#include "node/core/node.h"

#include <string.h>
#include <sys/random.h>

const struct keyring *
cluster_io_keys_ring(const struct cluster_io *g, struct keyring *room)
{
    const struct keyring_file *keys = peer_auth_keys(g->config.peer_auth);

    if (keys == NULL) {
        return NULL;
    }
    *room = keyring_file_ring(keys);
    return room;
}

void
cluster_io_keys_show(struct node *n, const struct keyring *ring)
{
    n->keys.changed_at = clock_now();
    for (unsigned i = 0; i < KEYRING_MAX; i++) {
        atomic_store_explicit(&n->keys.id[i], i < ring->count ? ring->key[i].id : 0,
                              memory_order_relaxed);
    }
}

void
cluster_io_keys_tell_saved(struct cluster_io *g)
{
    if (g != NULL) {
        membership_keys_saved(g->membership,
                              keyring_file_are_saved(peer_auth_keys(g->config.peer_auth)));
    }
}

void
cluster_io_keys_begin(struct cluster_io *g)
{
    struct keyring_file *keys = peer_auth_keys(g->config.peer_auth);
    struct keyring room;
    const struct keyring *ring = cluster_io_keys_ring(g, &room);

    if (ring != NULL) {
        cluster_io_keys_show(g->config.node, ring);
        keyring_file_try(keys); /* as the unprivileged user */
        cluster_io_keys_tell_saved(g);
    } else if (!cluster_sockets_are_local(&g->places)) {
        log_line(LOG_LEVEL_WARNING,
                 "cluster: traffic between nodes is not encrypted; any host that reaches port %u "
                 "can read and change all data; set cluster_keys", (unsigned)g->self.addr.port);
    }
}

void
cluster_io_keys_take(struct cluster_io *g, const struct keyring *ring)
{
    struct keyring_file *keys = peer_auth_keys(g->config.peer_auth);

    keyring_file_take(keys, ring);
    cluster_io_keys_tell_saved(g);
    cluster_io_keys_show(g->config.node, ring);
}

static const char *
failure_text(err_t e)
{
    return e == ERR_OK       ? ""
           : e == ERR_DENIED ? "; refused, not possible now"
           : e == ERR_RANGE  ? "; refused, too many keys"
                             : "; refused, no such key";
}

void
cluster_io_keys_obey(struct cluster_io *g)
{
    static const char *const verb[] = {
        [KEYRING_INSTALL] = "create a key",
        [KEYRING_USE] = "use key",
        [KEYRING_REMOVE] = "remove key",
    };
    struct node_keys *k = &g->config.node->keys;
    int what = atomic_load_explicit(&k->asked, memory_order_acquire);
    uint64_t id = atomic_load_explicit(&k->asked_id, memory_order_relaxed);
    uint8_t fresh[KEYRING_KEY];
    struct membership_out out;
    char which[20] = "";
    err_t e;

    if (what <= KEYRING_NOTHING) {
        return;
    }
    atomic_store_explicit(&k->asked, KEYRING_NOTHING, memory_order_release);
    if (getrandom(fresh, sizeof fresh, 0) != sizeof fresh) {
        log_line(LOG_LEVEL_ERROR, "cluster: cannot create a key, no random bytes available");
        return;
    }
    if (id != 0) {
        snprintf(which, sizeof which, " %016llx", (unsigned long long)id);
    }
    e = membership_key(g->membership, (enum keyring_change)what, id, fresh, g->config.loop->now,
                       &out);
    explicit_bzero(fresh, sizeof fresh);
    log_line(e ? LOG_LEVEL_WARNING : LOG_LEVEL_INFO, "cluster: client request to %s%s%s",
             verb[what], which, failure_text(e));
    cluster_io_apply(g, &out);
    secret_wipe_stack();
}

void
cluster_io_keys_warn_if_dropped(const struct node *n, const struct keyring *ring)
{
    if (!keyring_find(ring, atomic_load_explicit(&n->keys.id[0], memory_order_relaxed))) {
        log_line(LOG_LEVEL_WARNING,
                 "cluster_keys: the reload has dropped the key in use; "
                 "reload any remaining nodes and gateways with this file now");
    }
}

void
cluster_io_keys_reload(struct cluster_io *g)
{
    struct keyring_file *keys =
        g == NULL || g->workers == NULL ? NULL : peer_auth_keys(g->config.peer_auth);
    struct membership_out out;
    struct keyring ring;

    if (keys != NULL && keyring_file_reload(keys, &ring)) {
        if (membership_alive(g->membership) > 1) {
            cluster_io_keys_warn_if_dropped(g->config.node, &ring);
        }
        membership_keys(g->membership, &ring, g->config.loop->now, &out);
        cluster_io_apply(g, &out);
        secret_wipe(&ring, sizeof ring);
    } else if (keys != NULL) {
        cluster_io_keys_tell_saved(g);
    }
    secret_wipe_stack(); /* it held the key file */
}

enum peers { PEERS_NONE, PEERS_AGREE, PEERS_DIFFER };

/* Compares the keys of the live members and the connected gateways with this digest. */
static enum peers
peers_compare(const struct node *n, uint32_t digest)
{
    const struct view *v = atomic_load_explicit(&n->view, memory_order_relaxed);
    unsigned count = 0, same = 0;
    struct gateway_row row;

    for (uint16_t i = 0; v != NULL && i < v->count; i++) {
        if (i != v->self && v->node[i].state < MEMBER_DEAD) {
            count++;
            same += v->node[i].info.keys == digest;
        }
    }
    for (size_t at = 0; gateway_table_next(n->gateways, &at, &row);) {
        same += row.report.keys == digest;
        count += row.report.keys == digest ||
                 gateway_table_is_behind(&row, digest, clock_now() - n->keys.changed_at);
    }
    return count == 0 ? PEERS_NONE : same == count ? PEERS_AGREE : PEERS_DIFFER;
}

/* True if a member that is down and may return has keys with another digest. */
static bool
absent_member_differs(const struct node *n, uint32_t digest)
{
    const struct view *v = atomic_load_explicit(&n->view, memory_order_relaxed);

    for (uint16_t i = 0; v != NULL && i < v->count; i++) {
        const struct view_node *m = &v->node[i];

        if (m->state >= MEMBER_DEAD && (m->in_ring || m->in_next) && m->info.keys != digest) {
            return true;
        }
    }
    return false;
}

/* Moves ring towards the goal of keys.  Returns false if the rotation must wait. */
static bool
ring_advance(const struct cluster_io *g, const struct keyring_file *keys, struct keyring *ring)
{
    const struct keyring *wanted = keyring_file_wanted(keys);
    enum peers peers = peers_compare(g->config.node, keyring_digest(ring));
    unsigned count = ring->count;

    if (peers == PEERS_NONE && keyring_file_is_resumed(keys)) {
        return false;
    }
    /* No link depends on the old keys, which may have locked this node out.  A later stamp marks
     * the file of a member: this node has missed a rotation. */
    if (peer_auth_sends_plain(g->config.peer_auth) ||
        (peers == PEERS_NONE && (wanted->stamp > ring->stamp ||
                                 !absent_member_differs(g->config.node, keyring_digest(wanted))))) {
        *ring = *wanted;
        return true;
    }
    if (peers == PEERS_DIFFER) {
        return ring->stamp == 0; /* the present keys spread only with a stamp */
    }
    /* Until a key is removed, a member can return with the old file or with the new one. */
    if (absent_member_differs(g->config.node, keyring_digest(ring))) {
        return keyring_step(ring, wanted) && ring->count >= count;
    }
    return keyring_step(ring, wanted);
}

void
cluster_io_keys_step(struct cluster_io *g)
{
    struct keyring_file *keys =
        g == NULL || g->workers == NULL ? NULL : peer_auth_keys(g->config.peer_auth);
    struct membership_out out;
    struct keyring ring;

    if (keyring_file_wanted(keys) == NULL) {
        return;
    }
    ring = keyring_file_ring(keys);
    if (ring_advance(g, keys, &ring)) {
        membership_keys(g->membership, &ring, g->config.loop->now, &out);
        cluster_io_apply(g, &out);
    }
    secret_wipe(&ring, sizeof ring);
    secret_wipe_stack();
}
