/*
 * watch.h - prints what each node has of one key, whenever that changes. It explains a failure; the
 * judge does not see it.
 */
#pragma once
#include "testbed.h"

/* Stores both pointers. */
void watch_start(struct testbed *t, const char *key);
