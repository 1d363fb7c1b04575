/*
 * state_text.h - sums up a member's state, phase and place in plain words.
 *
 * Tested in t/cluster/states.py.
 */
#pragma once
#include "encoding/member_list.h"

/* m is from "stats cluster". Returns a static text. */
const char *state_text_of(const struct listed_member *m);
