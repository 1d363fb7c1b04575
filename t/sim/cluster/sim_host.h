/*
 * sim_host.h - simulates a machine with one node, replacing the sockets, loops and timers of
 * daemon/.
 *
 * A host has a main loop (gossip, handshakes, full states) and one loop per worker (clients, data
 * links). As in libev, an iteration handles all ready events in any order. Output is sent at the
 * end of the iteration.
 *
 * Each host has its own clock, with an offset and a drift.
 */
#pragma once
#include "../engine/sim_network.h"
#include "../engine/sim_tcp.h"
#include "host_disk.h"
#include "membership/membership.h"
#include "node/core/node.h"
#include "node/core/worker.h"
#include "node/replication/resync/ownership.h"
#include "proto/peer.h"
#include "settings/settings.h"

#define HOST_WORKERS_MAX 64
#define HOST_PORT_CLIENT 11211
#define HOST_PORT_PEER   11212
#define HOST_START       (INT64_C(1750000000) * USEC_PER_SEC) /* time of day at the start */

struct conn;
struct gateway;
struct membership;
struct membership_out;
struct host;
struct host_flash;
struct host_log;
struct host_memfile;
struct host_packet;
struct link;
struct store_ctx;
struct view;
struct view_old;

enum host_end { HOST_STOPS, HOST_IS_KILLED, HOST_LOSES_POWER };

/* Callbacks to the simulation, shared by all hosts. */
struct host_ops {
    void *arg;
    /* This host's ring changed. */
    void (*ring)(void *arg, struct host *h);
    /* This host's process is about to end; in_peace: it stopped gracefully. */
    void (*end)(void *arg, struct host *h, bool in_peace);
    /* This host has written its snapshot. Not with has_log. */
    void (*saved)(void *arg, struct host *h);
    /* This host's process has started, and has read its snapshot. */
    void (*started)(void *arg, struct host *h);
    /* With flash: this host has loaded its file, before it reads its snapshot. */
    void (*loaded)(void *arg, struct host *h);
    /* With flash: this host's process changes its file no more. end() follows. */
    void (*closed)(void *arg, struct host *h);
    /* This host is about to give up the records that its clean stop had saved. */
    void (*discards)(void *arg, struct host *h);
    /* A complete frame is about to be sent on a data link (is_answer: by the serving side). The
     * callback may change it in place, including the header. Returns how many times to send it.
     * May be NULL. */
    unsigned (*frame)(void *arg, struct host *h, unsigned to, bool is_answer, char *bytes,
                      size_t len);
};

struct loop {
    struct host *host;
    unsigned index;        /* 0: main; then the workers from 0 */
    struct worker *worker; /* NULL: main */
    uint64_t seen, copied; /* the worker's progress as last reported to main */
    struct timer turn;     /* the next iteration, if there is work */
    struct timer wake;     /* the loop's next timeout */
    struct conn *ready, **ready_last;
    uint64_t walked;     /* the view of its last walk over the links */
    uint64_t sweep_from; /* its connections with lower numbers have no deadline */
    bool due; /* the wake timer ran */
    usec_t busy_until; /* with nsec_per_byte: no iteration starts earlier */
};

struct host {
    struct sim_clock *world;
    struct sim_network *paths;
    const struct host_ops *ops;
    struct rng rng;
    unsigned index; /* its site */
    node_id id;
    unsigned runs;  /* starts so far */
    unsigned worker_count;
    const char *const *options; /* "name=value", terminated by NULL */
    const char *pools;          /* the text of pools_file; NULL: none */
    unsigned seeds;             /* the first `seeds` hosts are the seed nodes */
    uint32_t seed_set;          /* not 0: a bit for each seed node instead */
    unsigned fixed; /* if not 0: no gossip; the cluster has this many nodes, always alive */
    unsigned weight;            /* 0: it is a gateway, on the machine of the node at its site */
    unsigned gateway_number;
    struct gateway *gateway;    /* in place of control */
    usec_t offset_max; /* largest clock offset, either way; drawn at each start */
    usec_t offset_base; /* added to it */
    usec_t offset;
    double drift;    /* clock drift, as a fraction */
    usec_t slowness; /* largest delay of a loop iteration */
    usec_t slow_period; /* not 0: instead, it stands still for that long in each such period */
    unsigned nsec_per_byte; /* the time that a worker needs for its input; 0: none */
    uint8_t protocol;  /* the level that some of its runs announce; 0: all have MEMBER_LEVEL */
    bool is_always_old; /* all its runs do */
    bool may_be_old;   /* those runs lack voters, as release 0.1.0 does */
    bool may_stall;    /* live voters may be unable to talk until it gives up the votes */
    bool compresses;   /* its maintenance runs the compressor */
    bool has_many_links; /* a worker walks them only for a timer or a view, as link_io.c does */
    bool has_disk;     /* it keeps its records across restarts */
    bool disk_is_busy; /* some syncs of its votes are slow */
    bool has_log;      /* with has_disk: it has the daemon's files (host_log.h), not `disk` */
    struct host_disk disk;
    struct host_log *log;
    struct buf ring;       /* the last that it saved, for the flash file or the memory file */
    unsigned disk_stalled; /* number of active faults that block its data directory */
    bool awaits_disk;      /* host_start() is put off until those end */
    bool is_loaded;        /* this run has read its data directory */
    bool has_memfile; /* see host_memfile.h; not with has_disk or flash, and not for a witness */
    struct host_memfile *memfile;
    struct host_flash *flash; /* NULL: it has no flash file */
    bool may_die_twice;       /* it may be killed while it saves or loads that file */
    struct keyring keys; /* its keyring file; count 0: no encryption */
    usec_t disk_every; /* between two snapshots; 0: a second */
    usec_t disk_next;  /* time of the next snapshot */
    bool disk_is_whole; /* it also writes a snapshot when it ends */
    bool running;
    bool leaving, has_left;
    usec_t leaving_at;
    unsigned stopped; /* number of active faults that suspend it */
    unsigned stalled; /* number of active faults that block its I/O; timers run */
    uint64_t nonce;       /* of its current run */
    usec_t had_peers_at;  /* when it last had another member; 0: never */
    usec_t started_at;
    usec_t up_at;   /* when it first served in this run, else entered the ring, else started */
    bool has_served;
    usec_t able_at; /* since when it runs, neither stopped nor stalled */
    struct settings settings;
    struct node *node;
    struct membership *control;
    struct metrics control_metrics;
    struct store_ctx *upkeep_ctx;
    struct timer maintenance, leave, votes_synced;
    struct ownership_cursor strays;
    struct membership_progress work; /* as last reported to membership */
    bool is_up;     /* it has finished joining and accepts clients */
    struct loop loop[1 + HOST_WORKERS_MAX];
    struct conn *conns; /* the newest first */
    uint64_t conns_made;
    unsigned conn_count;
    unsigned next_worker;
    struct view_old *old_views;
    struct host_packet *packets, **packets_last; /* received datagrams, oldest first */
    unsigned packet_count;
    uint64_t ring_digest; /* of the newest view */
    uint64_t view_number;
};

void host_init(struct host *h, struct sim_clock *w, struct sim_network *p, unsigned index,
               const struct host_ops *ops);
/* Makes a gateway on the machine of a node, with that node's settings. */
void host_init_gateway(struct host *h, const struct host *beside, unsigned number,
                       const struct host_ops *ops);
/* Starts the process with the current settings, seeds and clock. */
void host_start(struct host *h);
/* Kills the process. silent: the host has no power until host_start(), and sends no resets. */
void host_crash(struct host *h, bool silent);
/* Stops gracefully, permanently or temporarily. The process ends a moment later. */
void host_leave(struct host *h, bool for_good);
/* Gives it other seeds, as a name that follows the machines does; also for its next start. */
void host_set_seeds(struct host *h, uint32_t seed_set);
/* Empties the data directory and the memory file of a host that does not run. */
void host_wipe(struct host *h);
void host_fini(struct host *h);
/* Removes the records of its memory file or flash file, if membership asks for that. */
void host_discard(struct host *h);

/* Begin (on) or end a fault. */
void host_stop(struct host *h, bool on);
void host_stall(struct host *h, bool on);
/* Every call to the data directory hangs. Meanwhile a graceful stop ends like a kill, as at the
 * daemon's deadline. host_start() takes effect only afterwards, unless host_crash() cancels it. */
void host_stall_disk(struct host *h, bool on);

usec_t host_now(const struct host *h);
bool host_is_able(const struct host *h);
/* Returns for how long its CPU quota still keeps it from running. */
usec_t host_quota_wait(const struct host *h);
/* Return a node's name in the settings, and its id. */
void host_name(unsigned index, char room[static 32]);
node_id host_id(unsigned index);
/* Identifies the current run of its process. */
uint64_t host_nonce(const struct host *h);
int64_t host_metric(struct host *h, enum metric id);
/* True if a link of the node is congested: link_is_congested(). */
bool host_has_congested_link(const struct host *h);
/* True if a worker holds its commands: network_pause_holds(). */
bool host_is_in_pause(const struct host *h);
/* Checks the queue limits. Returns a description of a violation, or NULL. */
const char *host_bounds(struct host *h);
/* Describes a resource still allocated after all clients have left, or returns NULL. */
const char *host_leftovers(struct host *h);
/* Counts this host's links to live nodes that are down, relayed or held by their breaker. */
unsigned host_bad_links(struct host *h);
/* Returns the host that a worker belongs to. */
struct host *host_of(struct host *const *all, unsigned count, const struct worker *w);
