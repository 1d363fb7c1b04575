/*
 * takeover_plan.h - compares the old server with the gateway, and reports what a move would meet.
 *
 * It changes nothing. Tested in t/cluster/takeover.py and t/integration/takeover_machines.py.
 */
#pragma once
#include "ctl/cli/subcommand.h"
#include "ctl/commands/takeover_check.h"
#include "ctl/commands/takeover_sockets.h"

struct takeover_side {
    struct buf rows; /* its statistics and settings */
    struct takeover_sockets sockets;
};

/* Zero it. The caller calls takeover_plan_fini(). */
struct takeover_plan {
    struct takeover_side old, gateway;
    struct takeover_nodes nodes;
    struct buf refusals, warnings; /* one line each */
    bool is_out_of_memory;
};

void takeover_plan_fini(struct takeover_plan *p);
/* Records the result ERR_DENIED of a check as a refusal, so that the next check can run. Returns
 * any other result. */
MUST_CHECK err_t takeover_plan_note(struct takeover_plan *p, err_t result,
                                    const struct err_detail *d);
PRINTF(2, 3) void takeover_plan_warn(struct takeover_plan *p, const char *fmt, ...);
/* Asks both servers, and records a refusal for each difference that would turn clients away or
 * let others in. The caller has set p->nodes. */
MUST_CHECK err_t takeover_plan_compare(struct takeover_plan *p, struct subcommand_call *c,
                                       struct text_client *old, struct err_detail *d);
/* Prints the facts of both sides, as text or JSON. */
MUST_CHECK err_t takeover_plan_print(const struct takeover_plan *p, const struct subcommand_call *c,
                                     struct err_detail *d);
/* Prints warnings and refusals to standard error. Returns ERR_DENIED if there is a refusal. */
MUST_CHECK err_t takeover_plan_judge(const struct takeover_plan *p, struct err_detail *d);
