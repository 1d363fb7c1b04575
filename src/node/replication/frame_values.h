/*
 * frame_values.h - keeps the long values of a frame of records pinned, so that it can be resent.
 *
 * They stay until the frame is acknowledged or times out. All calls: the worker's thread.
 */
#pragma once

struct item;
struct link;
struct request;

/* Pins the value of the frame's next record. Returns false if out of memory. */
bool frame_values_add(struct request *frame, struct item *pinned);
void frame_values_drop(struct request *frame);
/* Queues the values for a new connection. Returns false if they are dropped or find no room. */
bool frame_values_resend(struct link *l, const struct request *frame);
