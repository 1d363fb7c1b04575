/*
 * tables.c - prints the pages of doc/ that are made from the tables of src/vocab.
 *
 * "tables commands|metrics|probes|settings" prints a Markdown page, "tables man"
 * the options of magpied(1) for scdoc and "tables conf-man" the settings of magpie.conf(5),
 * "tables conf" a configuration file with all defaults.  It includes the tables and links nothing.
 */
#include <stdbool.h>
#include <stddef.h>
#include <stdio.h>
#include <string.h>

struct setting_row {
    const char *section, *name, *type, *def, *min, *max, *when;
    char        letter;
    const char *alone, *word, *stat, *help;
};

/* Sections stand between the rows they open: a row without a name, its title as help. */
static const struct setting_row setting_rows[] = {
#define SECTION(name, title) \
    { #name, NULL, NULL, NULL, NULL, NULL, NULL, 0, NULL, NULL, NULL, title },
#define SETTING(section, name, type, def, min, max, when, letter, alone, word, unit, stat, help) \
    { #section, #name, #type, def, min, max, #when, letter, alone, word, stat, help },
#include "vocab/settings.def"
};

static const struct {
    const char *id, *word, *kind, *help;
} command_rows[] = {
#define COMMAND(id, word, kind, help) { #id, word, #kind, help },
#include "vocab/commands.def"
};

static const struct {
    const char *id, *kind, *stat, *prom, *labels, *help;
} metric_rows[] = {
#define METRIC(id, kind, stat, prom, labels, help) { #id, #kind, stat, prom, labels, help },
#include "vocab/metrics.def"
};

static const struct {
    const char *name, *arguments, *help;
} probe_rows[] = {
#define TRACEPOINT(name, count, arguments, help) { #name, arguments, help },
#include "vocab/probes.def"
};

#define COUNT_OF(array) (sizeof(array) / sizeof(array)[0])

static void
cell_print(const char *text, bool code)
{
    const char *quote = code && text && *text ? "`" : "";

    printf(" %s", quote);
    for (const char *c = text ? text : ""; *c; c++) {
        if (*c == '|') {
            putchar('\\');
        }
        putchar(*c);
    }
    printf("%s |", quote);
}

/* The head of a page; columns are separated by "|". */
static void
page_open(const char *title, const char *about)
{
    printf("# %s\n\n%s Made by `make docs`.\n", title, about);
}

static void
table_open(const char *columns)
{
    printf("\n| ");
    for (const char *c = columns; *c; c++) {
        printf(*c == '|' ? " | " : "%c", *c);
    }
    printf(" |\n|---|");
    for (const char *c = columns; *c; c++) {
        if (*c == '|') {
            printf("---|");
        }
    }
    putchar('\n');
}

static void
page_commands(void)
{
    page_open("Commands", "Every command a client can give, from `src/vocab/commands.def`.");
    table_open("command|word in text|kind|what it does");
    for (size_t i = 0; i < COUNT_OF(command_rows); i++) {
        putchar('|');
        cell_print(command_rows[i].id, true);
        cell_print(command_rows[i].word, true);
        cell_print(command_rows[i].kind, false);
        cell_print(command_rows[i].help, false);
        putchar('\n');
    }
}

static void
page_probes(void)
{
    page_open("Probes", "Marks in `magpied` for tracers (USDT), from `src/vocab/probes.def`. They "
                        "are built in where `sys/sdt.h` is present, and cost next to nothing.");
    printf("\nKeys that are read and written, as they come:\n\n"
           "    bpftrace -e 'usdt:/usr/bin/magpied:magpied:command "
           "{ printf(\"%%s\\n\", str(arg1, arg2)); }'\n");
    table_open("probe|arguments|when");
    for (size_t i = 0; i < COUNT_OF(probe_rows); i++) {
        putchar('|');
        cell_print(probe_rows[i].name, true);
        cell_print(probe_rows[i].arguments, false);
        cell_print(probe_rows[i].help, false);
        putchar('\n');
    }
}

static void
page_metrics(void)
{
    page_open("Metrics", "Everything a node counts, from `src/vocab/metrics.def`: the key in "
                         "`stats`, and the Prometheus name.");
    table_open("stats|Prometheus|kind|what it counts");
    for (size_t i = 0; i < COUNT_OF(metric_rows); i++) {
        char name[256];

        snprintf(name, sizeof name, *metric_rows[i].labels ? "magpie_%s{%s}" : "magpie_%s%s",
                 metric_rows[i].prom, metric_rows[i].labels);
        putchar('|');
        cell_print(metric_rows[i].stat, true);
        cell_print(name, true);
        cell_print(strncmp(metric_rows[i].kind, "GAUGE", 5) == 0 ? "gauge" : "counter", false);
        cell_print(metric_rows[i].help, false);
        putchar('\n');
    }
}

/* "-m", "-o word", with what makes a letter that takes no argument. */
static void
setting_print_memcached(const struct setting_row *row, const char *quote)
{
    const char *between = "";

    if (row->letter) {
        printf("%s-%c%s", quote, row->letter, quote);
        if (row->alone) {
            printf(" (%s)", row->alone);
        }
        between = ", ";
    }
    if (row->word) {
        printf("%s%s-o %s%s", between, quote, row->word, quote);
    }
}

/* What it may be; "": nothing is said of that. */
static const char *
setting_range(const struct setting_row *row, char out[128])
{
    out[0] = '\0';
    if (strcmp(row->type, "CHOICE") == 0) {
        snprintf(out, 128, "%s", row->min);
    } else if (row->min || row->max) {
        snprintf(out, 128, "%s..%s", row->min ? row->min : "", row->max ? row->max : "");
    }
    return out;
}

static void
setting_print_markdown(const struct setting_row *row)
{
    char range[128];

    (void)setting_range(row, range);
    printf("|");
    cell_print(row->name, true);
    printf(" ");
    setting_print_memcached(row, "`");
    printf(" |");
    cell_print(row->type, false);
    cell_print(row->def, true);
    cell_print(range, false);
    cell_print(strcmp(row->when, "LIVE") == 0 ? "live" : "start", false);
    cell_print(row->stat, true);
    cell_print(row->help, false);
    putchar('\n');
}

static void
page_settings(void)
{
    page_open("Settings",
              "Everything a node can be told, from `src/vocab/settings.def`. A setting `x_y` is "
              "`--x-y VALUE` on the command line, `MAGPIE_X_Y` in the environment and "
              "`x_y = VALUE` in the file; memcached's own letters and words work as well. "
              "Arguments win over the environment, the environment over the file. "
              "What says \"live\" changes while the node runs, where memcached has a "
              "command for it; the rest, and what has none, by a restart.");
    for (size_t i = 0; i < COUNT_OF(setting_rows); i++) {
        if (setting_rows[i].name) {
            setting_print_markdown(&setting_rows[i]);
        } else {
            printf("\n## %s\n", setting_rows[i].help);
            table_open("setting|memcached's|type|default|range|changes|stats settings|meaning");
        }
    }
}

/* scdoc takes "_" and "*" as markup, and "<" and "." at some places; a backslash saves them. */
static void
scdoc_print(const char *text)
{
    for (const char *c = text; *c; c++) {
        if (strchr("_*\\<>#`~[].", *c)) {
            putchar('\\');
        }
        putchar(*c);
    }
}

static void
name_print_dashed(const char *name)
{
    for (const char *c = name; *c; c++) {
        if (*c == '_') {
            putchar('-');
        } else {
            putchar(*c);
        }
    }
}

static void
page_man(void)
{
    for (size_t i = 0; i < COUNT_OF(setting_rows); i++) {
        const struct setting_row *row = &setting_rows[i];

        if (!row->name) {
            printf("## %s\n\n", row->help);
            continue;
        }
        printf("*--");
        name_print_dashed(row->name);
        printf("* _%s_", row->type);
        if (row->letter || row->word) {
            printf("; memcached's ");
            setting_print_memcached(row, "*");
        }
        printf("\n\t");
        scdoc_print(row->help);
        if (row->def && *row->def) {
            printf(" Default: ");
            scdoc_print(row->def);
            printf("\\.");
        }
        printf("\n\n");
    }
}

/* How a type is called in magpie.conf. */
static const char *
type_text(const struct setting_row *row)
{
    static const struct {
        const char *type, *text;
    } word[] = {
        { "BYTES", "size" }, { "USEC", "time" }, { "BOOL", "yes|no" }, { "COUNT", "number" },
        { "REAL", "number" }, { "OCTAL", "octal number" }, { "CHOICE", "word" },
    };

    for (size_t i = 0; i < COUNT_OF(word); i++) {
        if (strcmp(row->type, word[i].type) == 0) {
            return word[i].text;
        }
    }
    return "text";
}

/* "text" of a file's setting names no values, but how long it may be. */
static bool
range_is_length(const struct setting_row *row)
{
    return strcmp(row->type, "TEXT") == 0;
}

static void
page_conf_man(void)
{
    for (size_t i = 0; i < COUNT_OF(setting_rows); i++) {
        const struct setting_row *row = &setting_rows[i];
        char range[128];

        if (!row->name) {
            printf("## %s\n\n", row->help);
            continue;
        }
        printf("*%s* = _%s_\n\t", row->name, type_text(row));
        scdoc_print(row->help);
        if (*setting_range(row, range) && !range_is_length(row)) {
            printf(strcmp(row->type, "CHOICE") == 0 ? " One of: " : " Range: ");
            scdoc_print(range);
            printf("\\.");
        }
        if (row->def && *row->def) {
            printf(" Default: ");
            scdoc_print(row->def);
            printf("\\.");
        }
        printf("\n\n");
    }
}

/* A comment of lines with at most 78 characters. */
static void
comment_print(const char *text)
{
    size_t column = 1;

    putchar('#');
    for (const char *word = text; *word;) {
        size_t len = strcspn(word, " ");

        if (column + 1 + len > 78) {
            printf("\n#");
            column = 1;
        }
        printf(" %.*s", (int)len, word);
        column += 1 + len;
        word += len + strspn(word + len, " ");
    }
    putchar('\n');
}

static void
page_conf(void)
{
    comment_print("magpie.conf - the settings of magpied, each with its default; magpie.conf(5) "
                  "says more. What is changed in the arguments or the environment of the node "
                  "wins over this file.");
    for (size_t i = 0; i < COUNT_OF(setting_rows); i++) {
        const struct setting_row *row = &setting_rows[i];
        char range[128];

        if (!row->name) {
            printf("\n\n# --- %s\n", row->help);
            continue;
        }
        if (strcmp(row->name, "config") == 0) {
            continue; /* names this very file */
        }
        putchar('\n');
        comment_print(row->help);
        if (*setting_range(row, range) && !range_is_length(row)) {
            printf("# (%s)\n", range);
        }
        printf("#%s = %s\n", row->name, row->def ? row->def : "");
    }
}

int
main(int argc, char **argv)
{
    static const struct {
        const char *name;
        void (*print)(void);
    } page[] = {
        { "commands", page_commands }, { "metrics", page_metrics }, { "probes", page_probes },
        { "settings", page_settings }, { "man", page_man },
        { "conf", page_conf },         { "conf-man", page_conf_man },
    };

    for (size_t i = 0; i < COUNT_OF(page); i++) {
        if (argc == 2 && strcmp(argv[1], page[i].name) == 0) {
            page[i].print();
            return fflush(stdout) == 0 ? 0 : 1;
        }
    }
    fprintf(stderr, "usage: tables commands|metrics|probes|settings|man|conf|conf-man\n");
    return 2;
}
