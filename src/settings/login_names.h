/*
 * login_names.h - reads lists of logins, and keeps what a cluster has ever known about each name.
 *
 * A list is written like the setting operators: percent-encoded names between commas.
 *
 * The known names are an interned text (base/intern.h), or NULL. Each line has the digit of a mark
 * and a percent-encoded name. A merge keeps each name's highest mark, so texts may be merged in any
 * order. The empty name records that some process has had the setting operators; a login without a
 * mark then has no rights.
 *
 * Any thread. Tested in t/unit/settings/login_names.c and t/fuzz/pools.c.
 */
#pragma once
#include "base/buf.h"
#include "base/err.h"
#include "settings/settings.h"
#include "types/pools.h"

#define AUTH_LOGINS_MAX 256
#define AUTH_LINE_MAX   512 /* bytes of "name:password" */

/* Names that are kept. Further ones count as the empty name. */
#define LOGIN_NAMES_MAX    2048U
#define LOGIN_NAMES_CLOSED "1\n" /* the line of the empty name */
#define LOGIN_NAMES_BYTES  ((size_t)(LOGIN_NAMES_MAX + 1) * (3 * POOLS_WORD_MAX + 2))

/* Stored and sent. */
enum login_mark {
    LOGIN_UNKNOWN,
    LOGIN_OPERATOR, /* a setting operators has named it */
    LOGIN_LIMITED,  /* a pools_file has named it, or it has ceased to be an operator */
    LOGIN_TENANT,   /* the pools in force have named it */
};

struct login_name {
    enum login_mark mark; /* LOGIN_UNKNOWN in a list */
    struct slice name;    /* points to bytes */
    char bytes[POOLS_WORD_MAX];
};

/* Returns the text for the functions below. NULL is allowed. */
static inline struct slice
login_names_text(const char *text)
{
    return text != NULL ? slice_of(text, strlen(text)) : SLICE("");
}

/* Consumes the next valid name of a list. Returns false at the end. */
bool login_names_take_listed(struct slice *list, struct login_name *ret);
/* list may be NULL. */
bool login_names_list_has(const char *list, struct slice name);
/* Checks the setting operators. */
MUST_CHECK err_t login_names_check_list(const char *list, struct err_detail *d);
/* Returns the name of a line of auth_file; empty for a comment, or without a colon. */
struct slice login_names_of_line(struct slice line);
/* Checks the text of auth_file. *d has the line number but not the content. */
MUST_CHECK err_t login_names_check_file(struct slice text, struct err_detail *d);
/* Sets tenant to the name in cluster_keys, if there is one and the settings allow it. */
MUST_CHECK err_t login_names_imply_tenant(struct settings *s, const char *name,
                                          struct err_detail *d);

/* Consumes the next valid line of known names. Returns false at the end. */
bool login_names_take(struct slice *lines, struct login_name *ret);
/* Appends a line. Returns false if out of memory. */
MUST_CHECK bool login_names_add(struct buf *lines, enum login_mark mark, struct slice name);
/* Merges lines into *names. An invalid line counts as the empty name. Returns false if out of
 * memory, and changes nothing then. */
MUST_CHECK bool login_names_merge(const char **names, struct slice lines);
