/*
 * https_redirect.c - fuzzes the redirect of a plain request: the reply is complete, and the client
 * cannot add a line to it.
 *
 * parser: src/admin/https_redirect.c
 */
#include "admin/https_redirect.h"
#include <assert.h>
#include <stdint.h>

#define REPLY_LINES 7

int LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t len);

int
LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t len)
{
    char reply[HTTPS_REDIRECT_MAX];
    unsigned lines = 0;

    if (https_redirect_answer(slice_of(bytes, len), reply) == HTTPS_REDIRECT_ANSWERED) {
        for (const char *at = reply; *at != '\0'; at++) {
            lines += *at == '\n';
        }
        assert(lines == REPLY_LINES && reply[strlen(reply) - 1] == '\n');
    }
    return 0;
}
