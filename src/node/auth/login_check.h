/*
 * login_check.h - verifies a client's credentials, by password or SASL, and records failed logins.
 *
 * All calls: the worker's thread.
 */
#pragma once
#include "node/auth/auth.h"
#include "node/core/client.h"
#include "types/client_addr.h"

#define LOGIN_NOTES 8 /* of a turn; others are only counted */

/* Somebody was not let in: for the daemon to log. */
struct login_note {
    struct conn_addr from;
    uint8_t          verdict;  /* enum auth_verdict */
    uint8_t          name_len; /* 0: nobody's name is told, see AUTH_UNKNOWN_USER */
    char             name[64]; /* ... a long one is cut */
};

/* What a worker knows of those who have not logged in. */
struct login_state {
    unsigned          count;
    unsigned          missed; /* those there was no room for */
    struct login_note note[LOGIN_NOTES];
    bool              put_off; /* the one who speaks, by login_check() */
    struct client    *waiting; /* list of those who are, until there are more answers than these */
    struct client    *going;   /* ... and of those who may speak again */
    uint64_t          answers;
};

/*
 * Checks a name and a password of a client.  OK: they are
 * right; else the answer.  NOTHING: nobody knows yet, and login_defer() is to follow.  Counts,
 * and notes who was wrong.
 */
enum reply_code login_check(struct client *d, struct slice name, struct slice password);
/* The same for a verdict that was reached otherwise. */
enum reply_code login_conclude(struct client *d, enum auth_verdict verdict, struct slice name);
/* Returns the address of that client. */
const struct conn_addr *login_address(const struct client *d);

/* True for SASL_AUTH and SASL_STEP. */
static inline bool
login_is_sasl(const struct command *c)
{
    return c->op == OP_SASL_AUTH || c->op == OP_SASL_STEP;
}

/* Executes one of them.  RPL_NOTHING as above; RPL_BLOB: r->value is a challenge. */
void login_sasl_step(struct client *d, const struct command *c, struct reply *r);
/* Drops the unfinished login, if any, of a dialog in CLIENT_BINARY_LOGIN. */
void login_sasl_end(struct client *d);
/* Returns the names of the mechanisms, separated by blanks. */
struct slice login_sasl_mechanisms(const struct worker *w);
