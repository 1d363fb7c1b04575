#include "ctl/cli/screen.h"
#include "ctl/cli/output.h"
#include <poll.h>
#include <stdio.h>
#include <sys/ioctl.h>
#include <unistd.h>

#define CTRL_C 3
#define ESCAPE 27

void
screen_begin(struct screen *l)
{
    struct termios raw;

    *l = (struct screen){ .draws = isatty(STDOUT_FILENO) };
    l->has_keys = l->draws && isatty(STDIN_FILENO) && tcgetattr(STDIN_FILENO, &l->before) == 0;
    if (l->has_keys) {
        raw = l->before;
        /* Read Ctrl-C as a key, so that it ends the display but not the shell. */
        raw.c_lflag &= ~(tcflag_t)(ICANON | ECHO | ISIG);
        raw.c_cc[VMIN] = 1;
        raw.c_cc[VTIME] = 0;
        tcsetattr(STDIN_FILENO, TCSANOW, &raw);
    }
}

void
screen_end(struct screen *l)
{
    if (l->has_keys) {
        tcsetattr(STDIN_FILENO, TCSANOW, &l->before);
    }
    l->has_keys = false;
    l->lines = 0;
}

unsigned
screen_room(const struct screen *l)
{
    struct winsize size = { .ws_row = 0 };
    bool is_known = l->draws && ioctl(STDOUT_FILENO, TIOCGWINSZ, &size) == 0 && size.ws_row > 1;

    return is_known ? size.ws_row - 1u : 1000;
}

void
screen_show(struct screen *l, struct slice text)
{
    unsigned room = screen_room(l);

    if (!l->draws) {
        output_plain(text);
        fflush(stdout);
        return;
    }
    if (l->lines > 0) {
        printf("\033[%uA\r", l->lines);
    }
    fputs("\033[J\033[?7l", stdout); /* erase below; truncate long lines instead of wrapping */
    for (l->lines = 0; text.len > 0 && l->lines < room; l->lines++) {
        struct slice line = slice_take(&text, '\n');

        printf("%.*s\n", (int)line.len, line.ptr);
    }
    fputs("\033[?7h", stdout);
    fflush(stdout);
}

enum screen_event
screen_wait(struct screen *l, int fd, usec_t time)
{
    usec_t now = clock_now(), until = now + time;

    for (; now < until; now = clock_now()) {
        struct pollfd p[] = {
            { .fd = l->has_keys ? STDIN_FILENO : -1, .events = POLLIN },
            { .fd = fd, .events = POLLIN },
        };
        usec_t left = (until - now + USEC_PER_MSEC - 1) / USEC_PER_MSEC;
        int n = poll(p, 2, left < 60000 ? (int)left : 60000);
        char key;

        if (n > 0 && p[0].revents != 0) {
            if (read(STDIN_FILENO, &key, 1) != 1 || key == 'q' || key == CTRL_C || key == ESCAPE) {
                return SCREEN_QUIT;
            }
        } else if (n > 0) {
            return SCREEN_READY;
        }
    }
    return SCREEN_TIME;
}
