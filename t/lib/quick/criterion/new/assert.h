/*
 * assert.h - stands in for Criterion's header of this name in the debug build of contrib/check.
 *
 * Each of Criterion's assertions expands to a kilobyte of code, which doubles the time to compile
 * the unit tests.  These give the same verdicts; t/integration/assertions.py compares the two.  All
 * other builds use Criterion's.  A tag or criterion that is missing here does not compile.
 */
#pragma once
#pragma GCC system_header
#include <criterion/criterion.h>
#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define QUICK_TYPE_chr   char
#define QUICK_TYPE_dbl   double
#define QUICK_TYPE_flt   float
#define QUICK_TYPE_i32   int32_t
#define QUICK_TYPE_i64   int64_t
#define QUICK_TYPE_int   int
#define QUICK_TYPE_llong long long
#define QUICK_TYPE_long  long
#define QUICK_TYPE_ptr   void *
#define QUICK_TYPE_str   char *
#define QUICK_TYPE_sz    size_t
#define QUICK_TYPE_u8    uint8_t
#define QUICK_TYPE_u16   uint16_t
#define QUICK_TYPE_u32   uint32_t
#define QUICK_TYPE_u64   uint64_t
#define QUICK_TYPE_uint  unsigned

enum quick_order { QUICK_LESS = 1, QUICK_SAME = 2, QUICK_MORE = 4, QUICK_UNORDERED = 8 };

/* The operands of the comparison that has failed in this assertion, or "". */
static thread_local char quick_values[4096];

#define QUICK_COMPARER(name, type, format)                                                         \
    static inline bool name(type a, type b, int wanted)                                            \
    {                                                                                              \
        int order = (a < b) * QUICK_LESS + (a == b) * QUICK_SAME + (a > b) * QUICK_MORE;           \
                                                                                                   \
        order = order != 0 ? order : QUICK_UNORDERED;                                              \
        if ((order & wanted) == 0) {                                                               \
            snprintf(quick_values, sizeof quick_values, "\n" format "\n" format, a, b);            \
        }                                                                                          \
        return (order & wanted) != 0;                                                              \
    }
QUICK_COMPARER(quick_signed, intmax_t, "%jd")
QUICK_COMPARER(quick_unsigned, uintmax_t, "%ju")
QUICK_COMPARER(quick_real, double, "%.17g")
QUICK_COMPARER(quick_pointer, const void *, "%p")

static inline bool
quick_string(const char *a, const char *b, int wanted)
{
    if (quick_signed(strcmp(a, b), 0, wanted)) {
        return true;
    }
    snprintf(quick_values, sizeof quick_values, "\n\"%.2000s\"\n\"%.2000s\"", a, b);
    return false;
}

static inline bool
quick_near_dbl(double a, double b, double epsilon)
{
    return (a - b <= epsilon && b - a <= epsilon) || quick_real(a, b, QUICK_SAME);
}

/* clang-format off */
#define QUICK_COMPARER_OF(value) _Generic(value, char *: quick_string, void *: quick_pointer,      \
    double: quick_real, float: quick_real, uint64_t: quick_unsigned, default: quick_signed)
/* clang-format on */

/* Evaluates the operands from left to right, and converts them to the tag's type. */
#define QUICK_COMPARE(tag, a, b, wanted)                                                           \
    __extension__({                                                                                \
        QUICK_TYPE_##tag quick_a = a;                                                              \
        QUICK_TYPE_##tag quick_b = b;                                                              \
        QUICK_COMPARER_OF(quick_a)(quick_a, quick_b, wanted);                                      \
    })

#define eq(tag, a, b)                  QUICK_COMPARE(tag, a, b, QUICK_SAME)
#define ne(tag, a, b)                  QUICK_COMPARE(tag, a, b, ~QUICK_SAME)
#define lt(tag, a, b)                  QUICK_COMPARE(tag, a, b, QUICK_LESS)
#define le(tag, a, b)                  QUICK_COMPARE(tag, a, b, QUICK_LESS | QUICK_SAME)
#define ge(tag, a, b)                  QUICK_COMPARE(tag, a, b, ~QUICK_LESS)
#define zero(tag, a)                   QUICK_COMPARE(tag, a, 0, QUICK_SAME)
#define not(criterion)                 (!(criterion))
#define epsilon_eq(tag, a, b, epsilon) quick_near_##tag(a, b, epsilon)

__attribute__((format(printf, 5, 6))) static inline void
quick_fail(bool ends, const char *file, unsigned line, const char *text, const char *format, ...)
{
    char why[2048], message[8192];
    va_list args;

    va_start(args, format);
    vsnprintf(why, sizeof why, format, args);
    va_end(args);
    snprintf(message, sizeof message, "%.1000s%s%s", text, why, quick_values);
    criterion_send_assert(
        &(struct criterion_assert_stats){ .message = message, .file = file, .line = line });
    if (ends) {
        criterion_abort_test();
    }
}

/* As in Criterion, only the value 1 passes. */
#define QUICK_ASSERT(ends, text, criterion, ...)                                                   \
    do {                                                                                           \
        quick_values[0] = '\0';                                                                    \
        int quick_verdict = criterion;                                                             \
        if (quick_verdict != 1) {                                                                  \
            quick_fail(ends, __FILE__, __LINE__, text, " " __VA_ARGS__);                           \
        }                                                                                          \
    } while (0)

#undef cr_assert
#undef cr_expect
#define cr_assert(criterion, ...) QUICK_ASSERT(true, #criterion, (criterion), __VA_ARGS__)
#define cr_expect(criterion, ...) QUICK_ASSERT(false, #criterion, (criterion), __VA_ARGS__)
#define cr_fatal(...)                                                                              \
    (quick_fail(false, __FILE__, __LINE__, "", " " __VA_ARGS__), criterion_abort_test())
