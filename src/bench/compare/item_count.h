/*
 * item_count.h - queries a server's item count. Tested in t/system/compare.py.
 */
#pragma once
#include "net/client/connector.h"
#include <stdbool.h>
#include <stdint.h>

/* Reads curr_items of "stats" over a new connection. Returns false without a valid reply within
 * one second, for example from a server with another protocol. */
bool item_count_items(const struct connector_options *way, const char *place, uint64_t *ret);
