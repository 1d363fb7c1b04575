/*
 * server_process.h - starts and stops a server process and reads its CPU time and memory use.
 *
 * The server's output is captured for error reports. Start and stop from one thread only.
 */
#pragma once
#include "base/clock.h"
#include "base/err.h"
#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>
#include <sys/types.h>

struct cpu_affinity;

#define SERVER_PROCESS_MAX 16 /* running at once */

struct server_process {
    pid_t pid;       /* 0: none, or ended */
    int   status;    /* from waitpid(), once ended */
    int   said;      /* descriptor of the captured output, or -1 */
    char  place[32]; /* "127.0.0.1:PORT" */
};

/* Initial value; allows the other calls before server_process_start(). */
#define SERVER_PROCESS_NONE ((struct server_process){ .said = -1 })

/*
 * Runs a shell command on the given cores (NULL: any) and waits up to a minute until it accepts
 * connections on a free port of 127.0.0.1. The port replaces every "{port}"; if there is none, "-l
 * 127.0.0.1 -p PORT" is appended.
 *
 * The command must work after exec ("env A=1 server", not "A=1 server"), because that process is
 * measured. It dies with this process. On failure *p can still be queried and stopped.
 */
MUST_CHECK err_t server_process_start(struct server_process *p, const char *command,
                                      const struct cpu_affinity *cores, struct err_detail *d);
/* True if the command has "{resp_port}" in place of "{port}". */
bool server_process_speaks_resp(const char *command);
/* Sends SIGTERM, then SIGKILL after five seconds. A process that is not running is allowed. */
void server_process_stop(struct server_process *p);
/* Makes SIGINT, SIGTERM and SIGHUP stop the servers before they terminate this process. */
void server_process_guard(void);

/* True if the process has exited or exits within the timeout. */
bool server_process_ended(struct server_process *p, usec_t timeout);
/* Describes the exit: "ended with status 1". */
void server_process_describe_end(const struct server_process *p, char *out, size_t size);
/* Prints the last lines of the server's output, each with the prefix. */
void server_process_print_said(const struct server_process *p, const char *prefix, FILE *out);

/*
 * Reads the user and system time of all threads, including finished ones. Uses the scheduler's
 * clock, because /proc/PID/stat has 10 ms steps. A running thread counts up to its last tick, at
 * most 4 ms ago with HZ=250.
 */
MUST_CHECK err_t server_process_cpu(pid_t pid, usec_t *ret, struct err_detail *d);
/* Reads the exact RSS in bytes. /proc/PID/status would lag by some pages per core. */
MUST_CHECK err_t server_process_rss(pid_t pid, uint64_t *ret, struct err_detail *d);
/* The same without the pages of files on disks, which the kernel may drop at any time. */
MUST_CHECK err_t server_process_data(pid_t pid, uint64_t *ret, struct err_detail *d);
