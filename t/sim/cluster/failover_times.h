/*
 * failover_times.h - checks what single faults and ring changes cost the clients, with default
 * settings.
 */
#pragma once
#include <stdbool.h>
#include <stdint.h>

/* Runs each case with so many seeds, and prints the longest waits.  Exits if one fails. */
void failover_times_check(uint64_t first_seed, uint64_t seeds, bool trace);
