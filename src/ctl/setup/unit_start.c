#include "ctl/setup/unit_start.h"
#include "base/clock.h"
#include "ctl/setup/secrets.h"
#include <signal.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/wait.h>
#include <unistd.h>

#define POLL_USEC      (USEC_PER_SEC / 50)
#define ASK_EVERY_USEC (3 * USEC_PER_SEC)
#define LOCKED_OUT_MAX 2 /* answers in a row */

enum outcome { STARTED, FAILED, LOCKED_OUT };

/* Runs a shell command, and returns true if it succeeds. Its output goes to standard error. */
static PRINTF(1, 2) bool command_run(const char *fmt, ...)
{
    char command[256], line[sizeof command + 16];
    va_list args;

    va_start(args, fmt);
    vsnprintf(command, sizeof command, fmt, args);
    va_end(args);
    snprintf(line, sizeof line, "{ %s; } >&2", command);
    /* NOLINTNEXTLINE(cert-env33-c,bugprone-command-processor): no input of the user */
    return system(line) == 0;
}

/* The journal may be missing, or have nothing. The status then says what systemd knows. */
static void
log_print(const char *unit, usec_t since)
{
    if (!command_run("{ journalctl --sync; journalctl -q -o cat -n 20 -u %s --since @%lld.%06lld | "
                     "grep .; } 2> /dev/null",
                     unit, (long long)(since / USEC_PER_SEC), (long long)(since % USEC_PER_SEC))) {
        (void)command_run("systemctl status --no-pager --full %s", unit);
    }
}

/* A node that has no key in common with its seeds extends systemd's timeout without end. */
static bool
is_locked_out(const char *unit)
{
    return command_run("case $(systemctl show -p StatusText --value %s) in "
                       "'waiting: no cluster key'*) ;; *) false ;; esac",
                       unit);
}

static enum outcome
restart_await(const char *unit)
{
    unsigned locked_out = 0;
    int status = 0;

    (void)signal(SIGCHLD, SIG_DFL); /* if it is ignored, the status is lost */
    pid_t child = fork(), ended = -1;

    if (child == 0) {
        dup2(STDERR_FILENO, STDOUT_FILENO);
        execlp("systemctl", "systemctl", "restart", unit, (char *)NULL);
        _exit(1);
    }
    for (usec_t waited = POLL_USEC; child > 0 && (ended = waitpid(child, &status, WNOHANG)) == 0;
         waited += POLL_USEC) {
        usleep(POLL_USEC);
        if (waited % ASK_EVERY_USEC == 0) {
            locked_out = is_locked_out(unit) ? locked_out + 1 : 0;
        }
        if (locked_out == LOCKED_OUT_MAX) {
            kill(child, SIGKILL);
            waitpid(child, NULL, 0);
            return LOCKED_OUT;
        }
    }
    return ended > 0 && status == 0 ? STARTED : FAILED;
}

err_t
unit_start(enum unit_start_role role, struct err_detail *d)
{
    const char *unit = role == UNIT_START_GATEWAY ? "magpied-gateway" : "magpied";
    usec_t start = clock_wall();

    if (role == UNIT_START_GATEWAY && !command_run("systemctl disable --now magpied")) {
        return err_set(d, ERR_IO, "failed: systemctl disable --now magpied");
    }
    enum outcome outcome = command_run("systemctl enable %s", unit) ? restart_await(unit) : FAILED;

    if (outcome == STARTED) {
        return ERR_OK;
    }
    log_print(unit, start);
    bool is_disabled = command_run("systemctl disable --now %s", unit);

    return err_set(d, ERR_IO, "%s has failed to start, and %s; %s, and install again with --start",
                   unit, is_disabled ? "is now disabled" : "systemctl cannot disable it",
                   outcome == LOCKED_OUT
                       ? "the running nodes have another cluster key; stop them if they are of an "
                         "earlier folder, or else " SECRETS_FOLDER_UPDATE
                       : "the lines above say why; correct that");
}
