/*
 * region_link.h - carries the changes and the questions of this node to one region.
 *
 * A link has a connection to the region, and one to its own node, which forwards to the primaries.
 * Each key in transit is a job, which takes the steps of region_queue.h on these two. All steps may
 * be repeated and reordered, so a job that fails just begins again. The link of the own region has
 * both connections to its node.
 *
 * Deletes have a queue of their own, so they go first, and writes cannot crowd them out. They also
 * go while the clocks differ. A queue keeps a key once. region_link_status.c decides what may go.
 * A node that stops while the region is away hands its deletes to the primaries of their keys.
 *
 * Private to node/region/. Tested in t/sim/regions.c and t/fuzz/regions.c.
 */
#pragma once
#include "node/region/region_conn.h"
#include "proto/region_codec.h"
#include "settings/region_list.h"

#define REGION_LINK_AWAY   (2 * USEC_PER_SEC) /* longer than a new connection takes */
/* A region that returns empty seems a second cluster of its name for less than this. */
#define REGION_LINK_RIVAL  (6 * USEC_PER_SEC)
/* From the version of a change until it is queued. An as_of is a mark less this. */
#define REGION_MARK_MARGIN (2 * USEC_PER_SEC)

enum region_side { REGION_HERE, REGION_THERE, REGION_SIDES };

enum region_job_kind {
    REGION_JOB_DELETE, /* of keys in any pool */
    REGION_JOB_CHANGE,
    REGION_JOB_CHECK,  /* of a record that has just arrived; it is not sent on */
    REGION_JOB_LISTED, /* by a comparison */
    REGION_JOB_STATUS,
    REGION_JOB_KINDS,
};

/* How the link has fared since the last status that had `since`. */
enum region_contact {
    REGION_CONTACT_GOOD,
    REGION_CONTACT_CLOSED, /* it has failed at once, as if the region had ended */
    REGION_CONTACT_CUT,    /* the region has probably run on, and could not send its changes */
};

struct region_jobs {
    struct region_job *first, *last;
};

/* What the links of a node share. The agent sets it before each step. */
struct region_link_context {
    const struct node *node;
    const char *name; /* of the own region */
    usec_t now;
    uint64_t clock; /* now, as a version */
    uint64_t mark;
    uint32_t cluster;    /* the identity of the own one; 0: unknown */
    bool has_old_region; /* the last status of some link was one of release 0.5.0 */
    bool hands_over;     /* this node stops, and the members' release can take its deletes */
    uint64_t conn_numbers;
};

struct region_link_side {
    struct region_conn conn;
    struct region_jobs asked;
    size_t unread;   /* bytes of input that the last step has left */
    uint64_t skip;   /* bytes of input to discard */
    usec_t moved_at; /* when bytes last moved, or none were due */
    usec_t dial_at;  /* of the next attempt; unless it is closed: of the last one */
};

struct region_link {
    struct region_list_entry region;
    struct region_link_context *context;
    struct region_link_side side[REGION_SIDES];
    struct region_queue deletes, changes, checks;
    struct region_jobs ready_deletes, ready, failed;
    unsigned jobs[REGION_JOB_KINDS];
    size_t asked_bytes; /* about those of the commands that await replies */
    usec_t retry_at;
    usec_t walk_at; /* a deletion by prefix has failed, so comparisons replace them until then */
    bool is_full;   /* it drops changes until it has sent all earlier ones */
    bool has_lost;  /* the agent is to declare a gap, and clears it */
    bool handover_failed; /* no other node has taken the deletes over */
    /* As region_backlog.h says. The first two are stamps of deletes that were queued. */
    uint64_t deletes_until, sole_until, dropped, reached;
    uint64_t sent_bytes, received_bytes;
    uint64_t listed_bytes; /* of the commands for comparisons, on either side */
    uint64_t gaps;         /* as in a row */

    struct region_status status;    /* the last that was accepted */
    bool is_accepted;               /* commands may go there */
    bool is_skewed;                 /* only deletes may, because the clocks differ */
    bool redials;                   /* the connection is to be replaced */
    bool has_news;                  /* a status has come; the agent clears it */
    bool was_away;                  /* before that status */
    usec_t apart_from, apart_until; /* it has tried in vain to get the first one; 0: not so */
    usec_t status_at, ask_at, asked_at;
    uint64_t asked_clock;
    uint64_t unlisted_until; /* the region has not listed this one then, and gets no older flush */
    uint64_t refused_from;   /* it has taken this cluster for a second one since then; 0: not so */
    uint64_t refused_until;  /* it has done that for long, and gets no older flush_all */
    uint64_t skewed_until;   /* the versions of earlier changes may mean nothing there */
    uint32_t cluster;        /* the identity in the last status with that name */
    bool has_other_cluster;  /* that has changed; the agent clears it */
    usec_t rival_since;      /* another cluster has asked under that name since then; 0: none */
    uint64_t received_until; /* status.sent, but not ahead by this node's clock; 0: unknown */
    usec_t round_trip, round_trip_min;
    usec_t clock_behind;       /* the region's clock, by that status; 0: it is not */
    enum region_state trouble; /* why there is no later status */
    char reason[REGIONS_REASON_MAX];

    uint64_t since, since_clock; /* of the last status that had `since` */
    enum region_contact contact;
    struct region_returns returns; /* members pass them on */
};

/* Stores the context; it must outlive the link. */
void region_link_init(struct region_link *l, const struct region_list_entry *region,
                      struct region_link_context *context);
void region_link_fini(struct region_link *l);

/* Connects again if the address is another one. */
void region_link_redirect(struct region_link *l, const char *address);
/* Closes both connections, so that the struct may be moved. */
void region_link_close(struct region_link *l);
/* Queues a delete, a change or a check, unless its queue would exceed so many bytes. */
void region_link_queue(struct region_link *l, const struct region_entry *e, const char *key,
                       size_t limit);
/* Asks the region about a record of this node. Returns false if out of memory. */
MUST_CHECK bool region_link_list(struct region_link *l, const struct region_entry *e,
                                 const char *key);
/* Opens and closes connections, and takes the replies. */
void region_link_receive(struct region_link *l);
void region_link_send(struct region_link *l);

/* True if it can send now. */
bool region_link_is_up(const struct region_link *l);
/* True if it has been down for longer than a new connection takes. */
bool region_link_is_away(const struct region_link *l);
/* True while a stop has to wait for it. */
bool region_link_is_sending(const struct region_link *l);
/* Returns the deletes, changes and checks that are not acknowledged. */
uint64_t region_link_queued(const struct region_link *l);
/* Returns the lowest stamp of those, or UINT64_MAX. */
uint64_t region_link_oldest(const struct region_link *l);
/* The same for the deletes alone. */
uint64_t region_link_oldest_delete(const struct region_link *l);

/* region_link_status.c */

/* Takes the reply to the question about the status. */
void region_link_status_take(struct region_link *l, enum region_reply_kind kind,
                             const struct region_reply *r);
/* Notes why there is no status. what: REGION_REFUSED or REGION_UNREACHABLE. */
PRINTF(3, 4)
void region_link_status_fail(struct region_link *l, enum region_state what, const char *format,
                             ...);
/* Replaces the connection unless it is new. A load balancer may then choose another server. */
void region_link_status_redial(struct region_link *l);

static inline bool
region_link_is_own(const struct region_link *l)
{
    return l->region.address[0] == '\0';
}
