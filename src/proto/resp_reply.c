/*
 * resp_reply.c - writes replies in the Redis protocol. Tested in t/unit/proto/resp.c.
 */
#include "proto/emit.h"
#include "base/num.h"
#include "proto/resp.h"

#define ABOUT_MAX 128 /* bytes of client input quoted in an error */

static const char *const refusals[RESP_REFUSALS] = {
    [RESP_ARITY] = "ERR wrong number of arguments for '%s' command",
    [RESP_SYNTAX] = "ERR syntax error",
    [RESP_NOT_INTEGER] = "ERR value is not an integer or out of range",
    [RESP_BAD_EXPIRE] = "ERR invalid expire time in '%s' command",
    [RESP_NO_DECREMENT] = "ERR decrement would overflow",
    [RESP_NO_DATABASE] = "ERR DB index is out of range",
    [RESP_BAD_OPTION] = "ERR Unsupported option %s",
    [RESP_OPTIONS_NX] = "ERR NX and XX, GT or LT options at the same time are not compatible",
    [RESP_OPTIONS_GT] = "ERR GT and LT options at the same time are not compatible",
    [RESP_BAD_KEY] = "ERR a key must not be empty",
    [RESP_TOO_LONG] = "ERR the value is larger than item_size_max",
    [RESP_UNAUTH] = "NOAUTH Authentication required.",
    [RESP_BAD_CURSOR] = "ERR invalid cursor",
    [RESP_LONG_PATTERN] = "ERR a pattern may have 512 bytes",
    [RESP_NO_WATCH] = "ERR WATCH is not supported; use SET with IFEQ, or DELIFEQ",
    [RESP_MULTI_NESTED] = "ERR MULTI calls can not be nested",
    [RESP_MULTI_LONG] = "ERR the commands after MULTI exceed item_size_max plus 16 MiB",
    [RESP_EXEC_ALONE] = "ERR EXEC without MULTI",
    [RESP_DISCARD_ALONE] = "ERR DISCARD without MULTI",
    [RESP_EXEC_ABORTED] = "EXECABORT Transaction discarded because of previous errors.",
    [RESP_OTHER_DATABASE] = "ERR only database 0 exists; commands are refused until SELECT 0",
    [RESP_BAD_CONDITION] = "ERR Invalid condition. Use IFEQ, IFNE, IFDEQ, or IFDNE",
    [RESP_BAD_DIGEST] = "ERR must be exactly 16 hexadecimal characters",
    [RESP_DELEX_ARITY] = "ERR wrong number of arguments for 'delex' command",
    [RESP_DENIED] = "NOPERM access denied: this tenant lacks the right to a key of the command",
    [RESP_WRONG_COUNT] = "ERR Protocol error: invalid multibulk length",
    [RESP_WRONG_BULK] = "ERR Protocol error: invalid bulk length",
    [RESP_WRONG_SIGIL] = "ERR Protocol error: expected '$', got '%s'",
    [RESP_WRONG_QUOTES] = "ERR Protocol error: unbalanced quotes in request",
    [RESP_WRONG_INLINE] = "ERR Protocol error: too big inline request",
    [RESP_WEB_PAGE] = "ERR Protocol error: this is no port for HTTP",
    [RESP_UNAUTH_COUNT] = "ERR Protocol error: unauthenticated multibulk length",
    [RESP_UNAUTH_BULK] = "ERR Protocol error: unauthenticated bulk length",
    [RESP_NO_REPLY_MODE] = "ERR CLIENT REPLY is not supported; closing the connection",
};

/* -- errors ------------------------------------------------------------------------------------ */

/* Quotes client input on one line. */
static char *
emit_about(char *p, struct slice about)
{
    size_t n = about.len < ABOUT_MAX ? about.len : ABOUT_MAX;

    for (size_t i = 0; i < n; i++) {
        *p++ = about.ptr[i] == '\r' || about.ptr[i] == '\n' ? ' ' : about.ptr[i];
    }
    return p;
}

static char *
emit_refusal(char *p, uint32_t why, struct slice about)
{
    const char *text = refusals[why < RESP_REFUSALS ? why : RESP_SYNTAX];
    const char *gap = strstr(text, "%s");

    *p++ = '-';
    if (gap) {
        p = emit_bytes(p, text, (size_t)(gap - text));
        p = emit_about(p, about);
        text = gap + 2;
    }
    return emit_line(p, text);
}

/* Client libraries classify errors by their first word. */
static char *
emit_error(char *p, enum reply_code code)
{
    const char *text = reply_text(code), *space = strchr(text, ' ');

    switch ((int)code) {
    case RPL_NON_NUMERIC:
        return emit_refusal(p, RESP_NOT_INTEGER, SLICE(""));
    case RPL_TOO_LARGE:
        return emit_refusal(p, RESP_TOO_LONG, SLICE(""));
    case RPL_NO_MEMORY:
    case RPL_NO_MEMORY_READ:
    case RPL_NO_MEMORY_ITEM:
    case RPL_NO_MEMORY_INCR:
        p = EMIT(p, "-OOM");
        break;
    case RPL_RECOVERING:
    case RPL_JOINING:
    case RPL_TENANT_EARLY:
        p = EMIT(p, "-LOADING");
        break;
    case RPL_READ_ONLY:
        p = EMIT(p, "-READONLY");
        break;
    case RPL_NO_QUORUM:
    case RPL_NOT_COPIED:
        p = EMIT(p, "-NOREPLICAS");
        break;
    default:
        p = reply_is_denial(code) ? EMIT(p, "-NOPERM") : EMIT(p, "-ERR");
        break;
    }
    return emit_line(p, space ? space : " refused");
}

/* -- parts ------------------------------------------------------------------------------------- */

/* How a part failed. */
enum {
    FAILED_KEY = 'k',
    FAILED_VALUE = 'v',
    FAILED_MEMORY = 'm',
    FAILED_RIGHT = 'r',
    FAILED_NODE = '!',
};

static char
part_failure(const struct command *c, enum reply_code code)
{
    switch ((int)code) {
    case RPL_REDIS_REFUSED:
        return c->opaque == RESP_BAD_KEY ? FAILED_KEY : FAILED_VALUE;
    case RPL_TOO_LARGE:
        return FAILED_VALUE;
    case RPL_NO_MEMORY:
        return FAILED_MEMORY;
    default:
        return reply_is_denial(code) || code == RPL_TENANT_UNNAMED ? FAILED_RIGHT : FAILED_NODE;
    }
}

void
resp_sum_add(struct resp_sum *s, struct slice answers)
{
    for (size_t i = 0; i < answers.len; i++) {
        char ch = answers.ptr[i];

        s->count += ch == '1';
        if (s->failed == 0 && ch != '0' && ch != '1') {
            s->failed = ch;
        }
    }
}

size_t
resp_write_sum(const struct resp_sum *s, enum redis_verb verb, char *out)
{
    char *p = out;

    switch (s->failed) {
    case 0:
        if (verb == REDIS_MSET) {
            p = EMIT(p, "+OK\r\n");
        } else {
            *p++ = ':';
            p = emit_u64(p, s->count);
            p = EMIT(p, "\r\n");
        }
        break;
    case FAILED_KEY:
        p = emit_refusal(p, RESP_BAD_KEY, SLICE(""));
        break;
    case FAILED_VALUE:
        p = emit_refusal(p, RESP_TOO_LONG, SLICE(""));
        break;
    case FAILED_RIGHT:
        p = emit_refusal(p, RESP_DENIED, SLICE(""));
        break;
    case FAILED_MEMORY:
        p = emit_error(p, RPL_NO_MEMORY);
        break;
    default:
        p = emit_line(p, "-ERR not done for all keys: some failed at their primary");
        break;
    }
    return (size_t)(p - out);
}

/* -- replies ----------------------------------------------------------------------------------- */

static char *
emit_none(char *p, const struct command *c)
{
    return c->opcode & RESP_THREE ? EMIT(p, "_\r\n") : EMIT(p, "$-1\r\n");
}

static char *
emit_number(char *p, int64_t number)
{
    *p++ = ':';
    p = emit_i64(p, number);
    return EMIT(p, "\r\n");
}

/* True for a miss or a failed condition. */
static inline bool
code_is_no(enum reply_code code)
{
    return code == RPL_MISS || code == RPL_NOT_FOUND || code == RPL_NOT_STORED ||
           code == RPL_EXISTS;
}

static char *
emit_time(char *p, uint64_t ms)
{
    p = EMIT(p, "*2\r\n");
    for (unsigned i = 0; i < 2; i++) {
        char digits[NUM_PRINT_MAX];
        size_t n = (size_t)(emit_u64(digits, i == 0 ? ms / 1000 : ms % 1000 * 1000) - digits);

        *p++ = '$';
        p = emit_u64(p, n);
        p = EMIT(p, "\r\n");
        p = emit_bytes(p, digits, n);
        p = EMIT(p, "\r\n");
    }
    return p;
}

static char *
emit_answer(char *p, const struct command *c, const struct reply *r)
{
    bool no = code_is_no(r->code);

    switch (c->opcode & RESP_SHAPES) {
    case RESP_STATUS:
        return no ? emit_none(p, c) : EMIT(p, "+OK\r\n");
    case RESP_FLAG:
        return emit_number(p, !no);
    case RESP_PART:
        *p++ = no ? '0' : '1';
        return p;
    case RESP_NUMBER:
        return emit_number(p, (int64_t)r->number);
    case RESP_LENGTH:
        /* APPEND fails only if the value would be too large. */
        return r->code == RPL_NOT_STORED ? emit_refusal(p, RESP_TOO_LONG, SLICE(""))
                                         : emit_number(p, no ? 0 : r->value_len);
    case RESP_TTL:
        return emit_number(p, no ? -2 : r->ttl < 0 ? -1 : r->ttl / 1000);
    case RESP_PTTL:
        return emit_number(p, no ? -2 : r->ttl < 0 ? -1 : r->ttl);
    case RESP_LIST:
        *p++ = '*';
        p = emit_u64(p, c->delta);
        return EMIT(p, "\r\n");
    case RESP_PONG:
        return EMIT(p, "+PONG\r\n");
    case RESP_RAW: /* only a node that is still loading has a miss in place of the reply */
        return emit_error(p, RPL_RECOVERING);
    case RESP_TYPE:
        return no ? EMIT(p, "+none\r\n") : EMIT(p, "+string\r\n");
    case RESP_TIME:
        return emit_time(p, c->delta);
    default:
        return emit_none(p, c);
    }
}

size_t
resp_write_head(const struct command *c, const struct reply *r, char *out)
{
    char *p = out;

    if (r->code == RPL_HIT) {
        if ((c->opcode & RESP_SHAPES) == RESP_RAW) {
            return 0;
        }
        *p++ = '$';
        p = emit_u64(p, r->value_len);
        p = EMIT(p, "\r\n");
    } else if (r->code == RPL_BLOB || r->code == RPL_CLOSE || r->code == RPL_NOTHING) {
        return 0;
    } else if (!reply_is_error(r->code)) {
        p = emit_answer(p, c, r);
    } else if ((c->opcode & RESP_SHAPES) == RESP_PART) {
        *p++ = part_failure(c, r->code);
    } else if (r->code == RPL_REDIS_REFUSED) {
        p = emit_refusal(p, c->opaque, c->args);
    } else {
        p = emit_error(p, r->code);
    }
    return (size_t)(p - out);
}

size_t
resp_write_tail(const struct command *c, const struct reply *r, char *out)
{
    (void)r;
    return (c->opcode & RESP_SHAPES) == RESP_RAW ? 0 : (size_t)(EMIT(out, "\r\n") - out);
}
