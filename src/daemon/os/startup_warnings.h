/*
 * startup_warnings.h - warns about questionable settings and expiring certificates.
 *
 * Any thread, one at a time.  Tested in t/system/tls.py.
 */
#pragma once

#include "net/tls/tls.h"

struct settings;

/* Logs settings that are valid but probably unintended. */
void startup_warnings_of_settings(const struct settings *s);
/* Logs a failure of settings_memory_check_free() and its consequence. */
void startup_warnings_of_memory(const struct err_detail *why);
/* Warns if a certificate of the setting has expired or soon will.  Zeroed: there is none. */
void startup_warnings_of_certificate(const char *setting, struct cert_chain_entry life);
