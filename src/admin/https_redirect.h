/*
 * https_redirect.h - sends a browser from http://HOST/ to https://HOST/, on a port with TLS.
 *
 * Only the dashboard's address is redirected. A health check would take a redirect for success, and
 * a client of the API would go on sending its password in clear text.
 * Any thread. Tested in t/system/http_api.py and t/fuzz/https_redirect.c.
 */
#pragma once
#include "base/slice.h"

#define HTTPS_REDIRECT_MAX 1024 /* bytes of a reply, with its NUL */

enum https_redirect_outcome {
    HTTPS_REDIRECT_ANSWERED,
    HTTPS_REDIRECT_INCOMPLETE, /* call again with more of the request */
    HTTPS_REDIRECT_REFUSED,    /* close the connection without a reply */
};

/* request has all bytes that the client has sent. The connection ends after the reply. */
enum https_redirect_outcome https_redirect_answer(struct slice request,
                                                  char reply[HTTPS_REDIRECT_MAX]);
