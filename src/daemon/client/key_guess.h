/*
 * key_guess.h - finds the likely key of the first request in unparsed input, for a prefetch.
 *
 * A lone request cannot hide its cache misses behind its neighbours in a pipeline. It hides them
 * behind the requests of other connections instead. A wrong guess only wastes the prefetch.
 *
 * Any thread. Tested in t/unit/daemon/client/key_guess.c.
 */
#pragma once
#include "base/slice.h"

/* Returns a part of input: the key of a binary request, or the second word of a text request.
 * Returns an empty slice if there is none. Accepts any bytes. */
struct slice key_guess(struct slice input);
