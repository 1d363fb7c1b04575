/*
 * takeover_mark.h - keeps the record of takeovers in a key of the target cluster.
 *
 * The value has lines "SERVER VERSION TIME WRITES begun|moved GATEWAY [no-copy] [probed]". They are
 * only appended, so takeovers may run side by side, and a server's last line counts. A flush
 * removes the record with the copies. Tested in t/cluster/takeover.py.
 */
#pragma once
#include "ctl/cli/subcommand.h"
#include "types/limits.h"

#define TAKEOVER_MARK_KEY        "magpie:takeover"
#define TAKEOVER_MARK_OTHERS_MAX 64u

enum takeover_stage {
    TAKEOVER_NO_KEY,
    TAKEOVER_UNNAMED, /* no line names the server */
    TAKEOVER_BEGUN,   /* its clients may have moved */
    TAKEOVER_MOVED,
};

struct takeover_mark {
    char key[KEY_MAX + 1];
    char server[300]; /* its name, which must outlast its restart; no blanks */
    enum takeover_stage stage;
    uint64_t version; /* from before the move */
    uint64_t time;    /* Unix time of that version */
    uint64_t writes;  /* the server's copy_run_writes() at the start of this stage */
    /* Identifies the gateway's process, plus its writes before the move and those to this record.
     * So it stays true until a client writes through that gateway. */
    uint64_t gateway;
    bool skips_copy; /* the takeover has begun with --no-copy */
    bool was_probed; /* the move has led the probes of this machine to the gateway */
    /* Of the other servers. */
    uint64_t first_version;                            /* the lowest */
    uint64_t other_versions[TAKEOVER_MARK_OTHERS_MAX]; /* the latest ones, in any order */
    unsigned other_count;
    bool has_other_copies; /* one of those takeovers has a copy */
};

/* All return ERR_IO if the cluster cannot serve the key now. */
/* Sets the members after `server`. */
MUST_CHECK err_t takeover_mark_read(struct takeover_mark *m, struct text_client *l,
                                    struct err_detail *d);
/* Sets version and time from a write to the key. */
MUST_CHECK err_t takeover_mark_take_version(struct takeover_mark *m, struct text_client *l,
                                            struct err_detail *d);
/* Appends the line of that stage, and enters it. */
MUST_CHECK err_t takeover_mark_enter(struct takeover_mark *m, struct text_client *l,
                                     enum takeover_stage stage, struct err_detail *d);
