/*
 * sanitize.h - makes untrusted text safe to print on a terminal.
 *
 * Escape sequences can move the cursor, hide output and, in some terminals, inject input.
 */
#pragma once
#include "base/slice.h"

/* Replaces with '?' each byte of invalid UTF-8, of a control character other than tab and line
 * feed, and of a character that hides or reorders text. */
void sanitize_text(char *text, size_t len);
/* Copies as much as fits, with a NUL, and '?' for all but printable ASCII. Returns out. */
const char *sanitize_ascii(struct slice text, char *out, size_t size);
