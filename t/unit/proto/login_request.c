#include "proto/login_request.h"

#include <criterion/criterion.h>
#include <criterion/new/assert.h>

static struct buf out;
static struct slice welcome;

static void
out_is(struct slice want)
{
    cr_expect(slice_eq(slice_of(out.ptr, out.len), want), "not %.*s", (int)want.len, want.ptr);
    buf_free(&out);
}

Test(login_request, text_and_resp_logins_are_encoded)
{
    cr_assert(login_request_text(&out, SLICE("me"), SLICE("my word"), &welcome));
    cr_expect(slice_is(welcome, "STORED\r\n"));
    out_is(SLICE("set auth 0 -1 10\r\nme my word\r\n"));
    cr_assert(login_request_resp(&out, SLICE("me"), SLICE("my word"), &welcome));
    cr_expect(slice_is(welcome, "+OK\r\n"));
    out_is(SLICE("*3\r\n$4\r\nAUTH\r\n$2\r\nme\r\n$7\r\nmy word\r\n"));
}

Test(login_request, binary_login_is_encoded)
{
    cr_assert(login_request_binary(&out, SLICE("me"), SLICE("my word"), &welcome));
    cr_expect(eq(sz, welcome.len, 24 + 13));
    out_is(SLICE("\x80\x21\0\5\0\0\0\0\0\0\0\x10\0\0\0\0\0\0\0\0\0\0\0\0PLAIN\0me\0my word"));
}
