/*
 * exec_ctx.h - holds the context of one command: its client and the replicas that got its changes.
 *
 * It lives on the stack of the caller of execute() or exec_owned().
 * Tested in t/unit/node/replication/replicate.c and t/unit/node/stats/watch.c.
 */
#pragma once
#include "node/core/client.h"
#include "settings/write_level.h"

/* The lookup and store results of a command, for watchers. */
struct exec_trace {
    bool             looked;     /* the next three fields are valid */
    enum store_found found;
    uint8_t          class_id;
    uint32_t         value_len;
    bool             deleted;    /* a transaction has removed the key */
    bool             stored;     /* a storage command: the fields below are valid */
    enum reply_code  status;
    const char      *command;    /* memcached's name of the command */
    uint8_t          new_class;
    uint32_t         new_len;    /* bytes of the value, after append or prepend */
    uint32_t         ttl;        /* seconds; 0: no expiry */
};

/* The cause of a change, which decides whether it travels to other regions. */
enum __attribute__((packed)) exec_origin_kind { EXEC_OF_CLIENT, EXEC_OF_MISS, EXEC_OF_REGION };

/* The acknowledgements that the reply has to wait for: replica_wait.h. */
struct exec_acks {
    enum write_level level;
    bool             missed; /* a replica could not be sent the change */
    bool             is_retry; /* another primary may have executed the command */
    enum exec_origin_kind origin;
    unsigned         count;
    struct request  *frame[VIEW_REPLICAS_MAX];
};

struct exec_ctx {
    struct worker    *worker;
    struct client    *client;
    uint64_t          request; /* id of a command that may be retried; else 0 */
    struct item      *item;    /* set by execute(): a streamed value for the handler, or NULL */
    struct exec_acks  acks;
    struct exec_trace trace;   /* valid only while the worker is observed */
};

/* Prepares x for a command of d.  Leaves the large members alone: this is on the hot path. */
static inline void
exec_ctx_init(struct exec_ctx *x, struct client *d)
{
    x->worker = d->worker;
    x->client = d;
    x->request = 0;
    x->acks.level = WRITE_LEVEL_ONE;
    x->acks.missed = false;
    x->acks.is_retry = false;
    x->acks.origin = EXEC_OF_CLIENT;
    x->acks.count = 0;
}
