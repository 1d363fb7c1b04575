/*
 * tracepoints.h - provides USDT tracepoints for bpftrace, perf and systemtap.
 *
 * A tracepoint is one no-op instruction until a tracer attaches. A build without <sys/sdt.h> has
 * none. Tested in t/system/tracepoints.py.
 */
#pragma once
#ifdef MAGPIE_PROBES
#include <sys/sdt.h>
#ifdef __clang__ /* clang warns about that header's macros where they are used */
#pragma clang diagnostic ignored "-Wgnu-zero-variadic-macro-arguments"
#endif
#endif

/* Argument counts. PROBE() of a name that is not in the table does not compile. */
enum probe_arguments {
#define TRACEPOINT(name, count, ...) PROBE_ARGUMENTS_##name = (count),
#include "types/tracepoints.def"
};

#define PROBE_COUNT(...) PROBE_FIFTH(__VA_ARGS__, 4, 3, 2, 1, 0)
#define PROBE_FIFTH(a, b, c, d, n, ...) n
#define PROBE_OF(count)                 PROBE_JOIN(count)
#define PROBE_JOIN(count)               STAP_PROBE##count

/* Arguments must be integers or pointers; the tracer reads them in place. */
#ifdef MAGPIE_PROBES
#define PROBE(name, ...)                                                                           \
    do {                                                                                           \
        _Static_assert((int)PROBE_ARGUMENTS_##name == PROBE_COUNT(__VA_ARGS__), "see the table");  \
        PROBE_OF(PROBE_COUNT(__VA_ARGS__))(magpied, name, __VA_ARGS__);                            \
    } while (0)
#else
#define PROBE(name, ...)                                                                           \
    _Static_assert((int)PROBE_ARGUMENTS_##name == PROBE_COUNT(__VA_ARGS__), "see the table")
#endif
