/*
 * region_codec.h - reads and writes what travels between regions, and the reports on that.
 *
 * Two meta commands carry it all, so any node or gateway forwards them to the key's primary:
 *
 *     mw KEY BYTES Eversion Ntouches Fflags Dexpiry Ccas Rmarks Jas_of    merges a record
 *     mr KEY Mverb Eversion Ntouches Foptions Jas_of                      see enum region_verb
 *
 * Flags that are 0 are left out, and an expiry is a Unix time. as_of is the sender's mark. The
 * options are enum region_option. For DELETE and PREFIX, N has the tag of the deleting region, or
 * is left out if the receiver is not to pass the delete on. With the option HANDED, it is the tag
 * of the region that waits for the delete. Replies are HD, NF, EX, an error, or:
 *
 *     VA BYTES VERSION TOUCHES FLAGS EXPIRY CAS MARKS, and the value
 *     RG NAME CLOCK NAMES POOLS GAP LOST_UNTIL MARK HOLD SENT CHECKED KNOWS_SENDER
 *        [WALL DROPPED CLUSTER IS_RIVAL]
 *
 * Any thread. Tested in t/unit/proto/region_codec.c and t/fuzz/regions.c.
 */
#pragma once
#include "base/buf.h"
#include "types/command.h"
#include "types/record.h"
#include "types/region.h"

enum region_verb {
    REGION_VERB_READ = 'G', /* VA, or NF */
    /* Judges the sender's record. HD: it may stay. NF: so it may, and this region lacks it.
     * VA: a newer one. EX: it is outdated, or may be. */
    REGION_VERB_JUDGE = 'J',
    REGION_VERB_ERASE = 'T', /* removes the key's values up to that version */
    /* Deletes the key now, and again after its pool's lag. EX: the receiver refuses HANDED. */
    REGION_VERB_DELETE = 'D',
    REGION_VERB_AGAIN = 'A', /* deletes it once */
    /* Deletes a pool's keys with this prefix, up to that version, or as DELETE without one. The key
     * is ">" and the prefix, or a prefix of KEY_MAX bytes with the flag I. NF: it is a flush, and
     * the receiver keeps that pool with regions=writes. */
    REGION_VERB_PREFIX = 'P',
    REGION_VERB_STATUS = 'S', /* RG. The key is the sender's name */
    REGION_VERB_STORE = 'W',  /* stands for mw */
};

enum { REGION_MARK_STALE = 1, REGION_MARK_WIN_SENT = 2, REGION_MARK_KEY_BINARY = 4 };

/* Appends a command. Only STORE uses more of the record than key, version, touches and
 * client_flags, which are the options. Returns false if out of memory. */
MUST_CHECK bool region_codec_write_command(struct buf *out, enum region_verb verb,
                                           const struct record *r, uint64_t as_of);
/* Appends the delete_prefix that carries a PREFIX out; only a trusted connection may send it. */
MUST_CHECK bool region_codec_write_walk(struct buf *out, struct slice prefix, uint64_t version,
                                        bool is_flush);
#define REGION_CODEC_WALK_WORD "region" /* followed by =VERSION, and "flush" if it is one */

/* Writes the words of a VA after BYTES, and returns their end. */
char *region_codec_emit_record(char *out, const struct reply *r);
MUST_CHECK bool region_codec_write_status(struct buf *out, const struct region_status *s);

enum region_reply_kind {
    REGION_REPLY_MORE,      /* the line is incomplete */
    REGION_REPLY_MALFORMED, /* the connection is of no further use */
    REGION_REPLY_DONE,
    REGION_REPLY_ABSENT,
    REGION_REPLY_OUTDATED,
    REGION_REPLY_RECORD, /* record.value.len bytes and "\r\n" follow the line */
    REGION_REPLY_STATUS,
    REGION_REPLY_ERROR, /* any other line */
};

struct region_reply {
    struct slice line; /* without its end; points into the input */
    union {
        struct record record; /* without key and value.ptr */
        struct region_status status;
    };
};

/* Reads one line, and advances *in past it. */
enum region_reply_kind region_codec_read_reply(struct slice *in, struct region_reply *ret);

#define REGION_CODEC_REPORT (8u * (8 + 2 * REGIONS_MAX) + 2)                  /* bytes in a pong */
#define REGION_CODEC_TAIL   (16u + 8 * REGION_NOTICES + 30 * REGIONS_MAX + 2) /* may follow */
void region_codec_write_report(const struct region_report *r, char out[REGION_CODEC_REPORT]);
void region_codec_write_tail(const struct region_report_tail *t, char out[REGION_CODEC_TAIL]);
/* Returns false if there are too few bytes. A missing tail is zeroed. Ignores further bytes. */
bool region_codec_read_report(struct slice in, struct region_report *ret);
