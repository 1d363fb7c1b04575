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

/* True for "mg KEY MB", a Magpie extension for backups: the read changes nothing, not even the
 * counts of hits.  memcached and older releases ignore the flag. */
static inline bool
meta_is_backup_read(const struct command *c)
{
    return c->op == OP_META_GET && c->meta.mode == 'B';
}

/* True if the key needs no base64 in a text line. */
bool meta_key_plain(struct slice key);

/* As text_write_head(), for commands with PROTO_META. */
size_t meta_write_head(const struct command *c, const struct reply *r, char *out);

/* As text_write_tail(). */
size_t meta_write_tail(const struct command *c, const struct reply *r, char *out);
