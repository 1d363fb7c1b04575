/*
 * startup_warnings.h - what an operator should hear of when the node starts, though it does.
 *
 * Any thread, one at a time.
 */
#pragma once

#include "net/tls/tls.h"
#include "types/metrics.h"

struct settings;

/* Logs what the settings say and hardly anybody means. */
void startup_warnings_of_settings(const struct settings *s);
/* Logs it if the certificate of that setting is over, or will be soon; the gauges are of when it
 * begins and ends.  Zeroes: there is none. */
void startup_warnings_of_certificate(const char *setting, struct tls_life life, struct metrics *m,
                                     enum metric begin, enum metric end);
