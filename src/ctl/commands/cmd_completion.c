/*
 * cmd_completion.c - generates completions for bash, zsh and the built-in shell.
 *
 * Tested in t/system/ctl.py.
 */
#include "ctl/commands/commands.h"
#include <stdio.h>
#include <string.h>

const char *
cmd_completion_words(enum subcommand_words kind)
{
    switch (kind) {
    case WORDS_STATS:
        return "settings items slabs sizes conns detail reset cluster ring peers hints persist "
               "latency hotkeys node compression gateways flash extstore prefixes clients slow "
               "apps sizing local totals pools regions";
    case WORDS_LOGS:
        return "sysevents connevents fetchers mutations evictions deletions rawcmds";
    case WORDS_SHELLS:
        return "bash zsh";
    case WORDS_KEYS:
        return "list new tenant install use remove rotate";
    case WORDS_ANY:
    case WORDS_NODE:
    case WORDS_REGION:
    case WORDS_FILE:
        break;
    }
    return "";
}

static void
options_print(const struct subcommand *v)
{
    for (const struct subcommand_option_row *o = subcommand_options; o->name; o++) {
        if (subcommand_takes(v, o)) {
            printf(" --%s", o->name);
        }
    }
}

/* -- bash -------------------------------------------------------------------------------------- */

static void
bash_print(void)
{
    bool is_next = false;

    fputs("# Completes the words of magpiectl(1) in bash; made by \"magpiectl completion bash\".\n"
          "_magpiectl() {\n"
          "    local cur=${COMP_WORDS[COMP_CWORD]} verb= words= i\n"
          "    for ((i = 1; i < COMP_CWORD; i++)); do\n"
          "        case ${COMP_WORDS[i]} in\n"
          "        -s", stdout);
    for (const struct subcommand_option_row *o = subcommand_options; o->name; o++) {
        if (o->value) {
            printf(" | --%s", o->name);
        }
    }
    fputs(")\n"
          "            ((++i < COMP_CWORD)) || return 0 # its value is the user's\n"
          "            ;;\n"
          "        -*) ;;\n"
          "        *)\n"
          "            verb=${COMP_WORDS[i]}\n"
          "            break\n"
          "            ;;\n"
          "        esac\n"
          "    done\n"
          "    case $verb in\n"
          "    '') words='", stdout);
    for (const struct subcommand *v = command_table_rows; v->name; v++) {
        printf("%s ", v->name);
    }
    options_print(NULL);
    puts("' ;;");
    for (const struct subcommand *v = command_table_rows; v->name; v++) {
        printf("    %s) words='%s%s", v->name,
               strcmp(v->name, "config") == 0 ? "check convert " : "",
               cmd_completion_words(v->words));
        options_print(v);
        puts("' ;;");
    }
    fputs("    esac\n"
          "    COMPREPLY=($(compgen -W \"$words\" -- \"$cur\"))\n"
          "    case $verb in\n"
          "    ", stdout);
    for (const struct subcommand *v = command_table_rows; v->name; v++) {
        if (v->words == WORDS_FILE) {
            printf("%s%s", is_next ? " | " : "", v->name);
            is_next = true;
        }
    }
    puts(") compopt -o default ;; # files, if nothing fits\n"
         "    esac\n"
         "}\n"
         "complete -F _magpiectl magpiectl");
}

/* -- zsh --------------------------------------------------------------------------------------- */

/* Escapes text for single quotes, and the characters in marks with a backslash. */
static void
zsh_text(const char *text, const char *marks)
{
    for (; *text != '\0'; text++) {
        if (*text == '\'') {
            fputs("'\\''", stdout);
        } else {
            printf(strchr(marks, *text) ? "\\%c" : "%c", *text);
        }
    }
}

static void
zsh_options(const struct subcommand *v)
{
    for (const struct subcommand_option_row *o = subcommand_options; o->name; o++) {
        if (subcommand_takes(v, o)) {
            printf(" \\\n        '--%s%s[", o->name, o->value ? "=" : "");
            zsh_text(o->help, "[]:");
            printf("]%s%s%s'", o->value ? ":" : "", o->value ? o->value : "", o->value ? ":" : "");
        }
    }
}

static void
zsh_print(void)
{
    puts("#compdef magpiectl\n"
         "# Completes the words of magpiectl(1) in zsh; made by \"magpiectl completion zsh\".\n"
         "_magpiectl() {\n"
         "    local -a verbs\n"
         "    local state line curcontext=\"$curcontext\"\n"
         "    verbs=(");
    for (const struct subcommand *v = command_table_rows; v->name; v++) {
        printf("        '%s:", v->name);
        zsh_text(v->help, "");
        puts("'");
    }
    fputs("    )\n"
          "    _arguments -C '-s[a server]:PLACE:'", stdout);
    zsh_options(NULL);
    puts(" \\\n        '1: :->verb' '*:: :->words'\n"
         "    case $state in\n"
         "    verb) _describe verb verbs ;;\n"
         "    words)\n"
         "        case $words[1] in");
    for (const struct subcommand *v = command_table_rows; v->name; v++) {
        const char *words = cmd_completion_words(v->words);

        printf("        %s) _arguments", v->name);
        zsh_options(v);
        if (strcmp(v->name, "config") == 0) {
            fputs(" \\\n        '1: :(check convert)' '2: :_files'", stdout);
        } else if (v->words == WORDS_FILE) {
            fputs(" \\\n        '1: :_files'", stdout);
        } else if (*words != '\0') {
            printf(" \\\n        '*: :(%s)'", words);
        }
        puts(" ;;");
    }
    puts("        esac\n"
         "        ;;\n"
         "    esac\n"
         "}\n"
         "_magpiectl \"$@\"");
}

err_t
cmd_completion_run(struct subcommand_call *c, enum subcommand_exit *ret, struct err_detail *d)
{
    (void)ret;
    if (strcmp(c->argv[0], "bash") == 0) {
        bash_print();
    } else if (strcmp(c->argv[0], "zsh") == 0) {
        zsh_print();
    } else {
        return err_set(d, ERR_INVALID, "completion %s: expected bash or zsh", c->argv[0]);
    }
    return ERR_OK;
}
