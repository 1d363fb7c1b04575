#include "bench/workload/trace.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#define ROOM       (256u << 10) /* bytes read at a time */
#define TITLES_MAX 32u          /* lines above the header */

struct trace {
    const char         *path;
    int                 fd;
    bool                ended;      /* true at end of file */
    char                newline;    /* the last byte of a line */
    uint64_t            line;       /* number of the last line read */
    uint64_t            offset;     /* of the byte at begin */
    uint64_t            late_from;  /* offset at which the warm-up ends */
    struct trace_table  table;
    struct trace_record record;     /* the last one */
    uint32_t            left;       /* remaining repetitions of record */
    size_t              begin, end; /* the unparsed bytes in room */
    char                room[ROOM];
};

static err_t
trace_fail(const struct trace *t, const char *why, struct err_detail *d)
{
    return err_set(d, ERR_CORRUPT, "%s: line %llu: %s", t->path, (unsigned long long)t->line, why);
}

/* Refills the buffer. */
static err_t
trace_fill(struct trace *t, struct err_detail *d)
{
    ssize_t n;

    memmove(t->room, t->room + t->begin, t->end - t->begin);
    t->end -= t->begin;
    t->begin = 0;
    do {
        n = read(t->fd, t->room + t->end, ROOM - t->end);
    } while (n < 0 && errno == EINTR);
    if (n < 0) {
        return err_set(d, ERR_IO, "%s: %s", t->path, strerror(errno));
    }
    t->end += (size_t)n;
    t->ended = n == 0;
    return ERR_OK;
}

/* Detects the file type, byte order mark and line ending. */
static err_t
trace_begin(struct trace *t, struct err_detail *d)
{
    static const struct {
        const char *mark, *why; /* why: the reason for rejection; NULL if accepted */
    } kinds[] = {
        { "\xef\xbb\xbf", NULL }, /* UTF-8 byte order mark */
        { "\xff\xfe", "is UTF-16; save it as UTF-8" },
        { "\xfe\xff", "is UTF-16; save it as UTF-8" },
        { "\x28\xb5\x2f\xfd", "is compressed; unpack it with unzstd" },
        { "\x1f\x8b", "is compressed; unpack it with gunzip" },
        { "PK\x03\x04", "is a spreadsheet or an archive; save the table as CSV" },
    };
    err_t e = trace_fill(t, d);

    for (size_t i = 0; i < sizeof kinds / sizeof kinds[0] && !e; i++) {
        const size_t len = strlen(kinds[i].mark);

        if (t->end >= len && memcmp(t->room, kinds[i].mark, len) == 0) {
            e = kinds[i].why ? err_set(d, ERR_INVALID, "%s: %s", t->path, kinds[i].why) : ERR_OK;
            t->offset = t->begin = len;
        }
    }
    /* Classic Mac OS ends lines with CR alone. */
    t->newline = !memchr(t->room, '\n', t->end) && memchr(t->room, '\r', t->end) ? '\r' : '\n';
    return e;
}

err_t
trace_open(const char *path, double warmup, struct trace **ret, struct err_detail *d)
{
    struct trace *t = malloc(sizeof *t); /* the buffer needs no zeroing */
    struct stat st;
    err_t e = ERR_OK;

    if (!t) {
        return err_set(d, ERR_NOMEM, "out of memory for a trace");
    }
    memset(t, 0, offsetof(struct trace, room));
    t->path = path;
    t->fd = open(path, O_RDONLY | O_CLOEXEC | O_NONBLOCK); /* do not block on a FIFO */
    if (t->fd < 0 || fstat(t->fd, &st) != 0) {
        e = err_set(d, ERR_IO, "%s: %s", path, strerror(errno));
    } else if (!S_ISREG(st.st_mode)) {
        e = err_set(d, ERR_INVALID, "%s: a trace must be a regular file", path);
    } else {
        t->late_from = (uint64_t)((double)st.st_size * warmup);
        e = trace_begin(t, d);
    }
    if (e) {
        trace_close(t);
        return e;
    }
    *ret = t;
    return ERR_OK;
}

void
trace_close(struct trace *t)
{
    if (t && t->fd >= 0) {
        close(t->fd);
    }
    free(t);
}

/* The next line without its end; *ret_end is true if there is none. */
static err_t
line_take(struct trace *t, struct slice *ret, bool *ret_end, struct err_detail *d)
{
    for (;;) {
        const char *from = t->room + t->begin;
        size_t there = t->end - t->begin;
        const char *nl = memchr(from, t->newline, there);
        size_t len = nl ? (size_t)(nl - from) : there;
        err_t e;

        *ret_end = there == 0 && t->ended;
        if (*ret_end) {
            return ERR_OK;
        }
        if (nl || t->ended || len > TRACE_LINE_MAX) {
            t->line++;
            t->begin += nl ? len + 1 : len;
            t->offset += nl ? len + 1 : len;
            *ret = slice_of(from, len > 0 && from[len - 1] == '\r' ? len - 1 : len);
            return len > TRACE_LINE_MAX ? trace_fail(t, "too long", d) : ERR_OK;
        }
        e = trace_fill(t, d);
        if (e) {
            return e;
        }
    }
}

/* True for a comment, and for the line in which spreadsheets name their separator. */
static bool
line_is_remark(struct slice line)
{
    return line.ptr[0] == '#' || (line.len == 5 && memcmp(line.ptr, "sep=", 4) == 0);
}

/*
 * Learns the columns from *line, the first with text, or from a later line, which replaces it.
 * Titles are skipped only above a header: without one they could be damaged requests.
 */
static err_t
columns_find(struct trace *t, struct slice *line, bool *ret_names, struct err_detail *d)
{
    struct err_detail why, first = { "" };
    bool has_title = false, end = false;

    for (unsigned i = 0; i <= TITLES_MAX && !end; i++) {
        if (trace_table_begin(&t->table, *line, ret_names, &why)) {
            if (*ret_names || !has_title) {
                return ERR_OK;
            }
            break;
        }
        if (!trace_table_is_blank(*line) && (!has_title || *ret_names)) {
            (void)trace_fail(t, why.text, &first);
            has_title = *ret_names || !line_is_remark(*line);
        }
        if (line_take(t, line, &end, &why)) {
            break;
        }
    }
    return err_set(d, ERR_CORRUPT, "%s", first.text);
}

/* Skips to the next record with a nonzero count. */
static err_t
record_read(struct trace *t, bool *ret_end, struct err_detail *d)
{
    while (t->left == 0) {
        const uint64_t offset = t->offset;
        const nsec_t last = t->record.time;
        struct err_detail why;
        struct slice line;
        bool names = false;
        err_t e = line_take(t, &line, ret_end, d);

        if (e || *ret_end) {
            return e;
        }
        if (trace_table_is_blank(line)) {
            continue;
        }
        e = t->table.fields == 0 ? columns_find(t, &line, &names, d) : ERR_OK;
        if (e) {
            return e;
        }
        if (!names && !trace_table_read(&t->table, line, &t->record, &why)) {
            return trace_fail(t, why.text, d);
        }
        if (!names && t->record.time < last) {
            (void)err_set(&why, ERR_CORRUPT, "column %u (time): expected rows sorted by time, but "
                                             "the time runs backwards", t->table.at[TRACE_TIME]);
            return trace_fail(t, why.text, d);
        }
        t->record.late = offset >= t->late_from;
        t->left = names ? 0 : t->record.count;
    }
    return ERR_OK;
}

err_t
trace_next(struct trace *t, struct trace_record *ret, bool *ret_end, struct err_detail *d)
{
    err_t e;

    *ret_end = false;
    e = record_read(t, ret_end, d);
    if (!e && !*ret_end) {
        t->left--;
        *ret = t->record;
    }
    return e;
}

bool
trace_has_times(const struct trace *t)
{
    return t->table.at[TRACE_TIME] > 0;
}
