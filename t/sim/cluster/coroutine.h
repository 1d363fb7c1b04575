/*
 * coroutine.h - runs blocking code on a stack of its own, in turns with the simulator.
 *
 * Only one side runs at a time, so a seed still determines the whole run.
 */
#pragma once

struct coroutine;

/* The first coroutine_resume() calls body(). */
struct coroutine *coroutine_new(void (*body)(void *arg), void *arg);
/* The body must have returned, or never have begun. */
void coroutine_free(struct coroutine *c);
/* Runs the body until it yields. Returns false if it has returned instead. */
bool coroutine_resume(struct coroutine *c);
/* Within the body: returns from coroutine_resume(). */
void coroutine_yield(struct coroutine *c);
/* True while the body runs. */
bool coroutine_is_running(const struct coroutine *c);
