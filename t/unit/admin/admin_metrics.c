/* What a scraper gets, in both formats. */
#include "admin/admin.h"
#include "types/metrics.h"
#include "fake_node.h"

#include <criterion/criterion.h>
#include <criterion/new/assert.h>

static bool has_flash;
static char *table; /* "stats metrics" */
static struct fake_answer answers[] = {
    { "stats metrics", NULL },
    { "stats latency",
      "STAT turn_count 5\r\nSTAT turn_sum_us 3500\r\nSTAT turn_le_1000 4\r\n"
      "STAT turn_longest_us:append 3000\r\n"
      "STAT get:count 9\r\nSTAT get:sum_us 2500000\r\nSTAT get:p50_us 70\r\nSTAT get:le_50 2\r\n"
      "STAT get:le_200000 8\r\nSTAT forwarded:count 0\r\nSTAT forwarded:sum_us 0\r\nEND\r\n" },
    { "stats flash", "STAT fragmented_bytes 7\r\nSTAT write_rate_limit 0\r\nEND\r\n" },
    { "stats slabs", "STAT 2:chunk_size 40\r\nSTAT active_slabs 1\r\nEND\r\n" },
    { "stats items", "STAT items:2:number 3\r\nSTAT items:12:evicted 4\r\nEND\r\n" },
    { "stats local", "STAT uptime 8\r\nSTAT rusage_user 0.100000\r\nEND\r\n" },
    { 0 },
};

/* Returns "stats metrics" as a node would; every value is its index in the table. */
static char *
table_text(void)
{
    struct buf b = { 0 };

    for (int id = 0; id < METRICS; id++) {
        if (has_flash || !metric_is_of_flash((enum metric)id)) {
            cr_assert(buf_printf(&b, "STAT %s %d\r\n", metric_name((enum metric)id), id));
        }
    }
    cr_assert(buf_add(&b, "END\r\n", 6));
    return b.ptr;
}

/* The body, NUL-terminated. */
static char *
scrape(const char *accept, const char *type)
{
    struct admin_request q = { .method = SLICE("GET"), .target = SLICE("/metrics") };
    struct admin_response r;

    q.header[ADMIN_ACCEPT] = slice_of(accept, strlen(accept));
    fake_answers = answers;
    answers[0].answer = table = table_text();
    admin_answer(&fake_admin, &q, &r);
    cr_expect(eq(uint, r.status, 200));
    cr_expect(strstr(r.type, type) == r.type, "%s", r.type);
    cr_assert(buf_add(&r.body, "", 1));
    free(table);
    return r.body.ptr;
}

static void
expect_lines(const char *text, const char *const *line, size_t count)
{
    for (size_t i = 0; i < count; i++) {
        char want[256];
        const char *found;

        snprintf(want, sizeof want, "\n%s\n", line[i]);
        found = strstr(text, want);
        cr_expect(found != NULL, "%s", line[i]);
        cr_expect(found == NULL || strstr(found + 1, want) == NULL, "only once: %s", line[i]);
    }
}

Test(admin_metrics, the_text_format)
{
    static const char *const lines[] = {
        "# TYPE magpie_commands_total counter",
        "magpie_commands_total{command=\"set\"} 1",
        "# TYPE magpie_connections gauge",
        "magpie_uptime_seconds 8",
        "magpie_cpu_seconds_total{mode=\"user\"} 0.100000",
        "magpie_slab_chunk_bytes{class=\"2\"} 40",
        "magpie_slab_items{class=\"2\"} 3",
        "magpie_slab_evictions_total{class=\"12\"} 4",
        "# TYPE magpie_command_duration_seconds histogram",
        "magpie_command_duration_seconds_bucket{command=\"get\",le=\"5e-05\"} 2",
        "magpie_command_duration_seconds_bucket{command=\"get\",le=\"0.2\"} 8",
        "magpie_command_duration_seconds_bucket{command=\"get\",le=\"+Inf\"} 9",
        "magpie_command_duration_seconds_sum{command=\"get\"} 2.5",
        "magpie_command_duration_seconds_count{command=\"get\"} 9",
        "magpie_command_duration_seconds_count{command=\"forwarded\"} 0",
    };
    char *text = scrape("*/*", "text/plain; version=0.0.4");

    expect_lines(text, lines, sizeof lines / sizeof *lines);
    cr_expect(strstr(text, "# EOF") == NULL);
    cr_expect(strstr(text, "flash") == NULL && strstr(text, "extstore") == NULL);
    free(text);
}

Test(admin_metrics, node_with_flash_exports_its_metrics)
{
    static const char *const lines[] = {
        "magpie_flash_hits_total 209",
        "# TYPE magpie_extstore_bytes_limit gauge",
        "magpie_extstore_bytes_fragmented 7",
        "# TYPE magpie_flash_read_duration_seconds histogram",
        "magpie_flash_read_duration_seconds_bucket{le=\"0.001\"} 2",
        "magpie_flash_read_duration_seconds_bucket{le=\"+Inf\"} 3",
        "magpie_flash_read_duration_seconds_count 3",
        "magpie_flash_read_duration_seconds_sum 0.004",
    };
    char *text;

    has_flash = true;
    answers[1].answer = "STAT flash_count 3\r\nSTAT flash_sum_us 4000\r\n"
                        "STAT flash_le_1000 2\r\nEND\r\n";
    text = scrape("*/*", "text/plain");
    expect_lines(text, lines, sizeof lines / sizeof *lines);
    free(text);
}

Test(admin_metrics, openmetrics_omits_the_counter_suffix)
{
    static const char *const lines[] = {
        "# TYPE magpie_commands counter",
        "magpie_commands_total{command=\"set\"} 1",
        "# TYPE magpie_slab_evictions counter",
    };
    char *text = scrape("application/openmetrics-text;version=1.0.0,text/plain;q=0.5",
                        "application/openmetrics-text; version=1.0.0");

    expect_lines(text, lines, sizeof lines / sizeof *lines);
    cr_expect(strcmp(strstr(text, "# EOF"), "# EOF\n") == 0);
    free(text);
}

/* Every line is a comment or a sample; a family's lines stand together, behind its type. */
Test(admin_metrics, families_stand_together)
{
    char *text = scrape("", "text/plain"), *line, *rest = text;
    char seen[512][64], last[64] = "";
    size_t count = 0;

    while ((line = strsep(&rest, "\n")) && *line) {
        char name[64];

        if (sscanf(line, "# TYPE %63s", name) != 1) {
            cr_expect(line[0] == '#' || strstr(line, last) == line, "%s behind %s", line, last);
            continue;
        }
        for (size_t i = 0; i < count; i++) {
            cr_expect(strcmp(seen[i], name) != 0);
        }
        cr_assert(lt(sz, count, 512));
        memcpy(seen[count++], name, sizeof name);
        memcpy(last, name, sizeof name);
    }
    free(text);
}

Test(admin_metrics, turns_have_a_histogram_and_their_longest_commands)
{
    char *text = scrape("", "text/plain");

    cr_expect(strstr(text, "magpie_turn_duration_seconds_bucket{le=\"0.001\"} 4\n"
                           "magpie_turn_duration_seconds_bucket{le=\"+Inf\"} 5\n"
                           "magpie_turn_duration_seconds_count 5\n"
                           "magpie_turn_duration_seconds_sum 0.0035\n") != NULL);
    cr_expect(strstr(text, "magpie_turn_longest_seconds{command=\"append\"} 0.003\n") != NULL);
    free(text);
}

Test(admin_metrics, node_without_latencies_exports_other_metrics)
{
    struct fake_answer latency = answers[1];
    char *text;

    answers[1] = (struct fake_answer){ "stats latency", "ERROR\r\n" };
    text = scrape("", "text/plain");
    cr_expect(strstr(text, "duration") == NULL);
    cr_expect(strstr(text, "magpie_uptime_seconds 8") != NULL);
    answers[1] = latency;
    free(text);
}
