#include "ctl/commands/config_convert.h"
#include "base/lines.h"
#include "net/listen_addr.h"
#include "settings/settings.h"
#include <ctype.h>
#include <stdio.h>
#include <stdlib.h>

#define WORD_BYTES 4096 /* NUL included */

/* Variables of sysconfig files, in the order in which memcached's units pass them. */
static const struct {
    const char *name;
    char        letter; /* 0: a list of options */
} variables[] = {
    { "PORT", 'p' },    { "USER", 'u' },  { "MEMCACHED_USER", 'u' }, { "CACHESIZE", 'm' },
    { "MAXCONN", 'c' }, { "OPTIONS", 0 }, { "MEMCACHED_PARAMS", 0 },
};
#define VARIABLES (sizeof variables / sizeof *variables)

#define NO_COMPRESSION "selects memcached's slab classes, which turn compression off"
#define NO_TUNING      "no effect; flash needs no tuning"

/* Settings that need attention after the move. */
static const struct {
    bool        is_disabled; /* printed as a comment */
    const char *text;
} remarks[SETTINGS] = {
    [SETTING_daemonize] = { true, "not needed with systemd" },
    [SETTING_pid_file] = { true, "not needed with systemd" },
    [SETTING_user] = { true, "the service runs as magpie" },
    [SETTING_log_file] = { true, "the service logs to the journal" },
    [SETTING_http] = { false, "memcached took no HTTP port; remove this line for the dashboard" },
    [SETTING_growth_factor] = { false, NO_COMPRESSION },
    [SETTING_chunk_size] = { false, NO_COMPRESSION },
    [SETTING_slab_chunk_max] = { false, NO_COMPRESSION },
    [SETTING_slab_sizes] = { false, NO_COMPRESSION },
    [SETTING_unix_socket] = { false, "the service can create sockets in /run/magpie" },
    [SETTING_memory_file] = { false, "remove memcached's file; user magpie must create its own" },
    [SETTING_flash_path] = { false, "must be writable by the service, as /var/cache/magpie is" },
    [SETTING_ext_low_ttl] = { true, NO_TUNING },
    [SETTING_ext_recache_rate] = { true, NO_TUNING },
    [SETTING_ext_wbuf_size] = { true, NO_TUNING },
    [SETTING_ext_compact_under] = { true, NO_TUNING },
    [SETTING_ext_drop_under] = { true, NO_TUNING },
    [SETTING_ext_max_sleep] = { true, NO_TUNING },
    [SETTING_ext_max_frag] = { true, NO_TUNING },
    [SETTING_ext_drop_unread] = { true, NO_TUNING },
    [SETTING_auth_file] = { false, "must be readable by user magpie" },
    [SETTING_tls_key] = { false, "must be readable by user magpie" },
};

struct converter {
    struct settings settings;
    struct slice    rest;      /* unread input */
    unsigned        rest_line; /* line at which rest starts */
    unsigned        line;      /* line of the last word */
    unsigned        option_line; /* line of the last option */
    struct buf      ignored;   /* comments about input without effect */
    bool            is_sysconfig; /* a known variable is assigned */
    unsigned        stranger_line; /* of the first unknown variable; 0: there is none */
    struct {
        unsigned line;
        char     text[WORD_BYTES];
    } value[VARIABLES];
};

/* -- words ------------------------------------------------------------------------------------- */

static char
char_take(struct converter *c)
{
    char first = c->rest.ptr[0];

    c->rest = slice_from(c->rest, 1);
    c->rest_line += first == '\n';
    return first;
}

/* Skips blanks and comments.  Returns true if a word follows. */
static bool
word_seek(struct converter *c)
{
    for (bool in_comment = false; c->rest.len > 0; (void)char_take(c)) {
        char next = c->rest.ptr[0];

        /* systemd also starts a comment with ";". */
        in_comment = next == '#' || (next == ';' && c->rest_line != c->line) ||
                     (in_comment && next != '\n');
        if (!in_comment && !isspace((unsigned char)next)) {
            return true;
        }
    }
    return false;
}

/* Reads one word, removing quotes and backslashes. */
static err_t
word_take(struct converter *c, char ret[WORD_BYTES], struct err_detail *d)
{
    size_t len = 0;
    char quote = 0;

    c->line = c->rest_line;
    memset(ret, 0, WORD_BYTES);
    while (c->rest.len > 0 && (quote || !strchr(SETTINGS_BLANKS "#", c->rest.ptr[0]))) {
        char next = char_take(c);

        if (len == WORD_BYTES - 1) {
            return err_set(d, ERR_RANGE, "value is longer than %d bytes", WORD_BYTES - 1);
        }
        if (next == quote) {
            quote = 0;
        } else if (!quote && strchr("'\"", next)) {
            quote = next;
        } else if (quote != '\'' && strchr("$`", next)) {
            return err_set(d, ERR_INVALID, "cannot expand '%c'; write the value itself", next);
        } else if (quote != '\'' && next == '\\' && c->rest.len > 0) {
            ret[len] = char_take(c);
            len += ret[len] != '\n'; /* a continued line */
        } else {
            ret[len++] = next;
        }
    }
    ret[len] = '\0';
    return quote ? err_set(d, ERR_INVALID, "missing closing %c", quote) : ERR_OK;
}

/* Reads the value of an option.  A value on a later line must not look like an option. */
static err_t
value_take(struct converter *c, const char *option, char ret[WORD_BYTES], struct err_detail *d)
{
    if (!word_seek(c) || (c->rest_line != c->line && c->rest.ptr[0] == '-')) {
        return err_set(d, ERR_INVALID, "'%.64s' needs a value", option);
    }
    return word_take(c, ret, d);
}

/* Records a word that has no effect on memcached either. */
static err_t
word_ignore(struct converter *c, struct slice word, struct err_detail *d)
{
    struct slice first = lines_take(&word);

    return buf_printf(&c->ignored, "# ignored, line %u: %.*s\n", c->line, (int)first.len, first.ptr)
               ? ERR_OK
               : err_set(d, ERR_NOMEM, "out of memory");
}

/* Handles a word that is no option, such as a redirection.  memcached ignores these.  A pipe or an
 * ampersand ends the command: the rest of the line belongs to another program. */
static err_t
argument_ignore(struct converter *c, const char *word, struct err_detail *d)
{
    err_t e = word_ignore(c, slice_of(word, strlen(word)), d);

    if (strchr(word, '|') || strcmp(word, "&") == 0 || strcmp(word, "&&") == 0 ||
        strcmp(word, "--") == 0) {
        while (c->rest.len > 0 && c->rest.ptr[0] != '\n') {
            (void)char_take(c);
        }
    }
    return e;
}

/* -- options ----------------------------------------------------------------------------------- */

/* Applies an option that takes a value.  The next word is the value if attached is NULL. */
static err_t
value_apply(struct converter *c, const char *option, char letter, const char *attached,
            struct err_detail *d)
{
    char next[WORD_BYTES] = "";
    const char *value = attached ? attached : next;
    err_t e = attached ? ERR_OK : value_take(c, option, next, d);

    if (e) {
        return e;
    }
    /* A template has left the value out, and the next option or a redirection follows. */
    if (!attached && letter != 'D' &&
        (strspn(next, "<>|") > 0 || (next[0] == '-' && isalpha((unsigned char)next[1])))) {
        return err_set(d, ERR_INVALID, "'%.64s' needs a value", option);
    }
    return letter == 'o' ? settings_set_words(&c->settings, value, d)
                         : settings_set_letter(&c->settings, letter, value, d);
}

/* Finds a long option as getopt_long() does: by its name, or by a unique prefix. */
static const struct settings_long *
long_option_find(struct slice name)
{
    const struct settings_long *found = NULL;
    unsigned count = 0;

    for (const struct settings_long *o = settings_long_options; o->name; o++) {
        if (slice_is(name, o->name)) {
            return o;
        }
        if (strncmp(o->name, name.ptr, name.len) == 0) {
            found = o;
            count++;
        }
    }
    return count == 1 ? found : NULL;
}

static err_t
long_option_apply(struct converter *c, const char *word, struct err_detail *d)
{
    struct slice name = slice_of(word + 2, strcspn(word + 2, "="));
    const char *value = name.ptr[name.len] == '=' ? name.ptr + name.len + 1 : NULL;
    const struct settings_long *o = long_option_find(name);

    if (!o) {
        return err_set(d, ERR_UNKNOWN, "'%.64s' is not a memcached option", word);
    }
    if (o->takes_value) {
        return value_apply(c, word, o->letter, value, d);
    }
    return value ? err_set(d, ERR_INVALID, "'--%s' takes no value", o->name)
                 : settings_set_letter(&c->settings, o->letter, NULL, d);
}

/* Applies a long option or a group of letters such as -vvm64. */
static err_t
option_apply(struct converter *c, const char *word, struct err_detail *d)
{
    err_t e = ERR_OK;

    c->option_line = c->line;
    if (word[0] != '-' || word[1] == '\0' || strcmp(word, "--") == 0) {
        return argument_ignore(c, word, d);
    }
    if (word[1] == '-') {
        return long_option_apply(c, word, d);
    }
    for (const char *at = word + 1; !e && *at != '\0'; at++) {
        const struct setting *row = settings_find_letter(*at);

        if (*at == 'o' || (row && !row->alone)) {
            return value_apply(c, word, *at, at[1] != '\0' ? at + 1 : NULL, d);
        }
        e = settings_set_letter(&c->settings, *at, NULL, d);
    }
    return e;
}

/* -- files ------------------------------------------------------------------------------------- */

/* Stores a value.  As in systemd, an unquoted list of options runs to the end of its line. */
static err_t
variable_assign(struct converter *c, size_t i, const char *value, struct err_detail *d)
{
    char *text = c->value[i].text, more[WORD_BYTES];
    unsigned line = c->rest_line;
    err_t e = ERR_OK;

    c->is_sysconfig = true;
    c->value[i].line = c->line;
    memcpy(text, value, strlen(value) + 1);
    while (!e && variables[i].letter == 0 && word_seek(c) && c->rest_line == line &&
           !isupper((unsigned char)c->rest.ptr[0])) {
        size_t len = strlen(text);

        e = word_take(c, more, d);
        if (!e && (size_t)snprintf(text + len, WORD_BYTES - len, " %s", more) >= WORD_BYTES - len) {
            e = err_set(d, ERR_RANGE, "value is longer than %d bytes", WORD_BYTES - 1);
        }
    }
    return e;
}

/* Handles one option, directive or assignment.  The last assignment to a variable wins. */
static err_t
statement_apply(struct converter *c, const char *word, struct err_detail *d)
{
    struct slice name = slice_of(word, strcspn(word, "="));

    if (word[0] == '-' || (c->option_line == c->line && strcmp(word, "logfile") != 0)) {
        return option_apply(c, word, d);
    }
    if (strcmp(word, "logfile") == 0) {
        char path[WORD_BYTES] = "";
        err_t e = value_take(c, word, path, d);

        return e ? e : settings_set(&c->settings, "log_file", path, d);
    }
    if (strcmp(word, "export") == 0 || slice_is(name, "MEMCACHED_GROUP")) {
        return ERR_OK;
    }
    if (word[name.len] != '=') {
        return err_set(d, ERR_UNKNOWN, "'%.64s' is not a memcached option", word);
    }
    for (size_t i = 0; i < VARIABLES; i++) {
        if (slice_is(name, variables[i].name)) {
            return variable_assign(c, i, word + name.len + 1, d);
        }
    }
    /* Another init script may pass this one; without it, the node would use all addresses. */
    if (strstr(word, "LISTEN") == word || strstr(word, "MEMCACHED_LISTEN") == word) {
        return err_set(d, ERR_UNKNOWN, "unknown variable in '%.64s'; use -l in OPTIONS", word);
    }
    c->stranger_line = c->stranger_line != 0 ? c->stranger_line : c->line;
    return word_ignore(c, name, d); /* the value may be a secret */
}

/* Calls apply for each word of a text that starts at c->line. */
static err_t
text_apply(struct converter *c, struct slice text,
           err_t (*apply)(struct converter *, const char *, struct err_detail *),
           struct err_detail *d)
{
    char word[WORD_BYTES];
    err_t e = ERR_OK;

    c->rest = text;
    c->rest_line = c->line;
    c->line = 0; /* no word yet */
    while (!e && word_seek(c)) {
        e = word_take(c, word, d);
        e = e ? e : apply(c, word, d);
    }
    return e;
}

static err_t
variables_apply(struct converter *c, struct err_detail *d)
{
    err_t e = ERR_OK;

    if (c->stranger_line != 0 && !c->is_sysconfig) {
        c->line = c->stranger_line;
        return err_set(d, ERR_UNKNOWN,
                       "unknown variable; expected PORT, USER, CACHESIZE, MAXCONN or OPTIONS");
    }
    for (size_t i = 0; !e && i < VARIABLES; i++) {
        const char *text = c->value[i].text;

        c->line = c->value[i].line;
        if (variables[i].letter == 0) {
            e = text_apply(c, slice_of(text, strlen(text)), option_apply, d);
        } else if (text[0] != '\0') {
            e = settings_set_letter(&c->settings, variables[i].letter, text, d);
        }
    }
    return e;
}

static err_t
row_write(const struct settings *s, size_t id, struct buf *out, struct err_detail *d)
{
    const char *name = setting_table[id].name, *remark = remarks[id].text, *quote;
    char value[SETTINGS_TEXT_MAX];

    (void)settings_print(s, &setting_table[id], value, sizeof value);
    if (strpbrk(value, "\"\n")) {
        return err_set(d, ERR_INVALID, "%s: a value cannot contain '\"' or a line break", name);
    }
    quote = strpbrk(value, SETTINGS_BLANKS "#") ? "\"" : "";
    if (!buf_printf(out, "%s%s = %s%s%s%s%s\n", remarks[id].is_disabled ? "#" : "", name, quote,
                    value, quote, remark ? "  # " : "", remark ? remark : "")) {
        return err_set(d, ERR_NOMEM, "out of memory");
    }
    return ERR_OK;
}

static err_t
rows_write(const struct settings *s, struct buf *out, struct err_detail *d)
{
    err_t e = settings_check(s, d);

    e = e ? e : settings_refuse(s, d);
    e = e ? e : listen_addr_check(s->net.listen, d);
    for (size_t id = 0; !e && id < SETTINGS; id++) {
        /* -U sets the TCP port as well, but udp_port in a file does not. */
        if (s->given[id] || (id == SETTING_port && s->net.udp_port != 0)) {
            e = row_write(s, id, out, d);
        }
    }
    return e;
}

/* Copies a file, with LF at the end of each line. */
static err_t
text_normalize(struct slice text, struct buf *ret, struct err_detail *d)
{
    err_t e = lines_begin(&text, d);

    if (!e && text.len > 0 && memchr(text.ptr, '\0', text.len)) {
        return err_set(d, ERR_INVALID, "not a text file");
    }
    while (!e && text.len > 0) {
        struct slice line = lines_take(&text);

        if (!buf_printf(ret, "%.*s\n", (int)line.len, line.ptr)) {
            e = err_set(d, ERR_NOMEM, "out of memory");
        }
    }
    return e;
}

err_t
config_convert_text(struct slice text, struct buf *out, unsigned *ret_line, struct err_detail *d)
{
    struct converter *c = calloc(1, sizeof *c);
    struct buf plain = { 0 };
    err_t e;

    *ret_line = 0;
    if (!c) {
        return err_set(d, ERR_NOMEM, "out of memory");
    }
    settings_defaults(&c->settings);
    e = text_normalize(text, &plain, d);
    if (e) {
        goto out;
    }
    c->line = 1;
    e = text_apply(c, slice_of(plain.ptr, plain.len), statement_apply, d);
    e = e ? e : variables_apply(c, d);
    if (e) {
        *ret_line = c->line;
        goto out;
    }
    e = settings_set(&c->settings, "http", "no", d);
    e = e ? e : rows_write(&c->settings, out, d);
    if (!e && c->ignored.len > 0 && !buf_add(out, c->ignored.ptr, c->ignored.len)) {
        e = err_set(d, ERR_NOMEM, "out of memory");
    }
out:
    buf_free(&plain);
    buf_free(&c->ignored);
    free(c);
    return e;
}
