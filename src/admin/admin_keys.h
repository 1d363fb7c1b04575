/*
 * admin_keys.h - parses the key of an HTTP request and encodes it for commands and responses.
 *
 * A key may contain any byte. A key with blanks or control characters is sent as base64, which
 * memcached limits to KEY_MAX characters, or BASE64_BYTES_MAX(KEY_MAX) decoded bytes.
 */
#pragma once
#include "admin/admin_handler.h"

struct key {
    struct slice bytes; /* points into room or into the request */
    struct slice word;  /* the form used in commands */
    bool coded;         /* true if word is base64 */
    char room[KEY_MAX];
    char word_room[KEY_MAX];
};

/* Initializes k; bytes must outlive it. Returns false with an error response. */
bool admin_key_take(struct call *c, struct slice bytes, struct key *k);
/* Like admin_key_take(), with the key from the path or from the parameter key=. */
bool admin_key_read(struct call *c, struct key *k);

/* The primary of a key. */
struct admin_primary {
    char id[17];                 /* "0" on a standalone node; empty: unknown */
    char name[CLUSTER_NAME_MAX]; /* empty on a standalone node */
};
void admin_key_node(struct call *c, const struct key *k, struct admin_primary *ret);
/* Writes the members "node" and, in a cluster, "node_name". */
void admin_put_node(struct json *j, const struct admin_primary *node);
/* Answers without a value: {"error": ..., "key": ..., "node": ...}. */
void admin_key_outcome(struct call *c, const struct key *k, unsigned status, const char *text);

/* Returns the value of a flag in the first line of a meta reply; empty if absent. */
struct slice admin_flag(struct slice line, char letter);

/* The ETag of a JSON response is the item's version. A raw response adds this suffix, so that
 * HTTP caches do not confuse the two. */
#define ADMIN_TAG_BYTES "-bytes"
void admin_set_etag(struct call *c, struct slice version, const char *suffix);
