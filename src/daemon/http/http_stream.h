/*
 * http_stream.h - one client that is shown events: the watchers behind it, and the bytes for it.
 *
 * The thread of its connection, which waits in http_stream_read().
 */
#pragma once
#include "admin/admin_events.h"
#include "base/err.h"
#include <sys/types.h>

struct http_backend;
struct http_stream;

/*
 * Begins to watch what response is about.  client is the socket of who is shown it, whose end ends
 * the stream; stop becomes readable when the process ends.  Gives.
 */
MUST_CHECK err_t http_stream_open(const struct admin *a, const struct admin_response *response,
                                  struct http_backend *door, int client, int stop,
                                  struct http_stream **ret, struct err_detail *d);
/* Waits for something to tell and writes up to max bytes of it; 0: it is over. */
size_t http_stream_read(struct http_stream *s, char *out, size_t max);
/* NULL is fine. */
void http_stream_close(struct http_stream *s);
