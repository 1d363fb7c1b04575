/* What becomes of requests about keys: the commands that are sent, and the JSON of their answers.
 */
#include "admin/admin.h"
#include "fake_node.h"

#include <criterion/criterion.h>
#include <criterion/new/assert.h>

struct row {
    const char *method, *target, *body;
    const char *match, *none; /* If-Match, If-None-Match */
    const char *question;     /* the first that is asked; NULL: nothing is */
    const char *answer;       /* to it */
    unsigned status;
    const char *json; /* NULL: any */
    const char *etag;
};

#define TEXT(s) slice_of((s) ? (s) : "", (s) ? strlen(s) : 0)

static void
check(const struct row *row, size_t count)
{
    for (size_t i = 0; i < count; i++, row++) {
        struct fake_answer answers[] = { { row->question, row->answer }, { 0 } };
        struct admin_request q = {
            .method = TEXT(row->method),
            .target = TEXT(row->target),
            .body = TEXT(row->body),
            .now = 1800000000 * USEC_PER_SEC,
        };
        struct admin_response r;

        q.header[ADMIN_IF_MATCH] = TEXT(row->match);
        q.header[ADMIN_IF_NONE_MATCH] = TEXT(row->none);
        fake_answers = answers;
        fake_asked.len = 0;
        admin_answer(&fake_admin, &q, &r);
        cr_expect(eq(uint, r.status, row->status), "%zu %s %s: %.*s", i, row->method, row->target,
                  (int)r.body.len, r.body.ptr);
        cr_expect(row->json == NULL || slice_is(slice_of(r.body.ptr, r.body.len), row->json),
                  "%zu: %.*s", i, (int)r.body.len, r.body.ptr);
        if (row->question) {
            cr_expect(slice_is(slice_of(fake_asked.ptr, fake_asked.len ? fake_asked.len - 1 : 0),
                               row->question),
                      "%zu: asked %s", i, fake_asked.len ? fake_asked.ptr : "nothing");
        } else {
            cr_expect(eq(sz, fake_asked.len, 0), "%zu: asked %s", i, fake_asked.ptr);
        }
        cr_expect(strcmp(r.etag, row->etag ? row->etag : "") == 0, "%zu", i);
        buf_free(&r.body);
    }
}

#define CHECK(rows) check(rows, sizeof rows / sizeof *rows)

Test(admin_keys, get)
{
    static const struct row rows[] = {
        { .method = "GET",
          .target = "/get/k",
          .question = "mg k v f t c MN O0\r\n",
          .answer = "VA 2 f7 t-1 c5\r\nhi\r\n",
          .status = 200,
          .etag = "\"5\"",
          .json = "{\"key\":\"k\",\"value\":\"hi\",\"node\":\"0\",\"flags\":7,\"ttl\":-1,"
                  "\"version\":\"5\"}" },
        { .method = "GET",
          .target = "/get/a/b%2fc+d",
          .question = "mg a/b/c+d v f t c MN O0\r\n",
          .answer = "VA 0 f0 t9 c6\r\n\r\n",
          .status = 200,
          .etag = "\"6\"",
          .json = "{\"key\":\"a/b/"
                  "c+d\",\"value\":\"\",\"node\":\"0\",\"flags\":0,\"ttl\":9,\"version\":\"6\"}" },
        { .method = "GET",
          .target = "/get?x=1&key=a+b",
          .question = "mg YSBi b v f t c MN O0\r\n",
          .answer = "EN\r\n",
          .status = 404,
          .json = "{\"error\":\"no such key\",\"key\":\"a b\",\"node\":\"0\"}" },
        { .method = "GET",
          .target = "/get/%ff",
          .question = "mg \xff v f t c MN O0\r\n",
          .answer = "VA 1 f0 t9 c6\r\n\xfe\r\n",
          .status = 200,
          .etag = "\"6\"",
          .json = "{\"key_base64\":\"/w==\",\"value_base64\":\"/g==\",\"node\":\"0\",\"flags\":0,"
                  "\"ttl\":9,\"version\":\"6\"}" },
        { .method = "GET",
          .target = "/get/k",
          .none = "\"4\", \"5\"",
          .question = "mg k v f t c MN O0\r\n",
          .answer = "VA 2 f7 t-1 c5\r\nhi\r\n",
          .status = 304,
          .etag = "\"5\"",
          .json = "" },
        { .method = "GET", .target = "/get/", .status = 400 },
        { .method = "GET", .target = "/get", .status = 400 },
        { .method = "GET", .target = "/get?key=", .status = 400 },
        { .method = "GET", .target = "/get/%", .status = 400 },
        { .method = "GET", .target = "/get/%zz", .status = 400 },
    };

    CHECK(rows);
}

Test(admin_keys, key_length_limit_matches_memcached)
{
    char target[1024];
    struct row rows[] = { { .method = "GET", .target = target, .status = 400 } };

    snprintf(target, sizeof target, "/get/%0251d", 1);
    CHECK(rows);
    snprintf(target, sizeof target, "/get/%%20%0186d", 1); /* 187 bytes: 252 characters of base64 */
    CHECK(rows);
}

Test(admin_keys, put)
{
    static const struct row rows[] = {
        { .method = "PUT",
          .target = "/put",
          .body = "{\"key\":\"k\",\"value\":\"v\\u00e9\"}",
          .question = "ms k 3 T0 F0 c\r\nv\xc3\xa9\r\n",
          .answer = "HD c12\r\n",
          .status = 200,
          .etag = "\"12\"",
          .json = "{\"key\":\"k\",\"node\":\"0\",\"version\":\"12\"}" },
        { .method = "PUT",
          .target = "/put",
          .body = "{\"key_base64\":\"YQ==\",\"value_base64\":\"YgpjCg==\",\"ttl\":60,\"flags\":9}",
          .question = "ms a 4 T60 F9 c\r\nb\nc\n\r\n",
          .answer = "HD c12\r\n",
          .status = 200,
          .etag = "\"12\"" },
        /* A month and more is a point in time for memcached. */
        { .method = "PUT",
          .target = "/put",
          .body = "{\"key\":\"k\",\"value\":\"\",\"ttl\":2592001}",
          .question = "ms k 0 T1802592001 F0 c\r\n\r\n",
          .answer = "HD c12\r\n",
          .status = 200,
          .etag = "\"12\"" },
        { .method = "PUT",
          .target = "/put",
          .body = "{\"key\":\"k\",\"value\":\"v\"}",
          .match = "\"77\"",
          .question = "ms k 1 T0 F0 c C77\r\nv\r\n",
          .answer = "EX c0\r\n",
          .status = 412,
          .json = "{\"error\":\"the key has another version\",\"key\":\"k\",\"node\":\"0\"}" },
        { .method = "PUT",
          .target = "/put",
          .body = "{\"key\":\"k\",\"value\":\"v\"}",
          .none = "*",
          .question = "ms k 1 T0 F0 c ME Lkeep\r\nv\r\n",
          .answer = "NS c0\r\n",
          .status = 412,
          .json = "{\"error\":\"the key already exists\",\"key\":\"k\",\"node\":\"0\"}" },
        { .method = "PUT",
          .target = "/put",
          .body = "{\"key\":\"k\",\"value\":\"v\"}",
          .match = "*",
          .question = "ms k 1 T0 F0 c MR\r\nv\r\n",
          .answer = "NS c0\r\n",
          .status = 412,
          .json = "{\"error\":\"no such key\",\"key\":\"k\",\"node\":\"0\"}" },
        { .method = "PUT",
          .target = "/put",
          .body = "{\"key\":\"k\",\"value\":\"v\"}",
          .match = "\"x\"",
          .status = 400 },
        { .method = "PUT",
          .target = "/put",
          .body = "{\"key\":\"k\",\"value\":\"v\"}",
          .match = "\"1\"",
          .none = "*",
          .status = 400 },
        { .method = "PUT", .target = "/put", .body = "", .status = 400 },
        { .method = "PUT", .target = "/put", .body = "[]", .status = 400 },
        { .method = "PUT", .target = "/put", .body = "{\"key\":\"k\"}", .status = 400 },
        { .method = "PUT", .target = "/put", .body = "{\"key\":1,\"value\":\"\"}", .status = 400 },
        { .method = "PUT",
          .target = "/put",
          .body = "{\"key\":\"\",\"value\":\"\"}",
          .status = 400 },
        { .method = "PUT",
          .target = "/put",
          .body = "{\"key\":\"k\",\"value\":\"\",\"value_base64\":\"\"}",
          .status = 400 },
        { .method = "PUT",
          .target = "/put",
          .body = "{\"key\":\"k\",\"value_base64\":\"a\"}",
          .status = 400 },
        { .method = "PUT",
          .target = "/put",
          .body = "{\"key\":\"k\",\"value\":\"\",\"ttl\":-2}",
          .status = 400 },
        { .method = "PUT",
          .target = "/put",
          .body = "{\"key\":\"k\",\"value\":\"\",\"ttl\":1.5}",
          .status = 400 },
        { .method = "PUT",
          .target = "/put",
          .body = "{\"key\":\"k\",\"value\":\"\",\"ttl\":9999999999}",
          .status = 400 },
        { .method = "PUT",
          .target = "/put",
          .body = "{\"key\":\"k\",\"value\":\"\",\"flags\":4294967296}",
          .status = 400 },
        { .method = "PUT",
          .target = "/put",
          .body = "{\"key\":\"k\",\"value\":\"\",\"tll\":5}",
          .status = 400,
          .json = "{\"error\":\"unknown member \\\"tll\\\"\"}" },
    };

    CHECK(rows);
}

Test(admin_keys, set)
{
    static const struct row rows[] = {
        { .method = "POST",
          .target = "/set?key=k&value=a+b%0a&ttl=-1",
          .question = "ms k 4 T0 F0 c\r\na b\n\r\n",
          .answer = "HD c1\r\n",
          .status = 200,
          .etag = "\"1\"" },
        { .method = "POST",
          .target = "/set?key=k&flags=3",
          .body = "flush_all\r\n",
          .question = "ms k 11 T0 F3 c\r\nflush_all\r\n\r\n",
          .answer = "HD c1\r\n",
          .status = 200,
          .etag = "\"1\"" },
        { .method = "POST",
          .target = "/set?key=k",
          .question = "ms k 0 T0 F0 c\r\n\r\n",
          .answer = "HD c1\r\n",
          .status = 200,
          .etag = "\"1\"" },
        { .method = "POST", .target = "/set?key=k&value=a", .body = "b", .status = 400 },
        { .method = "POST", .target = "/set?key=k&value=a&ttl=x", .status = 400 },
        { .method = "POST", .target = "/set?key=k&value=a&ttl=", .status = 400 },
        { .method = "POST", .target = "/set?key=k&value=a&flags=-1", .status = 400 },
        { .method = "POST", .target = "/set?value=a", .status = 400 },
        { .method = "POST", .target = "/set?key=k&value=%", .status = 400 },
    };

    CHECK(rows);
}

Test(admin_keys, delete)
{
    static const struct row rows[] = {
        { .method = "DELETE",
          .target = "/delete/k",
          .question = "md k\r\n",
          .answer = "HD\r\n",
          .status = 200,
          .json = "{\"key\":\"k\",\"node\":\"0\"}" },
        { .method = "DELETE",
          .target = "/delete?key=k",
          .question = "md k\r\n",
          .answer = "NF\r\n",
          .status = 404,
          .json = "{\"error\":\"no such key\",\"key\":\"k\",\"node\":\"0\"}" },
        { .method = "DELETE",
          .target = "/delete/%0a",
          .match = "\"3\"",
          .question = "md Cg== b C3\r\n",
          .answer = "EX\r\n",
          .status = 412,
          .json = "{\"error\":\"the key has another version\",\"key\":\"\\n\",\"node\":\"0\"}" },
        { .method = "DELETE", .target = "/delete/k", .none = "*", .status = 400 },
        { .method = "DELETE", .target = "/delete/", .status = 400 },
    };

    CHECK(rows);
}

Test(admin_keys, raw_value_is_sent_if_the_client_accepts_it)
{
    static const struct fake_answer answers[] = { { "mg ", "VA 4 f7 t-1 c5\r\n\r\nhi\r\n" },
                                                  { 0 } };
    struct admin_request q = { .method = SLICE("GET"), .target = SLICE("/get/k") };
    struct admin_response r;

    q.header[ADMIN_ACCEPT] = SLICE("application/octet-stream");
    fake_answers = answers;
    admin_answer(&fake_admin, &q, &r);
    cr_expect(slice_is(slice_of(r.body.ptr, r.body.len), "\r\nhi"));
    cr_expect(strcmp(r.type, "application/octet-stream") == 0);
    buf_free(&r.body);
}

Test(admin_keys, reply_names_the_primary_in_a_cluster)
{
    static const struct fake_answer answers[] = {
        { "mg ", "EN\r\n" },
        { "cluster where k\r\n",
          "STAT hash 0123456789012345\r\nSTAT partition 18\r\nSTAT acting 1234567890123456 h:1\r\n"
          "STAT holder 1234567890123456 h:1 up\r\nSTAT holder ab h:2 syncing\r\n"
          "STAT ab:name two\r\nSTAT 1234567890123456:name one\r\nEND\r\n" },
        { "cluster where", "STAT hash 1\r\nSTAT acting 0 -\r\nEND\r\n" },
        { 0 },
    };
    static const struct {
        const char *target, *json;
    } rows[] = {
        { "/get/k", "{\"error\":\"no such key\",\"key\":\"k\",\"node\":\"1234567890123456\","
                    "\"node_name\":\"one\"}" },
        { "/where/k", "{\"key\":\"k\",\"hash\":\"0123456789012345\",\"partition\":18,"
                      "\"acting\":{\"node\":\"1234567890123456\",\"client\":\"h:1\","
                      "\"name\":\"one\"},\"holders\":["
                      "{\"node\":\"1234567890123456\",\"client\":\"h:1\",\"name\":\"one\","
                      "\"place\":\"up\"},"
                      "{\"node\":\"ab\",\"client\":\"h:2\",\"name\":\"two\","
                      "\"place\":\"syncing\"}]}" },
        { "/get/x", "{\"error\":\"no such key\",\"key\":\"x\",\"node\":null}" },
        { "/where?key=x", "{\"key\":\"x\",\"hash\":\"1\",\"acting\":null,\"holders\":[]}" },
    };
    struct admin a = fake_admin;

    a.clustered = true;
    fake_answers = answers;
    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        struct admin_request q = { .method = SLICE("GET"), .target = TEXT(rows[i].target) };
        struct admin_response r;

        admin_answer(&a, &q, &r);
        cr_expect(slice_is(slice_of(r.body.ptr, r.body.len), rows[i].json), "%.*s", (int)r.body.len,
                  r.body.ptr);
        buf_free(&r.body);
    }
}
