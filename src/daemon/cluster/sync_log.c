#include "daemon/cluster/sync_log.h"
#include "base/log.h"
#include "cluster/view.h"
#include "node/core/node.h"
#include "node/peer/link_stats.h"
#include "node/stats/sync_verdict.h"

#include <stdlib.h>

#define CHECK_EVERY (250 * USEC_PER_MSEC)
#define PATIENCE    USEC_PER_SEC /* a new link is down for a moment, and so is one to a dead node */

struct sync_log_fault {
    node_id peer;
    bool is_link; /* else the peer lacks writes */
    bool is_logged;
    bool is_relayed; /* so says the last line */
    usec_t since;
};

/* -- while the node runs ----------------------------------------------------------------------- */

/* Returns the member's fault of that kind, or one without a phrase. */
static enum sync_fault
member_fault(const struct sync_member *m, bool is_link)
{
    return is_link ? m->link : m->lacks_writes ? SYNC_FAULT_WRITES : SYNC_FAULT_NONE;
}

/* Forgets the faults that are over. A member's death or exit has a log line of its own. */
static void
faults_end(struct sync_log *log, const struct view *v, const struct sync_member *members)
{
    char self[CLUSTER_NAME_MAX], peer[CLUSTER_NAME_MAX];
    size_t kept = 0;

    for (size_t i = 0; i < log->count; i++) {
        const struct sync_log_fault *f = &log->fault[i];
        uint16_t at = view_find(v, f->peer);

        if (at == VIEW_NO_NODE || v->node[at].state >= MEMBER_DEAD) {
            continue;
        }
        if (sync_fault_phrase(member_fault(&members[at], f->is_link))) {
            log->fault[kept++] = *f;
        } else if (f->is_logged) {
            log_line(LOG_LEVEL_NOTICE, "links: node %s %s node %s again",
                     cluster_member_name(&v->node[v->self].info, self),
                     f->is_link ? "has a working link to" : "replicates its writes to",
                     view_name(v, f->peer, peer));
        }
    }
    log->count = kept;
}

/* Finds or adds a fault. Returns NULL if out of memory. */
static struct sync_log_fault *
fault_find(struct sync_log *log, node_id peer, bool is_link, usec_t now)
{
    struct sync_log_fault *grown;

    for (size_t i = 0; i < log->count; i++) {
        if (log->fault[i].peer == peer && log->fault[i].is_link == is_link) {
            return &log->fault[i];
        }
    }
    grown = realloc(log->fault, (log->count + 1) * sizeof *grown);
    if (!grown) {
        return NULL;
    }
    log->fault = grown;
    grown[log->count] = (struct sync_log_fault){ .peer = peer, .is_link = is_link, .since = now };
    return &grown[log->count++];
}

static void
fault_log(const struct view *v, node_id id, enum sync_fault fault, node_id relay)
{
    char self[CLUSTER_NAME_MAX], peer[CLUSTER_NAME_MAX], third[CLUSTER_NAME_MAX];

    (void)cluster_member_name(&v->node[v->self].info, self);
    (void)view_name(v, id, peer);
    if (fault == SYNC_FAULT_RELAYED) {
        log_line(LOG_LEVEL_WARNING,
                 "links: node %s has only a relayed link to node %s, through node %s; commands "
                 "work, check the network",
                 self, peer, view_name(v, relay, third));
    } else {
        log_line(LOG_LEVEL_WARNING, "links: node %s %s node %s; %s, stop no node", self,
                 sync_fault_phrase(fault), peer,
                 fault != SYNC_FAULT_WRITES ? "commands between them fail"
                                            : "a failover would lose them");
    }
}

/* Logs a fault that has lasted, and again if a relay has begun or ceased to hide it. */
static void
fault_note(struct sync_log *log, const struct view *v, node_id id, const struct sync_member *m,
           bool is_link, usec_t now)
{
    enum sync_fault fault = member_fault(m, is_link);
    struct sync_log_fault *f = sync_fault_phrase(fault) ? fault_find(log, id, is_link, now) : NULL;

    if (!f) {
        return;
    }
    if (f->is_logged && f->is_relayed == (fault == SYNC_FAULT_RELAYED)) {
        f->since = now;
    } else if (now - f->since >= PATIENCE) {
        f->is_logged = true;
        f->is_relayed = fault == SYNC_FAULT_RELAYED;
        f->since = now;
        fault_log(v, id, fault, m->relay);
    }
}

void
sync_log_step(struct sync_log *log, const struct node *n, const struct view *v, usec_t now)
{
    struct sync_member *members;

    if (now < log->check_at || v->self == VIEW_NO_NODE) {
        return;
    }
    log->check_at = now + CHECK_EVERY;
    members = calloc(v->count, sizeof *members);
    if (!members) {
        return;
    }
    (void)sync_verdict_of(n, v, now, members);
    faults_end(log, v, members);
    for (uint16_t i = 0; i < v->count; i++) {
        fault_note(log, v, v->node[i].info.id, &members[i], true, now);
        fault_note(log, v, v->node[i].info.id, &members[i], false, now);
    }
    free(members);
}

void
sync_log_fini(struct sync_log *log)
{
    free(log->fault);
}

/* -- at its stop ------------------------------------------------------------------------------- */

struct lacking {
    node_id peer;
    bool lacks;
};

static void
row_look(void *arg, const struct link_stats_row *row)
{
    struct lacking *l = arg;

    l->lacks |= row->node == l->peer && (link_stats_get(row, PEER_ROW_UNACKED_AT) != 0 ||
                                         (link_stats_get(row, PEER_ROW_GAP) & GAP_MISSED) != 0);
}

void
sync_log_stop(const struct node *n, const struct view *v)
{
    char name[CLUSTER_NAME_MAX];

    for (uint16_t i = 0; i < v->count; i++) {
        struct lacking l = { .peer = v->node[i].info.id };

        link_stats_each(n->peer_rows, row_look, &l);
        if (l.lacks) {
            log_line(LOG_LEVEL_WARNING,
                     "cluster: handover incomplete, node %s lacks writes of "
                     "this node; they are lost unless another replica or the data directory has "
                     "them",
                     view_name(v, l.peer, name));
        }
    }
}
