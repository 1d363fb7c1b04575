/*
 * fuzz_requests.h - appends one of a few valid client requests, selected by a fuzzer's byte.
 */
#pragma once
#include "frames.h"

#define FUZZ_REQUESTS_LONG 70000 /* bytes of a value that nodes send in parts */

/* A key of the client's node, and one of each other node. */
struct fuzz_requests_keys {
    char own[64], near[64], far[64];
};

static inline void
fuzz_requests_packet(struct buf *out, unsigned opcode, const char *key, size_t extras, size_t value)
{
    char head[24] = { (char)0x80, (char)opcode, 0, (char)strlen(key), (char)extras };
    char zero[64] = { 0 };
    size_t body = extras + strlen(key) + value;

    head[10] = (char)(body >> 8);
    head[11] = (char)body;
    frames_add(out, head, sizeof head);
    frames_add(out, zero, extras);
    frames_add(out, key, strlen(key));
    frames_add(out, zero, value);
}

static inline void
fuzz_requests_binary(const struct fuzz_requests_keys *keys, unsigned which, struct buf *out)
{
    static const uint8_t opcode[] = { 0x00, 0x0d, 0x01, 0x11, 0x05, 0x0a, 0x08, 0x1d };
    static const uint8_t extras[] = { 0, 0, 8, 8, 20, 0, 0, 4 };
    const char *key = which & 8 ? keys->near : keys->far;
    unsigned n = which % 8;

    fuzz_requests_packet(out, opcode[n], opcode[n] == 0x0a || n == 6 ? "" : key, extras[n],
                         n == 2 || n == 3 ? 40 : 0);
}

static inline void
fuzz_requests_text(const struct fuzz_requests_keys *keys, unsigned which, struct buf *out)
{
    static char line[FUZZ_REQUESTS_LONG + 1000];
    const char *own = keys->own, *near = keys->near, *far = keys->far;
    const char *k = which & 64 ? near : far;
    int n = 0;

    switch (which % 12) {
    case 0:
        n = sprintf(line, "get %s\r\n", k);
        break;
    case 1:
        n = sprintf(line, "get %s %s %s %s\r\n", near, own, far, k);
        break;
    case 2:
        n = sprintf(line, "gets %s %s\r\ngats 9 %s\r\n", near, far, k);
        break;
    case 3:
        n = sprintf(line, "set %s 0 0 3\r\nabc\r\nget %s\r\n", k, k);
        break;
    case 4:
        n = sprintf(line, "set %s 0 0 3 noreply\r\nabc\r\ndelete %s noreply\r\n", k, near);
        break;
    case 5:
        n = sprintf(line, "mg %s s v k O1\r\nmg %s v q\r\nms %s 1 q\r\nx\r\nmn\r\n", k, far, k);
        break;
    case 6:
        n = sprintf(line, "flush_all\r\n");
        break;
    case 7: /* goes in parts */
        n = sprintf(line, "set %s 0 0 %d\r\n", k, FUZZ_REQUESTS_LONG);
        memset(line + n, 'v', FUZZ_REQUESTS_LONG);
        n += FUZZ_REQUESTS_LONG;
        n += sprintf(line + n, "\r\n");
        break;
    case 8:
        n = sprintf(line, "incr %s 1\r\nme %s\r\nma %s N0 v\r\n", k, k, k);
        break;
    case 9:
        n = sprintf(line, "set %s 0 0 5\r\nab", k); /* not whole */
        break;
    case 10:
        for (unsigned j = 0; j < 300; j++) {
            n += sprintf(line + n, "get %s\r\n", j % 2 ? near : far);
        }
        break;
    default:
        n = sprintf(line, "get %s\r\nquit\r\n", k);
        break;
    }
    frames_add(out, line, (size_t)n);
}
