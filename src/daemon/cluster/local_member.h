/*
 * local_member.h - who this node is to the others: its id, names, and the address by which they
 * reach it.
 *
 * Main thread.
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

/*
 * Fills ret by the settings; host or zone may not be fit for it.  The address may depend on how a
 * seed's name is resolved, which is waited for, a second at most.
 */
MUST_CHECK err_t local_member_make(const struct local_member_config *config,
                                   struct member_info *ret, struct err_detail *d);
