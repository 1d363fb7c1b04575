#include "node/core/node_config.h"
#include "crypto/secret.h"
#include "node/core/node.h"
#include "store/store_admin.h"

struct settings *
node_config_begin(struct node *n)
{
    spin_lock(&n->config.lock);
    n->config.draft = *n->settings;
    return &n->config.draft;
}

void
node_config_end(struct node *n)
{
    secret_wipe(&n->config.draft, sizeof n->config.draft); /* it holds http_token */
    spin_unlock(&n->config.lock);
}

static void
note_add(struct node *n, const struct setting *row, const struct conn_addr *by, bool is_tuning)
{
    struct node_config *c = &n->config;
    struct node_config_note *note = &c->note[(c->first + c->count) % NODE_CONFIG_RING];

    if (c->count >= (is_tuning ? NODE_CONFIG_NOTES : NODE_CONFIG_RING)) {
        c->missed++;
        return;
    }
    c->count++;
    note->id = settings_id(row);
    note->source = (enum settings_source)c->draft.given[note->id];
    note->is_tuning = is_tuning;
    note->by = by != NULL ? *by : (struct conn_addr){ 0 };
    settings_print(n->settings, row, note->before, sizeof note->before);
    settings_print(&c->draft, row, note->after, sizeof note->after);
    atomic_store_explicit(&c->has_notes, true, memory_order_relaxed);
}

/* Publishes the draft.  Only the store can still refuse, so it comes first. */
static err_t
draft_apply(struct node *n, const struct conn_addr *by, bool is_tuning, struct err_detail *d)
{
    const struct settings *draft = &n->config.draft;

    if (draft->store.memory_limit != n->settings->store.memory_limit &&
        !store_set_limit(n->store, draft->store.memory_limit)) {
        if (draft->store.preallocate) {
            return err_set(d, ERR_DENIED, "memory_limit needs a restart with preallocate (-L)");
        }
        return err_set(d, ERR_DENIED, "memory_limit needs a restart beyond %zu MiB, the reserved "
                       "address space (memory_max)", store_limit_max(n->store) >> 20);
    }
    for (size_t i = 0; i < setting_count; i++) {
        const struct setting *row = &setting_table[i];

        if (row->when != SETTING_WHEN_LIVE) {
            continue;
        }
        if (!settings_equal(n->settings, draft, row)) {
            note_add(n, row, by, is_tuning);
        } else if (n->settings->given[i] != draft->given[i]) {
            /* No note, but the daemon warns of a default that is asked for and cannot work. */
            atomic_store_explicit(&n->config.has_notes, true, memory_order_relaxed);
        }
        settings_copy(n->settings, draft, row);
    }
    n->settings->machine = draft->machine;
    node_tune(n);
    return ERR_OK;
}

err_t
node_config_commit(struct node *n, const struct conn_addr *by, struct err_detail *d)
{
    err_t e = settings_check(&n->config.draft, d);

    if (!e) {
        e = settings_refuse(&n->config.draft, d);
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
