#include "proto/login_request.h"
#include "proto/binary.h"

#define MECHANISM     "PLAIN"
#define SASL_AUTH     0x21
#define AUTHENTICATED "\x81\x21\0\0\0\0\0\0\0\0\0\x0d\0\0\0\0\0\0\0\0\0\0\0\0Authenticated"
#define HEAD_MAX      128 /* bytes beside the name and the password */

static bool
room_make(struct buf *out, struct slice user, struct slice password)
{
    return buf_reserve(out, HEAD_MAX + user.len + password.len);
}

bool
login_request_text(struct buf *out, struct slice user, struct slice password,
                   struct slice *ret_welcome)
{
    *ret_welcome = SLICE("STORED\r\n");
    return room_make(out, user, password) &&
           buf_printf(out, "set auth 0 -1 %zu\r\n%.*s %.*s\r\n", user.len + 1 + password.len,
                      (int)user.len, user.ptr, (int)password.len, password.ptr);
}

bool
login_request_binary(struct buf *out, struct slice user, struct slice password,
                     struct slice *ret_welcome)
{
    /* RFC 4616: empty authorization identity, user, password. */
    size_t key = sizeof MECHANISM - 1, body = key + 2 + user.len + password.len;
    char head[BINARY_HEADER] = { (char)BINARY_REQUEST, SASL_AUTH, 0, (char)key };

    head[10] = (char)(body >> 8);
    head[11] = (char)body;
    *ret_welcome = SLICE(AUTHENTICATED);
    return room_make(out, user, password) && buf_add(out, head, sizeof head) &&
           buf_add(out, MECHANISM "\0", key + 1) && buf_add(out, user.ptr, user.len) &&
           buf_add(out, "", 1) && buf_add(out, password.ptr, password.len);
}

bool
login_request_resp(struct buf *out, struct slice user, struct slice password,
                   struct slice *ret_welcome)
{
    *ret_welcome = SLICE("+OK\r\n");
    return room_make(out, user, password) &&
           buf_printf(out, "*3\r\n$4\r\nAUTH\r\n$%zu\r\n%.*s\r\n$%zu\r\n%.*s\r\n", user.len,
                      (int)user.len, user.ptr, password.len, (int)password.len, password.ptr);
}
