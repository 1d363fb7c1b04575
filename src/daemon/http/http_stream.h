/*
 * http_stream.h - streams events from watchers on the nodes to one HTTP client.
 *
 * All calls: the connection's thread.  Tested in t/system/http_api.py.
 */
#pragma once
#include "admin/admin_events.h"
#include "base/err.h"
#include <sys/types.h>

struct http_backend_user;
struct http_stream;

/* Starts the watchers that response asks for.  The stream ends when the socket client closes or
 * stop becomes readable, at shutdown, and when its user becomes a tenant or stops being one.
 * Copies *user.  The caller owns the result. */
MUST_CHECK err_t http_stream_open(const struct admin *a, const struct admin_response *response,
                                  const struct http_backend_user *user, int client, int stop,
                                  struct http_stream **ret, struct err_detail *d);
/* Blocks until there is output and copies up to max bytes.  Returns 0 at the end of the stream. */
size_t http_stream_read(struct http_stream *s, char *out, size_t max);
/* NULL is allowed. */
void http_stream_close(struct http_stream *s);
