/*
 * run_marker.h - detects that the last process crashed, by a file that only a clean stop removes.
 *
 * The file is ".running" in the data directory, where all releases ignore names with a leading dot.
 * Without one, it is ".running-PORT" in $RUNTIME_DIRECTORY. Without both, or if the file cannot be
 * used, the process knows of no crash. Main thread. Tested in t/system/crashes.py.
 */
#pragma once
#include "types/crash_times.h"

#include <stdbool.h>

/* Marks this process as running. Returns the crashes since the last clean stop. data_dir may be
 * NULL. Call once. */
struct crash_times run_marker_open(const char *data_dir, int64_t port, usec_t now);
/* Marks the exit as no crash. A clean stop also clears the earlier crashes; an exit with an error
 * keeps them. Does nothing without an open marker. */
void run_marker_close(bool is_clean);
