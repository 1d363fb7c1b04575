#include "node/forward/reply_peek.h"
#include "proto/resp.h"

static inline bool
starts(struct slice reply, const char *text)
{
    return reply.len >= strlen(text) && memcmp(reply.ptr, text, strlen(text)) == 0;
}

/* Also for the meta protocol. */
static enum reply_peek
text_peek(struct slice reply)
{
    switch (reply.ptr[0]) {
    case 'N':
        return starts(reply, "NS") || starts(reply, "NOT_S") ? PEEK_NOT_STORED : PEEK_NOT_FOUND;
    case 'E':
        if (starts(reply, "EN")) {
            return PEEK_NOT_FOUND;
        }
        return starts(reply, "EX") ? PEEK_EXISTS : PEEK_ERROR;
    case 'S':
        return starts(reply, "ST") ? PEEK_YES : PEEK_ERROR;
    case 'C':
        return PEEK_ERROR;
    default:
        return PEEK_YES;
    }
}

enum reply_peek
reply_peek_result(unsigned result)
{
    static const enum reply_peek by_status[] = { PEEK_YES,   PEEK_NOT_FOUND, PEEK_EXISTS,
                                                 PEEK_ERROR, PEEK_ERROR,     PEEK_NOT_STORED };

    if (result == 0) {
        return PEEK_UNKNOWN;
    }
    return result <= sizeof by_status / sizeof *by_status ? by_status[result - 1] : PEEK_ERROR;
}

static enum reply_peek
binary_peek(struct slice reply)
{
    return reply.len >= BINARY_HEADER ? reply_peek_result(1u + (uint8_t)reply.ptr[7]) : PEEK_ERROR;
}

static enum reply_peek
resp_peek(const struct command *c, struct slice reply)
{
    unsigned shape = c->opcode & RESP_SHAPES;
    bool is_no = starts(reply, "$-") || starts(reply, "_") || starts(reply, "0") ||
                 starts(reply, "+none") ||
                 ((shape == RESP_FLAG || shape == RESP_PART) && starts(reply, ":0")) ||
                 (c->op == OP_LOOK && starts(reply, ":-2"));

    if (reply.ptr[0] == '-' || (reply.len == 1 && !is_no && reply.ptr[0] != '1')) {
        return PEEK_ERROR;
    }
    if (op_kind(c->op) != KIND_STORE) {
        return is_no ? PEEK_NOT_FOUND : PEEK_YES;
    }
    if (c->opaque & RESP_RETURN) { /* the reply is the old value */
        is_no = c->op != OP_SET && is_no == (c->op == OP_REPLACE);
    }
    return is_no ? PEEK_NOT_STORED : PEEK_YES;
}

enum reply_peek
reply_peek(const struct command *c, struct slice reply)
{
    if (c->protocol == PROTO_TEXT && c->quiet) {
        return PEEK_UNKNOWN;
    }
    if (reply.len == 0) {
        return op_has(c->op, CMD_MULTIGET) || c->op == OP_META_GET ? PEEK_NOT_FOUND : PEEK_YES;
    }
    if (c->protocol == PROTO_RESP) {
        return resp_peek(c, reply);
    }
    return c->protocol == PROTO_BINARY ? binary_peek(reply) : text_peek(reply);
}

/* Reads the digits after so many spaces. */
static uint32_t
number_after(struct slice text, unsigned spaces)
{
    uint32_t number = 0;
    size_t at = 0;

    for (; at < text.len && spaces > 0; at++) {
        spaces -= text.ptr[at] == ' ';
    }
    for (; at < text.len && text.ptr[at] >= '0' && text.ptr[at] <= '9'; at++) {
        number = 10 * number + (uint32_t)(text.ptr[at] - '0');
    }
    return number;
}

uint32_t
reply_peek_size(const struct command *c, struct slice reply)
{
    const unsigned char *b = (const unsigned char *)reply.ptr;

    if (c->protocol < PROTO_BINARY) {
        return starts(reply, "VA") ? number_after(reply, c->protocol == PROTO_META ? 1 : 3) : 0;
    }
    if (!reply_peek_has_value(c->protocol, reply)) {
        return 0;
    }
    if (c->protocol == PROTO_RESP) {
        return number_after(slice_from(reply, 1), 0);
    }
    uint32_t body = (uint32_t)b[8] << 24 | (uint32_t)b[9] << 16 | (uint32_t)b[10] << 8 | b[11];

    return body - b[4] - ((uint32_t)b[2] << 8 | b[3]); /* without extras and key */
}
