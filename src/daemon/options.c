#include "config.h"

#include "daemon/options.h"
#include "base/lines.h"
#include "base/log.h"
#include "crypto/secret.h"
#include "daemon/os/input_file.h"
#include "daemon/os/machine_memory.h"
#include "daemon/os/small_file.h"
#include "daemon/pools_load.h"
#include "net/loop.h"

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <getopt.h>
#include <stdio.h>
#include <stdlib.h>
#include <strings.h>
#include <sys/stat.h>
#include <unistd.h>

#define OPTIONS_FILE      "/etc/magpie/magpie.conf"
#define OPTIONS_FILE_MAX  (1u << 20) /* bytes */
#define OPTIONS_LONG_BASE 1000       /* getopt's value for the first row of setting_table */
#define OPTIONS_LONG_MAX  (2 * SETTINGS + 64)

extern char **environ;

/* memcached's letters, and its long options and ours, as getopt wants them. */
struct table {
    char          letters[256];
    struct option row[OPTIONS_LONG_MAX];
    char          name[OPTIONS_LONG_MAX][64]; /* of our own long options, with dashes */
};

static void
letters_add(struct table *t, char letter, bool takes_value)
{
    size_t len = strlen(t->letters);

    assert(len + 3 < sizeof t->letters);
    if (strchr(t->letters, letter) == NULL) {
        t->letters[len++] = letter;
        if (takes_value) {
            t->letters[len++] = ':';
        }
        t->letters[len] = '\0';
    }
}

static bool
table_has(const struct table *t, size_t count, const char *name)
{
    for (size_t i = 0; i < count; i++) {
        if (strcmp(t->row[i].name, name) == 0) {
            return true;
        }
    }
    return false;
}

/* Names of settings are long options too, written with "_" or with "-"; memcached's come first. */
static size_t
table_add_setting(struct table *t, size_t count, size_t index, const char *name)
{
    const struct setting *setting = &setting_table[index];
    const char *spelling[2] = { name, t->name[count] };
    int has_arg = setting->type == SETTING_TYPE_BOOL ? optional_argument : required_argument;

    snprintf(t->name[count], sizeof t->name[count], "%s", name);
    for (char *c = t->name[count]; *c != '\0'; c++) {
        *c = *c == '_' ? '-' : *c;
    }
    for (size_t i = 0; i < 2; i++) {
        if (!table_has(t, count, spelling[i])) {
            assert(count + 1 < OPTIONS_LONG_MAX);
            t->row[count++] = (struct option){ .name = spelling[i],
                                               .has_arg = has_arg,
                                               .val = OPTIONS_LONG_BASE + (int)index };
        }
    }
    return count;
}

static void
table_init(struct table *t)
{
    size_t count = 0;

    memset(t, 0, sizeof *t);
    for (size_t i = 0; settings_long_options[i].name != NULL; i++) {
        const struct settings_long *o = &settings_long_options[i];

        letters_add(t, o->letter, o->takes_value);
        t->row[count++] = (struct option){ .name = o->name,
                                           .has_arg = o->takes_value ? required_argument
                                                                     : no_argument,
                                           .val = o->letter };
    }
    for (size_t i = 0; i < setting_count; i++) {
        const struct setting *setting = &setting_table[i];

        if (setting->letter != 0) {
            letters_add(t, setting->letter, setting->alone == NULL);
        }
        count = table_add_setting(t, count, i, setting->name);
        if (settings_alias(setting) != NULL) {
            count = table_add_setting(t, count, i, settings_alias(setting));
        }
    }
}

/* -- help and version -------------------------------------------------------------------------- */

static const char introduction[] =
    "magpied " MAGPIE_VERSION " - a memcached-compatible cache server, alone or in a cluster\n"
    "usage: magpied [OPTION]...\n"
    "\n"
    "Examples:\n"
    "  magpied -m 1024 -l 127.0.0.1\n"
    "      One server with 1 GiB for the clients of this machine, in place of memcached.\n"
    "  magpied -m 1024 --join=10.0.0.1,10.0.0.2,10.0.0.3\n"
    "      A node of a cluster. Run it on each of these machines, in a private network.\n"
    "  magpied --gateway --cluster-commands=no --join=10.0.0.1,10.0.0.2,10.0.0.3 -l 127.0.0.1\n"
    "      A gateway, which gives the application on this machine one address for that cluster.\n"
    "\n"
    "As root, add -u USER. Each long option is also a line of the configuration file: see\n"
    "magpie.conf(5). \"magpiectl status\" checks a running server.\n";

static enum options_verdict
options_help(void)
{
    struct buf out = { 0 };

    if (settings_print_help(&out)) {
        printf("%s%.*s", introduction, (int)out.len, out.ptr);
    }
    buf_free(&out);
    return OPTIONS_DONE;
}

static enum options_verdict
options_version(void)
{
    printf("magpied " MAGPIE_VERSION " (speaks as memcached " MEMCACHED_VERSION ")\n");
    return OPTIONS_DONE;
}

static enum options_verdict
options_licence(void)
{
    printf("magpied " MAGPIE_VERSION "\n\n"
           "Magpie is free software under the MIT licence; see the file COPYING that came\n"
           "with it.  There is no warranty.\n\n"
           "It uses %s, (c) Marc Alexander Lehmann and Emanuele Giaquinta, under a BSD\n"
           "licence, and xxHash, (c) Yann Collet, under a BSD licence.\n",
           loop_library());
    return OPTIONS_DONE;
}

/* -- sources ------------------------------------------------------------------------------- */

static enum options_verdict
options_complain(const struct err_detail *d)
{
    fprintf(stderr, "magpied: %s\n", d->text);
    return OPTIONS_BAD;
}

/* Warns if other local users can read the HTTP token. */
static void
options_look_at_file(const struct settings *s, const char *name, int fd)
{
    struct stat st;

    if (s->admin.http_token[0] != '\0' && fstat(fd, &st) == 0 && (st.st_mode & S_IROTH) != 0) {
        log_line(LOG_LEVEL_WARNING, "warning: http_token in %s is world-readable; run chmod 640",
                 name);
    }
}

/* An explicitly named file must exist; the default file is optional. */
static err_t
options_file(struct settings *s, const char *path, struct err_detail *d)
{
    const char *name = path != NULL ? path : OPTIONS_FILE;
    int fd = input_file_open(name, 0);
    char *text;
    size_t len = 0;
    err_t e;

    if (fd < 0) {
        if (path == NULL && (errno == ENOENT || errno == ENOTDIR)) {
            return ERR_OK;
        }
        return err_set(d, ERR_IO, "%s: %s", name, strerror(errno));
    }
    text = secret_new(OPTIONS_FILE_MAX); /* settings may contain secrets */
    e = text == NULL ? ERR_NOMEM : small_file_read(fd, text, OPTIONS_FILE_MAX, &len);
    if (e == ERR_IO) {
        err_set(d, e, "%s: %s", name, strerror(errno));
    } else if (e) {
        err_set(d, e, "%s: %s", name, err_text(e));
    } else {
        e = settings_parse_text(s, name, slice_of(text, len), d);
        options_look_at_file(s, name, fd);
    }
    (void)close(fd);
    secret_free(text, OPTIONS_FILE_MAX);
    snprintf(s->process.config, sizeof s->process.config, "%s", name); /* for a reload */
    return e;
}

err_t
options_reread(struct settings *s, const char *path, struct err_detail *d)
{
    struct stat st;

    /* A pipe would block, or read as an empty file. */
    if (path != NULL && input_file_stat(path, &st) == 0 && !S_ISREG(st.st_mode) &&
        strcmp(path, "/dev/null") != 0) {
        return err_set(d, ERR_INVALID, "%s is not a regular file", path);
    }
    return options_file(s, path, d);
}

/* -- hiding secrets from "ps" and core files --------------------------------------------------- */

static void
option_forget(int c, char *arg)
{
    if (c >= OPTIONS_LONG_BASE && arg != NULL &&
        settings_is_secret(&setting_table[c - OPTIONS_LONG_BASE])) {
        secret_wipe(arg, strlen(arg));
    }
}

static void
environment_forget(void)
{
    for (size_t i = 0; i < setting_count; i++) {
        char name[80];
        int len = snprintf(name, sizeof name, "MAGPIE_%s=", setting_table[i].name);

        if (!settings_is_secret(&setting_table[i])) {
            continue;
        }
        for (char **at = environ; *at != NULL; at++) {
            if (strncasecmp(*at, name, (size_t)len) == 0) {
                secret_wipe(*at + len, strlen(*at + len));
            }
        }
    }
}

/* -- arguments ------------------------------------------------------------------------------- */

/* One option of argv; c is what getopt_long() returned. */
static err_t
option_set(struct settings *s, int c, const char *arg, struct err_detail *d)
{
    if (arg != NULL) {
        arg += strspn(arg, SETTINGS_BLANKS); /* container manifests pass "-m 64" as one argument */
    }
    if (c == 'o') {
        return settings_set_words(s, arg, d);
    }
    if (c >= OPTIONS_LONG_BASE) {
        return settings_set(s, setting_table[c - OPTIONS_LONG_BASE].name,
                            arg != NULL ? arg : "yes", d);
    }
    return settings_set_letter(s, (char)c, arg, d);
}

/* Suggests the option for an unknown "NAME" or "NAME=value". */
static void
option_hint(const char *text)
{
    const struct setting *row = settings_hint(slice_of(text, strcspn(text, "=\"")));

    if (row != NULL) {
        fputs("Did you mean --", stderr);
        for (const char *c = row->name; *c != '\0'; c++) {
            fputc(*c == '_' ? '-' : *c, stderr);
        }
        fputs("?\n", stderr);
    }
}

/* memcached ignores extra arguments, so only warn. */
static void
argument_ignore(const char *text)
{
    size_t len = strcspn(text, "="); /* the value may be a secret */

    fprintf(stderr, "magpied: warning: argument '%.*s' is not an option; ignored\n", (int)len,
            text);
    if (text[len] == '=') {
        option_hint(text);
    } else if (strstr(text, ".conf") != NULL) {
        fprintf(stderr, "Did you mean --config=%s?\n", text);
    }
}

/* Prints an error with the option's name, if the message names only the setting.  name: that of a
 * long option, else NULL. */
static enum options_verdict
option_complain(int c, const char *name, const struct err_detail *d)
{
    static const char suboption[] = "Illegal suboption \"";
    char shown[80];

    if (name != NULL) {
        snprintf(shown, sizeof shown, "option --%s: ", name);
    } else {
        snprintf(shown, sizeof shown, "option -%c: ", c);
    }
    fprintf(stderr, "magpied: %s%s\n", strncmp(d->text, "option ", 7) == 0 ? "" : shown, d->text);
    if (strncmp(d->text, suboption, strlen(suboption)) == 0) {
        option_hint(d->text + strlen(suboption));
    }
    return OPTIONS_BAD;
}

/* Applies argv in order.  The last pass wipes secrets. */
static enum options_verdict
options_argv(struct settings *s, const struct table *t, int argc, char **argv, bool last)
{
    struct err_detail d = { "" };

    optind = 1;
    for (int c, row = -1; (c = getopt_long(argc, argv, t->letters, t->row, &row)) != -1; row = -1) {
        switch (c) {
        case '?':
            /* getopt_long() has named the option; the first line is for memcached compatibility. */
            fprintf(stderr, "Illegal argument \"?\"\n");
            if (optopt == 0 && strncmp(argv[optind - 1], "--", 2) == 0) {
                option_hint(argv[optind - 1] + 2);
            }
            fprintf(stderr, "Try magpied --help.\n");
            return OPTIONS_BAD;
        case 'h':
            return options_help();
        case 'i':
            return options_licence();
        case 'V':
            return options_version();
        default:
            if (option_set(s, c, optarg, &d)) {
                return option_complain(c, row >= 0 ? t->row[row].name : NULL, &d);
            }
            if (last) {
                option_forget(c, optarg);
            }
        }
    }
    return OPTIONS_RUN;
}

/* Defaults, file, environment and arguments; trial has the arguments alone. */
static enum options_verdict
options_gather(struct settings *ret, const struct settings *trial, const struct table *t, int argc,
               char **argv)
{
    char *variable = getenv("MAGPIE_CONFIG");
    const char *path = variable;
    struct err_detail d = { "" };
    enum options_verdict verdict;

    if (variable != NULL) {
        variable[lines_chomp(slice_of(variable, strlen(variable))).len] = '\0';
    }
    if (trial->process.config[0] != '\0') {
        path = trial->process.config;
    } else if (path != NULL && path[0] == '\0') {
        path = NULL;
    }
    settings_defaults(ret);
    ret->machine = machine_memory_read("");
    if (options_file(ret, path, &d) || settings_env(ret, environ, &d)) {
        return options_complain(&d);
    }
    verdict = options_argv(ret, t, argc, argv, true);
    if (verdict != OPTIONS_RUN) {
        return verdict;
    }
    if (optind < argc) {
        argument_ignore(argv[optind]);
    }
    if (settings_check(ret, &d) || settings_refuse(ret, &d) ||
        pools_load(ret, &d)) {
        return options_complain(&d);
    }
    return OPTIONS_RUN;
}

enum options_verdict
options_read(struct settings *ret, int argc, char **argv)
{
    static struct table table;
    static struct settings trial; /* too large for the stack */
    enum options_verdict verdict;

    table_init(&table);
    settings_defaults(&trial);
    /* The arguments are parsed twice: they may name the configuration file, and override it. */
    verdict = options_argv(&trial, &table, argc, argv, false);
    if (verdict == OPTIONS_RUN) {
        verdict = options_gather(ret, &trial, &table, argc, argv);
    }
    secret_wipe(&trial, sizeof trial);
    environment_forget();
    secret_wipe_stack();
    return verdict;
}
