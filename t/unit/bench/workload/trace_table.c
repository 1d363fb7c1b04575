#include "bench/workload/trace_table.h"

#include <criterion/criterion.h>
#include <criterion/new/assert.h>
#include <stdio.h>

/* What a table says of a row below its first line, or of its first line if there is no other. */
static const char *
read_row(const char *first, const char *row)
{
    static char text[400];
    struct trace_table t;
    struct trace_record r;
    struct err_detail why = { .text = "" };
    bool names;

    if (!trace_table_begin(&t, slice_of(first, strlen(first)), &names, &why) ||
        ((row || !names) && !trace_table_read(&t, row ? slice_of(row, strlen(row))
                                                      : slice_of(first, strlen(first)),
                                              &r, &why))) {
        return strcpy(text, why.text);
    }
    if (!row && names) {
        return "names";
    }
    snprintf(text, sizeof text, "%lld.%09lld %.*s %u %s %u x%u", (long long)(r.time / NSEC_PER_SEC),
             (long long)(r.time % NSEC_PER_SEC), (int)r.key.len, r.key.ptr, r.size,
             client_proto_verb(r.verb), r.ttl, r.count);
    return text;
}

struct table_row {
    const char *why, *first, *row, *want;
};

static void
check_all(const struct table_row *rows, size_t count)
{
    for (size_t i = 0; i < count; i++) {
        const char *got = read_row(rows[i].first, rows[i].row);

        cr_expect(strstr(got, rows[i].want) == got, "%s: %s", rows[i].why, got);
    }
}
#define CHECK_ALL(rows) check_all(rows, sizeof rows / sizeof *rows)

#define NAMES "time,key,size,op,ttl"

Test(trace_table, the_first_row_says_where_the_columns_are)
{
    static const struct table_row rows[] = {
        { "no names", "12.25,some:key,100,set,60", NULL, "12.250000000 some:key 100 set 60 x1" },
        { "names", NAMES, NULL, "names" },
        { "a row below them", NAMES, "1,k,5,get,0", "1.000000000 k 5 get 0 x1" },
        { "another order, and more columns", "op,host,key,size", "get,h1,k,5",
          "0.000000000 k 5 get 0 x1" },
        { "another case, blanks and signs", " Time ;KEY; Value Size;OP;t-t-l", "1;k;5;GET;9",
          "1.000000000 k 5 get 9 x1" },
        { "tabs", "key\top\tsize", "k\tSet\t5", "0.000000000 k 5 set 0 x1" },
        { "bars", "key | op | size", "k | delete | 0", "0.000000000 k 0 delete 0 x1" },
        { "quotes", "\"key\",\"op\",\"size\"", "\"a,\"\"b\"\"\", \"get\" ,\" 5 \"",
          "0.000000000 a,\"b\" 5 get 0 x1" },
        { "quotes that are the key's", "key,op,size", "a\"b\"\"c,get,5",
          "0.000000000 a\"b\"\"c 5 get 0 x1" },
        { "a column without a name at the end", NAMES ",", "1,k,5,get,0,", "1.000000000 k 5 get" },
        { "a key like a name, without names", "0,key,5,get,0", NULL, "0.000000000 key 5 get 0 x1" },
        { "a key like an op", "0,get,5,set,0", NULL, "0.000000000 get 5 set 0 x1" },
        { "a table without times to live", "0;k;5;get", NULL, "0.000000000 k 5 get 0 x1" },
    };

    CHECK_ALL(rows);
}

Test(trace_table, public_traces_are_read_as_they_are)
{
    static const char meta[] = "op_time,key,key_size,op,op_count,size,cache_hits,ttl,usecase,sub";
    static const struct table_row rows[] = {
        { "Twitter's", "3,q:q:1:8WT,9,213,4,get,0", NULL, "3.000000000 q:q:1:8WT 213 get 0 x1" },
        { "a key shorter than it was", "3,nz,5,213,4,gets,0", NULL, "3.000000000 nz--- 213 get 0" },
        { "a key with commas", "3,a:b,11,213,4,get,0", "4,a,b,,c,6,213,4,set,9",
          "4.000000000 a,b,,c 213 set 9 x1" },
        { "... in the first line", "4,a,b,3,213,4,add,9", NULL, "4.000000000 a,b 213 set 9 x1" },
        { "CacheLib's", "key,op,size,op_count,key_size", "1668,GET,82,3,6",
          "0.000000000 1668-- 82 get 0 x3" },
        { "CacheLib's, without its first line", "1668,GET_LEASE,82,3,4", NULL,
          "0.000000000 1668 82 get 0 x3" },
        { "CacheLib's of later years", meta, "564726470,1668,4,SET_LEASE,2,1920,0,3600,9,",
          "564726470.000000000 1668 1920 set 3600 x2" },
        { "a size of more than a key may have", meta, "5,1,900,DELETE,1,0,0,,9,17",
          "5.000000000 1------------------" },
    };

    CHECK_ALL(rows);
}

Test(trace_table, numbers_are_read_as_programs_write_them)
{
    static const struct table_row rows[] = {
        { "all of a time", "4294967295.0000000019,k,16777216,incr,315360000", NULL,
          "4294967295.000000001 k 16777216 incr 315360000 x1" },
        { "floating point", NAMES, "12.0,k,100.0,get,60.0", "12.000000000 k 100 get 60 x1" },
        { "exponents", NAMES, "5E-01,k,1.5e+03,get,0E+00", "0.500000000 k 1500 get 0 x1" },
        { "a decimal comma", "time;key;size;op", "0,5;k;1;get", "0.500000000 k 1 get 0 x1" },
        { "nothing is no time to live", NAMES, "1,k,1,get,", "1.000000000 k 1 get 0 x1" },
    };

    CHECK_ALL(rows);
}

Test(trace_table, error_names_its_column)
{
    static const struct table_row rows[] = {
        { "a time", NAMES, "x,k,1,get,0", "column 1 (time): expected seconds" },
        { "no time", NAMES, ",k,1,get,0", "column 1 (time): " },
        { "a time before", NAMES, "-1,k,1,get,0", "column 1 (time): " },
        { "half a time", NAMES, "1.,k,1,get,0", "column 1 (time): " },
        { "the other half", NAMES, ".5,k,1,get,0", "column 1 (time): " },
        { "two points", NAMES, "1.2.3,k,1,get,0", "column 1 (time): " },
        { "a time that is too late", NAMES, "4294967296,k,1,get,0", "column 1 (time): " },
        { "the same", NAMES, "1e99,k,1,get,0", "column 1 (time): " },
        { "no number", NAMES, "nan,k,1,get,0", "column 1 (time): " },
        { "no key", NAMES, "0,,1,get,0", "column 2 (key): expected 1 to 250 bytes" },
        { "a blank", NAMES, "0,a b,1,get,0", "column 2 (key): " },
        { "a control character", NAMES, "0,a\x1b[1m,1,get,0",
          "column 2 (key): expected 1 to 250 bytes without blanks and control characters, found "
          "\"a?[1m\"" },
        { "less than nothing", NAMES, "0,k,-1,get,0", "column 3 (size): expected a whole number" },
        { "a sign", NAMES, "0,k,+1,get,0", "column 3 (size): " },
        { "half a byte", NAMES, "0,k,1.5,get,0", "column 3 (size): " },
        { "thousands", "time;key;size;op", "0;k;1.000;get", "column 3 (size): " },
        { "hexadecimal", NAMES, "0,k,0x1e1,get,0", "column 3 (size): " },
        { "too many bytes", NAMES, "0,k,16777217,get,0", "column 3 (size): " },
        { "an op that there is not", NAMES, "0,k,1,touch,0",
          "column 4 (op): expected get, set, delete or incr, found \"touch\"" },
        { "... in the first line", "0,k,1,touch,0", NULL, "column 4 (op): " },
        { "... of Twitter's", "3,q:q:1:8WT,9,213,4,touch,0", NULL, "column 6 (op): " },
        { "a time to live", "op,ttl,size,key", "get,x,1,k", "column 2 (ttl): expected a whole" },
        { "more than ten years", NAMES, "0,k,1,get,315360001", "column 5 (ttl): " },
        { "a column less", NAMES, "1,k,1,get",
          "expected 5 columns, and not 4, found \"1,k,1,get\"" },
        { "one more", NAMES, "1,k,1,get,0,1", "expected 5 columns, and not 6" },
        { "a quote without end", NAMES, "1,\"k,1,get,0", "expected 5 columns, and not 2" },
    };

    CHECK_ALL(rows);
}

Test(trace_table, a_first_row_that_is_neither_names_nor_a_request_is_refused)
{
    static const struct table_row rows[] = {
        { "a title", "Requests of May,,,,", NULL, "expected names of columns, like " NAMES },
        { "prose", "hello", NULL, "expected names of columns" },
        { "a column that is needed", "time,key,size", NULL, "expected one column \"op\", found" },
        { "two for one", "key,op,size,value size", NULL, "expected one column \"size\", found" },
    };
    char line[TRACE_COLUMNS + 300];

    CHECK_ALL(rows);
    snprintf(line, sizeof line, "0,%0250d,1,get,0", 1);
    cr_expect(strstr(read_row(line, NULL), " 1 get 0 x1") != NULL, "a key of 250 bytes");
    snprintf(line, sizeof line, "0,%0251d,1,get,0", 1);
    cr_expect(strstr(read_row(line, NULL), "column 2 (key)") != NULL, "a key of 251 bytes");
}

Test(trace_table, rows_without_text_are_blank)
{
    cr_expect(trace_table_is_blank(SLICE("")) && trace_table_is_blank(SLICE(" , ;\t|\"\"")));
    cr_expect(not(trace_table_is_blank(SLICE(",,0"))));
    cr_expect(not(trace_table_is_blank(slice_of("\0", 1))));
}
