/*
 * tracepoints.h - marks in the code for tracers such as bpftrace, perf and systemtap.
 *
 * A mark is one instruction that does nothing until somebody looks.  Where <sys/sdt.h> was missing
 * when the node was built there are none.
 */
#pragma once
#ifdef MAGPIE_PROBES
#include <sys/sdt.h>
#ifdef __clang__ /* it takes what that header's macros do for ours */
#pragma clang diagnostic ignored "-Wgnu-zero-variadic-macro-arguments"
#endif
#endif

/* How many arguments each has: PROBE() of a name that is not in the table does not compile. */
enum probe_arguments {
#define TRACEPOINT(name, count, ...) PROBE_ARGUMENTS_##name = (count),
#include "types/tracepoints.def"
};

#define PROBE_COUNT(...) PROBE_FIFTH(__VA_ARGS__, 4, 3, 2, 1, 0)
#define PROBE_FIFTH(a, b, c, d, n, ...) n
#define PROBE_OF(count)                 PROBE_JOIN(count)
#define PROBE_JOIN(count)               STAP_PROBE##count

/* Integers and pointers only; they are looked at where they are. */
#ifdef MAGPIE_PROBES
#define PROBE(name, ...)                                                                           \
    do {                                                                                           \
        _Static_assert((int)PROBE_ARGUMENTS_##name == PROBE_COUNT(__VA_ARGS__), "see probes.def"); \
        PROBE_OF(PROBE_COUNT(__VA_ARGS__))(magpied, name, __VA_ARGS__);                            \
    } while (0)
#else
#define PROBE(name, ...)                                                                           \
    _Static_assert((int)PROBE_ARGUMENTS_##name == PROBE_COUNT(__VA_ARGS__), "see probes.def")
#endif
