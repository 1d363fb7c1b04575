/*
 * explain.c - finds the cause of a removal for removal_causes.h, and describes a key from it.
 *
 * Tested in t/unit/store/explain.c.
 */
#include "store/store_impl.h"

static uint32_t
seconds_since(const struct store_ctx *c, uint32_t second)
{
    return c->sec > second ? c->sec - second : 0;
}

static uint32_t
version_age(const struct store_ctx *c, uint64_t version)
{
    uint64_t ms = c->wall > version ? (c->wall - version) >> VERSION_MS_SHIFT : 0;

    return (uint32_t)(ms / 1000);
}

/* Returns the store second of a version; 1 if that precedes the store's clock. */
static uint32_t
version_second(const struct store_ctx *c, uint64_t version)
{
    uint64_t ms = c->wall > version ? (c->wall - version) >> VERSION_MS_SHIFT : 0;
    int64_t second = (c->now - (usec_t)ms * USEC_PER_MSEC) / USEC_PER_SEC - c->store->epoch;

    return second > 1 ? (uint32_t)second : 1;
}

/* Returns what came first for a value that has expired, or was flushed or deleted by prefix. */
static struct removal_causes_note
death_of(const struct store_ctx *c, enum store_found found, uint64_t version, uint32_t expires)
{
    if (found == STORE_FLUSHED) {
        uint64_t floor = atomic_load_explicit(&c->store->floor, memory_order_relaxed);
        uint64_t rule = atomic_load_explicit(&c->store->prefixes.newest, memory_order_relaxed);
        uint32_t second = version_second(c, version <= floor ? floor : rule);

        if (expires == 0 || expires > second) {
            return (struct removal_causes_note){ version <= floor ? KEY_FATE_FLUSHED
                                                                  : KEY_FATE_PREFIX_DELETED,
                                                 second };
        }
    }
    return (struct removal_causes_note){ KEY_FATE_EXPIRED, explain_expiry_second(c, expires) };
}

void
explain_note(struct store_ctx *c, uint64_t hash, enum key_fate_kind cause)
{
    removal_causes_add(&c->store->causes, hash, cause, c->sec);
}

void
explain_note_dead(struct store_ctx *c, uint64_t hash, const struct item *it, enum store_found found)
{
    uint32_t meta = item_meta(it);

    if (!(meta & ITEM_TOMBSTONE)) {
        struct removal_causes_note note =
            death_of(c, found, item_load_version(it), item_ext(it, meta).expires);

        removal_causes_add(&c->store->causes, hash, note.kind, note.second);
    } else if (!meta_is_deletion(meta)) {
        explain_note(c, hash, KEY_FATE_DROPPED); /* the value may have been outdated */
    }
}

void
explain_note_record(struct store_ctx *c, uint64_t hash, const struct store_record *r)
{
    struct removal_causes_note note = { KEY_FATE_DELETED, version_second(c, r->version) };

    if (!r->tombstone) {
        enum store_found found = item_judge(c->store, c->sec, r->version, r->expires, 0);

        note = found == STORE_HIT ? (struct removal_causes_note){ KEY_FATE_DROPPED, c->sec }
                                  : death_of(c, found, r->version, r->expires);
    }
    /* Recovery skips records, so the last one that it brings may not be the key's last. */
    if (c->recovers || note.second < STORE_CLOCK_START) {
        note = (struct removal_causes_note){ KEY_FATE_DROPPED, 1 };
    }
    removal_causes_add(&c->store->causes, hash, note.kind, note.second);
}

bool
explain_may_be_elsewhere(const struct store_ctx *c, uint64_t hash)
{
    enum key_fate_kind kind = removal_causes_find(&c->store->causes, hash).kind;

    return kind == KEY_FATE_DROPPED || key_fate_is_eviction(kind);
}

/* -- interface --------------------------------------------------------------------------------- */

static void
value_describe(const struct store_ctx *c, const struct item *it, struct key_fate *ret)
{
    uint32_t meta = item_meta(it);
    struct store_hit hit;

    store_fill_hit(c, it, &hit);
    ret->kind = meta & ITEM_COMPRESSED ? KEY_FATE_COMPRESSED : KEY_FATE_IN_MEMORY;
    ret->kind = item_is_stub(&c->store->slab, it, meta) ? KEY_FATE_ON_FLASH : ret->kind;
    ret->age_seconds = version_age(c, hit.version);
    ret->is_fetched = hit.fetched;
    ret->value_bytes = hit.value_len;
    ret->ttl_seconds = hit.expires != 0 ? hit.expires - c->sec : 0;
    ret->version = hit.version;
}

/* Corrects *ret by the key's linked item. */
static void
item_describe(const struct store_ctx *c, const struct item *it, struct key_fate *ret)
{
    enum store_found found = store_liveness(c->store, c->sec, it);
    uint64_t version = item_load_version(it);
    uint32_t meta = item_meta(it);

    if (found == STORE_HIT) {
        value_describe(c, it, ret);
    } else if (!(meta & ITEM_TOMBSTONE)) {
        struct removal_causes_note note = death_of(c, found, version, item_ext(it, meta).expires);

        ret->kind = note.kind;
        ret->age_seconds = seconds_since(c, note.second);
    } else if (!meta_is_deletion(meta)) {
        ret->kind = KEY_FATE_UNVERIFIED;
    } else if (ret->kind == KEY_FATE_NONE && !meta_is_unverified(meta) &&
               (ret->has_forgotten ||
                version < store_version_at(c->store, c->store->config.start))) {
        /* Any other tombstone without a note is that of a key that was absent already. */
        ret->kind = KEY_FATE_DELETED;
        ret->age_seconds = version_age(c, version);
    }
}

struct key_fate
store_explain(struct store_ctx *c, struct slice key)
{
    struct store *s = c->store;
    uint64_t hash = store_hash(key);
    struct bucket *b = hashtable_lock(&s->table, hash);
    const struct item *it = store_find_hash(s, b, hash);
    struct removal_causes_note note = removal_causes_find(&s->causes, hash);
    uint32_t forgotten = removal_causes_forgotten(&s->causes, hash);
    usec_t uptime = c->now > s->config.start ? c->now - s->config.start : 0;
    struct key_fate ret = {
        .kind = note.kind == KEY_FATE_DROPPED && note.second == 1 ? KEY_FATE_NONE : note.kind,
        .age_seconds = seconds_since(c, note.second),
        .reach_seconds = (uint32_t)(uptime / USEC_PER_SEC),
        .has_forgotten = forgotten != 0,
    };

    if (it != NULL) {
        item_describe(c, it, &ret);
    }
    bucket_unlock(b);
    if (seconds_since(c, forgotten + 1) < ret.reach_seconds) {
        ret.reach_seconds = seconds_since(c, forgotten + 1);
    }
    uint64_t floor = atomic_load_explicit(&s->floor, memory_order_relaxed);

    if (ret.kind == KEY_FATE_NONE && ret.has_forgotten && floor != 0) {
        ret.may_be_flushed = true;
        ret.age_seconds = version_age(c, floor);
    }
    if (ret.kind == KEY_FATE_MEMORY_FULL && TUNED(s, items_max) != 0) {
        ret.kind = KEY_FATE_ITEM_LIMIT;
    }
    return ret;
}

enum key_fate_kind
store_explain_miss(struct store_ctx *c, uint64_t hash)
{
    return removal_causes_of_miss(&c->store->causes, hash);
}

enum key_fate_kind
store_explain_old_miss(struct store_ctx *c, uint64_t hash)
{
    return removal_causes_of_old_miss(&c->store->causes, hash);
}

unsigned
store_explain_count_repeat(struct store_ctx *c, uint64_t hash, unsigned period)
{
    return removal_causes_count_repeat(&c->store->causes, hash, period);
}
