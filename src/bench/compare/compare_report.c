#include "bench/compare/compare_report.h"
#include <math.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include "bench/load/report.h"

#define CELL    64
#define COLUMNS (2 * SERVER_PROCESS_MAX)

/* The last server is the baseline in tables with one row per server. */
static unsigned
suite_last(const struct compare_options *s)
{
    return s->servers - 1;
}

static char
server_name(unsigned server)
{
    return (char)('A' + server);
}

/* "3.20 (3.10..3.35)"; "-": unknown. */
static void
spread_write(struct spread s, int decimals, char out[CELL])
{
    if (isnan(s.median)) {
        snprintf(out, CELL, "-");
    } else {
        snprintf(out, CELL, "%.*f (%.*f..%.*f)", decimals, s.median, decimals, s.min, decimals,
                 s.max);
    }
}

/* -- text ------------------------------------------------------------------------------------- */

static void
text_begin(const struct compare_options *s, const struct compare_report_cores *where)
{
    char servers[256], load[256];

    for (unsigned i = 0; i < s->servers; i++) {
        printf("%c: %s\n", server_name(i), s->commands[i]);
    }
    printf("%u cores", cpu_affinity_count(&where->all));
    if (where->pinned) {
        cpu_affinity_print(&where->servers, servers, sizeof servers);
        cpu_affinity_print(&where->load, load, sizeof load);
        printf(": servers on %s, the load on %s\n", servers, load);
    } else {
        printf(", which servers and load share\n");
    }
    fflush(stdout);
}

/* Prints left-aligned columns. The first row is the header. */
static void
text_print_cells(char cell[FIGURES + 1][COLUMNS][CELL], unsigned columns)
{
    int width[COLUMNS] = { 0 };

    for (unsigned row = 0; row <= FIGURES; row++) {
        for (unsigned i = 0; i < columns; i++) {
            int len = (int)strlen(cell[row][i]);

            width[i] = len > width[i] ? len : width[i];
        }
    }
    for (unsigned row = 0; row <= FIGURES; row++) {
        printf("%-24s", row > 0 ? compare_stats_rows[row - 1].title : "");
        for (unsigned i = 0; i + 1 < columns; i++) {
            printf(" %-*s ", width[i], cell[row][i]);
        }
        printf(" %s\n", cell[row][columns - 1]);
    }
    fflush(stdout);
}

/* Prints all servers and the first one's ratios, then a table of ratios per further server. */
static void
text_print(const struct compare_options *s, const struct compare_stats *f)
{
    char cell[FIGURES + 1][COLUMNS][CELL];
    unsigned columns = 0;

    for (; columns < s->servers; columns++) {
        snprintf(cell[0][columns], CELL, "%c", server_name(columns));
        for (unsigned what = 0; what < FIGURES; what++) {
            spread_write(compare_stats_spread(f, columns, (enum figure)what),
                         compare_stats_rows[what].decimals, cell[what + 1][columns]);
        }
    }
    for (unsigned of = 0; of < suite_last(s); of++) {
        for (unsigned by = of + 1; by < s->servers; by++, columns++) {
            snprintf(cell[0][columns], CELL, "%c/%c", server_name(of), server_name(by));
            for (unsigned what = 0; what < FIGURES; what++) {
                spread_write(compare_stats_ratio(f, of, by, (enum figure)what), 3,
                             cell[what + 1][columns]);
            }
        }
        text_print_cells(cell, columns);
        columns = 0;
    }
}

/* -- markdown --------------------------------------------------------------------------------- */

static void
markdown_begin(void)
{
    printf("| load | server |");
    for (int what = 0; what < FIGURES; what++) {
        printf(" %s |", compare_stats_rows[what].title);
    }
    printf(" operations/s, ratio | server CPU, ratio |\n|---|---|");
    for (int what = 0; what < FIGURES + 2; what++) {
        printf("---|");
    }
    printf("\n");
}

static void
markdown_print(const struct compare_options *s, const char *name, const struct compare_stats *f)
{
    char cell[CELL];
    unsigned last = suite_last(s);

    for (unsigned i = 0; i < s->servers; i++) {
        printf("| %s | %c |", name, server_name(i));
        for (unsigned what = 0; what < FIGURES; what++) {
            spread_write(compare_stats_spread(f, i, (enum figure)what),
                         compare_stats_rows[what].decimals, cell);
            printf(" %s |", cell);
        }
        spread_write(compare_stats_ratio(f, i, last, FIGURE_RATE), 3, cell);
        printf(" %s |", i < last ? cell : "1");
        spread_write(compare_stats_ratio(f, i, last, FIGURE_COST), 3, cell);
        printf(" %s |\n", i < last ? cell : "1");
    }
}

/* -- json ------------------------------------------------------------------------------------- */

static void
put_server_name(struct json *j, const char *name, unsigned server)
{
    json_put_text(j, name, (char[]){ server_name(server), '\0' });
}

static void
put_spread(struct json *j, struct spread s)
{
    json_put_real(j, "median", s.median, JSON_SIX_DIGITS);
    json_put_real(j, "min", s.min, JSON_SIX_DIGITS);
    json_put_real(j, "max", s.max, JSON_SIX_DIGITS);
}

static void
put_cores(struct json *j, const char *name, const struct cpu_affinity *c)
{
    char text[256];

    cpu_affinity_print(c, text, sizeof text);
    json_put_text(j, name, text);
}

static void
put_begin(struct json *j, const struct compare_options *s, const struct compare_report_cores *where)
{
    json_open(j, NULL, '{');
    json_open(j, "servers", '[');
    for (unsigned i = 0; i < s->servers; i++) {
        json_open(j, NULL, '{');
        put_server_name(j, "name", i);
        json_put_text(j, "command", s->commands[i]);
        json_close(j, '}');
    }
    json_close(j, ']');
    put_cores(j, "server_cores", where->pinned ? &where->servers : &where->all);
    put_cores(j, "load_cores", where->pinned ? &where->load : &where->all);
    json_put_bool(j, "pinned", where->pinned);
    json_put_int(j, "rounds", s->rounds);
    json_open(j, "loads", '[');
}

static void
put_server(struct json *j, const struct compare_stats *f, unsigned server)
{
    json_open(j, NULL, '{');
    put_server_name(j, "name", server);
    for (unsigned what = 0; what < FIGURES; what++) {
        json_open(j, compare_stats_rows[what].key, '{');
        put_spread(j, compare_stats_spread(f, server, (enum figure)what));
        json_open(j, "rounds", '[');
        for (unsigned i = 0; i < f->rounds; i++) {
            json_put_real(j, NULL, compare_stats_of(f, server, i)[what], JSON_SIX_DIGITS);
        }
        json_close(j, ']');
        json_close(j, '}');
    }
    json_close(j, '}');
}

static void
put_ratios(struct json *j, const struct compare_stats *f, unsigned of, unsigned by)
{
    json_open(j, NULL, '{');
    put_server_name(j, "of", of);
    put_server_name(j, "by", by);
    for (unsigned what = 0; what < FIGURES; what++) {
        json_open(j, compare_stats_rows[what].key, '{');
        put_spread(j, compare_stats_ratio(f, of, by, (enum figure)what));
        json_close(j, '}');
    }
    json_close(j, '}');
}

static void
put_load(struct json *j, const struct compare_options *s, unsigned load,
         const struct compare_stats *f)
{
    json_open(j, NULL, '{');
    json_put_text(j, "name", s->loads[load].name);
    json_put_text(j, "options", s->loads[load].options);
    json_open(j, "servers", '[');
    for (unsigned i = 0; i < s->servers; i++) {
        put_server(j, f, i);
    }
    json_close(j, ']');
    json_open(j, "ratios", '[');
    for (unsigned of = 0; of < s->servers; of++) {
        for (unsigned by = of + 1; by < s->servers; by++) {
            put_ratios(j, f, of, by);
        }
    }
    json_close(j, ']');
    json_close(j, '}');
}

/* Prints what the writer has collected since the last call. */
static void
print_collected(struct json *j)
{
    if (!j->failed) {
        fwrite(j->out->ptr, 1, j->out->len, stdout);
    }
    buf_free(j->out);
}

/* -- csv -------------------------------------------------------------------------------------- */

static void
csv_begin(void)
{
    printf("load,server,round");
    for (int what = 0; what < FIGURES; what++) {
        printf(",%s", compare_stats_rows[what].key);
    }
    printf("\n");
}

/* Prints every round; a spreadsheet can compute the medians. */
static void
csv_print(const struct compare_options *s, const char *name, const struct compare_stats *f)
{
    for (unsigned round = 0; round < f->rounds; round++) {
        for (unsigned i = 0; i < s->servers; i++) {
            report_print_quoted(name);
            printf(",%c,%u", server_name(i), round + 1);
            for (unsigned what = 0; what < FIGURES; what++) {
                double value = compare_stats_of(f, i, round)[what];

                printf(isfinite(value) ? ",%.6g" : ",", value);
            }
            printf("\n");
        }
    }
}

/* -- all -------------------------------------------------------------------------------------- */

void
compare_report_begin(struct compare_report *r, const struct compare_options *s,
                     const struct compare_report_cores *where)
{
    switch (s->output) {
    case COMPARE_OPTIONS_TEXT:
        text_begin(s, where);
        break;
    case COMPARE_OPTIONS_MARKDOWN:
        markdown_begin();
        break;
    case COMPARE_OPTIONS_JSON:
        r->json = (struct json){ .out = &r->text, .line_depth = 5 }; /* a line per figure */
        put_begin(&r->json, s, where);
        print_collected(&r->json);
        break;
    case COMPARE_OPTIONS_CSV:
        csv_begin();
        break;
    }
}

void
compare_report_print(struct compare_report *r, const struct compare_options *s, unsigned load,
                     const struct compare_stats *f)
{
    const char *name = s->loads[load].name;

    switch (s->output) {
    case COMPARE_OPTIONS_TEXT:
        text_print(s, f);
        break;
    case COMPARE_OPTIONS_MARKDOWN:
        markdown_print(s, name, f);
        break;
    case COMPARE_OPTIONS_JSON:
        put_load(&r->json, s, load, f);
        print_collected(&r->json);
        break;
    case COMPARE_OPTIONS_CSV:
        csv_print(s, name, f);
        break;
    }
    fflush(stdout);
}

bool
compare_report_end(struct compare_report *r, const struct compare_options *s)
{
    if (s->output == COMPARE_OPTIONS_JSON) {
        json_close(&r->json, ']');
        json_close(&r->json, '}');
        print_collected(&r->json);
        putchar('\n');
    }
    return !r->json.failed;
}
