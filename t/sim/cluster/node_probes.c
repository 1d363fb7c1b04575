/*
 * node_probes.c - observes the commands that nodes execute (by --wrap) and the frames they send.
 */
#include "cluster/view.h"
#include "history_check.h"
#include "mutants.h"
#include "node/command/execute.h"
#include "node/core/route.h"
#include "node/replication/request_dedup.h"
#include "proto/peer.h"
#include "proto/record_codec.h"
#include "run_impl.h"
#include "store/slab/item.h"
#include "store/store_replication.h"
#include <assert.h>
#include <stdlib.h>
#include <string.h>

/* Per operation. A node retries every 5 ms to find the primary, and the ring barrier can last a
 * second. */
#define FORWARDS_MAX 1000u /* one for each ms of peer_timeout */

/* Returns the operation that a command belongs to, or 0 if unknown. */
static uint32_t
command_number(const struct run *r, const struct command *c, struct slice value)
{
    uint32_t n = 0;
    char room[16] = "";

    if (c->protocol == PROTO_BINARY) {
        n = c->opaque;
    } else if (c->protocol == PROTO_META && (c->meta.has & META_BIT('O')) != 0 &&
               c->meta.opaque.len < sizeof room) {
        memcpy(room, c->meta.opaque.ptr, c->meta.opaque.len);
        n = (uint32_t)strtoul(room, NULL, 10);
    } else if (value.len > 0) {
        n = value_number(value);
    }
    return n < r->history.count ? n : 0;
}

/* True if the host's current process has applied the operation. */
static bool
host_holds(const struct run *r, unsigned host, const struct operation *o)
{
    return (o->held_by >> host & 1) != 0 && r->host[host].running &&
           o->held_run[host] == (uint8_t)r->host[host].runs;
}

/* True if all original nodes are stopping, one of them was the executor, and `host` joined later.
 * That host continues empty, as if they had already exited. */
static bool
is_left_behind(const struct run *r, unsigned executor, unsigned host)
{
    return r->halted == r->plan.nodes && r->outage_next == 0 && executor < r->plan.nodes &&
           host >= r->plan.nodes;
}

/* Returns the nodes that must apply a write before it is acknowledged: the serving replicas in the
 * executor's view. The other replicas receive it too, and resync what they miss. */
static uint32_t
owed_to(const struct run *r, const struct worker *w, const struct command *c)
{
    const struct view *v = w->view;
    uint16_t place[VIEW_REPLICAS_MAX];
    unsigned n = 0;
    uint32_t hosts = 0;

    if (v && plan_level(&r->plan, key_number(c->key)) != WRITE_LEVEL_ONE) {
        n = view_replicas(v, c->key, store_hash(c->key), place);
    }
    for (unsigned i = 0; i < n; i++) {
        const struct view_node *other = &v->node[place[i]];
        unsigned site = site_of(&other->info.addr);

        hosts |= other->serving && site < r->host_count && r->host[site].running ? 1u << site : 0;
    }
    return hosts;
}

/* Checks at-most-once execution. known: this node had already applied the operation. An operation
 * that was lost with its executor may run again. */
static void
run_executed(struct run *r, const struct worker *w, const struct command *c, uint32_t number,
             bool known)
{
    struct host *h = host_of(r->hosts, r->host_count, w);
    struct operation *o = &r->history.op[number];

    assert(h);
    r->executed++;
    if (number == 0 || o->kind < REQ_SET) {
        return;
    }
    /* The executor itself may have restarted since; `known` covers that case. */
    if (o->executed++ > 0 &&
        (known || (o->executor != h->index && host_holds(r, o->executor, o) &&
                   !is_left_behind(r, o->executor, h->index) &&
                   !partition_log_were_apart(&r->history.sides, o->began, r->world.now)))) {
        sim_fail(&r->world, "operation %u executed twice: by node %u, earlier by node %u", number,
                 h->index, o->executor);
    }
    o->executor = h->index;
    o->executor_started = h->up_at;
    o->in_minority = w->view && w->view->minority;
    o->owed_to = owed_to(r, w, c);
}

/* The worker that is applying records, or NULL. */
static struct {
    const struct worker *worker;
    bool told;
} applier;

void
node_probe_intake(const struct worker *w, bool told)
{
    applier.worker = w;
    applier.told = told;
}

/* Checks that an older record does not revive a key after a node applied its tombstone. A node that
 * was suspended is exempt: the tombstone may have expired, and the node will resync. A node also
 * drops the tombstones of keys that it no longer owns. And once it has evicted one, it copies what
 * the primary still serves. */
void
node_probe_merged(const struct store_record *record, enum store_merged end)
{
    struct run *r = applier.worker ? run_current : NULL;
    unsigned host, number = key_number(record->key);
    struct run_tombstone *last;

    if (!r || end != STORE_MERGED || number >= r->plan.keys ||
        !view_holds(applier.worker->view, record->key, store_hash(record->key))) {
        return;
    }
    host = host_of(r->hosts, r->host_count, applier.worker)->index;
    last = &r->tombstones[host * r->plan.keys + number];
    if (record->tombstone && !record->only_over) {
        *last = (struct run_tombstone){ record->version, r->world.now };
    } else if (!record->tombstone && record->version < last->version &&
               record->as_of <= last->version &&
               (r->host[host].able_at == r->host[host].started_at ||
                r->world.now - r->host[host].able_at > USEC_PER_SEC)) {
        history_check_print(&r->history, number);
        sim_fail(&r->world, "node %u revives key k%u after applying its tombstone", host, number);
    }
}

/* Checks that a primary accepts no replication of its key: no other node may have changed it. */
static void
check_told(struct run *r, const struct record *record)
{
    const struct worker *w = applier.told ? applier.worker : NULL;

    if (w && w->view && !w->view->waits &&
        view_primary(w->view, record->key, store_hash(record->key)) == w->view->self) {
        sim_fail(&r->world, "node %u is primary of key %.*s, but accepts replication of it",
                 host_of(r->hosts, r->host_count, w)->index, (int)record->key.len,
                 record->key.ptr);
    }
}

void __real_request_dedup_add(struct request_dedup *q, const struct record *record, usec_t now);
void __wrap_request_dedup_add(struct request_dedup *q, const struct record *record, usec_t now);

/* Records that a node applied an operation, as its executor or as a replica. */
void
__wrap_request_dedup_add(struct request_dedup *q, const struct record *record, usec_t now)
{
    struct run *r = run_current;

    __real_request_dedup_add(q, record, now);
    if (r) {
        check_told(r, record);
    }
    for (unsigned i = 0; r && !background_has_key(record->key) && i < r->host_count; i++) {
        if (r->host[i].running && r->host[i].node->requests == q) {
            key_probe_apply(r, i, record->key, record->version);
            history_held(&r->history, record->request, record->version, i,
                         (uint8_t)r->host[i].runs);
        }
    }
}

__typeof__(execute) __real_execute, __wrap_execute;

/* Replaces execute() through the linker's --wrap. */
void
__wrap_execute(struct exec_ctx *x, const struct command *c, struct item *item, struct reply *r)
{
    struct worker *w = x->worker;
    struct run *run = run_current;
    uint32_t number = run ? command_number(run, c, c->value) : 0;
    bool is_clients = x->request == 0, known;

    if (run && w->view && w->view->is_gateway && route_has_key(c)) {
        sim_fail(&run->world, "a gateway executes operation %u", number);
    }
    if (!run || (w->view && w->view->is_gateway) ||
        (route_has_key(c) && background_has_key(c->key))) {
        __real_execute(x, c, item, r);
        return;
    }
    known = host_holds(run, host_of(run->hosts, run->host_count, w)->index,
                       &run->history.op[number]);
    x->request = is_clients ? UINT64_C(1) << 63 | number : x->request; /* a local id */
    run->history.op[number].request = x->request;
    if (!mutant_forgets(run, c, item, r)) {
        key_probe_execute(x, c, item, r, number);
    }
    if (number > 0) {
        sim_trace(&run->world, "node %u: executes operation %u: %s",
                  host_of(run->hosts, run->host_count, w)->index, number,
                  r->code == RPL_HIT ? "hit" : r->code == RPL_MISS ? "miss" : "done");
    }
    if (key_probe_has_changed(r->code)) {
        run_executed(run, w, c, number, known);
    }
    x->request = is_clients ? 0 : x->request;
}

static void
frame_commands(struct run *r, struct host *h, unsigned to, const struct peer_frame *f,
               struct slice body)
{
    for (unsigned i = 0; i < f->count; i++) {
        struct command c;
        enum peer_value value;
        uint32_t number;
        struct operation *o;

        memset(&c, 0, sizeof c);
        if (peer_read_command(&body, &c, &value) != PEER_OK) {
            sim_fail(&r->world, "node %u sends node %u a malformed command", h->index, to);
        }
        r->forwarded++;
        number = command_number(r, &c, c.value);
        o = &r->history.op[number];
        if (number == 0) {
            continue;
        }
        sim_trace(&r->world, "node %u: forwards to node %u operation %u", h->index, to, number);
        if (o->host != h->index) {
            sim_fail(&r->world, "operation %u arrived at node %u, but node %u forwards it to %u",
                     number, o->host, h->index, to);
        }
        if (++o->forwards > FORWARDS_MAX) {
            sim_fail(&r->world, "operation %u forwarded %u times", number,
                     o->forwards);
        }
    }
}

unsigned
run_on_frame(void *arg, struct host *h, unsigned to, bool is_answer, char *bytes, size_t len)
{
    struct run *r = arg;
    struct peer_frame f;

    r->frames++;
    if (peer_read_frame(slice_of(bytes, len), &f) != PEER_OK) {
        sim_fail(&r->world, "node %u sends node %u a malformed frame", h->index, to);
    }
    if (is_answer && f.type == PEER_COMMANDS) {
        sim_fail(&r->world, "node %u sends commands on a link opened by node %u", h->index, to);
    }
    if (f.type == PEER_COMMANDS) {
        frame_commands(r, h, to, &f, slice_of(bytes + PEER_HEADER, f.body_len));
    }
    return mutant_frame(r, bytes, len, &f);
}
