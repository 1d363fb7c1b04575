#include "daemon/http/http_auth.h"
#include "daemon/client/internal_client.h"
#include "encoding/base64.h"
#include "node/core/tenant.h"

#include <stdio.h>
#include <string.h>
#include <strings.h>
#include <sys/socket.h>
#include <sys/time.h>
#include <unistd.h>

#define TOKEN_MAX 512u /* bytes of a name and a password */
#define TIMEOUT  10    /* seconds; an external user database may be slow */

/* Extracts "NAME:PASSWORD".  Returns false if the header is malformed. */
static bool
token_read(struct slice authorization, char out[TOKEN_MAX], size_t *ret_len)
{
    static const char basic[] = "Basic ", bearer[] = "Bearer ";

    if (authorization.len >= sizeof basic - 1 &&
        strncasecmp(authorization.ptr, basic, sizeof basic - 1) == 0) {
        return base64_decode(slice_from(authorization, sizeof basic - 1), out, TOKEN_MAX, ret_len);
    }
    if (authorization.len < sizeof bearer - 1 ||
        strncasecmp(authorization.ptr, bearer, sizeof bearer - 1) != 0 ||
        authorization.len - (sizeof bearer - 1) > TOKEN_MAX) {
        return false;
    }
    *ret_len = authorization.len - (sizeof bearer - 1);
    memcpy(out, authorization.ptr + sizeof bearer - 1, *ret_len);
    return true;
}

/* Sends the credentials to a worker.  True if it accepts them. */
static bool
token_try(int fd, const char *token, size_t len)
{
    static const char stored[] = "STORED\r\n";
    struct timeval timeout = { .tv_sec = TIMEOUT };
    char request[TOKEN_MAX + 64], answer[sizeof stored - 1];
    int head = snprintf(request, sizeof request, "set auth 0 -1 %zu\r\n", len);
    size_t size = (size_t)head + len + 2;
    bool good;

    memcpy(request + head, token, len);
    memcpy(request + head + len, "\r\n", 2);
    good = setsockopt(fd, SOL_SOCKET, SO_RCVTIMEO, &timeout, sizeof timeout) == 0 &&
           send(fd, request, size, MSG_NOSIGNAL) == (ssize_t)size &&
           recv(fd, answer, sizeof answer, MSG_WAITALL) == (ssize_t)sizeof answer &&
           memcmp(answer, stored, sizeof answer) == 0;
    explicit_bzero(request, sizeof request);
    return good;
}

struct tenant *
http_auth_enters(struct internal_client *i, const struct conn_addr *from,
                 struct slice authorization)
{
    char token[TOKEN_MAX], *colon;
    struct err_detail d;
    size_t len = 0;
    struct tenant *user = NULL;
    int fd;

    colon = token_read(authorization, token, &len) ? memchr(token, ':', len) : NULL;
    /* In the text protocol a blank ends the name. */
    if (colon != NULL && memchr(token, ' ', (size_t)(colon - token)) == NULL &&
        internal_client_connect(i, from, &fd, &d) == ERR_OK) {
        *colon = ' ';
        if (token_try(fd, token, len)) {
            user = tenant_new(i->node, slice_of(token, (size_t)(colon - token)),
                              tenant_of_gateway(i->node));
        }
        (void)close(fd);
    }
    explicit_bzero(token, sizeof token);
    return user;
}
