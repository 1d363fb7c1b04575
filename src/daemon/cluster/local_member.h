/*
 * local_member.h - determines this node's ID, names and advertised address.
 *
 * Main thread.  Tested in t/cluster/basics.py and t/scenarios/addresses.py.
 */
#pragma once
#include "base/err.h"
#include "types/cluster.h"

struct cluster_sockets;
struct seeds;
struct settings;

struct local_member_config {
    const struct settings        *settings;
    const struct cluster_sockets *places; /* open */
    struct seeds                 *seeds;  /* NULL: there are none */
    unsigned                      client_port;
};

/* Fills ret from the settings.  Fails on an invalid host or zone.  May wait up to a second for a
 * seed to resolve.  *ret_is_placeholder: the host is 127.0.0.1 only because no seed has. */
MUST_CHECK err_t local_member_make(const struct local_member_config *config,
                                   struct member_info *ret, bool *ret_is_placeholder,
                                   struct err_detail *d);
/* Checks a guessed address against the route to another node, and corrects *self if that route
 * leaves by another address.  Returns true if it did.  The ID never changes, because it owns the
 * data directory. */
bool local_member_correct(const struct settings *s, struct cluster_sockets *places,
                          const struct addr *peer, struct member_info *self);

/* Fills *ret for a gateway, which has no ID yet and no address.  Its host is the machine's name. */
MUST_CHECK err_t local_member_make_gateway(const struct settings *s, unsigned client_port,
                                           struct member_info *ret, struct err_detail *d);
