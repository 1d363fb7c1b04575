/*
 * run_marker.h - detects that the last process crashed, by a file that only a clean stop removes.
 *
 * The file is ".running" in the data directory, where all releases ignore names with a leading dot.
 * Without one, it is ".running-PORT" in $RUNTIME_DIRECTORY. Without both, it is in the private
 * folder "magpied-UID" of $TMPDIR or /var/tmp. All servers of the user share that, and a port may
 * pass to another one. So the name there has a digest of the command line and the addresses.
 *
 * Main thread. Tested in t/system/crashes.py.
 */
#pragma once
#include "types/crash_times.h"

#include <limits.h>

struct settings;

/* Gets that path, with another word in place of "running". It is empty if the port is random.
 * Returns false and errno if the folder cannot be used. data_dir may be NULL. */
bool run_marker_find_path(const struct settings *s, const char *data_dir, const char *name,
                          char out[PATH_MAX]);
/* Gets the path of ".NAME" in systemd's state directory, which outlasts a reboot. Returns false
 * without that folder. */
bool run_marker_find_state_path(const char *name, char out[PATH_MAX]);
/* Marks this process as running, and gets the crashes since the last clean stop. data_dir may be
 * NULL. Returns false if the file cannot be used, so that crashes are unknown. Call once. */
bool run_marker_open(const struct settings *s, const char *data_dir, usec_t now,
                     struct crash_times *ret);
/* Marks the exit as no crash. A clean stop also clears the earlier crashes; an exit with an error
 * keeps them. Does nothing without an open marker. */
void run_marker_close(bool is_clean);
