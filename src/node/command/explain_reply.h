/*
 * explain_reply.h - combines what the replicas know of a key into the reply to "explain".
 *
 * The primary decides whether the key is present, because a read would go there.  Of the causes of
 * a removal the latest counts, unless the primary may have had the key for longer.
 *
 * The worker's thread.  Tested in t/system/explain.py and t/scenarios/explain_cluster.py.
 */
#pragma once
#include "base/buf.h"
#include "base/slice.h"
#include "cluster/view.h"
#include "types/key_fate.h"

struct worker;

enum explain_reply_status {
    EXPLAIN_NO_ANSWER,
    EXPLAIN_OLDER_RELEASE,
    EXPLAIN_REFUSED, /* -X */
    EXPLAIN_ANSWERED,
};

struct explain_reply_node {
    node_id id;
    char name[CLUSTER_NAME_MAX]; /* empty on a standalone node */
    enum explain_reply_status status;
    struct key_fate fate; /* zeroed without an answer */
};

struct explain_reply {
    bool has_primary; /* it is node[0] */
    unsigned count;
    struct explain_reply_node node[VIEW_REPLICAS_MAX + 1];
};

/* Appends the rows and "END".  Returns false if out of memory. */
MUST_CHECK bool explain_reply_write(const struct explain_reply *e, const struct worker *w,
                                    struct slice key, struct buf *out);
