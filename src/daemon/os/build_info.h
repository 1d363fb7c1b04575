/*
 * build_info.h - identifies this build of magpied, and names its functions for crash reports.
 *
 * The data is part of the loaded program, so it survives strip, and a crash needs no file.
 * Tested in t/system/crashes.py.
 */
#pragma once
#include <stdint.h>

struct build_info {
    const char *commit;    /* see build-aux/find-commit */
    const char *functions; /* see panic_set_functions() */
    uintptr_t load_address;
    char id[65];    /* the linker's build ID in hexadecimal, or "unknown" */
    char text[160]; /* program, version, commit and build ID */
};

/* Valid until the process ends. Any thread, but make the first call before threads start. */
const struct build_info *build_info_get(void);
