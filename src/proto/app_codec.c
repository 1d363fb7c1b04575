#include "proto/app_codec.h"
#include "proto/gossip_bytes.h"

static char *
put_duration(char *p, usec_t time)
{
    uint64_t value = time > 0 ? (uint64_t)time : 0;

    return put(p, value < UINT32_MAX ? value : UINT32_MAX, 4);
}

static char *
put_slow(char *p, const struct app_slow *s, usec_t now)
{
    p = put_duration(p, now - s->ended);
    p = put_duration(p, s->took);
    p = put(p, s->commands, 4);
    p = put_text(p, s->command);
    p = put_text(p, s->primary);
    p = put(p, s->key_len, 1);
    memcpy(p, s->key, s->key_len);
    return p + s->key_len;
}

size_t
app_codec_write(const struct app_report *r, usec_t now, char out[APP_CODEC_MAX])
{
    char *p = out;

    for (unsigned i = 0; i < APP_COUNTERS; i++) {
        p = put(p, r->counts.value[i], 6);
    }
    p = put(p, r->clients.count, 1);
    for (unsigned i = 0; i < r->clients.count; i++) {
        p = put(p, r->clients.row[i].rate, 4);
        p = put(p, r->clients.row[i].byte_rate, 6);
        p = put_text(p, r->clients.row[i].address);
    }
    p = put(p, r->delay_count, 1);
    for (unsigned i = 0; i < r->delay_count; i++) {
        p = put_duration(p, now - r->delay[i].ended);
        p = put_duration(p, r->delay[i].took);
        p = put(p, r->delay[i].cause, 1);
        p = put_text(p, r->delay[i].name);
    }
    p = put(p, r->slow_count, 1);
    for (unsigned i = 0; i < r->slow_count; i++) {
        p = put_slow(p, &r->slow[i], now);
    }
    p = r->pool_count > 0 || r->findings.len > 0 ? put(p, r->pool_count, 2) : p;
    for (unsigned i = 0; i < r->pool_count; i++) {
        p = put(p, r->pool[i].name, 8);
        for (unsigned k = 0; k < APP_POOL_COUNTS; k++) {
            p = put(p, r->pool[i].count[k], 6);
        }
    }
    p = r->findings.len > 0 ? put(p, r->findings.len, 2) : p;
    memcpy(p, r->findings.rows, r->findings.len);
    return (size_t)(p - out) + r->findings.len;
}

/* Reads a byte. Returns 0 if it is above max, which makes the input bad. */
static unsigned
get_up_to(struct input *in, unsigned max)
{
    unsigned value = (unsigned)get(in, 1);

    in->bad |= value > max;
    return value > max ? 0 : value;
}

static void
get_slow(struct input *in, usec_t now, struct app_slow *ret)
{
    *ret = (struct app_slow){ .ended = now - (usec_t)get(in, 4) };
    ret->took = (usec_t)get(in, 4);
    ret->commands = (uint32_t)get(in, 4);
    get_text(in, ret->command, sizeof ret->command - 1);
    get_text(in, ret->primary, sizeof ret->primary - 1);
    ret->key_len = (uint8_t)get_up_to(in, KEY_MAX);
    for (unsigned i = 0; i < ret->key_len; i++) {
        ret->key[i] = (char)get(in, 1);
    }
}

static void
get_pools(struct input *in, struct app_report *ret)
{
    unsigned count = in->rest.len >= 2 ? (unsigned)get(in, 2) : 0;

    in->bad |= count > POOLS_IDS;
    ret->pool_count = count > POOLS_IDS ? 0 : count;
    for (unsigned i = 0; i < ret->pool_count; i++) {
        ret->pool[i].name = get(in, 8);
        for (unsigned k = 0; k < APP_POOL_COUNTS; k++) {
            ret->pool[i].count[k] = get(in, 6);
        }
    }
}

/* A later release may send more than fits. */
static void
get_findings(struct input *in, struct app_findings *ret)
{
    size_t len = in->rest.len >= 2 ? (size_t)get(in, 2) : 0;

    ret->len = (uint16_t)(len < sizeof ret->rows ? len : sizeof ret->rows);
    for (unsigned i = 0; i < ret->len; i++) {
        ret->rows[i] = (char)get(in, 1);
    }
}

bool
app_codec_read(struct slice body, usec_t now, struct app_report *ret)
{
    struct input in = { .rest = body };

    for (unsigned i = 0; i < APP_COUNTERS; i++) {
        ret->counts.value[i] = get(&in, 6);
    }
    ret->clients.count = get_up_to(&in, APP_REPORT_CLIENTS);
    for (unsigned i = 0; i < ret->clients.count; i++) {
        struct app_client *c = &ret->clients.row[i];

        c->rate = get(&in, 4);
        c->byte_rate = get(&in, 6);
        get_text(&in, c->address, sizeof c->address - 1);
    }
    ret->delay_count = get_up_to(&in, APP_REPORT_DELAYS);
    for (unsigned i = 0; i < ret->delay_count; i++) {
        struct app_delay *d = &ret->delay[i];

        d->ended = now - (usec_t)get(&in, 4);
        d->took = (usec_t)get(&in, 4);
        d->cause = (enum app_cause)get_up_to(&in, APP_CAUSES - 1);
        get_text(&in, d->name, sizeof d->name - 1);
    }
    ret->slow_count = get_up_to(&in, APP_REPORT_SLOW);
    for (unsigned i = 0; i < ret->slow_count; i++) {
        get_slow(&in, now, &ret->slow[i]);
    }
    get_pools(&in, ret);
    get_findings(&in, &ret->findings);
    return !in.bad;
}
