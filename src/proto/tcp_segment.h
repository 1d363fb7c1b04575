/*
 * tcp_segment.h - parses the link, IP and TCP headers of a captured packet (RFC 791, 8200, 9293).
 *
 * Checksums are not verified. Any thread. Tested in t/unit/proto/capture.c.
 */
#pragma once
#include "base/addr.h"
#include "base/slice.h"

/* The values are libpcap's DLT_ numbers. "tcpdump -i any" writes Linux's cooked headers. */
enum tcp_segment_link { LINK_ETHERNET = 1, LINK_COOKED = 113, LINK_COOKED2 = 276 };
enum { TCP_FIN = 1, TCP_SYN = 2, TCP_RST = 4, TCP_PSH = 8, TCP_ACK = 16 };

struct tcp_segment {
    struct addr source, destination;
    uint32_t seq;      /* sequence number of the first byte of data, also after a SYN */
    uint32_t ack;      /* acknowledgment number */
    unsigned flags;    /* only SYN and ACK if the capture has truncated the packet */
    unsigned ttl;      /* or IPv6's hop limit */
    struct slice data; /* points into the packet */
};

/* Returns false for other protocols, fragments, IPv6 extension headers and incomplete headers. */
bool tcp_segment_parse(enum tcp_segment_link link, struct slice packet, struct tcp_segment *ret);
