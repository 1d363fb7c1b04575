/*
 * capture.h - reassembles memcached commands from captured TCP segments, for "magpiectl shadow".
 *
 * A flow is the client's half of a TCP connection. Without its start, or after a gap, it resumes at
 * a packet that parses. A late packet counts as lost. A capture may show a connection before and
 * after NAT; the flow that comes second is ignored. One thread. Tested in t/unit/proto/capture.c.
 */
#pragma once
#include "base/buf.h"
#include "proto/tcp_segment.h"

#define CAPTURE_FLOWS       8192u       /* a new flow may displace an idle one */
#define CAPTURE_COMMAND_MAX (2u << 20)  /* bytes; a longer command is lost */
#define CAPTURE_HELD_MAX    (64u << 20) /* bytes for the unfinished commands of all flows */
#define CAPTURE_OWN_TTL     211u        /* marks the replay's own packets, also behind a NAT */
#define CAPTURE_RECENT      1024u       /* packets that may lie between two views of one packet */

enum capture_event {
    CAPTURE_COMMAND, /* a whole command with keys, a no-op or a flush */
    CAPTURE_LOGIN,   /* a flow's first such command, if it is a set of "USER PASSWORD" (-Y) */
    CAPTURE_TLS,     /* a TLS record */
    CAPTURE_NAT,     /* the flow repeats another one with other addresses, and is ignored */
    CAPTURE_END,     /* the flow is closed or displaced; may be repeated */
};

struct capture_flow {
    uint64_t id;   /* hash of both addresses; 0: unused */
    uint64_t used; /* the capture's `packets` at the last packet; 0 once closed */
    struct addr server;
    enum { CAPTURE_SEARCHING, CAPTURE_IN_SYNC } state; /* in sync: a command's start is known */
    bool has_told;                                     /* true after its first command or login */
    bool is_translated;                                /* see CAPTURE_NAT */
    uint8_t compared;                                  /* packets, with those of other flows */
    void *user[2];                                     /* for tell(); zeroed in a new flow */
    uint32_t first_seq, next_seq;
    struct buf held; /* the start of an unfinished command */
    size_t need;     /* that command's length, or 0 if unknown */
    size_t skip;     /* bytes of a lost command that are still to come */
};

/* Zero it, set `tell`, and finally end each flow. The bytes are valid during the call. */
struct capture {
    void (*tell)(void *arg, enum capture_event event, struct capture_flow *f, struct slice bytes);
    void *arg;
    struct addr own;         /* the client address of a connection to ignore, whatever its TTL */
    unsigned long long lost; /* bytes that were missing, unreadable or beyond a limit */
    uint64_t packets, held_bytes;
    struct {
        uint64_t content; /* hash of what NAT leaves as it is */
        uint64_t path;    /* hash of both IP addresses and the server's port */
    } recent[CAPTURE_RECENT];
    unsigned recent_next;
    struct capture_flow flow[CAPTURE_FLOWS];
};

/* Calls tell() for all that the packet completes. Ignores replies and duplicates. */
void capture_add(struct capture *c, enum tcp_segment_link link, struct slice packet);
/* Frees the flow's unfinished command as lost. Duplicates of its packets are still ignored. */
void capture_end(struct capture *c, struct capture_flow *f);
