/*
 * gateway.c - fuzzes what gateways and nodes read of each other. Whatever states arrive, a gateway
 * owns no key, does not spin, and makes few calls. A report that is read can be written again.
 *
 * The input is a script, see step_run(). A state is that of made-up nodes with some bytes changed,
 * or any bytes after a valid header.
 */
#include "gateway/gateway.h"
#include "frames.h"
#include "gateway/gateway_former.h"
#include "gateway_states.h"
#include "node/forward/eviction_relay.h"
#include "node/forward/reply_peek.h"
#include "proto/app_codec.h"
#include "proto/gateway_codec.h"
#include "proto/peer.h"
#include "proto/peer_reports.h"

#define STEPS_MAX 100

int LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t len);

struct script {
    struct frames_in in;
    struct settings settings;
    struct metrics metrics;
    struct gateway_inbox inbox;
    struct gateway *gateway;
    struct gateway_out out;
    struct view *view;
    usec_t now;
};

static void
obey(struct script *s)
{
    if (s->out.view) {
        assert(!s->view || s->out.view->number > s->view->number);
        view_free(s->view);
        s->view = s->out.view;
    }
    for (uint64_t hash = 0, i = 0; i < 16; i++, hash += UINT64_C(0x9e3779b97f4a7c15)) {
        assert(view_primary(s->view, slice_of(&hash, sizeof hash), hash) != s->view->self);
    }
    assert(s->view->is_gateway && s->out.call_count <= 8 && s->out.wake_at > s->now);
}

static void
time_pass(struct script *s, usec_t time)
{
    const usec_t end = s->now + time;

    for (; s->out.wake_at <= end; obey(s)) {
        s->now = s->out.wake_at;
        gateway_tick(s->gateway, s->now, &s->out);
    }
    s->now = end;
}

static void
state_bring(struct script *s, unsigned what)
{
    unsigned bits = frames_u8(&s->in);
    struct states_spec spec = { .from = bits % STATES_NODES,
                                .dead = bits >> 2 & 7,
                                .run = bits >> 5 & 1,
                                .keys = bits >> 6,
                                .epoch = what >> 6 };
    struct buf state = states_write(spec, s->now);
    struct addr from = states_addr(spec.from);
    struct slice more;

    state.len = what & 8 ? GOSSIP_CODEC_HEADER : state.len;
    for (unsigned changes = frames_u8(&s->in) % 8; changes > 0; changes--) {
        size_t at = frames_u16(&s->in) % state.len;

        state.ptr[at] = (char)frames_u8(&s->in);
    }
    more = frames_bytes(&s->in, what & 16 ? frames_u16(&s->in) : 0);
    frames_add(&state, more.ptr, more.len);
    if (what & 1) {
        gateway_inbox_put(&s->inbox, slice_of(state.ptr, state.len));
        gateway_tick(s->gateway, s->now, &s->out);
    } else {
        gateway_on_state(s->gateway, &from, what & 32, slice_of(state.ptr, state.len), s->now,
                         &s->out);
    }
    obey(s);
    buf_free(&state);
}

static void
apps_check(struct slice body)
{
    char again[APP_CODEC_MAX];
    struct app_report r;

    if (app_codec_read(body, 0, &r)) {
        size_t len = app_codec_write(&r, 0, again);

        assert(len <= body.len && memcmp(again, body.ptr, len) == 0);
    }
}

static void
report_check(struct slice body)
{
    char once[GATEWAY_CODEC_MAX], twice[GATEWAY_CODEC_MAX];
    struct gateway_report r;
    size_t len;

    if (gateway_codec_read(body, &r)) {
        assert(!strpbrk(r.name, " \r\n") && !strpbrk(r.zone, " \r\n") &&
               !strpbrk(r.release, " \r\n"));
        len = gateway_codec_write(&r, once);
        assert(gateway_codec_read(slice_of(once, len), &r));
        assert(gateway_codec_write(&r, twice) == len && memcmp(once, twice, len) == 0);
    }
}

static void
step_run(struct script *s)
{
    unsigned what = frames_u8(&s->in);

    switch (what % 8) {
    case 4:
        time_pass(s, (usec_t)1000 << frames_u8(&s->in) % 14);
        break;
    case 5:
        s->inbox.answered_at = s->now;
        break;
    case 6:
        gateway_on_doubt(s->gateway, states_id(what >> 6), s->now, &s->out);
        obey(s);
        break;
    case 7:
        report_check(frames_bytes(&s->in, frames_u8(&s->in)));
        break;
    default:
        state_bring(s, what);
        break;
    }
}

/* The input also stands for a node's pong, for its events, and for its reply to any command. */
static void
replies_peek(struct slice bytes)
{
    struct cache_totals totals;
    struct command c = { 0 };
    char line[EVICTION_RELAY_LINE];
    struct slice rest = bytes;

    for (size_t len; (len = eviction_relay_take_line(&rest, bytes.len % 2, line)) > 0;) {
        assert(len <= sizeof line && memchr(line, '\n', len) == line + len - 1);
    }
    (void)peer_read_totals(bytes, &totals);
    for (unsigned i = 0; i < 4 * OPS; i++) {
        c.protocol = (enum protocol)(i % 4);
        c.op = (enum op)(i / 4);
        assert(reply_peek(&c, bytes) <= PEEK_ERROR);
        (void)reply_peek_size(&c, bytes);
        (void)reply_peek_has_failed(c.protocol, bytes);
    }
}

/* The input also changes the members that a last run has saved. */
static void
members_restore(struct script *s, struct slice bytes)
{
    struct gateway_former former;
    struct buf saved = { 0 };

    gateway_former_init(&former, &s->settings);
    former.cluster = 1;
    for (; former.count < bytes.len % (ISOLATION_PEERS + 1); former.count++) {
        former.addr[former.count] = states_addr(former.count);
    }
    assert(gateway_former_write(&former, &saved));
    for (size_t i = 0; i + 1 < bytes.len && i < 2 * (bytes.len % 4); i += 2) {
        saved.ptr[saved.len * (uint8_t)bytes.ptr[i] / 256] = bytes.ptr[i + 1];
    }
    frames_add(&saved, bytes.ptr, bytes.len);
    gateway_restore_members(s->gateway, slice_of(saved.ptr, saved.len), s->now);
    buf_free(&saved);
}

int
LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t len)
{
    static const uint8_t key[KEYRING_KEY] = { 1 };
    static struct script s;
    struct gateway_config config = { &s.settings, &s.metrics, &s.inbox, .self.nonce = 5,
                                     .seed = 1 };
    struct addr seed = states_addr(0);
    struct keyring keys = { 0 };

    s = (struct script){ .in = { bytes, len }, .now = STATES_START };
    replies_peek(slice_of((const char *)bytes, len));
    apps_check(slice_of((const char *)bytes, len));
    settings_defaults(&s.settings);
    if (frames_u8(&s.in) & 1) {
        assert(!keyring_install(&keys, key, s.now));
        config.keys = &keys;
    }
    s.gateway = gateway_new(&config, s.now);
    assert(s.gateway);
    members_restore(&s, slice_of((const char *)bytes, len));
    gateway_on_seeds(s.gateway, &seed, 1, s.now, &s.out);
    obey(&s);
    for (unsigned i = 0; i < STEPS_MAX && s.in.left > 0; i++) {
        step_run(&s);
    }
    time_pass(&s, 5 * USEC_PER_SEC);
    gateway_free(s.gateway);
    view_free(s.view);
    gateway_inbox_fini(&s.inbox);
    return 0;
}
