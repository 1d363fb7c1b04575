#include "node/core/config_guard_pools.h"
#include "encoding/uri.h"
#include "node/core/node.h"
#include "node/core/node_pools_table.h"

err_t
config_guard_pools_check(const struct node *n, const struct node_pools_table *next,
                         struct err_detail *d)
{
    const struct pools *now = n->pools.asked;
    unsigned tenants = now != NULL ? now->tenant_count : 0;
    struct auth *users = n->auth;

    /* This also protects the logins that only gateways or Cyrus SASL know. */
    if (tenants > 0 && next->of.pools == NULL) {
        return err_set(d, ERR_DENIED,
                       "pools_file: without pools, all tenants would get all rights; first remove "
                       "the users from the pools");
    }
    for (unsigned i = 0; users != NULL && i < tenants; i++) {
        struct slice name = now->tenant[i].name;
        char text[URI_TEXT_MAX(POOLS_WORD_MAX)];

        if (pools_find_tenant(next->pools, name) == NULL && n->pools.has_user(users, name)) {
            return err_set(d, ERR_DENIED,
                           "pools_file: without a pool, the user %.*s would get all rights; first "
                           "remove it from auth_file",
                           (int)uri_encode(name, text), text);
        }
    }
    return ERR_OK;
}
