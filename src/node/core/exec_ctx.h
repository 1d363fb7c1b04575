/*
 * exec_ctx.h - the context of one command: who sent it, and which replicas got its changes.
 *
 * It lives on the stack of the caller of execute() or exec_owned().
 */
#pragma once
#include "node/core/client.h"
#include "settings/write_level.h"

struct peer_frame;

/* Of a command that is observed: what it found, and what became of a value it brought. */
struct exec_trace {
    bool             looked;     /* the next three say something */
    enum store_found found;
    uint8_t          class_id;
    uint32_t         value_len;
    bool             stored;     /* it was a storing command, and the next four say something */
    enum reply_code  status;
    const char      *command;    /* memcached's word for what it was */
    uint8_t          new_class;
    uint32_t         new_len;    /* bytes of the value, with what it was joined to */
    uint32_t         ttl;        /* seconds, 0: for ever */
};

/* The acknowledgements that the reply has to wait for: replica_wait.h. */
struct exec_acks {
    enum write_level level;
    bool             missed; /* a replica could not be sent the change */
    unsigned         count;
    struct request  *frame[VIEW_HOLDERS_MAX];
};

struct exec_ctx {
    struct worker    *worker;
    struct client    *client;
    uint64_t          request; /* id of a command that may be retried; else 0 */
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
    x->acks.count = 0;
}
