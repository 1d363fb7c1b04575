#include "proto/text.h"
#include "base/num.h"
#include "encoding/tokenize.h"
#include "proto/meta.h"
#include <assert.h>

#define LINE_MIN      4          /* bytes with the line end; memcached takes nothing shorter */
#define BLANKS_MAX    100        /* leading blanks that a long get line may have */
#define VALUE_LEN_MAX 2147483645 /* bytes that a storage line may announce: 2^31 - 3 */

/* -- words ------------------------------------------------------------------------------------- */

/* True if the line starts with the literal. */
#define STARTS(line, literal) \
    ((line).len >= sizeof(literal) - 1 && memcmp((line).ptr, (literal), sizeof(literal) - 1) == 0)

/* Zeroes the common members in three pieces, which compile to a few stores each.  For a single
 * memset() gcc emits "rep stos", which is slower than finding the line end. */
static inline void
text_reset(struct command *c)
{
    enum { PIECE = 8 * sizeof(void *), REST = offsetof(struct command, meta) - PIECE - PIECE };
    char *p = (char *)c;

    _Static_assert(REST > 0 && REST <= 64, "the pieces fit");
    memset(p, 0, PIECE);
    memset(p + PIECE, 0, PIECE);
    memset(p + PIECE + PIECE, 0, REST);
}

static void
text_fail(struct command *c, enum reply_code code)
{
    c->op = OP_ERROR;
    c->error = code;
}

/* Cuts "noreply" off if that is the last word. */
static inline bool
text_cut_noreply(struct slice *rest)
{
    static const char word[] = "noreply";
    const size_t n = sizeof word - 1;

    while (rest->len > 0 && rest->ptr[rest->len - 1] == ' ') {
        rest->len--;
    }
    if (rest->len < n || memcmp(rest->ptr + rest->len - n, word, n) != 0 ||
        (rest->len > n && rest->ptr[rest->len - n - 1] != ' ')) {
        return false;
    }
    rest->len -= n;
    return true;
}

static bool
text_key_ok(struct slice key)
{
    return key.len - 1 < KEY_MAX; /* length 0 wraps around */
}

/* -- retrieval --------------------------------------------------------------------------------- */

/* Yields the next key of a validated line. */
static void
text_next_key(struct text_parser *p, struct slice in, struct command *ret, size_t *used)
{
    struct slice rest = slice_of(in.ptr, p->keys_len);

    assert(p->keys_len < in.len);
    text_reset(ret);
    ret->op = p->op;
    ret->protocol = PROTO_TEXT;
    ret->exptime = p->exptime;
    ret->has_exptime = p->op == OP_GAT || p->op == OP_GATS;
    ret->key = token_key(&rest);
    assert(text_key_ok(ret->key));
    token_skip(&rest);
    if (rest.len > 0) {
        *used = p->keys_len - rest.len;
        p->keys_len = rest.len;
        return;
    }
    *used = p->keys_len + (in.ptr[p->keys_len] == '\r' ? 2 : 1);
    ret->last = true;
    p->in_keys = false;
}

static bool
text_keys_ok(struct slice rest)
{
    while (rest.len > 0) {
        if (!text_key_ok(token_key(&rest))) {
            return false;
        }
        token_skip(&rest);
    }
    return true;
}

/* rest is the line after the command name. */
static inline __attribute__((always_inline)) void
text_retrieve(struct text_parser *p, struct slice rest, struct command *c)
{
    c->key = token_key(&rest);
    token_skip(&rest);
    if (!text_key_ok(c->key) || (rest.len > 0 && !text_keys_ok(rest))) {
        text_fail(c, RPL_BAD_FORMAT);
        return;
    }
    if (rest.len == 0) {
        c->last = true;
        return;
    }
    p->in_keys = true;
    p->op = c->op;
    p->exptime = c->exptime;
    p->keys_len = rest.len;
}

static void
text_retrieve_touch(struct text_parser *p, struct slice rest, struct command *c)
{
    struct slice exptime = token_next(&rest);
    int32_t seconds;

    token_skip(&rest);
    if (rest.len == 0) {
        text_fail(c, RPL_BAD_FORMAT);
        return;
    }
    if (!num_token_i32(exptime, &seconds)) {
        text_fail(c, RPL_BAD_EXPTIME);
        return;
    }
    c->exptime = seconds;
    c->has_exptime = true;
    text_retrieve(p, rest, c);
}

/* -- storage ----------------------------------------------------------------------------------- */

/* As num_parse_i64(), but only the low 32 bits count, with their sign, as in memcached. */
static bool
text_exptime(struct slice text, int64_t *ret)
{
    if (!num_parse_i64(text, ret)) {
        return false;
    }
    *ret = (int32_t)(uint32_t)*ret;
    return true;
}

/* Reads one space and 1 to 9 digits, and advances *at.  Returns false for anything else. */
static inline bool
text_short_number(const char **at, const char *end, uint32_t *ret)
{
    const char *p = *at;

    if (p == end || *p != ' ') {
        return false;
    }
    const char *first = ++p;
    for (*ret = 0; p != end && *p >= '0' && *p <= '9'; p++) {
        *ret = *ret * 10 + (uint32_t)(*p - '0');
    }
    *at = p;
    return p != first && p - first <= 9;
}

/* Fast path: only three short numbers follow a valid key.  Returns false for all other lines. */
static inline bool
text_store_usual(struct slice rest, struct command *c)
{
    const char *at = rest.ptr, *end = at + rest.len;
    uint32_t flags, exptime, bytes;

    _Static_assert(VALUE_LEN_MAX >= 999999999, "a short number is a valid length");
    if (c->op == OP_CAS || !text_key_ok(c->key) || !text_short_number(&at, end, &flags) ||
        !text_short_number(&at, end, &exptime) || !text_short_number(&at, end, &bytes) ||
        at != end) {
        return false;
    }
    c->client_flags = flags;
    c->exptime = exptime;
    c->has_value = true;
    c->value_len = bytes;
    return true;
}

/* If the data length is readable, a bad line also discards the data.  Parsed as a command, the
 * data would cause an extra error reply.  Without a valid length, the end of the data is unknown.
 * The connection then closes, so that the data is never executed. */
static void
text_store(struct slice rest, struct command *c)
{
    struct slice flags, exptime, bytes, unique = { 0 };
    uint32_t value_len;
    bool good;

    c->key = token_key(&rest);
    c->quiet = text_cut_noreply(&rest);
    if (text_store_usual(rest, c)) {
        return;
    }
    flags = token_next(&rest);
    exptime = token_next(&rest);
    bytes = token_next(&rest);
    if (c->op == OP_CAS) {
        unique = token_next(&rest);
    }
    if (!num_token_u32(bytes, &value_len) || value_len > VALUE_LEN_MAX) {
        text_fail(c, RPL_BAD_FORMAT);
        c->quiet = false; /* memcached ignores "noreply" in a line that it cannot parse */
        c->close_after = true;
        return;
    }
    c->has_value = true;
    c->value_len = value_len;
    good = text_key_ok(c->key) && num_parse_u32(flags, &c->client_flags) &&
           text_exptime(exptime, &c->exptime) &&
           (c->op != OP_CAS || num_token_u64(unique, &c->cas));
    if (!good) {
        text_fail(c, RPL_BAD_FORMAT);
    } else if (c->op == OP_ADD) {
        c->has_exptime = meta_parse_restore(token_next(&rest), c);
    }
}

/* -- one key ----------------------------------------------------------------------------------- */

/* Old clients send "delete key 10", with an obsolete hold time.  It is ignored, as in memcached.
 * More words are refused, as before 1.6.45; libmemcached's memccapable requires that. */
static void
text_delete(struct slice rest, struct command *c)
{
    c->key = token_key(&rest);
    c->quiet = text_cut_noreply(&rest);
    (void)token_next(&rest);
    token_skip(&rest);
    if (rest.len > 0) {
        text_fail(c, RPL_BAD_DELETE);
    } else if (!text_key_ok(c->key)) {
        text_fail(c, RPL_BAD_FORMAT);
    }
}

/* Key and one number: incr, decr, touch. */
static void
text_modify(struct slice rest, struct command *c)
{
    struct slice number;
    int32_t seconds;

    c->key = token_key(&rest);
    c->quiet = text_cut_noreply(&rest);
    number = token_next(&rest);
    if (!text_key_ok(c->key) || number.len == 0) {
        text_fail(c, RPL_BAD_FORMAT);
    } else if (c->op != OP_TOUCH) {
        if (!num_token_u64(number, &c->delta)) {
            text_fail(c, RPL_BAD_DELTA);
        }
    } else if (num_token_i32(number, &seconds)) {
        c->exptime = seconds;
        c->has_exptime = true;
    } else {
        text_fail(c, RPL_BAD_EXPTIME);
    }
}

/* -- other commands ---------------------------------------------------------------------------- */

static void
text_flush(struct slice rest, struct command *c)
{
    struct slice exptime;
    int32_t seconds;

    c->quiet = text_cut_noreply(&rest);
    exptime = token_next(&rest);
    if (exptime.len == 0) {
        return;
    }
    if (!num_token_i32(exptime, &seconds)) {
        c->error = RPL_BAD_EXPTIME; /* still counted as a flush; the error for -F comes first */
        return;
    }
    c->exptime = seconds;
    c->has_exptime = true;
}

/* A number: verbosity, cache_memlimit.  otherwise: the reply if it is missing or invalid. */
static void
text_tune(struct slice rest, struct command *c, enum reply_code otherwise)
{
    uint32_t number;

    c->quiet = text_cut_noreply(&rest);
    if (num_token_u32(token_next(&rest), &number)) {
        c->delta = number;
    } else {
        text_fail(c, otherwise);
    }
}

/* The command of a word, or OP_ERROR. */
static enum op
text_op(struct slice word)
{
    for (unsigned i = 0; i < OPS; i++) {
        const char *known = op_word((enum op)i);

        if (known && word.len > 0 && known[0] == word.ptr[0] && slice_is(word, known)) {
            return (enum op)i;
        }
    }
    return OP_ERROR;
}

/* True for an HTTP request line.  Error replies must not be read as an HTTP response. */
static bool
text_is_http(struct slice line)
{
    size_t at;

    while (line.len > 0 && line.ptr[line.len - 1] == ' ') {
        line.len--;
    }
    for (at = line.len; at > 0 && line.ptr[at - 1] != ' '; at--) {
    }
    line = slice_from(line, at);
    return STARTS(line, "HTTP/");
}

/* Parses the arguments; c->op is already set. */
static void
text_operands(struct text_parser *p, struct slice rest, struct command *c)
{
    switch (op_kind(c->op)) {
    case KIND_RETRIEVE:
        if (c->op == OP_GAT || c->op == OP_GATS) {
            text_retrieve_touch(p, rest, c);
        } else {
            text_retrieve(p, rest, c);
        }
        return;
    case KIND_STORE:
        text_store(rest, c);
        return;
    case KIND_MODIFY:
        if (c->op == OP_DELETE) {
            text_delete(rest, c);
        } else {
            text_modify(rest, c);
        }
        return;
    case KIND_META:
        meta_parse(rest, c);
        return;
    case KIND_ADMIN:
        break;
    }
    token_skip(&rest);
    c->args = rest;
    if (c->op == OP_FLUSH_ALL) {
        text_flush(rest, c);
    } else if (c->op == OP_VERBOSITY) {
        text_tune(rest, c, RPL_BAD_FORMAT);
    } else if (c->op == OP_CACHE_MEMLIMIT) {
        text_tune(rest, c, RPL_ERROR);
    } else if (c->op == OP_LRU || c->op == OP_EXTSTORE ||
               (c->op == OP_SLABS && STARTS(rest, "automove "))) {
        /* "slabs reassign" rejects noreply as an extra argument. */
        c->quiet = text_cut_noreply(&c->args);
    } else if (c->op == OP_WATCH) {
        c->quiet = text_cut_noreply(&rest); /* "noreply" is no stream name: fails silently */
    }
}

/* Fast path: consumes the name of a frequent command.  Returns OP_ERROR for all others. */
static inline enum op
text_op_of_many(struct slice *line)
{
#define TRY(literal, id)                              \
    if (STARTS(*line, literal)) {                     \
        *line = slice_from(*line, sizeof literal - 1); \
        return id;                                    \
    }
    TRY("get ", OP_GET)
    TRY("mg ", OP_META_GET)
    TRY("set ", OP_SET)
    TRY("gets ", OP_GETS)
    TRY("ms ", OP_META_SET)
    TRY("incr ", OP_INCR)
    TRY("delete ", OP_DELETE)
    TRY("add ", OP_ADD)
    TRY("cas ", OP_CAS)
    TRY("decr ", OP_DECR)
    TRY("touch ", OP_TOUCH)
    TRY("gat ", OP_GAT)
    TRY("md ", OP_META_DELETE)
    TRY("ma ", OP_META_ARITH)
#undef TRY
    return OP_ERROR;
}

/* A whole line without its end. */
static enum text_result
text_line(struct text_parser *p, struct slice line, struct command *c)
{
    struct slice rest = line;

    c->op = text_op_of_many(&rest);
    if (c->op == OP_GET) {
        text_retrieve(p, rest, c);
        return TEXT_CMD;
    }
    if (c->op != OP_ERROR) {
        text_operands(p, rest, c);
        return TEXT_CMD;
    }
    if (line.len > 0 && *line.ptr == ' ') {
        text_fail(c, RPL_ERROR);
        return TEXT_CMD;
    }
    c->op = text_op(token_next(&rest));
    if (c->op != OP_ERROR) {
        text_operands(p, rest, c);
        return TEXT_CMD;
    }
    text_fail(c, RPL_ERROR);
    return text_is_http(line) ? TEXT_CLOSE : TEXT_CMD;
}

/* -- lines ------------------------------------------------------------------------------------- */

/* A get line of GET_LINE_MAX or more. */
static enum text_result
text_too_long(struct slice in, struct command *ret, size_t *used)
{
    text_reset(ret);
    text_fail(ret, RPL_LINE_TOO_LONG);
    ret->close_after = true;
    *used = in.len;
    return TEXT_CMD;
}

/* Handles input without a line end. */
static enum text_result
text_unfinished(struct text_parser *p, struct slice in, struct command *ret, size_t *used)
{
    struct slice line = in;

    p->line_seen = in.len;
    if (in.len <= LINE_MAX_BYTES) {
        return TEXT_MORE;
    }
    token_skip(&line);
    if (in.len - line.len > BLANKS_MAX || !(STARTS(line, "get ") || STARTS(line, "gets "))) {
        return TEXT_CLOSE;
    }
    return in.len < GET_LINE_MAX ? TEXT_MORE : text_too_long(in, ret, used);
}

enum text_result
text_parse(struct text_parser *p, struct slice in, struct command *ret, size_t *used)
{
    const char *end = NULL;
    enum text_result result;
    struct slice line;

    if (p->in_keys) {
        text_next_key(p, in, ret, used);
        return TEXT_CMD;
    }
    assert(p->line_seen <= in.len);
    if (p->line_seen < in.len) {
        end = memchr(in.ptr + p->line_seen, '\n', in.len - p->line_seen);
    }
    if (!end) {
        return text_unfinished(p, in, ret, used);
    }
    p->line_seen = 0;
    line = slice_of(in.ptr, (size_t)(end - in.ptr));
    if (line.len >= GET_LINE_MAX) {
        return text_too_long(in, ret, used);
    }
    text_reset(ret);
    ret->protocol = PROTO_TEXT;
    if (line.len + 1 < LINE_MIN) {
        text_fail(ret, RPL_BAD_FORMAT);
        *used = line.len + 1;
        return TEXT_CMD;
    }
    *used = line.len + 1;
    if (line.ptr[line.len - 1] == '\r') {
        line.len--;
    }
    result = text_line(p, line, ret);
    if (p->in_keys) {
        *used = line.len - p->keys_len;
    }
    return result;
}

bool
text_parse_http(struct slice in, struct command *ret)
{
    const char *end = memchr(in.ptr, '\n', in.len);
    struct slice rest = slice_from(in, end ? (size_t)(end + 1 - in.ptr) : in.len);
    struct slice name = token_next(&rest);

    if (name.len < 2 || name.ptr[name.len - 1] != ':' || memchr(name.ptr, '\n', name.len)) {
        return false;
    }
    text_reset(ret);
    ret->protocol = PROTO_TEXT;
    text_fail(ret, RPL_HTTP);
    ret->close_after = true;
    return true;
}
