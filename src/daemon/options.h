/*
 * options.h - reads the settings from defaults, configuration file, environment and arguments.
 *
 * Later sources win.  The file is --config, MAGPIE_CONFIG or, if present, /etc/magpie/magpie.conf.
 * Variables are named MAGPIE_NAME.  Arguments are memcached's (letters, long options, -o lists) and
 * --name=value for every setting.
 *
 * Prints its own messages.  Call before threads start.  Tested in t/system/options.py.
 */
#pragma once
#include "settings/settings.h"

enum options_verdict {
    OPTIONS_RUN,  /* *ret is filled: start */
    OPTIONS_DONE, /* help or similar was printed to standard output: exit 0 */
    OPTIONS_BAD,  /* an error was printed to standard error: exit 64 */
};

/* Reads all four sources into *ret, and wipes secrets from the arguments and the environment. */
enum options_verdict options_read(struct settings *ret, int argc, char **argv);
/* Applies the file at path to *s once more; NULL: the default file, if it exists.  Main thread. */
MUST_CHECK err_t options_reread(struct settings *s, const char *path, struct err_detail *d);
