/*
 * http_auth.h - authenticates HTTP clients against the node's users.
 *
 * It logs in to a worker over the text protocol with the client's address, so password checks and
 * login throttling stay in one place.  Any thread.  Tested in t/system/auth.py.
 */
#pragma once
#include "base/slice.h"
#include <stdbool.h>

struct conn_addr;
struct internal_client;
struct tenant;

/* Returns the user if the Authorization header has valid credentials, else NULL.  They are Basic,
 * or NAME:PASSWORD as a bearer token.  Blocks.  The caller frees the result with free(). */
struct tenant *http_auth_enters(struct internal_client *i, const struct conn_addr *from,
                                struct slice authorization);
