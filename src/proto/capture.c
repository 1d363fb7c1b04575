#include "proto/capture.h"
#include "base/hash.h"
#include "proto/binary.h"
#include "proto/text.h"

#define WAYS         16u        /* places that a flow can have in the table */
#define JUMP_MAX     (1u << 26) /* bytes; a sequence number further away is of another connection */
#define OWN_HOPS_MAX 7u         /* routers that the replay's own packets may have passed */
#define COMPARED_MAX 8u         /* a flow's first packets tell whether it repeats another flow */
#define CONTENT_MAX  64u        /* bytes; an interface may split a packet between its two views */

enum { TLS_HANDSHAKE = 0x16, TLS_DATA = 0x17, TLS_MAJOR = 3, TLS_HEADER_SIZE = 5 };

struct found {
    enum { FOUND_PART, FOUND_GARBAGE, FOUND_WHOLE } kind;
    size_t len;         /* with the value; 0 if unknown */
    bool is_wanted;     /* it has keys, or is a no-op or a flush */
    bool is_like_login; /* see CAPTURE_LOGIN */
    bool is_doubtful;   /* no place to resume at: invalid, without CR, or a flush, which is risky */
};

/* Describes the first command of in, which is not empty. */
static struct found
command_find(struct slice in)
{
    struct found found = { .kind = FOUND_PART };
    bool is_text = (uint8_t)in.ptr[0] != BINARY_REQUEST;
    const char *line_end = is_text ? memchr(in.ptr, '\n', in.len) : NULL;
    struct command c;
    size_t head;

    if (is_text ? !line_end : binary_parse(in, &c, &head) != BINARY_CMD) {
        return found;
    }
    bool has_failed = is_text && text_parse(&(struct text_parser){ 0 }, in, &c, &head) != TEXT_CMD;

    if (has_failed || (c.op == OP_ERROR && c.error == RPL_ERROR)) {
        return (struct found){ .kind = FOUND_GARBAGE };
    }
    if (is_text) {
        head = (size_t)(line_end + 1 - in.ptr); /* text_parse() stops after the first key */
    }
    bool has_text_value = is_text && c.has_value;

    found.len = head + (c.has_value ? c.value_len : 0) + (has_text_value ? strlen("\r\n") : 0);
    found.is_doubtful =
        c.op == OP_ERROR || c.op == OP_FLUSH_ALL || (is_text && line_end[-1] != '\r');
    found.is_wanted =
        op_has(c.op, CMD_KEY) || c.op == OP_NOOP || c.op == OP_META_NOOP || c.op == OP_FLUSH_ALL;
    if (found.len > in.len) {
        return found;
    }
    if (has_text_value && memcmp(in.ptr + head + c.value_len, "\r\n", 2) != 0) {
        return (struct found){ .kind = FOUND_GARBAGE };
    }
    found.kind = FOUND_WHOLE;
    found.is_like_login = is_text && c.op == OP_SET && memchr(in.ptr + head, ' ', c.value_len);
    return found;
}

/* True if valid commands reach to the end of the client's write, or into a value. The text of a
 * value rarely does, because its own line end follows. */
static bool
can_resume_at(struct slice in, bool ends_write)
{
    while (in.len > 0) {
        struct found found = command_find(in);

        if (found.kind != FOUND_WHOLE || found.is_doubtful) {
            return !found.is_doubtful && found.len > 0 && found.len <= CAPTURE_COMMAND_MAX;
        }
        in = slice_from(in, found.len);
    }
    return ends_write;
}

/* Out of sync the bytes may be part of a value, so the record's length must match too. */
static bool
is_tls_record(const struct capture_flow *f, struct slice in)
{
    const uint8_t *b = (const uint8_t *)in.ptr;

    if (in.len < TLS_HEADER_SIZE || (b[0] != TLS_HANDSHAKE && b[0] != TLS_DATA) ||
        b[1] != TLS_MAJOR) {
        return false;
    }
    return f->state == CAPTURE_IN_SYNC || (size_t)(b[3] << 8 | b[4]) == in.len - TLS_HEADER_SIZE;
}

/* Drops the held bytes and n that follow. Stays in sync unless that passes a command's end. */
static void
flow_drop(struct capture *c, struct capture_flow *f, size_t n)
{
    size_t to_end = f->need > f->held.len ? f->need - f->held.len : f->skip;

    if (n > to_end || (to_end == 0 && f->held.len > 0)) {
        f->state = CAPTURE_SEARCHING;
    }
    f->skip = n < to_end ? to_end - n : 0;
    f->need = 0;
    c->lost += f->held.len + n;
    c->held_bytes -= f->held.cap;
    buf_free(&f->held);
}

/* Tells the whole commands among the held bytes, and keeps an unfinished one within the limits. */
static void
flow_tell(struct capture *c, struct capture_flow *f)
{
    struct slice rest = slice_of(f->held.ptr, f->held.len);
    struct found found = { .kind = FOUND_WHOLE };

    while (rest.len > 0 && (found = command_find(rest)).kind == FOUND_WHOLE) {
        if (found.is_wanted) {
            bool is_login = found.is_like_login && !f->has_told;

            c->tell(c->arg, is_login ? CAPTURE_LOGIN : CAPTURE_COMMAND, f,
                    slice_of(rest.ptr, found.len));
            f->has_told = true;
        }
        rest = slice_from(rest, found.len);
    }
    buf_shift(&f->held, f->held.len - rest.len);
    f->need = found.kind == FOUND_PART ? found.len : 0;
    bool is_too_long = f->need > CAPTURE_COMMAND_MAX || f->held.len > CAPTURE_COMMAND_MAX;

    if (found.kind != FOUND_PART || is_too_long || c->held_bytes > CAPTURE_HELD_MAX) {
        flow_drop(c, f, 0);
    }
}

/* Takes bytes that directly follow the flow's earlier ones. */
static void
flow_take(struct capture *c, struct capture_flow *f, struct slice in, bool ends_write)
{
    size_t skipped = f->skip < in.len ? f->skip : in.len, old_cap = f->held.cap;

    if (f->held.len == 0 && f->skip == 0 && is_tls_record(f, in)) {
        c->tell(c->arg, CAPTURE_TLS, f, in);
    }
    f->skip -= skipped;
    c->lost += skipped;
    in = slice_from(in, skipped);
    if (f->state == CAPTURE_SEARCHING && can_resume_at(in, ends_write)) {
        f->state = CAPTURE_IN_SYNC;
    }
    if (f->state == CAPTURE_SEARCHING || !buf_add(&f->held, in.ptr, in.len)) {
        flow_drop(c, f, in.len);
        return;
    }
    c->held_bytes += f->held.cap - old_cap;
    flow_tell(c, f);
}

void
capture_end(struct capture *c, struct capture_flow *f)
{
    c->tell(c->arg, CAPTURE_END, f, SLICE(""));
    flow_drop(c, f, 0);
    f->used = 0;
}

/* Returns the flow with this id, or else an unused one, or else the least recently used. */
static struct capture_flow *
flow_find(struct capture *c, uint64_t id)
{
    struct capture_flow *set = &c->flow[id % (CAPTURE_FLOWS / WAYS) * WAYS], *oldest = set;

    for (struct capture_flow *f = set; f < set + WAYS; f++) {
        if (f->id == id || f->id == 0) { /* a set fills from its start */
            return f;
        }
        oldest = f->used < oldest->used ? f : oldest;
    }
    return oldest;
}

/* Returns the segment's flow, which may be new, or NULL if the segment is a server's reply. */
static struct capture_flow *
flow_of(struct capture *c, const struct tcp_segment *s)
{
    struct addr forth[] = { s->source, s->destination }, back[] = { s->destination, s->source };
    uint64_t id = hash_bytes(forth, sizeof forth), back_id = hash_bytes(back, sizeof back);
    struct capture_flow *f = flow_find(c, id), *other = flow_find(c, back_id);
    bool is_syn = s->flags & TCP_SYN;
    bool is_from_client = f->id == id && f->state == CAPTURE_IN_SYNC;
    bool is_to_client =
        other->id == back_id && (other->has_told || other->state == CAPTURE_IN_SYNC);
    bool is_reply = is_syn ? s->flags & TCP_ACK : is_to_client && !is_from_client;
    bool is_near = s->seq - f->next_seq <= JUMP_MAX || f->next_seq - s->seq <= JUMP_MAX;
    bool is_same_connection = f->id == id && (is_syn ? s->seq == f->first_seq : is_near);

    if (is_reply) {
        return NULL;
    }
    if (!is_same_connection) {
        capture_end(c, f);
        *f = (struct capture_flow){ .id = id, .server = s->destination };
        f->first_seq = f->next_seq = s->seq;
        f->state = is_syn ? CAPTURE_IN_SYNC : CAPTURE_SEARCHING;
    }
    return f;
}

/* Records a packet with data. Returns true if it has just been seen on another path. NAT changes
 * neither the data nor the sequence numbers, which each connection draws at random. */
static bool
packet_is_translated(struct capture *c, struct capture_flow *f, const struct tcp_segment *s)
{
    struct addr ends[] = { s->source, s->destination };
    size_t len = s->data.len < CONTENT_MAX ? s->data.len : CONTENT_MAX;
    uint64_t content = hash_bytes(s->data.ptr, len) ^ ((uint64_t)s->seq << 32 | s->ack);

    ends[0].port = 0;
    uint64_t path = hash_bytes(ends, sizeof ends);

    if (f->compared < COMPARED_MAX) {
        f->compared++;
        for (unsigned i = 0; i < CAPTURE_RECENT; i++) {
            if (c->recent[i].content == content && c->recent[i].path != path) {
                return true;
            }
        }
    }
    c->recent[c->recent_next].content = content;
    c->recent[c->recent_next].path = path;
    c->recent_next = (c->recent_next + 1) % CAPTURE_RECENT;
    return false;
}

/* Returns true if the segment belongs to the second view of a connection. */
static bool
flow_skip_translated(struct capture *c, struct capture_flow *f, const struct tcp_segment *s)
{
    if (!f->is_translated && s->data.len > 0 && packet_is_translated(c, f, s)) {
        c->tell(c->arg, CAPTURE_NAT, f, SLICE(""));
        capture_end(c, f);
        f->is_translated = true;
        f->state = CAPTURE_IN_SYNC; /* so that flow_of() knows the replies */
    }
    if (f->is_translated) {
        f->next_seq = s->seq;
        f->used = s->flags & (TCP_FIN | TCP_RST) ? 0 : ++c->packets;
    }
    return f->is_translated;
}

void
capture_add(struct capture *c, enum tcp_segment_link link, struct slice packet)
{
    struct tcp_segment s;

    if (!tcp_segment_parse(link, packet, &s)) {
        return;
    }
    bool is_bare_ack = s.data.len == 0 && !(s.flags & (TCP_SYN | TCP_FIN | TCP_RST));
    bool has_own_ttl = s.ttl <= CAPTURE_OWN_TTL && s.ttl >= CAPTURE_OWN_TTL - OWN_HOPS_MAX;
    struct capture_flow *f = is_bare_ack ? NULL : flow_of(c, &s);

    if (!f) {
        return;
    }
    if (has_own_ttl || memcmp(&s.source, &c->own, sizeof c->own) == 0) {
        f->state = CAPTURE_IN_SYNC; /* so that flow_of() knows the replies */
        return;
    }
    if (flow_skip_translated(c, f, &s)) {
        return;
    }
    if ((int32_t)(s.seq - f->next_seq) > 0 && !(s.flags & TCP_RST)) { /* a gap */
        flow_drop(c, f, s.seq - f->next_seq);
        f->next_seq = s.seq;
    }
    uint32_t repeated = f->next_seq - s.seq;

    f->used = ++c->packets;
    if (repeated < s.data.len) {
        flow_take(c, f, slice_from(s.data, repeated), s.flags & TCP_PSH);
        f->next_seq = s.seq + (uint32_t)s.data.len; /* so a truncated packet leaves a gap */
    }
    if (s.flags & (TCP_FIN | TCP_RST)) {
        capture_end(c, f);
    }
}
