/*
 * resp_command.c - translates the arguments of Redis commands: options, numbers, times.
 *
 * Tested in t/unit/proto/resp.c and t/system/resp.py.
 */
#include "proto/resp.h"
#include "base/num.h"
#include "crypto/hmac.h"
#include "encoding/base64.h"
#include <assert.h>
#include <strings.h>

#define NAME_MAX_BYTES 16 /* bytes; no command has a longer name */
#define SCAN_COUNT     10 /* without COUNT */
/* A shortened key has so many bytes of the original, "#", and 240 bits of a digest in base64. */
#define KEY_DIGEST     30u
#define KEY_KEPT       (KEY_MAX - 1 - BASE64_TEXT_LEN(KEY_DIGEST))

static const struct resp_row rows[] = {
#define REDIS(id, name, arity, first, last, step, access, tenants, help) \
    { name, arity, first, last, step, RESP_##access, RESP_##tenants, help },
#include "types/redis_commands.def"
};

const struct resp_row *
resp_row(enum redis_verb verb)
{
    assert((unsigned)verb < REDIS_VERBS);
    return &rows[verb];
}

bool
resp_is(struct slice word, const char *name)
{
    return word.len == strlen(name) && strncasecmp(word.ptr, name, word.len) == 0;
}

enum redis_verb
resp_verb(struct slice word)
{
    unsigned verb = 0;

    if (word.len == 0 || word.len > NAME_MAX_BYTES) {
        return REDIS_VERBS;
    }
    while (verb < REDIS_VERBS && ((rows[verb].name[0] ^ word.ptr[0]) & ~0x20) != 0) {
        verb++;
    }
    while (verb < REDIS_VERBS && !resp_is(word, rows[verb].name)) {
        verb++;
    }
    return (enum redis_verb)verb;
}

void
resp_refuse(struct command *c, enum resp_refusal why, struct slice about)
{
    c->op = OP_ERROR;
    c->error = RPL_REDIS_REFUSED;
    c->opcode = 0;
    c->opaque = why;
    c->args = about;
    c->key = c->value = (struct slice){ 0 };
    c->has_value = false;
    c->value_len = 0;
}

/* -- times ------------------------------------------------------------------------------------- */

static void
refuse_time(struct command *c, enum redis_verb verb)
{
    const char *name = resp_row(verb)->name;

    resp_refuse(c, RESP_BAD_EXPIRE, slice_of(name, strlen(name)));
}

/* Converts ms from now to an exptime in seconds, rounded up.  Negative if already expired. */
static int64_t
exptime_of(const struct resp_env *env, int64_t ms)
{
    int64_t behind = env->now_ms % 1000, seconds;

    if (ms <= 0) {
        return -1;
    }
    if (ms > INT64_MAX - env->now_ms - 1000) {
        return INT64_MAX;
    }
    seconds = (behind + ms + 999) / 1000;
    return seconds <= EXPTIME_REL_MAX ? seconds : env->now_ms / 1000 + seconds;
}

/* Converts a relative or absolute (at) time to ms from now.  False on overflow. */
static bool
time_read(const struct resp_env *env, int64_t number, bool seconds, bool at, int64_t *ret)
{
    if (__builtin_mul_overflow(number, seconds ? 1000 : 1, ret)) {
        return false;
    }
    if (at) {
        *ret = *ret > env->now_ms ? *ret - env->now_ms : -1;
    }
    return *ret <= INT64_MAX - env->now_ms;
}

/* Parses the TTL of a set command.  False if invalid. */
static bool
lifetime_read(const struct resp_env *env, enum redis_verb verb, struct slice word,
              bool seconds, bool at, struct command *c)
{
    int64_t number, ms;

    if (!resp_integer(word, &number)) {
        resp_refuse(c, RESP_NOT_INTEGER, SLICE(""));
        return false;
    }
    if (number <= 0 || !time_read(env, number, seconds, at, &ms)) {
        refuse_time(c, verb);
        return false;
    }
    c->exptime = exptime_of(env, ms);
    return true;
}

/* EXPIRE and its variants. */
static void
build_expire(enum redis_verb verb, const struct resp_env *env, const struct resp_words *w,
             struct command *c)
{
    bool seconds = verb == REDIS_EXPIRE || verb == REDIS_EXPIREAT;
    bool at = verb == REDIS_EXPIREAT || verb == REDIS_PEXPIREAT;
    uint32_t options = 0;
    int64_t number, ms;

    if (w->count > RESP_WORDS_MAX) {
        resp_refuse(c, RESP_SYNTAX, SLICE(""));
        return;
    }
    for (uint32_t i = 3; i < w->count; i++) {
        uint32_t option = resp_is(w->word[i], "nx")   ? RESP_IF_NEVER
                          : resp_is(w->word[i], "xx") ? RESP_IF_TIMED
                          : resp_is(w->word[i], "gt") ? RESP_IF_LATER
                          : resp_is(w->word[i], "lt") ? RESP_IF_SOONER
                                                      : 0;

        if (option == 0) {
            resp_refuse(c, RESP_BAD_OPTION, w->word[i]);
            return;
        }
        options |= option;
    }
    if ((options & RESP_IF_NEVER) && options != RESP_IF_NEVER) {
        resp_refuse(c, RESP_OPTIONS_NX, SLICE(""));
    } else if ((options & RESP_IF_LATER) && (options & RESP_IF_SOONER)) {
        resp_refuse(c, RESP_OPTIONS_GT, SLICE(""));
    } else if (!resp_integer(w->word[2], &number)) {
        resp_refuse(c, RESP_NOT_INTEGER, SLICE(""));
    } else if (!time_read(env, number, seconds, at, &ms)) {
        refuse_time(c, verb);
    } else {
        c->op = OP_EXPIRE;
        c->opcode = RESP_FLAG;
        c->opaque = options;
        c->exptime = exptime_of(env, ms);
        c->has_exptime = true;
    }
}

/* -- set --------------------------------------------------------------------------------------- */

static void
build_store(struct command *c, enum op op, struct slice value, enum resp_shape shape)
{
    c->op = op;
    c->opcode = (uint8_t)shape;
    c->has_value = true;
    c->value = value;
    c->value_len = (uint32_t)value.len;
}

enum lifetime { LIFE_UNSAID, LIFE_KEEP, LIFE_EX, LIFE_PX, LIFE_EXAT, LIFE_PXAT };

static enum lifetime
lifetime_word(struct slice word)
{
    return resp_is(word, "keepttl") ? LIFE_KEEP
           : resp_is(word, "ex")    ? LIFE_EX
           : resp_is(word, "px")    ? LIFE_PX
           : resp_is(word, "exat")  ? LIFE_EXAT
           : resp_is(word, "pxat")  ? LIFE_PXAT
                                    : LIFE_UNSAID;
}

static void
build_set(const struct resp_env *env, const struct resp_words *w, struct command *c)
{
    enum lifetime life = LIFE_UNSAID, said;
    struct slice number = { 0 };
    bool nx = false, xx = false, get = false, ifeq = false, good = w->count <= RESP_WORDS_MAX;

    for (uint32_t i = 3; good && i < w->count; i++) {
        said = lifetime_word(w->word[i]);
        nx |= resp_is(w->word[i], "nx");
        xx |= resp_is(w->word[i], "xx");
        get |= resp_is(w->word[i], "get");
        if (said != LIFE_UNSAID) {
            good = life == LIFE_UNSAID || life == said;
            life = said;
        } else if (resp_is(w->word[i], "ifeq")) {
            good = !ifeq && ++i < w->count;
            c->args = good ? w->word[i] : c->args;
            ifeq = true;
        } else {
            good = resp_is(w->word[i], "nx") || resp_is(w->word[i], "xx") ||
                   resp_is(w->word[i], "get");
        }
        if (said > LIFE_KEEP) {
            good = good && ++i < w->count;
            number = good ? w->word[i] : number;
        }
    }
    if (!good || nx + xx + ifeq > 1) {
        resp_refuse(c, RESP_SYNTAX, SLICE(""));
        return;
    }
    if (life > LIFE_KEEP && !lifetime_read(env, REDIS_SET, number,
                                           life == LIFE_EX || life == LIFE_EXAT,
                                           life == LIFE_EXAT || life == LIFE_PXAT, c)) {
        return;
    }
    build_store(c, nx ? OP_ADD : xx ? OP_REPLACE : OP_SET, w->word[2],
                get ? RESP_VALUE : RESP_STATUS);
    c->opaque = (get ? RESP_RETURN : 0u) | (life == LIFE_KEEP ? RESP_KEEP_TTL : 0u) |
                (ifeq ? RESP_IF_EQUAL | RESP_COMPOUND : 0u);
}

/* -- other commands ---------------------------------------------------------------------------- */

static void
build_count(enum redis_verb verb, const struct resp_words *w, struct command *c)
{
    int64_t by = 1;

    if (w->count > 2 && !resp_integer(w->word[2], &by)) {
        resp_refuse(c, RESP_NOT_INTEGER, SLICE(""));
        return;
    }
    if (verb == REDIS_DECR || verb == REDIS_DECRBY) {
        if (by == INT64_MIN) {
            resp_refuse(c, RESP_NO_DECREMENT, SLICE(""));
            return;
        }
        by = -by;
    }
    c->op = OP_COUNT;
    c->opcode = RESP_NUMBER;
    c->delta = (uint64_t)by;
}

static void
build_plain(struct command *c, enum op op, enum resp_shape shape)
{
    c->op = op;
    c->opcode = (uint8_t)shape;
}

static void
build_getex(const struct resp_env *env, const struct resp_words *w, struct command *c)
{
    enum lifetime life = LIFE_UNSAID; /* LIFE_KEEP stands for PERSIST */
    struct slice number = { 0 };
    bool good = w->count <= RESP_WORDS_MAX;

    for (uint32_t i = 2; good && i < w->count; i++) {
        bool persists = resp_is(w->word[i], "persist");
        enum lifetime said = persists ? LIFE_KEEP : lifetime_word(w->word[i]);

        good = (life == LIFE_UNSAID || life == said) &&
               (persists || (said > LIFE_KEEP && ++i < w->count));
        number = good ? w->word[i] : number;
        life = said;
    }
    if (!good) {
        resp_refuse(c, RESP_SYNTAX, SLICE(""));
    } else if (life <= LIFE_KEEP ||
               lifetime_read(env, REDIS_GETEX, number, life == LIFE_EX || life == LIFE_EXAT,
                             life == LIFE_EXAT || life == LIFE_PXAT, c)) {
        build_plain(c, life == LIFE_UNSAID ? OP_GET : OP_GAT, RESP_VALUE);
        c->has_exptime = life > LIFE_KEEP;
    }
}

/* Builds a deletion that depends on the value. */
static void
build_delete_if(struct command *c, uint32_t condition, struct slice value)
{
    build_plain(c, OP_DELETE, RESP_FLAG);
    c->opaque = condition | RESP_COMPOUND;
    c->args = value;
}

static void
build_delex(const struct resp_words *w, struct command *c)
{
    struct slice word = w->count == 4 ? w->word[2] : SLICE("");
    uint32_t condition = resp_is(word, "ifeq")    ? RESP_IF_EQUAL
                         : resp_is(word, "ifne")  ? RESP_IF_UNEQUAL
                         : resp_is(word, "ifdeq") ? RESP_IF_EQUAL | RESP_BY_DIGEST
                         : resp_is(word, "ifdne") ? RESP_IF_UNEQUAL | RESP_BY_DIGEST
                                                  : 0u;

    if (w->count == 2) {
        build_plain(c, OP_DELETE, RESP_FLAG);
    } else if (condition == 0) {
        resp_refuse(c, w->count == 4 ? RESP_BAD_CONDITION : RESP_DELEX_ARITY, SLICE(""));
    } else if ((condition & RESP_BY_DIGEST) && w->word[3].len != RESP_DIGEST_BYTES) {
        resp_refuse(c, RESP_BAD_DIGEST, SLICE(""));
    } else {
        build_delete_if(c, condition, w->word[3]);
    }
}

static void
build_list(struct command *c, struct slice pattern, uint32_t options)
{
    if (pattern.len > PATTERN_MAX) {
        resp_refuse(c, RESP_LONG_PATTERN, SLICE(""));
        return;
    }
    c->op = OP_SCAN_KEYS;
    c->args = pattern;
    c->opaque = options;
}

static void
build_scan(const struct resp_words *w, struct command *c)
{
    struct slice pattern = SLICE("*");
    bool is_valid = w->count <= RESP_WORDS_MAX && w->count % 2 == 0, wants_strings = true;
    int64_t count = SCAN_COUNT;

    if (!num_parse_u64(w->word[1], &c->cas)) {
        resp_refuse(c, RESP_BAD_CURSOR, SLICE(""));
        return;
    }
    for (uint32_t i = 2; is_valid && i < w->count; i += 2) {
        if (resp_is(w->word[i], "match")) {
            pattern = w->word[i + 1];
        } else if (resp_is(w->word[i], "type")) {
            wants_strings = resp_is(w->word[i + 1], "string");
        } else if (!resp_is(w->word[i], "count")) {
            is_valid = false;
        } else if (!resp_integer(w->word[i + 1], &count)) {
            resp_refuse(c, RESP_NOT_INTEGER, SLICE(""));
            return;
        }
        is_valid = is_valid && count > 0;
    }
    if (!is_valid) {
        resp_refuse(c, RESP_SYNTAX, SLICE(""));
        return;
    }
    c->delta = (uint64_t)count;
    build_list(c, wants_strings ? pattern : SLICE(""), 0); /* no key is empty */
}

/* False if the caller must handle the command. */
static bool
build_keyless(enum redis_verb verb, const struct resp_env *env, const struct resp_words *w,
              struct command *c)
{
    int64_t number;

    switch ((int)verb) {
    case REDIS_PING:
        if (w->count > 2) {
            resp_refuse(c, RESP_ARITY, SLICE("ping"));
            return true;
        }
        build_plain(c, OP_NOOP, RESP_PONG);
        return w->count == 1;
    case REDIS_TIME:
        build_plain(c, OP_NOOP, RESP_TIME);
        c->delta = (uint64_t)env->now_ms;
        return true;
    case REDIS_QUIT:
        build_plain(c, OP_NOOP, RESP_STATUS);
        c->close_after = true;
        return true;
    case REDIS_SELECT:
        if (!resp_integer(w->word[1], &number) || number < INT32_MIN || number > INT32_MAX) {
            resp_refuse(c, RESP_NOT_INTEGER, SLICE(""));
        } else if (number != 0) {
            resp_refuse(c, RESP_NO_DATABASE, SLICE(""));
        } else {
            build_plain(c, OP_NOOP, RESP_STATUS);
        }
        return true;
    case REDIS_SCAN:
        build_scan(w, c);
        return true;
    case REDIS_KEYS:
        build_list(c, w->word[1], RESP_ALL_KEYS);
        return true;
    case REDIS_FLUSHALL:
    case REDIS_FLUSHDB:
        if (w->count > 2 || (w->count == 2 && !resp_is(w->word[1], "async") &&
                             !resp_is(w->word[1], "sync"))) {
            resp_refuse(c, RESP_SYNTAX, SLICE(""));
        } else {
            build_plain(c, OP_FLUSH_ALL, RESP_STATUS);
        }
        return true;
    default:
        return false;
    }
}

/* Commands without arguments besides the key. */
static const struct {
    bool listed;
    enum op op;
    enum resp_shape reply;
    uint32_t options;
} key_only[REDIS_VERBS] = {
    [REDIS_GET] = { true, OP_GET, RESP_VALUE, 0 },
    [REDIS_MGET] = { true, OP_GET, RESP_VALUE, 0 },
    [REDIS_DEL] = { true, OP_DELETE, RESP_FLAG, 0 },
    [REDIS_UNLINK] = { true, OP_DELETE, RESP_FLAG, 0 },
    [REDIS_EXISTS] = { true, OP_LOOK, RESP_FLAG, 0 },
    [REDIS_STRLEN] = { true, OP_LOOK, RESP_LENGTH, 0 },
    [REDIS_TTL] = { true, OP_LOOK, RESP_TTL, 0 },
    [REDIS_PTTL] = { true, OP_LOOK, RESP_PTTL, 0 },
    [REDIS_TYPE] = { true, OP_LOOK, RESP_TYPE, RESP_COMPOUND },
    [REDIS_GETDEL] = { true, OP_DELETE, RESP_VALUE, RESP_RETURN | RESP_COMPOUND },
};

/* Commands with one key; c->key is already set. */
static void
build_keyed(enum redis_verb verb, const struct resp_env *env, const struct resp_words *w,
            struct command *c)
{
    if (key_only[verb].listed) {
        build_plain(c, key_only[verb].op, key_only[verb].reply);
        c->opaque = key_only[verb].options;
        return;
    }
    switch ((int)verb) {
    case REDIS_SET:
        build_set(env, w, c);
        break;
    case REDIS_MSET:
        build_store(c, OP_SET, w->word[2], RESP_STATUS);
        break;
    case REDIS_SETNX:
        build_store(c, OP_ADD, w->word[2], RESP_FLAG);
        break;
    case REDIS_GETSET:
        build_store(c, OP_SET, w->word[2], RESP_VALUE);
        c->opaque = RESP_RETURN;
        break;
    case REDIS_SETEX:
    case REDIS_PSETEX:
        if (lifetime_read(env, verb, w->word[2], verb == REDIS_SETEX, false, c)) {
            build_store(c, OP_SET, w->word[3], RESP_STATUS);
        }
        break;
    case REDIS_APPEND:
        build_store(c, OP_APPEND, w->word[2], RESP_LENGTH);
        break;
    case REDIS_GETEX:
        build_getex(env, w, c);
        break;
    case REDIS_DELIFEQ:
        build_delete_if(c, RESP_IF_EQUAL, w->word[2]);
        break;
    case REDIS_DELEX:
        build_delex(w, c);
        break;
    case REDIS_PERSIST:
        build_plain(c, OP_EXPIRE, RESP_FLAG);
        c->opaque = RESP_IF_TIMED;
        break;
    case REDIS_EXPIRE:
    case REDIS_PEXPIRE:
    case REDIS_EXPIREAT:
    case REDIS_PEXPIREAT:
        build_expire(verb, env, w, c);
        break;
    default:
        build_count(verb, w, c);
        break;
    }
}

/* The result is part of what is stored, and must never change. */
__attribute__((cold, noinline)) struct slice
resp_shorten_key(struct slice key, char room[KEY_MAX])
{
    uint8_t digest[HMAC_BYTES];
    size_t len = 0;

    hmac_bytes(SLICE("magpie key"), key, digest);
    memcpy(room, key.ptr, KEY_KEPT);
    room[KEY_KEPT] = '#';
    (void)base64_encode(slice_of((const char *)digest, KEY_DIGEST), room + KEY_KEPT + 1,
                        KEY_MAX - KEY_KEPT - 1, &len);
    return slice_of(room, KEY_KEPT + 1 + len);
}

bool
resp_build(enum redis_verb verb, const struct resp_env *env, const struct resp_words *words,
           struct command *ret)
{
    if (resp_row(verb)->first == 0) {
        return build_keyless(verb, env, words, ret);
    }
    ret->key = words->word[1];
    build_keyed(verb, env, words, ret);
    if (ret->op != OP_ERROR && ret->key.len - 1 >= KEY_MAX) { /* length 0 wraps around */
        if (ret->key.len == 0) {
            resp_refuse(ret, RESP_BAD_KEY, SLICE(""));
        } else {
            ret->key = resp_shorten_key(ret->key, ret->key_room);
        }
    }
    return true;
}

/* -- commands after a refused one -------------------------------------------------------------- */

enum resp_refusal
resp_barred(const struct resp_parser *p)
{
    return p->barred & RESP_BAR_SELECT ? RESP_OTHER_DATABASE : RESP_REFUSALS;
}

static void
select_track(struct resp_parser *p, const struct resp_words *w)
{
    int64_t number;

    if (w->count != 2 || !resp_integer(w->word[1], &number)) {
        return; /* Redis stays in its database, too */
    }
    p->barred = number != 0 ? RESP_BAR_SELECT : 0;
}

/* True for CLIENT REPLY OFF and SKIP.  The client would not read the error, and would take every
 * later reply for that of another command. */
static bool
command_mutes(enum redis_verb verb, const struct resp_words *w)
{
    return verb == REDIS_CLIENT && w->count == 3 && resp_is(w->word[1], "reply") &&
           (resp_is(w->word[2], "off") || resp_is(w->word[2], "skip"));
}

bool
resp_intercept(struct resp_parser *p, enum redis_verb verb, const struct resp_words *words,
               struct command *ret)
{
    if (verb == REDIS_SELECT) {
        select_track(p, words);
    }
    if (command_mutes(verb, words)) {
        resp_refuse(ret, RESP_NO_REPLY_MODE, SLICE(""));
        ret->close_after = true;
        return true;
    }
    if (p->barred & RESP_BAR_SELECT && verb != REDIS_VERBS &&
        (resp_row(verb)->access != RESP_NONE || verb == REDIS_DBSIZE)) {
        resp_refuse(ret, RESP_OTHER_DATABASE, SLICE(""));
        return true;
    }
    return false;
}
