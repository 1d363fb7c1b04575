/*
 * copies_text.h - words which keys have copies, and what the loss of a node would cost.
 *
 * "status" and "sync-status" share these phrases. Tested in t/unit/ctl/cli/copies_text.c.
 */
#pragma once
#include "base/slice.h"
#include <stdint.h>

#define COPIES_TEXT_MAX 128 /* bytes of a phrase, with its NUL */

/* The keys that have all their replicas. Later values take precedence in a cluster. */
enum copies_text_keys {
    COPIES_TEXT_ALL,
    COPIES_TEXT_HOT, /* a node has been full */
    COPIES_TEXT_UNKNOWN,
};

/* Converts the value of a row partial_copies. An older server has none: the value is empty. */
enum copies_text_keys copies_text_parse(struct slice partial_copies);

/* Writes "each key on 2", "hot keys on 2" or "keys on up to 2". Returns out. */
const char *copies_text_keys(enum copies_text_keys keys, uint64_t replicas, uint64_t nodes,
                             char out[COPIES_TEXT_MAX]);
/* Says the same in a sentence, for people. Returns out. */
const char *copies_text_sentence(enum copies_text_keys keys, uint64_t replicas, uint64_t nodes,
                                 char out[COPIES_TEXT_MAX]);

/* Writes "93 % of hits survive the loss of" for the value of the row surviving_hits. Only a share
 * of 1 gives 100 %. Returns false if the share is unknown. */
bool copies_text_survival(struct slice surviving_hits, char out[COPIES_TEXT_MAX]);
