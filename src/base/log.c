#include "base/log.h"
#include "base/clock.h"
#include "base/json.h"

#include <errno.h>
#include <stdarg.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

static _Atomic int           log_verbosity;
static _Atomic(const char *) log_program;
static _Atomic int           log_journal; /* 0: unknown, 1: no, 2: stderr is journald's */
static _Atomic int           log_form;    /* enum log_form */
static _Atomic(void (*)(const char *line, size_t n)) log_put;

void
log_set_verbosity(int verbosity)
{
    atomic_store_explicit(&log_verbosity, verbosity, memory_order_relaxed);
}

void
log_set_program(const char *name)
{
    atomic_store_explicit(&log_program, name, memory_order_relaxed);
}

bool
log_wants(enum log_level level)
{
    int verbosity = atomic_load_explicit(&log_verbosity, memory_order_relaxed);

    return (int)level <= (int)LOG_LEVEL_NOTICE || verbosity >= 2 ||
           (verbosity == 1 && (int)level <= (int)LOG_LEVEL_INFO);
}

/* A child inherits JOURNAL_STREAM even if its standard error is redirected, so compare device
 * and inode. */
static bool
stderr_is_journal(void)
{
    const char        *stream = getenv("JOURNAL_STREAM");
    unsigned long long device;
    unsigned long long inode;
    struct stat        st;

    return stream != NULL && sscanf(stream, "%llu:%llu", &device, &inode) == 2 &&
           fstat(STDERR_FILENO, &st) == 0 && (unsigned long long)st.st_dev == device &&
           (unsigned long long)st.st_ino == inode;
}

bool
log_to_journal(void)
{
    int known = atomic_load_explicit(&log_journal, memory_order_relaxed);

    if (known == 0) {
        known = stderr_is_journal() ? 2 : 1;
        atomic_store_explicit(&log_journal, known, memory_order_relaxed);
    }
    return known == 2;
}

void
log_set_output(enum log_form form, void (*put)(const char *line, size_t n))
{
    atomic_store_explicit(&log_form, (int)form, memory_order_relaxed);
    atomic_store_explicit(&log_put, put, memory_order_release);
}

void
log_put_stderr(const char *line, size_t n)
{
    /* Errors are ignored: a closed log reader must not affect the server. */
    ssize_t written = write(STDERR_FILENO, line, n);

    (void)written;
}

/* -- formatting, with truncation --------------------------------------------------------------- */

struct line {
    char  *at;
    char  *end; /* LINE_CLOSE bytes are reserved after it */
};

#define LINE_CLOSE 4u /* bytes: a quote, a brace, the line's end */

PRINTF(2, 3) static void
line_print(struct line *l, const char *fmt, ...)
{
    size_t  room = (size_t)(l->end - l->at);
    va_list ap;
    int     n;

    va_start(ap, fmt);
    n = vsnprintf(l->at, room, fmt, ap);
    va_end(ap);
    if (n > 0 && room > 0) {
        l->at += (size_t)n < room ? (size_t)n : room - 1;
    }
}

/* "2026-03-01T12:00:00.000001Z" */
static void
line_time(struct line *l)
{
    usec_t    now = clock_wall();
    time_t    seconds = (time_t)(now / USEC_PER_SEC);
    struct tm tm;
    char      text[32];

    gmtime_r(&seconds, &tm);
    strftime(text, sizeof text, "%Y-%m-%dT%H:%M:%S", &tm);
    line_print(l, "%s.%06dZ", text, (int)(now % USEC_PER_SEC));
}

static const char *
level_name(enum log_level level)
{
    return level == LOG_LEVEL_ERROR     ? "error"
           : level == LOG_LEVEL_WARNING ? "warning"
           : level == LOG_LEVEL_NOTICE  ? "notice"
           : level == LOG_LEVEL_INFO    ? "info"
                                        : "debug";
}

/* Appends a JSON string.  Invalid UTF-8 bytes become \u00NN. */
static void
line_string(struct line *l, struct slice text)
{
    *l->at++ = '"';
    while (text.len > 0 && l->end - l->at > 7) {
        unsigned char byte = (unsigned char)text.ptr[0];
        size_t        n = json_printable_len(text);

        if (byte == '"' || byte == '\\') {
            *l->at++ = '\\';
        }
        if (n == 0) {
            n = json_escape_character(text, l->at);
            l->at += JSON_ESCAPE_LEN;
        } else {
            memcpy(l->at, text.ptr, n);
            l->at += n;
        }
        text = slice_from(text, n);
    }
    *l->at++ = '"';
}

/* Appends ,"name":"text" or ,"name":number, or nothing if space is short. */
static void
line_member(struct line *l, const struct log_field *f)
{
    if ((size_t)(l->end - l->at) < strlen(f->name) + 32) {
        return;
    }
    line_print(l, ",\"%s\":", f->name);
    if (f->text.ptr == NULL) {
        line_print(l, "%lld", (long long)f->number);
    } else {
        line_string(l, f->text);
    }
}

/* The subject is the text before the first colon, if that is one word. */
static void
line_json(struct line *l, enum log_level level, struct slice message, const struct log_field *field,
          size_t count)
{
    const char     *colon = memchr(message.ptr, ':', message.len);
    size_t          n = colon != NULL ? (size_t)(colon - message.ptr) : 0;
    struct log_field subject = { "subject", slice_of(message.ptr, n), 0 };
    struct log_field text = { "message", message, 0 };

    line_print(l, "{\"time\":\"");
    line_time(l);
    line_print(l, "\",\"level\":\"%s\"", level_name(level));
    if (n > 0 && n + 2 < message.len && message.ptr[n + 1] == ' ' &&
        memchr(message.ptr, ' ', n) == NULL) {
        line_member(l, &subject);
        text.text = slice_from(message, n + 2);
    }
    line_member(l, &text);
    for (size_t i = 0; i < count; i++) {
        line_member(l, &field[i]);
    }
    *l->at++ = '}';
}

static void
line_text(struct line *l, enum log_level level, enum log_form form, struct slice message,
          const struct log_field *field, size_t count)
{
    const char *program = atomic_load_explicit(&log_program, memory_order_relaxed);

    if (form == LOG_FORM_DATED) {
        line_time(l);
        line_print(l, " %s ", level_name(level));
    } else if (!log_to_journal() && program != NULL) {
        line_print(l, "%s: ", program);
    }
    line_print(l, "%.*s", (int)message.len, message.ptr);
    for (size_t i = 0; i < count; i++) {
        char quoted[LOG_QUOTE_MAX];

        if (field[i].text.ptr != NULL) {
            line_print(l, " %s=%s", field[i].name, log_quote(field[i].text, quoted));
        } else {
            line_print(l, " %s=%lld", field[i].name, (long long)field[i].number);
        }
    }
}

/* -- entry points ------------------------------------------------------------------------------ */

/* A message may begin with "warning: " for the plain form.  The other forms name the level. */
static struct slice
level_strip(struct slice message, enum log_level level)
{
    size_t len = strlen(level_name(level));
    bool has_level = slice_starts(message, slice_of(level_name(level), len)) &&
                     slice_starts(slice_from(message, len), SLICE(": "));

    return has_level ? slice_from(message, len + 2) : message;
}

static void
log_write(enum log_level level, const struct log_field *field, size_t count, struct slice message)
{
    enum log_form form = (enum log_form)atomic_load_explicit(&log_form, memory_order_relaxed);
    void (*put)(const char *, size_t) = atomic_load_explicit(&log_put, memory_order_acquire);
    char        room[LOG_JSON_MAX];
    size_t      size = form == LOG_FORM_JSON ? sizeof room : LOG_LINE_MAX;
    struct line l = { room, room + size - LINE_CLOSE };

    if (form != LOG_FORM_DATED && log_to_journal()) {
        line_print(&l, "<%d>", (int)level);
    }
    if (form == LOG_FORM_DATED || form == LOG_FORM_JSON) {
        message = level_strip(message, level);
    }
    if (form == LOG_FORM_JSON) {
        line_json(&l, level, message, field, count);
    } else {
        line_text(&l, level, form, message, field, count);
    }
    *l.at++ = '\n';
    (put != NULL ? put : log_put_stderr)(room, (size_t)(l.at - room));
}

PRINTF(4, 0) static void
log_print(enum log_level level, const struct log_field *field, size_t count, const char *fmt,
          va_list ap)
{
    char message[LOG_LINE_MAX];
    int  saved = errno;
    int  n = vsnprintf(message, sizeof message, fmt, ap);

    if (n >= 0) {
        log_write(level, field, count,
                  slice_of(message, (size_t)n < sizeof message ? (size_t)n : sizeof message - 1));
    }
    errno = saved;
}

void
log_line(enum log_level level, const char *fmt, ...)
{
    va_list ap;

    if (log_wants(level)) {
        va_start(ap, fmt);
        log_print(level, NULL, 0, fmt, ap);
        va_end(ap);
    }
}

void
log_fields(enum log_level level, const struct log_field *field, size_t count, const char *fmt, ...)
{
    va_list ap;

    if (log_wants(level)) {
        va_start(ap, fmt);
        log_print(level, field, count, fmt, ap);
        va_end(ap);
    }
}

const char *
log_quote(struct slice bytes, char out[LOG_QUOTE_MAX])
{
    static const char hex[] = "0123456789abcdef";
    static const char cut[] = "\"...";
    size_t            len = 0;
    size_t            i = 0;

    out[len++] = '"';
    for (; i < bytes.len && len + 4 + sizeof cut <= LOG_QUOTE_MAX; i++) {
        unsigned char byte = (unsigned char)bytes.ptr[i];

        if (byte >= 0x20 && byte < 0x7f && byte != '"' && byte != '\\') {
            out[len++] = (char)byte;
        } else {
            out[len++] = '\\';
            out[len++] = 'x';
            out[len++] = hex[byte >> 4];
            out[len++] = hex[byte & 15];
        }
    }
    memcpy(out + len, i < bytes.len ? cut : "\"", i < bytes.len ? sizeof cut : 2);
    return out;
}
