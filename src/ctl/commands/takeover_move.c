#include "ctl/commands/takeover_move.h"
#include "ctl/cli/copy_run.h"
#include "ctl/cli/stat_query.h"
#include "ctl/commands/takeover_clients.h"
#include "ctl/commands/takeover_sockets.h"

#include <signal.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

#define PID_SHIFT   40
#define POLL_PERIOD (NSEC_PER_SEC / 200)
#define IN_FLIGHT   (NSEC_PER_SEC / 10) /* the old server may still run what it has received */
#define DOUBT_MAX   NSEC_PER_SEC        /* of writes to both caches that the counters leave open */

/* A server's takeover_move_writes(). It has changed between `after` and `before`, unless they are
 * 0. */
struct counter {
    struct text_client *link;
    uint64_t value;
    nsec_t asked_at, after, before;
};

struct watch {
    struct counter gateway; /* its first change */
    struct counter old;     /* its last change */
};

err_t
takeover_move_writes(struct text_client *l, uint64_t *ret, struct err_detail *d)
{
    struct buf rows = { 0 };
    err_t e = stat_query_ask(l, "stats", &rows, d);

    *ret = (stat_query_number(stat_query_of(&rows), "pid") << PID_SHIFT) +
           copy_run_writes(stat_query_of(&rows));
    buf_free(&rows);
    return e;
}

bool
takeover_move_uses_rules(const char *command)
{
    return strstr(command, "takeover.sh") || strstr(command, "takeover.nft");
}

/* The move may cut the link. A server that does not answer on a new one may have got writes. */
static void
counter_poll(struct counter *n)
{
    struct err_detail ignored;
    uint64_t value = 0;
    nsec_t asked_at = clock_nsec();
    err_t e = takeover_move_writes(n->link, &value, &ignored);

    if (e && !text_client_reopen(n->link, &ignored)) {
        e = takeover_move_writes(n->link, &value, &ignored);
    }
    if (n->asked_at != 0 && (e || value != n->value)) {
        n->after = n->asked_at;
        n->before = clock_nsec();
    }
    n->value = e ? n->value : value;
    n->asked_at = asked_at;
}

/* Polls once, and then until that time has passed. */
static void
watch_for(struct watch *w, nsec_t time)
{
    nsec_t end = clock_nsec() + time;

    do {
        copy_pace_sleep(POLL_PERIOD);
        if (w->gateway.before == 0) {
            counter_poll(&w->gateway);
        }
        counter_poll(&w->old);
    } while (w->old.asked_at < end);
}

/* The command's output goes to standard error, so that ours stays JSON. */
static bool
command_run(struct watch *w, const char *command)
{
    int status = 0;

    (void)signal(SIGCHLD, SIG_DFL); /* if it is ignored, the status is lost */
    pid_t child = fork(), ended = -1;

    if (child == 0) {
        dup2(STDERR_FILENO, STDOUT_FILENO);
        execl("/bin/sh", "sh", "-c", command, (char *)NULL);
        _exit(1);
    }
    while (child > 0 && (ended = waitpid(child, &status, WNOHANG)) == 0) {
        watch_for(w, 0);
    }
    return ended > 0 && status == 0;
}

err_t
takeover_move_run(struct subcommand_call *c, struct text_client *old, bool *ret_is_split,
                  uint64_t *ret_writes, struct err_detail *d)
{
    struct watch w = { .gateway.link = &c->link, .old.link = old };
    bool is_local = takeover_sockets_is_local(&c->link) && takeover_sockets_is_local(old);

    watch_for(&w, IN_FLIGHT);
    bool is_shared = w.gateway.before != 0;
    nsec_t began_at = clock_nsec();

    if (!command_run(&w, c->move)) {
        return err_set(d, ERR_DENIED,
                       "the command of --move has failed, and nothing was copied; mend it, and "
                       "add --resume");
    }
    watch_for(&w, 2 * IN_FLIGHT);
    err_t e = takeover_clients_close(old, d);

    watch_for(&w, 0);
    *ret_writes = w.old.value & ((UINT64_C(1) << PID_SHIFT) - 1);
    if (w.gateway.before != 0 && !is_shared) {
        *ret_is_split = w.old.after > w.gateway.before + IN_FLIGHT ||
                        w.old.before > w.gateway.after + DOUBT_MAX;
    } else {
        /* Other clients hide the first moved write, or it may have gone to another gateway. */
        *ret_is_split = (is_shared || !is_local) && w.old.before > began_at + DOUBT_MAX;
    }
    return e;
}
