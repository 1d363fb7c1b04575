#include "node/stats/setup_findings.h"
#include "cluster/view.h"
#include "node/core/gateway_table.h"
#include "node/core/tenant.h"
#include "node/flash/flash.h"
#include "node/stats/login_findings.h"
#include "settings/pools_warning.h"
#include "settings/write_level.h"
#include "types/member_level.h"

static void
rights_check(struct finding_list *l, const struct worker *w)
{
    const struct node *n = w->node;
    const struct view *v = w->view;
    const struct pools *pools = settings_pools(n->settings);
    const struct pools *asked = n->pools.asked;
    bool has_older = gateway_table_sum(n->gateways, w->now).older > 0;
    unsigned outer;

    for (uint16_t i = 0; v != NULL && !v->is_gateway && i < v->count; i++) {
        has_older |= v->node[i].state < MEMBER_DEAD && !member_can(&v->node[i].info, CAN_POOLS);
    }
    finding_list_add_if(l, FINDING_tenants_ignored,
                        has_older && pools != NULL && pools->tenant_count > 0);
    finding_list_add_if(l, l->is_gateway ? FINDING_gateway_unrestricted : FINDING_node_unrestricted,
                        tenant_is_bypassed(n));
    login_findings_add(l, n);
    for (unsigned id = 0; asked != NULL && id < asked->id_count; id++) {
        if (pools_warning_of(asked, id, &outer)) {
            finding_list_add(l, FINDING_pool_without_tenants, 0, "%s\t%s", asked->pool[id].name,
                             asked->pool[outer].name);
        }
    }
}

static void
storage_check(struct finding_list *l, const struct worker *w, size_t first_limit)
{
    const struct node *n = w->node;
    const struct settings *s = n->settings;
    struct err_detail why;
    bool has_sites = false;

    for (uint16_t i = 0; w->view != NULL && i < w->view->count; i++) {
        has_sites |= cluster_member_is_witness(&w->view->node[i].info);
    }
    has_sites = has_sites && (write_level_set(s) >> WRITE_LEVEL_QUORUM & 1);
    finding_list_add_if(l, FINDING_sites_never_replace,
                        has_sites && SETTINGS_LIVE(s->cluster.rereplicate_after) == 0);
    finding_list_add_if(l, FINDING_sites_without_disk, has_sites && s->disk.data_dir[0] == '\0');
    finding_list_add_if(l, FINDING_flash_region,
                        n->flash != NULL && SETTINGS_LIVE(s->store.item_size_max) >
                                                n->flash->map->shape.region_bytes);
    finding_list_add_if(l, FINDING_memory_file_resized,
                        s->ext.memory_file[0] != '\0' && !settings_has_flash(s) &&
                            SETTINGS_LIVE(s->store.memory_limit) != first_limit);
    if (settings_memory_check_room(s, &s->machine, &why)) {
        finding_list_add(l, FINDING_memory_exceeds, 0, "%s", why.text);
    }
}

void
setup_findings_add(struct finding_list *l, const struct worker *w, size_t first_limit)
{
    const struct node_config *c = &w->node->config;

    rights_check(l, w);
    if (settings_holds_keys(w->node->settings)) {
        storage_check(l, w, first_limit);
    }
    /* The warnings about encryption have findings of their own. */
    for (unsigned i = 0; i < sizeof c->warning / sizeof *c->warning; i++) {
        const char *text = c->warning[i];

        if (text && !strstr(text, "cluster_encrypt=") && !strstr(text, "cluster_keys is not set")) {
            finding_list_add(l, FINDING_doubtful_setting, 0, "%s", text);
        }
    }
}
