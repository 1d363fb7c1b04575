#include "drive.h"
#include "node/session/redis_session.h"

#include <criterion/criterion.h>
#include <stdlib.h>

#define OK       "+OK\r\n"
#define QUEUED   "+QUEUED\r\n"
#define ABORTED  "-EXECABORT Transaction discarded because of previous errors.\r\n"
#define NO_WATCH "-ERR WATCH is not supported; use SET with IFEQ, or DELIFEQ\r\n"
#define NIL      "$-1\r\n"

static const char *const options[] = { "item_size_max=64k", NULL };

Test(redis_multi, replies_do_not_depend_on_how_the_input_is_cut)
{
    static const struct {
        const char *in, *out, *why;
    } rows[] = {
        { "MULTI\nSET k 'a b'\n\nGET k\nEXEC\nPING\n",
          OK QUEUED QUEUED "*2\r\n" OK "$3\r\na b\r\n+PONG\r\n", "commands run at EXEC" },
        { "MULTI\nEXEC\n", OK "*0\r\n", "an empty batch" },
        { "MULTI\nSET k v\nDISCARD\nGET k\n", OK QUEUED OK NIL, "DISCARD" },
        { "MULTI\nMSET a 1 b 2\n*3\r\n$4\r\nMGET\r\n$1\r\na\r\n$1\r\nc\r\nDEL a b\nKEYS *\nEXEC\n",
          OK QUEUED QUEUED QUEUED QUEUED "*4\r\n" OK "*2\r\n$1\r\n1\r\n" NIL ":2\r\n*0\r\n",
          "a command of several keys is one" },
        { "MULTI\nSET k v x\nINCR n\nEXEC\n", OK QUEUED QUEUED "*2\r\n-ERR syntax error\r\n:1\r\n",
          "an error at EXEC stops nothing" },
        { "MULTI\nSET k v\nGET\nSET k v\nEXEC\nGET k\n",
          OK QUEUED "-ERR wrong number of arguments for 'get' command\r\n" QUEUED ABORTED NIL,
          "an error while queuing aborts" },
        { "MULTI\nSET k v\nMGET a '' b\nEXEC\nGET k\n",
          OK QUEUED "-ERR a key must not be empty\r\n" ABORTED NIL, "so does a bad key" },
        { "MULTI\nMULTI\nINCR n\nEXEC\n",
          OK "-ERR MULTI calls can not be nested\r\n" QUEUED "*1\r\n:1\r\n", "a nested MULTI" },
        { "EXEC\nDISCARD\n", "-ERR EXEC without MULTI\r\n-ERR DISCARD without MULTI\r\n", "alone" },
        { "WATCH k\nMULTI\nSET k v\nEXEC\nMULTI\nGET k\nEXEC\n",
          NO_WATCH OK QUEUED ABORTED OK QUEUED "*1\r\n" NIL, "WATCH aborts one batch" },
        { "WATCH k\nUNWATCH\nMULTI\nEXEC\n", NO_WATCH OK OK "*0\r\n", "UNWATCH" },
        { "MULTI\nQUIT\nPING\n", OK OK, "QUIT is not queued" },
        { "MULTI\nSET k v\nRESET\nGET k\n", OK QUEUED "+RESET\r\n" NIL, "nor is RESET" },
        { "MULTI\nSET 'a b' 0 EX 9 NX\nINCR 'a b'\nECHO x\nAPPEND 'a b' 0\nMGET 'a b'\nEXEC\nTTL "
          "x\n",
          OK QUEUED QUEUED QUEUED QUEUED QUEUED "*5\r\n" OK
                                                ":1\r\n$1\r\nx\r\n:2\r\n*1\r\n$2\r\n10\r\n:-2\r\n",
          "the commands of one key see each other" },
        { "SET k v\nMULTI\nDEL k k\nTYPE k\nSET k w\nEXPIRE k 0\nEXEC\nGET k\n",
          OK OK QUEUED QUEUED QUEUED QUEUED "*4\r\n:1\r\n+none\r\n" OK ":1\r\n" NIL,
          "one key ends up deleted" },
        { "SET k a\nSET k b IFEQ x\nSET k b IFEQ a GET\nDELIFEQ k a\nDELEX k IFNE b\nDELIFEQ k b\n",
          OK NIL "$1\r\na\r\n:0\r\n:0\r\n:1\r\n", "a lock is renewed and released by its value" },
        { "SET k a EX 9\nGETEX k PERSIST\nTTL k\nTYPE k\nGETDEL k\nGETDEL k\n",
          OK "$1\r\na\r\n:-1\r\n+string\r\n$1\r\na\r\n" NIL, "GETEX, TYPE and GETDEL" },
    };

    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        for (size_t cut = 1; cut < 200; cut *= 3) {
            struct drive_node n;
            struct drive d;

            drive_node_init(&n, options);
            drive_init(&d, &n, SESSION_RESP);
            drive_say(&d, rows[i].in, strlen(rows[i].in), cut);
            cr_expect(slice_is(slice_of(d.got.ptr, d.got.len), rows[i].out), "%s, cut %zu: %.*s",
                      rows[i].why, cut, (int)d.got.len, d.got.ptr);
            drive_fini(&d);
            drive_node_fini(&n);
        }
    }
}

/* Queues so many sets of a value, and returns true if the replies end with that text. */
static bool
batch_ends_with(unsigned count, size_t value_len, const char *text)
{
    struct buf in = { 0 };
    struct drive_node n;
    struct drive d;
    bool ok = buf_printf(&in, "MULTI\n");

    for (unsigned i = 0; ok && i < count; i++) {
        ok = buf_printf(&in, "*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$%zu\r\n%0*d\r\n", value_len,
                        (int)value_len, 0);
    }
    cr_assert(ok && buf_printf(&in, "EXEC\nSTRLEN k\n"));
    drive_node_init(&n, (const char *const[]){ "item_size_max=64k", "memory_limit=1g", NULL });
    drive_init(&d, &n, SESSION_RESP);
    drive_say(&d, in.ptr, in.len, DRIVE_ALL);
    ok = d.got.len >= strlen(text) &&
         memcmp(d.got.ptr + d.got.len - strlen(text), text, strlen(text)) == 0;
    drive_fini(&d);
    drive_node_fini(&n);
    buf_free(&in);
    return ok;
}

Test(redis_multi, queue_beyond_its_limit_or_with_an_oversized_value_runs_nothing)
{
    cr_expect(batch_ends_with(RESP_MULTI_BYTES / 60100, 60000, OK ":60000\r\n"));
    cr_expect(batch_ends_with(RESP_MULTI_BYTES / 59000, 60000, ABORTED ":0\r\n"));
    cr_expect(batch_ends_with(2, 200000, "item_size_max\r\n" ABORTED ":0\r\n"));
}
