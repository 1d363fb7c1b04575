/*
 * page.h - embeds the dashboard: the files of src/admin/page/, bundled at build time.
 *
 * The files load each other by path ("/app.js"). Their Content-Security-Policy forbids other
 * origins and inline scripts and styles. Tested in t/integration/dashboard.py.
 */
#pragma once
#include <stddef.h>

struct admin_file {
    const char *path; /* "/" is the page itself */
    const char *type; /* media type */
    const unsigned char *bytes;
    size_t len;
};

/* Ends with a row with a NULL path. */
extern const struct admin_file admin_page[];
