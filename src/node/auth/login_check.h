/*
 * login_check.h - verifies a client's credentials, by password or SASL, and records failed logins.
 *
 * All calls: the worker's thread. Tested in t/unit/node/session/login.c.
 */
#pragma once
#include "node/auth/auth.h"
#include "node/core/client.h"
#include "types/client_addr.h"

#define LOGIN_NOTES 8 /* per loop iteration; further failures are only counted */

/* A failed login, for the daemon to log. */
struct login_note {
    struct conn_addr from;
    uint8_t          verdict;  /* enum auth_verdict */
    uint8_t          name_len; /* 0: name withheld, see AUTH_UNKNOWN_USER */
    char             name[64]; /* may be truncated */
};

/* The first refusal of a tenant in a loop iteration, for the daemon to log. */
struct refusal_note {
    unsigned count; /* of all refusals since then; 0: the rest is not valid */
    struct conn_addr from;
    enum reply_code why;
    const char *command; /* static */
    const char *pool;    /* lasts as long as the node; NULL without a key */
    uint8_t user_len, key_len;
    char user[64]; /* may be truncated */
    char key[KEY_MAX];
};

/* A worker's failed and deferred logins. */
struct login_state {
    bool              has_notes; /* in note[] or in refusal */
    unsigned          count;
    unsigned          missed; /* failures that did not fit in note[] */
    struct login_note note[LOGIN_NOTES];
    bool              put_off; /* login_check() has deferred the current client */
    uint64_t          answers; /* auth_lookup_count() when blocked clients were last woken */
    struct refusal_note refusal;
};

/* Checks a name and password, counts the attempt and records a failure. Returns RPL_OK, the
 * error reply, or RPL_NOTHING if the result is pending: then call login_defer(). */
enum reply_code login_check(struct client *d, struct slice name, struct slice password);
/* The same for a verdict that was reached otherwise. */
enum reply_code login_conclude(struct client *d, enum auth_verdict verdict, struct slice name);
/* Gives the client the rights of that user; empty: of no user. Returns false if out of memory. */
MUST_CHECK bool login_set_user(struct client *d, struct slice name);
const struct conn_addr *login_address(const struct client *d);

static inline bool
login_is_sasl(const struct command *c)
{
    return c->op == OP_SASL_AUTH || c->op == OP_SASL_STEP;
}

/* Executes a SASL command. RPL_NOTHING as above; RPL_BLOB: r->value is a challenge. */
void login_sasl_step(struct client *d, const struct command *c, struct reply *r);
/* Drops the unfinished login, if any, of a client in CLIENT_BINARY_LOGIN. */
void login_sasl_end(struct client *d);
/* Returns the names of the mechanisms, separated by blanks. */
struct slice login_sasl_mechanisms(const struct worker *w);
