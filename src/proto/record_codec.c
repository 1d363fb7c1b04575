#include "proto/record_codec.h"
#include "base/panic.h"

/* -- validation -------------------------------------------------------------------------------- */

static inline bool
record_is_sound(const struct record *r)
{
    return r->key.len - 1 < KEY_MAX && r->value.len <= VALUE_MAX &&
           r->version - 1 < RECORD_VERSION_MAX && r->expires >= 0 &&
           r->expires <= RECORD_EXPIRES_MAX && r->heat <= RECORD_HEAT_MAX &&
           (r->tombstone ? r->value.len == 0 : !r->only_over) &&
           (!r->known || (r->value.len > 0 && !r->value.ptr));
}

/* -- encoding ---------------------------------------------------------------------------------- */

struct head {
    uint16_t flags;
    uint16_t key_len;
    uint32_t value_len;
    uint64_t version;
};
_Static_assert(sizeof(struct head) == RECORD_CODEC_HEAD &&
                   __BYTE_ORDER__ == __ORDER_LITTLE_ENDIAN__,
               "a head in memory is one on the wire");

enum {
    /* which fields follow the head, in this order */
    HAS_CLIENT_FLAGS = 1 << 0,
    HAS_EXPIRES = 1 << 1,
    HAS_TOUCHES = 1 << 2,
    HAS_CAS = 1 << 3,
    HAS_REQUEST = 1 << 4,
    HAS_FIELDS = (1 << 5) - 1,

    IS_TOMBSTONE = 1 << 5,
    IS_ONLY_OVER = 1 << 6,
    IS_STALE = 1 << 7,
    IS_WIN_SENT = 1 << 8,
    IS_KEY_BINARY = 1 << 9,
    IN_PARTS = 1 << 10, /* the value is sent in PARTs */
    HEAT_SHIFT = 11,
    IS_KNOWN = 1 << 13, /* the receiver already has the value */
    IS_NEW = 1 << 14,
    FLAGS_END = 1 << 15,

    IS_ELSEWHERE = IN_PARTS | IS_KNOWN,
};

static unsigned
record_fields(const struct record *r)
{
    return (r->client_flags != 0 ? HAS_CLIENT_FLAGS : 0u) | (r->expires != 0 ? HAS_EXPIRES : 0u) |
           (r->touches != 0 ? HAS_TOUCHES : 0u) | (r->cas != 0 ? HAS_CAS : 0u) |
           (r->request != 0 ? HAS_REQUEST : 0u);
}

static unsigned
record_flags(const struct record *r)
{
    unsigned marks = r->tombstone * IS_TOMBSTONE | r->only_over * IS_ONLY_OVER |
                     r->stale * IS_STALE | r->win_sent * IS_WIN_SENT |
                     r->key_binary * IS_KEY_BINARY | (unsigned)r->heat << HEAT_SHIFT |
                     r->is_new * IS_NEW;

    if (r->value.ptr == NULL && r->value.len > 0) {
        marks |= r->known ? IS_KNOWN : IN_PARTS;
    }
    /* Fast path: most records have no optional field. */
    if ((r->client_flags | (uint64_t)r->expires | r->touches | r->cas | r->request) != 0) {
        marks |= record_fields(r);
    }
    return marks;
}

static char *
field_put(char *p, const void *value, size_t n)
{
    memcpy(p, value, n);
    return p + n;
}

static char *
fields_put(char *p, const struct record *r, unsigned flags)
{
    if (flags & HAS_CLIENT_FLAGS) {
        p = field_put(p, &r->client_flags, sizeof r->client_flags);
    }
    if (flags & HAS_EXPIRES) {
        p = field_put(p, &r->expires, sizeof r->expires);
    }
    if (flags & HAS_TOUCHES) {
        p = field_put(p, &r->touches, sizeof r->touches);
    }
    if (flags & HAS_CAS) {
        p = field_put(p, &r->cas, sizeof r->cas);
    }
    if (flags & HAS_REQUEST) {
        p = field_put(p, &r->request, sizeof r->request);
    }
    return p;
}

size_t
record_codec_write(const struct record *r, char *out)
{
    unsigned flags = record_flags(r);
    struct head head = {
        .flags = (uint16_t)flags,
        .key_len = (uint16_t)r->key.len,
        .value_len = (uint32_t)r->value.len,
        .version = r->version,
    };
    char *p = field_put(out, &head, sizeof head);

    DEBUG_ASSERT(record_is_sound(r));
    if (flags & HAS_FIELDS) {
        p = fields_put(p, r, flags);
    }
    return (size_t)(field_put(p, r->key.ptr, r->key.len) - out);
}

void
record_codec_write_plain(size_t key_len, size_t value_len, uint64_t version, unsigned heat,
                         char out[RECORD_CODEC_HEAD])
{
    const struct head head = {
        .flags = (uint16_t)(heat << HEAT_SHIFT),
        .key_len = (uint16_t)key_len,
        .value_len = (uint32_t)value_len,
        .version = version,
    };

    DEBUG_ASSERT(key_len - 1 < KEY_MAX && value_len <= VALUE_MAX && heat <= RECORD_HEAT_MAX);
    memcpy(out, &head, sizeof head);
}

/* Consumes a field.  False if the input is too short. */
static bool
field_take(struct slice *rest, void *value, size_t n)
{
    if (rest->len < n) {
        return false;
    }
    memcpy(value, rest->ptr, n);
    *rest = slice_from(*rest, n);
    return true;
}

static bool
fields_take(struct slice *rest, struct record *r, unsigned flags)
{
    return (!(flags & HAS_CLIENT_FLAGS) ||
            field_take(rest, &r->client_flags, sizeof r->client_flags)) &&
           (!(flags & HAS_EXPIRES) || field_take(rest, &r->expires, sizeof r->expires)) &&
           (!(flags & HAS_TOUCHES) || field_take(rest, &r->touches, sizeof r->touches)) &&
           (!(flags & HAS_CAS) || field_take(rest, &r->cas, sizeof r->cas)) &&
           (!(flags & HAS_REQUEST) || field_take(rest, &r->request, sizeof r->request));
}

enum peer_result
record_codec_read(struct slice *body, struct record *ret)
{
    struct slice rest = *body;
    struct head head;
    size_t here; /* bytes of the inline value */

    if (!field_take(&rest, &head, sizeof head) || head.flags >= FLAGS_END) {
        return PEER_MALFORMED;
    }
    *ret = (struct record){
        .version = head.version,
        .heat = (uint8_t)(head.flags >> HEAT_SHIFT & RECORD_HEAT_MAX),
        .tombstone = (head.flags & IS_TOMBSTONE) != 0,
        .only_over = (head.flags & IS_ONLY_OVER) != 0,
        .stale = (head.flags & IS_STALE) != 0,
        .win_sent = (head.flags & IS_WIN_SENT) != 0,
        .key_binary = (head.flags & IS_KEY_BINARY) != 0,
        .is_new = (head.flags & IS_NEW) != 0,
        .known = (head.flags & IS_KNOWN) != 0,
    };
    if ((head.flags & HAS_FIELDS) && !fields_take(&rest, ret, head.flags)) {
        return PEER_MALFORMED;
    }
    here = head.flags & IS_ELSEWHERE ? 0 : head.value_len;
    if (rest.len < head.key_len || rest.len - head.key_len < here) {
        return PEER_MALFORMED;
    }
    ret->key = slice_of(rest.ptr, head.key_len);
    rest = slice_from(rest, head.key_len);
    ret->value = slice_of(head.flags & IS_ELSEWHERE ? NULL : rest.ptr, head.value_len);
    if (!record_is_sound(ret) || (head.flags & IS_ELSEWHERE) == IS_ELSEWHERE ||
        (head.flags & IN_PARTS && head.value_len == 0)) {
        return PEER_MALFORMED;
    }
    *body = slice_from(rest, here);
    return PEER_OK;
}
