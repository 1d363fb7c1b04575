/*
 * load_thread.h - generates and schedules the requests of one benchmark thread.
 *
 * Requests come from the operation mix, the prefill or a trace. In a closed loop, a connection
 * sends whenever it has fewer than depth requests in flight. In an open loop, requests are due at
 * times independent of the server and wait for a free connection. Their latency counts from the due
 * time. Tested in t/system/bench.py.
 */
#pragma once
#include "bench/load/incr_check.h"
#include "bench/load/load_conn.h"
#include "bench/load/load_options.h"
#include "bench/load/pace.h"
#include "bench/load/result.h"
#include "bench/workload/trace.h"
#include <pthread.h>
#include <stdbool.h>
#include <stdint.h>

#define LOAD_THREAD_FOR_EVER INT64_MAX

/* Shared by the threads of a load. Read-only while they run. */
struct load_thread_shared {
    const struct load_options *plan;
    const struct connector    *way;
    const struct keyspace     *keys;
    struct incr_check         *counters; /* NULL: not verified */
    unsigned                   count;    /* of threads */
    nsec_t                     begin;    /* approximate start of the warm-up */
    nsec_t                     measure;  /* replies count from this time on */
    nsec_t                     end;      /* or LOAD_THREAD_FOR_EVER */
    bool                       fills;    /* true for a prefill */
    int                        stop_fd;  /* readable: stop now */
    int                        done_fd;  /* eventfd; each finished thread adds 1 */
};

/* One thread's state. */
struct load_thread {
    struct load_thread_shared *shared;
    unsigned                 index;     /* of shared->count */
    pthread_t                thread;    /* for the owner */
    struct load_conn_pool    pool;
    struct rng               rng;
    struct pace              pace;
    struct trace            *trace;
    struct trace_record record;         /* the next trace record */
    uint64_t                 record_hash;
    bool                     has_record, has_base;
    nsec_t                   base;      /* time of the trace's first record */
    uint64_t                 left;      /* requests still to be made */
    /* keys or counters to be stored; see load_options.h */
    uint64_t                 fill_next, fill_end;
    bool                     exhausted; /* true if no requests are left */
    bool                     stopped;   /* true once stop_fd was readable */
    int                      timer_fd;
    nsec_t                   timer_at;  /* 0: disarmed */
    struct load_conn        *ready_first, *ready_last; /* open loop: connections with room */
    struct load_conn       **dirty;     /* connections with data to send */
    unsigned                 dirty_count;
    struct load_result       result;
    struct err_detail        detail;
    err_t                    error;
    nsec_t                   began, ended; /* the measured interval */
    nsec_t                   cpu;       /* this thread's CPU time in that interval */
};

/* Connects. index is below shared->count. Stores shared; it must outlive l. */
MUST_CHECK err_t load_thread_open(struct load_thread *l, struct load_thread_shared *shared,
                                  unsigned index);
/* Call once after load_thread_open(), also if that has failed. */
void load_thread_close(struct load_thread *l);
/* Thread function. Runs the load, sets error, result and times, and returns its argument. */
void *load_thread_run(void *worker);
