#include "node/core/node_config.h"
#include "crypto/secret.h"
#include "node/core/node.h"
#include "node/core/node_pools_table.h"
#include "settings/settings_cluster.h"
#include "store/store_admin.h"

#include <assert.h>
#include <stdlib.h>

static void
config_lock(struct node *n)
{
    spin_lock(&n->config.lock);
    if (!cluster_config_is_known(&n->config.asked.values)) {
        settings_cluster_get(n->settings, &n->config.asked);
        n->config.saved = n->config.asked.values;
    }
}

struct settings *
node_config_begin(struct node *n)
{
    config_lock(n);
    n->config.draft = *n->settings;
    settings_cluster_put(&n->config.draft, &n->config.asked);
    return &n->config.draft;
}

void
node_config_end(struct node *n)
{
    secret_wipe(&n->config.draft, sizeof n->config.draft); /* it holds http_token */
    spin_unlock(&n->config.lock);
}

static void
value_print(const struct settings *s, const struct setting *row, char out[NODE_CONFIG_VALUE])
{
    struct slice text = s->pools_text ? slice_of(s->pools_text, strlen(s->pools_text)) : SLICE("");

    if (settings_id(row) == SETTING_pools_file) {
        (void)settings_print_number(row, cluster_config_pools_digest(text), out, NODE_CONFIG_VALUE);
    } else {
        settings_print(s, row, out, NODE_CONFIG_VALUE);
    }
}

/* Returns NULL if there is no room. */
static struct node_config_note *
note_add(struct node *n, const struct setting *row, const struct conn_addr *by, bool is_tuning)
{
    struct node_config *c = &n->config;
    struct node_config_note *note = &c->note[(c->first + c->count) % NODE_CONFIG_RING];

    if (c->count >= (is_tuning ? NODE_CONFIG_NOTES : NODE_CONFIG_RING)) {
        c->missed++;
        return NULL;
    }
    c->count++;
    note->id = settings_id(row);
    note->source = (enum settings_source)c->draft.given[note->id];
    note->is_tuning = is_tuning;
    note->kind = c->view != 0 && settings_cluster_has(row) ? NODE_CONFIG_ASKED
                                                           : NODE_CONFIG_APPLIED;
    note->by = by != NULL ? *by : (struct conn_addr){ 0 };
    value_print(n->settings, row, note->before);
    value_print(&c->draft, row, note->after);
    atomic_store_explicit(&c->has_notes, true, memory_order_relaxed);
    return note;
}

/* -- the settings of the cluster --------------------------------------------------------------- */

/* Asks for the draft's values. */
static void
draft_ask(struct node *n, const struct conn_addr *by)
{
    struct node_config *c = &n->config;
    struct cluster_values asked = c->asked.values, saved = c->saved;

    settings_cluster_get(&c->draft, &c->asked);
    for (unsigned i = 0; i < CLUSTER_SETTINGS; i++) {
        const struct setting *row = settings_cluster_row((enum cluster_setting)i);
        unsigned char source = c->draft.given[settings_id(row)];

        if (asked.of[i] != c->asked.values.of[i]) {
            (void)note_add(n, row, by, false);
        }
        c->saved.of[i] = source == SETTINGS_FROM_LIVE ? saved.of[i] : c->asked.values.of[i];
        __atomic_store_n(&n->settings->given[settings_id(row)], source, __ATOMIC_RELAXED);
    }
    if (cluster_config_diff(&asked, &c->asked.values) | cluster_config_diff(&saved, &c->saved)) {
        c->changes++;
    }
}

unsigned
node_config_asked(struct node *n, struct cluster_config *ret)
{
    config_lock(n);
    unsigned unsaved = cluster_config_diff(&n->config.asked.values, &n->config.saved);

    *ret = n->config.asked;
    spin_unlock(&n->config.lock);
    return unsaved;
}

/* Returns false if out of memory. */
static bool
values_adopt_locked(struct node *n, const struct cluster_config *to)
{
    struct cluster_config from;

    if (node_pools_table_get(&n->pools.tables, n->settings, to) == NULL) {
        return false;
    }
    settings_cluster_get(n->settings, &from);
    settings_cluster_put(&n->config.draft, to);
    for (unsigned i = 0; i < CLUSTER_SETTINGS; i++) {
        const struct setting *row = settings_cluster_row((enum cluster_setting)i);
        struct node_config_note *note =
            from.values.of[i] != to->values.of[i] ? note_add(n, row, NULL, false) : NULL;

        if (note != NULL) {
            note->kind = NODE_CONFIG_ADOPTED;
        }
    }
    return node_pools_adopt_locked(n, to);
}

bool
node_config_follow(struct node *n, uint64_t view, const struct cluster_config *to)
{
    if (!cluster_config_is_known(&to->values) || view <= n->config.view) {
        return true;
    }
    config_lock(n);
    if (view > n->config.view && values_adopt_locked(n, to)) {
        n->config.view = view;
    }
    spin_unlock(&n->config.lock);
    return view <= n->config.view;
}

bool
node_config_init(struct node *n)
{
    struct cluster_config first;

    settings_cluster_get(n->settings, &first);
    if (!node_pools_ask_locked(n, &first) || !node_pools_adopt_locked(n, &first)) {
        return false;
    }
    node_rights_update_locked(n);
    return true;
}

void
node_config_fini(struct node *n)
{
    node_rights_fini(n);
    node_pools_fini(n);
    free(n->config.relay);
}

/* -- changes ----------------------------------------------------------------------------------- */

/* Publishes the draft.  Only the pools and the store can still fail, so they come first. */
static err_t
draft_apply(struct node *n, const struct conn_addr *by, bool is_tuning, struct err_detail *d)
{
    const struct settings *draft = &n->config.draft;
    struct cluster_config values;

    settings_cluster_get(draft, &values);
    if (node_pools_table_get(&n->pools.tables, n->settings, &values) == NULL) {
        return err_set(d, ERR_NOMEM, "out of memory");
    }
    if ((node_tombstone_life(draft) == 0) != (node_tombstone_life(n->settings) == 0)) {
        return err_set(d, ERR_DENIED, "tombstone_life needs a restart to change from or to 0");
    }
    if (draft->store.memory_limit != n->settings->store.memory_limit &&
        !store_set_limit(n->store, draft->store.memory_limit)) {
        if (draft->store.preallocate) {
            return err_set(d, ERR_DENIED, "memory_limit needs a restart with preallocate (-L)");
        }
        return err_set(d, ERR_DENIED, "memory_limit needs a restart beyond %zu MiB, the reserved "
                       "address space (memory_max)", store_limit_max(n->store) >> 20);
    }
    draft_ask(n, by);
    bool has_table = node_pools_ask_locked(n, &values) &&
                     (n->config.view != 0 || node_pools_adopt_locked(n, &values));

    assert(has_table);
    settings_copy(n->settings, draft, &setting_table[SETTING_pools_file]); /* the path is local */
    for (size_t i = 0; i < setting_count; i++) {
        const struct setting *row = &setting_table[i];

        if (row->when != SETTING_WHEN_LIVE || settings_cluster_has(row)) {
            continue;
        }
        if (!settings_equal(n->settings, draft, row)) {
            (void)note_add(n, row, by, is_tuning);
        } else if (n->settings->given[i] != draft->given[i]) {
            /* No note, but the daemon warns of a default that is asked for and cannot work. */
            atomic_store_explicit(&n->config.has_notes, true, memory_order_relaxed);
        }
        settings_copy(n->settings, draft, row);
    }
    atomic_store(&n->config.awaits_fsync, strcmp(draft->disk.fsync, "always") == 0);
    n->settings->machine = draft->machine;
    node_tune(n);
    node_rights_update_locked(n);
    return ERR_OK;
}

/* As settings_refuse(), but does not parse pools again that are known to fit the levels. */
static err_t
draft_refuse(struct node *n, struct err_detail *d)
{
    struct settings *draft = &n->config.draft;
    struct cluster_config values;

    settings_cluster_get(draft, &values);
    const struct node_pools_table *known =
        node_pools_table_find(&n->pools.tables, n->settings, &values);

    draft->pools_text = known != NULL && !known->has_errors ? NULL : values.pools;
    err_t e = settings_refuse(draft, d);

    draft->pools_text = values.pools;
    return e;
}

err_t
node_config_commit(struct node *n, const struct conn_addr *by, struct err_detail *d)
{
    err_t e = settings_check(&n->config.draft, d);

    if (!e) {
        e = draft_refuse(n, d);
    }
    if (!e) {
        e = config_guard_check(&n->config.guard, n->settings, &n->config.draft, d);
    }
    return e ? e : draft_apply(n, by, false, d);
}

bool
node_config_tune(struct node *n, const struct conn_addr *by, const char *name, const char *text)
{
    struct settings *draft = node_config_begin(n);
    bool ok = !settings_set_live(draft, name, text, NULL) && !settings_memory_check(draft, NULL) &&
              !draft_apply(n, by, true, NULL);

    node_config_end(n);
    return ok;
}

bool
node_config_take_note(struct node *n, struct node_config_note *ret, uint64_t *missed)
{
    struct node_config *c = &n->config;

    if (!atomic_load_explicit(&c->has_notes, memory_order_relaxed)) {
        return false;
    }
    spin_lock(&c->lock);
    bool found = c->count > 0;
    if (found) {
        *ret = c->note[c->first];
        c->first = (c->first + 1) % NODE_CONFIG_RING;
        c->count--;
    }
    *missed += c->missed;
    c->missed = 0;
    atomic_store_explicit(&c->has_notes, c->count > 0, memory_order_relaxed);
    spin_unlock(&c->lock);
    return found;
}
