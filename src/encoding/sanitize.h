/*
 * sanitize.h - text of strangers, made fit for a terminal.
 *
 * A terminal obeys control characters: they move the cursor, hide what was said before, and in some
 * terminals type.  Whoever prints what another program sent tames it first.
 */
#pragma once
#include <stddef.h>

/* Has '?' for every control character, but for tabs and line feeds.  Text in UTF-8 stays text. */
void sanitize_text(char *text, size_t len);
