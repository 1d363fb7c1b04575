/*
 * machine_memory.h - finds out how much memory the machine or container offers this process.
 *
 * Reads the limits of the process's cgroup and its ancestors, in versions 1 and 2, and its resource
 * limits.  Swap does not count.  Any thread.  Tested in t/unit/daemon/os/machine_memory.c.
 */
#pragma once
#include "settings/settings.h"

/* root precedes the paths under /proc and /sys: "", except in tests.  Missing files are ignored. */
struct settings_machine machine_memory_read(const char *root);
