#include "node/auth/auth.h"
#include "base/intern.h"
#include "base/lines.h"
#include "base/spin.h"
#include "crypto/hmac.h"
#include "encoding/uri.h"
#include "node/auth/auth_lookup.h"
#include "node/auth/login_throttle.h"

#include <stdlib.h>

/* The digests of a name, and of its whole line. */
struct login {
    uint8_t name[HMAC_BYTES];
    uint8_t line[HMAC_BYTES];
};

struct logins {
    unsigned     count;
    struct login login[AUTH_LOGINS_MAX];
};

struct auth {
    uint8_t               secret[AUTH_SECRET_BYTES];
    struct login_throttle throttle;
    struct auth_lookup *lookup; /* NULL: use logins */
    struct spin           lock;   /* protects logins */
    struct logins        *logins; /* NULL: there are none */
    const char *_Atomic   users;  /* their names: auth_users() */
};

struct auth *
auth_new(const uint8_t secret[AUTH_SECRET_BYTES], struct auth_lookup **elsewhere)
{
    struct auth *a = calloc(1, sizeof *a);
    uint64_t salt;

    if (!a) {
        auth_lookup_free(*elsewhere);
    } else {
        a->lookup = *elsewhere;
        memcpy(a->secret, secret, sizeof a->secret);
        memcpy(&salt, secret, sizeof salt);
        login_throttle_init(&a->throttle, salt);
    }
    *elsewhere = NULL;
    return a;
}

struct auth_lookup *
auth_get_lookup(const struct auth *a)
{
    return a->lookup;
}

void
auth_free(struct auth *a)
{
    if (a) {
        auth_lookup_free(a->lookup);
        free(a->logins);
        free(a);
    }
}

static void
digest(const struct auth *a, struct slice in, uint8_t ret[HMAC_BYTES])
{
    hmac_bytes(slice_of(a->secret, sizeof a->secret), in, ret);
}

/* -- the file ---------------------------------------------------------------------------------- */

static err_t
line_read(const struct auth *a, struct slice line, unsigned number, struct logins *to,
          struct err_detail *d)
{
    const char *colon = memchr(line.ptr, ':', line.len);
    struct login *login = &to->login[to->count];

    if (to->count == AUTH_LOGINS_MAX) { /* a line of the SASL file can count several times */
        return err_set(d, ERR_RANGE, "line %u: there are more than %d users", number,
                       AUTH_LOGINS_MAX);
    }
    digest(a, slice_of(line.ptr, (size_t)(colon - line.ptr)), login->name);
    digest(a, line, login->line);
    to->count++;
    return ERR_OK;
}

/* Adds each password of a line that may have further fields. */
static err_t
line_read_pwdb(const struct auth *a, struct slice line, unsigned number, struct logins *to,
               struct err_detail *d)
{
    err_t e = line_read(a, line, number, to, d);
    const char *colon = memchr(line.ptr, ':', line.len);

    for (const char *at = line.ptr; !e && at < line.ptr + line.len; at++) {
        if (*at == ':' && at > colon + 1) {
            e = line_read(a, slice_of(line.ptr, (size_t)(at - line.ptr)), number, to, d);
        }
    }
    return e;
}

typedef err_t line_reader(const struct auth *a, struct slice line, unsigned number,
                          struct logins *to, struct err_detail *d);

static err_t
file_read(const struct auth *a, struct slice text, line_reader *reads, struct logins *to,
          struct err_detail *d)
{
    err_t e = login_names_check_file(text, d);

    e = e ? e : lines_begin(&text, d);
    for (unsigned number = 1; text.len > 0 && !e; number++) {
        struct slice line = lines_take(&text);

        if (lines_trim(line).len > 0 && lines_trim(line).ptr[0] != '#') {
            e = reads(a, line, number, to, d);
        }
    }
    return e;
}

/* Returns the names of a valid file as an interned list, or NULL if out of memory. */
static const char *
users_list(struct slice text)
{
    struct buf list = { 0 };
    bool ok = !lines_begin(&text, NULL);

    while (ok && text.len > 0) {
        struct slice name = login_names_of_line(lines_take(&text));

        ok = buf_reserve(&list, URI_TEXT_MAX(name.len) + 1);
        if (ok && name.len > 0) {
            list.len += uri_encode(name, list.ptr + list.len);
            list.ptr[list.len++] = ',';
        }
    }
    const char *kept = ok ? intern_text(slice_of(list.ptr, list.len)) : NULL;

    buf_free(&list);
    return kept;
}

/* old may be NULL. */
static unsigned
logins_count_removed(const struct logins *old, const struct logins *fresh)
{
    unsigned removed = 0;

    for (unsigned i = 0; old && i < old->count; i++) {
        bool is_kept = false, has_user = false;

        for (unsigned k = 0; !is_kept && k < fresh->count; k++) {
            is_kept = hmac_same(old->login[i].line, fresh->login[k].line);
            has_user |= hmac_same(old->login[i].name, fresh->login[k].name);
        }
        removed += has_user && !is_kept;
    }
    return removed;
}

static err_t
file_load(struct auth *a, struct slice text, line_reader *reads, struct auth_loaded *ret,
          struct err_detail *d)
{
    struct logins *fresh = calloc(1, sizeof *fresh), *old;
    err_t e = fresh ? file_read(a, text, reads, fresh, d) : err_set(d, ERR_NOMEM, "out of memory");
    const char *users = e ? NULL : users_list(text);

    if (users == NULL) {
        free(fresh);
        return e ? e : err_set(d, ERR_NOMEM, "out of memory");
    }
    *ret = (struct auth_loaded){ fresh->count, logins_count_removed(a->logins, fresh) };
    spin_lock(&a->lock);
    old = a->logins;
    a->logins = fresh;
    spin_unlock(&a->lock);
    a->users = users;
    free(old);
    return ERR_OK;
}

err_t
auth_load(struct auth *a, struct slice text, struct auth_loaded *ret, struct err_detail *d)
{
    return file_load(a, text, line_read, ret, d);
}

err_t
auth_load_pwdb(struct auth *a, struct slice text, struct auth_loaded *ret, struct err_detail *d)
{
    return file_load(a, text, line_read_pwdb, ret, d);
}

/* -- clients ----------------------------------------------------------------------------------- */

/* Always compares all logins, to avoid a timing side channel. */
static enum auth_verdict
login_find(struct auth *a, const struct login *asked)
{
    bool name = false, line = false;

    spin_lock(&a->lock);
    for (unsigned i = 0; a->logins && i < a->logins->count; i++) {
        name |= hmac_same(a->logins->login[i].name, asked->name);
        line |= hmac_same(a->logins->login[i].line, asked->line);
    }
    spin_unlock(&a->lock);
    return line ? AUTH_OK : name ? AUTH_BAD_PASSWORD : AUTH_UNKNOWN_USER;
}

bool
auth_has_user(struct auth *a, struct slice name)
{
    struct login asked = { 0 };

    digest(a, name, asked.name);
    return login_find(a, &asked) != AUTH_UNKNOWN_USER;
}

const char *
auth_users(const struct auth *a)
{
    return a != NULL ? a->users : NULL;
}

bool
auth_has_removed(struct auth *a, struct slice name)
{
    return auth_users(a) != NULL && name.len > 0 && !auth_has_user(a, name);
}

/* Returns false if the name or password is malformed. */
static bool
login_digest(const struct auth *a, struct slice name, struct slice password, struct login *ret)
{
    char line[AUTH_LINE_MAX];
    size_t len = name.len + 1 + password.len;

    /* A name with a colon could match another user's name plus part of the password. */
    if (name.len == 0 || password.len == 0 || len > sizeof line ||
        memchr(name.ptr, ':', name.len)) {
        return false;
    }
    memcpy(line, name.ptr, name.len);
    line[name.len] = ':';
    memcpy(line + name.len + 1, password.ptr, password.len);
    digest(a, name, ret->name);
    digest(a, slice_of(line, len), ret->line);
    explicit_bzero(line, len);
    return true;
}

/* line: the digest of name and password, or NULL if the password is not known. */
static struct guess
guess_of(const struct auth *a, const struct conn_addr *from, int64_t per_minute, struct slice name,
         const uint8_t *line)
{
    struct guess guess = { .from = from, .per_minute = per_minute };
    uint8_t user[HMAC_BYTES];

    digest(a, name, user);
    memcpy(&guess.user, user, sizeof guess.user);
    if (line) {
        memcpy(&guess.password, line, sizeof guess.password);
    }
    return guess;
}

/* Returns the verdict to report for a failed login. It depends on all failures of the address,
 * not on those of the user, so that it does not reveal which users exist. */
static enum auth_verdict
failure_report(struct auth *a, const struct guess *guess, enum auth_verdict verdict, usec_t now)
{
    if (!login_throttle_allow(&a->throttle, guess->from, guess->per_minute, now)) {
        return AUTH_THROTTLED;
    }
    login_throttle_fail(&a->throttle, guess->from, guess->per_minute, now);
    return verdict;
}

static enum auth_verdict
file_check(struct auth *a, const struct guess *guess, const struct login *asked, usec_t now)
{
    enum auth_verdict verdict = login_find(a, asked);

    if (!login_throttle_allow_user(&a->throttle, guess, now)) {
        verdict = verdict == AUTH_OK ? AUTH_BAD_PASSWORD : verdict;
    } else if (verdict == AUTH_BAD_PASSWORD) {
        login_throttle_fail_user(&a->throttle, guess, now);
    }
    return verdict == AUTH_OK ? verdict : failure_report(a, guess, verdict, now);
}

enum auth_verdict
auth_check(struct auth *a, const struct conn_addr *from, int64_t per_minute, struct slice name,
           struct slice password, usec_t now)
{
    struct guess guess = { .from = from, .per_minute = per_minute };
    enum auth_lookup_state known;
    struct login asked;

    if (!login_digest(a, name, password, &asked)) {
        return failure_report(a, &guess, AUTH_UNKNOWN_USER, now);
    }
    guess = guess_of(a, from, per_minute, name, asked.line);
    if (!a->lookup) {
        return file_check(a, &guess, &asked, now);
    }
    known = auth_lookup_cached(a->lookup, asked.line, now);
    if (known == AUTH_LOOKUP_NO) {
        return AUTH_UNKNOWN_USER; /* auth_answer() has counted it */
    }
    if (!login_throttle_allow_user(&a->throttle, &guess, now)) {
        return AUTH_THROTTLED;
    }
    if (known == AUTH_LOOKUP_YES) {
        return AUTH_OK;
    }
    auth_lookup_ask(a->lookup, from, asked.line, name, password);
    return AUTH_PENDING;
}

void
auth_answer(struct auth *a, const struct auth_lookup_question *q, bool yes, int64_t per_minute,
            usec_t now)
{
    if (!yes) {
        struct slice name = slice_of(q->text, q->name_len);
        struct guess guess = guess_of(a, &q->from, per_minute, name, q->digest);

        login_throttle_fail_user(&a->throttle, &guess, now);
    }
    auth_lookup_answer(a->lookup, yes, now);
}

void
auth_limit_step(struct auth *a, struct sasl_exchange_step *step, struct slice name,
                int64_t per_minute, usec_t now)
{
    struct guess guess = guess_of(a, &step->from, per_minute, name, NULL);

    if (name.len == 0 && step->result == SASL_EXCHANGE_MORE) {
        return; /* no password has been checked yet */
    }
    if (!login_throttle_allow_user(&a->throttle, &guess, now)) {
        step->result = SASL_EXCHANGE_LIMITED;
    } else if (step->result == SASL_EXCHANGE_FAILED) {
        login_throttle_fail_user(&a->throttle, &guess, now);
    }
}
