/*
 * http_auth.h - who comes by HTTP logs in as other clients do.
 *
 * A worker is asked, with the words of the text protocol and as if he came himself: so there is one
 * place that knows who is right, and one that counts who guesses.  Any thread.
 */
#pragma once
#include "base/slice.h"
#include <stdbool.h>

struct conn_addr;
struct internal_client;

/* True if the header Authorization names a user and his password: Basic, or NAME:PASSWORD as a
 * bearer token.  Waits for the answer. */
bool http_auth_enters(struct internal_client *i, const struct conn_addr *from,
                      struct slice authorization);
