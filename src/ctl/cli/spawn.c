#include "ctl/cli/spawn.h"
#include "base/clock.h"
#include <arpa/inet.h>
#include <errno.h>
#include <fcntl.h>
#include <grp.h>
#include <pwd.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#define PROGRAM  "magpied"
#define TIMEOUT (5 * USEC_PER_SEC) /* shutdown timeout */

extern char **environ;

/* -- the program ------------------------------------------------------------------------------- */

err_t
spawn_find(char ret[PATH_MAX], struct err_detail *d)
{
    const char *path = getenv("PATH");
    ssize_t len = readlink("/proc/self/exe", ret, PATH_MAX - sizeof PROGRAM);
    char *slash;

    ret[len > 0 ? len : 0] = '\0';
    slash = strrchr(ret, '/');
    if (slash) {
        memcpy(slash + 1, PROGRAM, sizeof PROGRAM);
        if (access(ret, X_OK) == 0) {
            return ERR_OK;
        }
    }
    while (path && *path != '\0') {
        size_t part = strcspn(path, ":");

        if (snprintf(ret, PATH_MAX, "%.*s/" PROGRAM, (int)part, path) < PATH_MAX && part > 0 &&
            access(ret, X_OK) == 0) {
            return ERR_OK;
        }
        path += part + (path[part] == ':');
    }
    return err_set(d, ERR_IO, PROGRAM " is neither beside magpiectl nor on the PATH");
}

bool
spawn_port_is_free(uint16_t port)
{
    const struct sockaddr_in a = { .sin_family = AF_INET,
                                   .sin_port = htons(port),
                                   .sin_addr.s_addr = htonl(INADDR_LOOPBACK) };
    static const int types[] = { SOCK_STREAM, SOCK_DGRAM };
    static const int yes = 1;
    bool is_free = true;

    for (size_t i = 0; is_free && i < 2; i++) {
        int fd = socket(AF_INET, types[i] | SOCK_CLOEXEC, 0);

        if (types[i] == SOCK_STREAM) {
            /* Ignore connections in TIME_WAIT, as magpied does. */
            setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &yes, sizeof yes);
        }
        is_free = fd >= 0 && bind(fd, (const struct sockaddr *)&a, sizeof a) == 0;
        if (fd >= 0) {
            close(fd);
        }
    }
    return is_free;
}

/* -- processes --------------------------------------------------------------------------------- */

/* Runs in the child. Drops root here, because a later user change clears PR_SET_PDEATHSIG. */
_Noreturn static void
child_become(const char *program, int program_fd, char *const *words, const struct passwd *user,
             int log, pid_t parent)
{
    int none = open("/dev/null", O_RDONLY);

    /* In a session of its own, Ctrl-C reaches only magpiectl, which stops the nodes. */
    if (setsid() < 0 || dup2(none, STDIN_FILENO) < 0 || dup2(log, STDOUT_FILENO) < 0 ||
        dup2(log, STDERR_FILENO) < 0) {
        dprintf(log, "cannot detach %s: %s\n", program, strerror(errno));
        _exit(1);
    }
    if (user && (setgroups(0, NULL) != 0 || setgid(user->pw_gid) != 0 ||
                 setuid(user->pw_uid) != 0)) {
        fprintf(stderr, "cannot execute %s: %s\n", user->pw_name, strerror(errno));
        _exit(1);
    }
    if (prctl(PR_SET_PDEATHSIG, SIGKILL) < 0) {
        dprintf(STDERR_FILENO, "prctl(): %s\n", strerror(errno));
    } else if (getppid() == parent) {
        execv(program, words);
        fexecve(program_fd, words, environ); /* the path may be accessible only to root */
        dprintf(STDERR_FILENO, "%s: %s\n", program, strerror(errno));
    }
    _exit(1);
}

err_t
spawn_start(struct spawn *s, const char *program, char *const *words, struct err_detail *d)
{
    const struct passwd *user = geteuid() == 0 ? getpwnam("nobody") : NULL;
    int program_fd = open(program, O_RDONLY | O_CLOEXEC);
    pid_t parent = getpid(), pid;

    if (s->log) {
        fclose(s->log);
    }
    *s = (struct spawn){ .log = tmpfile() };
    if (!s->log || program_fd < 0 || fcntl(fileno(s->log), F_SETFL, O_APPEND) < 0) {
        if (program_fd >= 0) {
            close(program_fd);
        }
        return err_set(d, ERR_IO, "%s: %s", program, strerror(errno));
    }
    fflush(NULL);
    pid = fork();
    if (pid == 0) {
        child_become(program, program_fd, words, user, fileno(s->log), parent);
    }
    close(program_fd);
    if (pid < 0) {
        return err_set(d, ERR_IO, "fork(): %s", strerror(errno));
    }
    s->pid = pid;
    return ERR_OK;
}

bool
spawn_is_alive(struct spawn *s, struct err_detail *d)
{
    char last[200] = "";
    long size;

    if (s->pid == 0 || waitpid(s->pid, NULL, WNOHANG) == 0) {
        return s->pid != 0;
    }
    s->pid = 0;
    fseek(s->log, 0, SEEK_END);
    size = ftell(s->log);
    fseek(s->log, size > (long)sizeof last ? size - (long)sizeof last : 0, SEEK_SET);
    last[fread(last, 1, sizeof last - 1, s->log)] = '\0';
    last[strcspn(last, "\n")] = '\0';
    (void)err_set(d, ERR_IO, "a node exited: %s", last);
    return false;
}

void
spawn_end(struct spawn *s, int signal)
{
    usec_t until = clock_now() + TIMEOUT;

    if (s->pid != 0) {
        kill(s->pid, signal);
        while (waitpid(s->pid, NULL, WNOHANG) == 0) {
            if (clock_now() > until) {
                kill(s->pid, SIGKILL);
            }
            usleep(10 * USEC_PER_MSEC);
        }
    }
    if (s->log) {
        fclose(s->log);
    }
    *s = (struct spawn){ .pid = 0 };
}
