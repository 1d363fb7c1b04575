/*
 * Tests authentication: user files, right and wrong passwords, and the limit on failures per
 * address.
 */
#include "node/auth/auth.h"
#include "node/auth/auth_lookup.h"
#include "node/auth/login_throttle.h"

#include <criterion/criterion.h>
#include <criterion/new/assert.h>
#include <stdio.h>
#include <stdlib.h>

#define NOW (INT64_C(1750000000) * USEC_PER_SEC)

static const uint8_t secret[AUTH_SECRET_BYTES] = { 7, 8, 9 };
static const struct conn_addr here = { .kind = CONN_TCP, .addr.ip = { ADDR_V4(127, 0, 0, 1) } };

static struct auth *
auth_of(const char *users)
{
    struct auth *a = auth_new(secret, &(struct auth_lookup *){ NULL });
    struct err_detail d = { "" };
    struct auth_loaded got;

    cr_assert(a != NULL);
    cr_assert(eq(int, auth_load(a, slice_of(users, strlen(users)), &got, &d), ERR_OK), "%s",
              d.text);
    return a;
}

static enum auth_verdict
check(struct auth *a, const char *name, const char *password)
{
    return auth_check(a, &here, 0, slice_of(name, strlen(name)),
                      slice_of(password, strlen(password)), NOW);
}

Test(auth, knows_its_users)
{
    static const struct {
        const char       *name, *password;
        enum auth_verdict verdict;
    } row[] = {
        { "bob", "secret", AUTH_OK },
        { "bob", "new one", AUTH_OK }, /* a second password, while the first is replaced */
        { "carol", "with:colon", AUTH_OK },
        { "dave", "last", AUTH_OK },
        { "bob", "secre", AUTH_BAD_PASSWORD },
        { "bob", "secret ", AUTH_BAD_PASSWORD },
        { "bob", "last", AUTH_BAD_PASSWORD },
        { "bob", "", AUTH_UNKNOWN_USER },
        { "", "secret", AUTH_UNKNOWN_USER },
        { "Bob", "secret", AUTH_UNKNOWN_USER },
        { "bo", "b:secret", AUTH_UNKNOWN_USER },
        { "carol:with", "colon", AUTH_UNKNOWN_USER },
    };
    struct auth *a = auth_of("bob:secret\r\n\ncarol:with:colon\nbob:new one\ndave:last");

    for (size_t i = 0; i < sizeof row / sizeof *row; i++) {
        cr_expect(eq(int, (int)check(a, row[i].name, row[i].password), (int)row[i].verdict),
                  "%s %s", row[i].name, row[i].password);
    }
    auth_free(a);
}

Test(auth, invalid_file_is_reported_and_old_users_stay)
{
    static const char *const row[][2] = {
        { "", "the file contains no users" },
        { "\n\r\n", "the file contains no users" },
        { "a:b\nhush\n", "line 2 is malformed: it should be \"user:password\"" },
        { ":hush\n", "line 1 is malformed: it should be \"user:password\"" },
        { "hush:\n", "line 1 is malformed: it should be \"user:password\"" },
    };
    struct auth *a = auth_of("bob:secret");
    struct err_detail d;
    struct auth_loaded got;

    for (size_t i = 0; i < sizeof row / sizeof *row; i++) {
        cr_expect(ne(int, auth_load(a, slice_of(row[i][0], strlen(row[i][0])), &got, &d),
                     ERR_OK));
        cr_expect(eq(str, d.text, (char *)(uintptr_t)row[i][1]));
    }
    cr_expect(eq(int, check(a, "bob", "secret"), AUTH_OK));
    cr_expect(eq(int, auth_load(a, SLICE("eve:x"), &got, &d), ERR_OK));
    cr_expect(eq(uint, got.count, 1));
    cr_expect(eq(int, check(a, "bob", "secret"), AUTH_UNKNOWN_USER));
    cr_expect(eq(int, check(a, "eve", "x"), AUTH_OK));
    auth_free(a);
}

Test(auth, load_counts_the_removed_passwords)
{
    struct auth *a = auth_of("bob:old\neve:x");
    struct auth_loaded got;
    struct err_detail d;

    cr_assert(eq(int, auth_load(a, SLICE("eve:x\nbob:new\nbob:old"), &got, &d), ERR_OK));
    cr_expect(eq(uint, got.removed, 0), "another order, and one more line");
    cr_assert(eq(int, auth_load(a, SLICE("bob:new"), &got, &d), ERR_OK));
    cr_expect(eq(uint, got.removed, 1), "a password; a removed user loses its connections");
    auth_free(a);
}

/* What memcached takes for bob's password in the file that MEMCACHED_SASL_PWDB names. */
Test(auth, reads_files_of_memcached)
{
    static const char *const right[] = { "s3cret", "s3cret:", "s3cret::more" };
    static const char *const wrong[] = { "s3cre", "s3cret::", "more", ":more", "" };
    struct auth *a = auth_of("eve:x");
    struct err_detail d;
    struct auth_loaded got;

    cr_assert(eq(int, auth_load_pwdb(a, SLICE("bob:s3cret::more\r\ncarol:x\n"), &got, &d),
                 ERR_OK));
    for (size_t i = 0; i < sizeof right / sizeof *right; i++) {
        cr_expect(eq(int, check(a, "bob", right[i]), AUTH_OK), "%s", right[i]);
    }
    for (size_t i = 0; i < sizeof wrong / sizeof *wrong; i++) {
        cr_expect(ne(int, check(a, "bob", wrong[i]), AUTH_OK), "%s", wrong[i]);
    }
    cr_expect(eq(int, check(a, "carol", "x"), AUTH_OK));
    cr_expect(ne(int, auth_load_pwdb(a, SLICE("bob\n"), &got, &d), ERR_OK));
    auth_free(a);
}

Test(auth, has_bounds)
{
    static char text[(AUTH_LOGINS_MAX + 1) * 16], line[AUTH_LINE_MAX + 2];
    struct auth *a = auth_new(secret, &(struct auth_lookup *){ NULL });
    struct err_detail d;
    size_t len = 0;
    struct auth_loaded got;

    for (unsigned i = 0; i <= AUTH_LOGINS_MAX; i++) {
        len += (size_t)sprintf(text + len, "user%u:x\n", i);
    }
    cr_expect(eq(int, auth_load(a, slice_of(text, len), &got, &d), ERR_RANGE));
    cr_expect(eq(int, check(a, "user0", "x"), AUTH_UNKNOWN_USER), "none of it");
    len = (size_t)(strstr(text, "user256") - text);
    cr_expect(eq(int, auth_load(a, slice_of(text, len), &got, &d), ERR_OK));
    cr_expect(eq(int, check(a, "user255", "x"), AUTH_OK));

    memset(line, 'p', sizeof line - 1);
    memcpy(line, "u:", 2);
    cr_expect(eq(int, auth_load(a, slice_of(line, AUTH_LINE_MAX + 1), &got, &d), ERR_RANGE));
    cr_expect(eq(int, check(a, "u", line + 2), AUTH_UNKNOWN_USER));
    cr_expect(eq(int, auth_load(a, slice_of(line, AUTH_LINE_MAX), &got, &d), ERR_OK));
    line[AUTH_LINE_MAX] = '\0';
    cr_expect(eq(int, check(a, "u", line + 2), AUTH_OK));
    auth_free(a);
}

/* -- external user lookup ---------------------------------------------------------------------- */

/* From the n-th network of 64 bits, 65,536 of which are one of 48. */
static struct conn_addr
far(unsigned n)
{
    return (struct conn_addr){ .kind = CONN_TCP6, .addr.ip = { 0x20, 1, [4] = (uint8_t)(n >> 16),
                                                            (uint8_t)(n >> 8), [7] = (uint8_t)n } };
}

Test(auth_lookup, remembers_answers_for_a_while)
{
    struct auth_lookup *i = auth_lookup_new();
    uint8_t digest[HMAC_BYTES] = { 1 }, other[HMAC_BYTES] = { 2 };
    struct conn_addr there = far(0);
    struct auth_lookup_question q;

    cr_expect(not(auth_lookup_next(i, &q)));
    cr_expect(eq(int, auth_lookup_cached(i, digest, NOW), AUTH_LOOKUP_UNKNOWN));
    auth_lookup_ask(i, &here, digest, SLICE("a"), SLICE("b"));
    auth_lookup_ask(i, &there, other, SLICE("a"), SLICE("c"));
    cr_assert(auth_lookup_next(i, &q));
    cr_expect(eq(int, q.text[q.name_len], 'b'));
    auth_lookup_answer(i, true, NOW);
    cr_assert(auth_lookup_next(i, &q));
    cr_expect(eq(int, q.text[q.name_len], 'c'));
    auth_lookup_answer(i, false, NOW);
    cr_expect(eq(u64, auth_lookup_count(i), 2));
    cr_expect(eq(int, auth_lookup_cached(i, digest, NOW), AUTH_LOOKUP_YES));
    cr_expect(eq(int, auth_lookup_cached(i, other, NOW), AUTH_LOOKUP_NO));
    cr_expect(eq(int, auth_lookup_cached(i, other, NOW + AUTH_LOOKUP_KEEP_NO), AUTH_LOOKUP_UNKNOWN),
              "the user may exist by now");
    cr_expect(eq(int, auth_lookup_cached(i, digest, NOW + AUTH_LOOKUP_KEEP - 1), AUTH_LOOKUP_YES));
    cr_expect(eq(int, auth_lookup_cached(i, digest, NOW + AUTH_LOOKUP_KEEP), AUTH_LOOKUP_UNKNOWN),
              "the user may have been removed");
    auth_lookup_free(i);
}

/* A client that asks often, or reconnects, still takes only one slot in the queue. */
Test(auth_lookup, has_room_for_one_of_each_network)
{
    struct auth_lookup *i = auth_lookup_new();
    uint8_t digest[HMAC_BYTES] = { 0 };
    struct auth_lookup_question q;
    unsigned count = 0;

    for (digest[0] = 1; digest[0] < 100; digest[0]++) {
        struct conn_addr neighbour = far(digest[0]);

        auth_lookup_ask(i, &here, digest, SLICE("a"), SLICE("b"));
        auth_lookup_ask(i, &neighbour, digest, SLICE("a"), SLICE("b"));
    }
    for (; auth_lookup_next(i, &q); count++) {
        auth_lookup_answer(i, true, NOW);
    }
    cr_expect(eq(uint, count, 2));
    for (digest[0] = 1; digest[0] < 100; digest[0]++) {
        struct conn_addr there = far(digest[0] * 256u);

        auth_lookup_ask(i, &there, digest, SLICE("a"), SLICE("b"));
    }
    for (count = 0; auth_lookup_next(i, &q); count++) {
        auth_lookup_answer(i, true, NOW);
    }
    cr_expect(eq(uint, count, 32));
    auth_lookup_ask(i, &here, digest, SLICE("a"), SLICE("b"));
    cr_expect(auth_lookup_next(i, &q), "the lookup is repeated after a reconnect");
    auth_lookup_free(i);
}

/* The answer counts, so it is no use to be gone when it comes. */
Test(auth_lookup, failed_logins_count_after_disconnect)
{
    struct auth_lookup *elsewhere = auth_lookup_new();
    struct auth *a = auth_new(secret, &elsewhere);
    struct conn_addr there = far(0);
    struct slice bob = SLICE("bob");
    struct auth_lookup_question q;

    for (unsigned i = 0; i < 3; i++) {
        char guess = (char)('a' + i);

        cr_expect(eq(int, auth_check(a, &here, 3, bob, slice_of(&guess, 1), NOW), AUTH_PENDING));
        cr_assert(auth_lookup_next(auth_get_lookup(a), &q));
        auth_answer(a, &q, false, 3, NOW);
    }
    cr_expect(eq(int, auth_check(a, &here, 3, bob, SLICE("c"), NOW), AUTH_UNKNOWN_USER),
              "a client that still waits gets the result");
    cr_expect(eq(int, auth_check(a, &here, 3, bob, SLICE("d"), NOW), AUTH_THROTTLED));
    cr_expect(not(auth_lookup_next(auth_get_lookup(a), &q)), "it is not asked about");

    cr_expect(eq(int, auth_check(a, &there, 3, bob, SLICE("d"), NOW), AUTH_PENDING), "elsewhere");
    cr_assert(auth_lookup_next(auth_get_lookup(a), &q));
    auth_answer(a, &q, true, 3, NOW);
    cr_expect(eq(int, auth_check(a, &there, 3, bob, SLICE("d"), NOW), AUTH_OK));
    cr_expect(eq(int, auth_check(a, &here, 3, bob, SLICE("d"), NOW), AUTH_THROTTLED),
              "what others know is no way around the limit");
    auth_free(a);
}

/* Otherwise every connection that closes during a login would leak the library's state. */
Test(exchange, state_of_a_closed_connection_returns_to_the_sasl_thread)
{
    for (int during_step = 0; during_step < 2; during_step++) {
        struct sasl_exchange_queue q = { 0 };
        struct sasl_exchange *x = sasl_exchange_new(&here, SLICE("CRAM-MD5"));
        struct sasl_exchange_step step;
        struct slice challenge;

        cr_assert(eq(int, sasl_exchange_poll(&q, x, SLICE(""), &challenge), SASL_EXCHANGE_WAITING));
        cr_assert(sasl_exchange_next(&q, &step));
        step.state = &q;
        step.result = SASL_EXCHANGE_MORE;
        if (during_step) {
            sasl_exchange_release(&q, x);
            sasl_exchange_answer(&q, &step);
        } else {
            sasl_exchange_answer(&q, &step);
            sasl_exchange_release(&q, x);
        }
        cr_assert(sasl_exchange_next(&q, &step));
        cr_expect(step.is_abandoned && step.state == &q);
        step.state = NULL;
        step.result = SASL_EXCHANGE_FAILED;
        sasl_exchange_answer(&q, &step);
        cr_expect(not(sasl_exchange_next(&q, &step)));
    }
}

/* -- guesses ----------------------------------------------------------------------------------- */

Test(login_throttle, failures_expire_one_by_one)
{
    struct auth *a = auth_of("bob:secret");
    struct slice bob = SLICE("bob"), wrong = SLICE("x"), right = SLICE("secret");
    struct conn_addr other = { .kind = CONN_TCP, .addr.ip = { ADDR_V4(10, 0, 0, 1) } };

    for (unsigned i = 0; i < 6; i++) {
        struct slice guess = slice_of("abcdef", i + 1);

        cr_expect(eq(int, auth_check(a, &here, 6, bob, guess, NOW), AUTH_BAD_PASSWORD), "%u", i);
    }
    cr_expect(eq(int, auth_check(a, &here, 6, bob, wrong, NOW), AUTH_THROTTLED));
    cr_expect(eq(int, auth_check(a, &here, 6, bob, right, NOW), AUTH_THROTTLED), "not even looked");
    cr_expect(eq(int, auth_check(a, &other, 6, bob, right, NOW), AUTH_OK), "from elsewhere");
    cr_expect(eq(int, auth_check(a, &here, 0, bob, right, NOW), AUTH_OK), "without a limit");
    cr_expect(eq(int, auth_check(a, &here, 6, bob, right, NOW + 9 * USEC_PER_SEC), AUTH_THROTTLED));
    cr_expect(
        eq(int, auth_check(a, &here, 6, bob, wrong, NOW + 10 * USEC_PER_SEC), AUTH_BAD_PASSWORD));
    cr_expect(eq(int, auth_check(a, &here, 6, bob, right, NOW + 10 * USEC_PER_SEC),
                 AUTH_THROTTLED));
    for (unsigned i = 0; i < 100; i++) { /* successful logins are not limited */
        cr_expect(eq(int, auth_check(a, &here, 6, bob, right, NOW + 30 * USEC_PER_SEC),
                     AUTH_OK));
    }
    auth_free(a);
}

/* Makes count logins fail.  NULL: a new name or password each time. */
static enum auth_verdict
fail(struct auth *a, const char *name, const char *password, unsigned count)
{
    enum auth_verdict last = AUTH_OK;

    for (unsigned i = 0; i < count; i++) {
        char text[16];
        struct slice fresh = slice_of(text, (size_t)snprintf(text, sizeof text, "%u", i));

        last = auth_check(a, &here, 6, name ? slice_of(name, strlen(name)) : fresh,
                          password ? slice_of(password, strlen(password)) : fresh, NOW);
    }
    return last;
}

Test(login_throttle, lock_out_only_the_user_whose_password_is_guessed)
{
    static const struct {
        const char       *why, *name, *password;
        enum auth_verdict bob;
    } row[] = {
        { "an outdated password", "bob", "old", AUTH_OK },
        { "guesses for another user", "alice", NULL, AUTH_OK },
        { "users that do not exist", NULL, NULL, AUTH_OK },
        { "guesses for this user", "bob", NULL, AUTH_THROTTLED },
    };

    for (size_t i = 0; i < sizeof row / sizeof *row; i++) {
        struct auth *a = auth_of("bob:secret\nalice:hush");

        cr_expect(eq(int, fail(a, row[i].name, row[i].password, 500), AUTH_THROTTLED));
        cr_expect(eq(int, auth_check(a, &here, 6, SLICE("bob"), SLICE("secret"), NOW), row[i].bob),
                  "%s", row[i].why);
        cr_expect(eq(int, fail(a, "bob", "x", 1), fail(a, "eve", "x", 1)), "bob is not revealed");
        auth_free(a);
    }
}

Test(login_throttle, failures_for_many_users_share_a_limit)
{
    struct login_throttle *g = calloc(1, sizeof *g);
    unsigned allowed = 0;

    for (uint64_t user = 100; user < 1000; user++) {
        struct guess guess = { .from = &here, .user = user, .per_minute = 6 };

        if (login_throttle_allow_user(g, &guess, NOW)) {
            login_throttle_fail_user(g, &guess, NOW);
            allowed++;
        }
    }
    cr_expect(eq(uint, allowed, 16 * 6));
    free(g);
}

Test(login_throttle, a_network_of_ipv6_is_one_address)
{
    struct login_throttle *g = calloc(1, sizeof *g);
    struct conn_addr a = { .kind = CONN_TCP6, .addr.ip = { 0x20, 1, [15] = 1 } }, b = a, c = a;

    b.addr.ip[8] = 0xff;
    b.addr.port = 7;
    c.addr.ip[7] = 0xff;
    login_throttle_fail(g, &a, 1, NOW);
    cr_expect(not(login_throttle_allow(g, &b, 1, NOW)), "the same network");
    cr_expect(login_throttle_allow(g, &c, 1, NOW), "another one");
    free(g);
}

Test(login_throttle, ipv4_clients_of_an_ipv6_socket_are_counted_apart)
{
    struct login_throttle *g = calloc(1, sizeof *g);
    struct conn_addr a = { .kind = CONN_TCP6, .addr.ip = { ADDR_V4(192, 0, 2, 1) } }, b = a;

    b.addr.ip[15] = 2;
    login_throttle_fail(g, &a, 1, NOW);
    cr_expect(not(login_throttle_allow(g, &a, 1, NOW)));
    cr_expect(login_throttle_allow(g, &b, 1, NOW));
    free(g);
}

/* How many of 10,000 addresses of IPv4 may not guess. */
static unsigned
barred_count(const struct login_throttle *g)
{
    unsigned count = 0;

    for (unsigned i = 0; i < 10000; i++) {
        struct conn_addr a = { .kind = CONN_TCP,
                               .addr.ip = { ADDR_V4(20, 0, (uint8_t)(i >> 8), (uint8_t)i) } };

        count += !login_throttle_allow(g, &a, 60, NOW);
    }
    return count;
}

Test(login_throttle, failures_of_many_addresses_block_no_others)
{
    struct login_throttle *g = calloc(1, sizeof *g);
    struct conn_addr away = far(0xff0000);
    unsigned said = 0;

    for (unsigned i = 0; i < 1000; i++) {
        struct conn_addr a = { .kind = CONN_TCP,
                               .addr.ip = { ADDR_V4(10, 0, (uint8_t)(i >> 8), (uint8_t)i) } };

        for (unsigned n = 0; n < 60; n++) {
            login_throttle_fail(g, &a, 60, NOW);
        }
        cr_expect(not(login_throttle_allow(g, &a, 60, NOW)));
    }
    cr_expect(le(uint, barred_count(g), 30), "of 10,000");
    for (unsigned i = 0; i < 65536; i++) { /* all networks of one IPv6 /48 */
        struct conn_addr a = far(i);

        a.addr.ip[5] = 0;
        a.addr.ip[6] = (uint8_t)(i >> 8);
        for (; login_throttle_allow(g, &a, 60, NOW); said++) {
            login_throttle_fail(g, &a, 60, NOW);
        }
    }
    cr_expect(eq(uint, said, 16 * 60), "a /48 gets 16 times the limit of one address");
    cr_expect(le(uint, barred_count(g), 30), "of 10,000");
    cr_expect(login_throttle_allow(g, &away, 60, NOW));
    free(g);
}
