/*
 * thread_team.h - runs one function in several threads at once, and waits for all of them.
 *
 * The threads take turns, so each does the same share of the work. Between two runs they sleep, and
 * the caller may use whatever they have used. One thread makes all calls.
 *
 * Tested in t/unit/daemon/os/thread_team.c.
 */
#pragma once

struct thread_team;

/* index: of the thread in its team. */
typedef void thread_team_fn(void *arg, unsigned index);

/* Starts the threads NAME-0 and so on. Stores the name. Returns NULL if one cannot be started. */
struct thread_team *thread_team_start(const char *name, unsigned count);
/* Calls fn in so many of the threads, and returns when all calls have. */
void thread_team_run(struct thread_team *team, unsigned count, thread_team_fn *fn, void *arg);
/* Ends the threads and frees the team. NULL is allowed. */
void thread_team_stop(struct thread_team *team);
