/* Tests the routes for health, members and operator commands. */
#define _GNU_SOURCE /* memmem() */
#include "config.h"
#include "admin/admin.h"
#include "fake_node.h"

#include <criterion/criterion.h>
#include <criterion/new/assert.h>

#define STATS                                                                                      \
    "STAT cluster yes\r\nSTAT name 42\r\nSTAT self a1\r\nSTAT phase %s\r\n"                        \
    "STAT in_sync all\r\nSTAT ready %s\r\nSTAT members 2\r\nSTAT replicas 2\r\n"                   \
    "STAT a1:client h:1\r\nSTAT a1:name one\r\nSTAT a1:state alive\r\nSTAT a1:zone -\r\n"          \
    "STAT b2:client h:2\r\nSTAT b2:name two\r\n"                                                   \
    "STAT b2:cluster n:2\r\nSTAT b2:state %s\r\nSTAT b2:acts no\r\nEND\r\n"

static struct admin_response
ask(const struct admin *a, const char *method, const char *target, const char *body)
{
    struct admin_request q = {
        .method = slice_of(method, strlen(method)),
        .target = slice_of(target, strlen(target)),
        .body = slice_of(body, strlen(body)),
        .local = true,
    };
    struct admin_response r;

    admin_answer(a, &q, &r);
    return r;
}

/* Removes "summary", which t/cluster/states.py checks on real nodes. */
static void
drop_summary(struct buf *body)
{
    static const char name[] = ",\"summary\":\"";
    char *from = memmem(body->ptr, body->len, name, strlen(name)), *end = body->ptr + body->len;

    if (from != NULL) {
        char *word = from + strlen(name);
        char *to = (char *)memchr(word, '"', (size_t)(end - word)) + 1;

        memmove(from, to, (size_t)(end - to));
        body->len -= (size_t)(to - from);
    }
}

static void
expect(const struct admin *a, const char *target, unsigned status, const char *json)
{
    struct admin_response r = ask(a, "GET", target, "");

    drop_summary(&r.body);
    cr_expect(eq(uint, r.status, status), "%s", target);
    cr_expect(slice_is(slice_of(r.body.ptr, r.body.len), json), "%s: %.*s", target, (int)r.body.len,
              r.body.ptr);
    buf_free(&r.body);
}

Test(admin_cluster, health_is_one_word_and_a_status)
{
    static const struct {
        const char *cluster, *phase, *ready, *persist, *state;
        unsigned status;
    } rows[] = {
        { "no", "", "", "no", "ready", 200 },
        { "no", "", "", "recovering", "recovering", 503 },
        { "started", "", "", "no", "joining", 503 },
        { "yes", "joining", "no", "no", "joining", 503 },
        { "yes", "up", "yes", "ok", "ready", 200 },
        { "yes", "up", "no", "ok", "copying", 200 },
        { "yes", "syncing", "no", "ok", "joining", 503 },
        { "yes", "draining", "yes", "ok", "draining", 503 },
        { "yes", "up", "yes", "recovering", "recovering", 503 },
    };

    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        struct admin a = fake_admin;
        char cluster[1024], persist[128], want[128];
        struct fake_answer answers[] = { { "stats cluster", cluster },
                                         { "stats persist", persist },
                                         { 0 } };

        a.clustered = strcmp(rows[i].cluster, "no") != 0;
        if (strcmp(rows[i].cluster, "yes") == 0) {
            snprintf(cluster, sizeof cluster, STATS, rows[i].phase, rows[i].ready, "alive");
        } else {
            snprintf(cluster, sizeof cluster, "STAT cluster no\r\nEND\r\n");
        }
        snprintf(persist, sizeof persist,
                 "STAT persist yes\r\nSTAT state %s\r\nSTAT recovery_progress 37\r\nEND\r\n",
                 rows[i].persist);
        snprintf(want, sizeof want, "{\"live\":true,\"ready\":%s,\"state\":\"%s\"%s}",
                 rows[i].status == 200 ? "true" : "false", rows[i].state,
                 strcmp(rows[i].state, "recovering") == 0 ? ",\"progress\":37" : "");
        fake_answers = answers;
        expect(&a, "/health", rows[i].status, want);
    }
    expect(&fake_admin, "/health/live", 200, "{\"live\":true}");
}

Test(admin_cluster, only_the_first_copying_fails_the_probe_of_an_update)
{
    static const struct {
        const char *phase, *ready;
        unsigned status;
        const char *why;
    } steps[] = {
        { "up", "no", 503, "it has just started" },
        { "up", "yes", 200, "it has its copies" },
        { "up", "no", 200, "it copies from a node that leaves" },
        { "draining", "yes", 503, "it stops" },
    };
    _Atomic bool was_ready = false;
    struct admin a = fake_admin;
    char cluster[1024];
    struct fake_answer answers[] = { { "stats cluster", cluster },
                                     { "stats persist", "STAT persist no\r\nEND\r\n" },
                                     { 0 } };

    a.was_ready = &was_ready;
    fake_answers = answers;
    for (size_t i = 0; i < sizeof steps / sizeof *steps; i++) {
        snprintf(cluster, sizeof cluster, STATS, steps[i].phase, steps[i].ready, "alive");
        struct admin_response r = ask(&a, "GET", "/health/ready", "");

        cr_expect(eq(uint, r.status, steps[i].status), "%s", steps[i].why);
        buf_free(&r.body);
    }
    fake_answers = NULL;
}

Test(admin_cluster, resyncing_node_is_ready_if_it_has_a_place_and_others_serve)
{
    static const struct {
        const char *in_ring, *acting, *json;
        unsigned status;
    } rows[] = {
        { "yes", "2", "{\"live\":true,\"ready\":true,\"state\":\"copying\"}", 200 },
        { "no", "2", "{\"live\":true,\"ready\":false,\"state\":\"joining\"}", 503 },
        { "yes", "0", "{\"live\":true,\"ready\":false,\"state\":\"joining\"}", 503 },
    };

    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        char cluster[256];
        struct fake_answer answers[] = { { "stats cluster", cluster },
                                         { "stats persist", "STAT persist no\r\nEND\r\n" },
                                         { 0 } };

        snprintf(cluster, sizeof cluster,
                 "STAT cluster yes\r\nSTAT self b2\r\nSTAT phase syncing\r\nSTAT ready no\r\n"
                 "STAT acting %s\r\nSTAT a1:in_ring yes\r\nSTAT b2:in_ring %s\r\nEND\r\n",
                 rows[i].acting, rows[i].in_ring);
        fake_answers = answers;
        expect(&fake_admin, "/health", rows[i].status, rows[i].json);
    }
}

Test(admin_cluster, bad_flash_device_is_named_and_fails_no_probe)
{
    static const struct {
        const char *rows, *json;
    } row[] = {
        { "STAT flash no\r\nEND\r\n", "" },
        { "STAT state ok\r\nEND\r\n", ",\"flash\":\"ok\"" },
        { "STAT state slow\r\nEND\r\n",
          ",\"flash\":\"slow\",\"problem\":\"the flash device is slow\"" },
        { "STAT state failing\r\nEND\r\n",
          ",\"flash\":\"failing\",\"problem\":\"the flash device is failing\"" },
    };

    for (size_t i = 0; i < sizeof row / sizeof *row; i++) {
        struct fake_answer answers[] = { { "stats cluster", "STAT cluster no\r\nEND\r\n" },
                                         { "stats persist", "STAT persist no\r\nEND\r\n" },
                                         { "stats flash", row[i].rows },
                                         { 0 } };
        char want[160];

        snprintf(want, sizeof want, "{\"live\":true,\"ready\":true,\"state\":\"ready\"%s}",
                 row[i].json);
        fake_answers = answers;
        expect(&fake_admin, "/health", 200, want);
    }
}

Test(admin_cluster, members_and_their_shares)
{
    char cluster[1024];
    struct fake_answer answers[] = {
        { "stats cluster", cluster },
        { "stats ring",
          "STAT placement native\r\nSTAT nodes 2\r\nSTAT changing no\r\nSTAT a1:share 0.7500\r\n"
          "STAT a1:next_share 1.0000\r\nSTAT b2:share 0.2500\r\nEND\r\n" },
        { "stats persist", "STAT persist no\r\nEND\r\n" },
        { "cluster ring", "STAT points 4096\r\nSTAT 0-11 a1\r\nSTAT 12-4095 b2\r\nEND\r\n" },
        { 0 },
    };

    snprintf(cluster, sizeof cluster, STATS, "up", "yes", "dead");
    fake_answers = answers;
    expect(&fake_admin, "/cluster", 200,
           "{\"cluster\":true,\"name\":\"42\",\"self\":\"a1\",\"phase\":\"up\","
           "\"in_sync\":\"all\",\"ready\":true,\"replicas\":2,\"members\":["
           "{\"node\":\"a1\",\"share\":0.7500,\"next_share\":1.0000,\"client\":\"h:1\","
           "\"name\":\"one\",\"state\":\"alive\",\"zone\":null},"
           "{\"node\":\"b2\",\"share\":0.2500,\"next_share\":null,\"client\":\"h:2\","
           "\"name\":\"two\",\"cluster\":\"n:2\",\"state\":\"dead\",\"acts\":false}]}");
    expect(&fake_admin, "/ring", 200,
           "{\"cluster\":true,\"placement\":\"native\",\"changing\":false,\"partitions\":4096,"
           "\"ranges\":[{\"first\":0,\"last\":11,\"node\":\"a1\"},"
           "{\"first\":12,\"last\":4095,\"node\":\"b2\"}],\"nodes\":["
           "{\"node\":\"a1\",\"share\":0.7500,\"next_share\":1.0000},"
           "{\"node\":\"b2\",\"share\":0.2500}]}");
}

Test(admin_cluster, a_lone_node_is_a_cluster_of_itself)
{
    static const struct fake_answer answers[] = {
        { "stats persist", "STAT persist no\r\nEND\r\n" },
        { "stats", "STAT cluster no\r\nEND\r\n" },
        { 0 },
    };

    fake_answers = answers;
    expect(&fake_admin, "/cluster", 200,
           "{\"self\":\"0\",\"cluster\":false,\"ready\":true,\"members\":[{\"node\":\"0\","
           "\"client\":\"127.0.0.1:11211\",\"name\":\"cache-1\",\"magpie_version\":\""
           MAGPIE_VERSION "\",\"state\":\"alive\",\"phase\":\"up\",\"acts\":true,\"share\":1}]}");
    expect(&fake_admin, "/ring", 200, "{\"cluster\":false}");
}

Test(admin_cluster, operator_commands_are_forwarded)
{
    static const struct fake_answer answers[] = {
        { "cluster forget gone", "CLIENT_ERROR no such node in the ring\r\n" },
        { "cluster forget here", "CLIENT_ERROR the node is alive, drain it\r\n" },
        { "cluster ", "OK\r\n" },
        { 0 },
    };
    static const struct {
        const char *target, *body, *asked;
        unsigned status;
    } rows[] = {
        { "/cluster/drain", "", "cluster drain\r\n", 202 },
        { "/cluster/leave", "", "cluster drain\r\n", 202 },
        { "/cluster/join", "{\"place\":\"h:1\"}", "cluster join h:1\r\n", 202 },
        { "/cluster/forget", "{\"node\":\"a1\"}", "cluster forget a1\r\n", 202 },
        { "/cluster/forget", "{\"node\":\"gone\"}", "cluster forget gone\r\n", 404 },
        { "/cluster/forget", "{\"node\":\"here\"}", "cluster forget here\r\n", 409 },
        { "/cluster/forget", "{\"node\":\"a1\\r\\nflush_all\"}", NULL, 400 },
        { "/cluster/forget", "{\"node\":\"a b\"}", NULL, 400 },
        { "/cluster/forget", "{\"node\":\"\"}", NULL, 400 },
        { "/cluster/forget", "{\"place\":\"a\"}", NULL, 400 },
        { "/cluster/join", "", NULL, 400 },
    };

    fake_answers = answers;
    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        struct admin_response r;

        fake_asked.len = 0;
        r = ask(&fake_admin, "POST", rows[i].target, rows[i].body);
        cr_expect(eq(uint, r.status, rows[i].status), "%zu: %.*s", i, (int)r.body.len, r.body.ptr);
        cr_expect(rows[i].asked ? strcmp(fake_asked.ptr, rows[i].asked) == 0 : fake_asked.len == 0,
                  "%zu", i);
        buf_free(&r.body);
    }
}

Test(admin_cluster, stats_are_nested_and_collected_from_all_nodes)
{
    char cluster[1024];
    struct fake_answer answers[] = {
        { "stats cluster", cluster },
        { "stats latency", "STAT get:count 3\r\nSTAT set:count 1\r\nSTAT get:p50_us 7\r\nEND\r\n" },
        { "stats hotkeys", "STAT 0:key 42\r\nSTAT 0:rate 7\r\nEND\r\n" },
        { "stats history 15\r\n", "STAT samples:15 1,2\r\nEND\r\n" },
        { "stats persist", "STAT persist no\r\nEND\r\n" },
        { "@n:2 stats persist", NULL },
        { "stats\r\n", "STAT z 1\r\nSTAT a 1.6.45\r\nEND\r\n" },
        { 0 },
    };

#define ONE "{\"node\":\"a1\",\"client\":\"h:1\",\"name\":\"one\","
#define TWO "{\"node\":\"b2\",\"client\":\"h:2\",\"name\":\"two\","
    snprintf(cluster, sizeof cluster, STATS, "up", "yes", "alive");
    fake_answers = answers;
    expect(&fake_admin, "/stats", 200, ONE "\"stats\":{\"z\":1,\"a\":\"1.6.45\"}}");
    expect(&fake_admin, "/stats?of=latency", 200,
           ONE "\"stats\":{\"get\":{\"count\":3,\"p50_us\":7},\"set\":{\"count\":1}}}");
    expect(&fake_admin, "/stats?of=hotkeys", 200,
           ONE "\"stats\":{\"0\":{\"key\":\"42\",\"rate\":7}}}");
    expect(&fake_admin, "/stats?of=history&since=15", 200,
           ONE "\"stats\":{\"samples\":{\"15\":\"1,2\"}}}");
    expect(&fake_admin, "/stats?of=history&since=1%0D%0Aflush_all", 400,
           "{\"error\":\"since= must be a Unix time in seconds\"}");
    expect(&fake_admin, "/stats?of=reset", 404, "{\"error\":\"unknown statistics group\"}");
    expect(&fake_admin, "/stats?node=c3", 404, "{\"error\":\"there is no such node\"}");
    expect(&fake_admin, "/stats?of=persist&node=b2", 504, "{\"error\":\"no answer in time\"}");
    expect(&fake_admin, "/stats?of=persist&node=two", 504, "{\"error\":\"no answer in time\"}");
    expect(&fake_admin, "/stats?of=persist&node=all", 200,
           "{\"nodes\":[" ONE "\"stats\":{\"persist\":false}},"
           TWO "\"error\":\"no answer in time\"}]}");
    snprintf(cluster, sizeof cluster, STATS, "up", "yes", "dead");
    expect(&fake_admin, "/stats?of=persist&node=all", 200,
           "{\"nodes\":[" ONE "\"stats\":{\"persist\":false}},"
           TWO "\"error\":\"the node is dead\"}]}");
}
