/*
 * gateway_codec.h - encodes and decodes a gateway's report, which is the body of its pings.
 *
 * Little-endian: id u64 . nonce u64 . digest u64 . silent u64 . keys u32 . uptime u32 .
 * workers u16 . connections u32 . commands u32 . kib u32 . name . zone . release. The texts are as
 * in gossip_codec.h. The report of app_codec.h may follow, which older releases ignore.
 *
 * No allocation. Tested in t/unit/node/forward/gateway_server.c and t/fuzz/gateway.c.
 */
#pragma once
#include "base/slice.h"
#include "types/gateway_report.h"

#define GATEWAY_CODEC_MAX 192u /* bytes of a report */

/* Returns the length. */
size_t gateway_codec_write(const struct gateway_report *r, char out[GATEWAY_CODEC_MAX]);
/* Returns the length of the report, or 0 if it is malformed. */
size_t gateway_codec_read(struct slice body, struct gateway_report *ret);
