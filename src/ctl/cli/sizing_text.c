#include "ctl/cli/sizing_text.h"
#include "encoding/stat_json.h"
#include "encoding/stat_rows.h"

#include <stdlib.h>

#define TEXT_MAX 16

/* Formats the ratio in the row SCOPEhit_ratioSIZE. Returns false if it is unknown. */
static bool
percent_format(struct slice rows, const char *scope, const char *size, char ret[TEXT_MAX])
{
    char name[48], *end;

    snprintf(name, sizeof name, "%shit_ratio%s", scope, size);
    struct slice value = stat_rows_find(rows, name);

    snprintf(ret, TEXT_MAX, "%.*s", (int)value.len, value.len > 0 ? value.ptr : "");
    double percent = 100 * strtod(ret, &end);

    if (end == ret || !(percent >= 0 && percent <= 100)) {
        snprintf(ret, TEXT_MAX, "not known yet");
        return false;
    }
    /* Near 100 %, a point is a large share of the misses. */
    snprintf(ret, TEXT_MAX, "%.*f %%", percent >= 98 && percent < 99.95 ? 1 : 0, percent);
    return true;
}

/* The texts for one node or for the cluster. */
struct curve {
    char own[TEXT_MAX], quarter[TEXT_MAX], half[TEXT_MAX], twice[TEXT_MAX], four[TEXT_MAX];
    bool has_own, has_twice, has_less;
};

static struct curve
curve_of(struct slice rows, const char *scope)
{
    struct curve c;

    c.has_own = percent_format(rows, scope, "", c.own);
    c.has_twice = percent_format(rows, scope, "_double", c.twice) && c.has_own;
    c.has_less = percent_format(rows, scope, "_half", c.half);
    (void)percent_format(rows, scope, "_quarter", c.quarter);
    (void)percent_format(rows, scope, "_quadruple", c.four);
    return c;
}

/* Prints the hit ratio with twice the memory, without ending the line. */
static void
twice_print(FILE *out, const char *label, const char *scope, const struct curve *c)
{
    fprintf(out, "%-12s %stwice the memory: ", label, scope);
    if (strcmp(c->twice, c->own) == 0) {
        fprintf(out, "still %s", c->own);
    } else {
        fprintf(out, "%s instead of %s", c->twice, c->own);
    }
}

void
sizing_text_print(FILE *out, struct slice rows, bool is_cluster)
{
    struct curve all = curve_of(rows, "cluster_"), node = curve_of(rows, "");
    const char *scope = is_cluster ? "all nodes, " : "";

    if (rows.len == 0 || (slice_is(stat_rows_find(rows, "state"), "off") && !all.has_twice)) {
        return;
    }
    if (all.has_twice || (is_cluster && node.has_twice)) {
        fputs("hit ratio    the next lines estimate it for other amounts of memory\n", out);
    }
    if (all.has_twice) {
        twice_print(out, "more memory", scope, &all);
        if (strcmp(all.twice, all.own) == 0 && strcmp(all.four, all.own) == 0) {
            fputs("; four times gains nothing either\n", out);
        } else {
            fprintf(out, "; four times: %s\n", all.four);
        }
    } else {
        fprintf(out, "more memory  its effect on the hit ratio is not known yet: too few reads%s\n",
                is_cluster && node.has_twice ? " elsewhere" : "");
    }
    if (all.has_twice && all.has_less) {
        fprintf(out, "less memory  %shalf the memory: %s; a quarter: %s\n", scope, all.half,
                all.quarter);
    }
    if (is_cluster && node.has_twice) {
        twice_print(out, "this node", "", &node);
        fprintf(out, "; half: %s\n", node.half);
    }
}

void
sizing_text_say(struct json *j, struct slice rows)
{
    struct slice name, value;

    if (rows.len == 0) {
        return;
    }
    json_open(j, "sizing", '{');
    while (stat_rows_next(&rows, &name, &value)) {
        stat_json_put_row(j, name, value);
    }
    json_close(j, '}');
}
