/*
 * config_codec.h - encodes and decodes the settings of a cluster, for gossip_codec.c.
 *
 * Values: replicas (1 byte), placement (1), write_level (1), digest of write_levels (4),
 * item_size_max (4). A config continues with the length (2) and the text of write_levels.
 *
 * If there are pools, their digest (4) ends a config and a member's info. Their text may exceed one
 * TLV, so it follows the config in TLVs of the type CONFIG_CODEC_POOLS. Further fields of
 * a member may follow the digest of its pools, which is then present even if it is 0.
 *
 * Rights: the length (4) of each text. The texts follow in the same way, each in TLVs of its own.
 */
#pragma once
#include "proto/gossip_bytes.h"
#include "types/rights_news.h"

#define CONFIG_CODEC_POOLS 0x40U

/* These return the end of what they have written. */
char *config_codec_write_values(char *p, const struct cluster_values *v);
char *config_codec_write(char *p, const struct cluster_config *c);
char *config_codec_write_digest(char *p, const struct cluster_values *v);
char *config_codec_write_rights(char *p, const struct rights_news *r);
char *config_codec_write_text(char *p, struct slice text);
/* These set in->bad if a value is out of range, or the text does not have its digest. */
void config_codec_read_values(struct input *in, struct cluster_values *ret);
void config_codec_read_digest(struct input *in, struct cluster_values *ret);
/* Takes the pools from the TLVs after in. Returns ret. */
struct cluster_config *config_codec_read(struct input *in, struct slice after,
                                         struct cluster_config *ret);
/* Likewise. */
struct rights_news *config_codec_read_rights(struct input *in, struct slice after,
                                             struct rights_news *ret);
