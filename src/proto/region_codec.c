#include "proto/region_codec.h"
#include "base/num.h"
#include "encoding/base64.h"
#include "encoding/tokenize.h"
#include "encoding/uri.h"
#include "proto/emit.h"

#include <assert.h>
#include <inttypes.h>
#include <stddef.h>

#define LINE_BYTES     1024u
#define STATUS_NUMBERS 10u
#define STATUS_TAIL    6u /* numbers since release 0.6.0 */
#define RECORD_NUMBERS 7u
#define REPORT_NUMBERS (REGION_CODEC_REPORT - 2) /* bytes; the flags and `unsent` follow */

static_assert(offsetof(struct region_report, is_quiet) == REPORT_NUMBERS,
              "a report begins with its numbers, which travel as they are in memory");
static_assert(offsetof(struct region_report_tail, waiting) + 2 == REGION_CODEC_TAIL,
              "so does its tail");

static char *
flag_emit(char *p, char letter, uint64_t value)
{
    if (value == 0) {
        return p;
    }
    *p++ = ' ';
    *p++ = letter;
    return emit_u64(p, value);
}

static char *
base64_emit(char *p, struct slice bytes)
{
    size_t len;
    bool fits = base64_encode(bytes, p, BASE64_TEXT_LEN(KEY_MAX), &len);

    assert(fits);
    return p + len;
}

static unsigned
marks_of(bool stale, bool win_sent, bool key_binary)
{
    return (stale ? REGION_MARK_STALE : 0) | (win_sent ? REGION_MARK_WIN_SENT : 0) |
           (key_binary ? REGION_MARK_KEY_BINARY : 0);
}

bool
region_codec_write_command(struct buf *out, enum region_verb verb, const struct record *r,
                           uint64_t as_of)
{
    bool stores = verb == REGION_VERB_STORE;
    char marked[KEY_MAX] = ">";
    struct slice key = r->key;

    if (!buf_reserve(out, LINE_BYTES + (stores ? r->value.len : 0))) {
        return false;
    }
    if (verb == REGION_VERB_PREFIX && key.len < KEY_MAX) {
        memcpy(marked + 1, key.ptr, key.len);
        key = slice_of(marked, key.len + 1);
    }
    bool is_plain = uri_is_word(key);
    char *p = emit_bytes(out->ptr + out->len, stores ? "mw " : "mr ", 3);

    p = is_plain ? emit_slice(p, key) : base64_emit(p, key);
    if (stores) {
        p = emit_u64(EMIT(p, " "), r->value.len);
    }
    p = is_plain ? p : EMIT(p, " bL");
    p = flag_emit(flag_emit(flag_emit(p, 'E', r->version), 'N', r->touches), 'J', as_of);
    if (stores) {
        p = flag_emit(flag_emit(p, 'F', r->client_flags), 'D', (uint64_t)r->expires);
        p = flag_emit(flag_emit(p, 'C', r->cas), 'R',
                      marks_of(r->stale, r->win_sent, r->key_binary));
        p = emit_slice(EMIT(p, "\r\n"), r->value);
    } else {
        p = EMIT(flag_emit(p, 'F', r->client_flags), " M");
        *p++ = (char)verb;
        p = verb == REGION_VERB_PREFIX && r->key.len == KEY_MAX ? EMIT(p, " I") : p;
    }
    out->len = (size_t)(EMIT(p, "\r\n") - out->ptr);
    return true;
}

bool
region_codec_write_walk(struct buf *out, struct slice prefix, uint64_t version, bool is_flush)
{
    char text[BASE64_TEXT_LEN(KEY_MAX)] = "-";
    int len = prefix.len > 0 ? (int)(base64_emit(text, prefix) - text) : 1;

    return buf_printf(out,
                      "delete_prefix %.*s b no_count " REGION_CODEC_WALK_WORD "=%" PRIu64 "%s\r\n",
                      len, text, version, is_flush ? " flush" : "");
}

char *
region_codec_emit_record(char *out, const struct reply *r)
{
    const uint64_t number[] = { r->version,      r->idle,
                                r->client_flags, (uint64_t)r->ttl,
                                r->cas,          marks_of(r->stale, r->sent, r->key_binary) };

    for (size_t i = 0; i < sizeof number / sizeof number[0]; i++) {
        out = emit_u64(EMIT(out, " "), number[i]);
    }
    return out;
}

bool
region_codec_write_status(struct buf *out, const struct region_status *s)
{
    const uint64_t number[STATUS_NUMBERS + STATUS_TAIL] = {
        s->clock,   s->names,    s->pools,   s->gap,          s->lost_until, s->mark,
        s->hold,    s->sent,     s->checked, s->knows_sender, s->wall,       s->dropped,
        s->cluster, s->is_rival, s->notices, s->since
    };
    unsigned count = STATUS_NUMBERS + (s->wall != 0 ? STATUS_TAIL : 0);
    bool ok = buf_printf(out, "RG %s", s->name[0] != '\0' ? s->name : "-");

    for (unsigned i = 0; ok && i < count; i++) {
        ok = buf_printf(out, " %" PRIu64, number[i]);
    }
    return ok && buf_add(out, "\r\n", 2);
}

/* Leaves further words, which a later release may add. */
static bool
numbers_read(struct slice *words, uint64_t *ret, unsigned count)
{
    for (unsigned i = 0; i < count; i++) {
        if (!num_token_u64(token_next(words), &ret[i])) {
            return false;
        }
    }
    return true;
}

static enum region_reply_kind
record_read(struct slice words, struct record *ret)
{
    uint64_t n[RECORD_NUMBERS];

    if (!numbers_read(&words, n, RECORD_NUMBERS) || n[0] > VALUE_MAX || n[1] == 0 ||
        n[1] >= RECORD_VERSION_MAX || n[2] > UINT16_MAX || n[3] > UINT32_MAX ||
        n[4] > RECORD_EXPIRES_MAX) {
        return REGION_REPLY_MALFORMED;
    }
    *ret = (struct record){ .value.len = (size_t)n[0],
                            .version = n[1],
                            .touches = (uint16_t)n[2],
                            .client_flags = (uint32_t)n[3],
                            .expires = (int64_t)n[4],
                            .cas = n[5],
                            .stale = (n[6] & REGION_MARK_STALE) != 0,
                            .win_sent = (n[6] & REGION_MARK_WIN_SENT) != 0,
                            .key_binary = (n[6] & REGION_MARK_KEY_BINARY) != 0 };
    return REGION_REPLY_RECORD;
}

static enum region_reply_kind
status_read(struct slice words, struct region_status *ret)
{
    struct slice name = token_next(&words);
    uint64_t n[STATUS_NUMBERS], tail[STATUS_TAIL];

    if (name.len > REGION_NAME_MAX || !uri_is_word(name) ||
        !numbers_read(&words, n, STATUS_NUMBERS) ||
        (n[0] | n[3] | n[4] | n[5] | n[6] | n[7] | n[8]) > RECORD_VERSION_MAX) {
        return REGION_REPLY_MALFORMED;
    }
    if (!numbers_read(&words, tail, STATUS_TAIL)) {
        memset(tail, 0, sizeof tail);
    }
    if ((tail[0] | tail[1] | tail[5]) > RECORD_VERSION_MAX || tail[2] > UINT32_MAX) {
        return REGION_REPLY_MALFORMED;
    }
    *ret = (struct region_status){ .clock = n[0],
                                   .names = n[1],
                                   .pools = n[2],
                                   .gap = n[3],
                                   .lost_until = n[4],
                                   .mark = n[5],
                                   .hold = n[6],
                                   .sent = n[7],
                                   .checked = n[8],
                                   .knows_sender = n[9] != 0,
                                   .wall = tail[0],
                                   .dropped = tail[1],
                                   .cluster = (uint32_t)tail[2],
                                   .is_rival = tail[3] != 0,
                                   .notices = (uint8_t)tail[4],
                                   .since = tail[5] };
    memcpy(ret->name, name.ptr, slice_is(name, "-") ? 0 : name.len);
    return REGION_REPLY_STATUS;
}

enum region_reply_kind
region_codec_read_reply(struct slice *in, struct region_reply *ret)
{
    size_t most = in->len < LINE_BYTES ? in->len : LINE_BYTES;
    const char *end = most > 0 ? memchr(in->ptr, '\n', most) : NULL;

    if (!end) {
        return most < LINE_BYTES ? REGION_REPLY_MORE : REGION_REPLY_MALFORMED;
    }
    if (end == in->ptr || end[-1] != '\r') {
        return REGION_REPLY_MALFORMED;
    }
    ret->line = slice_of(in->ptr, (size_t)(end - in->ptr) - 1);
    *in = slice_from(*in, ret->line.len + 2);
    struct slice words = ret->line, first = token_next(&words);

    if (slice_is(first, "HD") || slice_is(first, "DELETED")) {
        return REGION_REPLY_DONE;
    }
    if (slice_is(first, "NF") || slice_is(first, "EX")) {
        return first.ptr[0] == 'N' ? REGION_REPLY_ABSENT : REGION_REPLY_OUTDATED;
    }
    if (slice_is(first, "VA")) {
        return record_read(words, &ret->record);
    }
    return slice_is(first, "RG") ? status_read(words, &ret->status) : REGION_REPLY_ERROR;
}

void
region_codec_write_report(const struct region_report *r, char out[REGION_CODEC_REPORT])
{
    memcpy(out, r, REPORT_NUMBERS);
    out[REPORT_NUMBERS] = (char)((r->is_quiet ? 1 : 0) | (r->is_closed ? 2 : 0));
    out[REPORT_NUMBERS + 1] = (char)r->unsent;
}

void
region_codec_write_tail(const struct region_report_tail *t, char out[REGION_CODEC_TAIL])
{
    memcpy(out, t, REGION_CODEC_TAIL);
}

bool
region_codec_read_report(struct slice in, struct region_report *ret)
{
    if (in.len < REGION_CODEC_REPORT) {
        return false;
    }
    memcpy(ret, in.ptr, REPORT_NUMBERS);
    ret->is_quiet = (in.ptr[REPORT_NUMBERS] & 1) != 0;
    ret->is_closed = (in.ptr[REPORT_NUMBERS] & 2) != 0;
    ret->unsent = (uint8_t)in.ptr[REPORT_NUMBERS + 1];
    ret->tail = (struct region_report_tail){ 0 };
    if (in.len >= REGION_CODEC_REPORT + REGION_CODEC_TAIL) {
        memcpy(&ret->tail, in.ptr + REGION_CODEC_REPORT, REGION_CODEC_TAIL);
    }
    uint64_t versions = ret->gap | ret->lost_until | ret->mark | ret->since | ret->met |
                        ret->tail.deleted_until | ret->tail.born;

    for (unsigned i = 0; i < REGIONS_MAX; i++) {
        versions |= ret->tail.dropped[i] | ret->tail.returns[i].any;
        versions |= ret->tail.returns[i].after_cut;
    }
    for (unsigned i = 0; i < REGION_NOTICES; i++) {
        versions |= ret->tail.notice[i];
    }
    return versions <= RECORD_VERSION_MAX;
}
