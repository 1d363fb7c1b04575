/*
 * keylist.h - dumps all keys of a server into an unlinked temporary file.
 *
 * The dump is read at full speed: while it stalls, memcached cannot crawl, serve another dump or
 * grow its hash table. Memory use is constant. The file in $TMPDIR or /var/tmp has three bytes of
 * overhead per key. Tested in t/system/warm.py.
 */
#pragma once
#include "base/err.h"
#include "base/slice.h"
#include "encoding/base64.h"
#include "net/client/text_client.h"
#include "types/limits.h"
#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>

/* Servers remember if a key was stored as base64 and reply in that form. Dumps may not show it. */
enum keylist_form {
    KEYLIST_PLAIN,
    KEYLIST_BASE64,  /* text is base64 and needs the flag "b" */
    KEYLIST_UNKNOWN, /* text is plain, but the key may be stored as base64 */
};

#define KEYLIST_TEXT_MAX BASE64_TEXT_LEN(KEY_MAX)

/* A key as written in a meta command. */
struct keylist_key {
    uint16_t len;
    uint8_t  form; /* enum keylist_form */
    char     text[KEYLIST_TEXT_MAX];
};

/* Uses base64 if the key needs it, or if is_base64. bytes has a length of 1 to KEY_MAX. */
void keylist_key_set(struct keylist_key *key, struct slice bytes, bool is_base64);
/* Returns the bytes of the key, which may be in room; empty if its text is invalid. */
struct slice keylist_key_bytes(const struct keylist_key *key, char room[KEY_MAX]);
/* Returns the flag, after a blank, that must be the first of the key's meta commands; or "". */
const char *keylist_key_flag(const struct keylist_key *key);

struct keylist {
    FILE        *file;
    struct slice prefix; /* not owned */
    uint64_t     count;
    uint64_t     odd;    /* lines without a key that a meta command can address */
    bool         takes_long; /* false: a key is odd if its base64 exceeds KEY_MAX */
    bool         is_paged;   /* true: asks with scan_keys, which may repeat a key */
    bool         is_dated;   /* true: keylist_receive() sets last_use */
    uint64_t     last_use;   /* Unix time on the server; 0: unknown */
    bool         open_end; /* true if the dump ended by timeout, without an end marker */
    const struct keylist_dump *dump; /* the dump command in use */
};

/* Opens an unlinked file for keys. The caller closes it. spare: a directory to try if that for
 * temporary files is not writable, or NULL. */
MUST_CHECK err_t keylist_temporary_file(const char *spare, FILE **ret, struct err_detail *d);
/* Describes errno as an error of such a file. */
err_t keylist_file_error(struct err_detail *d);

/* Creates an empty list that accepts only keys with this prefix. spare: as above. */
MUST_CHECK err_t keylist_open(struct keylist *k, struct slice prefix, const char *spare,
                              struct err_detail *d);
/* A zeroed or closed list is allowed. */
void keylist_close(struct keylist *k);

/* Clears the list and starts a dump. ERR_INUSE: the server is busy with another dump or crawl;
 * retry later. ERR_DENIED: it refuses dumps. */
MUST_CHECK err_t keylist_ask(struct keylist *k, struct text_client *l, struct err_detail *d);
/* Receives a few thousand keys. Rewinds the list at the end of the dump. */
MUST_CHECK err_t keylist_take(struct keylist *k, struct text_client *l, bool *ret_more,
                              struct err_detail *d);

/* Receives the next key without storing it. *ret_some is false at the end of the dump. This and
 * keylist_ask() need no keylist_open(): the list may be zeroed except for its prefix. */
MUST_CHECK err_t keylist_receive(struct keylist *k, struct text_client *l, struct keylist_key *ret,
                                 bool *ret_some, struct err_detail *d);

/* Tells whether the server lists a key for k, which needs no keylist_open() either. A count of
 * items would include flushed ones, and other tenants'. The caller must then reopen the link. */
MUST_CHECK err_t keylist_has_keys(struct keylist *k, struct text_client *l, bool *ret,
                                  struct err_detail *d);

/* Appends a key, and counts it. */
MUST_CHECK err_t keylist_add(struct keylist *k, const struct keylist_key *key,
                             struct err_detail *d);
/* Reads the next key. *ret_some is false at the end. */
MUST_CHECK err_t keylist_next(struct keylist *k, struct keylist_key *ret, bool *ret_some,
                              struct err_detail *d);
/* Get and set the read position. */
int64_t keylist_position(const struct keylist *k);
MUST_CHECK err_t keylist_go(struct keylist *k, int64_t place, struct err_detail *d);
