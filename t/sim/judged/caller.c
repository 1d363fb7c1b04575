#include "caller.h"
#include "../cluster/sim_host.h"
#include "base/rng.h"
#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define PATTERN_BYTES (1u << 17)
#define PATTERN_SHIFT (1u << 16) /* values begin below this offset */

/* Returns the bytes of the value with that number. */
static const char *
pattern(uint64_t number)
{
    static char bytes[PATTERN_BYTES];
    struct rng r;

    if (bytes[0] == '\0') {
        rng_init(&r, 1);
        for (size_t i = 0; i < sizeof bytes; i++) {
            bytes[i] = i / 256 % 2 == 0 ? 'a' : (char)rng_next(&r);
        }
    }
    return bytes + number * 7919 % PATTERN_SHIFT;
}

static struct call *
call_oldest(const struct caller *c)
{
    return &c->config->ledger->call[c->call[c->first]];
}

static void
call_end(struct caller *c, enum outcome outcome)
{
    uint32_t number = c->call[c->first];

    call_oldest(c)->outcome = outcome;
    call_oldest(c)->ended = c->config->paths->world->now;
    c->first = (c->first + 1) % CALLER_DEPTH;
    c->count--;
    c->config->ended(c->config->arg, number);
}

void
caller_hang_up(struct caller *c)
{
    timer_stop(c->config->paths->world, &c->look);
    if (c->tcp != NULL) {
        tcp_reset(c->tcp);
        c->tcp = NULL;
    }
    buf_free(&c->in);
    buf_free(&c->out);
    while (c->count > 0) {
        call_end(c, OUTCOME_LOST);
    }
}

/* -- replies ----------------------------------------------------------------------------------- */

/* Returns the number after a flag of the reply, or the default. */
static long long
flag_number(const char *line, const char *flag, long long otherwise)
{
    const char *at = strstr(line, flag);

    return at != NULL ? strtoll(at + 2, NULL, 10) : otherwise;
}

/* Notes what a hit shows. Returns false if its value has wrong bytes. */
static bool
hit_read(struct caller *c, const char *line, struct slice value)
{
    struct ledger *l = c->config->ledger;
    struct call *call = call_oldest(c);
    long long ttl = flag_number(line, " t", -2), size = flag_number(line, " s", -1);

    call->value = (uint32_t)flag_number(line, " f", 0);
    call->expires = ttl == -1  ? INT64_MAX
                    : ttl >= 0 ? c->config->paths->world->now + ttl * USEC_PER_SEC
                               : 0;
    if (ledger_group(call->key) == GROUP_COUNTER && value.len > 0) {
        unsigned long long number = strtoull(value.ptr, NULL, 10);

        call->value = (uint32_t)(number / LEDGER_COUNTER);
        call->bumps = (int)(number % LEDGER_COUNTER);
    } else if (ledger_group(call->key) != GROUP_COUNTER && call->value - 1 < l->count) {
        uint32_t stored = l->call[call->value].size;

        call->bumps = size >= 0 ? (int)(size - stored) : -1;
        l->written += call->is_audit ? 0 : value.len; /* it may return to memory */
        return value.len == 0 ||
               (value.len >= stored && memcmp(value.ptr, pattern(call->value), stored) == 0);
    }
    return call->value <= l->count;
}

/* Takes one line of the reply to the oldest call. */
static void
line_take(struct caller *c, const char *line, struct slice value)
{
    const struct sim_clock *world = c->config->paths->world;
    enum verb verb = c->count > 0 ? call_oldest(c)->verb : VERBS;

    if (strncmp(line, "SERVER_ERROR", 12) == 0 && verb != VERBS) {
        sim_trace(c->config->paths->world, "call %u: %s", c->call[c->first], line);
        call_end(c, OUTCOME_ERROR);
    } else if (verb == VERB_STATUS) {
        c->is_in_sync |= strcmp(line, "STAT settled yes") == 0;
        call_oldest(c)->is_ready |= strcmp(line, "STAT ready yes") == 0;
        call_oldest(c)->is_ready &= strcmp(line, "STAT isolated yes") != 0; /* it comes later */
        if (strcmp(line, "END") == 0) {
            call_end(c, c->is_in_sync ? OUTCOME_OK : OUTCOME_MISS);
            c->is_in_sync = false;
        }
    } else if (verb == VERB_FLUSH ? strcmp(line, "OK") == 0
                                  : verb == VERB_PREFIX && strncmp(line, "DELETED", 7) == 0) {
        call_end(c, OUTCOME_OK);
    } else if (verb >= VERB_PREFIX || flag_number(line, " O", 0) != c->call[c->first]) {
        sim_fail(world, "a reply at %u belongs to no command: %s", c->door, line);
    } else if (line[0] == 'H' || line[0] == 'V') {
        if (!hit_read(c, line, value)) {
            sim_fail(world, "call %u has got a value with wrong bytes", c->call[c->first]);
        }
        call_end(c, OUTCOME_OK);
    } else {
        call_end(c, verb == VERB_ADD ? OUTCOME_EXISTS : OUTCOME_MISS);
    }
}

static void
replies_take(struct caller *c)
{
    size_t at = 0;

    for (const char *end; (end = memchr(c->in.ptr + at, '\n', c->in.len - at)) != NULL;) {
        size_t len = (size_t)(end + 1 - (c->in.ptr + at));
        char line[128] = "";

        memcpy(line, c->in.ptr + at, len - 2 < sizeof line ? len - 2 : sizeof line - 1);
        size_t value = strncmp(line, "VA ", 3) == 0 ? strtoul(line + 3, NULL, 10) + 2 : 0;

        if (at + len + value > c->in.len) {
            break;
        }
        line_take(c, line, slice_of(end + 1, value > 0 ? value - 2 : 0));
        at += len + value;
    }
    buf_shift(&c->in, at);
}

static void
caller_on_look(void *arg)
{
    struct caller *c = arg;
    ssize_t n = 0;

    while (tcp_is_open(c->tcp) && c->out.len > 0 && n >= 0) {
        n = tcp_send(c->tcp, &(struct iovec){ c->out.ptr, c->out.len }, 1);
        buf_shift(&c->out, n > 0 ? (size_t)n : 0);
    }
    while (tcp_has_news(c->tcp)) {
        sim_need(buf_reserve(&c->in, 16384));
        n = tcp_recv(c->tcp, c->in.ptr + c->in.len, 16384);
        if (n <= 0) {
            caller_hang_up(c);
            return;
        }
        c->in.len += c->is_deaf ? 0 : (size_t)n;
        replies_take(c);
    }
}

/* -- requests ---------------------------------------------------------------------------------- */

static void
caller_on_ready(void *arg)
{
    struct caller *c = arg;
    struct sim_clock *world = c->config->paths->world;

    timer_hasten(world, &c->look, world->now + 1);
}

void
caller_init(struct caller *c, const struct caller_config *config, unsigned door)
{
    *c = (struct caller){ .config = config, .door = door };
    timer_init(&c->look, caller_on_look, c);
}

static void
caller_wake(struct caller *c)
{
    struct sim_network *p = c->config->paths;

    if (c->tcp == NULL) {
        c->tcp = tcp_connect(p, p->count - 1, c->door,
                             c->door < c->config->nodes ? HOST_PORT_CLIENT : SITE_PORT_GATEWAYS,
                             caller_on_ready, c);
    }
    caller_on_ready(c);
}

static bool
store_write(struct buf *out, const struct call *call, uint32_t number)
{
    char digits[24];
    struct slice value = slice_of(pattern(number), call->size);

    if (ledger_group(call->key) == GROUP_COUNTER) {
        value = slice_of(digits, (size_t)sprintf(digits, "%u", number * LEDGER_COUNTER));
    }
    return buf_printf(out, "ms %s %zu O%u F%u T%u M%c\r\n", ledger_name(call->key), value.len,
                      number, number, call->ttl, call->verb == VERB_ADD ? 'E' : 'S') &&
           buf_add(out, value.ptr, value.len) && buf_add(out, "\r\n", 2);
}

static bool
call_write(struct buf *out, const struct call *call, uint32_t number)
{
    const char *key = ledger_name(call->key);
    const char *value = call->verb == VERB_GET || call->verb == VERB_GAT ? " v" : "";

    switch (call->verb) {
    case VERB_LOOK:
    case VERB_GET:
        return buf_printf(out, "mg %s O%u%s f s t%s%s\r\n", key, number, call->lag > 0 ? "" : " c",
                          value, call->is_audit ? " u" : "");
    case VERB_TOUCH:
    case VERB_GAT:
        return buf_printf(out, "mg %s O%u f s T%u%s\r\n", key, number, call->ttl, value);
    case VERB_SET:
    case VERB_ADD:
        return store_write(out, call, number);
    case VERB_BUMP:
        return ledger_group(call->key) == GROUP_COUNTER
                   ? buf_printf(out, "ma %s O%u v\r\n", key, number)
                   : buf_printf(out, "ms %s 1 O%u MA\r\nx\r\n", key, number);
    case VERB_DELETE:
        return buf_printf(out, "md %s O%u\r\n", key, number);
    case VERB_PREFIX:
        return buf_printf(out, "delete_prefix %.4s\r\n", key);
    default:
        return buf_printf(out, call->verb == VERB_FLUSH ? "flush_all\r\n" : "stats cluster\r\n");
    }
}

void
caller_send(struct caller *c, struct call call)
{
    call.door = c->door;
    call.began = c->config->paths->world->now - call.lag;
    uint32_t number = ledger_add(c->config->ledger, call);

    assert(c->count < CALLER_DEPTH);
    c->call[(c->first + c->count++) % CALLER_DEPTH] = number;
    sim_need(call_write(&c->out, &call, number));
    caller_wake(c);
}

void
caller_fill(struct caller *c, const char *key, uint32_t size, unsigned ttl)
{
    struct ledger *l = c->config->ledger;

    l->written += size + strlen(key) + 32;
    sim_need(buf_printf(&c->out, "set %s 0 %u %u noreply\r\n", key, ttl, size) &&
             buf_add(&c->out, pattern(l->written), size) && buf_add(&c->out, "\r\n", 2));
    caller_wake(c);
}

void
caller_tell(struct caller *c, const char *line)
{
    c->is_deaf = true;
    sim_need(buf_printf(&c->out, "%s\r\n", line));
    caller_wake(c);
}

usec_t
caller_waits_since(const struct caller *c)
{
    return c->count > 0 ? call_oldest(c)->began + call_oldest(c)->lag : INT64_MAX;
}
