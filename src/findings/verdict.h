/*
 * verdict.h - merges the findings of all members, and adds those that only a comparison shows.
 *
 * "magpiectl status" and the HTTP API both use it.  A member that gives no usable answer is a
 * finding.  The replies may come from any server.
 *
 * Tested in t/unit/findings/verdict.c, t/fuzz/findings.c and t/integration/findings.py.
 */
#pragma once
#include "encoding/member_list.h"
#include "encoding/pool_sum.h"
#include "encoding/prefix_report.h"
#include "findings/finding_list.h"

struct verdict_memory {
    struct slice node;
    double per_weight; /* bytes; 0: no node yet */
};

/* Starts zeroed, but for `cluster`. */
struct verdict {
    struct slice cluster;     /* "stats cluster" of the server that was asked; may be empty */
    struct slice stripped;    /* a gateway's key_prefix, if the next reply came through it */
    struct finding_list list; /* the result */
    /* Private. */
    bool has_view, has_gap, has_safe_level;
    struct slice ring, ring_node;
    struct verdict_memory least, most;
    struct pool_sum pools;
    struct prefix_report prefixes;
};

/* Returns what to ask a server of this version, as in encoding/stat_lists.h. */
const char *verdict_commands_of(struct slice release);
/* The same for a member.  One without rows stands for this program. */
const char *verdict_commands(const struct listed_member *m);

/* Adds a member that is not down, or the asked server if that is no member.  rows: its joined
 * replies, which must outlive v.  error: why there are none, or NULL. */
void verdict_add(struct verdict *v, const struct listed_member *m, const struct buf *rows,
                 const char *error);
/* Completes v->list.  Returns false if out of memory. */
MUST_CHECK bool verdict_finish(struct verdict *v);
void verdict_fini(struct verdict *v);
