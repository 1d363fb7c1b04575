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
enum complaint_about {
    COMPLAINT_MISSING,
    COMPLAINT_UNREADABLE, /* wrong type */
    COMPLAINT_LOW,
    COMPLAINT_HIGH,
};

enum complaint {
#define SAID(id, text) COMPLAINT_##id,
#include "settings/memcached_errors.def"
    COMPLAINTS
};

/* Sets *d to memcached's message for the value, if there is one. */
void memcached_errors_value(struct err_detail *d, enum setting_id id, enum complaint_about about,
                            const char *value);
/* Sets *d to message c.  first and second fill its placeholders and may be empty.  Returns e. */
err_t memcached_errors_set(struct err_detail *d, err_t e, enum complaint c, struct slice first,
                           struct slice second);
