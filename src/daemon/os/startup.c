#include "daemon/os/startup.h"
#include "base/log.h"
#include "base/panic.h"
#include "daemon/os/config_paths.h"
#include "daemon/os/heap.h"
#include "daemon/os/logger.h"
#include "daemon/os/process.h"
#include "daemon/os/sandbox.h"
#include "daemon/os/startup_warnings.h"
#include "daemon/os/systemd.h"
#include "daemon/os/thread.h"

#include <limits.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <sysexits.h>
#include <unistd.h>

int
startup_fail(const struct err_detail *d, int code)
{
    log_line(LOG_LEVEL_ERROR, "%s", d->text);
    if (logger_has_file()) {
        fprintf(stderr, "magpied: %s\n", d->text);
    }
    return code;
}

/* Memory that is not free is a risk later, but with preallocate at once.  The items of a memory
 * file may be what fills the memory, or be on a device. */
static err_t
startup_check_memory(const struct settings *s, struct err_detail *d)
{
    bool in_file = s->ext.memory_file[0] != '\0';
    struct err_detail why = { "" };

    if (s->machine.addressable > 0) {
        heap_share();
        thread_shrink_stacks();
    }
    if (!settings_memory_check_free(s->store.memory_limit, &s->machine, &why) ||
        (in_file && s->store.memory_limit <= s->machine.total)) {
        if (settings_memory_check_room(s, &s->machine, &why)) {
            startup_warnings_of_memory(&why);
        }
        return ERR_OK;
    }
    if (s->store.preallocate && !in_file) {
        return err_set(d, ERR_NOMEM, "%.200s; preallocate (-L) needs all at once", why.text);
    }
    startup_warnings_of_memory(&why);
    return ERR_OK;
}

int
startup_fail_to_open(err_t e, const struct err_detail *d)
{
    /* Other errors may pass: an address, a name or a disk can appear later. */
    if (e == ERR_INUSE || e == ERR_DENIED || e == ERR_INVALID || e == ERR_RANGE) {
        systemd_notify_no_restart(d->text);
    }
    return startup_fail(d, EX_OSERR);
}

const char *
startup_temporary_folder(void)
{
    const char *folder = getenv("TMPDIR");

    return folder != NULL && folder[0] == '/' ? folder : "/var/tmp";
}

/* A daemon loses its standard error, and may have no log file. */
static void
startup_name_crash_report(void)
{
    static char path[PATH_MAX];

    (void)snprintf(path, sizeof path, "%s/magpied-crash-%ld-%lld.txt", startup_temporary_folder(),
                   (long)getpid(), (long long)(clock_now() / USEC_PER_SEC));
    panic_set_file(path);
}

int
startup_prepare(struct startup *st, size_t reserved)
{
    const struct settings *s = st->settings;
    struct err_detail d = { "" };
    err_t e;

    e = privileges_find(s->process.user, &st->privileges, &d);
    if (e) {
        return startup_fail(&d, e == ERR_UNKNOWN ? EX_NOUSER : EX_USAGE);
    }
    if ((s->process.core_dumps && process_limit_core(&d)) ||
        process_limit_files((size_t)s->net.max_connections, reserved, &d)) {
        return startup_fail(&d, EX_OSERR);
    }
    if (s->process.daemonize) {
        if (config_paths_complete(st->settings, &d) || process_daemonize(&st->ready, &d)) {
            return startup_fail(&d, EX_OSERR);
        }
        startup_name_crash_report();
    }
    signal(SIGPIPE, SIG_IGN);
    signal(SIGXFSZ, SIG_IGN); /* treat the file size limit as a write error */
    if (logger_open(&s->log, st->privileges.change ? st->privileges.uid : (uid_t)-1,
                     st->privileges.gid, &d)) {
        return startup_fail(&d, EX_CANTCREAT);
    }
    startup_warnings_of_settings(s);
    return startup_check_memory(s, &d) ? startup_fail(&d, EX_OSERR) : 0;
}

int
startup_finish_as_root(struct startup *st)
{
    const struct settings *s = st->settings;
    const struct privileges *p = &st->privileges;
    struct err_detail d = { "" };

    if (s->process.lock_memory && process_lock_memory(&d)) {
        log_line(LOG_LEVEL_WARNING, "warning: %s", d.text);
    }
    if (s->process.pid_file[0] != '\0' &&
        process_write_pid(s->process.pid_file, p->change ? p->uid : (uid_t)-1, &d)) {
        return startup_fail(&d, EX_OSERR);
    }
    if (p->change && s->net.unix_socket[0] != '\0' &&
        chown(s->net.unix_socket, p->uid, p->gid) < 0) {
        err_set(&d, ERR_DENIED, "failed to change the owner of the UNIX socket to user %u",
                (unsigned)p->uid);
        return startup_fail(&d, EX_OSERR);
    }
    return 0;
}

int
startup_confine(struct startup *st)
{
    const struct settings_process *s = &st->settings->process;
    struct err_detail d = { "" };

    if (privileges_drop(&st->privileges, &d) || privileges_seal(s->core_dumps, &d)) {
        return startup_fail(&d, EX_OSERR);
    }
    if (s->drop_privileges && sandbox_close(&d)) {
        log_line(LOG_LEVEL_INFO, "process: %s", d.text);
    }
    config_paths_check(st->settings);
    return logger_start(&d) ? startup_fail(&d, EX_OSERR) : 0;
}

void
startup_detach(struct startup *st)
{
    const struct settings *s = st->settings;

    process_ready(st->ready, s->admin.verbosity == 0, !s->process.core_dumps);
    st->ready = -1;
}
