/*
 * flow_window.c - tests which size a window finds on paths of given speed and length.
 */
#include "node/core/flow_window.h"
#include <criterion/criterion.h>
#include <criterion/new/assert.h>
#include <stdlib.h>

#define PIECE 1000u /* bytes */

/* Keeps the window full, and returns its size after many round trips. */
static uint32_t
size_found(unsigned kind, usec_t round_trip, unsigned bytes_per_ms)
{
    struct flow_window f = { .flight = PIECE };

    flow_window_end(&f, (struct flow_window_charge){ PIECE, kind }, round_trip);
    for (unsigned i = 0; i < 100000; i++) {
        while (flow_window_has_room(&f)) {
            f.flight += PIECE;
        }
        usec_t queued = (usec_t)f.flight * USEC_PER_MSEC / bytes_per_ms;

        flow_window_end(&f, (struct flow_window_charge){ PIECE, kind },
                        queued > round_trip ? queued : round_trip);
    }
    return flow_window_size(&f);
}

Test(flow_window, size_follows_what_the_path_does_within_the_target)
{
    static const struct {
        unsigned kind, round_trip_ms, bytes_per_ms, least, most;
        const char *why;
    } rows[] = {
        { FLOW_WINDOW_WRITE, 0, 10000, 100000, 120000, "10 ms of work" },
        { FLOW_WINDOW_AWAITED, 0, 10000, 500000, 520000, "sessions get more" },
        { FLOW_WINDOW_REPAIR, 0, 10000, 50000, 70000, "repair gets less" },
        { FLOW_WINDOW_WRITE, 40, 10000, 900000, 920000, "distance does not leave the path idle" },
        { FLOW_WINDOW_WRITE, 0, 10, FLOW_WINDOW_MIN, FLOW_WINDOW_MIN, "some work always goes" },
        { FLOW_WINDOW_WRITE, 0, 10000000, FLOW_WINDOW_MAX, FLOW_WINDOW_MAX, "memory is bounded" },
    };

    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        uint32_t size =
            size_found(rows[i].kind, rows[i].round_trip_ms * USEC_PER_MSEC, rows[i].bytes_per_ms);

        cr_expect(size >= rows[i].least && size <= rows[i].most, "%s: %u", rows[i].why, size);
    }
}

Test(flow_window, light_load_brings_it_back_to_the_usual_size)
{
    static const uint32_t from[] = { FLOW_WINDOW_MIN, FLOW_WINDOW_MAX };

    for (size_t i = 0; i < 2; i++) {
        struct flow_window f = { .growth = (int32_t)from[i] - (int32_t)FLOW_WINDOW_USUAL };

        for (unsigned n = 0; n < 100000; n++) {
            f.flight = PIECE;
            flow_window_end(&f, (struct flow_window_charge){ PIECE, 0 }, 100);
        }
        cr_expect(lt(int, abs(f.growth), 2 * (int)PIECE), "from %u", from[i]);
    }
}
