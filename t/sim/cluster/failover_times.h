/*
 * failover_times.h - checks what single faults and ring changes cost the clients, with default
 * settings.
 */
#pragma once
#include <stdbool.h>
#include <stdint.h>

/* Runs each case with so many seeds, and prints the longest waits.  Exits if one fails.
 * Without runs_all, it runs each case once with three nodes; only a kill gets all seeds, and
 * gateways too. */
void failover_times_check(uint64_t first_seed, uint64_t seeds, bool runs_all, bool trace);
