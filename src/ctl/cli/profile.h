/*
 * profile.h - reads the file with magpiectl's default servers, TLS options and login.
 *
 * doc/magpiectl.md has the format and the places of the file. Tested in t/system/ctl_profile.py.
 */
#pragma once
#include "base/array.h"
#include "net/client/connector.h"
#include <limits.h>

#define PROFILE_NAME "magpiectl.conf"

/* Zeroed: no profile. A setting that the file lacks is NULL. */
struct profile {
    struct array servers; /* of char *, in the order of the file */
    char *user, *ca, *cert, *key, *password_file;
    bool tls;
};

/* Writes the directory of the user's profile. Returns false if the user has no home directory. */
bool profile_own_folder(char ret[PATH_MAX]);
/* Reads the profile, if there is one, into a zeroed *p. The caller frees it also after an error. */
MUST_CHECK err_t profile_read(struct profile *p, struct err_detail *d);
void profile_free(struct profile *p);
/* Returns NULL after the last server. */
const char *profile_server(const struct profile *p, size_t index);
/* True if the profile names this server, with or without the default port. */
bool profile_has_server(const struct profile *p, const char *address);
/* The same for one line of a profile. */
bool profile_line_has_server(struct slice line, const char *address);
/* Fills in the options that *o lacks. They point into *p. */
void profile_complete(const struct profile *p, struct connector_options *o);
