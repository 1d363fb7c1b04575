/*
 * server.h - builds, runs and tears down all parts of a node, in order.
 *
 * Main thread.  Tested in t/system/process.py.
 */
#pragma once
#include "settings/settings.h"

/* Serves until a signal or command stops the node.  Stores settings.  Prints its own messages
 * and returns the exit code. */
int server_run(struct settings *settings);
