/*
 * Tests what unauthenticated clients may send, in each protocol and in reads of any size, and their
 * login.
 */
#include "node/session/login.h"
#include "drive.h"
#include "node/auth/auth.h"
#include "node/auth/auth_lookup.h"

#include <criterion/criterion.h>
#include <criterion/new/assert.h>

#define USERS "bob:secret\ndefault:hush\ncarol:two words\n"

struct row {
    const char  *name;
    struct slice said, answered;
    bool         closed;
};

/* Each row in connections of its own, in whole and in pieces. */
static void
rows_check(enum session_accepts accepts, const struct row *row, size_t count)
{
    static const size_t cut[] = { 1, 2, 7, 30, DRIVE_ALL };
    struct drive_node n;

    drive_node_init_auth(&n, (const char *const[]){ "failed_logins=0", NULL }, USERS);
    for (size_t i = 0; i < count; i++) {
        for (size_t j = 0; j < sizeof cut / sizeof *cut; j++) {
            struct drive d;
            struct slice got;

            drive_init(&d, &n, accepts);
            drive_say(&d, row[i].said.ptr, row[i].said.len, cut[j]);
            got = slice_of(d.got.ptr, d.got.len);
            cr_expect(slice_eq(got, row[i].answered), "%s, in reads of %zu: \"%.*s\"", row[i].name,
                      cut[j], (int)got.len, got.ptr);
            cr_expect(eq(int, d.session == NULL, row[i].closed), "%s, in reads of %zu: closed",
                      row[i].name, cut[j]);
            drive_fini(&d);
        }
    }
    drive_node_fini(&n);
}

#define STRANGER "CLIENT_ERROR unauthenticated\r\n"
#define WRONG    "CLIENT_ERROR authentication failure\r\n"
#define LOGIN    "set x 0 0 10\r\nbob secret\r\n"

Test(login, text)
{
    static char long_line[2100];
    struct row row[] = {
        { "a command", SLICE("get a\r\n"), SLICE(STRANGER), false },
        { "a meta command", SLICE("mg a v\r\n"), SLICE(STRANGER), false },
        { "an administrator's", SLICE("shutdown\r\nwatch\r\ncluster drain\r\n"),
          SLICE(STRANGER STRANGER STRANGER), false },
        { "nothing", SLICE("\r\n\n"), SLICE(STRANGER STRANGER), false },
        { "the right password", SLICE(LOGIN "get x\r\n"), SLICE("STORED\r\nEND\r\n"), false },
        { "what follows is a set", SLICE(LOGIN LOGIN "get x\r\n"),
          SLICE("STORED\r\nSTORED\r\nVALUE x 0 10\r\nbob secret\r\nEND\r\n"), false },
        { "a password with a blank", SLICE("set x 0 0 15\r\ncarol two words\r\n"),
          SLICE("STORED\r\n"), false },
        { "noreply is answered", SLICE("set x 0 0 10 noreply\r\nbob secret\r\n"),
          SLICE("STORED\r\n"), false },
        { "a wrong one, the right one", SLICE("set x 0 0 10\r\nbob Secret\r\n" LOGIN "mn\r\n"),
          SLICE(WRONG "STORED\r\nMN\r\n"), false },
        { "no blank", SLICE("set x 0 0 10\r\nbob:secret\r\n"),
          SLICE("CLIENT_ERROR bad authentication token format\r\n"), false },
        { "no line end", SLICE("set x 0 0 10\r\nbob secretXX"),
          SLICE("CLIENT_ERROR bad command line termination\r\n"), false },
        { "too long", SLICE("set x 0 0 16385\r\n"),
          SLICE("CLIENT_ERROR auth token too long\r\n"), false },
        { "a login behind a token that never comes", SLICE("set x 0 0 4294967295\r\n" LOGIN),
          SLICE("CLIENT_ERROR auth token too long\r\nSTORED\r\n"), false },
        { "no length", SLICE("set x 0 0 -1\r\nadd x 0 0 10\r\n"), SLICE(STRANGER STRANGER), false },
        { "half a login", SLICE("set x 0 0 10\r\nbob secret"), SLICE(""), false },
        { "a line without end", slice_of(long_line, sizeof long_line), SLICE(""), true },
    };

    memset(long_line, 'a', sizeof long_line);
    rows_check(SESSION_AUTO, row, sizeof row / sizeof *row);
    rows_check(SESSION_TEXT, row, sizeof row / sizeof *row);
}

/* A client sends more commands than the reply buffer holds, and does not read. */
Test(login, floods_wait_until_they_are_read)
{
    static char flood[60000];
    static const char line[] = STRANGER;
    struct drive_node n;
    struct drive d;
    size_t used = 0, wrong = 0;

    memset(flood, '\n', sizeof flood);
    drive_node_init_auth(&n, NULL, USERS);
    drive_init(&d, &n, SESSION_AUTO);
    for (unsigned i = 0; i < 100; i++) {
        used += drive_turn(&d, flood + used, sizeof flood - used, DRIVE_ALL, 0);
    }
    cr_expect(lt(sz, session_tx_bytes(d.session), 2u << 20));
    drive_say(&d, flood + used, sizeof flood - used, DRIVE_ALL);
    cr_expect(eq(sz, d.got.len, sizeof flood * (sizeof line - 1)));
    for (size_t i = 0; i < d.got.len; i++) {
        wrong += d.got.ptr[i] != line[i % (sizeof line - 1)];
    }
    cr_expect(eq(sz, wrong, 0));
    drive_fini(&d);
    drive_node_fini(&n);
}

#define HEAD(op, key, body) "\x80" op "\0" key "\0\0\0\0\0\0\0" body "abcd\0\0\0\0\0\0\0\0"
#define SAID(op, status, body, text) \
    "\x81" op "\0\0\0\0\0" status "\0\0\0" body "abcd\0\0\0\0\0\0\0\0" text
#define PLAIN(message) HEAD("\x21", "\5", "\x10") "PLAIN" message
#define LET_IN         SAID("\x21", "\0", "\x0d", "Authenticated")
#define REFUSED        SAID("\x21", "\x20", "\x0d", "Auth failure.")
#define NOOP           HEAD("\x0a", "\0", "\0")

Test(login, binary)
{
    const struct row row[] = {
        { "noop", SLICE(NOOP NOOP), SLICE(SAID("\x0a", "\x20", "\x0d", "Auth failure.")), true },
        { "a quiet get", SLICE(HEAD("\x09", "\1", "\1") "a"),
          SLICE(SAID("\x09", "\x20", "\x0d", "Auth failure.")), true },
        { "an unknown one", SLICE(HEAD("\x70", "\0", "\0")),
          SLICE(SAID("\x70", "\x20", "\x0d", "Auth failure.")), true },
        { "version", SLICE(HEAD("\x0b", "\0", "\0")),
          SLICE(SAID("\x0b", "\0", "\6", "1.6.45")), false },
        { "mechanisms", SLICE(HEAD("\x20", "\0", "\0")), SLICE(SAID("\x20", "\0", "\5", "PLAIN")),
          false },
        { "the right password", SLICE(PLAIN("\0bob\0secret") NOOP),
          SLICE(LET_IN SAID("\x0a", "\0", "\0", "")), false },
        { "a wrong one, the right one", SLICE(PLAIN("\0bob\0Secret") PLAIN("\0bob\0secret") NOOP),
          SLICE(REFUSED LET_IN SAID("\x0a", "\0", "\0", "")), false },
        { "in two steps", SLICE(HEAD("\x21", "\5", "\5") "PLAIN"
                                HEAD("\x22", "\5", "\x10") "PLAIN\0bob\0secret" NOOP),
          SLICE(SAID("\x21", "\x21", "\0", "") SAID("\x22", "\0", "\x0d", "Authenticated")
                SAID("\x0a", "\0", "\0", "")), false },
        { "a second step alone", SLICE(HEAD("\x22", "\5", "\x10") "PLAIN\0bob\0secret"),
          SLICE(SAID("\x22", "\x20", "\x0d", "Auth failure.")), false },
        { "for oneself", SLICE(HEAD("\x21", "\5", "\x13") "PLAINbob\0bob\0secret"), SLICE(LET_IN),
          false },
        { "as another user", SLICE(HEAD("\x21", "\5", "\x13") "PLAINeve\0bob\0secret"),
          SLICE(REFUSED), false },
        { "without a NUL", SLICE(PLAIN("bob: secret")), SLICE(REFUSED), false },
        { "with one NUL", SLICE(PLAIN("\0bob:secret")), SLICE(REFUSED), false },
        { "another mechanism", SLICE(HEAD("\x21", "\5", "\x10") "LOGIN\0bob\0secret"),
          SLICE(REFUSED), false },
        { "a wrong packet with much behind it", SLICE(HEAD("\x20", "\1", "\xff") "a"),
          SLICE(SAID("\x20", "\4", "\x11", "Invalid arguments")), true },
        { "twice", SLICE(PLAIN("\0bob\0secret") NOOP PLAIN("\0bob\0secret") NOOP),
          SLICE(LET_IN SAID("\x0a", "\0", "\0", "") LET_IN SAID("\x0a", "\0", "\0", "")), false },
        { "a wrong one after the right one",
          SLICE(PLAIN("\0bob\0secret") PLAIN("\0bob\0Secret") NOOP),
          SLICE(LET_IN REFUSED SAID("\x0a", "\x20", "\x0d", "Auth failure.")), true },
    };

    rows_check(SESSION_AUTO, row, sizeof row / sizeof *row);
    rows_check(SESSION_BINARY, row, sizeof row / sizeof *row);
}

#define NOAUTH    "-NOAUTH Authentication required.\r\n"
#define WRONGPASS "-WRONGPASS invalid username-password pair or user is disabled.\r\n"

Test(login, redis)
{
    const struct row row[] = {
        { "commands", SLICE("GET a\r\nPING\r\nCOMMAND\r\n"), SLICE(NOAUTH NOAUTH NOAUTH), false },
        { "one with many keys", SLICE("MSET a 1 b 2\r\nMGET a b\r\nDEL a b c\r\n"),
          SLICE(NOAUTH NOAUTH NOAUTH), false },
        { "the same with lengths", SLICE("*3\r\n$3\r\nDEL\r\n$1\r\na\r\n$1\r\nb\r\nPING\r\n"),
          SLICE(NOAUTH NOAUTH), false },
        { "and one that has none", SLICE("*3\r\n$3\r\nDEL\r\n$1\r\na\r\n$x\r\nPING\r\n"),
          SLICE(NOAUTH "-ERR Protocol error: invalid bulk length\r\n"), true },
        { "what is none", SLICE("GET\r\nFOO\r\n"),
          SLICE("-ERR wrong number of arguments for 'get' command\r\n"
                "-ERR unknown command 'FOO', with args beginning with: \r\n"), false },
        { "the password", SLICE("AUTH hush\r\nPING\r\n"), SLICE("+OK\r\n+PONG\r\n"), false },
        { "a name as well", SLICE("AUTH carol \"two words\"\r\nPING\r\n"),
          SLICE("+OK\r\n+PONG\r\n"), false },
        { "a wrong one", SLICE("AUTH secret\r\nAUTH bob hush\r\nPING\r\n"),
          SLICE(WRONGPASS WRONGPASS NOAUTH), false },
        { "and it stays so", SLICE("AUTH hush\r\nAUTH x\r\nPING\r\n"),
          SLICE("+OK\r\n" WRONGPASS "+PONG\r\n"), false },
        { "hello without it", SLICE("HELLO 3 SETNAME x\r\nPING\r\n"),
          SLICE("-NOAUTH HELLO must be called with the client already authenticated, otherwise the "
                "HELLO AUTH <user> <pass> option can be used to authenticate the client and select "
                "the RESP protocol version at the same time\r\n" NOAUTH), false },
        { "hello with a wrong one", SLICE("HELLO 3 AUTH bob x\r\n"), SLICE(WRONGPASS), false },
        { "quit", SLICE("QUIT\r\nPING\r\n"), SLICE("+OK\r\n"), true },
        { "many words", SLICE("*11\r\n$4\r\nAUTH\r\n"),
          SLICE("-ERR Protocol error: unauthenticated multibulk length\r\n"), true },
        { "a long word", SLICE("*2\r\n$4\r\nAUTH\r\n$16385\r\n"),
          SLICE("-ERR Protocol error: unauthenticated bulk length\r\n"), true },
    };

    rows_check(SESSION_RESP, row, sizeof row / sizeof *row);
}

Test(login, trusted_client_needs_no_login)
{
    struct drive_node n;
    struct drive d;

    drive_node_init_auth(&n, NULL, USERS);
    drive_init(&d, &n, SESSION_TRUSTED);
    cr_expect(not(session_is_unauthenticated(d.session)));
    drive_say(&d, "get a\r\n", 7, DRIVE_ALL);
    cr_expect(slice_is(slice_of(d.got.ptr, d.got.len), "END\r\n"));
    drive_fini(&d);
    drive_node_fini(&n);
}

/* A deferred login is parsed again, and gets the same replies as an immediate one. */
Test(login, waits_for_the_external_user_lookup)
{
    const struct row row[] = {
        { "text", SLICE("mn\r\n" LOGIN "mn\r\n"), SLICE(STRANGER "STORED\r\nMN\r\n"), false },
        { "binary", SLICE(PLAIN("\0bob\0secret") NOOP), SLICE(LET_IN SAID("\x0a", "\0", "\0", "")),
          false },
        { "redis", SLICE("PING\r\nAUTH bob \"secret\"\r\nPING\r\n"),
          SLICE(NOAUTH "+OK\r\n+PONG\r\n"), false },
    };

    for (size_t i = 0; i < sizeof row / sizeof *row; i++) {
        struct drive_node n;
        struct drive d, gone;
        struct auth_lookup *test;
        struct auth_lookup_question q;

        drive_node_init_auth(&n, NULL, NULL);
        test = auth_get_lookup(n.node->auth);
        drive_init(&d, &n, i == 2 ? SESSION_RESP : SESSION_AUTO);
        drive_init(&gone, &n, i == 2 ? SESSION_RESP : SESSION_AUTO);
        (void)drive_turn(&gone, row[i].said.ptr, row[i].said.len, DRIVE_ALL, DRIVE_ALL);
        cr_expect(eq(sz, drive_turn(&d, row[i].said.ptr, row[i].said.len, DRIVE_ALL, DRIVE_ALL),
                     row[i].said.len));
        drive_fini(&gone);
        session_poll(n.worker);
        cr_expect(session_next_woken(n.worker) == NULL, "%s: the lookup has no result yet",
                  row[i].name);
        cr_expect(auth_lookup_is_pending(test));
        cr_assert(auth_lookup_next(test, &q));
        cr_expect(slice_is(slice_of(q.text, (size_t)q.name_len + q.password_len), "bobsecret"));
        auth_lookup_answer(test, true, n.now);
        cr_expect(not(auth_lookup_next(test, &q)), "%s: both wanted to know the same", row[i].name);
        session_poll(n.worker);
        cr_assert(session_next_woken(n.worker) == d.session, "%s", row[i].name);
        cr_assert(session_park(d.session));
        (void)drive_turn(&d, NULL, 0, 0, DRIVE_ALL);
        cr_expect(slice_eq(slice_of(d.got.ptr, d.got.len), row[i].answered), "%s: %.*s",
                  row[i].name, (int)d.got.len, d.got.ptr);
        cr_expect(eq(i64, drive_metric(&n, M_AUTH_CMDS), 1));
        drive_fini(&d);
        drive_node_fini(&n);
    }
}

/* A logged-in client that changes its user is deferred like any other. */
Test(login, second_login_also_waits_for_the_lookup)
{
    const struct { const char *name; struct slice first, again, before, after; } row[] = {
        { "binary", SLICE(PLAIN("\0bob\0secret")), SLICE(NOOP PLAIN("\0eve\0sesame") NOOP),
          SLICE(SAID("\x0a", "\0", "\0", "")), SLICE(LET_IN SAID("\x0a", "\0", "\0", "")) },
        { "redis", SLICE("AUTH bob secret\r\n"), SLICE("PING\r\nAUTH eve sesame\r\nPING\r\n"),
          SLICE("+PONG\r\n"), SLICE("+OK\r\n+PONG\r\n") },
    };

    for (size_t i = 0; i < sizeof row / sizeof *row; i++) {
        struct auth_lookup_question q;
        struct drive_node n;
        struct drive d;

        drive_node_init_auth(&n, NULL, NULL);
        drive_init(&d, &n, i == 1 ? SESSION_RESP : SESSION_AUTO);
        for (unsigned time = 0; time < 2; time++) {
            struct slice said = time == 0 ? row[i].first : row[i].again;

            d.got.len = 0;
            (void)drive_turn(&d, said.ptr, said.len, DRIVE_ALL, DRIVE_ALL);
            (void)drive_turn(&d, NULL, 0, 0, DRIVE_ALL);
            cr_expect(time == 0 || slice_eq(slice_of(d.got.ptr, d.got.len), row[i].before), "%s",
                      row[i].name);
            cr_assert(auth_lookup_next(auth_get_lookup(n.node->auth), &q), "%s %u", row[i].name,
                      time);
            auth_lookup_answer(auth_get_lookup(n.node->auth), true, n.now);
            d.got.len = 0;
            session_poll(n.worker);
            cr_assert(session_next_woken(n.worker) == d.session, "%s %u", row[i].name, time);
            cr_assert(session_park(d.session));
            (void)drive_turn(&d, NULL, 0, 0, DRIVE_ALL);
        }
        cr_expect(slice_eq(slice_of(d.got.ptr, d.got.len), row[i].after), "%s: %.*s", row[i].name,
                  (int)d.got.len, d.got.ptr);
        cr_expect(eq(uint, n.worker->login_state->count, 0), "no login is deferred");
        drive_fini(&d);
        drive_node_fini(&n);
    }
}

Test(login, is_counted_and_noted_without_the_password)
{
    static const char said[] = "set x 0 0 10\r\nbob Secret\r\n"
                               "set x 0 0 10\r\nhush hushh\r\n"
                               "set x 0 0 10\r\nbob SECRET\r\n";
    struct drive_node n;
    struct drive d;

    drive_node_init_auth(&n, (const char *const[]){ "failed_logins=2", NULL }, USERS);
    drive_init(&d, &n, SESSION_AUTO);
    cr_expect(session_is_unauthenticated(d.session));
    drive_say(&d, said, sizeof said - 1, DRIVE_ALL);
    cr_expect(slice_is(slice_of(d.got.ptr, d.got.len),
                       WRONG WRONG "SERVER_ERROR too many failed logins, try again later\r\n"));
    cr_expect(eq(i64, drive_metric(&n, M_AUTH_CMDS), 3));
    cr_expect(eq(i64, drive_metric(&n, M_AUTH_ERRORS), 3));
    cr_expect(eq(i64, drive_metric(&n, M_AUTH_UNSEEN), 1));
    cr_expect(eq(uint, n.worker->login_state->count, 3));
    cr_expect(slice_is(slice_of(n.worker->login_state->note[0].name,
                                n.worker->login_state->note[0].name_len), "bob"));
    cr_expect(eq(uint, n.worker->login_state->note[1].name_len, 0), "it may be a password");
    n.now += 60 * USEC_PER_SEC;
    drive_say(&d, LOGIN, sizeof LOGIN - 1, DRIVE_ALL);
    cr_expect(not(session_is_unauthenticated(d.session)));
    drive_fini(&d);
    drive_node_fini(&n);
}
