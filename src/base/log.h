/*
 * log.h - writes log lines as text or JSON.
 *
 * A line reads "subsystem: event, cause; consequence or action".  It goes to standard error in one
 * write(), so that threads do not interleave; under journald it starts with a "<N>" priority.
 * log_set_output() installs a non-blocking output.  Pure folders do not log.  Any thread.
 */
#pragma once
#include "base/err.h"
#include "base/slice.h"
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/* The numbers are the priorities of syslog(3). */
enum log_level {
    LOG_LEVEL_ERROR = 3,
    LOG_LEVEL_WARNING = 4,
    LOG_LEVEL_NOTICE = 5, /* normal but significant, such as a recovery */
    LOG_LEVEL_INFO = 6,
    LOG_LEVEL_DEBUG = 7,
};

#define LOG_LINE_MAX  1024 /* bytes; longer lines are cut */
#define LOG_JSON_MAX  4096 /* the same for a JSON line */
#define LOG_QUOTE_MAX 128  /* bytes of client data in a line, with its quotes and NUL */

/* memcached's -v: 0 up to LOG_LEVEL_NOTICE, 1 LOG_LEVEL_INFO, 2 and more LOG_LEVEL_DEBUG. */
void log_set_verbosity(int verbosity);
/* True if the level is enabled. */
bool log_wants(enum log_level level);

PRINTF(2, 3) void log_line(enum log_level level, const char *fmt, ...);

/* A structured field of a log line. */
struct log_field {
    const char  *name;
    struct slice text;   /* any bytes; may be untrusted */
    int64_t      number; /* if text.ptr is NULL */
};

/* As log_line(), and appends the fields as name=value or as JSON members. */
PRINTF(4, 5) void log_fields(enum log_level level, const struct log_field *field, size_t count,
                            const char *fmt, ...);

/* Sets the prefix of lines that do not go to journald.  Stores the pointer; NULL is allowed. */
void log_set_program(const char *name);

/* True if standard error goes to journald, which records time and level itself. */
bool log_to_journal(void);

enum log_form {
    LOG_FORM_PLAIN, /* for interactive use and journald */
    LOG_FORM_DATED, /* time and level come first */
    LOG_FORM_JSON,  /* one object per line: time, level, subject, message, fields */
};
/* Sets the format and the output.  put() receives each line with its newline, in any thread, and
 * must not block; NULL selects standard error. */
void log_set_output(enum log_form form, void (*put)(const char *line, size_t n));
/* Writes to standard error, regardless of log_set_output(). */
void log_put_stderr(const char *line, size_t n);

/* Quotes untrusted bytes for the log: in double quotes, with \xNN for all but printable ASCII,
 * followed by "..." if truncated.  Returns out, NUL-terminated. */
const char *log_quote(struct slice bytes, char out[LOG_QUOTE_MAX]);
