/*
 * vote_codec.h - encodes and decodes the body of a GOSSIP_VOTE.
 *
 * The body is {kind u8, flags u8, number, digest, accepted, version (8 each), ring, value}. A ring
 * is {voters u8}, and unless that is 0, {rank u32}, {cluster, generation, founded, epoch, digest
 * (8 each)} and {id (8), run (8)} for each voter by ascending id. An unknown kind is read as
 * VOTE_NEWS.
 */
#pragma once
#include "proto/gossip_bytes.h"
#include "types/vote.h"

/* Returns the end of the body. gossip_size() gives the room that it needs. */
char *vote_codec_write(char *p, const struct vote_message *m);
/* Sets in->bad if the body is malformed. */
void vote_codec_read(struct input *in, struct vote_message *ret);
