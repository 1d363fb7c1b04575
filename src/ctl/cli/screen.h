/*
 * screen.h - redraws text in place on a terminal and waits for key presses.
 *
 * Appends the text instead if standard output is not a terminal. Tested in
 * t/integration/shell_terminal.py.
 */
#pragma once
#include "base/clock.h"
#include "base/slice.h"
#include <stdbool.h>
#include <termios.h>

struct screen {
    bool           draws;    /* true if standard output is a terminal */
    bool           has_keys; /* true if standard input is also a terminal */
    struct termios before;
    unsigned       lines;    /* drawn above the cursor */
};

/* Disables line buffering and echo until screen_end(). */
void screen_begin(struct screen *l);
void screen_end(struct screen *l);
/* Returns the number of lines that screen_show() can draw; at least 1. */
unsigned screen_room(const struct screen *l);
/* Replaces the previous lines. Clips the text to the screen. */
void screen_show(struct screen *l, struct slice text);

enum screen_event {
    SCREEN_TIME,  /* timeout */
    SCREEN_READY, /* fd can be read */
    SCREEN_QUIT,  /* q, Escape or Ctrl-C was pressed */
};
/* Waits for an event. With fd -1, waits only for keys and the timeout. */
enum screen_event screen_wait(struct screen *l, int fd, usec_t time);
