/*
 * peer_reports.h - reads and writes the figures in the body of a PONG (peer_control.h).
 *
 * Tested in t/unit/proto/peer.c and t/fuzz/gateway.c.
 */
#pragma once
#include "proto/peer.h"
#include "types/cache_totals.h"
#include "types/hit_report.h"
#include "types/size_report.h"

#define PEER_HITS 6u /* bytes in the body of a PONG: rate u32 . copied u16 */
void peer_write_hits(const struct hit_report *r, char out[PEER_HITS]);
/* Ignores further bytes, which a later release may add. */
enum peer_result peer_read_hits(struct slice body, struct hit_report *ret);

#define PEER_SIZES 14u /* bytes that follow those: rate u32 . five ratios u16 */
void peer_write_sizes(const struct size_report *r, char out[PEER_SIZES]);
/* body: the whole body of the PONG. PEER_MALFORMED also if an older release has sent it. */
enum peer_result peer_read_sizes(struct slice body, struct size_report *ret);

/* A member gets the report of region_codec.h next, if the node has regions. */

#define PEER_TOTALS 72u /* bytes that follow those if the PING asks: a u64 for each cache_total */
void peer_write_totals(const struct cache_totals *t, char out[PEER_TOTALS]);
/* As peer_read_sizes(). Leaves *ret unchanged on failure. */
enum peer_result peer_read_totals(struct slice body, struct cache_totals *ret);
