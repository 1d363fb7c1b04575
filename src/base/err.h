/*
 * err.h - defines error codes and error messages.
 *
 * The caller checks an err_t at once, and handles it or returns it unchanged.  Expected outcomes
 * are enums of their module; bugs are assertions (panic.h).
 */
#pragma once
#include <stddef.h>

typedef enum err {
    ERR_OK = 0, /* so that "if (e)" reads "on error" */
#define ERROR(name, text) ERR_##name,
#include "base/err.def"
} err_t;

#define MUST_CHECK        __attribute__((warn_unused_result))
#define PRINTF(fmt, args) __attribute__((format(printf, fmt, args)))
/* Inlines all that a function calls in its own file.  At link time it would take in the whole
 * store, so the profile decides there. */
#ifdef MAGPIE_PGO
#define FLATTEN
#else
#define FLATTEN __attribute__((flatten))
#endif

/* Error message for the user; truncated if too long. */
struct err_detail {
    char text[256];
};

const char *err_text(err_t e);

/* Sets *d (may be NULL) and returns e, so that it can end a function. */
PRINTF(3, 4) err_t err_set(struct err_detail *d, err_t e, const char *fmt, ...);
