#include "base/log.h"

#include <criterion/criterion.h>
#include <criterion/new/assert.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

/* Standard error becomes a pipe; returns its reading end. */
static int
stderr_capture(void)
{
    int fd[2];

    cr_assert(eq(int, pipe(fd), 0));
    cr_assert(eq(int, fcntl(fd[0], F_SETFL, O_NONBLOCK), 0));
    cr_assert(eq(int, dup2(fd[1], STDERR_FILENO), STDERR_FILENO));
    close(fd[1]);
    return fd[0];
}

/* What was written since the last call. */
static const char *
text_take(int fd)
{
    static char room[4 * LOG_LINE_MAX];
    ssize_t     n = read(fd, room, sizeof room - 1);

    room[n > 0 ? n : 0] = '\0';
    return room;
}

Test(log, verbosity_decides_what_is_written)
{
    int fd = stderr_capture();

    log_line(LOG_LEVEL_INFO, "event");
    log_line(LOG_LEVEL_DEBUG, "command");
    cr_expect_str_eq(text_take(fd), "");
    log_line(LOG_LEVEL_WARNING, "warning %d", 1);
    log_line(LOG_LEVEL_NOTICE, "news");
    cr_expect_str_eq(text_take(fd), "warning 1\nnews\n");
    log_set_verbosity(1);
    log_line(LOG_LEVEL_INFO, "event");
    log_line(LOG_LEVEL_DEBUG, "command");
    cr_expect_str_eq(text_take(fd), "event\n");
    log_set_verbosity(2);
    log_line(LOG_LEVEL_DEBUG, "command");
    cr_expect_str_eq(text_take(fd), "command\n");
}

/* journald reads the priority from the line, but only if standard error is really its stream. */
Test(log, journald_gets_priorities)
{
    int         fd = stderr_capture();
    char        stream[64];
    struct stat st;

    log_set_program("magpied");
    cr_assert(eq(int, fstat(STDERR_FILENO, &st), 0));
    snprintf(stream, sizeof stream, "%llu:%llu", (unsigned long long)st.st_dev,
             (unsigned long long)st.st_ino);
    setenv("JOURNAL_STREAM", stream, 1);
    log_line(LOG_LEVEL_ERROR, "disk is full");
    cr_expect_str_eq(text_take(fd), "<3>disk is full\n");
    log_line(LOG_LEVEL_NOTICE, "disk has room again");
    cr_expect_str_eq(text_take(fd), "<5>disk has room again\n");
}

Test(log, an_inherited_journal_stream_does_not_count)
{
    int         fd = stderr_capture();
    char        stream[64];
    struct stat st;

    log_set_program("magpied");
    cr_assert(eq(int, fstat(STDERR_FILENO, &st), 0));
    snprintf(stream, sizeof stream, "%llu:%llu", (unsigned long long)st.st_dev,
             (unsigned long long)st.st_ino + 1);
    setenv("JOURNAL_STREAM", stream, 1);
    log_line(LOG_LEVEL_ERROR, "disk is full");
    cr_expect_str_eq(text_take(fd), "magpied: disk is full\n");
}

static char taken[LOG_JSON_MAX + 1];

static void
take(const char *line, size_t n)
{
    cr_assert(le(sz, n, LOG_JSON_MAX));
    memcpy(taken, line, n);
    taken[n] = '\0';
}

/* The time is always as long. */
#define TIME_LEN strlen("2026-03-01T12:00:00.000001Z")

Test(log, a_line_with_fields_in_each_form)
{
    const struct log_field field[] = { { "key", SLICE("a b\n"), 0 },
                                       { .name = "us", .number = 12 } };
    int fd = stderr_capture();

    log_set_program("magpied");
    log_fields(LOG_LEVEL_WARNING, field, 2, "slow: %s", "it took long");
    cr_expect_str_eq(text_take(fd), "magpied: slow: it took long key=\"a b\\x0a\" us=12\n");
    log_set_output(LOG_FORM_DATED, take);
    log_fields(LOG_LEVEL_WARNING, field, 2, "slow: it took long");
    cr_expect_str_eq(taken + TIME_LEN, " warning slow: it took long key=\"a b\\x0a\" us=12\n");
    log_fields(LOG_LEVEL_NOTICE, NULL, 0, "slow: no more");
    cr_expect_str_eq(taken + TIME_LEN, " notice slow: no more\n");
    log_set_output(LOG_FORM_JSON, take);
    log_fields(LOG_LEVEL_ERROR, field, 2, "slow: it took long");
    cr_expect(eq(int, strncmp(taken, "{\"time\":\"2", 10), 0));
    cr_expect_str_eq(taken + strlen("{\"time\":\"") + TIME_LEN,
                     "\",\"level\":\"error\",\"subject\":\"slow\",\"message\":\"it took long\","
                     "\"key\":\"a b\\u000a\",\"us\":12}\n");
    log_line(LOG_LEVEL_ERROR, "cannot do it: no");
    cr_expect(strstr(taken, "\"error\",\"message\":\"cannot do it: no\"}\n") != NULL, "%s", taken);
    cr_expect_str_eq(text_take(fd), "", "standard error has none of it");
}

Test(log, a_level_is_named_once)
{
    int fd = stderr_capture();

    log_line(LOG_LEVEL_WARNING, "warning: disk: full");
    cr_expect_str_eq(text_take(fd), "warning: disk: full\n");
    log_set_output(LOG_FORM_DATED, take);
    log_line(LOG_LEVEL_WARNING, "warning: disk: full");
    cr_expect_str_eq(taken + TIME_LEN, " warning disk: full\n");
    log_set_output(LOG_FORM_JSON, take);
    log_line(LOG_LEVEL_WARNING, "warning: disk: full");
    cr_expect(strstr(taken, "\"warning\",\"subject\":\"disk\",\"message\":\"full\"}") != NULL,
              "%s", taken);
}

/* However long and strange: the object ends, and its strings are UTF-8. */
Test(log, an_object_is_always_whole)
{
    static char big[3 * LOG_JSON_MAX];

    log_set_output(LOG_FORM_JSON, take);
    for (size_t n = 0; n < sizeof big; n += 7) {
        struct log_field field[] = { { "key", slice_of(big, n), 0 }, { .name = "us", .number = 1 },
                                   { "node", slice_of(big, n), 0 } };

        memset(big, n % 2 == 0 ? '\xff' : 'x', sizeof big);
        log_fields(LOG_LEVEL_ERROR, field, 3, "%.*s", (int)n, big);
        size_t len = strlen(taken);
        cr_assert(len > 2 && strcmp(taken + len - 2, "}\n") == 0, "%zu: %s", n, taken);
        cr_assert(taken[len - 3] == '"' || taken[len - 3] == '1', "%zu: %s", n, taken);
    }
}

Test(log, only_utf8_is_left_as_it_is)
{
    static const struct { const char *in, *out; } row[] = {
        { "\xc3\xa9 \xe2\x82\xac \xf0\x9f\x90\xa6", "\xc3\xa9 \xe2\x82\xac \xf0\x9f\x90\xa6" },
        { "\xc3", "\\u00c3" },
        { "\xc0\xaf", "\\u00c0\\u00af" },
        { "\xed\xa0\x80", "\\u00ed\\u00a0\\u0080" },
        { "\xf4\x90\x80\x80", "\\u00f4\\u0090\\u0080\\u0080" },
        { "\"\\\t\x7f", "\\\"\\\\\\u0009\\u007f" },
    };

    log_set_output(LOG_FORM_JSON, take);
    for (size_t i = 0; i < sizeof row / sizeof row[0]; i++) {
        char want[100];

        log_line(LOG_LEVEL_ERROR, "%s", row[i].in);
        snprintf(want, sizeof want, "\"message\":\"%s\"}\n", row[i].out);
        cr_expect(strstr(taken, want) != NULL, "%s in %s", want, taken);
    }
}

Test(log, long_lines_are_cut_and_still_end)
{
    int         fd = stderr_capture();
    const char *line;

    errno = EAGAIN;
    log_line(LOG_LEVEL_ERROR, "%02000d", 1);
    cr_expect(eq(int, errno, EAGAIN), "logging must not change what is being reported");
    line = text_take(fd);
    cr_expect(le(sz, strlen(line), LOG_LINE_MAX));
    cr_expect(lt(sz, LOG_LINE_MAX - 8, strlen(line)));
    cr_expect(eq(chr, line[strlen(line) - 1], '\n'));
}

/* A key must not be able to forge a log line or drive the terminal. */
Test(log, client_bytes_are_quoted)
{
    char out[LOG_QUOTE_MAX];
    char big[1000];

    cr_expect_str_eq(log_quote(SLICE("key:1"), out), "\"key:1\"");
    cr_expect_str_eq(log_quote(SLICE("a\r\n\"\\\x1b\xff"), out),
                 "\"a\\x0d\\x0a\\x22\\x5c\\x1b\\xff\"");
    cr_expect_str_eq(log_quote(slice_of(NULL, 0), out), "\"\"");
    memset(big, '\n', sizeof big);
    for (size_t n = 0; n < sizeof big; n++) {
        size_t len = strlen(log_quote(slice_of(big, n), out));

        cr_assert(lt(sz, len, LOG_QUOTE_MAX));
        cr_assert(eq(chr, out[len - 1], n <= 30 ? '"' : '.'), "%zu", n);
    }
}
