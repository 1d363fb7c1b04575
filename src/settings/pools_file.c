#include "settings/pools_file.h"
#include "base/hash.h"
#include "base/intern.h"
#include "base/lines.h"
#include "base/nearest.h"
#include "base/num.h"
#include "encoding/config_line.h"
#include "encoding/sanitize.h"
#include "encoding/uri.h"
#include "settings/pools_print.h"
#include "settings/pools_regions.h"
#include "settings/region_list.h"
#include "settings/write_level.h"

#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#define NAME_BYTES "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_-."
#define RULES_MAX  (SETTINGS_TEXT_MAX / 5) /* of write_levels; the shortest is "a=all" */
#define SHOWN_MAX  48U                     /* bytes of a word in a message, with its NUL */

enum option {
    PREFIX,
    USERS,
    READERS,
    LEVEL,
    RESERVE,
    MAX,
    NEAR,
    REFILL,
    REGIONS,
    LAG,
    REPEAT,
    OPTIONS
};

static const char *const option_names[OPTIONS] = { "prefix",  "users", "readers", "level",
                                                   "reserve", "max",   "near",    "refill",
                                                   "regions", "lag",   "repeat" };

struct parser {
    struct pools_file *file;
    struct pools *table;
    char *room; /* the unused part of table->bytes */
    unsigned line, pools;
    uint32_t reserved;       /* the share of all reserves so far */
    bool is_held[POOLS_IDS]; /* the id is in use, or kept for a name of the previous table */
};

static PRINTF(2, 3) void error_add(struct parser *p, const char *format, ...)
{
    struct pools_file *f = p->file;
    char what[200];
    va_list args;

    va_start(args, format);
    (void)vsnprintf(what, sizeof what, format, args);
    va_end(args);
    if (f->errors++ == 0) {
        (void)(p->line > 0 ? err_set(&f->first, ERR_INVALID, "line %u: %s", p->line, what)
                           : err_set(&f->first, ERR_INVALID, "%s", what));
    }
    if (f->on_error != NULL) {
        f->on_error(f->arg, p->line, what);
    }
}

/* -- words ------------------------------------------------------------------------------------- */

/* Returns the start of a word as text that is safe to print. */
static const char *
word_show(struct slice word, char out[SHOWN_MAX])
{
    return sanitize_ascii(word, out, SHOWN_MAX);
}

/* Decodes a prefix or a user's name. Refuses the bytes that look like a syntax which the file does
 * not have: the pool would silently match no key. */
static bool
bytes_decode(struct parser *p, enum option option, struct slice word, struct slice *ret)
{
    const char *name = option_names[option];

    for (size_t i = 0; i < word.len; i++) {
        unsigned char c = (unsigned char)word.ptr[i];

        if (pools_print_encodes(c) && c != '%') {
            error_add(p, "%s: %s; write that byte as %%%02X", name,
                      c == ','              ? "repeat the option for each prefix"
                      : c == '*'            ? "there are no wildcards"
                      : c <= ' ' || c > '~' ? "a byte is not printable ASCII"
                                            : "there are no quotes",
                      c);
            return false;
        }
    }
    if (!uri_decode(word, p->room, word.len, &ret->len)) {
        error_add(p, "%s: %% needs two hexadecimal digits; write %% itself as %%25", name);
        return false;
    }
    if (ret->len == 0 || ret->len > POOLS_WORD_MAX) {
        error_add(p, "%s: expected 1 to %u bytes", name, POOLS_WORD_MAX);
        return false;
    }
    ret->ptr = p->room;
    p->room += ret->len;
    return true;
}

/* Parses a percentage with up to four decimals, without its sign. */
static bool
share_parse(struct slice text, uint32_t *ret)
{
    uint32_t whole, fraction = 0;

    if (!num_token_u32(slice_take(&text, '.'), &whole) || whole > 100 || text.len > 4 ||
        (text.len > 0 && !num_token_u32(text, &fraction))) {
        return false;
    }
    for (size_t i = text.len; i < 4; i++) {
        fraction *= 10;
    }
    *ret = whole * (POOLS_WHOLE / 100) + fraction;
    return *ret > 0 && *ret <= POOLS_WHOLE;
}

/* Parses a positive size or time. A bare number could mean bytes, megabytes or percent. */
static bool
amount_parse(struct slice word, enum setting_type type, int64_t *ret)
{
    char text[SHOWN_MAX];

    return word.len > 0 && word.len < SHOWN_MAX && word.ptr[word.len - 1] > '9' &&
           settings_parse_amount(type, word_show(word, text), ret) && *ret > 0;
}

/* -- options ----------------------------------------------------------------------------------- */

static const struct pool *
prefix_owner(const struct pools *t, struct slice bytes)
{
    for (unsigned i = 0; i < t->prefix_count; i++) {
        if (slice_eq(t->prefix[i].bytes, bytes)) {
            return &t->pool[t->prefix[i].pool];
        }
    }
    return NULL;
}

static void
prefix_add(struct parser *p, unsigned id, struct slice word)
{
    struct pools *t = p->table;
    struct slice bytes;
    char shown[SHOWN_MAX];

    if (!bytes_decode(p, PREFIX, word, &bytes)) {
        return;
    }
    const struct pool *owner = prefix_owner(t, bytes);

    if (owner != NULL) {
        error_add(p, "prefix \"%s\" is already in pool %s (line %u)", word_show(word, shown),
                  owner->name, owner->line);
    } else if (t->prefix_count == POOLS_PREFIXES_MAX) {
        error_add(p, "more than %u prefixes", POOLS_PREFIXES_MAX);
    } else {
        t->prefix[t->prefix_count++] = (struct pool_prefix){ bytes, id };
    }
}

static void
user_add(struct parser *p, unsigned id, enum option option, struct slice word)
{
    enum pool_right right = option == USERS ? POOL_RIGHT_WRITE : POOL_RIGHT_READ;
    struct pools *t = p->table;
    struct slice name;
    char shown[SHOWN_MAX];

    if (!bytes_decode(p, option, word, &name)) {
        return;
    }
    const struct pool_tenant *known = pools_find_tenant(t, name);

    if (known == NULL && t->tenant_count == POOLS_TENANTS_MAX) {
        error_add(p, "more than %u users", POOLS_TENANTS_MAX);
        return;
    }
    struct pool_tenant *tenant =
        &t->tenant[known ? (size_t)(known - t->tenant) : t->tenant_count++];

    if (p->file->has_user != NULL && !p->file->has_user(p->file->arg, name)) {
        error_add(p, "unknown user \"%s\"; add it to auth_file", word_show(word, shown));
    }
    tenant->name = name;
    tenant->right[id] = (uint8_t)(right > tenant->right[id] ? right : tenant->right[id]);
}

static void
size_set(struct parser *p, enum option option, struct slice word, struct pool_size *ret)
{
    uint32_t share;
    int64_t bytes;

    if (word.len > 0 && word.ptr[word.len - 1] == '%' &&
        share_parse(slice_of(word.ptr, word.len - 1), &share)) {
        ret->share = share;
    } else if (amount_parse(word, SETTING_TYPE_BYTES, &bytes) && bytes % 1024 == 0 &&
               (uint64_t)bytes <= POOLS_BYTES_MAX) {
        ret->bytes = (uint64_t)bytes;
    } else {
        error_add(p, "%s: expected a share such as 20%% or a size such as 512m",
                  option_names[option]);
    }
}

static bool
time_parse(struct slice text, usec_t most, usec_t *ret)
{
    int64_t time;

    if (!amount_parse(text, SETTING_TYPE_USEC, &time) || time < USEC_PER_MSEC || time > most) {
        return false;
    }
    *ret = time;
    return true;
}

static void
option_set(struct parser *p, unsigned id, enum option option, struct slice value)
{
    struct pool *pool = &p->table->pool[id];

    if (id == POOLS_DEFAULT && (option == PREFIX || option == LEVEL)) {
        error_add(p, "pool default has all other keys, at write_level; it takes no %s",
                  option_names[option]);
    } else if (option == PREFIX) {
        prefix_add(p, id, value);
    } else if (option == USERS || option == READERS) {
        do {
            user_add(p, id, option, slice_take(&value, ','));
        } while (value.len > 0);
    } else if (option == RESERVE || option == MAX) {
        size_set(p, option, value, option == MAX ? &pool->max : &pool->reserve);
    } else if (option == LEVEL) {
        pool->has_level = write_level_parse(value, &pool->level);
        if (!pool->has_level) {
            error_add(p, "level: expected one, all or quorum");
        }
    } else if (option == NEAR && !time_parse(value, POOLS_FILE_NEAR_MAX, &pool->near)) {
        error_add(p, "near: expected a time from 1ms to 1h, such as 1s");
    } else if (option == REFILL && !time_parse(value, POOLS_REFILL_MAX, &pool->refill)) {
        error_add(p, "refill: expected a time from 1ms to 800ms, such as 300ms; the limit leaves "
                     "room within a client's timeout of 1 s");
    } else if (option == REGIONS) {
        pool->regions = slice_is(value, "writes")    ? POOL_REGIONS_WRITES
                        : slice_is(value, "deletes") ? POOL_REGIONS_DELETES
                                                     : POOL_REGIONS_NONE;
        pool->names_regions = true;
        if (pool->regions == POOL_REGIONS_NONE && !slice_is(value, "none")) {
            error_add(p, "regions: expected none, writes or deletes");
        }
    } else if (option == LAG && !time_parse(value, POOLS_LAG_MAX, &pool->lag)) {
        error_add(p, "lag: expected a time from 1ms to 5m, such as 10s");
    } else if (option == REPEAT) {
        pool->repeats_at_home = slice_is(value, "everywhere");
        if (!pool->repeats_at_home && !slice_is(value, "elsewhere")) {
            error_add(p, "repeat: expected elsewhere or everywhere");
        }
    }
}

/* *given has a bit for each option of the line so far. */
static void
option_parse(struct parser *p, unsigned id, struct slice word, unsigned *given)
{
    struct slice value = word, name = slice_take(&value, '=');
    char shown[SHOWN_MAX];
    struct nearest hint = { .typed = word_show(name, shown) };
    enum option option = 0;

    for (; option < OPTIONS && !slice_is(name, option_names[option]); option++) {
        nearest_offer(&hint, option_names[option]);
    }
    if (name.len == 0 || value.len == 0) {
        error_add(p, "expected OPTION=VALUE without blanks at \"%s\"", word_show(word, shown));
    } else if (option == OPTIONS && hint.name != NULL) {
        error_add(p, "unknown option \"%s\"; did you mean %s?", shown, hint.name);
    } else if (option == OPTIONS) {
        error_add(
            p, "unknown option \"%s\"; expected %s", shown,
            "prefix, level, reserve, max, users, readers, near, refill, regions, lag or repeat");
    } else if (option >= LEVEL && (*given >> option & 1)) {
        error_add(p, "%s is given twice", shown);
    } else {
        option_set(p, id, option, value);
    }
    *given |= 1U << option;
}

/* -- pools ------------------------------------------------------------------------------------- */

static void
id_hold(struct parser *p, struct slice name)
{
    const struct pool *before = pools_find(p->file->previous, name);

    if (before != NULL) {
        p->is_held[before - p->file->previous->pool] = true;
    }
}

/* Returns the pool with that name, which may be new; NULL if no id is left. */
static struct pool *
pool_get(struct parser *p, struct slice name)
{
    struct pools *t = p->table;
    const struct pool *now = pools_find(t, name), *before = pools_find(p->file->previous, name);
    size_t id = now ? (size_t)(now - t->pool) : 0;

    if (now == NULL && before != NULL) {
        id = (size_t)(before - p->file->previous->pool);
    }
    while (now == NULL && before == NULL && p->is_held[id]) {
        if (++id == POOLS_IDS) {
            return NULL;
        }
    }
    p->is_held[id] = true;
    t->id_count = id < t->id_count ? t->id_count : (unsigned)id + 1;
    memcpy(t->pool[id].name, name.ptr, name.len);
    return &t->pool[id];
}

static struct slice
rules_name(enum write_level level, char out[SHOWN_MAX])
{
    return slice_of(
        out, (size_t)snprintf(out, SHOWN_MAX, POOLS_RULES_NAME "%s", pools_level_name(level)));
}

/* Returns NULL after an error. An invalid name is not shown: the file may be one of passwords. */
static struct pool *
pool_begin(struct parser *p, struct slice name)
{
    char text[POOLS_NAME_MAX + 1] = "";
    const struct pool *same = pools_find(p->table, name);
    struct pool *pool = NULL;

    memcpy(text, name.ptr, name.len < sizeof text ? name.len : 0);
    if (strspn(text, NAME_BYTES) != name.len) {
        error_add(p, "expected a pool's name first: up to %u letters, digits, _, - and .",
                  POOLS_NAME_MAX);
    } else if (strncmp(text, POOLS_RULES_NAME, strlen(POOLS_RULES_NAME)) == 0) {
        error_add(p, "the name %s is reserved for the setting write_levels", text);
    } else if (same != NULL && same->line > 0) {
        error_add(p, "pool %s is already defined on line %u", text, same->line);
    } else if ((same == NULL && p->pools++ >= POOLS_MAX) || (pool = pool_get(p, name)) == NULL) {
        error_add(p, "more than %u pools", POOLS_MAX);
    } else {
        pool->line = p->line;
    }
    return pool;
}

/* Checks the options of a pool against each other. */
static void
pool_end(struct parser *p, struct pool *pool)
{
    enum write_level level = pool->has_level ? pool->level : p->file->write_level;

    if (pool->near > 0 && level == WRITE_LEVEL_QUORUM) {
        error_add(p, "pool %s cannot have near: its level is quorum, which allows no old reads",
                  pool->name);
        pool->near = 0;
    }
    if (pool->refill > 0 && level == WRITE_LEVEL_QUORUM) {
        error_add(p,
                  "pool %s cannot have refill: its level is quorum, where a missing key is a "
                  "free lock, and must show at once",
                  pool->name);
        pool->refill = 0;
    }
    if (pool->regions != POOL_REGIONS_NONE && level == WRITE_LEVEL_QUORUM) {
        error_add(p,
                  "pool %s cannot have regions: its level is quorum, but no client waits for "
                  "another region, so two regions could grant the same lock",
                  pool->name);
        pool->regions = POOL_REGIONS_NONE;
    } else if (pool->regions != POOL_REGIONS_NONE && p->file->is_standalone) {
        error_add(p, "regions= " REGION_LIST_NEEDS_CLUSTER);
    } else if (pool->lag > 0 && pool->regions != POOL_REGIONS_DELETES) {
        error_add(p, "lag goes with regions=deletes");
    } else if (pool->repeats_at_home && pool->regions != POOL_REGIONS_DELETES) {
        error_add(p, "repeat goes with regions=deletes");
    }
    pool->names_lag = pool->lag > 0;
    pool->lag = pool->regions != POOL_REGIONS_DELETES ? 0 : pool->lag > 0 ? pool->lag : POOLS_LAG;
    if ((pool->max.share > 0 && pool->reserve.share > pool->max.share) ||
        (pool->max.bytes > 0 && pool->reserve.bytes > pool->max.bytes)) {
        error_add(p, "reserve is greater than max");
    }
    if (p->reserved + pool->reserve.share > POOLS_RESERVE_MAX) {
        error_add(p, "the reserves add up to %g %%; the limit is 90 %%",
                  100.0 * (p->reserved + pool->reserve.share) / POOLS_WHOLE);
        pool->reserve.share = 0;
    }
    p->reserved += pool->reserve.share;
}

static void
line_parse(struct parser *p, struct slice line)
{
    struct slice word = config_line_take_word(&line);
    struct pool *pool = word.len > 0 ? pool_begin(p, word) : NULL;
    unsigned given = 0, errors = p->file->errors;

    if (pool == NULL) {
        return;
    }
    unsigned id = (unsigned)(pool - p->table->pool);

    while ((word = config_line_take_word(&line)).len > 0) {
        option_parse(p, id, word, &given);
    }
    if (id != POOLS_DEFAULT && !(given >> PREFIX & 1) && errors == p->file->errors) {
        error_add(p, "the pool has no prefix");
    }
    pool_end(p, pool);
}

/* Refuses a rule that would silently take keys away from a pool's users, reserve or regions. */
static void
rule_check_nested(struct parser *p, struct slice bytes)
{
    const struct pools *t = p->table;
    const struct pool *outer = NULL;
    char shown[SHOWN_MAX];

    for (size_t len = bytes.len - 1; outer == NULL && len > 0; len--) {
        outer = prefix_owner(t, slice_of(bytes.ptr, len));
    }
    outer = outer != NULL ? outer : &t->pool[POOLS_DEFAULT];
    bool loses =
        outer->reserve.share > 0 || outer->reserve.bytes > 0 || outer->regions != POOL_REGIONS_NONE;

    for (unsigned i = 0; i < t->tenant_count; i++) {
        loses |= t->tenant[i].right[outer - t->pool] != POOL_RIGHT_NONE;
    }
    if (loses) {
        p->line = outer->line;
        error_add(p, "write_levels would take \"%s\" out of pool %s; make that prefix a pool here",
                  word_show(bytes, shown), outer->name);
    }
}

/* A rule may repeat what the file says, so that it can move there without a gap. */
static void
rules_add(struct parser *p, const char *rules)
{
    struct pools *t = p->table;
    enum write_level level;
    struct slice bytes;
    char text[SHOWN_MAX];

    for (unsigned i = 0; i < RULES_MAX && write_level_take_rule(&rules, &bytes, &level); i++) {
        const struct pool *owner = prefix_owner(t, bytes);
        struct pool *pool = owner == NULL && bytes.len <= POOLS_WORD_MAX
                                ? pool_get(p, rules_name(level, text))
                                : NULL;

        if (pool != NULL) {
            rule_check_nested(p, bytes);
            pool->has_level = true;
            pool->level = level;
            t->prefix[t->prefix_count++] =
                (struct pool_prefix){ bytes, (unsigned)(pool - t->pool) };
        } else if (owner && owner->line > 0 && (!owner->has_level || owner->level != level)) {
            p->line = owner->line;
            error_add(p,
                      "prefix \"%s\" is in write_levels too; give pool %s level=%s, or remove it",
                      word_show(bytes, text), owner->name, pools_level_name(level));
        }
    }
}

/* -- the table --------------------------------------------------------------------------------- */

/* Orders structs that begin with a slice. */
static int
order_by_bytes(const void *a, const void *b)
{
    return slice_compare(*(const struct slice *)a, *(const struct slice *)b);
}

static void *
array_shrink(void *array, size_t bytes)
{
    void *smaller = realloc(array, bytes + 1);

    return smaller != NULL ? smaller : array;
}

/* Files and other nodes get the result, so the formula must not change. */
static uint32_t
table_digest(const struct pools *t)
{
    bool is_at_one = pools_is_at_one(t, POOLS_DEFAULT), is_mixed = false;
    uint64_t sum[3] = { is_at_one };

    for (const struct pool_prefix *p = t->prefix; p < t->prefix + t->prefix_count; p++) {
        sum[1] = hash_bytes(p->bytes.ptr, p->bytes.len);
        sum[2] = pools_is_at_one(t, p->pool);
        sum[0] = hash_bytes(sum, sizeof sum);
        is_mixed |= sum[2] != is_at_one;
    }
    return is_mixed ? (uint32_t)(sum[0] % POOLS_DIGEST_MAX) + 1 : 0;
}

static bool
table_finish(struct pools *t)
{
    struct prefix_map_entry *entry = calloc(t->prefix_count + 1, sizeof *entry);

    t->pool = array_shrink(t->pool, t->id_count * sizeof *t->pool);
    t->prefix = array_shrink(t->prefix, t->prefix_count * sizeof *t->prefix);
    t->tenant = array_shrink(t->tenant, t->tenant_count * sizeof *t->tenant);
    qsort(t->prefix, t->prefix_count, sizeof *t->prefix, order_by_bytes);
    qsort(t->tenant, t->tenant_count, sizeof *t->tenant, order_by_bytes);
    for (const struct pool *pool = t->pool; pool < t->pool + t->id_count; pool++) {
        t->levels |= (unsigned)pool->has_level << pool->level;
        t->has_near |= pool->near > 0;
        t->has_refill |= pool->refill > 0;
        t->has_sizes |=
            (pool->reserve.share | pool->reserve.bytes | pool->max.share | pool->max.bytes) != 0;
    }
    for (unsigned i = 0; entry != NULL && i < t->prefix_count; i++) {
        entry[i] = (struct prefix_map_entry){ t->prefix[i].bytes, t->prefix[i].pool };
    }
    bool ok = entry != NULL && prefix_map_init(&t->map, entry, t->prefix_count);

    t->digest = table_digest(t);
    if (ok) {
        pools_regions_finish(t);
    }
    free(entry);
    return ok;
}

static void
text_parse(struct parser *p, struct slice text)
{
    struct err_detail why;
    char name[SHOWN_MAX];

    if (text.len > 0 && lines_begin(&text, &why)) {
        error_add(p, "%s", why.text);
        return;
    }
    for (enum write_level level = 0; level <= WRITE_LEVEL_QUORUM; level++) {
        id_hold(p, rules_name(level, name));
    }
    for (struct slice rest = text; rest.len > 0;) {
        struct slice line = lines_take(&rest);

        id_hold(p, config_line_take_word(&line));
    }
    for (p->line = 1; text.len > 0; p->line++) {
        line_parse(p, lines_take(&text));
    }
}

struct pools *
pools_file_parse(struct pools_file *f)
{
    const char *rules = f->write_levels != NULL ? f->write_levels : "";
    size_t rules_size = strlen(rules) + 1;
    struct pools *t = calloc(1, sizeof *t);

    f->errors = 0;
    if (t == NULL) {
        return NULL;
    }
    t->write_level = f->write_level;
    t->pool = calloc(POOLS_IDS, sizeof *t->pool);
    t->prefix = calloc(POOLS_PREFIXES_MAX + RULES_MAX, sizeof *t->prefix);
    t->tenant = calloc(POOLS_TENANTS_MAX, sizeof *t->tenant);
    t->bytes = malloc(rules_size + f->text.len);
    if (t->pool && t->prefix && t->tenant && t->bytes) {
        struct parser p = { .file = f, .table = t, .room = t->bytes + rules_size };

        (void)pool_get(&p, SLICE("default"));
        text_parse(&p, f->text);
        rules_add(&p, memcpy(t->bytes, rules, rules_size));
        if (table_finish(t)) {
            if (t->has_regions && pools_find_tenant(t, t->region.name) != &t->region) {
                p.line = 0;
                error_add(&p, "no pool may name the user region: with regions=, that is the login "
                              "of the other regions");
            }
            return t;
        }
    }
    pools_free(t);
    return NULL;
}

err_t
pools_file_normalize(struct pools_file *f, const char **ret, struct err_detail *d)
{
    struct pools *t = pools_file_parse(f);
    struct buf text = { 0 };
    bool ok = t != NULL && pools_print_file(t, &text);

    if (text.len > POOLS_TEXT_MAX) {
        error_add(&(struct parser){ .file = f }, "the pools take more than 1 MiB");
    }
    *ret = NULL;
    if (ok && f->errors == 0 && text.len > 0) {
        *ret = intern_text(slice_of(text.ptr, text.len));
        ok = *ret != NULL;
    }
    pools_free(t);
    buf_free(&text);
    if (!ok) {
        return err_set(d, ERR_NOMEM, "out of memory");
    }
    return f->errors > 0 ? err_set(d, ERR_INVALID, "%s", f->first.text) : ERR_OK;
}
