/*
 * member_poll.h - asks all members of a cluster at the same time, and collects their replies.
 *
 * Silent members therefore cost one timeout together, not one each.
 *
 * The server asks the members for the poll, with the client's rights.  A member is asked on its
 * client port only if the server cannot do that, as with an older release or without a link.
 *
 * Tested in t/system/ctl_poll.py and t/scenarios/member_queries.py.
 */
#pragma once
#include "encoding/member_list.h"
#include "encoding/stat_lists.h"
#include "net/client/text_client.h"

#define MEMBER_POLL_NAME_MAX 300 /* bytes of HOST:PORT or of a name, with the NUL */

struct member_reply {
    struct listed_member member;
    char name[MEMBER_POLL_NAME_MAX], client[MEMBER_POLL_NAME_MAX]; /* the member's, with a NUL */
    bool is_self;          /* true for the server of the poll's link */
    bool is_skipped;       /* true if it was not asked */
    bool is_direct;        /* true if it was asked on its client port */
    bool is_refused;       /* true if the server could not ask it, whatever its health */
    err_t error;           /* of connecting, or of asking */
    struct err_detail why; /* explains error */
    usec_t when;           /* of the reply */
    struct buf first;      /* the reply; ask() may leave a part of it after an error */
};

struct member_poll {
    struct text_client *link;          /* open; its server is asked through it */
    const struct connector *connector; /* for the other members */
    usec_t timeout;                    /* likewise */
    struct slice cluster; /* that server's "stats cluster"; empty: it is the only member, "0" */
    bool (*skips)(const struct member_reply *r);
    /* For replies that are no statistics, such as keys: talks to one member on its client port.
     * Runs in several threads at once, and may change only *r and *l. */
    err_t (*ask)(const struct member_poll *p, struct text_client *l, struct member_reply *r);
    const void *arg;
    /* Without ask(): the commands of node/stats/stats_member.c.  `first` gets the joined replies
     * (encoding/stat_lists.h). */
    const char *commands;
    const char *(*choose)(const struct listed_member *m); /* if set, returns them per member */
    bool is_full;            /* the replies must be as on the members' client ports, with keys */
    bool ignores_key_prefix; /* for member_poll_run_for_keys() */

    struct member_reply *reply; /* the result, in the order of the member list */
    size_t count;
    bool is_of_gateway;  /* see member_poll_run_for_keys() */
    bool server_filters; /* with is_full: it is a gateway with `tenant` or `key_prefix` */
};

/* For `skips`: true if the member does not serve, so that its keys may be outdated. */
bool member_poll_is_idle(const struct member_reply *r);
/* For `skips`: true if the member is dead or has stopped, and is not the server. */
bool member_poll_is_down(const struct member_reply *r);
/* True if the member is a witness that refuses all clients, because it has no auth_file. */
bool member_poll_is_shut(const struct member_reply *r);
/* Returns when all members have replied or failed.  Fails if out of memory, or if the link fails
 * while it is the only source.  The caller calls member_poll_fini() in any case. */
MUST_CHECK err_t member_poll_run(struct member_poll *p, struct err_detail *d);
/* The same, but a gateway with `tenant` or `key_prefix` is asked in place of the members: they
 * would give other rights or other keys.  Sets is_of_gateway then. */
MUST_CHECK err_t member_poll_run_for_keys(struct member_poll *p, struct err_detail *d);
/* Fails if the poll had no member to ask, so that an empty result would mean nothing. */
MUST_CHECK err_t member_poll_check_asked(const struct member_poll *p, struct err_detail *d);
/* Frees the replies.  The poll may then run again. */
void member_poll_fini(struct member_poll *p);
