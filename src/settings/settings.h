/*
 * settings.h - parses, validates and prints the server's configuration.
 *
 * settings.def declares each setting, with memcached's names for it; each section becomes a struct.
 * The module reads no file and no environment.  The caller passes the text in rising precedence:
 * defaults, file, environment, arguments, live changes.
 *
 * Syntax: BOOL yes/no/on/off/true/false/1/0; BYTES a number with k, m, g or t (powers of 1024; also
 * as MB, Mi or MiB), bare: bytes; USEC a number with us, ms, s, m, h or d, bare: seconds; OCTAL
 * digits 0..7; CHOICE one of its words.  memory_limit also takes megabytes and "auto".
 *
 * struct settings owns no memory and may be copied.  A module receives only its own section.  One
 * thread at a time changes settings; others read LIVE ones with SETTINGS_LIVE(), or with
 * settings_text() if they are a TEXT.
 */
#pragma once
#include "base/buf.h"
#include "base/clock.h"
#include "base/err.h"
#include "base/slice.h"
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define SETTINGS_TEXT_MAX 1024 /* bytes of a TEXT value, its NUL included */
#define SETTINGS_BLANKS " \t\n\v\f\r" /* skipped in front of an option's value */

/* The C types behind the types of settings.def.  Atomic access needs an alignment that i386 does
 * not give by itself. */
typedef bool     setting_BOOL;
typedef int64_t  setting_COUNT __attribute__((aligned(8)));
typedef size_t   setting_BYTES;
typedef usec_t   setting_USEC __attribute__((aligned(8)));
typedef double   setting_REAL __attribute__((aligned(8)));
typedef unsigned setting_OCTAL;
typedef unsigned setting_CHOICE; /* index of the word, from 0 */
typedef char     setting_TEXT[SETTINGS_TEXT_MAX];

/* Returns text, or NULL if it is empty. */
static inline const char *
settings_said(const char *text)
{
    return text[0] != '\0' ? text : NULL;
}

/* Values of the CHOICE settings. */
enum settings_hash { SETTINGS_HASH_JENKINS, SETTINGS_HASH_MURMUR3, SETTINGS_HASH_XXH3 };
enum settings_compression { SETTINGS_COMPRESSION_AUTO, SETTINGS_COMPRESSION_NO };
enum settings_protocol {
    SETTINGS_PROTOCOL_AUTO,
    SETTINGS_PROTOCOL_ASCII,
    SETTINGS_PROTOCOL_BINARY,
};

enum settings_placement {
    SETTINGS_PLACEMENT_NATIVE,
    SETTINGS_PLACEMENT_KETAMA_WEIGHTED,
    SETTINGS_PLACEMENT_KETAMA_OAT,
};
enum settings_tls_key_format { SETTINGS_TLS_KEY_FORMAT_PEM, SETTINGS_TLS_KEY_FORMAT_DER };
enum settings_peer_error { SETTINGS_PEER_ERROR_MISS, SETTINGS_PEER_ERROR_ERROR };
enum settings_leave { SETTINGS_LEAVE_AUTO, SETTINGS_LEAVE_YES, SETTINGS_LEAVE_NO };
enum settings_commands { SETTINGS_COMMANDS_LOCAL, SETTINGS_COMMANDS_YES, SETTINGS_COMMANDS_NO };
enum settings_disk_error {
    SETTINGS_DISK_ERROR_CONTINUE,
    SETTINGS_DISK_ERROR_READONLY,
    SETTINGS_DISK_ERROR_STOP,
};
enum settings_recovery { SETTINGS_RECOVERY_NORMAL, SETTINGS_RECOVERY_STRICT };
enum settings_log_format { SETTINGS_LOG_TEXT, SETTINGS_LOG_JSON };
enum settings_profile { SETTINGS_PROFILE_LAN, SETTINGS_PROFILE_WAN, SETTINGS_PROFILE_LOCAL };
enum settings_encrypt {
    SETTINGS_ENCRYPT_REQUIRE,
    SETTINGS_ENCRYPT_PREFER,
    SETTINGS_ENCRYPT_ACCEPT,
    SETTINGS_ENCRYPT_KEY,
};

/* struct settings_store, struct settings_net, ... */
#define SECTION(name, title) struct settings_##name {
#define SETTING(section, name, type, ...) setting_##type name;
#define END_SECTION(name) };
#include "settings/settings.def"

/* SETTING_memory_limit, ...: the index of a setting's row in setting_table. */
enum setting_id {
#define SETTING(section, name, ...) SETTING_##name,
#include "settings/settings.def"
    SETTINGS
};

/* Limits that slow the process down or fail its allocations, so memory_limit may exceed them. */
enum settings_ceiling {
    SETTINGS_CEILING_NONE,
    SETTINGS_CEILING_HIGH,    /* a cgroup's memory.high */
    SETTINGS_CEILING_DATA,    /* RLIMIT_DATA */
    SETTINGS_CEILING_ADDRESS, /* RLIMIT_AS */
};

/* The memory of the machine or container, in bytes.  Zeroed: unknown. */
struct settings_machine {
    size_t total;
    size_t available; /* what other processes do not use */
    bool   is_cgroup; /* total is a cgroup's limit */
    enum settings_ceiling ceiling; /* the lowest one below total */
    size_t below_ceiling;          /* the memory that it leaves */
    size_t addressable;            /* item memory that RLIMIT_AS leaves room for; 0: no limit */
    size_t unmapped;               /* address space that it has left at the start */
};

struct settings {
#define SECTION(name, title) struct settings_##name name;
#include "settings/settings.def"
    unsigned char given[SETTINGS]; /* enum settings_source: nonzero if set explicitly */
    bool chosen[SETTINGS];         /* set, and not to a default that is a word (NOMINAL) */
    struct settings_machine machine; /* the caller sets it right after the defaults */
    bool has_tenant_key;    /* cluster_keys has the keys of the setting tenant; set by the daemon */
    const char *pools_text; /* what pools_file holds, from pools_file_normalize(); NULL: none */
    /* Set only in the settings of a node: settings_cluster_publish(). */
    const char *new_levels; /* replaces write_levels, which other threads may read */
    const struct pools *pools;
};

/* Returns the pools in force on a node (types/pools.h), or NULL if it has none. Any thread. */
static inline const struct pools *
settings_pools(const struct settings *s)
{
    return __atomic_load_n(&s->pools, __ATOMIC_ACQUIRE);
}

/* Returns write_levels. The text never changes. Any thread. */
static inline const char *
settings_write_levels(const struct settings *s)
{
    const char *levels = __atomic_load_n(&s->new_levels, __ATOMIC_ACQUIRE);

    return levels != NULL ? levels : s->cluster.write_levels;
}

/* In rising precedence. */
enum settings_source {
    SETTINGS_FROM_DEFAULT,
    SETTINGS_FROM_FILE,
    SETTINGS_FROM_ENVIRONMENT,
    SETTINGS_FROM_NAME,   /* a long or -o option */
    SETTINGS_FROM_LETTER, /* a short option */
    SETTINGS_FROM_LIVE,
};
/* Returns "default", "file", "environment", "command line" or "live". */
const char *settings_source_name(enum settings_source source);

/* Reads a LIVE number or bool that another thread may be changing. */
#define SETTINGS_LIVE(field) __atomic_load_n(&(field), __ATOMIC_RELAXED)

enum setting_type {
    SETTING_TYPE_BOOL,
    SETTING_TYPE_COUNT,
    SETTING_TYPE_BYTES,
    SETTING_TYPE_USEC,
    SETTING_TYPE_REAL,
    SETTING_TYPE_OCTAL,
    SETTING_TYPE_TEXT,
    SETTING_TYPE_CHOICE,
};
enum setting_when { SETTING_WHEN_LIVE, SETTING_WHEN_BOOT };
enum setting_unit {
    SETTING_UNIT_ONE,
    SETTING_UNIT_KILO,
    SETTING_UNIT_MEGA,
    SETTING_UNIT_USEC,
    SETTING_UNIT_SECOND,
};

/* One row of settings.def; see there for the columns. */
struct setting {
    const char       *section;
    const char       *name;
    enum setting_type type;
    const char       *def;
    const char       *min;
    const char       *max;
    enum setting_when when;
    char              letter;
    const char       *alone; /* NULL: the letter takes an argument */
    const char       *word;
    enum setting_unit unit;
    const char       *stat;
    const char       *help;
    size_t            offset; /* of the value in struct settings */
};

/* All rows, in the order of settings.def and of enum setting_id. */
extern const struct setting setting_table[];
extern const size_t         setting_count;

/* Returns the setting's former name, which stays valid, or NULL. */
const char *settings_alias(const struct setting *row);
/* Returns what the field holds while the setting has a default such as "auto", or NULL. */
const char *settings_nominal(const struct setting *row);
/* True if a TEXT setting was explicitly set to an empty value. */
bool settings_is_blank(const struct settings *s, enum setting_id id);
/* Returns the row with this name or alias, or NULL.  Dashes may replace underscores. */
const struct setting *settings_find(const char *name);
const struct setting *settings_find_letter(char letter);
/* Looks up a -o option; word excludes "no_" and the value. */
const struct setting *settings_find_word(struct slice word);
/* Returns the row's index in setting_table. */
enum setting_id settings_id(const struct setting *row);

/* Returns the setting that an unknown name probably means, or NULL. */
const struct setting *settings_hint(struct slice name);
/* Describes an unknown name, with that hint.  Returns ERR_UNKNOWN. */
err_t settings_hint_unknown(const char *name, struct err_detail *d);
/* Returns the setting that an ignored variable, "NAME=value", seems to be meant for.  Returns NULL
 * if there is none, or if that setting is given. */
const struct setting *settings_hint_variable(const struct settings *s, const char *variable);

/* Fills *s with the defaults and clears given. */
void settings_defaults(struct settings *s);

/* Sets a LIVE or BOOT setting from text.  On failure *s is unchanged.  ERR_UNKNOWN: no such
 * name; ERR_INVALID: wrong type; ERR_RANGE: outside min..max. */
MUST_CHECK err_t settings_set(struct settings *s, const char *name, const char *text,
                              struct err_detail *d);
/* The same for another source than SETTINGS_FROM_NAME. */
MUST_CHECK err_t settings_set_from(struct settings *s, const char *name, const char *text,
                                   enum settings_source source, struct err_detail *d);
/* The same where a bare number is in unit instead of bytes or seconds. */
MUST_CHECK err_t settings_set_row(struct settings *s, const struct setting *row, const char *text,
                                  enum setting_unit unit, struct err_detail *d);
/* Takes text as the content of pools_file.  s is a draft, or has no node yet. */
MUST_CHECK err_t settings_set_pools(struct settings *s, const char *text, struct err_detail *d);
/* Parses a value of the type BYTES or USEC. */
bool settings_parse_amount(enum setting_type type, const char *text, int64_t *ret);
/* True if the text is a value of the row's type and below its minimum. */
bool settings_is_below(const struct setting *row, const char *text, enum setting_unit unit);
/* As settings_set(), for a running node: ERR_DENIED if the setting needs a restart. */
MUST_CHECK err_t settings_set_live(struct settings *s, const char *name, const char *text,
                                   struct err_detail *d);
/* Copies a TEXT value to out, and returns out.  Takes a lock.  Any thread. */
const char *settings_text(const struct settings *s, enum setting_id id,
                          char out[SETTINGS_TEXT_MAX]);
/* Copies one value and its source.  Other threads may be reading a LIVE one in *to. */
void settings_copy(struct settings *to, const struct settings *from, const struct setting *row);
/* True if the row has the same value in both.  Any thread. */
bool settings_equal(const struct settings *a, const struct settings *b, const struct setting *row);
/*
 * Applies a memcached short option; arg is NULL if it takes none.  Bare numbers are in the row's
 * unit (-m 64 is 64 MiB).  -v counts, -l appends, -D sets detail_enabled, and -U also sets the TCP
 * port unless -p did.  ERR_UNKNOWN: no such letter.  Here and for -o, *d uses memcached's message
 * if there is one.
 */
MUST_CHECK err_t settings_set_letter(struct settings *s, char letter, const char *arg,
                                     struct err_detail *d);
/*
 * Applies a comma-separated -o list of "word", "word=value" and "no_word".  Options without effect
 * (idle_words in settings_set.c) are accepted if memcached accepts their value.  ERR_UNKNOWN:
 * unknown to memcached too; ERR_DENIED: unsupported feature.
 */
MUST_CHECK err_t settings_set_words(struct settings *s, const char *list, struct err_detail *d);

/* memcached's long options. */
struct settings_long {
    const char *name;
    char        letter;
    bool        takes_value;
};
/* Ends with a NULL name.  'h', 'i', 'V', 'Z' and 'o' have no row in setting_table. */
extern const struct settings_long settings_long_options[];

/* Parses a file of "name = value" lines.  "#" starts a comment, blank lines are skipped, and
 * values may be double-quoted.  On failure *s is unchanged.  Messages start "FILE: line N: ". */
MUST_CHECK err_t settings_parse_text(struct settings *s, const char *filename, struct slice text,
                                     struct err_detail *d);
/* One line of such a file, without its end; blank ones change nothing. */
MUST_CHECK err_t settings_parse_line(struct settings *s, struct slice line, struct err_detail *d);

/* Applies an environ(7) array: MAGPIE_MEMORY_LIMIT=1g sets memory_limit.  On failure *s is
 * unchanged.  ERR_UNKNOWN: a MAGPIE_ variable names no setting. */
MUST_CHECK err_t settings_env(struct settings *s, char *const *environment, struct err_detail *d);

/* Checks constraints between settings.  Call at startup. */
MUST_CHECK err_t settings_check(const struct settings *s, struct err_detail *d);
/* Fails unless the write levels are valid, and fit the pools.  Call at startup. */
MUST_CHECK err_t settings_refuse(const struct settings *s, struct err_detail *d);
/* Returns warning number which (from 0) about valid but dubious settings; NULL after the last. */
const char *settings_warning(const struct settings *s, unsigned which);
/* True if logins or TLS protect the clients' ports, but the cluster port needs no key. */
bool settings_has_unprotected_cluster(const struct settings *s);
/* Returns the warning that other settings turn compression off, or NULL.  Any thread. */
const char *settings_warning_of_compression(const struct settings *s);

/* Returns the bytes that all buffers of connections and links may take together.  Any thread. */
size_t settings_buffer_total(const struct settings *s);
/* Returns the number of threads that help the maintenance thread. */
unsigned settings_helper_count(const struct settings *s);

/* Return the values in force, which follow the node's size while they are "auto". Any thread. */
uint64_t settings_resync_rate(const struct settings *s);
uint64_t settings_snapshot_rate(const struct settings *s);
usec_t settings_drain_timeout(const struct settings *s);
/* True if drain_timeout counts from the last progress of a transfer, and not from its start. */
bool settings_stop_is_elastic(const struct settings *s);
/* Returns how long a stop may write the memory to flash, with that time left of drain_timeout. */
usec_t settings_flash_save_time(const struct settings *s, usec_t left);

/* Returns the bytes of memory_limit=auto, for a machine or container of total bytes. */
size_t settings_memory_auto(size_t total);
/* Returns the memory that the process may use on m; 0: unknown. */
size_t settings_memory_usable(const struct settings_machine *m);
/* Returns the bytes of items for which RLIMIT_AS leaves address space; 0: there is no limit. */
size_t settings_memory_reservable(const struct settings *s);
/* Returns memory_limit if a node can start with it, else settings_memory_reservable(). */
size_t settings_memory_addressable(const struct settings *s);
/* Part of settings_check(): memory_limit fits s->machine. */
MUST_CHECK err_t settings_memory_check(const struct settings *s, struct err_detail *d);
/* Fails if m has no room for the rest of the process beside memory_limit. */
MUST_CHECK err_t settings_memory_check_room(const struct settings *s,
                                            const struct settings_machine *m, struct err_detail *d);
/* Fails if less than limit bytes are available on m. */
MUST_CHECK err_t settings_memory_check_free(size_t limit, const struct settings_machine *m,
                                            struct err_detail *d);

/* TLS prefix of an address: notls:, btls:, mtls: (client certificates). */
enum settings_tls_prefix {
    SETTINGS_TLS_UNSAID, /* no prefix: tls and tls_verify apply */
    SETTINGS_TLS_OFF,
    SETTINGS_TLS_ON,
    SETTINGS_TLS_MUTUAL,
};

/* The parsed http setting. */
struct settings_http {
    enum settings_tls_prefix tls;
    bool     is_on;
    bool     is_local;  /* loopback only, judging by the text */
    unsigned port;      /* 0: any free port */
    char     host[256]; /* without brackets; empty: all addresses */
};
MUST_CHECK err_t settings_http(const struct settings *s, struct settings_http *ret,
                               struct err_detail *d);
/* The same, but invalid text yields "off"; settings_check() reports it. */
struct settings_http settings_http_of(const struct settings *s);
/* True if a client or HTTP listener uses TLS. */
bool settings_has_tls(const struct settings *s);
/* True if a client or HTTP listener requests client certificates. */
bool settings_asks_certificates(const struct settings *s);
/* True if a client or HTTP listener has the prefix mtls:. */
bool settings_has_mtls(const struct settings *s);
/* Returns the GUARD_* bits of types/cluster.h, with those that are waived.  Any thread. */
uint8_t settings_guards(const struct settings *s);
/* True if the memcached and Redis ports are only on loopback or a Unix socket. */
bool settings_is_local(const struct settings *s);
/* Returns the setting, listen or http, by which other machines get in without a login, token or
 * certificate; else NULL.  Any thread. */
const struct setting *settings_find_open_address(const struct settings *s);
/* The files of daemon/known_guards.h: their names after a dot, with the port, and their text. */
#define SETTINGS_HAD_LOGINS   "had_logins-%lld"
#define SETTINGS_HAD_LOOPBACK "had_loopback-%lld"
#define SETTINGS_HAD_TEXT     "This file keeps magpied closed if its configuration loses a line.\n"
/* True if clients are served by UDP.  It stays off where it would bypass client certificates. */
bool settings_has_udp(const struct settings *s);
/* Part of settings_check(): the TLS settings are complete, and no listener bypasses required
 * client certificates. */
MUST_CHECK err_t settings_check_tls(const struct settings *s, struct err_detail *d);
#define SETTINGS_CLUSTER_OFFSET 10000 /* default cluster port minus client port */
/* Returns the cluster port of a node with that client port.  Returns 0 for any free port, and if
 * the client port gives no valid default. */
uint16_t settings_cluster_port(const struct settings *s, int64_t client_port);
/* Part of settings_check(): ports are valid and distinct. */
MUST_CHECK err_t settings_check_ports(const struct settings *s, struct err_detail *d);

#define SETTINGS_SLAB_SIZES_MAX 62 /* chunk sizes that may be given; slab_chunk_max is one more */

/* Parses slab_sizes: ascending, at most slab_chunk_max.  *count is 0 if it is empty. */
MUST_CHECK err_t settings_slab_sizes(const struct settings *s,
                                     uint32_t ret[SETTINGS_SLAB_SIZES_MAX], unsigned *count,
                                     struct err_detail *d);
enum settings_fsync { SETTINGS_FSYNC_ALWAYS, SETTINGS_FSYNC_INTERVAL, SETTINGS_FSYNC_NO };
/* Parses the fsync setting.  *interval is 0 except for INTERVAL. */
MUST_CHECK err_t settings_fsync(const struct settings *s, enum settings_fsync *ret,
                                usec_t *interval, struct err_detail *d);

#define SETTINGS_FLASH_FILES_MAX 16

/* An entry of flash_path. */
struct settings_flash_file {
    struct slice path; /* points into the settings; it does not end with a NUL */
    uint64_t bytes;
};
/* Parses flash_path, which has passed settings_check().  Returns the number of files. */
unsigned settings_flash_files(const struct settings *s,
                              struct settings_flash_file ret[SETTINGS_FLASH_FILES_MAX]);
/* Applies -o ext_path: adds a file to those of the command line.  entry may be NULL. */
MUST_CHECK err_t settings_flash_add(struct settings *s, const char *entry, struct err_detail *d);
/* Part of settings_check(): flash_path is valid. */
MUST_CHECK err_t settings_flash_check(const struct settings *s, struct err_detail *d);

/* True if any setting requests memcached's chunk sizes. */
bool settings_has_geometry(const struct settings *s);

/* Returns the value of any type but REAL and TEXT.  Any thread. */
int64_t settings_number(const struct settings *s, const struct setting *row);
/* Prints the value in the syntax of settings_set().  Truncates and returns as snprintf(). */
size_t settings_print(const struct settings *s, const struct setting *row, char *out, size_t size);
/* The same for a value of a COUNT, BYTES, USEC or CHOICE row, and for the digest of pools_file.
 * For other rows it prints nothing. */
size_t settings_print_number(const struct setting *row, int64_t value, char *out, size_t size);
/* Appends the options for --help.  False if out of memory. */
MUST_CHECK bool settings_print_help(struct buf *out);

/* True if the value must be masked: the name ends in _token. */
bool settings_is_secret(const struct setting *row);
/* Calls emit for every setting, and again for its alias, with the value in file syntax.  Secrets
 * are masked.  Any thread. */
void settings_each(const struct settings *s,
                   void (*emit)(void *arg, const char *key, const char *value), void *arg);

/* Calls emit for every key of "stats settings", in memcached's order and format, with current
 * LIVE values.  "oldest" is not a setting and is always "0".  Any thread. */
void settings_each_stat(const struct settings *s,
                        void (*emit)(void *arg, const char *key, const char *value), void *arg);

/* Any thread. */
static inline bool
settings_has_join(const struct settings *s)
{
    return SETTINGS_LIVE(s->cluster.join[0]) != '\0';
}

/* True if the process is a member or a gateway of a cluster. */
static inline bool
settings_has_cluster(const struct settings *s)
{
    return s->cluster.cluster || s->cluster.witness || settings_has_join(s);
}

/* True if the process is a gateway: it stores no keys, and is no member of its cluster. */
static inline bool
settings_is_gateway(const struct settings *s)
{
    return (s->cluster.gateway || s->cluster.weight == 0) && settings_has_join(s) &&
           !s->cluster.witness;
}

/* True for a gateway that changes the keys or the rights of its clients, so that they must not turn
 * to the nodes. */
static inline bool
settings_confines_clients(const struct settings *s)
{
    return s->cluster.key_prefix[0] != '\0' || s->auth.tenant[0] != '\0';
}

/* Returns the setting key_prefix, which may be empty.  Any thread. */
static inline struct slice
settings_key_prefix(const struct settings *s)
{
    return slice_of(s->cluster.key_prefix, strlen(s->cluster.key_prefix));
}

/* True if a process with cluster_keys refuses unencrypted traffic.  Any thread. */
static inline bool
settings_refuse_plain(const struct settings_cluster *c)
{
    unsigned encrypt = SETTINGS_LIVE(c->cluster_encrypt);

    return encrypt == SETTINGS_ENCRYPT_REQUIRE || encrypt == SETTINGS_ENCRYPT_KEY;
}

/* True if clients must log in.  Any thread. */
bool settings_require_login(const struct settings *s);

/* False for a gateway and a witness, which ignore flash_path and memory_file. */
static inline bool
settings_holds_keys(const struct settings *s)
{
    return !settings_is_gateway(s) && !s->cluster.witness;
}

/* True if the process keeps values on flash. */
static inline bool
settings_has_flash(const struct settings *s)
{
    return s->flash.flash_path[0] != '\0' && settings_holds_keys(s);
}
