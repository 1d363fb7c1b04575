/*
 * memcached_errors.h - reproduces memcached's error messages for invalid options.
 *
 * Operators search for these texts.  Magpie's own messages are in settings.c.  Any thread.
 */
#pragma once
#include "base/err.h"
#include "base/slice.h"
#include "settings/settings.h"

/* What is wrong with the value of a setting. */
enum mc_error_kind {
    MC_ERROR_MISSING,
    MC_ERROR_UNREADABLE, /* wrong type */
    MC_ERROR_LOW,
    MC_ERROR_HIGH,
};

enum mc_error {
#define SAID(id, text) MC_ERROR_##id,
#include "settings/memcached_errors.def"
    COMPLAINTS
};

/* Sets *d to memcached's message for the value, if there is one. */
void memcached_errors_value(struct err_detail *d, enum setting_id id, enum mc_error_kind about,
                            const char *value);
/* Sets *d to message c.  first and second fill its placeholders and may be empty.  Returns e. */
err_t memcached_errors_set(struct err_detail *d, err_t e, enum mc_error c, struct slice first,
                           struct slice second);
