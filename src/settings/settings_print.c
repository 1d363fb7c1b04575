#include "settings/settings.h"

#include <assert.h>
#include <stdio.h>

#define HELP_COLUMN 34 /* where the help text starts */
#define HELP_WIDTH  100

/* -- values -------------------------------------------------------------------------------- */

int64_t
settings_number(const struct settings *s, const struct setting *row)
{
    const void *at = (const char *)s + row->offset;

    switch (row->type) {
    case SETTING_TYPE_BOOL:
        return SETTINGS_LIVE(*(const setting_BOOL *)at) ? 1 : 0;
    case SETTING_TYPE_COUNT:
        return SETTINGS_LIVE(*(const setting_COUNT *)at);
    case SETTING_TYPE_BYTES:
        return (int64_t)SETTINGS_LIVE(*(const setting_BYTES *)at);
    case SETTING_TYPE_USEC:
        return SETTINGS_LIVE(*(const setting_USEC *)at);
    case SETTING_TYPE_OCTAL:
        return SETTINGS_LIVE(*(const setting_OCTAL *)at);
    case SETTING_TYPE_CHOICE:
        return SETTINGS_LIVE(*(const setting_CHOICE *)at);
    case SETTING_TYPE_REAL:
    case SETTING_TYPE_TEXT:
        break;
    }
    assert(row->type != SETTING_TYPE_REAL && row->type != SETTING_TYPE_TEXT);
    return 0;
}

static double
real_get(const struct settings *s, const struct setting *row)
{
    const void *at = (const char *)s + row->offset;
    double      value;

    __atomic_load((const setting_REAL *)at, &value, __ATOMIC_RELAXED);
    return value;
}

/* May use room.  A secret needs a restart, so it leaves no copy on the stack. */
static const char *
text_get(const struct settings *s, const struct setting *row, char room[SETTINGS_TEXT_MAX])
{
    return row->when == SETTING_WHEN_BOOT ? (const char *)s + row->offset
                                          : settings_text(s, settings_id(row), room);
}

/* True if the setting has a default that is a word, such as "auto". */
static bool
value_is_word(const struct settings *s, const struct setting *row)
{
    return settings_nominal(row) != NULL && !SETTINGS_LIVE(s->chosen[settings_id(row)]);
}

bool
settings_equal(const struct settings *a, const struct settings *b, const struct setting *row)
{
    if (value_is_word(a, row) != value_is_word(b, row)) {
        return false;
    }
    if (settings_id(row) == SETTING_write_levels) {
        return strcmp(settings_write_levels(a), settings_write_levels(b)) == 0;
    }
    if (row->type == SETTING_TYPE_TEXT) {
        char one[SETTINGS_TEXT_MAX], other[SETTINGS_TEXT_MAX];

        return strcmp(text_get(a, row, one), text_get(b, row, other)) == 0;
    }
    if (row->type == SETTING_TYPE_REAL) {
        double one = real_get(a, row), other = real_get(b, row);

        return !(one < other || one > other);
    }
    return settings_number(a, row) == settings_number(b, row);
}

const char *
settings_source_name(enum settings_source source)
{
    static const char *const names[] = {
        [SETTINGS_FROM_DEFAULT] = "default",         [SETTINGS_FROM_FILE] = "file",
        [SETTINGS_FROM_ENVIRONMENT] = "environment", [SETTINGS_FROM_NAME] = "command line",
        [SETTINGS_FROM_LETTER] = "command line",     [SETTINGS_FROM_LIVE] = "live",
    };

    return names[source];
}

static struct slice
choice_word(const struct setting *row, int64_t index)
{
    const char *at = row->min;

    for (; index > 0; index--) {
        at = strchr(at, '|');
        assert(at != NULL);
        at++;
    }
    return slice_of(at, strcspn(at, "|"));
}

/* Prints a number in the largest unit that divides it. */
static int
scaled_print(int64_t value, enum setting_type type, char *out, size_t size)
{
    static const struct unit {
        const char *suffix;
        int64_t     factor;
    } bytes[] = { { "t", INT64_C(1) << 40 },
                  { "g", INT64_C(1) << 30 },
                  { "m", INT64_C(1) << 20 },
                  { "k", INT64_C(1) << 10 },
                  { "", 1 } },
      times[] = { { "d", 86400 * USEC_PER_SEC }, { "h", 3600 * USEC_PER_SEC },
                  { "m", 60 * USEC_PER_SEC },    { "s", USEC_PER_SEC },
                  { "ms", USEC_PER_MSEC },       { "us", 1 } };
    const struct unit *unit = type == SETTING_TYPE_BYTES ? bytes : times;

    if (value == 0) {
        return snprintf(out, size, "0");
    }
    while (value % unit->factor != 0) {
        unit++;
    }
    return snprintf(out, size, "%lld%s", (long long)(value / unit->factor), unit->suffix);
}

static size_t
field_print(const struct settings *s, const struct setting *row, char *out, size_t size)
{
    char         room[SETTINGS_TEXT_MAX];
    struct slice word;
    int          n = 0;

    switch (row->type) {
    case SETTING_TYPE_BOOL:
        n = snprintf(out, size, "%s", settings_number(s, row) ? "yes" : "no");
        break;
    case SETTING_TYPE_COUNT:
        n = snprintf(out, size, "%lld", (long long)settings_number(s, row));
        break;
    case SETTING_TYPE_BYTES:
    case SETTING_TYPE_USEC:
        n = scaled_print(settings_number(s, row), row->type, out, size);
        break;
    case SETTING_TYPE_REAL:
        n = snprintf(out, size, "%.12f", real_get(s, row));
        /* Strip trailing zeros; settings_set() must still accept the text. */
        while (n > 0 && (size_t)n < size && out[n - 1] == '0') {
            out[--n] = '\0';
        }
        if (n > 0 && (size_t)n < size && out[n - 1] == '.') {
            out[--n] = '\0';
        }
        break;
    case SETTING_TYPE_OCTAL:
        n = snprintf(out, size, "%llo", (unsigned long long)settings_number(s, row));
        break;
    case SETTING_TYPE_TEXT:
        n = snprintf(out, size, "%s",
                     settings_id(row) == SETTING_write_levels ? settings_write_levels(s)
                                                              : text_get(s, row, room));
        break;
    case SETTING_TYPE_CHOICE:
        word = choice_word(row, settings_number(s, row));
        n = snprintf(out, size, "%.*s", (int)word.len, word.ptr);
        break;
    }
    assert(n >= 0);
    return (size_t)n;
}

size_t
settings_print_number(const struct setting *row, int64_t value, char *out, size_t size)
{
    struct slice word = row->type == SETTING_TYPE_CHOICE ? choice_word(row, value) : SLICE("");

    if (settings_id(row) == SETTING_pools_file) {
        return (size_t)(value == 0 ? snprintf(out, size, "(no pools)")
                                   : snprintf(out, size, "(digest %08x)", (unsigned)value));
    }
    if (row->type == SETTING_TYPE_BYTES || row->type == SETTING_TYPE_USEC) {
        return (size_t)scaled_print(value, row->type, out, size);
    }
    return (size_t)(row->type == SETTING_TYPE_COUNT
                        ? snprintf(out, size, "%lld", (long long)value)
                        : snprintf(out, size, "%.*s", (int)word.len, word.ptr));
}

size_t
settings_print(const struct settings *s, const struct setting *row, char *out, size_t size)
{
    return value_is_word(s, row) ? (size_t)snprintf(out, size, "%s", row->def)
                                 : field_print(s, row, out, size);
}

bool
settings_is_secret(const struct setting *row)
{
    static const char end[] = "_token";
    size_t len = strlen(row->name);

    return len >= sizeof end && strcmp(row->name + len - (sizeof end - 1), end) == 0;
}

void
settings_each(const struct settings *s,
              void (*emit)(void *arg, const char *key, const char *value), void *arg)
{
    char value[SETTINGS_TEXT_MAX];

    for (size_t i = 0; i < setting_count; i++) {
        const struct setting *row = &setting_table[i];
        const char *shown;

        settings_print(s, row, value, sizeof value);
        shown = settings_is_secret(row) && value[0] != '\0' ? "(secret)" : value;
        emit(arg, row->name, shown);
        if (settings_alias(row) != NULL) {
            emit(arg, settings_alias(row), shown);
        }
    }
}

/* -- help ---------------------------------------------------------------------------------- */

/* "  -m, --memory-limit=BYTES"; returns its length. */
static size_t
option_print(const struct setting *row, char *out, size_t size)
{
    static const char *const types[] = {
        [SETTING_TYPE_BOOL] = "yes|no",   [SETTING_TYPE_COUNT] = "N",
        [SETTING_TYPE_BYTES] = "BYTES",   [SETTING_TYPE_USEC] = "TIME",
        [SETTING_TYPE_REAL] = "REAL",     [SETTING_TYPE_OCTAL] = "OCTAL",
        [SETTING_TYPE_TEXT] = "TEXT",     [SETTING_TYPE_CHOICE] = "WORD",
    };
    char name[64];
    int  n;

    snprintf(name, sizeof name, "%s", row->name);
    for (char *at = name; *at != '\0'; at++) {
        *at = *at == '_' ? '-' : *at;
    }
    n = row->letter != 0
            ? snprintf(out, size, "  -%c, --%s=%s", row->letter, name, types[row->type])
            : snprintf(out, size, "      --%s=%s", name, types[row->type]);
    assert(n > 0 && (size_t)n < size);
    return (size_t)n;
}

/* Wraps text, indented to HELP_COLUMN.  column is the current position. */
static bool
words_wrap(struct buf *out, size_t column, const char *text)
{
    for (bool is_first = true; *text != '\0'; is_first = false) {
        size_t len = strcspn(text, " ");
        bool   wraps = is_first ? column >= HELP_COLUMN : column + 1 + len > HELP_WIDTH;

        column = wraps ? 0 : column;
        size_t blanks = column < HELP_COLUMN ? HELP_COLUMN - column : 1;

        if (!buf_printf(out, "%s%*s%.*s", wraps ? "\n" : "", (int)blanks, "", (int)len, text)) {
            return false;
        }
        column += blanks + len;
        text += len + strspn(text + len, " ");
    }
    return buf_add(out, "\n", 1);
}

/* Names the unit of a bare number for a short or -o option, if it is not the usual one. */
static const char *
unit_words(const struct setting *row)
{
    if (row->type == SETTING_TYPE_USEC && row->unit == SETTING_UNIT_USEC) {
        return " in microseconds";
    }
    return row->unit == SETTING_UNIT_KILO   ? " in kilobytes"
           : row->unit == SETTING_UNIT_MEGA ? " in megabytes"
                                            : "";
}

/* Returns memcached's long option if it differs, else the alias, or NULL. */
static const char *
other_name(const struct setting *row)
{
    for (const struct settings_long *o = settings_long_options; o->name != NULL; o++) {
        if (o->letter == row->letter) {
            size_t i = 0;

            while (o->name[i] != '\0' &&
                   (o->name[i] == row->name[i] || (o->name[i] == '-' && row->name[i] == '_'))) {
                i++;
            }
            return o->name[i] == row->name[i] ? NULL : o->name;
        }
    }
    return settings_alias(row);
}

static bool
row_help(struct buf *out, const struct setting *row)
{
    char        option[80], text[512], short_form[128] = "";
    const char *alone = "", *other = other_name(row);
    size_t      len = option_print(row, option, sizeof option);
    int         n;

    if (row->alone != NULL && row->letter == 'v') {
        alone = " Each -v adds one.";
    } else if (row->alone != NULL) {
        alone = strcmp(row->alone, "no") == 0 ? " The short option turns it off." : "";
    }
    if (row->word != NULL) {
        snprintf(short_form, sizeof short_form, " Also -o %s%s.", row->word, unit_words(row));
    } else if (row->letter != 0 && *unit_words(row) != '\0') {
        snprintf(short_form, sizeof short_form, " A plain number is%s.", unit_words(row));
    }
    n = snprintf(text, sizeof text, "%s%s%s%s%s%s%s%s", row->help, alone,
                 other != NULL ? " Also --" : "", other != NULL ? other : "",
                 other != NULL ? "." : "", short_form, *row->def != '\0' ? " Default: " : "",
                 row->def);
    assert(n > 0 && (size_t)n < sizeof text);
    return buf_add(out, option, len) && words_wrap(out, len, text);
}

/* A section's options under its title. */
static bool
section_help(struct buf *out, const char *section, const char *title)
{
    bool good = buf_printf(out, "\n%s:\n", title);

    for (size_t i = 0; i < setting_count && good; i++) {
        if (strcmp(setting_table[i].section, section) == 0) {
            good = row_help(out, &setting_table[i]);
        }
    }
    return good;
}

bool
settings_print_help(struct buf *out)
{
    static const struct {
        const char *section;
        const char *title;
    } titles[] = {
#define SECTION(name_, title_) { .section = #name_, .title = (title_) },
#include "settings/settings.def"
    };

    for (size_t t = 0; t < sizeof titles / sizeof *titles; t++) {
        if (!section_help(out, titles[t].section, titles[t].title)) {
            return false;
        }
    }
    return true;
}

/* -- "stats settings" ---------------------------------------------------------------------- */

/* How memcached writes a value; AS_TYPE is the usual way. */
enum stat_form {
    AS_TYPE,
    AS_ON_OFF,
    AS_NULL,  /* empty text is "NULL" */
    AS_NIL,   /* empty text is "(null)", as memcached prints a null pointer */
    AS_NO,    /* empty text is "no" */
    AS_PROTOCOL,
    AS_NUMBER, /* of a choice, from 1 */
    AS_THOUSANDTHS,
    AS_MEGABYTES, /* a count of them, shown in bytes */
    AS_TLS_VERSION,
    AS_FIXED, /* a constant */
};

/* In memcached's order, followed by the one key that it lacks. */
static const struct stat_row {
    const char     *key;
    enum setting_id id;
    enum stat_form  form;
    const char     *fixed;
} stat_rows[] = {
    { "maxbytes", SETTING_memory_limit, AS_TYPE, NULL },
    { "maxconns", SETTING_max_connections, AS_TYPE, NULL },
    { "tcpport", SETTING_port, AS_TYPE, NULL },
    { "udpport", SETTING_udp_port, AS_TYPE, NULL },
    { "inter", SETTING_listen, AS_NULL, NULL },
    { "verbosity", SETTING_verbosity, AS_TYPE, NULL },
    { "oldest", SETTINGS, AS_FIXED, "0" },
    { "evictions", SETTING_evict, AS_ON_OFF, NULL },
    { "domain_socket", SETTING_unix_socket, AS_NULL, NULL },
    { "umask", SETTING_unix_mode, AS_TYPE, NULL },
    { "shutdown_command", SETTING_shutdown_command, AS_TYPE, NULL },
    { "growth_factor", SETTING_growth_factor, AS_TYPE, NULL },
    { "chunk_size", SETTING_chunk_size, AS_TYPE, NULL },
    { "num_threads", SETTING_threads, AS_TYPE, NULL },
    { "num_threads_per_udp", SETTING_threads, AS_TYPE, NULL },
    { "stat_key_prefix", SETTING_detail_prefix, AS_TYPE, NULL },
    { "detail_enabled", SETTING_detail_enabled, AS_TYPE, NULL },
    { "reqs_per_event", SETTING_reqs_per_event, AS_TYPE, NULL },
    { "cas_enabled", SETTING_cas, AS_TYPE, NULL },
    { "tcp_backlog", SETTING_backlog, AS_TYPE, NULL },
    { "binding_protocol", SETTING_protocol, AS_PROTOCOL, NULL },
    { "auth_enabled_sasl", SETTING_sasl, AS_TYPE, NULL },
    { "auth_enabled_ascii", SETTING_auth_file, AS_NO, NULL },
    { "item_size_max", SETTING_item_size_max, AS_TYPE, NULL },
    { "maxconns_fast", SETTING_maxconns_fast, AS_TYPE, NULL },
    { "hashpower_init", SETTING_hashpower, AS_TYPE, NULL },
    { "slab_reassign", SETTING_slab_reassign, AS_TYPE, NULL },
    { "slab_automove", SETTING_slab_automove, AS_TYPE, NULL },
    { "slab_automove_ratio", SETTING_slab_automove_ratio, AS_TYPE, NULL },
    { "slab_automove_window", SETTING_slab_automove_window, AS_TYPE, NULL },
    { "slab_chunk_max", SETTING_slab_chunk_max, AS_TYPE, NULL },
    { "lru_crawler", SETTING_lru_crawler, AS_TYPE, NULL },
    { "lru_crawler_sleep", SETTING_lru_crawler_sleep, AS_TYPE, NULL },
    { "lru_crawler_tocrawl", SETTING_lru_crawler_tocrawl, AS_TYPE, NULL },
    { "tail_repair_time", SETTING_tail_repair_time, AS_TYPE, NULL },
    { "flush_enabled", SETTING_flush_enabled, AS_TYPE, NULL },
    { "dump_enabled", SETTING_dump_enabled, AS_TYPE, NULL },
    { "hash_algorithm", SETTING_hash_algorithm, AS_TYPE, NULL },
    { "lru_maintainer_thread", SETTING_lru_maintainer, AS_TYPE, NULL },
    { "lru_segmented", SETTING_lru_segmented, AS_TYPE, NULL },
    { "hot_lru_pct", SETTING_hot_lru_pct, AS_TYPE, NULL },
    { "warm_lru_pct", SETTING_warm_lru_pct, AS_TYPE, NULL },
    { "hot_max_factor", SETTING_hot_max_factor, AS_TYPE, NULL },
    { "warm_max_factor", SETTING_warm_max_factor, AS_TYPE, NULL },
    { "temp_lru", SETTING_temp_lru, AS_TYPE, NULL },
    { "temporary_ttl", SETTING_temporary_ttl, AS_TYPE, NULL },
    { "idle_timeout", SETTING_idle_timeout, AS_TYPE, NULL },
    { "watcher_logbuf_size", SETTING_watcher_logbuf_size, AS_TYPE, NULL },
    { "worker_logbuf_size", SETTING_worker_logbuf_size, AS_TYPE, NULL },
    { "read_buf_mem_limit", SETTING_read_buf_mem_limit, AS_TYPE, NULL },
    { "track_sizes", SETTING_track_sizes, AS_TYPE, NULL },
    { "inline_ascii_response", SETTING_inline_ascii_resp, AS_TYPE, NULL },
    { "ext_item_size", SETTING_flash_item_size, AS_TYPE, NULL },
    { "ext_item_age", SETTING_ext_item_age, AS_TYPE, NULL },
    { "ext_low_ttl", SETTING_ext_low_ttl, AS_TYPE, NULL },
    { "ext_recache_rate", SETTING_ext_recache_rate, AS_TYPE, NULL },
    { "ext_wbuf_size", SETTING_ext_wbuf_size, AS_MEGABYTES, NULL },
    { "ext_compact_under", SETTING_ext_compact_under, AS_TYPE, NULL },
    { "ext_drop_under", SETTING_ext_drop_under, AS_TYPE, NULL },
    { "ext_max_sleep", SETTING_ext_max_sleep, AS_TYPE, NULL },
    { "ext_max_frag", SETTING_ext_max_frag, AS_TYPE, NULL },
    { "slab_automove_freeratio", SETTING_slab_automove_freeratio, AS_THOUSANDTHS, NULL },
    { "ext_drop_unread", SETTING_ext_drop_unread, AS_TYPE, NULL },
    { "ssl_enabled", SETTING_tls, AS_TYPE, NULL },
    { "ssl_chain_cert", SETTING_tls_cert, AS_NIL, NULL },
    { "ssl_key", SETTING_tls_key, AS_NIL, NULL },
    { "ssl_verify_mode", SETTING_tls_verify, AS_TYPE, NULL },
    { "ssl_keyformat", SETTING_tls_key_format, AS_NUMBER, NULL },
    { "ssl_ciphers", SETTING_tls_ciphers, AS_NULL, NULL },
    { "ssl_ca_cert", SETTING_tls_ca, AS_NULL, NULL },
    { "ssl_wbuf_size", SETTING_tls_buffer, AS_TYPE, NULL },
    { "ssl_session_cache", SETTING_tls_session_cache, AS_TYPE, NULL },
    { "ssl_kernel_tls", SETTING_tls_kernel, AS_TYPE, NULL },
    { "ssl_min_version", SETTING_tls_min_version, AS_TLS_VERSION, NULL },
    { "num_napi_ids", SETTING_napi_ids, AS_TYPE, NULL },
    { "memory_file", SETTING_memory_file, AS_NIL, NULL },
    { "client_flags_size", SETTINGS, AS_FIXED, "4" },
    { "io_uring", SETTING_io_uring, AS_TYPE, NULL },
};

/* Numbers without suffix: bytes are bytes, times are in the unit of memcached's option. */
static void
plain_print(const struct settings *s, const struct setting *row, char *out, size_t size)
{
    int64_t per = row->unit == SETTING_UNIT_USEC ? 1 : USEC_PER_SEC;

    switch (row->type) {
    case SETTING_TYPE_BYTES:
        snprintf(out, size, "%lld", (long long)settings_number(s, row));
        break;
    case SETTING_TYPE_USEC:
        snprintf(out, size, "%lld", (long long)(settings_number(s, row) / per));
        break;
    case SETTING_TYPE_REAL:
        snprintf(out, size, "%.2f", real_get(s, row));
        break;
    case SETTING_TYPE_BOOL:
    case SETTING_TYPE_COUNT:
    case SETTING_TYPE_OCTAL:
    case SETTING_TYPE_TEXT:
    case SETTING_TYPE_CHOICE:
        field_print(s, row, out, size);
        break;
    }
}

static const char *
stat_value(const struct settings *s, const struct stat_row *stat, char *room, size_t size)
{
    const struct setting *row;
    bool                  empty;

    if (stat->form == AS_FIXED) {
        return stat->fixed;
    }
    row = &setting_table[stat->id];
    plain_print(s, row, room, size);
    empty = room[0] == '\0';
    switch (stat->form) {
    case AS_ON_OFF:
        return strcmp(room, "yes") == 0 ? "on" : "off";
    case AS_NULL:
        return empty ? "NULL" : room;
    case AS_NIL:
        return empty ? "(null)" : room;
    case AS_NO:
        return empty ? "no" : room;
    case AS_PROTOCOL:
        return strcmp(room, "auto") == 0 ? "auto-negotiate" : room;
    case AS_NUMBER:
        snprintf(room, size, "%lld", (long long)settings_number(s, row) + 1);
        return room;
    case AS_THOUSANDTHS:
        snprintf(room, size, "%.3f", real_get(s, row));
        return room;
    case AS_MEGABYTES:
        snprintf(room, size, "%lld", (long long)settings_number(s, row) << 20);
        return room;
    case AS_TLS_VERSION:
        return strcmp(room, "3") == 0 ? "tlsv1.3" : "tlsv1.2"; /* minimum version */
    case AS_TYPE:
    case AS_FIXED:
        break;
    }
    return room;
}

void
settings_each_stat(const struct settings *s,
                   void (*emit)(void *arg, const char *key, const char *value), void *arg)
{
    for (size_t i = 0; i < sizeof stat_rows / sizeof *stat_rows; i++) {
        char room[SETTINGS_TEXT_MAX];

        emit(arg, stat_rows[i].key, stat_value(s, &stat_rows[i], room, sizeof room));
    }
}
