/*
 * subcommand_help.c - prints magpiectl's help, and suggests names for unknown verbs and options.
 *
 * Each page fits a terminal of 80 columns and 24 lines. Tested in t/system/ctl_habits.py.
 */
#include "base/nearest.h"
#include "ctl/cli/subcommand.h"
#include <stdio.h>
#include <strings.h>

#define WIDTH        79 /* columns */
#define GROUP_WIDTH  9  /* columns before the verbs of a group */
#define OPTION_WIDTH 25 /* columns before the help of an option */

#define COUNT_OF(array) (sizeof(array) / sizeof *(array))

/* -- wrapping ---------------------------------------------------------------------------------- */

/* Starts the next piece of a line: after a blank, or after indent blanks on a new line. */
static void
room_make(size_t *column, size_t indent, size_t len)
{
    if (*column > indent && *column + 1 + len > WIDTH) {
        putchar('\n');
        *column = 0;
    }
    if (*column <= indent) {
        printf("%*s", (int)(indent - *column), "");
        *column = indent + len;
    } else {
        putchar(' ');
        *column += 1 + len;
    }
}

/* Prints the rest of a line of which column characters are printed. */
static void
text_print(const char *text, size_t column, size_t indent)
{
    while (*(text += strspn(text, " ")) != '\0') {
        size_t len = strcspn(text, " ");

        room_make(&column, indent, len);
        printf("%.*s", (int)len, text);
        text += len;
    }
    putchar('\n');
}

/* -- pages ------------------------------------------------------------------------------------- */

/* Returns the length of a verb's usage without its options. */
static size_t
words_len(const char *usage)
{
    size_t len = 0;

    while (usage[len] != '\0' && strncmp(usage + len, " [-", 3) != 0 &&
           strncmp(usage + len, " [OPTION", 8) != 0) {
        len++;
    }
    return len;
}

void
subcommand_help_overview(const struct subcommand *table)
{
    const char *group = "";
    size_t column = 0;

    puts("usage: magpiectl [-s HOST[:PORT]] [--json] VERB [WORD]...");
    for (const struct subcommand *v = table; v->name; v++) {
        size_t len = words_len(v->usage);

        if (!v->group) {
            continue;
        }
        if (strcmp(v->group, group) != 0) {
            group = v->group;
            column = (size_t)printf("\n%s", group) - 1;
        } else {
            putchar(',');
        }
        room_make(&column, GROUP_WIDTH, strlen(v->name) + len + 1);
        printf("%s%.*s", v->name, (int)len, v->usage);
    }
    puts("\n\nThe server is -s, else $" SUBCOMMAND_SERVER_VARIABLE ", else the profile's.\n"
         "\"help VERB\" or \"VERB --help\" explains a verb; \"help options\" lists the options\n"
         "of all verbs, such as TLS and login, and the exit status.");
}

static void
option_print(const struct subcommand_option_row *o)
{
    int column = o->letter ? printf("  -%c, ", o->letter) : printf("  ");

    column += printf("--%s %s", o->name, o->value ? o->value : "");
    text_print(o->help, (size_t)column, OPTION_WIDTH);
}

void
subcommand_help_options(void)
{
    puts("Options of all verbs:");
    for (const struct subcommand_option_row *o = subcommand_options; o->name; o++) {
        if (subcommand_takes(NULL, o)) {
            option_print(o);
        }
    }
    puts("  --                     end of options\n\n"
         "Exit status: 0 success; 1 no such key, not in sync, damaged, invalid settings;\n"
         "2 usage error; 3 connection or server error.");
}

void
subcommand_help_verb(const struct subcommand *table, const struct subcommand *verb)
{
    const struct subcommand *v = table;

    while (v->run != verb->run) { /* an alias follows its verb */
        v++;
    }
    verb = v;
    text_print(verb->usage, (size_t)printf("usage: magpiectl %s", verb->name), GROUP_WIDTH);
    text_print(verb->help, 0, 2);
    for (v++; v->name && v->run == verb->run; v++) {
        printf("  alias: %s\n", v->name);
    }
    putchar('\n');
    for (const struct subcommand_option_row *o = subcommand_options; o->name; o++) {
        if (subcommand_takes(verb, o) && !subcommand_takes(NULL, o)) {
            option_print(o);
        }
    }
    puts("  -s, --json, --tls ...  see \"help options\"");
}

/* -- suggestions ------------------------------------------------------------------------------- */

/* What other tools call a verb or an option. */
struct foreign {
    const char *theirs, *ours;
};

static const char *
foreign_find(const struct foreign *row, size_t count, const char *typed)
{
    for (size_t i = 0; i < count; i++) {
        if (strcasecmp(typed, row[i].theirs) == 0) {
            return row[i].ours;
        }
    }
    return NULL;
}

const char *
subcommand_help_nearest_verb(const struct subcommand *table, const char *typed)
{
    static const struct foreign foreign[] = {
        { "members", "nodes" }, { "force-leave", "forget" }, { "info", "status" },
        { "dbsize", "status" }, { "ping", "version" },       { "monitor", "watch" },
        { "scan", "keys" },     { "ls", "keys" },            { "list", "keys" },
        { "rm", "delete" },     { "expire", "touch" },       { "flushall", "flush" },
        { "flushdb", "flush" }, { "flush_all", "flush" },
    };
    const char *ours = foreign_find(foreign, COUNT_OF(foreign), typed);
    struct nearest nearest = { .typed = typed };

    for (const struct subcommand *v = table; !ours && v->name; v++) {
        nearest_offer(&nearest, v->name);
    }
    return ours ? ours : nearest.name;
}

const char *
subcommand_help_nearest_option(const struct subcommand *verb, const char *typed)
{
    static const struct foreign foreign[] = {
        { "host", "server" }, { "port", "server" },          { "p", "server" },
        { "cacert", "ca" },   { "pass", "password-file" },   { "a", "password-file" },
        { "ex", "ttl" },      { "username", "user" },        { "format", "json" },
        { "o", "json" },      { "output", "json" },
    };
    const char *ours = foreign_find(foreign, COUNT_OF(foreign), typed);
    struct nearest nearest = { .typed = typed };

    for (const struct subcommand_option_row *o = subcommand_options; verb && o->name; o++) {
        if (subcommand_takes(verb, o) && !subcommand_takes(NULL, o)) { /* these win a tie */
            nearest_offer(&nearest, o->name);
        }
    }
    for (const struct subcommand_option_row *o = subcommand_options; o->name; o++) {
        if (!verb || subcommand_takes(verb, o)) {
            if (ours && strcmp(ours, o->name) == 0) {
                return ours;
            }
            nearest_offer(&nearest, o->name);
        }
    }
    return strlen(typed) > 1 ? nearest.name : NULL;
}
