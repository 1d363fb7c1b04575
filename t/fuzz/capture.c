/*
 * capture.c - fuzzes the reassembly of captured packets: only whole, allowed commands come out.
 *
 * The first byte selects the link type. Each packet follows its length, which is one byte.
 *
 * parser: src/proto/capture.c src/proto/tcp_segment.c
 */
#include "proto/capture.h"
#include "proto/binary.h"
#include "proto/text.h"
#include <assert.h>
#include <stdlib.h>

int LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t len);

static size_t told_bytes;

/* Parses the bytes as a server would. */
static void
tell(void *arg, enum capture_event e, struct capture_flow *f, struct slice in)
{
    const struct capture *capture = arg;
    struct text_parser parser = { 0 };
    struct command c;
    size_t used = 0, n;

    assert(f >= capture->flow && f < capture->flow + CAPTURE_FLOWS);
    if (e != CAPTURE_COMMAND) {
        return;
    }
    bool is_binary = (uint8_t)in.ptr[0] == BINARY_REQUEST;

    do {
        assert(is_binary ? binary_parse(in, &c, &n) == BINARY_CMD
                         : text_parse(&parser, slice_from(in, used), &c, &n) == TEXT_CMD);
        used += n;
    } while (parser.in_keys);
    assert(used + (c.has_value ? c.value_len + (is_binary ? 0 : 2) : 0) == in.len);
    assert(c.key.len > 0 || c.op == OP_NOOP || c.op == OP_META_NOOP || c.op == OP_FLUSH_ALL);
    assert(op_kind(c.op) != KIND_ADMIN || c.op == OP_NOOP || c.op == OP_FLUSH_ALL);
    told_bytes += in.len;
}

int
LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t len)
{
    static const enum tcp_segment_link links[] = { LINK_ETHERNET, LINK_COOKED, LINK_COOKED2 };
    static struct capture c;

    memset(&c, 0, sizeof c);
    c.tell = tell;
    c.arg = &c;
    told_bytes = 0;
    for (size_t at = 1; at < len && bytes[at] < len - at; at += 1u + bytes[at]) {
        char *copy = malloc(bytes[at] + !bytes[at]); /* so that a read behind the packet is seen */

        assert(copy);
        memcpy(copy, bytes + at + 1, bytes[at]);
        capture_add(&c, links[bytes[0] % 3], slice_of(copy, bytes[at]));
        free(copy);
    }
    for (size_t i = 0; i < CAPTURE_FLOWS; i++) {
        if (c.flow[i].id != 0) {
            capture_end(&c, &c.flow[i]);
        }
    }
    assert(c.held_bytes == 0 && told_bytes <= len);
    return 0;
}
