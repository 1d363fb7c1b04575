/*
 * effort.h - tells a test how many seeds or rounds to run.
 *
 * The short check runs few. With LONG_RUN in the environment, as in `contrib/check long:PATH`, a
 * test runs many. A clock never decides, so each machine tests the same cases.
 */
#pragma once
#include <stdlib.h>

/* Marks a unit test that needs over half a second, which t/unit/run starts only with LONG_RUN.
 * Write it on the first line: Test(suite, name, LONG_ONLY). */
#define LONG_ONLY .description = "long"

static inline bool
effort_is_long(void)
{
    return getenv("LONG_RUN") != NULL;
}

static inline unsigned
effort(unsigned few, unsigned many)
{
    return effort_is_long() ? many : few;
}
