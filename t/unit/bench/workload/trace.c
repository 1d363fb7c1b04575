#include "bench/workload/trace.h"

#include <criterion/criterion.h>
#include <criterion/new/assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

static char path[] = "/tmp/magpie-trace-XXXXXX";

static void
file_write(const char *text, size_t len)
{
    int fd = mkstemp(path);

    cr_assert(fd >= 0);
    cr_assert(eq(i64, write(fd, text, len), (ssize_t)len));
    close(fd);
}

static void
file_remove(void)
{
    if (path[sizeof path - 2] != 'X') {
        unlink(path);
    }
}

/* Another file, with this text. */
static void
file_renew(const char *text)
{
    file_remove();
    memcpy(path + sizeof path - 7, "XXXXXX", 6);
    file_write(text, strlen(text));
}

TestSuite(trace, .fini = file_remove);

/* Reads all; the number of records, and why it ended. */
static unsigned
read_all(double warmup, unsigned *late, struct err_detail *d)
{
    struct trace_record r;
    struct trace *t;
    unsigned count = 0;
    bool end;

    *late = 0;
    d->text[0] = '\0';
    cr_assert(zero(int, trace_open(path, warmup, &t, d)));
    while (!trace_next(t, &r, &end, d) && !end) {
        char name[32];

        snprintf(name, sizeof name, "key-%u", count);
        cr_assert(slice_is(r.key, name), "record %u", count);
        *late += r.late;
        count++;
    }
    trace_close(t);
    return count;
}

/* Larger than the buffer, so that lines lie across its end, with a header and no last newline. */
Test(trace, a_large_file_is_read_whole)
{
    enum { COUNT = 60000 };
    size_t cap = (size_t)COUNT * 64, len;
    char *text = malloc(cap);
    struct err_detail d;
    unsigned late;

    cr_assert(text != NULL);
    len = (size_t)snprintf(text, cap, "time,key,size,op,ttl\r\n");
    for (int i = 0; i < COUNT; i++) {
        len += (size_t)snprintf(text + len, cap - len, "%d.5,key-%d,%d,get,0%s", i, i, i % 900,
                                i + 1 == COUNT ? "" : i % 2 ? "\n" : "\r\n");
    }
    file_write(text, len);
    cr_expect(eq(uint, read_all(0.5, &late, &d), COUNT));
    cr_expect(eq(str, d.text, ""));
    cr_expect(late > COUNT * 0.47 && late < COUNT * 0.53, "%u late", late);
    cr_expect(eq(uint, read_all(0, &late, &d), COUNT));
    cr_expect(eq(uint, late, COUNT));
    free(text);
}

Test(trace, a_bad_line_is_named)
{
    static const char text[] = "0,key-0,1,get,0\n1,key-1,1,get,0\nbad\n3,key-2,1,get,0\n";
    struct err_detail d;
    unsigned late;

    file_write(text, strlen(text));
    cr_expect(eq(uint, read_all(0, &late, &d), 2));
    cr_expect(strstr(d.text, path) != NULL && strstr(d.text, ": line 3: ") != NULL, "%s", d.text);
}

Test(trace, damaged_first_request_is_not_skipped_as_a_title)
{
    struct err_detail d;
    unsigned late;

    file_renew("0,key\n1,key-0,1,get,0\n");
    cr_expect(eq(uint, read_all(0, &late, &d), 0));
    cr_expect(strstr(d.text, ": line 1: ") != NULL, "%s", d.text);
}

Test(trace, a_late_header_and_an_early_time_are_bad)
{
    static const char *const rows[] = {
        "0,key-0,1,get,0\ntime,key,size,op,ttl\n",
        "5,key-0,1,get,0\n4.999999999,key-1,1,get,0\n",
    };
    struct err_detail d;
    unsigned late;

    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        file_renew(rows[i]);
        cr_expect(eq(uint, read_all(0, &late, &d), 1));
        cr_expect(strstr(d.text, ": line 2: ") != NULL, "%s", d.text);
    }
}

/* All say the same; the last two lines are one request that is made twice. */
Test(trace, a_table_is_read_as_people_save_it)
{
    static const char *const rows[] = {
        "key,op,size,op_count\nkey-0,get,1,1\nkey-1,get,1,1\nkey-2,get,1,1\n",
        "\n\nkey,op,size\n\nkey-0,get,1\n,,\n  \nkey-1,get,1\nkey-2,get,1\n;;;\n\n",
        "\xef\xbb\xbfkey;op;size\r\nkey-0;GET;1\r\n;;\r\nkey-1;GET;1\r\nkey-2;GET;1",
        "Requests of Monday\nhost:,a\n\nkey,op,size\nkey-0,get,1\nkey-1,get,1\nkey-2,get,1\n",
        "sep=;\n# no header\n0;key-0;1;get;0\n0;key-1;1;get;0\n0;key-2;1;get;0\n",
        "# key,op,Size (bytes),ops\nkey-0,get,1,9\nkey-1,get,1,9\nkey-2,get,1,9\n",
        "key\top\tsize\rkey-0\tget\t1\rkey-1\tget\t1\rkey-2\tget\t1\r",
        "key,op,size,op_count\nkey-0,get,1,\nx,get,1,0\nkey-1,get,1,1\nkey-2,get,1,1\n",
    };
    struct err_detail d;
    unsigned late;

    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        file_renew(rows[i]);
        cr_expect(eq(uint, read_all(0, &late, &d), 3), "%zu: %s", i, d.text);
        cr_expect(eq(str, d.text, ""));
    }
}

Test(trace, repeat_count_repeats_the_request)
{
    struct err_detail d;
    struct trace_record r;
    struct trace *t;
    unsigned count = 0;
    bool end;

    file_renew("key,op,size,op_count\na,get,1,2\nb,get,1,3\n");
    cr_assert(zero(int, trace_open(path, 0, &t, &d)));
    while (!trace_next(t, &r, &end, &d) && !end) {
        cr_expect(slice_is(r.key, count++ < 2 ? "a" : "b"));
    }
    cr_expect(eq(uint, count, 5));
    cr_expect(not(trace_has_times(t)));
    trace_close(t);
}

Test(trace, binary_input_is_reported)
{
    static const char *const rows[][2] = {
        { "\xff\xfek", "UTF-16" }, { "\x28\xb5\x2f\xfd...", "unzstd" },
        { "\x1f\x8b...", "gunzip" }, { "PK\x03\x04...", "as CSV" },
    };
    struct err_detail d;
    struct trace *t;

    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        file_renew(rows[i][0]);
        cr_expect(ne(int, trace_open(path, 0, &t, &d), 0));
        cr_expect(strstr(d.text, rows[i][1]) != NULL, "%s", d.text);
    }
}

Test(trace, a_line_without_end_is_not_read_for_ever)
{
    char *text = malloc(1u << 20);
    struct err_detail d;
    unsigned late;

    cr_assert(text != NULL);
    memset(text, 'x', 1u << 20);
    file_write(text, 1u << 20);
    cr_expect(eq(uint, read_all(0, &late, &d), 0));
    cr_expect(strstr(d.text, ": line 1: too long") != NULL, "%s", d.text);
    free(text);
}

Test(trace, non_file_is_refused)
{
    struct err_detail d;
    struct trace *t;

    cr_expect(ne(int, trace_open("/nonexistent/trace", 0, &t, &d), 0));
    cr_expect(ne(int, trace_open("/tmp", 0, &t, &d), 0));
    cr_expect(strstr(d.text, "regular file") != NULL, "%s", d.text);
}
