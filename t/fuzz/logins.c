/*
 * logins.c - fuzzes the password file. A listed user logs in with the listed password only. A
 * rejected file changes nothing. Guessing is throttled.
 *
 * parser: src/node/auth/auth.c
 */
#include "node/auth/auth.h"
#include "node/auth/auth_lookup.h"
#include <assert.h>
#include <stdlib.h>
#include <string.h>

int LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t len);

static const struct conn_addr nowhere;

static enum auth_verdict
ask(struct auth *a, struct slice name, struct slice password)
{
    return auth_check(a, &nowhere, 0, name, password, 1);
}

/* Checks the line of a known user. */
static void
line_check(struct auth *a, struct slice line)
{
    const char *colon = memchr(line.ptr, ':', line.len);
    struct slice name, password;
    char *other = malloc(line.len + 1);
    enum auth_verdict verdict;

    assert(colon && other);
    name = slice_of(line.ptr, (size_t)(colon - line.ptr));
    password = slice_from(line, name.len + 1);
    assert(ask(a, name, password) == AUTH_OK);
    /* One byte more is another password, which only another line may have. */
    memcpy(other, line.ptr, line.len);
    other[line.len] = '\n';
    verdict = ask(a, name, slice_of(other + name.len + 1, password.len + 1));
    assert(verdict == (line.len < AUTH_LINE_MAX ? AUTH_BAD_PASSWORD : AUTH_UNKNOWN_USER));
    assert(ask(a, line, password) == AUTH_UNKNOWN_USER); /* a name has no colon */
    free(other);
}

static void
file_check(struct auth *a, struct slice text, unsigned count)
{
    unsigned seen = 0;

    while (text.len > 0) {
        const char *end = memchr(text.ptr, '\n', text.len);
        struct slice line = slice_of(text.ptr, end ? (size_t)(end - text.ptr) : text.len);

        text = slice_from(text, line.len + (end != NULL));
        line.len -= line.len > 0 && line.ptr[line.len - 1] == '\r';
        if (line.len > 0) {
            line_check(a, line);
            seen++;
        }
    }
    assert(seen == count);
}

/* After too many failures an address is throttled without a check; other addresses are not. */
static void
guesses_check(struct auth *a, struct slice text)
{
    struct conn_addr from = { .kind = text.len % 2 ? CONN_TCP : CONN_TCP6 };
    struct slice name = SLICE("first"), word = SLICE("wrong");
    int64_t per_minute = 3;

    if (from.kind == CONN_TCP) {
        from.addr = (struct addr){ .ip = { ADDR_V4(0, 0, 0, 0) } };
    }
    memcpy(from.addr.ip + (from.kind == CONN_TCP ? ADDR_V4_AT : 0), text.ptr,
           text.len < 4 ? text.len : 4);
    for (int64_t i = 0; i < per_minute; i++) {
        assert(auth_check(a, &from, per_minute, SLICE(""), word, 1) == AUTH_UNKNOWN_USER);
    }
    assert(auth_check(a, &from, per_minute, name, word, 1) == AUTH_THROTTLED);
    assert(auth_check(a, &from, per_minute, name, word, 61 * USEC_PER_SEC) != AUTH_THROTTLED);
}

/* An external user database receives the client's credentials, and its verdict counts. */
static void
inquiry_check(struct slice text)
{
    static const uint8_t secret[AUTH_SECRET_BYTES] = { 2 };
    struct auth_lookup *elsewhere = auth_lookup_new();
    struct auth *a = auth_new(secret, &elsewhere);
    struct slice name = slice_of(text.ptr, text.len / 2), word = slice_from(text, name.len);
    enum auth_verdict verdict;
    struct auth_lookup_question q;

    assert(a && auth_get_lookup(a));
    verdict = ask(a, name, word);
    assert((verdict == AUTH_PENDING) == auth_lookup_next(auth_get_lookup(a), &q));
    if (verdict == AUTH_PENDING) {
        assert(slice_eq(slice_of(q.text, q.name_len), name));
        assert(slice_eq(slice_of(q.text + q.name_len, q.password_len), word));
        auth_lookup_answer(auth_get_lookup(a), text.len % 3 != 0, 1);
        assert(ask(a, name, word) == (text.len % 3 != 0 ? AUTH_OK : AUTH_UNKNOWN_USER));
    }
    auth_free(a);
}

int
LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t len)
{
    static const uint8_t secret[AUTH_SECRET_BYTES] = { 1 };
    struct auth_lookup *no_lookup = NULL;
    struct auth *a = auth_new(secret, &no_lookup);
    struct err_detail d = { "" };
    struct auth_loaded got;

    assert(a && ask(a, SLICE("first"), SLICE("word")) == AUTH_UNKNOWN_USER);
    assert(auth_load(a, SLICE("first:word"), &got, &d) == ERR_OK && got.count == 1);
    if (auth_load(a, slice_of(bytes, len), &got, &d) == ERR_OK) {
        assert(got.count >= 1 && got.count <= AUTH_LOGINS_MAX);
        file_check(a, slice_of(bytes, len), got.count);
    } else {
        assert(d.text[0] != '\0' && ask(a, SLICE("first"), SLICE("word")) == AUTH_OK);
    }
    guesses_check(a, slice_of(bytes, len));
    inquiry_check(slice_of(bytes, len));
    auth_free(a);
    return 0;
}
