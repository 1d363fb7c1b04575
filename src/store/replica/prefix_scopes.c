#include "store/replica/prefix_scopes.h"
#include "store/store_impl.h"
#include "types/key_scope.h"
#include "types/record.h"

#include <stdlib.h>

#define LOAD(field)         atomic_load_explicit(&(field), memory_order_acquire)
#define STORE(field, value) atomic_store_explicit(&(field), value, memory_order_release)

/* Needed scopes at which a new one is refused. Deletions leave room for a flush of each tenant. */
#define NEEDED_FOR_FLUSH    496u
#define NEEDED_FOR_DELETION 128u

/* What only holders of flush_lock use. */
struct scope_state {
    uint32_t id, sum;     /* equal once it has all entries */
    uint64_t stamp;       /* highest version of its notes */
    uint64_t flushed;     /* version of the latest flush that is due */
    uint64_t issued, due; /* of the latest command; due is 0 unless its delay still runs */
    uint64_t killed;      /* items that count, since store_reset_scope_tally() */
    uint64_t swept;       /* `flushed` as of a sweep that has ended, */
    uint64_t awaited, awaited_number; /* ... and of a change that waits for its sweep */
};

/* The entries change only while version is 0. */
struct prefix_scope {
    _Atomic uint64_t version; /* state.flushed, once it has all entries */
    _Atomic uint32_t reuses, count;
    _Atomic uint64_t first_bytes[4], lengths[4]; /* bit n: an entry has that */
    struct scope_state state;
    _Atomic uint64_t entry[KEY_SCOPE_ENTRIES]; /* sorted */
};

void
prefix_scopes_fini(struct prefix_scopes *all)
{
    for (uint32_t i = 0; i < LOAD(all->count); i++) {
        free(all->scope[i]);
    }
}

/* -- lookups ----------------------------------------------------------------------------------- */

/* Returns true if an entry has the same prefix. *ret is its position, or where it belongs. */
static bool
entry_find(const struct prefix_scope *scope, uint64_t entry, uint32_t *ret)
{
    uint32_t count = LOAD(scope->count);
    uint32_t low = 0;

    for (uint32_t high = count; low < high;) {
        uint32_t middle = (low + high) / 2;

        if (LOAD(scope->entry[middle]) >> 1 < entry >> 1) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    *ret = low;
    return low < count && LOAD(scope->entry[low]) >> 1 == entry >> 1;
}

static bool
scope_includes(const struct prefix_scope *scope, struct slice key)
{
    unsigned first = key.len > 0 ? (uint8_t)key.ptr[0] : 0;
    size_t most = LOAD(scope->first_bytes[first / 64]) >> first % 64 & 1 ? key.len : 0;
    bool includes = false;

    for (size_t word = 0; word < 4 && word * 64 <= most; word++) {
        for (uint64_t bits = LOAD(scope->lengths[word]); bits != 0; bits &= bits - 1) {
            size_t len = word * 64 + (size_t)__builtin_ctzll(bits);
            uint32_t at;

            if (len <= most &&
                entry_find(scope, key_scope_entry(slice_of(key.ptr, len), false), &at)) {
                includes = (LOAD(scope->entry[at]) & KEY_SCOPE_INCLUDES) != 0;
            }
        }
    }
    return includes;
}

/* True if the scope stands for a flush_all of the pool with that shortest key. */
static bool
scope_is_flush(const struct prefix_scope *scope, struct slice pool)
{
    return LOAD(scope->entry[0]) != KEY_SCOPE_NO_FLUSH && scope_includes(scope, pool);
}

/* As prefix_scopes_find(). Skips the flushes of a pool, unless `pool` is NULL. */
static struct prefix_scope *
killer_find(const struct prefix_scopes *all, struct slice key, uint64_t version, uint64_t since,
            const struct slice *pool)
{
    for (uint32_t i = 0, count = LOAD(all->count); i < count; i++) {
        if (LOAD(all->number[i]) <= since) {
            continue;
        }
        struct prefix_scope *scope = all->scope[i];
        uint32_t reuses = LOAD(scope->reuses);

        if (version > LOAD(scope->version) || !scope_includes(scope, key)) {
            continue;
        }
        if ((pool == NULL || !scope_is_flush(scope, *pool)) && LOAD(scope->reuses) == reuses) {
            return scope;
        }
    }
    return NULL;
}

struct prefix_scope *
prefix_scopes_find(const struct prefix_scopes *all, struct slice key, uint64_t version,
                   uint64_t since)
{
    return killer_find(all, key, version, since, NULL);
}

bool
prefix_scopes_delete(const struct prefix_scopes *all, struct slice key, struct slice pool,
                     uint64_t version)
{
    return killer_find(all, key, version, 0, &pool) != NULL;
}

/* -- slots; flush_lock is held ----------------------------------------------------------------- */

/* Returns PREFIX_SCOPES if there is none. */
static uint32_t
slot_find(const struct prefix_scopes *all, uint32_t id)
{
    for (uint32_t i = 0; i < LOAD(all->count); i++) {
        if (all->scope[i]->state.id == id) {
            return i;
        }
    }
    return PREFIX_SCOPES;
}

static bool
slot_is_needed(const struct store *s, uint32_t slot)
{
    const struct prefix_scopes *all = &s->prefixes.scopes;
    const struct scope_state *state = &all->scope[slot]->state;

    return state->due != 0 || prefix_rules_is_needed(s, LOAD(all->number[slot]), state->stamp);
}

static void
scope_clear(struct prefix_scope *scope)
{
    STORE(scope->version, 0);
    STORE(scope->reuses, LOAD(scope->reuses) + 1);
    STORE(scope->count, 0);
    for (unsigned i = 0; i < 4; i++) {
        STORE(scope->first_bytes[i], 0);
        STORE(scope->lengths[i], 0);
    }
    scope->state = (struct scope_state){ 0 };
}

void
prefix_scopes_clear_locked(struct prefix_scopes *all)
{
    for (uint32_t i = 0; i < LOAD(all->count); i++) {
        scope_clear(all->scope[i]);
    }
    STORE(all->due, 0);
}

/* Gives up the oldest scope, but a needed one last. Returns PREFIX_SCOPES if it gives up the note
 * with that version instead. */
static uint32_t
slot_reuse(struct store *s, uint64_t version)
{
    struct prefix_scopes *all = &s->prefixes.scopes;
    uint64_t lowest = UINT64_MAX;
    uint32_t victim = 0;

    for (uint32_t i = 0; i < PREFIX_SCOPES; i++) {
        uint64_t rank = (uint64_t)slot_is_needed(s, i) << 63 | all->scope[i]->state.stamp;

        victim = rank < lowest ? i : victim;
        lowest = rank < lowest ? rank : lowest;
    }
    struct prefix_scope *scope = all->scope[victim];

    if (version <= scope->state.stamp) {
        store_raise(&s->removals.forgotten, version);
        return PREFIX_SCOPES;
    }
    store_raise(&s->removals.forgotten, scope->state.flushed);
    scope_clear(scope);
    return victim;
}

/* Returns PREFIX_SCOPES if there is no room. */
static uint32_t
slot_new(struct store *s, const struct removal_note *note)
{
    struct prefix_scopes *all = &s->prefixes.scopes;
    uint32_t slot = LOAD(all->count);

    if (slot == PREFIX_SCOPES) {
        slot = slot_reuse(s, note->version);
    } else {
        all->scope[slot] = calloc(1, sizeof *all->scope[slot]);
        if (all->scope[slot] == NULL) {
            store_raise(&s->removals.forgotten, note->version);
            return PREFIX_SCOPES;
        }
        STORE(all->count, slot + 1);
    }
    if (slot < PREFIX_SCOPES) {
        all->scope[slot]->state.id = note->index;
    }
    return slot;
}

/* -- changes; flush_lock is held --------------------------------------------------------------- */

static bool
scope_is_whole(const struct prefix_scope *scope)
{
    return LOAD(scope->count) > 0 && scope->state.sum == scope->state.id;
}

static bool
entry_add(struct prefix_scope *scope, uint64_t entry)
{
    unsigned first = key_scope_first_byte(entry);
    unsigned len = key_scope_length(entry);
    uint32_t count = LOAD(scope->count);
    uint32_t at;

    if (scope_is_whole(scope) || count == KEY_SCOPE_ENTRIES || entry_find(scope, entry, &at)) {
        return false;
    }
    for (uint32_t i = count; i > at; i--) {
        STORE(scope->entry[i], LOAD(scope->entry[i - 1]));
    }
    STORE(scope->entry[at], entry);
    STORE(scope->count, count + 1);
    atomic_fetch_or(&scope->first_bytes[first / 64], UINT64_C(1) << first % 64);
    atomic_fetch_or(&scope->lengths[len / 64], UINT64_C(1) << len % 64);
    scope->state.sum += key_scope_digest(entry);
    return true;
}

static bool
flushed_raise(struct scope_state *state, uint64_t version)
{
    if (version <= state->flushed) {
        return false;
    }
    state->flushed = version;
    state->stamp = version > state->stamp ? version : state->stamp;
    return true;
}

/* As in memcached, a command replaces an earlier one while the delay of that still runs. */
static bool
flush_add(struct scope_state *state, uint64_t issued, uint64_t due)
{
    if (due == 0) {
        return flushed_raise(state, issued);
    }
    if (issued <= state->issued) {
        return due <= state->issued && flushed_raise(state, due);
    }
    (void)flushed_raise(state, state->due <= issued ? state->due : 0);
    (void)flushed_raise(state, due <= issued ? issued : 0);
    state->issued = issued;
    state->due = due > issued ? due : 0;
    return true;
}

/* Makes a change known to lookups, to the sweep and to the other nodes. */
static void
slot_publish(struct store *s, uint32_t slot)
{
    struct prefix_rules *rules = &s->prefixes;
    struct prefix_scope *scope = rules->scopes.scope[slot];
    struct scope_state *state = &scope->state;
    uint64_t number = LOAD(rules->changes) + 1;
    uint64_t due = LOAD(rules->scopes.due);

    if (state->due != 0 && (due == 0 || state->due < due)) {
        STORE(rules->scopes.due, state->due);
    }
    if (!scope_is_whole(scope)) {
        return;
    }
    if (state->awaited_number <= LOAD(rules->swept)) {
        state->swept = state->awaited;
        state->awaited = state->flushed;
        state->awaited_number = number;
    }
    store_raise(&s->removed, state->flushed); /* later writes get higher versions */
    STORE(scope->version, state->flushed);
    STORE(rules->scopes.number[slot], number);
    prefix_rules_announce_locked(s, state->flushed);
}

bool
prefix_scopes_add_locked(struct store *s, const struct removal_note *note)
{
    bool is_entry = note->kind == REMOVAL_NOTE_SCOPE_ENTRY;
    uint32_t slot = slot_find(&s->prefixes.scopes, note->index);

    if (!is_entry && note->hash > RECORD_VERSION_MAX / 2) {
        return false;
    }
    slot = slot < PREFIX_SCOPES ? slot : slot_new(s, note);
    if (slot == PREFIX_SCOPES) {
        return false;
    }
    struct prefix_scope *scope = s->prefixes.scopes.scope[slot];
    struct scope_state *state = &scope->state;

    state->stamp = note->version > state->stamp ? note->version : state->stamp;
    if (!(is_entry ? entry_add(scope, note->hash) : flush_add(state, note->version, note->hash))) {
        return false;
    }
    slot_publish(s, slot);
    return true;
}

void
prefix_scopes_count_locked(struct prefix_scope *scope)
{
    if (scope != NULL) {
        scope->state.killed++;
    }
}

uint64_t
prefix_scopes_tally_locked(const struct store *s, const struct removal_note *note,
                           uint64_t *ret_keys)
{
    const struct prefix_scopes *all = &s->prefixes.scopes;
    uint32_t slot = slot_find(all, note->index);

    if (slot == PREFIX_SCOPES) {
        *ret_keys = 0;
        return 0;
    }
    const struct scope_state *state = &all->scope[slot]->state;

    *ret_keys = state->flushed >= note->version ? state->killed : 0;
    /* The latest change alone would never be swept while another client flushes in a loop. */
    if (note->version <= state->swept || note->version > state->flushed) {
        return 0;
    }
    return note->version <= state->awaited ? state->awaited_number : LOAD(all->number[slot]);
}

/* -- for the store and the node ---------------------------------------------------------------- */

void
prefix_scopes_apply_due(struct store *s, uint64_t version)
{
    struct prefix_scopes *all = &s->prefixes.scopes;
    uint64_t next = 0;

    spin_lock(&s->flush_lock);
    for (uint32_t i = 0; i < LOAD(all->count); i++) {
        struct scope_state *state = &all->scope[i]->state;

        if (state->due != 0 && state->due < version) {
            (void)flushed_raise(state, state->due);
            state->due = 0;
            slot_publish(s, i);
        } else if (state->due != 0 && (next == 0 || state->due < next)) {
            next = state->due;
        }
    }
    atomic_store(&all->due, next); /* after the flushes, for store_derived_version() */
    spin_unlock(&s->flush_lock);
}

bool
store_has_room_for_scope(struct store *s, uint32_t id, bool is_flush)
{
    const struct prefix_scopes *all = &s->prefixes.scopes;
    unsigned needed = 0;

    spin_lock(&s->flush_lock);
    uint32_t own = slot_find(all, id);

    if (own == PREFIX_SCOPES || !(is_flush || slot_is_needed(s, own))) {
        for (uint32_t i = 0; i < LOAD(all->count); i++) {
            needed += slot_is_needed(s, i);
        }
    }
    spin_unlock(&s->flush_lock);
    return needed < (is_flush ? NEEDED_FOR_FLUSH : NEEDED_FOR_DELETION);
}

bool
store_has_scope(struct store *s, uint32_t id)
{
    spin_lock(&s->flush_lock);
    uint32_t slot = slot_find(&s->prefixes.scopes, id);
    bool is_whole = slot < PREFIX_SCOPES && scope_is_whole(s->prefixes.scopes.scope[slot]);

    spin_unlock(&s->flush_lock);
    return is_whole;
}

void
store_reset_scope_tally(struct store *s, uint32_t id)
{
    spin_lock(&s->flush_lock);
    uint32_t slot = slot_find(&s->prefixes.scopes, id);

    if (slot < PREFIX_SCOPES) {
        s->prefixes.scopes.scope[slot]->state.killed = 0;
    }
    spin_unlock(&s->flush_lock);
}

/* The entries come first, then the flush that is due, and then the latest command. */
static struct removal_note
note_at(const struct prefix_scope *scope, uint32_t at)
{
    const struct scope_state *state = &scope->state;
    struct removal_note note = { .kind = REMOVAL_NOTE_SCOPE_FLUSH, .index = state->id };

    if (at < LOAD(scope->count)) {
        note.kind = REMOVAL_NOTE_SCOPE_ENTRY;
        note.hash = LOAD(scope->entry[at]);
        note.version = state->stamp;
    } else if (at == LOAD(scope->count)) {
        note.version = state->flushed;
    } else {
        note.hash = state->due != 0 ? state->due : state->issued;
        note.version = state->issued;
    }
    return note;
}

uint64_t
prefix_scopes_read(struct store *s, uint64_t since, uint64_t cursor, struct store_removals *ret)
{
    const struct prefix_scopes *all = &s->prefixes.scopes;
    uint64_t slot = cursor / PREFIX_SCOPES_NOTES;
    uint32_t at = cursor % PREFIX_SCOPES_NOTES;

    if (slot >= LOAD(all->count)) {
        return PREFIX_SCOPES_CURSORS;
    }
    spin_lock(&s->flush_lock);
    const struct prefix_scope *scope = all->scope[slot];
    /* A snapshot needs even a part of the entries: the next log has only the others. */
    uint32_t end = since == 0 || LOAD(all->number[slot]) > since ? LOAD(scope->count) + 2 : 0;

    for (; at < end && ret->count < STORE_REMOVALS_MAX; at++) {
        ret->note[ret->count] = note_at(scope, at);
        ret->count += ret->note[ret->count].version != 0;
    }
    spin_unlock(&s->flush_lock);
    return slot * PREFIX_SCOPES_NOTES + (at < end ? at : PREFIX_SCOPES_NOTES);
}
