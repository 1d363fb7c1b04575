/*
 * node_config.h - changes the LIVE settings of a running node.
 *
 * Every change goes through here.  A spin lock orders the writers; readers use SETTINGS_LIVE() and
 * take no lock.  The node does not log, so each change leaves a note for the daemon.
 *
 * A change of one of the cluster's settings (settings_cluster.h) is only a request.  The node's
 * settings have the values of its view, or the requested ones until a view has any.
 *
 * Any thread.  Tested in t/unit/node/command/exec_config.c and t/system/live_settings.py.
 */
#pragma once
#include "base/spin.h"
#include "node/core/config_guard.h"
#include "settings/settings.h"
#include "types/client_addr.h"
#include "types/cluster.h"
#include "types/member_request.h"

struct node;

#define NODE_CONFIG_NOTES 72 /* more than there are LIVE settings */
#define NODE_CONFIG_RING  (2 * NODE_CONFIG_NOTES) /* node_config_tune() may fill only half */
#define NODE_CONFIG_VALUE 96 /* bytes of a logged value, with its NUL; a longer one is cut */
#define NODE_CONFIG_LINE  1024 /* bytes of a relayed command, with its NUL */

struct node_config_note {
    enum setting_id      id;
    enum settings_source source;
    struct conn_addr     by; /* the client; CONN_NONE for a reload */
    bool                 is_tuning; /* by node_config_tune(), which any client may call */
    enum { NODE_CONFIG_APPLIED, NODE_CONFIG_ASKED, NODE_CONFIG_ADOPTED } kind;
    char                 before[NODE_CONFIG_VALUE], after[NODE_CONFIG_VALUE];
};

/* A "config set" that the daemon sends to the other members.  The sender fills in the answers
 * and counts them in done; after the last it must not touch the struct. */
struct node_config_relay {
    uint64_t         ticket;
    char             line[NODE_CONFIG_LINE];
    bool             is_logged; /* no client asks for the outcome, so the log gets a refusal */
    unsigned         count;
    _Atomic unsigned done;
    _Atomic unsigned ended; /* requests; for the sender */
    struct node_config_member {
        node_id             id;
        struct addr addr;
        struct err_detail   answer; /* "OK" or the reason; preset if the member is dead */
        struct member_request request; /* for the sender */
    } member[];
};

/* Part of struct node.  Zeroed: ready. */
struct node_config {
    struct spin     lock;
    _Atomic bool    has_notes;
    unsigned        first, count; /* of the ring note[] */
    uint64_t        missed;       /* notes without room */
    /* The settings of the cluster. */
    struct cluster_config asked;  /* unknown: the settings still have the values of the start */
    struct cluster_values saved;  /* what a restart would ask for */
    _Atomic uint64_t changes;     /* of those two */
    _Atomic uint64_t view;        /* number of the view with the values in force; 0: none */
    struct node_config_note note[NODE_CONFIG_RING];
    struct node_config_relay *relay; /* the latest, or NULL; owned */
    _Atomic(struct node_config_relay *) unsent; /* the same, until the daemon takes it */
    struct config_guard guard;
    _Atomic bool    unsaved[SETTINGS]; /* a restart would undo the value; the daemon sets it */
    _Atomic bool    pending[SETTINGS]; /* the file has changed it, for a restart; likewise */
    const char *_Atomic warning[16]; /* of settings_warning(), or NULL; likewise */
    _Atomic bool    has_unsaved_seeds; /* of "cluster join", while join does not replace them */
    _Atomic bool    awaits_fsync; /* fsync=always: replies to writes wait for the disk */
    struct settings draft;
};

/* Takes the lock and returns a copy of the settings, to change with settings_set_live() or
 * settings_copy().  node_config_end() must follow. */
struct settings *node_config_begin(struct node *n);
/* Checks the copy as at startup, and applies all of it or nothing.  by may be NULL. */
MUST_CHECK err_t node_config_commit(struct node *n, const struct conn_addr *by,
                                    struct err_detail *d);
/* Releases the lock. */
void node_config_end(struct node *n);

/* Changes one setting for a command of memcached's, which has its own rules for combinations.
 * False if the value is refused. */
bool node_config_tune(struct node *n, const struct conn_addr *by, const char *name,
                      const char *text);

/* Gets the values that this node asks for.  Returns the set of those that a restart would undo. */
unsigned node_config_asked(struct node *n, struct cluster_config *ret);
/* Puts the values of the view with that number in force.  Returns false if out of memory. */
MUST_CHECK bool node_config_follow(struct node *n, uint64_t view, const struct cluster_config *to);
/* Builds the pools of the start.  Returns false if out of memory. */
MUST_CHECK bool node_config_init(struct node *n);
void node_config_fini(struct node *n);

/* Takes the oldest note; false if there is none.  Adds the number of lost notes to *missed. */
bool node_config_take_note(struct node *n, struct node_config_note *ret, uint64_t *missed);
