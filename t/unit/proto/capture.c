#include "proto/capture.h"
#include <criterion/criterion.h>
#include <criterion/new/assert.h>
#include <stdlib.h>

enum { FIN = 1, SYN = 2, RST = 4, PSH = 8, ACK = 16 };
enum { REPLY = 256, OWN = 512, VLAN = 1024, FRAGMENT = 2048, PADDED = 4096 };

#define TEXT(literal) { (literal), sizeof(literal) - 1 }
#define BINARY_GET    "\x80\0\0\1\0\0\0\0\0\0\0\1\0\0\0\0\0\0\0\0\0\0\0\0k"
#define BINARY_STAT   "\x80\x10\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0"

struct packet {
    unsigned flags;
    uint32_t at; /* sequence number, relative to the first byte of data */
    struct slice data;
    size_t cut; /* bytes that the capture lacks */
};

static struct buf told; /* each command with a "|" */
static unsigned tls_count, end_count;

static void
tell(void *arg, enum capture_event e, struct capture_flow *f, struct slice command)
{
    (void)arg;
    tls_count += e == CAPTURE_TLS;
    end_count += e == CAPTURE_END && f->has_told;
    if (e == CAPTURE_COMMAND) {
        cr_assert(f->server.port == 11211 && f->server.ip[15] == 1 && addr_is_v4(&f->server));
        cr_assert(buf_add(&told, command.ptr, command.len) && buf_add(&told, "|", 1));
    }
}

static struct capture *
begin(void)
{
    struct capture *c = calloc(1, sizeof *c);

    cr_assert(c != NULL);
    c->tell = tell;
    told.len = tls_count = end_count = 0;
    return c;
}

static void
end(struct capture *c)
{
    for (size_t i = 0; i < CAPTURE_FLOWS; i++) {
        capture_end(c, &c->flow[i]);
    }
    cr_assert(c->held_bytes == 0);
    free(c);
    buf_free(&told);
}

static void
put(uint8_t *at, size_t value, size_t n)
{
    for (; n-- > 0; value >>= 8) {
        at[n] = (uint8_t)value;
    }
}

static void
add(struct capture *c, unsigned port, uint32_t first, struct packet p)
{
    static uint8_t frame[66000];
    bool is_reply = (p.flags & REPLY) != 0;
    uint8_t *ip = frame + (p.flags & VLAN ? 22 : 14), *tcp = ip + 20;

    memset(frame, 0, 128);
    put(frame + 12, 0x88a8, 2);
    put(frame + 16, 0x8100, 2);
    memset(ip, 0, 40);
    put(ip - 2, 0x080045, 3);
    put(ip + 2, 40 + p.data.len, 2);
    put(ip + 6, p.flags & FRAGMENT ? 0x2000 : 0x4000, 2);
    put(ip + 8, (p.flags & OWN ? CAPTURE_OWN_TTL - 1 : 64) << 8 | 6, 2);
    put(ip + (is_reply ? 16 : 12), 0xc0000209, 4);
    put(ip + (is_reply ? 12 : 16), 0xc0000201, 4);
    put(tcp + (is_reply ? 2 : 0), port, 2);
    put(tcp + (is_reply ? 0 : 2), 11211, 2);
    put(tcp + 4, first + p.at - ((p.flags & SYN) != 0), 4);
    put(tcp + 12, 0x5000 | (p.flags & 255), 2);
    memcpy(tcp + 20, p.data.ptr ? p.data.ptr : "", p.data.len);
    size_t len = (size_t)(tcp + 20 - frame) + p.data.len - p.cut + (p.flags & PADDED ? 6 : 0);

    capture_add(c, LINK_ETHERNET, slice_of(frame, len));
}

#define OPEN            { .flags = SYN }
#define AT(n, literal)  { PSH, n, TEXT(literal), 0 }
#define AS(f, n, bytes) { f, n, TEXT(bytes), 0 }

static const struct {
    const char *why;
    struct slice want;
    unsigned lost;
    struct packet packet[5];
} rows[] = {
    { "a command spans packets",
      TEXT("get a b\r\n|set k 0 0 2\r\nxy\r\n|"),
      0,
      { OPEN, AT(0, "get a"), AT(5, " b\r\nset k 0 0 2\r\nx"), AT(23, "y\r\n") } },
    { "only keys, no-ops and flushes pass",
      TEXT("mn\r\n|flush_all\r\n|"),
      0,
      { OPEN, AT(0, "shutdown\r\nmn\r\nincr k x\r\nflush_all\r\nquit\r\n") } },
    { "binary likewise", TEXT(BINARY_GET "|"), 0, { OPEN, AT(0, BINARY_STAT BINARY_GET) } },
    { "the value of an invalid command is no command",
      TEXT("mn\r\n|"),
      0,
      { OPEN, AT(0, "set k x 0 9\r\nflush_all\r\nmn\r\n") } },
    { "duplicates count once, also after the end",
      TEXT("get a\r\n|"),
      0,
      { OPEN, AS(PSH | FIN, 0, "get a\r\n"), OPEN, AS(PSH | FIN, 0, "get a\r\n") } },
    { "a retransmission has new bytes too",
      TEXT("get a\r\n|get b\r\n|"),
      0,
      { OPEN, AT(0, "get a\r\nge"), AT(0, "get a\r\nget b\r\n") } },
    { "a port is used again",
      TEXT("mn\r\n|mn\r\n|"),
      3,
      { OPEN, AT(0, "mn\r\nget"), { .flags = SYN, .at = 2 }, AT(2, "mn\r\n") } },
    { "a port is used again, and the start is missing",
      TEXT("mn\r\n|mn\r\n|"),
      0,
      { OPEN, AT(0, "mn\r\n"), AT(3u << 30, "mn\r\n") } },
    { "a gap within a value keeps the place",
      TEXT("mn\r\n|"),
      27,
      { OPEN, AT(0, "set k 0 0 11\r\n"), AT(17, "delete a\r\n"), AT(27, "mn\r\n") } },
    { "a gap within a line loses that line",
      TEXT("get c\r\n|"),
      12,
      { OPEN, AT(0, "delete "), AT(9, "b\r\n"), AT(12, "get c\r\n") } },
    { "a late packet is not replayed out of order",
      TEXT("get b\r\n|"),
      7,
      { OPEN, AT(7, "get b\r\n"), AT(0, "get a\r\n") } },
    { "a truncated command is lost",
      TEXT("get b\r\n|"),
      16,
      { OPEN, { PSH, 0, TEXT("set k 0 0 1\r\nx\r\n"), 2 }, AT(16, "get b\r\n") } },
    { "a value without its line end is lost",
      TEXT(""),
      17,
      { OPEN, AT(0, "set k 0 0 1\r\nxy\r\n") } },
    { "another protocol's words are no commands",
      TEXT(""),
      19,
      { OPEN, AT(0, "*1\r\n$9\r\nflush_all\r\n") } },
    { "a flow resumes before a value",
      TEXT("set k 0 0 1\r\nx\r\n|"),
      5,
      { AT(0, "end\r\n"), AT(5, "set k 0 0 1\r\n"), AT(18, "x\r\n") } },
    { "no resuming at commands that a value's line end follows",
      TEXT(""),
      12,
      { AT(0, "delete a\r\n\r\n") } },
    { "no resuming within a write", TEXT(""), 10, { AS(ACK, 0, "delete a\r\n") } },
    { "no resuming at a bare line feed", TEXT(""), 18, { AT(0, "delete a\nget it \r\n") } },
    { "no resuming at a flush", TEXT("mn\r\n|"), 11, { AT(0, "flush_all\r\n"), AT(11, "mn\r\n") } },
    { "no resuming at a huge value",
      TEXT("mn\r\n|"),
      21,
      { AT(0, "set k 0 0 900000000\r\n"), AT(21, "mn\r\n") } },
    { "replies are ignored",
      TEXT("get a\r\n|"),
      0,
      { AS(REPLY | SYN | ACK, 0, ""), AT(0, "get a\r\n"), AS(REPLY | PSH, 0, "delete a\r\n") } },
    { "own packets and their replies are ignored",
      TEXT(""),
      0,
      { AS(OWN | PSH, 0, "get a\r\n"), AS(REPLY | PSH, 0, "END\r\n") } },
    { "VLAN tags and padding are no data",
      TEXT("mn\r\n|mn\r\n|"),
      0,
      { AS(VLAN | PSH, 0, "mn\r\n"), AS(PADDED | PSH, 4, "mn\r\n") } },
    { "a fragment is ignored", TEXT(""), 0, { AS(FRAGMENT | PSH, 0, "mn\r\n") } },
};

Test(capture, packets_yield_their_whole_commands_wherever_the_sequence_wraps)
{
    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        for (uint32_t first = 0u - 12; first != 3; first += 3) {
            struct capture *c = begin();

            for (const struct packet *p = rows[i].packet; p->flags != 0; p++) {
                add(c, 40000, first, *p);
            }
            cr_assert(slice_eq(slice_of(told.ptr, told.len), rows[i].want), "%s", rows[i].why);
            cr_assert(c->lost == rows[i].lost, "%s: %llu lost", rows[i].why, c->lost);
            end(c);
        }
    }
}

Test(capture, tls_is_told_at_the_start_and_in_the_middle_but_not_in_a_value)
{
    struct capture *c = begin();

    add(c, 1, 0, (struct packet)AT(0, "set k 0 0 4\r\n"));
    add(c, 1, 0, (struct packet)AT(13, "\x17\3\3\0\1x"));
    cr_assert(tls_count == 0);
    add(c, 2, 0, (struct packet)AT(0, "\x17\3\3\0\1x"));
    add(c, 3, 0, (struct packet)OPEN);
    add(c, 3, 0, (struct packet)AT(0, "\x16\3\1\7\0x"));
    cr_assert(tls_count == 2);
    end(c);
}

Test(capture, command_above_the_limit_is_lost_and_the_next_is_not)
{
    static const char filler[60000];
    struct capture *c = begin();
    uint32_t at = 19;

    add(c, 1, 0, (struct packet)OPEN);
    add(c, 1, 0, (struct packet)AT(0, "set k 0 0 3000000\r\n"));
    for (; at < 3000000; at += sizeof filler) {
        add(c, 1, 0, (struct packet){ ACK, at, slice_of(filler, sizeof filler), 0 });
        cr_assert(c->held_bytes == 0);
    }
    add(c, 1, 0, (struct packet)AT(at, "\r\nmn\r\n"));
    cr_assert(slice_is(slice_of(told.ptr, told.len), "mn\r\n|") && c->lost == 3000021);
    end(c);
}

Test(capture, too_many_flows_displace_old_ones_within_the_memory_limit)
{
    static char start[20000] = "set k 0 0 90000\r\n";
    struct capture *c = begin();

    for (unsigned port = 1; port <= 2 * CAPTURE_FLOWS; port++) {
        add(c, 20000 + port, 0, (struct packet)AT(0, "mn\r\n"));
        add(c, 20000 + port, 0, (struct packet){ ACK, 4, slice_of(start, sizeof start), 0 });
        cr_assert(c->held_bytes <= CAPTURE_HELD_MAX);
    }
    cr_assert(told.len == sizeof "mn\r\n" * 2 * CAPTURE_FLOWS && end_count >= CAPTURE_FLOWS);
    end(c);
}
