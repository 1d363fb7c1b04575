#include "daemon/cluster/sync_log.h"
#include "base/log.h"
#include "cluster/view.h"
#include "node/core/node.h"
#include "node/peer/link_stats.h"

struct lacking {
    node_id peer;
    bool    lacks;
};

static void
row_look(void *arg, const struct link_stats_row *row)
{
    struct lacking *l = arg;

    l->lacks |= row->node == l->peer && (link_stats_get(row, PEER_ROW_UNACKED_AT) != 0 ||
                                         (link_stats_get(row, PEER_ROW_GAP) & GAP_MISSED) != 0);
}

void
sync_log_stop(struct node *n, const struct view *v)
{
    char name[CLUSTER_NAME_MAX];

    for (uint16_t i = 0; i < v->count; i++) {
        struct lacking l = { .peer = v->node[i].info.id };

        link_stats_each(n->peer_rows, row_look, &l);
        if (l.lacks) {
            log_line(LOG_LEVEL_WARNING, "cluster: handover incomplete, node %s lacks writes of "
                     "this node; they are lost unless another replica or the data directory has "
                     "them", view_name(v, l.peer, name));
        }
    }
}
