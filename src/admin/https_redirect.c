#include "admin/https_redirect.h"
#include "base/lines.h"
#include <stdio.h>
#include <strings.h>

#define START      "GET / HTTP/1."
#define HOST_FIELD "host:"
#define HOST_MAX   260 /* bytes of a DNS name and a port */
#define HOST_BYTES "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-._:[]"

static enum https_redirect_outcome
reply_write(struct slice host, char reply[HTTPS_REDIRECT_MAX])
{
    char text[HOST_MAX + 1], body[HOST_MAX + 64];

    snprintf(text, sizeof text, "%.*s", (int)host.len, host.ptr);
    if (host.len == 0 || strspn(text, HOST_BYTES) != host.len) {
        return HTTPS_REDIRECT_REFUSED;
    }
    int len = snprintf(body, sizeof body, "This port has TLS; open https://%s/\n", text);

    /* Temporary, because the next node behind the same SSH tunnel may have no TLS. */
    snprintf(reply, HTTPS_REDIRECT_MAX,
             "HTTP/1.1 307 Temporary Redirect\r\nLocation: https://%s/\r\n"
             "Content-Type: text/plain\r\nContent-Length: %d\r\nConnection: close\r\n\r\n%s",
             text, len, body);
    return HTTPS_REDIRECT_ANSWERED;
}

enum https_redirect_outcome
https_redirect_answer(struct slice request, char reply[HTTPS_REDIRECT_MAX])
{
    struct slice host = SLICE("");

    if (!slice_starts(request, SLICE(START))) {
        return slice_starts(SLICE(START), request) ? HTTPS_REDIRECT_INCOMPLETE
                                                   : HTTPS_REDIRECT_REFUSED;
    }
    while (request.len > 0 && memchr(request.ptr, '\n', request.len)) {
        struct slice line = lines_trim(slice_take(&request, '\n'));

        if (line.len == 0) {
            return reply_write(host, reply);
        }
        if (line.len >= strlen(HOST_FIELD) &&
            strncasecmp(line.ptr, HOST_FIELD, strlen(HOST_FIELD)) == 0) {
            host = lines_trim(slice_from(line, strlen(HOST_FIELD)));
        }
    }
    return HTTPS_REDIRECT_INCOMPLETE;
}
