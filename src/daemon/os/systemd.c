#include "daemon/os/systemd.h"
#include "base/log.h"
#include "base/num.h"

#include <errno.h>
#include <limits.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#define SYSTEMD_FIRST_FD 3
#define SYSTEMD_HELD     "magpie-held" /* also in magpied-gateway.socket */

/* A small number in decimal, or -1. */
static long
number_parse(const char *text)
{
    uint64_t n;
    bool is_number = text != NULL && num_token_u64(slice_of(text, strlen(text)), &n);

    return is_number && n <= LONG_MAX ? (long)n : -1;
}

void
systemd_sockets(struct systemd_sockets *ret_held, struct systemd_sockets *ret_others)
{
    bool is_ours = number_parse(getenv("LISTEN_PID")) == (long)getpid();
    long count = is_ours ? number_parse(getenv("LISTEN_FDS")) : 0;
    const char *names = getenv("LISTEN_FDNAMES");

    names = names != NULL ? names : "";
    ret_held->count = ret_others->count = 0;
    for (int i = 0; i < count && i < SYSTEMD_SOCKETS_MAX; i++) {
        struct slice name = slice_of(names, strcspn(names, ":"));
        struct systemd_sockets *list = slice_is(name, SYSTEMD_HELD) ? ret_held : ret_others;

        list->fd[list->count++] = SYSTEMD_FIRST_FD + i;
        names += name.len + (names[name.len] == ':');
    }
    unsetenv("LISTEN_PID");
    unsetenv("LISTEN_FDS");
    unsetenv("LISTEN_FDNAMES");
}

usec_t
systemd_watchdog(void)
{
    const char *pid = getenv("WATCHDOG_PID");
    long time = number_parse(getenv("WATCHDOG_USEC"));
    bool ours = pid == NULL || number_parse(pid) == (long)getpid();

    unsetenv("WATCHDOG_PID");
    unsetenv("WATCHDOG_USEC");
    return ours && time > 0 ? (usec_t)time : 0;
}

/* Sends the state, with the control data of the message. */
static void
state_send(const char *state, struct msghdr message)
{
    const char *path = getenv("NOTIFY_SOCKET");
    struct sockaddr_un sa = { .sun_family = AF_UNIX };
    struct iovec text = { (void *)(uintptr_t)state, strlen(state) };
    size_t len = path == NULL ? 0 : strlen(path);
    int fd;

    if (len < 2 || len >= sizeof sa.sun_path || (path[0] != '/' && path[0] != '@')) {
        return;
    }
    memcpy(sa.sun_path, path, len);
    if (path[0] == '@') {
        sa.sun_path[0] = '\0'; /* an abstract name has its length instead of a NUL */
    }
    fd = socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC, 0);
    if (fd < 0) {
        return;
    }
    message.msg_name = &sa;
    message.msg_namelen = (socklen_t)(offsetof(struct sockaddr_un, sun_path) + len);
    message.msg_iov = &text;
    message.msg_iovlen = 1;
    if (sendmsg(fd, &message, MSG_NOSIGNAL) < 0) {
        log_line(LOG_LEVEL_WARNING, "systemd: cannot notify %s: %s", path, strerror(errno));
    }
    (void)close(fd);
}

void
systemd_notify(const char *state)
{
    state_send(state, (struct msghdr){ .msg_control = NULL });
}

void
systemd_hold(int fd)
{
    _Alignas(struct cmsghdr) char control[CMSG_SPACE(sizeof fd)] = "";
    struct msghdr message = { .msg_control = control, .msg_controllen = sizeof control };
    struct cmsghdr *head = CMSG_FIRSTHDR(&message);

    if (number_parse(getenv("FDSTORE")) <= 0) {
        return;
    }
    head->cmsg_level = SOL_SOCKET;
    head->cmsg_type = SCM_RIGHTS;
    head->cmsg_len = CMSG_LEN(sizeof fd);
    memcpy(CMSG_DATA(head), &fd, sizeof fd);
    state_send("FDSTORE=1\nFDNAME=" SYSTEMD_HELD, message);
}

void
systemd_release(void)
{
    if (number_parse(getenv("FDSTORE")) > 0) {
        systemd_notify("FDSTOREREMOVE=1\nFDNAME=" SYSTEMD_HELD);
    }
}

void
systemd_notify_reloading(void)
{
    char state[64];

    /* systemd compares this time with that of its signal. */
    (void)snprintf(state, sizeof state, "RELOADING=1\nMONOTONIC_USEC=%lld",
                   (long long)(clock_nsec() / NSEC_PER_USEC));
    systemd_notify(state);
}

void
systemd_notify_no_restart(const char *reason)
{
    char state[320];

    /* The unit's ExecStopPost looks for the first words.  A newline would begin another field. */
    (void)snprintf(state, sizeof state, "STATUS=not restarted: %.*s", (int)strcspn(reason, "\n"),
                   reason);
    systemd_notify(state);
}
