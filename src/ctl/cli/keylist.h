/*
 * keylist.h - the names of all keys of a server, kept in a file without a name.
 *
 * A list is taken whole and as fast as it comes: while one waits for its reader, a memcached sweeps
 * nothing, gives nobody else a list, and its hash table does not grow.  Memory does not grow with
 * the list; $TMPDIR or /var/tmp does, by two bytes more than each key has.
 */
#pragma once
#include "base/err.h"
#include "base/slice.h"
#include "net/client/text_client.h"
#include "types/limits.h"
#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>

/*
 * Servers remember whether a key was first given as base64, and answer in that form.  Lists do not
 * always tell.
 */
enum keylist_form {
    KEYLIST_PLAIN,
    KEYLIST_BASE64,  /* text is, and needs the flag "b" */
    KEYLIST_UNKNOWN, /* text is plain, but the key may be stored as base64 */
};

/* As a meta command names it. */
struct keylist_key {
    uint8_t len;
    uint8_t form; /* enum keylist_form */
    char    text[KEY_MAX];
};

struct keylist {
    FILE        *file;
    struct slice prefix; /* kept */
    uint64_t     count;
    uint64_t     odd;    /* lines that name no key, or one that no meta command can name */
    bool         open_end; /* the server fell silent instead of saying that this is all */
    const struct keylist_dump *dump; /* how the server was asked */
};

/* An empty list, that only keys with this prefix come into. */
MUST_CHECK err_t keylist_open(struct keylist *k, struct slice prefix, struct err_detail *d);
/* A zeroed or closed one is fine. */
void keylist_close(struct keylist *k);

/*
 * Asks a server for its keys; they will replace what is in the list.  ERR_INUSE: it is busy with
 * another list or sweep, ask later; ERR_DENIED: it gives none.
 */
MUST_CHECK err_t keylist_ask(struct keylist *k, struct text_client *l, struct err_detail *d);
/* Takes some thousand of them.  When there are no more the next key is the first. */
MUST_CHECK err_t keylist_take(struct keylist *k, struct text_client *l, bool *ret_more,
                              struct err_detail *d);

/* The next key; *ret_some is false behind the last one. */
MUST_CHECK err_t keylist_next(struct keylist *k, struct keylist_key *ret, bool *ret_some,
                              struct err_detail *d);
/* Where the next key is, to go back to. */
int64_t keylist_place(const struct keylist *k);
MUST_CHECK err_t keylist_go(struct keylist *k, int64_t place, struct err_detail *d);
