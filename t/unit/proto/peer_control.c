/* Pins the bytes of the small messages between nodes, which released versions read. */
#include "proto/peer_control.h"

#include <criterion/criterion.h>
#include <stdio.h>

static void
bytes_expect(struct peer_frame f, const char *want)
{
    /* type, flags, body_len, id, ring, count, first, deadline_ms, origin */
    static const unsigned char at[] = { 2, 3, 4, 8, 16, 24, 26, 28, 32, 36 };
    char bytes[PEER_HEADER], text[200];
    size_t len = 0;

    peer_write_header(&f, bytes);
    for (size_t i = 0; i + 1 < sizeof at; i++) {
        unsigned long long field = 0;

        memcpy(&field, bytes + at[i], at[i + 1] - at[i]);
        len += (size_t)snprintf(text + len, sizeof text - len, " %llu", field);
    }
    cr_expect_str_eq(text + 1, want);
}

/* Also reads the frame, and writes it again. */
#define PIN(kind, want, ...)                                                                       \
    do {                                                                                           \
        struct peer_frame f = peer_control_write_##kind(&(struct peer_##kind){ __VA_ARGS__ });     \
        struct peer_##kind read = peer_control_read_##kind(&f);                                    \
        bytes_expect(f, want);                                                                     \
        bytes_expect(peer_control_write_##kind(&read), want);                                      \
    } while (0)

Test(peer_control, ping_and_pong_keep_their_bytes)
{
    PIN(ping, "4 1 0 1 2 0 0 4 3", .id = 1, .from = 2, .cpu = 3, .traffic = 4, .wants_hits = true);
    PIN(ping, "4 2 9 0 0 5 0 0 0", .is_gateway = true, .worker = 5, .body_len = 9);
    PIN(ping, "4 4 0 0 0 0 0 0 0", .watches = true);
    PIN(ping, "4 32 0 0 0 0 0 0 0", .is_unrestricted = true);
    PIN(pong, "5 1 0 1 3 2 6 5 4", .id = 1, .fault = 2, .concerns = 3, .ring = 4, .lag_ms = 5,
        .round_trip_ms = 6, .is_busier = true);
    PIN(pong, "5 2 20 0 0 0 0 0 0", .is_cut_off = true, .body_len = 20);
}

Test(peer_control, pull_lookup_and_found_keep_their_bytes)
{
    PIN(pull, "17 0 0 1 3 0 2 0 0", .frame = 1, .index = 2, .bytes = 3);
    PIN(pull, "17 1 0 1 0 0 0 0 0", .kind = PEER_PULL_DROP, .frame = 1);
    PIN(pull, "17 2 0 1 4 0 0 0 0", .kind = PEER_PULL_SHARE, .frame = 1, .to_frame = 4);
    PIN(lookup, "15 0 8 0 3 1 0 0 2", .count = 1, .from = 2, .ring = 3);
    PIN(lookup, "10 0 8 0 2 1 0 0 2", .kind = PEER_LOOKUP_HOT, .count = 1, .from = 2, .ring = 3);
    PIN(lookup, "15 6 0 0 3 0 0 0 0", .kind = PEER_LOOKUP_KEPT, .ring = 3, .evicts = true);
    PIN(lookup, "15 8 0 4 3 0 0 0 0", .kind = PEER_LOOKUP_GONE, .ring = 3, .as_of = 4);
    PIN(found, "16 0 0 0 0 2 1 0 0", .count = 2, .present = 1);
    PIN(found, "16 8 0 0 0 2 0 0 0", .is_gone = true, .count = 2);
    PIN(found, "16 2 18 3 4 2 0 0 0", .is_each = true, .count = 2, .ring = 3, .as_of = 4);
}
