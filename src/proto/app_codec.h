/*
 * app_codec.h - encodes and decodes what a gateway reports about its applications.
 *
 * It follows the report of gateway_codec.h. Little-endian: the counters, u48 each, then three
 * lists that each start with their length as u8:
 *
 *   clients   rate u32 . byte_rate u48 . address
 *   delays    age u32 . took u32 . cause u8 . name
 *   slow      age u32 . took u32 . commands u32 . command . primary . key_len u8 . key
 *
 * If pools have counts, their number follows as u16. Releases up to 0.3.0 ignore them.
 *
 *   pools     hash of the name u64 . near hits u48 . near misses u48 . refusals u48
 *
 * Findings may follow that, as length u16 . text. Releases up to 0.4.0 ignore them.
 *
 * Times are microseconds; ages need no common clock. Further bytes are ignored.
 *
 * No allocation. Tested in t/unit/node/core/app_stats.c and t/fuzz/gateway.c.
 */
#pragma once
#include "base/slice.h"
#include "types/app_report.h"

#define APP_CODEC_MAX sizeof(struct app_report) /* bytes; no field grows on the wire */

/* Returns the length. */
size_t app_codec_write(const struct app_report *r, usec_t now, char out[APP_CODEC_MAX]);
/* Returns false if the report is malformed. */
bool app_codec_read(struct slice body, usec_t now, struct app_report *ret);
