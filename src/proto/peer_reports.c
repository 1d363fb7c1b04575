#include "proto/peer_reports.h"

#include <string.h>

void
peer_write_hits(const struct hit_report *r, char out[PEER_HITS])
{
    memcpy(out, &r->rate, 4);
    memcpy(out + 4, &r->copied, 2);
}

enum peer_result
peer_read_hits(struct slice body, struct hit_report *ret)
{
    struct hit_report r;

    if (body.len < PEER_HITS) {
        return PEER_MALFORMED;
    }
    memcpy(&r.rate, body.ptr, 4);
    memcpy(&r.copied, body.ptr + 4, 2);
    if (r.copied > HIT_REPORT_ALL && r.copied != HIT_REPORT_UNKNOWN) {
        return PEER_MALFORMED;
    }
    *ret = r;
    return PEER_OK;
}

void
peer_write_sizes(const struct size_report *r, char out[PEER_SIZES])
{
    static_assert(4 + sizeof r->ratio == PEER_SIZES, "the format is fixed");
    memcpy(out, &r->rate, 4);
    memcpy(out + 4, r->ratio, sizeof r->ratio);
}

enum peer_result
peer_read_sizes(struct slice body, struct size_report *ret)
{
    struct size_report r;

    if (body.len < PEER_HITS + PEER_SIZES) {
        return PEER_MALFORMED;
    }
    memcpy(&r.rate, body.ptr + PEER_HITS, 4);
    memcpy(r.ratio, body.ptr + PEER_HITS + 4, sizeof r.ratio);
    for (unsigned i = 0; i < SIZE_REPORT_SIZES; i++) {
        if (r.ratio[i] > SIZE_REPORT_ALL && r.ratio[i] != SIZE_REPORT_UNKNOWN) {
            return PEER_MALFORMED;
        }
    }
    *ret = r;
    return PEER_OK;
}

void
peer_write_totals(const struct cache_totals *t, char out[PEER_TOTALS])
{
    static_assert(sizeof t->of == PEER_TOTALS, "the format is fixed");
    memcpy(out, t->of, PEER_TOTALS);
}

enum peer_result
peer_read_totals(struct slice body, struct cache_totals *ret)
{
    if (body.len < PEER_HITS + PEER_SIZES + PEER_TOTALS) {
        return PEER_MALFORMED;
    }
    memcpy(ret->of, body.ptr + PEER_HITS + PEER_SIZES, PEER_TOTALS);
    return PEER_OK;
}
