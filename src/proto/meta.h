/*
 * meta.h - parses flags and writes replies of memcached's meta protocol (mg ms md ma me mn).
 *
 * text.c splits the lines and identifies the command.  No sockets, no clock, no allocation.
 */
#pragma once
#include "base/slice.h"
#include "types/command.h"
#include "types/reply.h"

/*
 * Parses rest, the line after the command name and its space, without the line end.  ret->op must
 * be set, and the other members before meta zero.  Invalid input yields OP_ERROR with its reply.
 * For a bad ms line with a readable length, has_value and value_len give the data to discard.
 */
void meta_parse(struct slice rest, struct command *ret);

/* In meta.mode of an "mg": its client may not write the key, so it never wins the flag W. */
#define META_MODE_READER ' ' /* no client can send it */

/* True for "mg KEY MB", a Magpie extension for backups: the read changes nothing, not even the
 * counts of hits.  memcached and older releases ignore the flag. */
static inline bool
meta_is_backup_read(const struct command *c)
{
    return c->op == OP_META_GET && c->meta.mode == 'B';
}

/*
 * "Lrestore=EXPTIME" is a Magpie extension for restores: a flag of "ms", or the last word of "add".
 * Its EXPTIME replaces the command's own, may lie beyond 2038, and gets no default_ttl if it is 0.
 * A refused "ms" with it and ME keeps the old value.  "Lkeep" has only that last effect.
 * memcached and older releases ignore both words.
 */
#define META_RESTORE_WORD "Lrestore="
#define META_RESTORE      META_BIT('[') /* in meta.has; no flag has such a letter */
#define META_KEEP         META_BIT(']')
/* "Labsent" makes a refused "ms MV" reply NF if the key is absent, and no change to it is known. */
#define META_ABSENT_WORD  "Labsent"
#define META_ABSENT       META_BIT('^')

/* If the word is that one, stores its time in c->exptime and returns true. */
bool meta_parse_restore(struct slice word, struct command *c);

/* True if a storage command has that word. */
static inline bool
meta_is_restore(const struct command *c)
{
    return c->op == OP_META_SET ? (c->meta.has & META_RESTORE) != 0
                                : c->op == OP_ADD && c->protocol == PROTO_TEXT && c->has_exptime;
}

/* True if the key needs no base64 in a text line. */
bool meta_key_plain(struct slice key);

/* As text_write_head(), for commands with PROTO_META. */
size_t meta_write_head(const struct command *c, const struct reply *r, char *out);

/* As text_write_tail(). */
size_t meta_write_tail(const struct command *c, const struct reply *r, char *out);
