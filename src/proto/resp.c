#include "proto/resp.h"
#include "base/num.h"
#include "proto/resp_inline.h"
#include <assert.h>
#include <stddef.h>

#define NUMBER_LINE_MAX 32 /* bytes of a length line */
#define PREVIEW_WORDS   1024 /* checked before the first key of a command is written */

bool
resp_integer(struct slice text, int64_t *ret)
{
    struct slice digits = text.len > 0 && *text.ptr == '-' ? slice_from(text, 1) : text;

    if (digits.len == 0 || *digits.ptr == '+' ||
        (*digits.ptr == '0' && (digits.len > 1 || text.len > 1))) {
        return false;
    }
    return num_parse_i64(text, ret);
}

static void
command_reset(struct command *c)
{
    memset(c, 0, offsetof(struct command, meta));
    c->protocol = PROTO_RESP;
}

/* Reports a fatal protocol error. */
static enum resp_result
input_refuse(struct command *c, enum resp_refusal why, struct slice about, struct slice in,
             size_t *used)
{
    resp_refuse(c, why, about);
    c->close_after = true;
    *used = in.len;
    return RESP_CMD;
}

/* -- bulk strings ------------------------------------------------------------------------------ */

/* Consumes a line with a type byte and a number. */
static enum word_end
number_take(struct slice *rest, int64_t *ret)
{
    size_t most = rest->len < NUMBER_LINE_MAX ? rest->len : NUMBER_LINE_MAX;
    const char *end = most > 0 ? memchr(rest->ptr, '\r', most) : NULL;
    size_t n = end ? (size_t)(end - rest->ptr) : most;

    if (!end) {
        return most < NUMBER_LINE_MAX ? WORD_MORE : WORD_BAD;
    }
    if (n + 2 > rest->len) {
        return WORD_MORE;
    }
    if (n == 0 || !resp_integer(slice_of(rest->ptr + 1, n - 1), ret)) {
        return WORD_BAD;
    }
    *rest = slice_from(*rest, n + 2);
    return WORD_OK;
}

/* Consumes "$LENGTH\r\n" and the string, but not its CRLF.  WORD_LONG: *rest is unchanged.
 * WORD_BAD: c holds the error. */
static enum word_end
bulk_take(struct slice *rest, size_t max, struct slice *ret, struct command *c)
{
    struct slice at = *rest;
    int64_t len = 0;
    enum word_end end = number_take(&at, &len);

    if (end == WORD_MORE) {
        return end;
    }
    if (*rest->ptr != '$') {
        resp_refuse(c, RESP_WRONG_SIGIL, slice_of(rest->ptr, 1));
        return WORD_BAD;
    }
    if (end != WORD_OK || len < 0 || len > RESP_BULK_MAX) {
        resp_refuse(c, RESP_WRONG_BULK, SLICE(""));
        return WORD_BAD;
    }
    if ((uint64_t)len > max) {
        return WORD_LONG;
    }
    if (at.len < (size_t)len + 2) {
        return WORD_MORE;
    }
    *ret = slice_of(at.ptr, (size_t)len);
    *rest = slice_from(at, (size_t)len);
    return WORD_OK;
}

/* -- inline commands --------------------------------------------------------------------------- */

/* Finds the first line.  *line excludes the line end; *len includes it.  False if incomplete. */
static bool
line_find(struct slice in, struct slice *line, size_t *len)
{
    size_t most = in.len < RESP_INLINE_MAX ? in.len : RESP_INLINE_MAX;
    const char *end = memchr(in.ptr, '\n', most);

    if (!end) {
        return false;
    }
    *len = (size_t)(end - in.ptr) + 1;
    *line = slice_of(in.ptr, *len - 1);
    if (line->len > 0 && line->ptr[line->len - 1] == '\r') {
        line->len--;
    }
    return true;
}

/* Returns the scratch buffer, or NULL if it is too small for the line. */
static char *
line_room(const struct resp_env *env, struct slice line)
{
    return line.len <= env->room_size ? env->room : NULL;
}

/* -- multi-key commands ------------------------------------------------------------------------ */

/* Returns the number of keys or pairs; 0 if it is not a multi-key command. */
static uint32_t
verb_keys(enum redis_verb verb, uint32_t words)
{
    switch ((int)verb) {
    case REDIS_MGET:
        return words - 1;
    case REDIS_DEL:
    case REDIS_UNLINK:
    case REDIS_EXISTS:
        return words > 2 ? words - 1 : 0;
    case REDIS_MSET:
        return words > 3 && words % 2 == 1 ? words / 2 : 0;
    default:
        return 0;
    }
}

static bool
keys_are_previewed(const struct resp_env *env, enum redis_verb verb)
{
    return resp_row(verb)->access == RESP_WRITE || env->allows;
}

/* True if argument i (from 0) of a multi-key command is a key for env->allows(). */
static bool
argument_needs_right(const struct resp_env *env, enum redis_verb verb, uint32_t i, size_t len)
{
    return env->allows && (verb != REDIS_MSET || i % 2 == 0) && len <= env->word_max;
}

/* Returns why argument i (from 0) of a multi-key write is unacceptable, or RESP_REFUSALS. */
static enum resp_refusal
argument_check(const struct resp_env *env, enum redis_verb verb, uint32_t i, size_t len,
               size_t len_before)
{
    if (resp_row(verb)->access != RESP_WRITE) {
        return RESP_REFUSALS;
    }
    if (verb != REDIS_MSET || i % 2 == 0) {
        return len == 0 ? RESP_BAD_KEY : len > env->word_max ? RESP_TOO_LONG : RESP_REFUSALS;
    }
    len_before = len_before < KEY_MAX ? len_before : KEY_MAX;
    return len > env->word_max || (env->fits && !env->fits(env->arg, len_before, len))
               ? RESP_TOO_LONG
               : RESP_REFUSALS;
}

/* Checks the arguments of a multi-key command, so that a refusal comes before any change.  Looks
 * at PREVIEW_WORDS words and env->word_max bytes at most.  False if more input is needed. */
static bool
keys_preview(const struct resp_env *env, enum redis_verb verb, uint32_t count, struct slice in,
             enum resp_refusal *ret)
{
    size_t at = 0, len_before = 0;

    for (uint32_t i = 0; i < count && i < PREVIEW_WORDS && at <= env->word_max; i++) {
        struct slice rest = slice_from(in, at < in.len ? at : in.len);
        int64_t len = 0;
        enum word_end end = number_take(&rest, &len);

        if (end == WORD_MORE) {
            return false;
        }
        if (end != WORD_OK || in.ptr[at] != '$' || len < 0 || len > RESP_BULK_MAX) {
            break; /* keys_next() reports the protocol error */
        }
        *ret = argument_check(env, verb, i, (size_t)len, len_before);
        if (*ret == RESP_REFUSALS && argument_needs_right(env, verb, i, (size_t)len)) {
            if (rest.len < (size_t)len) {
                return false;
            }
            rest.len = (size_t)len;
            *ret = env->allows(env->client, verb, rest) ? *ret : RESP_DENIED;
        }
        if (*ret != RESP_REFUSALS) {
            break;
        }
        len_before = (size_t)len;
        at = (size_t)(rest.ptr - in.ptr) + (size_t)len + 2;
    }
    return true;
}

/* The same for the rest of an inline command, which is complete. */
static enum resp_refusal
keys_preview_inline(const struct resp_env *env, enum redis_verb verb, struct slice line, char *room)
{
    enum resp_refusal why = RESP_REFUSALS;
    struct slice word;
    size_t len_before = 0;

    for (uint32_t i = 0; why == RESP_REFUSALS && resp_inline_take(&line, &room, &word) == WORD_OK;
         i++) {
        why = argument_check(env, verb, i, word.len, len_before);
        if (why == RESP_REFUSALS && argument_needs_right(env, verb, i, word.len) &&
            !env->allows(env->client, verb, word)) {
            why = RESP_DENIED;
        }
        len_before = word.len;
    }
    return why;
}

/* Starts yielding one command per key or pair. */
static enum resp_result
keys_begin(struct resp_parser *p, enum redis_verb verb, uint32_t keys, struct command *ret)
{
    p->verb = (uint8_t)verb;
    p->in_keys = true;
    p->is_inline = false;
    p->line_end = false;
    p->left = keys;
    if (verb != REDIS_MGET) {
        return RESP_SUM;
    }
    ret->op = OP_NOOP;
    ret->opcode = RESP_LIST;
    ret->delta = keys;
    return RESP_CMD;
}

/* Consumes the final line end after the last key. */
static enum resp_result
keys_end(struct resp_parser *p, struct slice in, size_t *used)
{
    if (p->is_inline) {
        *used = p->line + (in.ptr[p->line] == '\r' ? 2 : 1);
    } else if (in.len < 2) {
        return RESP_MORE;
    } else {
        *used = 2;
    }
    p->in_keys = false;
    return p->verb == REDIS_MGET ? RESP_EMPTY : RESP_TOTAL;
}

/* Returns the reply type for each key. */
static uint8_t
keys_opcode(const struct resp_parser *p)
{
    return (p->verb == REDIS_MGET ? RESP_VALUE : RESP_PART) | (p->three ? RESP_THREE : 0);
}

/* Builds the command for one key or pair. */
static void
key_build(const struct resp_parser *p, const struct resp_env *env, struct slice key,
          struct slice value, struct command *ret)
{
    struct resp_words words = { .word = { [1] = key, [2] = value },
                                .count = p->verb == REDIS_MSET ? 3 : 2 };

    (void)resp_build((enum redis_verb)p->verb, env, &words, ret);
    ret->opcode = keys_opcode(p);
}

/* Yields the next key of an inline command. */
static enum resp_result
keys_next_inline(struct resp_parser *p, const struct resp_env *env, struct slice in,
                 struct command *ret, size_t *used)
{
    struct slice line = slice_of(in.ptr, p->line), key = { 0 }, value = { 0 };
    char *room = line_room(env, line);
    enum word_end end = resp_inline_take(&line, &room, &key);

    if (end == WORD_OK && p->verb == REDIS_MSET) {
        end = resp_inline_take(&line, &room, &value);
    }
    if (end == WORD_ROOM) {
        *used = p->line;
        return RESP_ROOM;
    }
    assert(end == WORD_OK); /* the words were counted before */
    key_build(p, env, key, value, ret);
    p->left--;
    *used = p->line - line.len;
    p->line = (uint32_t)line.len;
    return RESP_CMD;
}

/* The same for bulk strings. */
static enum resp_result
keys_next(struct resp_parser *p, const struct resp_env *env, struct slice in,
          struct command *ret, size_t *used)
{
    struct slice rest = in, key = { 0 }, value = { 0 };
    enum word_end end;

    if (p->line_end) {
        if (rest.len <= 2) {
            return RESP_MORE;
        }
        rest = slice_from(rest, 2);
    }
    end = bulk_take(&rest, env->word_max, &key, ret);
    p->skip = end == WORD_LONG ? 1 + (p->verb == REDIS_MSET) : 0;
    if (end == WORD_OK && p->verb == REDIS_MSET) {
        struct slice behind = slice_from(rest, 2);

        end = behind.len == 0 ? WORD_MORE : bulk_take(&behind, env->word_max, &value, ret);
        if (end == WORD_LONG) {
            p->skip = 1;
        }
        rest = end == WORD_MORE ? rest : behind;
    }
    if (end == WORD_MORE) {
        return RESP_MORE;
    }
    if (end == WORD_BAD) {
        return input_refuse(ret, (enum resp_refusal)ret->opaque, ret->args, in, used);
    }
    if (end == WORD_LONG) {
        resp_refuse(ret, RESP_TOO_LONG, SLICE(""));
        ret->opcode = keys_opcode(p);
    } else {
        key_build(p, env, key, value, ret);
    }
    p->line_end = end == WORD_OK;
    p->left--;
    *used = in.len - rest.len;
    return RESP_CMD;
}

/* -- commands ---------------------------------------------------------------------------------- */

/* Skips an unneeded or oversized argument. */
static enum resp_result
word_skip(struct resp_parser *p, struct slice in, struct command *ret, size_t *used,
          uint64_t *skip)
{
    struct slice rest = in, word;
    enum word_end end = bulk_take(&rest, 0, &word, ret);
    int64_t len = 0;

    if (end == WORD_MORE) {
        return RESP_MORE;
    }
    if (end == WORD_BAD) {
        return input_refuse(ret, (enum resp_refusal)ret->opaque, ret->args, in, used);
    }
    rest = in;
    (void)number_take(&rest, &len);
    p->skip--;
    /* Leave the last line end for the function that finishes the command. */
    p->line_end = (p->in_keys || p->is_refused) && p->skip == 0;
    *used = in.len - rest.len;
    *skip = (uint64_t)len + (p->line_end ? 0 : 2);
    return RESP_SKIP;
}

/* Refuses a skipped command at its last line end: proxies cannot handle an earlier reply. */
static enum resp_result
skipped_refuse(struct resp_parser *p, struct slice in, struct command *ret, size_t *used)
{
    if (in.len < 2) {
        return RESP_MORE;
    }
    *used = 2;
    p->is_refused = false;
    resp_refuse(ret, (enum resp_refusal)p->refusal, SLICE(""));
    return RESP_CMD;
}

/* Starts to skip the remaining words of a command that is refused. */
static enum resp_result
skipping_begin(struct resp_parser *p, uint32_t words, enum resp_refusal why)
{
    p->skip = words;
    p->is_refused = true;
    p->refusal = (uint8_t)why;
    return RESP_EMPTY;
}

static bool
words_fit(enum redis_verb verb, uint32_t count)
{
    int arity = resp_row(verb)->arity;

    return (arity > 0 ? count == (uint32_t)arity : count >= (uint32_t)-arity) &&
           (verb != REDIS_MSET || count % 2 == 1);
}

/* Builds the command once all needed arguments are read. */
static enum resp_result
command_build(struct resp_parser *p, const struct resp_env *env, enum redis_verb verb,
              const struct resp_words *words, struct command *ret)
{
    if ((p->barred || verb == REDIS_VERBS || resp_row(verb)->first == 0) &&
        resp_intercept(p, verb, words, ret)) {
        return RESP_CMD;
    }
    if (verb != REDIS_VERBS && !words_fit(verb, words->count)) {
        resp_refuse(ret, RESP_ARITY, slice_of(resp_row(verb)->name, strlen(resp_row(verb)->name)));
        return RESP_CMD;
    }
    if (verb == REDIS_VERBS || !resp_build(verb, env, words, ret)) {
        ret->op = OP_REDIS;
        ret->opcode = (uint8_t)verb;
        return RESP_OWN;
    }
    ret->opcode |= p->three ? RESP_THREE : 0;
    return RESP_CMD;
}

/* Guards against cross-protocol scripting: a web page can make a browser send commands in an
 * HTTP body.  As in Redis, the start of an HTTP request closes the connection. */
static bool
word_is_http(struct slice word)
{
    return resp_is(word, "post") || resp_is(word, "host:");
}

/* Starts or refuses an inline multi-key command; its keys are the last p->line bytes of line. */
static enum resp_result
keys_begin_inline(struct resp_parser *p, const struct resp_env *env, const struct resp_words *words,
                  struct slice line, struct command *ret, size_t *used)
{
    enum redis_verb verb = resp_verb(words->word[0]);
    struct slice keys = slice_from(line, line.len - p->line);
    enum resp_refusal why = keys_are_previewed(env, verb)
                                ? keys_preview_inline(env, verb, keys, line_room(env, line))
                                : RESP_REFUSALS;
    enum resp_result result;

    if (why != RESP_REFUSALS) {
        resp_refuse(ret, why, SLICE(""));
        return RESP_CMD;
    }
    result = keys_begin(p, verb, verb_keys(verb, words->count), ret);
    p->is_inline = true;
    *used = line.len - keys.len;
    return result;
}

static enum resp_result
inline_parse(struct resp_parser *p, const struct resp_env *env, struct slice in,
             struct resp_words *words, struct command *ret, size_t *used)
{
    struct slice line, rest, word, behind = { 0 };
    char *room;
    enum redis_verb verb;
    enum word_end end;
    uint32_t keys;
    size_t len;

    if (!line_find(in, &line, &len)) {
        return in.len < RESP_INLINE_MAX
                   ? RESP_MORE
                   : input_refuse(ret, RESP_WRONG_INLINE, SLICE(""), in, used);
    }
    rest = line;
    room = line_room(env, line);
    words->count = 0;
    while ((end = resp_inline_take(&rest, &room, &word)) == WORD_OK) {
        if (words->count < RESP_WORDS_MAX) {
            words->word[words->count] = word;
        }
        behind = words->count++ == 0 ? rest : behind;
    }
    *used = len;
    if (end == WORD_ROOM) {
        return RESP_ROOM;
    }
    if (end == WORD_BAD) {
        return input_refuse(ret, RESP_WRONG_QUOTES, SLICE(""), in, used);
    }
    if (words->count == 0) {
        return RESP_EMPTY;
    }
    verb = resp_verb(words->word[0]);
    if (verb == REDIS_VERBS && word_is_http(words->word[0])) {
        return input_refuse(ret, RESP_WEB_PAGE, SLICE(""), in, used);
    }
    keys = verb_keys(verb, words->count);
    if (keys > 0 && !p->barred) {
        p->line = (uint32_t)behind.len;
        return keys_begin_inline(p, env, words, line, ret, used);
    }
    return command_build(p, env, verb, words, ret);
}

/* Starts or refuses a multi-key command; rest starts at its first key. */
static enum resp_result
keys_begin_bulk(struct resp_parser *p, const struct resp_env *env, enum redis_verb verb,
                uint32_t count, struct slice rest, struct command *ret)
{
    enum resp_refusal why = resp_barred(p);

    if (why == RESP_REFUSALS && keys_are_previewed(env, verb) &&
        !keys_preview(env, verb, count - 1, rest, &why)) {
        return RESP_MORE;
    }
    return why == RESP_REFUSALS ? keys_begin(p, verb, verb_keys(verb, count), ret)
                                : skipping_begin(p, count - 1, why);
}

/* Parses the arguments after the array header; rest starts at the first. */
static enum resp_result
words_parse(struct resp_parser *p, const struct resp_env *env, struct slice in,
            struct slice rest, struct resp_words *words, struct command *ret, size_t *used)
{
    size_t room = env->word_max;
    enum redis_verb verb = REDIS_VERBS;

    for (uint32_t i = 0; i < words->count && i < RESP_WORDS_MAX; i++) {
        enum word_end end = rest.len == 0 ? WORD_MORE
                                          : bulk_take(&rest, room, &words->word[i], ret);
        uint32_t keys;

        if (end == WORD_MORE) {
            return RESP_MORE;
        }
        if (end == WORD_BAD) {
            return input_refuse(ret, (enum resp_refusal)ret->opaque, ret->args, in, used);
        }
        if (end == WORD_LONG) {
            *used = in.len - rest.len;
            return skipping_begin(p, words->count - i, RESP_TOO_LONG);
        }
        rest = slice_from(rest, 2);
        room -= words->word[i].len;
        verb = i == 0 ? resp_verb(words->word[0]) : verb;
        keys = i == 0 ? verb_keys(verb, words->count) : 0;
        if (keys > 0) {
            *used = in.len - rest.len;
            return keys_begin_bulk(p, env, verb, words->count, rest, ret);
        }
    }
    p->skip = words->count > RESP_WORDS_MAX ? words->count - RESP_WORDS_MAX : 0;
    *used = in.len - rest.len;
    return command_build(p, env, verb, words, ret);
}

enum resp_result
resp_parse(struct resp_parser *p, const struct resp_env *env, struct slice in,
           struct resp_words *words, struct command *ret, size_t *used, uint64_t *skip)
{
    struct slice rest = in;
    int64_t count = 0;
    enum word_end end;

    assert(in.len > 0);
    command_reset(ret);
    if (p->skip > 0) {
        return word_skip(p, in, ret, used, skip);
    }
    if (p->is_refused) {
        return skipped_refuse(p, in, ret, used);
    }
    if (p->in_keys) {
        assert(!p->is_inline || in.len > p->line); /* the line was complete at the start */
        return p->left == 0    ? keys_end(p, in, used)
               : p->is_inline ? keys_next_inline(p, env, in, ret, used)
                              : keys_next(p, env, in, ret, used);
    }
    if (*in.ptr != '*') {
        return inline_parse(p, env, in, words, ret, used);
    }
    end = number_take(&rest, &count);
    if (end == WORD_MORE) {
        return RESP_MORE;
    }
    if (end != WORD_OK || count > RESP_COUNT_MAX) {
        return input_refuse(ret, RESP_WRONG_COUNT, SLICE(""), in, used);
    }
    if (count <= 0) {
        *used = in.len - rest.len;
        return RESP_EMPTY;
    }
    words->count = (uint32_t)count;
    return words_parse(p, env, in, rest, words, ret, used);
}
