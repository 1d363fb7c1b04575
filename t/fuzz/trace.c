/*
 * trace.c - any bytes as the file of a trace: what is read can be written as a table in another
 * order, and is then read as the same.
 *
 * parser: src/bench/workload/trace.c src/bench/workload/trace_table.c
 */
#define _GNU_SOURCE /* memfd_create() */
#include "bench/workload/trace.h"
#include "types/limits.h"

#include <assert.h>
#include <stdio.h>
#include <sys/mman.h>
#include <unistd.h>

#define RECORDS_MAX 1000 /* one line may be millions of requests */

int LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t len);

static struct trace *
file_open(int fd, struct err_detail *d)
{
    static char path[40]; /* the trace keeps it */
    struct trace *t = NULL;

    snprintf(path, sizeof path, "/proc/self/fd/%d", fd);
    if (trace_open(path, 0.5, &t, d)) {
        assert(!t && d->text[0] != '\0');
    }
    return t;
}

/* A byte that means something in a table is written in quotes. */
static void
write_record(int out, const struct trace_record *r)
{
    int n = dprintf(out, "\"%s\";%u;%u;\"", client_proto_verb(r->verb), r->ttl, r->size);

    for (size_t i = 0; i < r->key.len; i++) {
        n += dprintf(out, r->key.ptr[i] == '"' ? "\"\"" : "%c", r->key.ptr[i]);
    }
    n += dprintf(out, "\" ; %lld,%09lld\n", (long long)(r->time / NSEC_PER_SEC),
                 (long long)(r->time % NSEC_PER_SEC));
    assert(n > 0);
}

static void
check_record(const struct trace_record *r)
{
    assert(r->key.len > 0 && r->key.len <= KEY_MAX && (unsigned)r->verb < VERBS && r->count > 0);
    assert(r->size <= TRACE_VALUE_MAX && r->ttl <= TRACE_TTL_MAX && r->time >= 0);
}

/* Reads both, of which the second was written from the first. */
static void
compare(int fd, int copy, unsigned count)
{
    struct err_detail d;
    struct trace *a = file_open(fd, &d), *b = file_open(copy, &d);
    struct trace_record r, again;
    bool end;

    assert(a && b);
    while (count-- > 0) {
        assert(!trace_next(a, &r, &end, &d) && !end && !trace_next(b, &again, &end, &d) && !end);
        assert(again.time == r.time && slice_eq(again.key, r.key) && again.size == r.size &&
               again.verb == r.verb && again.ttl == r.ttl);
    }
    assert(!trace_next(b, &again, &end, &d) && end);
    trace_close(a);
    trace_close(b);
}

int
LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t len)
{
    int fd = memfd_create("trace", 0), copy = memfd_create("copy", 0);
    struct err_detail d = { .text = "" };
    struct trace_record r;
    struct trace *t;
    unsigned count = 0;
    bool end = false;

    assert(fd >= 0 && copy >= 0 && write(fd, bytes, len) == (ssize_t)len);
    t = file_open(fd, &d);
    if (t) {
        assert(dprintf(copy, "Operation;TTL;Value Size;KEY;time\n") > 0);
        while (count < RECORDS_MAX && !trace_next(t, &r, &end, &d) && !end) {
            check_record(&r);
            write_record(copy, &r);
            count++;
        }
        assert(end || count == RECORDS_MAX || strstr(d.text, ": line "));
        trace_close(t);
        compare(fd, copy, count);
    }
    close(fd);
    close(copy);
    return 0;
}
