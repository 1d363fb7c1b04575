#include "proto/tcp_segment.h"

/* Header sizes without options, and offsets of fields, in bytes. */
enum { ETHERNET_SIZE = 14, COOKED_SIZE = 16, COOKED2_SIZE = 20, VLAN_SIZE = 4, TYPE_SIZE = 2 };
enum { V4_SIZE = 20, V4_LENGTH = 2, V4_FRAGMENT = 6, V4_TTL = 8, V4_PROTOCOL = 9, V4_SOURCE = 12 };
enum { V6_SIZE = 40, V6_LENGTH = 4, V6_PROTOCOL = 6, V6_TTL = 7, V6_SOURCE = 8 };
enum { TCP_SIZE = 20, TCP_DESTINATION = 2, TCP_SEQ = 4, TCP_ACKED = 8, TCP_WORDS = 12 };
enum { TCP_FLAGS = 13 };
/* Values and masks of fields. */
enum { TYPE_V4 = 0x0800, TYPE_V6 = 0x86dd, TYPE_VLAN = 0x8100, TYPE_OUTER_VLAN = 0x88a8 };
enum { PROTOCOL_TCP = 6, V4_WORDS_MASK = 0x0f, V4_FRAGMENT_MASK = 0x3fff };

/* Reads a big-endian number. Bytes beyond the end count as 0. */
static uint32_t
field(struct slice s, size_t at, size_t size)
{
    uint32_t value = 0;

    for (size_t i = at; i < at + size; i++) {
        value = value << 8 | (i < s.len ? (uint8_t)s.ptr[i] : 0u);
    }
    return value;
}

/* Parses the TCP header, which follows ip_size bytes of an IP packet of `total` bytes. */
static bool
tcp_parse(struct slice ip, size_t ip_size, size_t total, struct tcp_segment *s)
{
    size_t data_at = ip_size + 4 * (field(ip, ip_size + TCP_WORDS, 1) >> 4);
    size_t end = total < ip.len ? total : ip.len; /* without the link's padding */

    if (data_at < ip_size + TCP_SIZE || data_at > end) {
        return false;
    }
    s->source.port = (uint16_t)field(ip, ip_size, 2);
    s->destination.port = (uint16_t)field(ip, ip_size + TCP_DESTINATION, 2);
    s->data = slice_of(ip.ptr + data_at, end - data_at);
    s->flags = field(ip, ip_size + TCP_FLAGS, 1);
    s->seq = field(ip, ip_size + TCP_SEQ, 4) + (s->flags & TCP_SYN ? 1 : 0);
    s->ack = field(ip, ip_size + TCP_ACKED, 4);
    if (total > ip.len) {
        s->flags &= TCP_SYN | TCP_ACK;
    }
    return true;
}

/* In both versions of IP, segmentation offload can leave the length at 0. */
static bool
ipv4_parse(struct slice ip, struct tcp_segment *s)
{
    size_t size = 4 * (field(ip, 0, 1) & V4_WORDS_MASK), total = field(ip, V4_LENGTH, 2);
    bool is_fragment = field(ip, V4_FRAGMENT, 2) & V4_FRAGMENT_MASK;

    if (ip.len < size || size < V4_SIZE || is_fragment || ip.ptr[V4_PROTOCOL] != PROTOCOL_TCP) {
        return false;
    }
    s->ttl = field(ip, V4_TTL, 1);
    s->source = s->destination = (struct addr){ .ip = { ADDR_V4(0, 0, 0, 0) } };
    memcpy(s->source.ip + ADDR_V4_AT, ip.ptr + V4_SOURCE, 4);
    memcpy(s->destination.ip + ADDR_V4_AT, ip.ptr + V4_SOURCE + 4, 4);
    return tcp_parse(ip, size, total > 0 ? total : ip.len, s);
}

static bool
ipv6_parse(struct slice ip, struct tcp_segment *s)
{
    size_t payload = field(ip, V6_LENGTH, 2);

    if (ip.len < V6_SIZE || ip.ptr[V6_PROTOCOL] != PROTOCOL_TCP) {
        return false;
    }
    s->ttl = field(ip, V6_TTL, 1);
    memcpy(s->source.ip, ip.ptr + V6_SOURCE, 16);
    memcpy(s->destination.ip, ip.ptr + V6_SOURCE + 16, 16);
    return tcp_parse(ip, V6_SIZE, payload > 0 ? V6_SIZE + payload : ip.len, s);
}

bool
tcp_segment_parse(enum tcp_segment_link link, struct slice packet, struct tcp_segment *ret)
{
    size_t ip_at = link == LINK_ETHERNET ? ETHERNET_SIZE : COOKED_SIZE;
    uint32_t type = field(packet, ip_at - TYPE_SIZE, TYPE_SIZE);

    if (link == LINK_COOKED2) { /* only this header starts with the type */
        ip_at = COOKED2_SIZE;
        type = field(packet, 0, TYPE_SIZE);
    }
    while (type == TYPE_VLAN || type == TYPE_OUTER_VLAN) {
        ip_at += VLAN_SIZE;
        type = field(packet, ip_at - TYPE_SIZE, TYPE_SIZE);
    }
    if (ip_at > packet.len) {
        return false;
    }
    struct slice ip = slice_from(packet, ip_at);

    return (type == TYPE_V4 && ipv4_parse(ip, ret)) || (type == TYPE_V6 && ipv6_parse(ip, ret));
}
