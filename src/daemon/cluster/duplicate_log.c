#include "daemon/cluster/duplicate_log.h"
#include "base/log.h"

#define OVERLAP_MAX     (60 * USEC_PER_SEC) /* also the time between two errors */
#define FORGOTTEN_AFTER (45 * USEC_PER_SEC) /* without a report; a refused node retries sooner */

/* Returns the entry of the ID, else an unused one, else NULL. */
static struct duplicate_log_id *
entry_find(struct duplicate_log *d, node_id id, usec_t now)
{
    struct duplicate_log_id *unused = NULL;

    for (struct duplicate_log_id *e = d->ids; e < d->ids + DUPLICATE_LOG_IDS; e++) {
        if (now >= e->forgotten_at) {
            unused = e;
        } else if (e->id == id) {
            return e;
        }
    }
    return unused;
}

void
duplicate_log_note(struct duplicate_log *d, const struct member_info *member,
                   const struct addr *other, usec_t now)
{
    struct duplicate_log_id *e = entry_find(d, member->id, now);
    char name[CLUSTER_NAME_MAX], place[ADDR_TEXT_MAX];

    if (e == NULL) {
        return;
    }
    if (now >= e->forgotten_at) {
        *e = (struct duplicate_log_id){ .id = member->id, .error_at = now + OVERLAP_MAX };
        log_line(LOG_LEVEL_NOTICE,
                 "cluster: node %s has two processes, one at %s; the later one joins when the "
                 "earlier one is gone",
                 cluster_member_name(member, name), addr_print(other, place));
    } else if (now >= e->error_at) {
        e->error_at = now + OVERLAP_MAX;
        log_line(LOG_LEVEL_ERROR,
                 "cluster: duplicate ID of node %s at %s; the later node is refused, give each its "
                 "own node_id",
                 cluster_member_name(member, name), addr_print(other, place));
    }
    e->forgotten_at = now + FORGOTTEN_AFTER;
}
