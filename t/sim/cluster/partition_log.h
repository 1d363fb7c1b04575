/*
 * partition_log.h - records which nodes could not reach each other, and when.
 *
 * Time is divided into phases.  A phase begins when a network partition begins, changes or ends,
 * and when the cluster has settled after one.  Two nodes are *cut* while one of them cannot reach
 * the other.  They are *apart* from then on until the cluster has settled, which is when all
 * records have been compared.
 */
#pragma once
#include "base/clock.h"
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define SIDES_HOSTS 32 /* bits in a host mask */

struct phase {
    usec_t at;                   /* when it begins; it lasts until the next one */
    uint32_t cut[SIDES_HOSTS];   /* for each node the mask of those that it is cut from */
    uint32_t apart[SIDES_HOSTS]; /* likewise */
};

/* Initialised by .hosts, the rest zeroed: all nodes reach each other. */
struct partition_log {
    unsigned hosts;
    struct phase *phase;
    size_t count, size;
};

void partition_log_fini(struct partition_log *s);
/* Records which nodes are cut from each other from now on. */
void partition_log_cut(struct partition_log *s, usec_t now, const uint32_t cut[static SIDES_HOSTS]);
/* Records two nodes as apart although they are not cut: they are in separate clusters. */
void partition_log_part(struct partition_log *s, usec_t now, unsigned a, unsigned b);
/* The cluster has to settle, although no two nodes are apart. */
void partition_log_unsettle(struct partition_log *s, usec_t now);
/* The cluster has settled: nodes that are not cut are not apart any more. */
void partition_log_settle(struct partition_log *s, usec_t now);

/* True if some nodes are cut, or are apart. */
bool partition_log_are_cut(const struct partition_log *s);
bool partition_log_are_apart(const struct partition_log *s);
/* True if some nodes were apart at some time between the two moments. */
bool partition_log_were_apart(const struct partition_log *s, usec_t from, usec_t until);
/* True if these two were apart at all times between the two moments. */
bool partition_log_kept_apart(const struct partition_log *s, unsigned a, unsigned b, usec_t from,
                              usec_t until);
/* True if any two of these nodes were apart at some time between the two moments. */
bool partition_log_were_split(const struct partition_log *s, uint32_t hosts, usec_t from,
                              usec_t until);
/* True if chains of these nodes linked all of them at all times between the two moments. */
bool partition_log_kept_joined(const struct partition_log *s, uint32_t hosts, usec_t from,
                               usec_t until);
/* Returns since when nodes had been apart at that time without a break, or else that time. */
usec_t partition_log_apart_since(const struct partition_log *s, usec_t at);
/* True if no chain of nodes led from one to the other, and no cut began, moved or ended between the
 * two moments. */
bool partition_log_kept_cut(const struct partition_log *s, unsigned a, unsigned b, usec_t from,
                            usec_t until);
