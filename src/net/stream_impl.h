/*
 * stream_impl.h - declares the steps of a stream that stream_batch.c takes in its place.
 *
 * Each of them may close and free the stream.
 */
#pragma once
#include "net/stream.h"

/* Does the stream's work for one loop iteration. */
void stream_turn(struct stream *s, int events);
/* Ends a turn after a batched send. result: -errno if it has failed. */
void stream_turn_sent(struct stream *s, ssize_t result);
/* Shortens *count spans to at most max bytes; returns their bytes. */
size_t stream_trim_spans(struct iovec *iov, int *count, size_t max);
