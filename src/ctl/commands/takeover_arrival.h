/*
 * takeover_arrival.h - checks after the move that the gateway gets the old server's clients.
 *
 * Busy clients must send commands to the gateway. Idle clients may not reconnect for hours, so a
 * probe connects in their place, to each address that they use. Tested in
 * t/scenarios/takeover_faults.py and t/integration/takeover_machines.py.
 */
#pragma once
#include "ctl/cli/subcommand.h"
#include "ctl/commands/takeover_sockets.h"

/* A server's statistics. */
struct takeover_traffic {
    uint64_t pid, commands, connections, uptime;
};

struct takeover_arrival {
    struct subcommand_call *call;
    struct text_client *old;
    const struct takeover_sockets *sockets; /* of the old server, before the move */
    bool is_resumed;                        /* an earlier move may have cut the clients off */
    struct takeover_addresses probed;       /* the old server has answered there, or has to have */
    struct takeover_traffic gateway;        /* before the move */
    bool was_busy;                          /* the old server got commands */
    bool is_shared;                         /* so did the gateway */
    bool has_arrived;                       /* some clients use the gateway since the move */
    unsigned probes_moved;                  /* have reached the gateway since then */
    bool is_blocked;                        /* none has, and some have reached no server */
};

/* Watches both servers for a moment before the move. The caller has set the first four members,
 * and zeroed the others. */
MUST_CHECK err_t takeover_arrival_begin(struct takeover_arrival *a, struct err_detail *d);
/* Notes the gateway's traffic. Call it after this program's last write before the move. */
MUST_CHECK err_t takeover_arrival_mark(struct takeover_arrival *a, struct err_detail *d);
/* Returns ERR_DENIED if the clients do not arrive within ten seconds, or if the move has
 * left out an address. Returns ERR_OK as soon as the old server gets a command: the caller watches
 * for that. */
MUST_CHECK err_t takeover_arrival_await(struct takeover_arrival *a, struct err_detail *d);
/* Returns ERR_DENIED if a probe reaches the old server with that process id again. Needs only
 * `old`. Call it only if the move has led all probes to the gateway. */
MUST_CHECK err_t takeover_arrival_confirm(const struct takeover_arrival *a, uint64_t old_pid,
                                          struct err_detail *d);
/* Returns what has reached the gateway: "clients", "probes" or "nothing". */
const char *takeover_arrival_word(const struct takeover_arrival *a);
/* Returns what the operator has to check after that; it may be empty. */
const char *takeover_arrival_advice(const struct takeover_arrival *a);
