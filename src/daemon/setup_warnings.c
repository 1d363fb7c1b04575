#include "daemon/setup_warnings.h"
#include "base/log.h"
#include "cluster/view.h"
#include "node/core/node.h"
#include "node/flash/flash.h"
#include "settings/pools_warning.h"
#include "settings/write_level.h"

static void
pools_review(struct setup_warnings *w, const struct pools *p)
{
    struct err_detail why;

    for (unsigned id = 0; p != NULL && p != w->pools && id < p->id_count; id++) {
        if (pools_warning_of(p, id, &why)) {
            log_line(LOG_LEVEL_WARNING, "warning: %s", why.text);
        }
    }
    w->pools = p;
}

static bool
has_witness(struct setup_warnings *w, const struct view *v)
{
    if (v != NULL && v->number != w->view) {
        w->view = v->number;
        w->has_witness = false;
        for (uint16_t i = 0; i < v->count; i++) {
            w->has_witness |= cluster_member_is_witness(&v->node[i].info);
        }
    }
    return w->has_witness;
}

void
setup_warnings_review(struct setup_warnings *w, const struct node *n)
{
    const struct settings *s = n->settings;
    bool has_sites = has_witness(w, n->view) && (write_level_set(s) >> WRITE_LEVEL_QUORUM & 1);
    const struct {
        bool is_so;
        const char *text;
    } row[] = {
        { has_sites && SETTINGS_LIVE(s->cluster.rereplicate_after) == 0,
          "rereplicate_after=0 beside a witness: one site cannot replace the nodes of the other; "
          "remove that setting" },
        { has_sites && s->disk.data_dir[0] == '\0',
          "no data_dir beside a witness: after the loss of a site, this node may have the only "
          "copies of quorum keys; set data_dir" },
        { n->flash != NULL &&
              SETTINGS_LIVE(s->store.item_size_max) > n->flash->map->shape.region_bytes,
          "item_size_max exceeds a region of the flash file: larger values stay in memory, and a "
          "stop does not save them there; restart with a new file of at least 16 times that size" },
        { s->ext.memory_file[0] != '\0' && !settings_has_flash(s) &&
              SETTINGS_LIVE(s->store.memory_limit) != w->first_limit,
          "a restart with the new memory_limit empties the memory file (-e); to keep the items, "
          "start with the former value" },
    };
    unsigned applying = 0;

    for (unsigned i = 0; settings_holds_keys(s) && i < sizeof row / sizeof *row; i++) {
        if (row[i].is_so && (w->logged >> i & 1) == 0) {
            log_line(LOG_LEVEL_WARNING, "warning: %s", row[i].text);
        }
        applying |= (unsigned)row[i].is_so << i;
    }
    w->logged = applying;
    pools_review(w, n->pools.asked);
}
