/*
 * exec_cluster_keys.c - executes "cluster keys", which lists and rotates the encryption keys.
 *
 * "list" shows the key ids, which are not secret, the members that have other keys or cannot save
 * them, and whether keys are required (cluster_encrypt). "install" generates the key on the node,
 * so that no key crosses a client connection. The main thread applies changes and may still reject
 * them. Tested in t/cluster/keys.py.
 */
#include "encoding/tokenize.h"
#include "node/command/exec_impl.h"
#include "node/core/gateway_table.h"

#include <ctype.h>
#include <stdlib.h>

/* Parses a 16-digit id. Returns 0 if it is invalid. */
static uint64_t
id_parse(struct slice text)
{
    char digits[17] = { 0 };

    if (text.len != sizeof digits - 1) {
        return 0;
    }
    for (size_t i = 0; i < text.len; i++) {
        if (!isxdigit((unsigned char)text.ptr[i])) {
            return 0;
        }
        digits[i] = text.ptr[i];
    }
    return strtoull(digits, NULL, 16);
}

/* Returns the key's index, or KEYRING_MAX if it is unknown. */
static unsigned
key_place(const struct node_keys *k, uint64_t id)
{
    unsigned i = 0;

    while (i < KEYRING_MAX && atomic_load_explicit(&k->id[i], memory_order_relaxed) != id) {
        i++;
    }
    return i;
}

/* Counts the members that need the keys: alive, or still in the ring. Lists those that have
 * other keys or would lose new ones on restart. */
static bool
members_list(const struct view *v, struct buf *b)
{
    char name[CLUSTER_NAME_MAX];
    unsigned count = 0;

    for (uint16_t i = 0; i < v->count; i++) {
        const struct member_info *m = &v->node[i].info;

        if (view_node_is_replaced(&v->node[i]) || !view_is_member(v, i)) {
            continue;
        }
        count++;
        (void)cluster_member_name(m, name);
        if ((m->keys != v->node[v->self].info.keys &&
             !buf_printf(b, "STAT without %s\r\n", name)) ||
            ((m->features & CLUSTER_KEYS_UNSAVED) != 0 &&
             !buf_printf(b, "STAT unsaved %s\r\n", name))) {
            return false;
        }
    }
    return buf_printf(b, "STAT members %u\r\n", count);
}

/* Finds the next gateway with other keys. A frozen one counts, or it would be locked out. */
static bool
gateway_next_differing(const struct worker *w, size_t *cursor, struct gateway_row *ret)
{
    while (w->view && gateway_table_next(w->node->gateways, cursor, ret)) {
        if (ret->report.keys != w->view->node[w->view->self].info.keys) {
            return true;
        }
    }
    return false;
}

static bool
gateway_is_awaited(const struct worker *w, const struct gateway_row *row)
{
    return gateway_table_is_behind(row, w->view->node[w->view->self].info.keys,
                                   w->now - w->node->keys.changed_at);
}

/* Returns how many members and gateways have other keys. */
static int64_t
behind_count(const struct worker *w)
{
    int64_t count = metric_get(&w->node->shared, M_CLUSTER_KEYS_BEHIND);
    struct gateway_row row;

    for (size_t at = 0; gateway_next_differing(w, &at, &row);) {
        count += gateway_is_awaited(w, &row);
    }
    return count;
}

static void
keys_list(struct worker *w, struct reply *r)
{
    const struct node *n = w->node;
    struct buf *b = &w->blob;
    struct gateway_row row;
    char encrypt[16];
    bool ok = true;

    b->len = 0;
    settings_print(n->settings, &setting_table[SETTING_cluster_encrypt], encrypt, sizeof encrypt);
    for (unsigned i = 0; ok && i < KEYRING_MAX; i++) {
        uint64_t id = atomic_load_explicit(&n->keys.id[i], memory_order_relaxed);

        ok = id == 0 || buf_printf(b, "STAT key %016llx %s\r\n", (unsigned long long)id,
                                   i == 0 ? "seals" : "opens");
    }
    ok = ok && (!w->view || w->view->self == VIEW_NO_NODE || members_list(w->view, b));
    for (size_t at = 0; ok && gateway_next_differing(w, &at, &row);) {
        ok = buf_printf(b, "STAT %s %s\r\n", gateway_is_awaited(w, &row) ? "without" : "skipped",
                        row.report.name);
    }
    if (ok && buf_printf(b, "STAT behind %lld\r\nSTAT encrypt %s\r\nEND\r\n",
                         (long long)behind_count(w), encrypt)) {
        r->code = RPL_BLOB;
        r->value = slice_of(b->ptr, b->len);
    } else {
        r->code = RPL_NO_MEMORY;
    }
}

/* Returns the reason to reject a change, or RPL_OK. */
static enum reply_code
change_check(const struct worker *w, enum keyring_change what, uint64_t id)
{
    const struct node *n = w->node;
    unsigned place;

    if (what == KEYRING_INSTALL) {
        return key_place(&n->keys, 0) == KEYRING_MAX ? RPL_KEYS_FULL : RPL_OK;
    }
    place = id == 0 ? KEYRING_MAX : key_place(&n->keys, id);
    if (place == KEYRING_MAX) {
        return RPL_KEYS_UNKNOWN;
    }
    if (what == KEYRING_REMOVE && place == 0) {
        return RPL_KEYS_FIRST;
    }
    return behind_count(w) > 0 ? RPL_KEYS_BEHIND : RPL_OK;
}

static enum reply_code
change_ask(struct worker *w, enum keyring_change what, uint64_t id, struct slice args)
{
    struct node *n = w->node;
    enum reply_code code = change_check(w, what, id);
    int nothing = KEYRING_NOTHING;

    if (code != RPL_OK) {
        return code;
    }
    if (w->view->is_gateway) {
        return exec_relay_to_member(w, args);
    }
    if (!atomic_compare_exchange_strong_explicit(&n->keys.asked, &nothing, NODE_KEYS_ASKING,
                                                 memory_order_acquire, memory_order_relaxed)) {
        return RPL_CLUSTER_BUSY;
    }
    atomic_store_explicit(&n->keys.asked_id, id, memory_order_relaxed);
    atomic_store_explicit(&n->keys.asked, (int)what, memory_order_release);
    return RPL_OK;
}

void
exec_keys_run(struct worker *w, struct slice args, struct reply *r)
{
    struct words words;
    struct slice what;

    words_split(args, &words);
    what = words.word[1];
    if (atomic_load_explicit(&w->node->keys.id[0], memory_order_relaxed) == 0) {
        r->code = RPL_KEYS_NONE;
    } else if (words.count == 2 && slice_is(what, "list")) {
        keys_list(w, r);
    } else if (words.count == 2 && slice_is(what, "install")) {
        r->code = change_ask(w, KEYRING_INSTALL, 0, args);
    } else if (words.count == 3 && slice_is(what, "use")) {
        r->code = change_ask(w, KEYRING_USE, id_parse(words.word[2]), args);
    } else if (words.count == 3 && slice_is(what, "remove")) {
        r->code = change_ask(w, KEYRING_REMOVE, id_parse(words.word[2]), args);
    } else {
        r->code = RPL_KEYS_USAGE;
    }
}
