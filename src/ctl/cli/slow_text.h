/*
 * slow_text.h - words that a member is slow, for "status" and "sync-status".
 *
 * Tested in t/scenarios/slow.py.
 */
#pragma once
#include "encoding/member_list.h"

#define SLOW_TEXT_MAX 96 /* bytes of a phrase, with its NUL */

/* Writes what follows the name of a slow or demoted member, such as "is slow, round trip 180 ms".
 * Returns out. */
const char *slow_text_of(const struct listed_member *m, char out[SLOW_TEXT_MAX]);
