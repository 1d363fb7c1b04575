#include "ctl/setup/unit_start.h"
#include "base/clock.h"
#include <stdarg.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>

/* Runs a shell command, and returns true if it succeeds. Its output goes to standard error. */
static PRINTF(1, 2) bool command_run(const char *fmt, ...)
{
    char command[256], line[sizeof command + 16];
    va_list args;

    va_start(args, fmt);
    vsnprintf(command, sizeof command, fmt, args);
    va_end(args);
    snprintf(line, sizeof line, "{ %s; } >&2", command);
    /* NOLINTNEXTLINE(cert-env33-c): the commands have no input of the user */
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

err_t
unit_start(enum unit_start_role role, struct err_detail *d)
{
    const char *unit = role == UNIT_START_GATEWAY ? "magpied-gateway" : "magpied";
    usec_t start = clock_wall();

    if (role == UNIT_START_GATEWAY && !command_run("systemctl disable --now magpied")) {
        return err_set(d, ERR_IO, "failed: systemctl disable --now magpied");
    }
    if (command_run("systemctl enable %s && systemctl restart %s", unit, unit)) {
        return ERR_OK;
    }
    log_print(unit, start);
    bool is_disabled = command_run("systemctl disable --now %s", unit);

    return err_set(d, ERR_IO,
                   "%s has failed to start, and %s; the lines above say why; correct that, and "
                   "install again with --start",
                   unit, is_disabled ? "is now disabled" : "systemctl cannot disable it");
}
