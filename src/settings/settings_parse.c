/*
 * settings_parse.c - parses files and environment variables, and checks combinations of settings.
 *
 * Tested in t/unit/settings/settings.c.
 */
#include "settings/login_names.h"
#include "settings/region_list.h"
#include "settings/settings.h"

#include "base/lines.h"
#include "base/num.h"
#include "encoding/config_line.h"
#include "encoding/uri.h"
#include "settings/memcached_errors.h"

#define ENV_PREFIX "MAGPIE_"

/* -- files --------------------------------------------------------------------------------- */

/* A C string of the slice; false: too long, or a NUL in it. */
static bool
slice_copy(struct slice text, char *out, size_t size)
{
    if (text.len >= size || memchr(text.ptr, '\0', text.len) != NULL) {
        return false;
    }
    memcpy(out, text.ptr, text.len);
    out[text.len] = '\0';
    return true;
}

err_t
settings_parse_line(struct settings *s, struct slice line, struct err_detail *d)
{
    char name[CONFIG_LINE_NAME_MAX];
    char value[SETTINGS_TEXT_MAX];
    struct config_line parsed;
    err_t e = config_line_parse(line, CONFIG_LINE_ANYWHERE, &parsed, d);

    if (e || parsed.entry.len == 0) {
        return e;
    }
    (void)slice_copy(parsed.name, name, sizeof name); /* the parser has checked it */
    if (!slice_copy(parsed.value, value, sizeof value)) {
        return err_set(d, ERR_RANGE, "%s: the value is longer than %d bytes or holds a NUL", name,
                       SETTINGS_TEXT_MAX - 1);
    }
    return settings_set_from(s, name, value, SETTINGS_FROM_FILE, d);
}

err_t
settings_parse_text(struct settings *s, const char *filename, struct slice text,
                    struct err_detail *d)
{
    struct settings next = *s;
    struct err_detail why = { "" };

    if (lines_begin(&text, &why)) {
        return err_set(d, ERR_INVALID, "%.100s: %s", filename, why.text);
    }
    for (unsigned number = 1; text.len != 0; number++) {
        err_t e = settings_parse_line(&next, lines_take(&text), &why);

        if (e != ERR_OK) {
            return err_set(d, e, "%.100s: line %u: %s", filename, number, why.text);
        }
    }
    *s = next;
    return ERR_OK;
}

/* -- environment --------------------------------------------------------------------------- */

/* True if *text starts with one of the words, which end with NULL.  Moves *text behind it. */
static bool
prefix_take(const char **text, const char *const *words)
{
    for (; *words != NULL; words++) {
        if (strncmp(*text, *words, strlen(*words)) == 0) {
            *text += strlen(*words);
            return true;
        }
    }
    return false;
}

#define TAKES(text, ...) prefix_take(&(text), (const char *const[]){ __VA_ARGS__, NULL })

/* True if text, the rest of "NAME=value", is what Kubernetes appends to the name of a service. */
static bool
suffix_is_service_link(const char *text)
{
    size_t digits;

    if (!TAKES(text, "_PORT_")) {
        return TAKES(text, "_SERVICE_HOST=", "_SERVICE_PORT=", "_SERVICE_PORT_");
    }
    digits = strspn(text, "0123456789");
    text += digits;
    return digits > 0 && TAKES(text, "_TCP", "_UDP", "_SCTP") &&
           TAKES(text, "=", "_PROTO=", "_PORT=", "_ADDR=");
}

/*
 * Container platforms describe services called "magpie" or "magpie-..." in variables of our prefix:
 * MAGPIE_PORT=tcp://10.0.0.7:11211, MAGPIE_HTTP_SERVICE_HOST=10.0.0.8.  name points into the same
 * string as value, behind the prefix.
 */
static bool
variable_is_foreign(const char *name, const char *value)
{
    for (const char *at = name; at < value; at++) {
        if (suffix_is_service_link(at)) {
            return true;
        }
    }
    if (TAKES(name, "SERVER=")) { /* magpiectl's */
        return true;
    }
    return TAKES(name, "SERVICE_", "PORT_") || TAKES(value, "tcp://", "udp://", "sctp://");
}

static err_t
variable_parse(struct settings *s, const char *variable, struct err_detail *d)
{
    const char *start = variable + strlen(ENV_PREFIX);
    const char *sign = strchr(start, '=');
    char name[CONFIG_LINE_NAME_MAX];
    struct err_detail why = { "" };
    err_t e;

    if (sign == NULL || variable_is_foreign(start, sign + 1)) {
        return ERR_OK;
    }
    if (!slice_copy(slice_of(start, (size_t)(sign - start)), name, sizeof name)) {
        return err_set(d, ERR_UNKNOWN, "environment: no setting is called '%.64s...'", start);
    }
    for (char *at = name; *at != '\0'; at++) {
        *at = *at >= 'A' && *at <= 'Z' ? (char)(*at - 'A' + 'a') : *at;
    }
    if (lines_chomp(slice_of(sign + 1, strlen(sign + 1))).len == 0 && strcmp(name, "listen") == 0 &&
        s->net.listen[0] != '\0') {
        return err_set(d, ERR_INVALID, "environment: " ENV_PREFIX "LISTEN is empty and would "
                       "override listen; unset it, or write * for all addresses");
    }
    e = settings_set_from(s, name, sign + 1, SETTINGS_FROM_ENVIRONMENT, &why);
    return e == ERR_OK ? ERR_OK
                       : err_set(d, e, "environment: " ENV_PREFIX "%.*s: %s", (int)(sign - start),
                                 start, why.text);
}

err_t
settings_env(struct settings *s, char *const *environment, struct err_detail *d)
{
    struct settings next = *s;

    for (; *environment != NULL; environment++) {
        if (strncmp(*environment, ENV_PREFIX, strlen(ENV_PREFIX)) == 0) {
            err_t e = variable_parse(&next, *environment, d);

            if (e != ERR_OK) {
                return e;
            }
        }
    }
    *s = next;
    return ERR_OK;
}

/* -- settings that depend on each other ---------------------------------------------------- */

#define FSYNC_MS_MIN 1u
#define FSYNC_MS_MAX 3600000u
#define SLAB_PAGE  (1u << 20) /* memcached's page */
#define SLAB_ALIGN 8u

/* One number of slab_sizes; last is the one before it. */
static err_t
slab_size_parse(const struct settings_store *t, struct slice text, uint32_t last, uint32_t *ret,
                struct err_detail *d)
{
    uint32_t size = 0;

    if (memchr(text.ptr, '.', text.len) != NULL) {
        return err_set(d, ERR_INVALID, "slab size %.*s is not a whole number", (int)text.len,
                       text.ptr);
    }
    if (!num_parse_u32(text, &size) || size < t->chunk_size || size > t->slab_chunk_max) {
        return err_set(d, ERR_RANGE, "slab size %u is out of valid range", size);
    }
    if (last >= size) {
        return err_set(d, ERR_RANGE,
                       "slab size %u cannot be lower than or equal to a previous class size", size);
    }
    if (size <= last + SLAB_ALIGN) {
        return err_set(d, ERR_RANGE,
                       "slab size %u must be at least %u bytes larger than previous class", size,
                       SLAB_ALIGN);
    }
    *ret = size;
    return ERR_OK;
}

err_t
settings_slab_sizes(const struct settings *s, uint32_t ret[SETTINGS_SLAB_SIZES_MAX],
                    unsigned *count, struct err_detail *d)
{
    const struct settings_store *t = &s->store;
    struct slice text = slice_of(t->slab_sizes, strlen(t->slab_sizes));

    *count = 0;
    while (text.len > 0) {
        struct slice word = slice_take(&text, '-');
        uint32_t last = *count > 0 ? ret[*count - 1] : 0, size = 0;

        if (word.len > 0) {
            err_t e = slab_size_parse(t, word, last, &size, d);
            if (e != ERR_OK) {
                return e;
            }
            if (*count == SETTINGS_SLAB_SIZES_MAX) {
                return err_set(d, ERR_RANGE, "too many slab classes specified");
            }
            ret[(*count)++] = size;
        }
    }
    return ERR_OK;
}

bool
settings_has_geometry(const struct settings *s)
{
    return s->chosen[SETTING_growth_factor] || s->chosen[SETTING_chunk_size] ||
           s->chosen[SETTING_slab_chunk_max] || s->store.slab_sizes[0] != '\0';
}

static err_t
geometry_check(const struct settings *s, struct err_detail *d)
{
    const struct settings_store *t = &s->store;
    uint32_t sizes[SETTINGS_SLAB_SIZES_MAX];
    unsigned count;

    /* A small -I alone is allowed; memcached also requires a lower slab_chunk_max. */
    if (s->chosen[SETTING_slab_chunk_max] && t->slab_chunk_max > t->item_size_max) {
        return err_set(d, ERR_RANGE,
                       "slab_chunk_max (bytes: %zu) cannot be larger than -I (item_size_max %zu)",
                       (size_t)t->slab_chunk_max, (size_t)t->item_size_max);
    }
    if (t->item_size_max > t->slab_chunk_max && t->item_size_max % t->slab_chunk_max != 0) {
        return err_set(
            d, ERR_RANGE,
            "-I (item_size_max: %zu) must be evenly divisible by slab_chunk_max (bytes: %zu)",
            (size_t)t->item_size_max, (size_t)t->slab_chunk_max);
    }
    if (SLAB_PAGE % t->slab_chunk_max != 0) {
        return err_set(d, ERR_RANGE,
                       "slab_chunk_max (bytes: %zu) must divide evenly into %u (slab_page_size)",
                       (size_t)t->slab_chunk_max, SLAB_PAGE);
    }
    return settings_slab_sizes(s, sizes, &count, d);
}

err_t
settings_fsync(const struct settings *s, enum settings_fsync *ret, usec_t *interval,
               struct err_detail *d)
{
    static const char every[] = "interval=";
    char room[SETTINGS_TEXT_MAX];
    const char *text = settings_text(s, SETTING_fsync, room);
    uint32_t ms = 0;

    *interval = 0;
    if (strcmp(text, "always") == 0 || strcmp(text, "no") == 0) {
        *ret = text[0] == 'a' ? SETTINGS_FSYNC_ALWAYS : SETTINGS_FSYNC_NO;
        return ERR_OK;
    }
    if (strncmp(text, every, sizeof every - 1) != 0 ||
        !num_parse_u32(slice_of(text + sizeof every - 1, strlen(text + sizeof every - 1)), &ms) ||
        ms < FSYNC_MS_MIN || ms > FSYNC_MS_MAX) {
        return err_set(d, ERR_INVALID,
                       "fsync: \"%s\" is not always, no or interval=MS, of %u to %u ms", text,
                       FSYNC_MS_MIN, FSYNC_MS_MAX);
    }
    *ret = SETTINGS_FSYNC_INTERVAL;
    *interval = (usec_t)ms * USEC_PER_MSEC;
    return ERR_OK;
}

static const struct slice none;

static struct slice
number_print(int64_t n, char text[NUM_PRINT_MAX])
{
    return slice_of(text, num_print_i64(text, n));
}

static err_t
store_check(const struct settings *s, struct err_detail *d)
{
    const struct settings_store *t = &s->store;
    char text[NUM_PRINT_MAX];

    if (t->item_size_max > t->memory_limit / 2) {
        return memcached_errors_set(d, ERR_RANGE, MC_ERROR_ITEM_OVER_HALF, none, none);
    }
    if (t->memory_max != 0 && t->memory_max < t->memory_limit) {
        return err_set(d, ERR_RANGE, "memory_max: less than memory_limit (-m)");
    }
    if (t->hashpower != 0 && t->hashpower < 12) {
        return memcached_errors_set(d, ERR_RANGE, MC_ERROR_HASHPOWER_LOW,
                                    number_print(t->hashpower, text), none);
    }
    if (t->tail_repair_time != 0 && t->tail_repair_time < 10 * USEC_PER_SEC) {
        return memcached_errors_set(d, ERR_RANGE, MC_ERROR_TAIL_REPAIR_LOW, none, none);
    }
    if (t->hot_lru_pct + t->warm_lru_pct > 80) {
        return memcached_errors_set(d, ERR_RANGE, MC_ERROR_LRU_SUM, none, none);
    }
    if (t->temp_lru && !t->lru_maintainer) {
        return memcached_errors_set(d, ERR_INVALID, MC_ERROR_TEMPORARY_TTL, none, none);
    }
    return geometry_check(s, d);
}

static err_t
net_check(const struct settings *s, struct err_detail *d)
{
    char ids[NUM_PRINT_MAX], threads[NUM_PRINT_MAX];

    if (s->net.napi_ids > s->net.threads) {
        return memcached_errors_set(d, ERR_RANGE, MC_ERROR_NAPI_IDS,
                                    number_print(s->net.napi_ids, ids),
                                    number_print(s->net.threads, threads));
    }
    if (s->tls.tls && s->net.port == 0 && s->net.resp_port == 0) {
        return memcached_errors_set(d, ERR_INVALID, MC_ERROR_TLS_NO_PORT, none, none);
    }
    return ERR_OK;
}

static err_t
key_prefix_check(const struct settings *s, struct err_detail *d)
{
    struct slice prefix = settings_key_prefix(s);

    if (prefix.len > 0 && !settings_is_gateway(s)) {
        return err_set(d, ERR_INVALID, "key_prefix is only for a gateway (--gateway)");
    }
    return prefix.len == 0 || uri_is_word(prefix)
               ? ERR_OK
               : err_set(d, ERR_INVALID, "key_prefix must not have a blank or a control character");
}

static err_t
login_options_check(const struct settings *s, struct err_detail *d)
{
    bool has_udp = s->net.udp_port != 0 && s->net.unix_socket[0] == '\0';

    /* memcached refuses -S with -B auto.  Elsewhere, auto is only the default written out. */
    if (s->auth.sasl && s->net.protocol != SETTINGS_PROTOCOL_BINARY &&
        (s->net.protocol != SETTINGS_PROTOCOL_AUTO ||
         s->given[SETTING_protocol] == SETTINGS_FROM_LETTER)) {
        return memcached_errors_set(d, ERR_INVALID, MC_ERROR_SASL_TEXT, none, none);
    }
    if (s->auth.auth_file[0] != '\0' && !s->auth.sasl &&
        s->net.protocol == SETTINGS_PROTOCOL_BINARY) {
        return memcached_errors_set(d, ERR_INVALID, MC_ERROR_TOKENS_BINARY, none, none);
    }
    if (has_udp && s->auth.sasl) {
        return memcached_errors_set(d, ERR_INVALID, MC_ERROR_SASL_UDP, none, none);
    }
    if (has_udp && s->auth.auth_file[0] != '\0') {
        return memcached_errors_set(d, ERR_INVALID, MC_ERROR_TOKENS_UDP, none, none);
    }
    return ERR_OK;
}

static err_t
disk_check(const struct settings *s, struct err_detail *d)
{
    enum settings_fsync fsync;
    usec_t interval;

    if (s->disk.data_dir[0] != '\0' && s->ext.memory_file[0] != '\0') {
        return err_set(d, ERR_INVALID, "data_dir and memory_file (-e) cannot be combined");
    }
    return settings_fsync(s, &fsync, &interval, d);
}

/* Checks the settings for node certificates. */
static err_t
peers_check(const struct settings *all, struct err_detail *d)
{
    const struct settings_cluster *s = &all->cluster;

    if (s->peer_cert[0] == '\0') {
        return s->peer_key[0] == '\0' && s->peer_ca[0] == '\0'
                   ? ERR_OK
                   : err_set(d, ERR_INVALID, "peer_key and peer_ca: require peer_cert");
    }
    if (s->cluster_keys[0] == '\0') {
        return err_set(d, ERR_INVALID,
                       "peer_cert: needs cluster_keys, because certificates do not protect gossip");
    }
    return s->peer_ca[0] != '\0'
               ? ERR_OK
               : err_set(d, ERR_INVALID,
                         "peer_cert: needs peer_ca, a CA that signs only this cluster's nodes");
}

/* Refuses memcached's options with an empty value where their absence would open the node. */
static err_t
empty_options_check(const struct settings *s, struct err_detail *d)
{
    static const enum setting_id guarded[] = { SETTING_listen, SETTING_unix_socket,
                                               SETTING_auth_file };

    for (size_t i = 0; i < sizeof guarded / sizeof *guarded; i++) {
        const struct setting *row = &setting_table[guarded[i]];

        if (s->given[guarded[i]] == SETTINGS_FROM_LETTER && settings_is_blank(s, guarded[i])) {
            return err_set(d, ERR_INVALID, "%s (-%c): the value is empty; give one, or remove the "
                           "option", row->name, row->letter);
        }
    }
    return ERR_OK;
}

static err_t
seeds_check(const struct settings *s, struct err_detail *d)
{
    if (s->cluster.gateway && s->cluster.witness) {
        return err_set(d, ERR_INVALID, "gateway and witness cannot be combined");
    }
    if (s->cluster.gateway && s->cluster.join[0] == '\0') {
        return err_set(d, ERR_INVALID,
                       "gateway: the process needs seeds; set join to the nodes' addresses");
    }
    if (s->cluster.require_join && s->cluster.join[0] == '\0') {
        return err_set(d, ERR_INVALID,
                       "require_join: the process needs seeds; set join to the nodes' addresses");
    }
    return ERR_OK;
}

err_t
settings_check(const struct settings *s, struct err_detail *d)
{
    static err_t (*const checks[])(const struct settings *s, struct err_detail *d) = {
        store_check, empty_options_check,  settings_memory_check, net_check,
        disk_check,  settings_flash_check, settings_check_ports,  peers_check,
        seeds_check, login_options_check,  region_list_check,
    };
    err_t e = ERR_OK;

    for (size_t i = 0; !e && i < sizeof checks / sizeof *checks; i++) {
        e = checks[i](s, d);
    }
    if (!e && s->auth.tenant[0] != '\0' && !settings_is_gateway(s)) {
        e = err_set(d, ERR_INVALID, "tenant is only for a gateway (--gateway)");
    }
    e = e ? e : login_names_check_list(s->auth.operators, d);
    e = e ? e : key_prefix_check(s, d);
    return e ? e : settings_check_tls(s, d);
}
