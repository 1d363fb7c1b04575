#include "proto/peer.h"
#include "base/hash.h"
#include "types/record.h"

#include <assert.h>
#include <stddef.h>
#include <string.h>

/* -- numbers, little-endian -------------------------------------------------------------------- */

_Static_assert(__BYTE_ORDER__ == __ORDER_LITTLE_ENDIAN__, "the formats between nodes");

static inline void
put(char **out, const void *value, size_t n)
{
    memcpy(*out, value, n);
    *out += n;
}

static inline void
put_u8(char **out, unsigned value)
{
    *(*out)++ = (char)value;
}

/* Read cursor.  A short read sets is_short and returns zeros. */
struct take {
    struct slice rest;
    bool         is_short;
};

static inline void
take(struct take *t, void *value, size_t n)
{
    if (t->rest.len < n) {
        t->is_short = true;
        memset(value, 0, n);
        return;
    }
    memcpy(value, t->rest.ptr, n);
    t->rest = slice_from(t->rest, n);
}

static inline uint8_t
take_u8(struct take *t)
{
    uint8_t v;

    take(t, &v, sizeof v);
    return v;
}

static inline struct slice
take_bytes(struct take *t, size_t n)
{
    struct slice ret = slice_of(t->rest.ptr, n);

    if (t->rest.len < n) {
        t->is_short = true;
        return (struct slice){ 0 };
    }
    t->rest = slice_from(t->rest, n);
    return ret;
}

/* -- hello ------------------------------------------------------------------------------------- */

/* The last byte is the format version. */
static constexpr char hello_magic[] = { 'M', 'A', 'G', 'P', 'I', 'E', 0, 1 };

void
peer_write_hello(const struct peer_hello *h, char out[PEER_HELLO])
{
    char *p = out;

    memset(out, 0, PEER_HELLO);
    put(&p, hello_magic, sizeof hello_magic);
    put_u8(&p, h->purpose);
    put_u8(&p, h->verdict);
    put_u8(&p, h->version_min);
    put_u8(&p, h->version_max);
    put(&p, &h->label, sizeof h->label);
    put(&p, &h->worker, sizeof h->worker);
    put(&p, &h->from, sizeof h->from);
    put(&p, &h->nonce, sizeof h->nonce);
    put(&p, h->purpose == PEER_RELAY ? &h->target : &h->features, sizeof h->features);
    assert(p <= out + PEER_HELLO - PEER_PROOF);
}

bool
peer_read_hello(const char in[PEER_HELLO], struct peer_hello *ret)
{
    struct take t = { .rest = slice_of(in, PEER_HELLO) };
    char magic[sizeof hello_magic];
    uint8_t purpose, verdict;

    take(&t, magic, sizeof magic);
    purpose = take_u8(&t);
    verdict = take_u8(&t);
    ret->version_min = take_u8(&t);
    ret->version_max = take_u8(&t);
    take(&t, &ret->label, sizeof ret->label);
    take(&t, &ret->worker, sizeof ret->worker);
    take(&t, &ret->from, sizeof ret->from);
    take(&t, &ret->nonce, sizeof ret->nonce);
    ret->features = ret->target = 0;
    ret->tenant = NULL;
    take(&t, purpose == PEER_RELAY ? &ret->target : &ret->features, sizeof ret->features);
    if (memcmp(magic, hello_magic, sizeof magic) != 0 || purpose < PEER_DATA ||
        purpose > PEER_ECHO || verdict > PEER_TENANT ||
        (ret->from == 0 && verdict < PEER_PLAIN)) {
        return false;
    }
    ret->purpose = (enum peer_purpose)purpose;
    ret->verdict = (enum peer_verdict)verdict;
    return true;
}

/* -- frames ------------------------------------------------------------------------------------ */

#define CHECKED (PEER_HEADER - sizeof(uint32_t)) /* bytes in front of the check */

void
peer_write_header(const struct peer_frame *f, char out[PEER_HEADER])
{
    char *p = out;
    uint32_t check;

    assert(f->body_len <= PEER_BODY_MAX);
    put_u8(&p, PEER_MAGIC);
    put_u8(&p, CLUSTER_VERSION);
    put_u8(&p, f->type);
    put_u8(&p, f->flags);
    put(&p, &f->body_len, sizeof f->body_len);
    put(&p, &f->id, sizeof f->id);
    put(&p, &f->word, sizeof f->word);
    put(&p, &f->count, sizeof f->count);
    put(&p, &f->first, sizeof f->first);
    put(&p, &f->deadline_ms, sizeof f->deadline_ms);
    put(&p, &f->origin, sizeof f->origin);
    assert(p == out + CHECKED);
    check = (uint32_t)hash_bytes(out, CHECKED);
    put(&p, &check, sizeof check);
}

enum peer_result
peer_read_frame(struct slice in, struct peer_frame *ret)
{
    struct take t = { .rest = in };
    uint32_t check;
    uint8_t magic, version, type;

    if (in.len < PEER_HEADER) {
        return in.len == 0 || (unsigned char)in.ptr[0] == PEER_MAGIC ? PEER_MORE : PEER_MALFORMED;
    }
    magic = take_u8(&t);
    version = take_u8(&t);
    type = take_u8(&t);
    ret->flags = take_u8(&t);
    take(&t, &ret->body_len, sizeof ret->body_len);
    take(&t, &ret->id, sizeof ret->id);
    take(&t, &ret->word, sizeof ret->word);
    take(&t, &ret->count, sizeof ret->count);
    take(&t, &ret->first, sizeof ret->first);
    take(&t, &ret->deadline_ms, sizeof ret->deadline_ms);
    take(&t, &ret->origin, sizeof ret->origin);
    take(&t, &check, sizeof check);
    if (magic != PEER_MAGIC || version != CLUSTER_VERSION || type < PEER_COMMANDS ||
        type >= PEER_TYPES_END || ret->body_len > PEER_BODY_MAX ||
        check != (uint32_t)hash_bytes(in.ptr, CHECKED)) {
        return PEER_MALFORMED;
    }
    ret->type = (enum peer_type)type;
    return in.len - PEER_HEADER < ret->body_len ? PEER_MORE : PEER_OK;
}

/* -- commands ---------------------------------------------------------------------------------- */

/* Byte 1, with the opcode: a request id follows byte 4. */
#define BIT_REQUEST 128u

/* OP_ERROR: no such opcode. Commands without an opcode get entries that no byte can reach, so that
 * the compiler reports only an opcode that is used twice. */
static const uint8_t op_of_wire[BIT_REQUEST + OPS] = {
#define COMMAND(id, word, kind, handler, wire, ...) \
    [(wire) != 0 ? (wire) : BIT_REQUEST + OP_##id] = OP_##id,
#include "types/commands.def"
};

/* Byte 2. */
enum {
    BIT_QUIET = 4, /* bits 0 and 1 are the protocol */
    BIT_LAST = 8,
    BIT_KEY_BINARY = 16,
    BIT_HAS_EXPTIME = 32, /* bits 6 and 7 are enum peer_value */
};
/* Byte 4: the optional fields that follow. */
enum {
    HAS_CLIENT_FLAGS = 1,
    HAS_EXPTIME = 2,
    HAS_CAS = 4,
    HAS_DELTA = 8,
    HAS_INITIAL = 16,
    HAS_OPCODE = 32, /* opcode and opaque: of binary and resp */
    HAS_META = 64,
    HAS_VALUE = 128, /* its length */
};

static unsigned
command_mask(const struct command *c)
{
    return (c->client_flags != 0 ? HAS_CLIENT_FLAGS : 0u) | (c->exptime != 0 ? HAS_EXPTIME : 0u) |
           (c->cas != 0 ? HAS_CAS : 0u) | (c->delta != 0 ? HAS_DELTA : 0u) |
           (c->initial != 0 ? HAS_INITIAL : 0u) |
           (c->protocol >= PROTO_BINARY ? HAS_OPCODE : 0u) |
           (c->protocol == PROTO_META ? HAS_META : 0u) | (c->has_value ? HAS_VALUE : 0u);
}

static void
put_meta(char **out, const struct command *c)
{
    const struct meta_args *m = &c->meta;
    bool same = slice_eq(m->key_sent, c->key);

    put(out, &m->has, sizeof m->has);
    put_u8(out, m->returned_count);
    put(out, m->returned, m->returned_count);
    put_u8(out, (unsigned char)m->mode);
    put_u8(out, m->at_t);
    put_u8(out, m->at_T);
    put_u8(out, m->at_N);
    put_u8(out, m->at_R);
    put(out, &m->ttl, sizeof m->ttl);
    put(out, &m->vivify_ttl, sizeof m->vivify_ttl);
    put(out, &m->recache_ttl, sizeof m->recache_ttl);
    put(out, &m->new_cas, sizeof m->new_cas);
    put_u8(out, (unsigned)m->opaque.len);
    put(out, m->opaque.len > 0 ? m->opaque.ptr : "", m->opaque.len);
    put_u8(out, same ? 0 : (unsigned)m->key_sent.len);
    put(out, same ? "" : m->key_sent.ptr, same ? 0 : m->key_sent.len);
}

size_t
peer_write_command(const struct command *c, enum peer_value value, char *out)
{
    unsigned mask = command_mask(c);
    char *p = out;

    assert(op_rows[c->op].wire != 0 && c->key.len <= KEY_MAX);
    assert((value != PEER_VALUE_NONE) == c->has_value);
    put_u8(&p, op_rows[c->op].wire | (c->request != 0 ? BIT_REQUEST : 0u));
    put_u8(&p, (unsigned)c->protocol | (c->quiet ? BIT_QUIET : 0u) | (c->last ? BIT_LAST : 0u) |
                   (c->key_binary ? BIT_KEY_BINARY : 0u) |
                   (c->has_exptime ? BIT_HAS_EXPTIME : 0u) | (unsigned)value << 6);
    put_u8(&p, (unsigned)c->key.len);
    put_u8(&p, mask);
    if (c->request != 0) {
        put(&p, &c->request, sizeof c->request);
    }
    if (mask != 0) {
        put(&p, &c->client_flags, mask & HAS_CLIENT_FLAGS ? sizeof c->client_flags : 0);
        put(&p, &c->exptime, mask & HAS_EXPTIME ? sizeof c->exptime : 0);
        put(&p, &c->cas, mask & HAS_CAS ? sizeof c->cas : 0);
        put(&p, &c->delta, mask & HAS_DELTA ? sizeof c->delta : 0);
        put(&p, &c->initial, mask & HAS_INITIAL ? sizeof c->initial : 0);
        put(&p, &c->opcode, mask & HAS_OPCODE ? sizeof c->opcode : 0);
        put(&p, &c->opaque, mask & HAS_OPCODE ? sizeof c->opaque : 0);
        put(&p, &c->value_len, mask & HAS_VALUE ? sizeof c->value_len : 0);
        if (mask & HAS_META) {
            put_meta(&p, c);
        }
    }
    put(&p, c->key.len > 0 ? c->key.ptr : "", c->key.len);
    assert((size_t)(p - out) <= PEER_COMMAND_MAX);
    return (size_t)(p - out);
}

enum op
peer_skip_plain(struct slice *body, enum protocol *ret)
{
    const unsigned char *head = (const unsigned char *)body->ptr;
    enum op op = head[0] < BIT_REQUEST ? (enum op)op_of_wire[head[0]] : OP_ERROR;
    unsigned mask = head[3];
    uint32_t fields = 4, value_len = 0;

    if (op != OP_GET && op != OP_GETS && op != OP_SET) {
        return OP_ERROR;
    }
    if (mask != 0) {
        if (mask & HAS_CAS) {
            return OP_ERROR;
        }
        fields += (mask & HAS_CLIENT_FLAGS ? 4u : 0) + (mask & HAS_EXPTIME ? 8u : 0) +
                  (mask & HAS_DELTA ? 8u : 0) + (mask & HAS_INITIAL ? 8u : 0) +
                  (mask & HAS_OPCODE ? 5u : 0);
        if (head[1] >> 6 == PEER_VALUE_HERE) {
            memcpy(&value_len, head + fields, sizeof value_len);
        }
        fields += mask & HAS_VALUE ? 4u : 0;
    }
    *ret = (enum protocol)(head[1] & 3);
    *body = slice_from(*body, (size_t)fields + head[2] + value_len);
    return op;
}

/* True if the return flags are known and unique, which bounds the reply's size. */
static bool
letters_are_good(const struct meta_args *m)
{
    uint64_t seen = 0;

    for (unsigned i = 0; i < m->returned_count; i++) {
        char letter = m->returned[i];

        if (letter < 'A' || letter > 'z' || (seen & META_BIT(letter)) != 0) {
            return false;
        }
        seen |= META_BIT(letter);
    }
    return true;
}

static bool
take_meta(struct take *t, struct command *c)
{
    struct meta_args *m = &c->meta;

    *m = (struct meta_args){ 0 };
    take(t, &m->has, sizeof m->has);
    m->returned_count = take_u8(t);
    if (m->returned_count > META_FLAGS_MAX) {
        return false;
    }
    take(t, m->returned, m->returned_count);
    m->mode = (char)take_u8(t);
    m->at_t = take_u8(t);
    m->at_T = take_u8(t);
    m->at_N = take_u8(t);
    m->at_R = take_u8(t);
    take(t, &m->ttl, sizeof m->ttl);
    take(t, &m->vivify_ttl, sizeof m->vivify_ttl);
    take(t, &m->recache_ttl, sizeof m->recache_ttl);
    take(t, &m->new_cas, sizeof m->new_cas);
    m->opaque = take_bytes(t, take_u8(t));
    m->key_sent = take_bytes(t, take_u8(t));
    return !t->is_short && letters_are_good(m) && m->opaque.len <= OPAQUE_MAX &&
           m->key_sent.len <= KEY_MAX;
}

static void
take_fields(struct take *t, unsigned mask, struct command *c)
{
    take(t, &c->client_flags, mask & HAS_CLIENT_FLAGS ? sizeof c->client_flags : 0);
    take(t, &c->exptime, mask & HAS_EXPTIME ? sizeof c->exptime : 0);
    take(t, &c->cas, mask & HAS_CAS ? sizeof c->cas : 0);
    take(t, &c->delta, mask & HAS_DELTA ? sizeof c->delta : 0);
    take(t, &c->initial, mask & HAS_INITIAL ? sizeof c->initial : 0);
    take(t, &c->opcode, mask & HAS_OPCODE ? sizeof c->opcode : 0);
    take(t, &c->opaque, mask & HAS_OPCODE ? sizeof c->opaque : 0);
    take(t, &c->value_len, mask & HAS_VALUE ? sizeof c->value_len : 0);
}

/* True if protocol, fields and value are consistent with the command. */
static bool
command_is_good(const struct command *c, unsigned mask, unsigned protocol, enum peer_value value)
{
    bool meta = op_kind(c->op) == KIND_META;
    bool stores = op_has(c->op, CMD_VALUE | CMD_PAYLOAD);

    if (((mask & HAS_OPCODE) != 0) != (protocol >= PROTO_BINARY) ||
        (op_has(c->op, CMD_RESP_ONLY) && protocol != PROTO_RESP) ||
        ((mask & HAS_META) != 0) != (protocol == PROTO_META) ||
        meta != (protocol == PROTO_META)) {
        return false;
    }
    if (((mask & HAS_VALUE) != 0) != stores || stores != (value != PEER_VALUE_NONE)) {
        return false;
    }
    if (c->key.len == 0) { /* a payload is inline, because an item needs a key */
        return !op_has(c->op, CMD_KEY) && value <= PEER_VALUE_HERE;
    }
    return c->key.len <= KEY_MAX && op_has(c->op, CMD_KEY) && c->value_len <= VALUE_MAX;
}

enum peer_result
peer_read_command(struct slice *body, struct command *c, enum peer_value *value)
{
    struct take t = { .rest = *body };
    unsigned first = take_u8(&t), bits = take_u8(&t), key_len = take_u8(&t), mask = take_u8(&t);
    unsigned wire = first & ~BIT_REQUEST;

    if (op_of_wire[wire] == OP_ERROR) {
        return PEER_MALFORMED;
    }
    memset(c, 0, offsetof(struct command, meta));
    c->op = (enum op)op_of_wire[wire];
    c->protocol = (enum protocol)(bits & 3u);
    c->quiet = (bits & BIT_QUIET) != 0;
    c->last = (bits & BIT_LAST) != 0;
    c->key_binary = (bits & BIT_KEY_BINARY) != 0;
    c->has_exptime = (bits & BIT_HAS_EXPTIME) != 0;
    *value = (enum peer_value)(bits >> 6);
    c->has_value = *value != PEER_VALUE_NONE;
    if (first & BIT_REQUEST) {
        take(&t, &c->request, sizeof c->request);
    }
    if (mask != 0) {
        take_fields(&t, mask, c);
        if ((mask & HAS_META) != 0 && !take_meta(&t, c)) {
            return PEER_MALFORMED;
        }
    }
    c->key = take_bytes(&t, key_len);
    if (*value == PEER_VALUE_HERE) {
        c->value = take_bytes(&t, c->value_len);
    }
    if (t.is_short || !command_is_good(c, mask, bits & 3u, *value)) {
        return PEER_MALFORMED;
    }
    if (c->protocol == PROTO_META && c->meta.key_sent.len == 0) {
        c->meta.key_sent = c->key;
    }
    *body = t.rest;
    return PEER_OK;
}

/* -- replication ------------------------------------------------------------------------------- */

size_t
peer_write_records_head(int64_t now_ms, int64_t entry_stamp, char out[PEER_RECORDS_HEAD])
{
    assert(now_ms >= 0 && entry_stamp >= 0);
    memcpy(out, &now_ms, sizeof now_ms);
    memcpy(out + sizeof now_ms, &entry_stamp, sizeof entry_stamp);
    return PEER_RECORDS_HEAD;
}

void
peer_write_records_now(int64_t now_ms, char out[PEER_RECORDS_HEAD])
{
    assert(now_ms >= 0);
    memcpy(out, &now_ms, sizeof now_ms);
}

enum peer_result
peer_read_records_head(struct slice *body, int64_t *ret_ms, int64_t *ret_entry_stamp)
{
    struct take t = { .rest = *body };
    int64_t ms, entry_stamp;

    take(&t, &ms, sizeof ms);
    take(&t, &entry_stamp, sizeof entry_stamp);
    if (t.is_short || ms < 0 || entry_stamp < 0) {
        return PEER_MALFORMED;
    }
    *ret_ms = ms;
    *ret_entry_stamp = entry_stamp;
    *body = t.rest;
    return PEER_OK;
}

void
peer_write_page(const struct peer_page *g, char out[PEER_PAGE_HEAD])
{
    assert(g->now_ms >= 0 && g->flush_at >= 0);
    memcpy(out, &g->now_ms, 8);
    memcpy(out + 8, &g->as_of, 8);
    memcpy(out + 16, &g->flushed, 8);
    memcpy(out + 24, &g->flush_version, 8);
    memcpy(out + 32, &g->flush_at, 8);
}

enum peer_result
peer_read_page(struct slice *body, struct peer_page *ret)
{
    const uint64_t version_max = INT64_MAX;
    struct peer_page g;

    if (body->len < PEER_PAGE_HEAD) {
        return PEER_MALFORMED;
    }
    memcpy(&g.now_ms, body->ptr, 8);
    memcpy(&g.as_of, body->ptr + 8, 8);
    memcpy(&g.flushed, body->ptr + 16, 8);
    memcpy(&g.flush_version, body->ptr + 24, 8);
    memcpy(&g.flush_at, body->ptr + 32, 8);
    if (g.now_ms < 0 || g.flush_at < 0 || g.flush_at > RECORD_EXPIRES_MAX ||
        g.as_of > version_max || g.flushed > version_max || g.flush_version > version_max) {
        return PEER_MALFORMED;
    }
    *ret = g;
    *body = slice_from(*body, PEER_PAGE_HEAD);
    return PEER_OK;
}

void
peer_write_offer(const struct peer_offer *o, char out[PEER_OFFER_HEAD])
{
    peer_write_page(&o->page, out);
    peer_write_hash(o->from, out + PEER_PAGE_HEAD);
    peer_write_hash(o->clock, out + PEER_PAGE_HEAD + PEER_HASH);
}

enum peer_result
peer_read_offer(struct slice *body, struct peer_offer *ret)
{
    bool whole = peer_read_page(body, &ret->page) == PEER_OK &&
                 peer_read_hash(body, &ret->from) == PEER_OK &&
                 peer_read_hash(body, &ret->clock) == PEER_OK;

    return whole && ret->clock <= INT64_MAX ? PEER_OK : PEER_MALFORMED;
}

void
peer_write_resync(const struct peer_resync *q, char out[PEER_RESYNC_HEAD])
{
    assert(q->from != 0);
    memcpy(out, &q->goal, 8);
    memcpy(out + 8, &q->from, 8);
    memcpy(out + 16, &q->cursor, 8);
    memcpy(out + 24, &q->since, 8);
}

enum peer_result
peer_read_resync(struct slice *body, struct peer_resync *ret)
{
    struct peer_resync q;

    if (body->len < PEER_RESYNC_HEAD) {
        return PEER_MALFORMED;
    }
    memcpy(&q.goal, body->ptr, 8);
    memcpy(&q.from, body->ptr + 8, 8);
    memcpy(&q.cursor, body->ptr + 16, 8);
    memcpy(&q.since, body->ptr + 24, 8);
    if (q.from == 0) {
        return PEER_MALFORMED;
    }
    *ret = q;
    *body = slice_from(*body, PEER_RESYNC_HEAD);
    return PEER_OK;
}

void
peer_write_hash(uint64_t hash, char out[PEER_HASH])
{
    memcpy(out, &hash, sizeof hash);
}

enum peer_result
peer_read_hash(struct slice *body, uint64_t *ret_hash)
{
    if (body->len < PEER_HASH) {
        return PEER_MALFORMED;
    }
    memcpy(ret_hash, body->ptr, sizeof *ret_hash);
    *body = slice_from(*body, PEER_HASH);
    return PEER_OK;
}
