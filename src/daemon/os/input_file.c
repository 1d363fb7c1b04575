#define _GNU_SOURCE /* memfd_create() */
#include "daemon/os/input_file.h"
#include "base/panic.h"
#include "daemon/os/thread.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#define READ_WAIT   (500 * USEC_PER_MSEC)
#define BYTES_MAX   ((off_t)64 << 20) /* above the limit of every format */
#define CHUNK_BYTES 16384

/* One access to a file.  Belongs to the caller, or to its thread once the caller has given up. */
struct access {
    char path[PATH_MAX];
    bool opens;
    int fd, error;
    struct stat st;
    bool has_ended, hangs;
    pthread_cond_t ended;
    struct access *next; /* that hangs */
};

static thread_local bool limits_waits;
/* Protects the list, and has_ended and hangs of each access. */
static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static struct access *hanging;

void
input_file_limit_waits(void)
{
    limits_waits = true;
}

/* -- mp-read ----------------------------------------------------------------------------------- */

/* Returns 0 or errno. */
static int
bytes_copy(int from, int to)
{
    char bytes[CHUNK_BYTES];
    int error = 0;
    ssize_t len;

    for (off_t at = 0; error == 0 && (len = read(from, bytes, sizeof bytes)) != 0; at += len) {
        if (len < 0) {
            error = errno;
        } else if (at + len > BYTES_MAX) {
            error = EFBIG;
        } else if (pwrite(to, bytes, (size_t)len, at) != len) {
            error = ENOMEM;
        }
    }
    explicit_bzero(bytes, sizeof bytes); /* passwords and keys */
    return error;
}

/* Sets a->fd to a copy of the file, or to a pipe or device itself.  Returns 0 or errno. */
static int
access_open(struct access *a)
{
    int file = open(a->path, O_RDONLY | O_CLOEXEC | O_NONBLOCK);
    int error = file < 0 || fstat(file, &a->st) < 0 ? errno : 0;

    if (error == 0 && !S_ISREG(a->st.st_mode)) {
        a->fd = file;
        return 0;
    }
    if (error == 0) {
        a->fd = memfd_create("input", MFD_CLOEXEC);
        error = a->fd < 0 ? errno : bytes_copy(file, a->fd);
    }
    if (error == 0 && fchmod(a->fd, a->st.st_mode & 0666) < 0) {
        error = errno;
    }
    if (file >= 0) {
        (void)close(file);
    }
    return error;
}

static void
access_free(struct access *a)
{
    if (a->fd >= 0) {
        (void)close(a->fd);
    }
    (void)pthread_cond_destroy(&a->ended);
    free(a);
}

static void *
access_main(void *arg)
{
    struct access *a = arg, **link = &hanging;

    thread_begin("mp-read");
    if (a->opens) {
        a->error = access_open(a);
    } else if (stat(a->path, &a->st) < 0) {
        a->error = errno;
    }
    (void)pthread_mutex_lock(&lock);
    bool is_given_up = a->hangs;

    a->has_ended = true;
    (void)pthread_cond_signal(&a->ended);
    if (is_given_up) {
        while (*link != a) {
            link = &(*link)->next;
        }
        *link = a->next;
    }
    (void)pthread_mutex_unlock(&lock);
    if (is_given_up) {
        access_free(a);
    }
    panic_thread_stop();
    return NULL;
}

/* -- the event loop ---------------------------------------------------------------------------- */

static bool
path_hangs(const char *path)
{
    bool ret = false;

    (void)pthread_mutex_lock(&lock);
    for (const struct access *a = hanging; a != NULL && !ret; a = a->next) {
        ret = strcmp(a->path, path) == 0;
    }
    (void)pthread_mutex_unlock(&lock);
    return ret;
}

/* Returns false if the access has not ended in time.  Its thread then frees it. */
static bool
access_await(struct access *a, pthread_t thread)
{
    usec_t end = clock_now() + READ_WAIT;

    (void)pthread_mutex_lock(&lock);
    while (!a->has_ended && clock_now() < end) {
        thread_cond_wait(&a->ended, &lock, end - clock_now());
    }
    bool ret = a->has_ended;

    if (!ret) {
        a->hangs = true;
        a->next = hanging;
        hanging = a;
    }
    (void)pthread_mutex_unlock(&lock);
    (void)(ret ? pthread_join(thread, NULL) : pthread_detach(thread));
    return ret;
}

/* ret_fd: NULL to open nothing.  Returns 0 or errno. */
static int
access_run(const char *path, struct stat *ret, int *ret_fd)
{
    size_t len = strlen(path);
    struct access *a;
    pthread_t thread;
    int error;

    if (len >= sizeof a->path) {
        return ENAMETOOLONG;
    }
    if (path_hangs(path)) {
        return ETIMEDOUT;
    }
    if ((a = calloc(1, sizeof *a)) == NULL) {
        return ENOMEM;
    }
    memcpy(a->path, path, len + 1);
    a->opens = ret_fd != NULL;
    a->fd = -1;
    thread_cond_init(&a->ended);
    if (!thread_start(&thread, access_main, a)) {
        a->error = EAGAIN;
    } else if (!access_await(a, thread)) {
        return ETIMEDOUT;
    }
    error = a->error;
    *ret = a->st;
    if (error == 0 && ret_fd != NULL) {
        *ret_fd = a->fd;
        a->fd = -1;
    }
    access_free(a);
    return error;
}

int
input_file_open(const char *path, int flags)
{
    struct stat unused;
    int fd = -1;

    if (!limits_waits) {
        return open(path, O_RDONLY | O_CLOEXEC | flags);
    }
    errno = access_run(path, &unused, &fd);
    return fd;
}

int
input_file_stat(const char *path, struct stat *ret)
{
    if (!limits_waits) {
        return stat(path, ret);
    }
    errno = access_run(path, ret, NULL);
    return errno == 0 ? 0 : -1;
}
