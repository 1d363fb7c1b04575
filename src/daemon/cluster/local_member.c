#include "config.h"
#include "daemon/cluster/local_member.h"
#include "base/clock.h"
#include "base/hash.h"
#include "daemon/cluster/seeds.h"
#include "daemon/peer/cluster_sockets.h"
#include "net/sockaddr.h"
#include "settings/settings.h"

#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#define ADDRESS_WAIT USEC_PER_SEC /* for seeds to resolve */

/* Gets the source address of the route to a seed, preferably a remote one. */
static bool
address_by_seeds(const struct local_member_config *c, struct addr *ret)
{
    struct addr addr[SEEDS_MAX];
    bool found = false;
    size_t count;

    if (c->seeds == NULL) {
        return false;
    }
    seeds_wait(c->seeds, ADDRESS_WAIT);
    count = seeds_get(c->seeds, addr, NULL);
    for (size_t i = 0; i < count; i++) {
        struct addr a;

        if ((!found || addr_is_loopback(ret)) && sockaddr_towards(&addr[i], &a)) {
            *ret = a;
            found = true;
        }
    }
    return found;
}

/* Returns the address to advertise. */
static struct addr
address_find(const struct local_member_config *c, bool *ret_is_placeholder)
{
    struct addr a;

    if (!sockaddr_parse_ip(c->settings->net.host, &a) && !cluster_sockets_address(c->places, &a) &&
        !address_by_seeds(c, &a) && !sockaddr_outward(&a)) {
        (void)sockaddr_parse_ip("127.0.0.1", &a);
        *ret_is_placeholder = c->seeds != NULL && c->settings->net.host[0] == '\0';
    }
    a.port = (uint16_t)c->places->port;
    return a;
}

/* Names appear in gossip and in lists, so they must be printable ASCII without separators. */
static err_t
name_check(const char *what, const char *name, size_t max, struct err_detail *d)
{
    if (strlen(name) > max) {
        return err_set(d, ERR_RANGE, "%s is longer than %zu characters", what, max);
    }
    for (const char *p = name; *p != '\0'; p++) {
        if (*p <= ' ' || *p > '~' || *p == '|') {
            return err_set(d, ERR_INVALID, "%s contains an invalid character", what);
        }
    }
    return ERR_OK;
}

/* Returns an ID that is stable across restarts and never 0. */
static node_id
self_id(const struct settings *s, const struct member_info *self)
{
    const char *name = s->process.node_id;
    char text[CLUSTER_HOST_MAX + 16];
    node_id id;

    if (name[0] == '\0') {
        snprintf(text, sizeof text, "%s:%u", self->host, self->client_port);
        name = text;
    }
    id = hash_bytes(name, strlen(name));
    return id != 0 ? id : 1;
}

/* Sets what nodes and gateways have in common. */
static err_t
process_describe(const struct settings *s, unsigned client_port, struct member_info *ret,
                 struct err_detail *d)
{
    err_t e = name_check("host", s->net.host, CLUSTER_HOST_MAX, d);

    ret->client_port = (uint16_t)client_port;
    ret->workers = (uint16_t)s->net.threads;
    ret->nonce = (uint64_t)clock_now();
    ret->features |= CLUSTER_NAMED;
    (void)cluster_name_of_id(s->process.node_id, ret->name);
    snprintf(ret->release, sizeof ret->release, "%.*s", CLUSTER_RELEASE_MAX, MAGPIE_VERSION);
    return e ? e : name_check("zone", s->cluster.zone, CLUSTER_ZONE_MAX, d);
}

err_t
local_member_make_gateway(const struct settings *s, unsigned client_port, struct member_info *ret,
                          struct err_detail *d)
{
    char machine[HOST_NAME_MAX + 1] = "";

    (void)gethostname(machine, sizeof machine - 1);
    (void)cluster_name_of_id(s->net.host[0] != '\0' ? s->net.host : machine, ret->host);
    return process_describe(s, client_port, ret, d);
}

err_t
local_member_make(const struct local_member_config *config, struct member_info *ret,
                  bool *ret_is_placeholder, struct err_detail *d)
{
    const struct settings *s = config->settings;
    err_t e = process_describe(s, config->client_port, ret, d);
    char text[ADDR_TEXT_MAX];

    *ret_is_placeholder = false;
    if (e) {
        return e;
    }
    ret->addr = address_find(config, ret_is_placeholder);
    snprintf(ret->host, sizeof ret->host, "%.63s",
             s->net.host[0] != '\0' ? s->net.host : addr_print_ip(&ret->addr, text));
    ret->id = self_id(s, ret);
    return ERR_OK;
}

bool
local_member_correct(const struct settings *s, struct cluster_sockets *places,
                     const struct addr *peer, struct member_info *self)
{
    char text[ADDR_TEXT_MAX];
    struct addr a, listed;

    if (sockaddr_parse_ip(s->net.host, NULL) || !sockaddr_towards(peer, &a) ||
        addr_is_loopback(&a) || !cluster_sockets_advertise(places, &a) ||
        memcmp(a.ip, self->addr.ip, sizeof a.ip) == 0) {
        return false;
    }
    /* Clients keep a host that the operator has named, and a usable one that ketama hashes. */
    bool may_rename = SETTINGS_LIVE(s->cluster.placement) == SETTINGS_PLACEMENT_NATIVE ||
                      addr_is_loopback(&self->addr);

    memcpy(self->addr.ip, a.ip, sizeof a.ip);
    if (s->net.host[0] == '\0' && !cluster_sockets_address(places, &listed) && may_rename) {
        memset(self->host, 0, sizeof self->host);
        snprintf(self->host, sizeof self->host, "%.63s", addr_print_ip(&a, text));
    }
    return true;
}
