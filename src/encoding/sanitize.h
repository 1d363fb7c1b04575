/*
 * sanitize.h - makes untrusted text safe to print on a terminal.
 *
 * Escape sequences can move the cursor, hide output and, in some terminals, inject input.
 */
#pragma once
#include <stddef.h>

/* Replaces control characters other than tab and line feed with '?'.  Valid UTF-8 stays valid. */
void sanitize_text(char *text, size_t len);
