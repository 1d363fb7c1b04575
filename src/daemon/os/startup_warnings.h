/*
 * startup_warnings.h - warns about questionable settings and expiring certificates.
 *
 * Any thread, one at a time.  Tested in t/system/tls.py.
 */
#pragma once

#include "net/tls/tls.h"
#include "types/metrics.h"

struct settings;

/* Logs settings that are valid but probably unintended. */
void startup_warnings_of_settings(const struct settings *s);
/* Logs a failure of settings_memory_check_free() and its consequence. */
void startup_warnings_of_memory(const struct err_detail *why);
/* Warns if the setting's certificate has expired or soon will, and sets the gauges begin and end
 * to its validity period.  A zeroed life means no certificate. */
void startup_warnings_of_certificate(const char *setting, struct tls_life life, struct metrics *m,
                                     enum metric begin, enum metric end);
