/*
 * session_script.h - generates client requests and declares the model that predicts the replies.
 */
#pragma once
#include "base/buf.h"
#include "base/rng.h"
#include "base/slice.h"
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define TALK_CLIENTS 50
#define TALK_SHARED  100 /* shared keys; each client's private keys follow */
#define TALK_PRIVATE 6
#define TALK_KEYS    (TALK_SHARED + TALK_CLIENTS * TALK_PRIVATE)
#define TALK_LARGE   150000 /* bytes of a value that is too large */

/* Kinds from ..._LOUD on may have no reply, so they use only the client's private keys. */
enum kind {
    K_GET, K_GETS, K_GAT, K_SET, K_ADD, K_REPLACE, K_APPEND, K_PREPEND, K_CAS, K_DELETE, K_INCR,
    K_DECR, K_TOUCH, K_MG, K_MS, K_MD, K_MN, K_BAD, K_CHUNK, K_LARGE, TEXT_LOUD,
    K_MULTI = TEXT_LOUD, K_QUIET_SET, K_QUIET_DELETE, K_QUIET_MG, K_QUIET_MS, TEXT_KINDS,
    B_GET = TEXT_KINDS, B_SET, B_ADD, B_DELETE, B_INCR, B_NOOP, BINARY_LOUD,
    B_QUIET_GET = BINARY_LOUD, B_QUIET_SET, B_KINDS
};

/* One command. */
struct ask {
    enum kind   kind;
    unsigned    key;
    unsigned    count;  /* of keys from key on, for K_MULTI */
    uint32_t    flags, ttl, opaque;
    uint64_t    delta, initial, cas;
    const char *value;
    size_t      len;
    char        digits[24]; /* where value points if it is a number */
    uint64_t    end;        /* offset of its end in the client's output */
    size_t      done;       /* K_MULTI: reply bytes queued in earlier loop iterations */
};

struct entry {
    bool       there;
    uint32_t   flags, expires;
    struct buf value;
    uint64_t   cas; /* 0: not seen yet */
};

/* The expected contents of the node. */
struct model {
    struct entry entry[TALK_KEYS];
    uint32_t     seconds; /* on the store's clock */
    const char  *wrong;   /* an error in a reply other than its bytes, or NULL */
};

/* The entry if it is alive, else NULL. */
struct entry *model_find(struct model *m, unsigned key);
/*
 * Executes a command in the model and appends the expected reply to out. actual is the session's
 * reply. The model cannot predict its cas uniques, so it only checks that they stay the same.
 */
void model_expect(struct model *m, const struct ask *o, struct buf *out, struct slice actual);

/* Fills the bytes that values are made of. */
void session_script_init(void);
bool session_script_is_private(enum kind k);
/* Generates a random command for a client. */
void session_script_random(struct ask *o, struct rng *r, const struct model *m, unsigned client,
                           bool binary);
/* Appends its bytes to out. */
void session_script_write(struct buf *out, const struct ask *o);

/* Exits if the simulator itself is out of memory. */
void session_script_need(bool ok);
const char *session_script_key(unsigned key, char *room);
/* Appends a number of `bytes` bytes in network order. */
void session_script_put(struct buf *b, uint64_t n, int bytes);
struct binary_fields {
    uint8_t  magic, opcode;
    size_t   key, extras, body;
    unsigned status;
    uint32_t opaque;
    uint64_t cas;
};
void session_script_put_header(struct buf *out, const struct binary_fields *f);
