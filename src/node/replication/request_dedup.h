/*
 * request_dedup.h - which commands of other nodes had an effect here lately, or where their keys
 * were executed before: so that one that is sent again is not executed again.
 *
 * An entry says that the command with this id was done, and what a counter was then.  Kept for some
 * tens of thousands of commands; who asks again does so within a second.  Any thread.
 */
#pragma once
#include "types/record.h"
#include <stdbool.h>
#include <stdint.h>

struct request_dedup;

/* NULL without memory.  Gives. */
struct request_dedup *request_dedup_new(void);
void request_dedup_free(struct request_dedup *r);

/* The id of a command: the index-th of frame id of that origin (proto/peer.h); never 0. */
uint64_t request_dedup_id(uint32_t origin, uint64_t id, unsigned index);
/* A command had this effect; record->request is its id.  One that found nothing had none. */
void request_dedup_add(struct request_dedup *r, const struct record *record);
/* True if the command with this id is done already; *ret_number: the counter's value after it, if
 * it was one. */
bool request_dedup_find(const struct request_dedup *r, uint64_t id, uint64_t *ret_version,
                        uint64_t *ret_number);
