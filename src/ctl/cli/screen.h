/*
 * screen.h - text on the terminal that takes the place of what was there before, until a key ends
 * it.
 *
 * Where standard output is no terminal, text is printed one after the other and nothing is drawn.
 */
#pragma once
#include "base/clock.h"
#include "base/slice.h"
#include <stdbool.h>
#include <termios.h>

struct screen {
    bool           draws;    /* standard output is a terminal */
    bool           has_keys; /* and standard input is one, too */
    struct termios before;
    unsigned       lines;    /* that were drawn, and are above the cursor */
};

/* Keys come one by one from now on, without being shown. */
void screen_begin(struct screen *l);
void screen_end(struct screen *l);
/* Draws whole lines in place of the last ones; what does not fit onto the screen is left out. */
void screen_show(struct screen *l, struct slice text);

enum screen_event {
    SCREEN_TIME,  /* it is over */
    SCREEN_READY, /* fd can be read */
    SCREEN_QUIT,  /* q, Escape or Ctrl-C was pressed */
};
/* Waits for so long at most; fd -1: for nothing but keys. */
enum screen_event screen_wait(struct screen *l, int fd, usec_t time);
