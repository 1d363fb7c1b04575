#include "store/replica/prefix_rules.h"
#include "store/store_impl.h"
#include "types/record.h"

#include <assert.h>

#define LOAD(field)         atomic_load_explicit(&(field), memory_order_acquire)
#define STORE(field, value) atomic_store_explicit(&(field), value, memory_order_release)

static_assert(KEY_MAX < 256, "a length is a byte, and a bit of `lengths`");

/* -- lookups ----------------------------------------------------------------------------------- */

static struct prefix_shard *
shard_of(const struct prefix_rules *rules, uint64_t hash)
{
    return &rules->shard[hash >> (64 - PREFIX_SHARD_BITS)];
}

/* Returns the position of the first rule that does not sort before this hash and version. */
static uint32_t
rule_position(const struct prefix_shard *shard, uint64_t hash, uint64_t version)
{
    uint32_t low = 0, high = LOAD(shard->count);

    while (low < high) {
        uint32_t middle = (low + high) / 2;
        uint64_t there = LOAD(shard->rule[middle].hash);

        if (there < hash || (there == hash && LOAD(shard->rule[middle].version) < version)) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    return low;
}

/* Returns the earliest rule with this hash that kills the version, or NULL. Only a holder of
 * flush_lock may follow the pointer. */
static struct prefix_rule *
rule_find(const struct prefix_rules *rules, uint64_t hash, uint64_t version)
{
    struct prefix_shard *shard = shard_of(rules, hash);

    for (unsigned round = 0;; round++) {
        uint32_t sequence = LOAD(shard->sequence), at = rule_position(shard, hash, version);
        bool is_found = at < LOAD(shard->count) && LOAD(shard->rule[at].hash) == hash;

        if (sequence % 2 == 0 && LOAD(shard->sequence) == sequence) {
            return is_found ? &shard->rule[at] : NULL;
        }
        spin_pause(round);
    }
}

/* The same for all prefixes of a key. */
static struct prefix_rule *
killer_find(const struct prefix_rules *rules, struct slice key, uint64_t version, bool is_stored)
{
    const _Atomic uint64_t *lengths = is_stored ? rules->unswept_lengths : rules->lengths;
    struct prefix_rule *first = NULL;

    for (size_t word = 0; word < 4 && word * 64 <= key.len; word++) {
        for (uint64_t bits = LOAD(lengths[word]); bits != 0; bits &= bits - 1) {
            size_t len = word * 64 + (size_t)__builtin_ctzll(bits);
            struct prefix_rule *rule =
                len <= key.len ? rule_find(rules, hash_bytes(key.ptr, len), version) : NULL;

            first = rule && (!first || LOAD(rule->version) < LOAD(first->version)) ? rule : first;
        }
    }
    return first;
}

bool
prefix_rules_search(const struct prefix_rules *rules, struct slice key, uint64_t version)
{
    return killer_find(rules, key, version, false) != NULL ||
           prefix_scopes_find(&rules->scopes, key, version, 0) != NULL;
}

bool
prefix_rules_kill_plain(const struct prefix_rules *rules, struct slice key, uint64_t version)
{
    return killer_find(rules, key, version, false) != NULL;
}

bool
prefix_rules_kill_stored(const struct prefix_rules *rules, struct slice key, uint64_t version)
{
    return killer_find(rules, key, version, true) != NULL ||
           prefix_scopes_find(&rules->scopes, key, version, LOAD(rules->swept)) != NULL;
}

void
prefix_rules_count(const struct store_ctx *c, const struct item *it)
{
    struct store *s = c->store;
    const struct prefix_rules *rules = &s->prefixes;
    uint64_t version = item_load_version(it), room[KEY_MAX / 8 + 3];
    uint32_t meta = item_meta(it), len = meta_key_len(meta), expires = item_ext(it, meta).expires;

    if (version <= LOAD(s->floor) || meta_is_deletion(meta) || meta_is_leftover(meta) ||
        (expires != 0 && expires <= c->sec)) {
        return;
    }
    struct slice key = slice_of(item_get_bytes(it, meta_key_at(meta), len, room), len);

    if (prefix_rules_kill_stored(rules, key, version) &&
        (rules->counts == NULL || rules->counts(rules->counts_arg, key))) {
        spin_lock(&s->flush_lock);
        struct prefix_rule *rule = killer_find(rules, key, version, true);

        if (rule != NULL) {
            rule->killed++;
        } else {
            prefix_scopes_count_locked(
                prefix_scopes_find(&rules->scopes, key, version, LOAD(rules->swept)));
        }
        spin_unlock(&s->flush_lock);
    }
}

/* -- changes; flush_lock is held --------------------------------------------------------------- */

void
prefix_rules_publish_locked(struct store *s)
{
    uint64_t floor = LOAD(s->floor), unswept = s->prefixes.unswept_until;

    STORE(s->dead_until, floor > unswept ? floor : unswept);
}

void
prefix_rules_announce_locked(struct store *s, uint64_t version)
{
    struct prefix_rules *rules = &s->prefixes;

    store_raise(&rules->newest, version);
    if (version > rules->unswept_until) {
        rules->unswept_until = version;
    }
    prefix_rules_publish_locked(s);
    STORE(rules->changes, LOAD(rules->changes) + 1);
    STORE(s->asked, true);
}

void
prefix_rules_clear_locked(struct store *s)
{
    for (unsigned i = 0; i < PREFIX_SHARDS; i++) {
        STORE(s->prefixes.shard[i].count, 0);
        STORE(s->prefixes.shard[i].sequence, LOAD(s->prefixes.shard[i].sequence) + 2);
    }
    prefix_scopes_clear_locked(&s->prefixes.scopes);
    prefix_rules_publish_locked(s);
}

static void
rule_copy(struct prefix_rule *to, const struct prefix_rule *from)
{
    STORE(to->hash, LOAD(from->hash));
    STORE(to->version, LOAD(from->version));
    to->number = from->number;
    to->killed = from->killed;
    to->tenant = from->tenant;
    to->len = from->len;
}

static bool
rule_is_superseded(const struct prefix_shard *shard, uint32_t at)
{
    return at + 1 < LOAD(shard->count) &&
           LOAD(shard->rule[at + 1].hash) == LOAD(shard->rule[at].hash);
}

bool
prefix_rules_is_needed(const struct store *s, uint64_t number, uint64_t version)
{
    /* A standalone node needs a rule only until its sweep. A region that is away must not make
     * deletions fail, and can do with the doubt that a rule leaves. */
    uint64_t horizon = s->config.tombstone_life != 0
                           ? tombstone_gc_horizon(s, LOAD(s->removals.whole))
                           : UINT64_MAX;

    return number > LOAD(s->prefixes.swept) || version >= horizon;
}

static bool
rule_is_needed(const struct store *s, const struct prefix_shard *shard, uint32_t at)
{
    return !rule_is_superseded(shard, at) &&
           prefix_rules_is_needed(s, shard->rule[at].number, LOAD(shard->rule[at].version));
}

/* Gives up a rule of a full shard: the oldest, but a needed one last. Returns false if it gives up
 * the note instead. */
static bool
shard_make_room(struct store *s, struct prefix_shard *shard, const struct removal_note *note)
{
    uint64_t lowest = UINT64_MAX;
    uint32_t victim = 0;

    for (uint32_t i = 0; i < PREFIX_SHARD_RULES; i++) {
        bool is_needed = LOAD(shard->rule[i].hash) != note->hash && rule_is_needed(s, shard, i);
        uint64_t rank = (uint64_t)is_needed << 63 | LOAD(shard->rule[i].version);

        victim = rank < lowest ? i : victim;
        lowest = rank < lowest ? rank : lowest;
    }
    lowest = LOAD(shard->rule[victim].version);
    if (LOAD(shard->rule[victim].hash) != note->hash && !rule_is_superseded(shard, victim)) {
        store_raise(&s->removals.forgotten, lowest < note->version ? lowest : note->version);
        if (note->version <= lowest) {
            return false;
        }
    }
    for (uint32_t i = victim; i + 1 < PREFIX_SHARD_RULES; i++) {
        rule_copy(&shard->rule[i], &shard->rule[i + 1]);
    }
    STORE(shard->count, PREFIX_SHARD_RULES - 1);
    return true;
}

/* Returns false if there is no room. */
static bool
shard_insert(struct store *s, struct prefix_shard *shard, const struct removal_note *note)
{
    struct prefix_rule rule = { .hash = note->hash,
                                .version = note->version,
                                .number = LOAD(s->prefixes.changes) + 1,
                                .tenant = note->touches,
                                .len = note->scale };

    if (LOAD(shard->count) == PREFIX_SHARD_RULES && !shard_make_room(s, shard, note)) {
        return false;
    }
    uint32_t at = rule_position(shard, note->hash, note->version);

    for (uint32_t i = LOAD(shard->count); i > at; i--) {
        rule_copy(&shard->rule[i], &shard->rule[i - 1]);
    }
    rule_copy(&shard->rule[at], &rule);
    STORE(shard->count, LOAD(shard->count) + 1);
    STORE(shard->number, rule.number);
    return true;
}

static bool
rules_add_locked(struct store *s, const struct removal_note *note)
{
    struct prefix_rules *rules = &s->prefixes;
    struct prefix_shard *shard = shard_of(rules, note->hash);

    if (note->version == 0 || rule_find(rules, note->hash, note->version) != NULL) {
        return false;
    }
    STORE(shard->sequence, LOAD(shard->sequence) + 1);
    bool is_added = shard_insert(s, shard, note);

    STORE(shard->sequence, LOAD(shard->sequence) + 1);
    if (!is_added) {
        return false;
    }
    uint64_t bit = UINT64_C(1) << note->scale % 64;

    atomic_fetch_or(&rules->lengths[note->scale / 64], bit);
    atomic_fetch_or(&rules->unswept_lengths[note->scale / 64], bit);
    rules->late_lengths[note->scale / 64] |= bit;
    atomic_fetch_add(&rules->backlog, 1);
    prefix_rules_announce_locked(s, note->version);
    return true;
}

bool
prefix_rules_add(struct store *s, const struct removal_note *note)
{
    bool is_of_scope = removal_note_is_of_scope(note);
    bool is_new;

    if ((!is_of_scope && (note->scale == 0 || note->scale > KEY_MAX)) ||
        note->version > RECORD_VERSION_MAX / 2) {
        return false;
    }
    store_raise(&s->removed, note->version); /* later writes get higher versions */
    spin_lock(&s->flush_lock);
    is_new = is_of_scope ? prefix_scopes_add_locked(s, note) : rules_add_locked(s, note);
    spin_unlock(&s->flush_lock);
    return is_new;
}

/* -- for the node ------------------------------------------------------------------------------ */

struct removal_note
store_prefix_note(struct slice prefix, uint64_t version)
{
    assert(prefix.len > 0 && prefix.len <= KEY_MAX);
    return (struct removal_note){ .kind = REMOVAL_NOTE_PREFIX,
                                  .scale = (uint8_t)prefix.len,
                                  .hash = hash_bytes(prefix.ptr, prefix.len),
                                  .version = version };
}

bool
store_delete_prefix(struct store_ctx *c, const struct removal_note *note)
{
    if (store_is_future(c, note->version)) {
        store_accept(c->store, note->version, c->now); /* as for a flush_all of another node */
    }
    if (store_is_future(c, note->version)) {
        return false;
    }
    store_observe_version(c, note->version);
    return prefix_rules_add(c->store, note);
}

bool
store_has_room_for_prefix(struct store *s, struct slice prefix, uint16_t tenant)
{
    uint64_t hash = hash_bytes(prefix.ptr, prefix.len);
    const struct prefix_shard *shard = shard_of(&s->prefixes, hash);
    unsigned needed = 0;
    unsigned own = 0;

    spin_lock(&s->flush_lock);
    for (uint32_t i = 0; i < LOAD(shard->count); i++) {
        bool is_needed = LOAD(shard->rule[i].hash) != hash && rule_is_needed(s, shard, i);

        needed += is_needed;
        own += is_needed && shard->rule[i].tenant == tenant;
    }
    spin_unlock(&s->flush_lock);
    return tenant == 0 ? needed < PREFIX_SHARD_NEEDED
                       : needed < PREFIX_SHARD_TENANTS && own < PREFIX_SHARD_TENANT;
}

void
store_count_prefixes_by(struct store *s, store_counts_fn *counts, void *arg)
{
    s->prefixes.counts = counts;
    s->prefixes.counts_arg = arg;
}

struct store_prefix_tally
store_await_prefix(struct store *s, const struct removal_note *note)
{
    struct prefix_rules *rules = &s->prefixes;
    struct store_prefix_tally tally = { .is_final = true };

    spin_lock(&s->flush_lock);
    const struct prefix_rule *rule = rule_find(rules, note->hash, note->version);
    uint64_t number = rule != NULL ? rule->number : 0;

    tally.keys = rule != NULL ? rule->killed : 0;
    if (removal_note_is_of_scope(note)) {
        number = prefix_scopes_tally_locked(s, note, &tally.keys);
    }
    tally.is_final = number <= LOAD(rules->swept);
    spin_unlock(&s->flush_lock);
    if (!tally.is_final) {
        STORE(rules->sweep.is_awaited, true);
        spin_lock(&rules->sweep.lock);
        tally.cursor = number <= rules->sweep.covers ? rules->sweep.cursor : 0;
        spin_unlock(&rules->sweep.lock);
    }
    return tally;
}

uint64_t
store_prefix_changes(const struct store *s)
{
    return LOAD(s->prefixes.changes);
}

/* Adds notes from the cursor's shard while there is room. Returns the next cursor. */
static uint64_t
shard_read(struct store *s, uint64_t since, uint64_t cursor, struct store_removals *ret)
{
    uint64_t hash = cursor << STORE_PREFIX_CURSOR_SHIFT;
    uint64_t next = ((hash | UINT64_MAX >> PREFIX_SHARD_BITS) >> STORE_PREFIX_CURSOR_SHIFT) + 1;
    const struct prefix_shard *shard = shard_of(&s->prefixes, hash);

    if (LOAD(shard->number) <= since) {
        return next;
    }
    spin_lock(&s->flush_lock);
    uint32_t at = rule_position(shard, hash, 0);

    for (; at < LOAD(shard->count) && ret->count < STORE_REMOVALS_MAX; at++) {
        const struct prefix_rule *rule = &shard->rule[at];

        if (rule->number > since && !rule_is_superseded(shard, at)) {
            ret->note[ret->count++] = (struct removal_note){ .kind = REMOVAL_NOTE_PREFIX,
                                                             .scale = rule->len,
                                                             .hash = LOAD(rule->hash),
                                                             .version = LOAD(rule->version) };
        }
    }
    next = at < LOAD(shard->count) ? LOAD(shard->rule[at].hash) >> STORE_PREFIX_CURSOR_SHIFT : next;
    spin_unlock(&s->flush_lock);
    return next;
}

/* The cursor is a part of the hash space, since positions move when a rule is added. */
bool
store_read_prefixes(struct store *s, uint64_t since, uint64_t *cursor, struct store_removals *ret)
{
    const uint64_t from = *cursor, end = PREFIX_RULES_CURSORS + PREFIX_SCOPES_CURSORS;

    for (ret->count = 0; *cursor < end && ret->count < STORE_REMOVALS_MAX;) {
        *cursor = *cursor < PREFIX_RULES_CURSORS
                      ? shard_read(s, since, *cursor, ret)
                      : PREFIX_RULES_CURSORS +
                            prefix_scopes_read(s, since, *cursor - PREFIX_RULES_CURSORS, ret);
    }
    *cursor += *cursor == from;
    return *cursor < end;
}
