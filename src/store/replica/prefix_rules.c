#include "store/replica/prefix_rules.h"
#include "store/store_impl.h"
#include "types/record.h"

#include <assert.h>

#define LOAD(field)         atomic_load_explicit(&(field), memory_order_acquire)
#define STORE(field, value) atomic_store_explicit(&(field), value, memory_order_release)

static_assert(STORE_PREFIXES_NEEDED_MAX < PREFIX_RULES_MAX, "concurrent deletions find room too");
static_assert(KEY_MAX < 256, "a length is a byte, and a bit of `lengths`");

/* -- lookups ----------------------------------------------------------------------------------- */

/* Returns the position of the first rule with this hash or a higher one. */
static uint32_t
rule_position(const struct prefix_rules *rules, uint64_t hash)
{
    uint32_t low = 0, high = LOAD(rules->count);

    while (low < high) {
        uint32_t middle = (low + high) / 2;

        if (LOAD(rules->rule[middle].hash) < hash) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    return low;
}

/* Returns the version of the rule with this hash, or 0. */
static uint64_t
rule_version(const struct prefix_rules *rules, uint64_t hash)
{
    for (unsigned round = 0;; round++) {
        uint32_t sequence = LOAD(rules->sequence), at = rule_position(rules, hash);
        bool is_found = at < LOAD(rules->count) && LOAD(rules->rule[at].hash) == hash;
        uint64_t version = is_found ? LOAD(rules->rule[at].version) : 0;

        if (sequence % 2 == 0 && LOAD(rules->sequence) == sequence) {
            return version;
        }
        spin_pause(round);
    }
}

bool
prefix_rules_search(const struct prefix_rules *rules, struct slice key, uint64_t version)
{
    for (size_t word = 0; word < 4 && word * 64 <= key.len; word++) {
        for (uint64_t bits = LOAD(rules->lengths[word]); bits != 0; bits &= bits - 1) {
            size_t len = word * 64 + (size_t)__builtin_ctzll(bits);

            if (len <= key.len && version <= rule_version(rules, hash_bytes(key.ptr, len))) {
                return true;
            }
        }
    }
    return false;
}

/* -- changes; flush_lock is held --------------------------------------------------------------- */

void
prefix_rules_publish_locked(struct store *s)
{
    uint64_t floor = LOAD(s->floor), unswept = s->prefixes.unswept_until;

    STORE(s->dead_until, floor > unswept ? floor : unswept);
}

static void
rule_copy(struct prefix_rule *to, const struct prefix_rule *from)
{
    STORE(to->hash, LOAD(from->hash));
    STORE(to->version, LOAD(from->version));
    to->number = from->number;
    to->len = from->len;
}

/* Gives up the oldest rule of a full table. Returns false if the new version is the oldest. */
static bool
rules_make_room(struct store *s, uint64_t version)
{
    struct prefix_rules *rules = &s->prefixes;
    uint32_t oldest = 0;

    for (uint32_t i = 1; i < PREFIX_RULES_MAX; i++) {
        oldest = LOAD(rules->rule[i].version) < LOAD(rules->rule[oldest].version) ? i : oldest;
    }
    uint64_t lowest = LOAD(rules->rule[oldest].version);

    store_raise(&s->removals.forgotten, lowest < version ? lowest : version);
    if (version <= lowest) {
        return false;
    }
    for (uint32_t i = oldest; i + 1 < PREFIX_RULES_MAX; i++) {
        rule_copy(&rules->rule[i], &rules->rule[i + 1]);
    }
    STORE(rules->count, PREFIX_RULES_MAX - 1);
    return true;
}

/* Returns the rule with the note's hash, which may be a new one; NULL if there is no room. */
static struct prefix_rule *
rules_insert(struct store *s, const struct removal_note *note)
{
    struct prefix_rules *rules = &s->prefixes;
    uint32_t at = rule_position(rules, note->hash);

    if (at < LOAD(rules->count) && LOAD(rules->rule[at].hash) == note->hash) {
        return &rules->rule[at];
    }
    if (LOAD(rules->count) == PREFIX_RULES_MAX && !rules_make_room(s, note->version)) {
        return NULL;
    }
    at = rule_position(rules, note->hash);
    for (uint32_t i = LOAD(rules->count); i > at; i--) {
        rule_copy(&rules->rule[i], &rules->rule[i - 1]);
    }
    STORE(rules->count, LOAD(rules->count) + 1);
    STORE(rules->rule[at].hash, note->hash);
    return &rules->rule[at];
}

static bool
rules_add_locked(struct store *s, const struct removal_note *note)
{
    struct prefix_rules *rules = &s->prefixes;
    struct prefix_rule *rule;

    if (note->version <= rule_version(rules, note->hash)) {
        return false;
    }
    STORE(rules->sequence, LOAD(rules->sequence) + 1);
    rule = rules_insert(s, note);
    if (rule != NULL) {
        STORE(rule->version, note->version);
        rule->len = note->scale;
        rule->number = LOAD(rules->changes) + 1;
    }
    STORE(rules->sequence, LOAD(rules->sequence) + 1);
    if (rule == NULL) {
        return false;
    }
    atomic_fetch_or(&rules->lengths[note->scale / 64], UINT64_C(1) << note->scale % 64);
    store_raise(&rules->newest, note->version);
    if (note->version > rules->unswept_until) {
        rules->unswept_until = note->version;
    }
    prefix_rules_publish_locked(s);
    STORE(rules->changes, rule->number);
    return true;
}

bool
prefix_rules_add(struct store *s, const struct removal_note *note)
{
    bool is_new;

    if (note->scale == 0 || note->scale > KEY_MAX || note->version > RECORD_VERSION_MAX / 2) {
        return false;
    }
    store_raise(&s->removed, note->version); /* later writes get higher versions */
    spin_lock(&s->flush_lock);
    is_new = rules_add_locked(s, note);
    spin_unlock(&s->flush_lock);
    if (is_new) {
        STORE(s->asked, true);
    }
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
store_has_room_for_prefix(struct store *s, struct slice prefix)
{
    const struct prefix_rules *rules = &s->prefixes;
    /* A standalone node needs a rule only until its sweep. */
    uint64_t horizon = s->config.tombstone_life != 0 ? LOAD(s->removals.horizon) : UINT64_MAX;
    uint64_t hash = hash_bytes(prefix.ptr, prefix.len);
    unsigned needed = 0;

    spin_lock(&s->flush_lock);
    for (uint32_t i = 0; i < LOAD(rules->count); i++) {
        const struct prefix_rule *rule = &rules->rule[i];

        needed += LOAD(rule->hash) != hash &&
                  (rule->number > LOAD(rules->swept) || LOAD(rule->version) >= horizon);
    }
    spin_unlock(&s->flush_lock);
    return needed < STORE_PREFIXES_NEEDED_MAX;
}

uint64_t
store_prefix_changes(const struct store *s)
{
    return LOAD(s->prefixes.changes);
}

bool
store_read_prefixes(struct store *s, uint64_t since, uint64_t *cursor, struct store_removals *ret)
{
    const struct prefix_rules *rules = &s->prefixes;
    bool has_more;

    /* The cursor is a part of the hash space, since positions move when a rule is added. */
    spin_lock(&s->flush_lock);
    uint32_t at = rule_position(rules, *cursor << STORE_PREFIX_CURSOR_SHIFT);

    for (ret->count = 0; at < LOAD(rules->count) && ret->count < STORE_REMOVALS_MAX; at++) {
        const struct prefix_rule *rule = &rules->rule[at];

        ret->note[ret->count] = (struct removal_note){ .kind = REMOVAL_NOTE_PREFIX,
                                                       .scale = rule->len,
                                                       .hash = LOAD(rule->hash),
                                                       .version = LOAD(rule->version) };
        ret->count += rule->number > since;
    }
    has_more = at < LOAD(rules->count);
    if (has_more) {
        uint64_t next = LOAD(rules->rule[at].hash) >> STORE_PREFIX_CURSOR_SHIFT;

        *cursor = next > *cursor ? next : *cursor + 1;
    }
    spin_unlock(&s->flush_lock);
    return has_more && *cursor >> (64 - STORE_PREFIX_CURSOR_SHIFT) == 0;
}

/* -- the sweep --------------------------------------------------------------------------------- */

static void
record_ignore(void *arg, const struct store_record *record, uint8_t class_id)
{
    (void)arg;
    (void)record;
    (void)class_id;
}

bool
store_remove_dead(struct store_ctx *c, uint64_t *cursor, unsigned budget)
{
    const struct prefix_rules *rules = &c->store->prefixes;

    return LOAD(rules->swept) == LOAD(rules->changes) ||
           store_scan_kinds(c, cursor, budget, STORE_REMOVES_DEAD, record_ignore, NULL);
}

bool
store_sweep_prefixes(struct store_ctx *c, unsigned budget)
{
    struct store *s = c->store;
    struct prefix_rules *rules = &s->prefixes;

    if (LOAD(rules->swept) == LOAD(rules->changes)) {
        return false;
    }
    if (rules->pass_covers == 0) {
        rules->pass_covers = LOAD(rules->changes);
        rules->pass_cursor = 0;
    }
    if (!store_remove_dead(c, &rules->pass_cursor, budget)) {
        return true;
    }
    spin_lock(&s->flush_lock);
    bool is_last = rules->pass_covers == LOAD(rules->changes);

    STORE(rules->swept, rules->pass_covers);
    rules->pass_covers = 0;
    rules->unswept_until = is_last ? 0 : rules->unswept_until;
    prefix_rules_publish_locked(s);
    spin_unlock(&s->flush_lock);
    return !is_last;
}
