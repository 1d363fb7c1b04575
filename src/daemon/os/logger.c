#define _GNU_SOURCE /* pthread_setname_np(), pthread_timedjoin_np() */
#include "daemon/os/logger.h"
#include "base/log.h"
#include "base/panic.h"
#include "daemon/os/thread.h"

#include <errno.h>
#include <fcntl.h>
#include <grp.h>
#include <poll.h>
#include <pthread.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#define WAITING_MAX  (256u << 10) /* bytes of buffered lines */
#define STOP_SECONDS 2            /* flush timeout */
#define PATH_ROOM    (SETTINGS_TEXT_MAX + 4096)

struct lines {
    size_t used;
    char   bytes[WAITING_MAX];
};

/* Owned by the log thread once it runs. */
struct file {
    int      fd;
    char     path[PATH_ROOM]; /* empty: standard error */
    uint64_t size;
    uint64_t size_max;        /* 0: no limit */
    unsigned kept;            /* rotated files to keep */
    bool     failed;          /* the last write failed */
};

static struct logger {
    pthread_mutex_t lock;     /* protects all but opened, writing and, once started, file */
    pthread_cond_t  changed;
    pthread_t       id;
    bool            opened, started, stop, reopen;
    enum log_form   form;     /* of lines, once it runs */
    uint64_t        lost;     /* dropped lines */
    struct lines   *filling, *writing; /* double buffer */
    struct lines    lines[2];
    struct file     file;
} logger = { .lock = PTHREAD_MUTEX_INITIALIZER, .changed = PTHREAD_COND_INITIALIZER };

/* -- the file ---------------------------------------------------------------------------------- */

/* Opens the file for appending.  On failure the previous file stays open. */
static bool
file_open(struct file *f)
{
    int fd = open(f->path, O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC | O_NOCTTY, 0640);
    struct stat st;

    if (fd < 0) {
        return false;
    }
    if (f->fd >= 0) { /* Keep the descriptor number: the crash handler writes to it. */
        int error = dup3(fd, f->fd, O_CLOEXEC) < 0 ? errno : 0;

        (void)close(fd);
        if (error != 0) {
            errno = error;
            return false;
        }
    } else {
        f->fd = fd;
    }
    f->size = fstat(f->fd, &st) == 0 && st.st_size > 0 ? (uint64_t)st.st_size : 0;
    return true;
}

/* Reports a log file error on standard error. */
static void
file_complain(const struct file *f, const char *what)
{
    char line[PATH_ROOM + 200];
    int error = errno;
    int n = snprintf(line, sizeof line, "magpied: log: cannot %s %s: %s\n", what, f->path,
                     strerror(error));

    log_put_stderr(line, (size_t)n < sizeof line ? (size_t)n : sizeof line - 1);
}

/* Rotates: FILE becomes FILE.1, FILE.1 becomes FILE.2, and so on.  The oldest is deleted. */
static void
file_put_aside(struct file *f)
{
    char from[PATH_ROOM + 16], to[PATH_ROOM + 16];

    for (unsigned i = f->kept; i > 0; i--) {
        snprintf(to, sizeof to, "%s.%u", f->path, i);
        snprintf(from, sizeof from, i > 1 ? "%s.%u" : "%s", f->path, i - 1);
        if (rename(from, to) < 0 && errno != ENOENT) {
            f->size = 0; /* keep this file and retry after another size_max bytes */
            file_complain(f, "rotate");
            return;
        }
    }
    if (!file_open(f)) {
        f->size = 0;
        file_complain(f, "open");
    }
}

/* Returns how many bytes of whole lines fit into the file. */
static size_t
file_room(const struct file *f, const char *bytes, size_t n)
{
    uint64_t room = f->size_max > f->size ? f->size_max - f->size : 0;
    const char *end;

    if (f->path[0] == '\0' || f->size_max == 0 || n <= room) {
        return n;
    }
    end = memrchr(bytes, '\n', (size_t)room);
    return end != NULL ? (size_t)(end + 1 - bytes) : 0;
}

/* Truncates a partly written line, so that later lines stay intact.  Returns the number of lost
 * lines. */
static uint64_t
file_give_up(struct file *f, const char *begin, const char *at, size_t n)
{
    const char *line = at > begin ? memrchr(begin, '\n', (size_t)(at - begin)) : NULL;
    uint64_t cut = (uint64_t)(at - (line != NULL ? line + 1 : begin));
    uint64_t lost = 0;

    if (f->path[0] != '\0' && cut > 0 && cut <= f->size &&
        ftruncate(f->fd, (off_t)(f->size - cut)) == 0) {
        f->size -= cut;
    }
    for (const char *end = at + n; at < end; lost++) {
        at = (const char *)memchr(at, '\n', (size_t)(end - at)) + 1;
    }
    return lost;
}

/* True if the write should be retried.  Blocks while a pipe or terminal is full. */
static bool
file_awaits(const struct file *f)
{
    struct pollfd room = { .fd = f->fd, .events = POLLOUT };

    return errno == EINTR || (errno == EAGAIN && poll(&room, 1, -1) >= 0);
}

/* Writes whole lines.  Returns the number of lost lines. */
static uint64_t
file_write(struct file *f, const char *bytes, size_t n)
{
    const char *begin = bytes;

    while (n > 0) {
        size_t fits = file_room(f, bytes, n);
        ssize_t done;

        if (fits == 0 && f->size > 0) {
            file_put_aside(f);
            fits = file_room(f, bytes, n);
        }
        if (fits == 0) { /* a line longer than a file may be */
            fits = (size_t)((const char *)memchr(bytes, '\n', n) + 1 - bytes);
        }
        done = write(f->fd, bytes, fits);
        if (done < 0 && file_awaits(f)) {
            continue;
        }
        if (done < 0) {
            if (!f->failed && f->path[0] != '\0') {
                file_complain(f, "write to");
            }
            f->failed = true;
            return file_give_up(f, begin, bytes, n); /* later writes may succeed */
        }
        f->failed = false;
        f->size += (uint64_t)done;
        bytes += done;
        n -= (size_t)done;
    }
    return 0;
}

/* -- the thread -------------------------------------------------------------------------------- */

/* Logs the number of dropped lines once writing works again. */
static void
lost_log(struct logger *g, uint64_t *lost)
{
    if (*lost > 0 && !g->file.failed) {
        log_line(LOG_LEVEL_WARNING, "log: %llu lines dropped, the output is too slow",
                 (unsigned long long)*lost);
        *lost = 0;
    }
}

static void *
logger_main(void *arg)
{
    struct logger *g = arg;
    uint64_t lost = 0;
    bool stop = false;

    (void)pthread_setname_np(pthread_self(), "mp-log");
    while (!stop) {
        struct lines *full;
        bool reopen;

        pthread_mutex_lock(&g->lock);
        while (!g->stop && !g->reopen && g->filling->used == 0) {
            pthread_cond_wait(&g->changed, &g->lock);
        }
        full = g->filling;
        g->filling = g->writing;
        g->writing = full;
        lost += g->lost;
        reopen = g->reopen;
        stop = g->stop && full->used == 0 && g->lost == 0;
        g->lost = 0;
        g->reopen = false;
        pthread_mutex_unlock(&g->lock);
        lost += file_write(&g->file, full->bytes, full->used);
        full->used = 0;
        lost_log(g, &lost);
        if (reopen && !file_open(&g->file)) {
            file_complain(&g->file, "open");
        }
    }
    return NULL;
}

/* The output function of base/log.h. */
static void
logger_put(const char *line, size_t n)
{
    struct logger *g = &logger;
    struct lines *l;

    pthread_mutex_lock(&g->lock);
    l = g->filling;
    if (!g->started) {
        g->lost += file_write(&g->file, line, n); /* no event loop runs yet */
    } else if (n <= sizeof l->bytes - l->used) {
        memcpy(l->bytes + l->used, line, n);
        l->used += n;
        if (l->used == n) {
            pthread_cond_signal(&g->changed);
        }
    } else {
        g->lost++;
    }
    pthread_mutex_unlock(&g->lock);
}

/* -- for main ---------------------------------------------------------------------------------- */

/* The working directory may change later. */
static err_t
path_set(char out[PATH_ROOM], const char *path, struct err_detail *d)
{
    char here[4096] = "";

    if (path[0] != '/' && (getcwd(here, sizeof here - 1) == NULL || here[0] != '/')) {
        return err_set(d, ERR_IO, "cannot resolve the path of the log file %.200s: %s", path,
                       strerror(errno));
    }
    snprintf(out, PATH_ROOM, "%s%s%s", here, here[0] != '\0' ? "/" : "", path);
    return ERR_OK;
}

/* Opens the file as the unprivileged user (-1: the current one).  That user may control the
 * directory, and a symbolic link there must not open a file of root. */
static bool
file_open_as(struct file *f, uid_t owner, gid_t group)
{
    bool changes = owner != (uid_t)-1, done;
    uid_t uid = geteuid();
    gid_t gid = getegid();

    if (changes &&
        ((setgroups(1, &group) < 0 && errno != EPERM) || setegid(group) < 0 ||
         seteuid(owner) < 0)) {
        return false;
    }
    done = file_open(f);
    if (changes) {
        int error = errno;

        if (seteuid(uid) < 0 || setegid(gid) < 0) {
            return false;
        }
        errno = error;
    }
    return done;
}

static err_t
file_begin(struct file *f, const struct settings_log *s, uid_t owner, gid_t group,
           struct err_detail *d)
{
    err_t e = path_set(f->path, s->log_file, d);

    if (e) {
        return e;
    }
    f->fd = -1;
    f->size_max = s->log_rotate;
    f->kept = (unsigned)s->log_keep;
    if (!file_open_as(f, owner, group)) {
        return err_set(d, ERR_IO, "cannot open the log file %.200s: %s", s->log_file,
                       strerror(errno));
    }
    return ERR_OK;
}

err_t
logger_open(const struct settings_log *s, uid_t owner, gid_t group, struct err_detail *d)
{
    struct logger *g = &logger;
    bool to_file = s->log_file[0] != '\0';

    g->file = (struct file){ .fd = STDERR_FILENO };
    if (to_file) {
        err_t e = file_begin(&g->file, s, owner, group, d);

        if (e) {
            return e;
        }
    }
    g->opened = true;
    g->form = s->log_format == SETTINGS_LOG_JSON ? LOG_FORM_JSON
              : to_file || !log_to_journal()     ? LOG_FORM_DATED
                                                 : LOG_FORM_PLAIN;
    /* Startup errors on standard error need no timestamp. */
    log_set_output(g->form == LOG_FORM_DATED && !to_file ? LOG_FORM_PLAIN : g->form, logger_put);
    panic_set_log(to_file ? g->file.fd : -1);
    return ERR_OK;
}

err_t
logger_start(struct err_detail *d)
{
    struct logger *g = &logger;

    pthread_mutex_lock(&g->lock);
    g->stop = g->reopen = false;
    g->filling = &g->lines[0];
    g->writing = &g->lines[1];
    g->started = thread_start(&g->id, logger_main, g);
    pthread_mutex_unlock(&g->lock);
    log_set_output(g->form, logger_put);
    return g->started ? ERR_OK
                      : err_set(d, ERR_NOMEM, "cannot start the log thread");
}

bool
logger_has_file(void)
{
    return logger.opened && logger.file.path[0] != '\0';
}

void
logger_reopen(void)
{
    struct logger *g = &logger;

    if (logger_has_file()) {
        pthread_mutex_lock(&g->lock);
        g->reopen = true;
        pthread_cond_signal(&g->changed);
        pthread_mutex_unlock(&g->lock);
    }
}

void
logger_stop(void)
{
    struct logger *g = &logger;
    struct timespec until;
    bool idle = true;

    if (g->started) {
        pthread_mutex_lock(&g->lock);
        g->stop = true;
        pthread_cond_signal(&g->changed);
        pthread_mutex_unlock(&g->lock);
        clock_gettime(CLOCK_REALTIME, &until);
        until.tv_sec += STOP_SECONDS;
        idle = pthread_timedjoin_np(g->id, NULL, &until) == 0;
    }
    log_set_output(LOG_FORM_PLAIN, NULL);
    panic_set_log(-1);
    if (idle && logger_has_file()) {
        (void)close(g->file.fd);
    }
    g->opened = false;
}
