/*
 * tables.c - prints the pages of doc/ that are made from the .def tables.
 *
 * "tables commands|statistics|findings|probes|settings" prints a Markdown page, "tables man"
 * the options of magpied(1) for scdoc and "tables conf-man" the settings of magpie.conf(5),
 * "tables conf" a configuration file with all defaults.
 */
#include "types/finding.h"
#include "types/stat_table.h"

#include <ctype.h>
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
#include "settings/settings.def"
};

static const struct {
    const char *word, *help;
} command_rows[] = {
#define COMMAND(id, word, kind, handler, wire, latency, flags, help) { word, help },
#include "types/commands.def"
};

static const struct {
    const char *name, *help;
} redis_rows[] = {
#define REDIS(id, name, arity, first, last, step, access, tenants, help) { #id, help },
#include "types/redis_commands.def"
};

static const struct {
    const char *name, *old;
} alias_rows[] = {
#define ALIAS(name, old) { #name, old },
#include "settings/settings.def"
};

static const struct {
    const char *name, *arguments, *help;
} probe_rows[] = {
#define TRACEPOINT(name, count, arguments, help) { #name, arguments, help },
#include "types/tracepoints.def"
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

/* Prints one row for each line of a command's help; commands.def has the format. */
static void
command_print(const char *word, const char *help)
{
    while (*help) {
        char line[512], syntax[sizeof line + 32];
        size_t length = strcspn(help, "\n");

        snprintf(line, sizeof line, "%.*s", (int)length, help);
        const char *dashes = strstr(line, " -- ");

        snprintf(syntax, sizeof syntax, "%s%s%.*s", word, dashes ? " " : "",
                 dashes ? (int)(dashes - line) : 0, line);
        putchar('|');
        cell_print(syntax, true);
        cell_print(dashes ? dashes + strlen(" -- ") : line, false);
        putchar('\n');
        help += length + (help[length] == '\n');
    }
}

static void
page_commands(void)
{
    page_open("Commands", "For client authors: the commands that a node or a gateway accepts.");
    printf("\n## Text and meta commands\n\n"
           "A command is one line that ends with `\\r\\n`. A command with `BYTES` is followed by "
           "a value of that length, and another `\\r\\n`.\n\n"
           "- `KEY` has 1 to 250 bytes, and no blanks. With `b`, a key or a pattern is in base64.\n"
           "- `FLAGS` is a number of 32 bits that is stored and returned with the value.\n"
           "- `EXPTIME` is in seconds from now, or a Unix time if it exceeds 30 days. 0 means no "
           "expiry, unless `default_ttl` is set.\n"
           "- `noreply` suppresses the reply.\n\n"
           "The replies and the meta flags are those of [memcached's protocol]"
           "(https://github.com/memcached/memcached/blob/master/doc/protocol.txt). "
           "[Protocols](protocol.md#additions-to-memcacheds-protocol) has those that Magpie "
           "adds.\n");
    table_open("command|what it does");
    for (size_t i = 0; i < COUNT_OF(command_rows); i++) {
        if (command_rows[i].word) {
            command_print(command_rows[i].word, command_rows[i].help);
        }
    }
    printf("\n## Redis commands\n\n"
           "`resp_port` accepts these commands and no others. They take the arguments that they "
           "take in Redis 7.0, with [some differences](protocol.md#redis-clients).\n");
    table_open("command|purpose, and its options or subcommands");
    for (size_t i = 0; i < COUNT_OF(redis_rows); i++) {
        putchar('|');
        cell_print(redis_rows[i].name, true);
        cell_print(redis_rows[i].help, false);
        putchar('\n');
    }
}

/* Prints a text of findings.def with its placeholders in capitals. */
static void
finding_print(const char *text)
{
    while (*text != '\0') {
        struct slice part = slice_of(text, *text == '{' ? strcspn(text, "}") + 1 : 1);

        text += part.len;
        if (part.len == 1 || slice_is(part, "{s}")) {
            putchar(part.ptr[part.len / 2]);
        } else if (slice_is(part, "{at}") || slice_is(part, "{nodes}")) {
            fputs(part.ptr[1] == 'a' ? "NODE: " : "NODE", stdout);
        } else if (!slice_is(part, "{on}") && (!slice_is(part, "{~detail}") || *text == ')')) {
            for (size_t i = 1 + (part.ptr[1] == '~'); i + 1 < part.len; i++) {
                putchar(toupper((unsigned char)part.ptr[i]));
            }
        }
    }
    fputs(" | ", stdout);
}

static void
page_findings(void)
{
    static const char *const levels[FINDING_LEVELS] = {
        "Critical\n\nClients are affected, or data is in danger.",
        "Warning\n\nMost clients are served, but you have to act.",
        "Busy\n\nSomething is under way. Stop no node meanwhile, except to finish an upgrade.",
        ("Note\n\nNothing fails. A healthy cluster may have notes. Those with ‡ are normal for a "
         "full cache, so `magpiectl status --json` lists them in `normal_states`."),
    };

    page_open("Findings", "For operators: all that `magpiectl status`, the dashboard and the "
                          "metric `magpie_finding` [report](monitoring.md#health).");
    printf("\nA finding appears at once, or when its condition has lasted for the time beside its "
           "name. Those with † need a comparison of the nodes, so only "
           "`/metrics?findings=cluster` has them. The alert `MagpieFinding` covers the critical "
           "findings and warnings that have no alert of their own.\n");
    for (const struct finding_row *f = finding_table; f < finding_table + FINDINGS; f++) {
        if (f == finding_table || f->level != f[-1].level) {
            printf("\n## %s\n", levels[f->level]);
            table_open("name|cause|what to do|alert");
        }
        printf("| `%s`%s%s", f->name, f->source == FINDING_MERGED ? " †" : "",
               f->flags & FINDING_IS_NORMAL ? " ‡" : "");
        if (f->level < FINDING_BUSY && f->seconds > 0) {
            printf(" (%u s)", f->seconds);
        }
        printf(" | ");
        if (f->flags & FINDING_IS_TERSE) {
            printf("%s: ", f->label);
        }
        finding_print(f->cause);
        finding_print(f->remedy);
        printf("%s |\n", f->alert);
    }
}

static void
page_probes(void)
{
    page_open("Probes", "For tracing `magpied`: its static probes (USDT). They are built in if "
                        "`sys/sdt.h` is present.");
    printf("\nPrint the key of every command:\n\n"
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

static bool
stat_is_in_group(const struct statistic *row)
{
    return row->form != STATISTIC_END && row->form != STATISTIC_GROUP;
}

static const char *
stat_help(const struct statistic *row)
{
    return row->help ? row->help
                     : stat_table_find_family(stat_table_family_name(row->metric))->help;
}

/* Statistics of a group with the same help share a row, if their keys and metrics pair up. */
static bool
stat_shares_row(const struct statistic *a, const struct statistic *b)
{
    return b->form != STATISTIC_FAMILY && !a->metric == !b->metric &&
           strcmp(stat_help(a), stat_help(b)) == 0;
}

/* Prints the cell with the keys, or the metrics, of all that share the row of first. */
static void
stat_print_names(const struct statistic *first, bool metrics)
{
    const char *between = "";

    for (const struct statistic *row = first; stat_is_in_group(row); row++) {
        const char *name = metrics ? row->metric : row->key;

        if (name && stat_shares_row(first, row)) {
            printf("%s `%s%s`", between, metrics ? "magpie_" : "", name);
            between = ",";
        }
    }
    printf(" |");
}

static void
stat_print_group(const struct statistic *group)
{
    bool has_keys = strncmp(group->key, "stats", 5) == 0;
    bool has_metrics = false;

    for (const struct statistic *row = group + 1; stat_is_in_group(row); row++) {
        has_metrics |= row->metric != NULL;
    }
    printf("\n## %s\n\n%s\n", group->key, group->help);
    table_open(!has_keys ? "meaning|Prometheus"
                         : has_metrics ? "key|meaning|Prometheus" : "key|meaning");
    for (const struct statistic *row = group + 1; stat_is_in_group(row); row++) {
        bool is_first = row->form != STATISTIC_FAMILY;

        for (const struct statistic *earlier = group + 1; is_first && earlier < row; earlier++) {
            is_first = !stat_shares_row(row, earlier);
        }
        if (!is_first) {
            continue;
        }
        putchar('|');
        if (has_keys) {
            stat_print_names(row, false);
        }
        cell_print(stat_help(row), false);
        if (has_metrics) {
            stat_print_names(row, true);
        }
        putchar('\n');
    }
}

static void
page_statistics(void)
{
    page_open("Statistics", "For operators: every key of `stats` and every Prometheus metric.");
    printf("\n    magpiectl stats                  # one node\n"
           "    magpiectl stats cluster --all    # all nodes side by side\n"
           "    curl 127.0.0.1:8080/metrics\n\n"
           "Values are per node. Counters in `stats` count from startup or `stats reset`. "
           "Metrics that end in `_total` are counters. Keys that end in `_us` are in "
           "microseconds; metrics use seconds. A row with several keys lists their metrics in the "
           "same order.\n");
    for (const struct statistic *row = stat_table_rows; row->form != STATISTIC_END; row++) {
        if (row->form == STATISTIC_GROUP) {
            stat_print_group(row);
        }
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

/* Prints a sentence with the setting's former name, if it has one. */
static void
alias_print(const struct setting_row *row, const char *quote)
{
    for (size_t i = 0; i < COUNT_OF(alias_rows); i++) {
        if (strcmp(alias_rows[i].name, row->name) == 0) {
            printf(" Alias: %s%s%s.", quote, alias_rows[i].old, quote);
        }
    }
}

static void
setting_print_markdown(const struct setting_row *row)
{
    char range[128];
    bool has_range = *setting_range(row, range) && !range_is_length(row);

    printf("|");
    cell_print(row->name, true);
    cell_print(row->def, true);
    printf(" %s%s", row->help, strcmp(row->when, "LIVE") == 0 ? " **Live.**" : "");
    alias_print(row, "`");
    printf(" |");
    if (has_range && strcmp(row->type, "CHOICE") != 0) {
        printf(" %s", type_text(row));
    }
    cell_print(has_range ? range : type_text(row), false);
    printf(" ");
    setting_print_memcached(row, "`");
    printf(" |");
    cell_print(row->stat, true);
    putchar('\n');
}

static bool
setting_is_ignored(const struct setting_row *row)
{
    return strncmp(row->help, "No effect", strlen("No effect")) == 0;
}

static const char settings_intro[] =
    "\n    magpied --memory-limit=4g         # argument; memcached's -m 4096 works too\n"
    "    MAGPIE_MEMORY_LIMIT=4g magpied    # environment\n"
    "    memory_limit = 4g                 # /etc/magpie/magpie.conf\n\n"
    "Arguments override the environment, which overrides the file. Sizes take `k`, `m`, `g` or "
    "`t`. Times take `us`, `ms`, `s` (the default), `m`, `h` or `d`. `magpiectl config check FILE` "
    "validates a file.\n\n"
    "Settings marked **Live** [change at run time](operations.md#changing-settings), by "
    "`magpiectl config set` or in the file. The others need a restart.\n\n"
    "| task | start with |\n|---|---|\n"
    "| [size the cache](#memory-and-eviction) | `memory_limit`, `item_size_max` |\n"
    "| [accept clients](#network) | `listen`, `port`, `max_connections`, `threads` |\n"
    "| [form a cluster](#cluster) | `join`, `replicas`, `write_level`, `zone`, `cluster_keys` |\n"
    "| [keep data across restarts](#persistence) | `data_dir`, `fsync` |\n"
    "| [monitor](#administration-and-http) | `http`, `http_token` |\n"
    "| [log](#logging) | `log_file`, `slow_log`, `verbosity` |\n"
    "| [encrypt client traffic](#tls-for-clients) | `tls`, `tls_cert`, `tls_key` |\n"
    "| [require logins](#authentication) | `auth_file` |\n";

static void
settings_open(const char *title)
{
    printf("\n## %s\n", title);
    table_open("setting|default|effect|values|memcached|stats settings");
}

static void
page_settings(void)
{
    page_open("Settings", "For operators: every setting of `magpied`, by task.");
    fputs(settings_intro, stdout);
    for (size_t i = 0; i < COUNT_OF(setting_rows); i++) {
        if (!setting_rows[i].name) {
            settings_open(setting_rows[i].help);
        } else if (!setting_is_ignored(&setting_rows[i])) {
            setting_print_markdown(&setting_rows[i]);
        }
    }
    settings_open("Accepted for compatibility");
    for (size_t i = 0; i < COUNT_OF(setting_rows); i++) {
        if (setting_is_ignored(&setting_rows[i])) {
            setting_print_markdown(&setting_rows[i]);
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
        printf("* _%s_", type_text(row));
        if (row->letter || row->word) {
            printf("; memcached's ");
            setting_print_memcached(row, "*");
        }
        printf("\n\t");
        scdoc_print(row->help);
        alias_print(row, "*");
        if (row->def && *row->def) {
            printf(" Default: ");
            scdoc_print(row->def);
            printf("\\.");
        }
        printf("\n\n");
    }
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
        alias_print(row, "*");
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
                  "has the syntax. Arguments and environment variables override this file.");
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
        { "commands", page_commands }, { "statistics", page_statistics }, { "probes", page_probes },
        { "settings", page_settings }, { "findings", page_findings }, { "man", page_man },
        { "conf", page_conf },         { "conf-man", page_conf_man },
    };

    for (size_t i = 0; i < COUNT_OF(page); i++) {
        if (argc == 2 && strcmp(argv[1], page[i].name) == 0) {
            page[i].print();
            return fflush(stdout) == 0 ? 0 : 1;
        }
    }
    fprintf(stderr,
            "usage: tables commands|statistics|findings|probes|settings|man|conf|conf-man\n");
    return 2;
}
