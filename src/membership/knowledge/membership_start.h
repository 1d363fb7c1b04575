/*
 * membership_start.h - keeps the state of this node's start, and asks cluster/start_plan.h.
 *
 * This part only describes the situation. membership_enter.h and membership_votes.h carry the
 * answers out, and node/replication/resync/restored.h applies them to single records.
 *
 * Each node announces since which run its data directory has all its writes (first_run), and
 * whether it still hides records above level one (CLUSTER_HIDES).
 */
#pragma once
#include "cluster/start_plan.h"
#include "membership/knowledge/saved_run.h"
#include "membership/shared/membership_state.h"

/* What the workers have done so far, by membership_anti_entropy.h. */
struct start_progress {
    bool is_marked;    /* no ownership walk is due */
    bool is_comparing; /* the keys above level one */
};

struct membership_start {
    enum { FILES_NONE, FILES_MEMORY, FILES_DISCARDED, FILES_PLACE } files;
    usec_t began, told_at; /* told_at 0: it has not given its saved ring to the others */
    usec_t unserved_since; /* the last membership_start_needs_no_founder() */
    bool was_refused;      /* a node has rejected its keys */
    bool has_marked;       /* it has carried out START_MARK */
    bool has_resumed;
    bool is_foreign;   /* its files have turned out to be START_FOREIGN */
    bool had_majority; /* most nodes of its ring have run with it, since it started */
    bool is_confirmed; /* most have entered that ring too, so it makes no claim any more */
    struct start_claim claim;

    /* The restored records. */
    enum start_worth worth[START_TIERS][START_LEVELS];
    bool shows_one, is_judged; /* as in struct start_question */
    bool has_lost_place;
    bool is_drafted; /* the ring was a draft at the last answer */
    struct view_awaited awaited;
    usec_t hidden_until; /* as in struct view_restored */
};

/* Call at the start, and again once the files are loaded. */
void membership_start_begin(struct membership *c, usec_t now);
/* Call once the saved ring of a data directory, or else of a memory file, is read. */
void membership_start_on_files(struct membership *c, bool is_directory);
/* Returns the part of the question that needs no look at the other nodes. */
struct start_question membership_start_question(const struct membership *c, usec_t now);
/* Asks, and sets a timer for the end of the answer. */
struct start_answer membership_start_ask(struct membership *c, struct start_progress progress,
                                         usec_t now);
/* Returns a node that has a ring which this one lacks, or NULL. Valid until the next gossip. */
const struct member_info *membership_start_find_ring(const struct membership *c, usec_t now);

/* Note that an action has been carried out. */
void membership_start_on_action(struct membership *c, enum start_action action, usec_t now);
/* A node serves, or this one has yet to enter the ring. */
void membership_start_needs_no_founder(struct membership *c, usec_t now);
/* A node has rejected this one's keys or certificate. */
void membership_start_on_refusal(struct membership *c);
void membership_start_on_majority(struct membership *c);
/* A node without a claim adopts that of an admitted node, so that it never links two sides. */
void membership_start_on_claim(struct membership *c, struct start_claim claim);
/* Most nodes of its ring have entered it, so no other cluster disputes it. */
void membership_start_on_confirmed(struct membership *c);
void membership_start_on_foreign_files(struct membership *c);
/* Adopts the worth of an answer. Returns the highest level at which that reveals records, or
 * level one. */
enum write_level membership_start_take_worth(struct membership *c, const struct start_answer *a);
/* The workers have offered or dropped the records above level one that c->view does not hide. */
void membership_start_on_round(struct membership *c);

/* True until no restored record needs a decision any more. */
static inline bool
membership_start_is_open(const struct membership *c)
{
    return !c->start->is_judged || !c->start->shows_one;
}

/* True if other nodes served after its last run, and its records have had no verdict since. */
bool membership_start_is_behind(const struct membership *c);
/* Tells the workers what the restored records are worth. */
void membership_start_instruct(const struct membership *c, struct view *v);
/* Sets the awaited nodes for the next run. Returns false if out of memory. */
MUST_CHECK bool membership_start_save(const struct membership *c, struct saved_run *next);
