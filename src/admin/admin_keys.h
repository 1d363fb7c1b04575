/*
 * admin_keys.h - the key that a request is about: reads it, names it in commands and in answers.
 *
 * A key may have any byte.  One that could not stand in a line of text goes as base64, which
 * memcached limits to KEY_MAX characters: such a key has BASE64_BYTES_MAX(KEY_MAX) bytes at most.
 */
#pragma once
#include "admin/admin_handler.h"

struct key {
    struct slice bytes; /* the key, in room or where it was sent */
    struct slice word;  /* as it stands in a command */
    bool coded;         /* ... which is base64 */
    char room[KEY_MAX];
    char word_room[KEY_MAX];
};

/* Makes k of bytes, which it keeps; false: the response says why not. */
bool admin_key_take(struct call *c, struct slice bytes, struct key *k);
/* The same with what the path ends with, or key= of the query. */
bool admin_key_read(struct call *c, struct key *k);

/* The member "node": the id of the node that acts for the key, 0 if there is only one. */
#define ADMIN_ID_TEXT 17 /* bytes of a node's id with its NUL */
void admin_key_node(struct call *c, const struct key *k, char ret[ADMIN_ID_TEXT]);
void admin_put_node(struct json *j, const char *id);
/* Answers without a value: {"error": ..., "key": ..., "node": ...}. */
void admin_key_outcome(struct call *c, const struct key *k, unsigned status, const char *text);

/* The value of a flag in the first line of a meta answer; empty: it is not there. */
struct slice admin_flag(struct slice line, char letter);

/*
 * Entity tags.  A version is the tag of the JSON that shows it; the same version as bytes alone has
 * another one, so that no cache takes one for the other.
 */
#define ADMIN_TAG_BYTES "-bytes" /* behind the version */
void admin_set_etag(struct call *c, struct slice version, const char *suffix);
