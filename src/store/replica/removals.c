#include "store/replica/removals.h"
#include "base/num.h"
#include "base/spin.h"
#include "store/store_raise.h"
#include "store/touch_rank.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

/* Notes depend on these, and on how a hash selects its bucket, word and bits. */
#define FILTER_WORDS 64u
#define KEY_BITS     5u  /* in one word */
#define SCALE_MIN    24u /* 256 buckets */

#define EXACT          32u
#define FILTER_FULL    1100u        /* set bits: 256 keys, and 0.5 % of other keys match */
#define FILTER_CROWDED 1500u        /* only a merged filter has so many */
#define BUCKET_MEMORY  (128u << 10) /* bytes of the store for one bucket */
#define FLOORS_AT_ONCE 256u
#define WORD_OLD       (UINT64_C(120000) << 20) /* two minutes of versions */

/* The first two take new keys in turn, and are then merged. OLDEST takes over from MERGED, so that
 * a steady load does not keep old keys from expiring. It also takes other tables' merged words. */
enum { FILTER_MERGED = 2, FILTER_OLDEST, FILTERS };
enum filter_set { SET_OWN, SET_LEARNED, SET_STRICT, SETS };

struct filter {
    uint64_t from, until; /* lowest and highest version; until is 0 if it is empty */
    uint32_t bits;        /* that are set */
};

struct removals_bucket {
    struct spin lock;
    uint32_t count;
    uint32_t learned;      /* bit i: is_learned of entry i */
    uint32_t at_one;       /* bit i: entry i has the digest */
    uint32_t needless;     /* bit i: see removals_on_stored() */
    uint32_t digest;       /* of the levels that SET_STRICT follows; 0: that is not in use */
    uint8_t current[SETS]; /* the filter that takes new keys */
    uint64_t hash[EXACT], version[EXACT];
    uint16_t touches[EXACT];
    struct filter filter[SETS][FILTERS];
};

static_assert(EXACT + 1 + SETS * FILTERS * FILTER_WORDS <= STORE_REMOVALS_MAX &&
                  FLOORS_AT_ONCE <= STORE_REMOVALS_MAX,
              "a bucket is read at once");

static uint64_t
load(const _Atomic uint64_t *v)
{
    return atomic_load_explicit(v, memory_order_relaxed);
}

/* Four sizes for each power of two. */
static uint32_t
scale_buckets(unsigned scale)
{
    return (4u + scale % 4) << scale / 4;
}

bool
removals_init(struct removals *r, uint64_t memory_bytes)
{
    r->scale = SCALE_MIN;
    while (r->scale < REMOVALS_SCALE_MAX &&
           scale_buckets(r->scale) < memory_bytes / BUCKET_MEMORY) {
        r->scale++;
    }
    r->count = scale_buckets(r->scale);
    r->buckets = calloc(r->count, sizeof *r->buckets);
    r->words = calloc(r->count, sizeof *r->words * SETS * FILTERS * FILTER_WORDS);
    return r->buckets != NULL && r->words != NULL;
}

void
removals_fini(struct removals *r)
{
    free(r->buckets);
    free(r->words);
    r->buckets = NULL;
    r->words = NULL;
}

/* The low half of the hash: a node of a large cluster has few values in the top bits. */
static struct removals_bucket *
bucket_of(const struct removals *r, uint64_t hash)
{
    return &r->buckets[(hash & UINT32_MAX) * r->count >> 32];
}

/* True if the version is below the horizon.  The floor then stands for it. */
static bool
version_forget(struct removals *r, uint64_t version)
{
    uint64_t horizon = load(&r->horizon);

    if (version < horizon && version > load(&r->forgotten)) {
        store_raise(&r->forgotten, horizon);
    }
    return version < horizon;
}

/* -- filters; the bucket is locked ------------------------------------------------------------- */

/* Returns the word that a filter with only that key would have. */
static struct removal_note
word_of_key(uint64_t hash)
{
    uint64_t mixed = hash * UINT64_C(0x9e3779b97f4a7c15);
    struct removal_note word = { .kind = REMOVAL_NOTE_WORD, .index = (uint32_t)(mixed >> 58) };

    for (unsigned i = 1; i <= KEY_BITS; i++) {
        word.hash |= UINT64_C(1) << (mixed >> (58 - 6 * i) & 63);
    }
    return word;
}

static uint64_t *
filter_words(const struct removals *r, const struct removals_bucket *b, enum filter_set set,
             unsigned which)
{
    size_t row = (size_t)set * FILTERS + which;

    return r->words + (row * r->count + (size_t)(b - r->buckets)) * FILTER_WORDS;
}

/* Returns the highest version of the filters that have all bits of the word, or 0. */
static uint64_t
filters_match(const struct removals *r, const struct removals_bucket *b, enum filter_set set,
              const struct removal_note *word)
{
    uint64_t until = 0;

    for (unsigned i = 0; i < FILTERS; i++) {
        if (b->filter[set][i].until > until &&
            (word->hash & ~filter_words(r, b, set, i)[word->index % FILTER_WORDS]) == 0) {
            until = b->filter[set][i].until;
        }
    }
    return until;
}

static void
filter_clear(struct removals *r, struct removals_bucket *b, enum filter_set set, unsigned which)
{
    memset(filter_words(r, b, set, which), 0, FILTER_WORDS * sizeof *r->words);
    b->filter[set][which] = (struct filter){ 0 };
}

static void
filters_expire(struct removals *r, struct removals_bucket *b, enum filter_set set)
{
    for (unsigned i = 0; i < FILTERS; i++) {
        uint64_t until = b->filter[set][i].until;

        if (until != 0 && version_forget(r, until)) {
            filter_clear(r, b, set, i);
        }
    }
}

/* Adds the keys of a filter that is not empty. */
static void
filter_unite(struct filter *into, uint64_t *words, const struct filter *f, const uint64_t *more)
{
    for (unsigned i = 0; i < FILTER_WORDS; i++) {
        words[i] |= more[i];
    }
    into->from = into->until == 0 || f->from < into->from ? f->from : into->from;
    into->until = num_max_u64(into->until, f->until);
}

static void
filter_merge(struct removals *r, struct removals_bucket *b, enum filter_set set, unsigned from,
             unsigned into)
{
    filter_unite(&b->filter[set][into], filter_words(r, b, set, into), &b->filter[set][from],
                 filter_words(r, b, set, from));
    filter_clear(r, b, set, from);
}

static bool
filter_is_old(const struct removals *r, const struct filter *f)
{
    return f->until != 0 && f->from < load(&r->horizon);
}

/* Returns the filter for new keys.  A full one is replaced.  So is one with versions below the
 * horizon, if that merges none: it can then expire. */
static unsigned
filters_rotate(struct removals *r, struct removals_bucket *b, enum filter_set set)
{
    struct filter *f = b->filter[set];
    unsigned current = b->current[set], next = current ^ 1;

    if (f[current].bits < FILTER_FULL && !(filter_is_old(r, &f[current]) && f[next].until == 0)) {
        return current;
    }
    if (filter_is_old(r, &f[FILTER_MERGED]) && f[FILTER_OLDEST].until == 0) {
        filter_merge(r, b, set, FILTER_MERGED, FILTER_OLDEST);
    }
    if (f[next].until != 0) {
        filter_merge(r, b, set, next, FILTER_MERGED);
    }
    b->current[set] = (uint8_t)next;
    return next;
}

static bool
set_takes(const struct removals_bucket *b, enum filter_set set, const struct removal_note *word)
{
    if (set != SET_STRICT) {
        return !word->is_strict && word->is_learned == (set == SET_LEARNED);
    }
    /* Under other levels, the strict words are of no use, and any other may have a strict key. */
    return b->digest != 0 && word->is_strict == (word->digest == b->digest);
}

static void
filters_add(struct removals *r, struct removals_bucket *b, enum filter_set set,
            const struct removal_note *word)
{
    if (!set_takes(b, set, word)) {
        return;
    }
    filters_expire(r, b, set);
    if (version_forget(r, word->version) || filters_match(r, b, set, word) >= word->version) {
        return;
    }
    unsigned which =
        word->kind == REMOVAL_NOTE_OLD_WORD ? FILTER_OLDEST : filters_rotate(r, b, set);
    struct filter *f = &b->filter[set][which];
    uint64_t *bits = &filter_words(r, b, set, which)[word->index % FILTER_WORDS];

    f->from = f->until == 0 || word->version < f->from ? word->version : f->from;
    f->until = num_max_u64(f->until, word->version);
    f->bits += (uint32_t)__builtin_popcountll(word->hash & ~*bits);
    *bits |= word->hash;
}

/* Locks the bucket, and returns the levels that it follows. After a change of those, any of its
 * keys may be above level one. */
static const struct pools *
bucket_enter(struct removals *r, struct removals_bucket *b)
{
    spin_lock(&b->lock);
    const struct pools *pools = atomic_load_explicit(&r->pools, memory_order_acquire);
    uint32_t digest = pools != NULL ? pools->digest : 0;

    for (unsigned i = 0; digest != b->digest && digest != 0 && i < SET_STRICT * FILTERS; i++) {
        const struct filter *f = &b->filter[i / FILTERS][i % FILTERS];

        if (f->until != 0) {
            filter_unite(&b->filter[SET_STRICT][FILTER_MERGED],
                         filter_words(r, b, SET_STRICT, FILTER_MERGED), f,
                         filter_words(r, b, i / FILTERS, i % FILTERS));
        }
    }
    b->at_one = digest == b->digest ? b->at_one : 0;
    b->digest = digest;
    return pools;
}

/* -- exact entries; the bucket is locked ------------------------------------------------------- */

static struct removal_note
entry_get(const struct removals_bucket *b, unsigned i)
{
    return (struct removal_note){ .kind = REMOVAL_NOTE_KEY,
                                  .is_learned = (b->learned >> i & 1) != 0,
                                  .touches = b->touches[i],
                                  .digest = b->at_one >> i & 1 ? b->digest : 0,
                                  .hash = b->hash[i],
                                  .version = b->version[i] };
}

static void
entry_set(struct removals_bucket *b, unsigned i, const struct removal_note *key)
{
    b->learned = (b->learned & ~(1u << i)) | (uint32_t)key->is_learned << i;
    b->at_one = (b->at_one & ~(1u << i)) | (uint32_t)(key->digest == b->digest) << i;
    b->needless &= ~(1u << i);
    b->touches[i] = key->touches;
    b->hash[i] = key->hash;
    b->version[i] = key->version;
}

static bool
entry_is_needless(const struct removals_bucket *b, unsigned i)
{
    return (b->needless >> i & 1) != 0;
}

/* Returns b->count if the key has no entry. */
static unsigned
entry_find(const struct removals_bucket *b, uint64_t hash)
{
    unsigned i = 0;

    while (i < b->count && b->hash[i] != hash) {
        i++;
    }
    return i;
}

/* Orders the exact entries. In a filter, the note of a recent touch would extend the doubt on all
 * keys of that filter up to its time. A touch without a known time must not keep its entry. */
static uint64_t
change_version(uint64_t version, uint16_t touches)
{
    return touch_last_change(version, touches, touches < TOUCH_RANK_BY_AGE ? UINT64_MAX : 0);
}

/* Finds the entry with the earliest change, and returns the version of that. */
static uint64_t
entry_earliest(const struct removals_bucket *b, unsigned *ret_index)
{
    uint64_t earliest = UINT64_MAX;

    for (unsigned i = 0; i < EXACT; i++) {
        uint64_t version = change_version(b->version[i], b->touches[i]);

        *ret_index = version < earliest ? i : *ret_index;
        earliest = version < earliest ? version : earliest;
    }
    return earliest;
}

static void
entries_add(struct removals *r, struct removals_bucket *b, const struct removal_note *key,
            uint64_t now)
{
    unsigned i = entry_find(b, key->hash);
    struct removal_note out = *key, word;

    if (i < b->count) {
        struct removal_note held = entry_get(b, i);

        /* Of two equal notes, this node's own counts: a repair ignores learned doubts. But a
         * needless one gives way, because the other node has removed the record. */
        if (key->is_learned && !entry_is_needless(b, i)
                ? removal_note_outdates(key, held.version, held.touches)
                : !removal_note_outdates(&held, key->version, key->touches)) {
            entry_set(b, i, key);
        }
        return;
    }
    if (b->count < EXACT) {
        entry_set(b, b->count++, key);
        return;
    }
    i = 0;
    if (entry_earliest(b, &i) < change_version(key->version, key->touches)) {
        bool is_needless = entry_is_needless(b, i);

        out = entry_get(b, i);
        entry_set(b, i, key);
        if (is_needless) {
            return;
        }
    }
    word = word_of_key(out.hash);
    word.is_learned = out.is_learned;
    word.version = touch_last_change(out.version, out.touches, now);
    word.digest = out.digest;
    filters_add(r, b, out.is_learned ? SET_LEARNED : SET_OWN, &word);
    filters_add(r, b, SET_STRICT, &word);
}

/* -- notes ------------------------------------------------------------------------------------- */

static void
key_add(struct removals *r, const struct removal_note *key, uint64_t now)
{
    struct removals_bucket *b = bucket_of(r, key->hash);

    if (version_forget(r, touch_last_change(key->version, key->touches, now))) {
        return;
    }
    store_raise(&r->newest[removals_part(key->hash)], key->version);
    (void)bucket_enter(r, b);
    entries_add(r, b, key, now);
    spin_unlock(&b->lock);
}

/* Adds the word to each bucket that shares hashes with its bucket in a table of its scale. */
static void
word_add(struct removals *r, const struct removal_note *word, uint64_t now)
{
    struct removal_note here = *word;
    uint64_t bucket = word->index / FILTER_WORDS, count;

    if (word->scale < SCALE_MIN || word->scale > REMOVALS_SCALE_MAX ||
        bucket >= scale_buckets(word->scale)) {
        return;
    }
    count = scale_buckets(word->scale);
    struct removals_bucket *b = bucket_of(r, ((bucket << 32) + count - 1) / count);
    const struct removals_bucket *last = bucket_of(r, (((bucket + 1) << 32) - 1) / count);

    store_raise(&r->newest_word, word->version);
    for (; b <= last; b++) {
        (void)bucket_enter(r, b);
        for (enum filter_set set = 0; set < SETS; set++) {
            /* Beside recent words, the old ones of several tables would overload a filter. */
            bool is_old =
                word->version + WORD_OLD < now && b->filter[set][FILTER_OLDEST].until != 0;

            here.kind = is_old ? REMOVAL_NOTE_OLD_WORD : word->kind;
            filters_add(r, b, set, &here);
        }
        spin_unlock(&b->lock);
    }
}

/* The files of a node have several: its last mark counts, and the first `since`. */
static void
mark_add(struct removals *r, const struct removal_note *note)
{
    if (!note->is_learned && note->hash == REMOVAL_NOTE_MARK_HASH) {
        store_raise(&r->mark, note->version);
    } else if (!note->is_learned && (load(&r->since) == 0 || note->version < load(&r->since))) {
        r->since = note->version;
    }
}

void
removals_clear(struct removals *r)
{
    for (struct removals_bucket *b = r->buckets; b < r->buckets + r->count; b++) {
        spin_lock(&b->lock);
        b->count = b->learned = 0;
        for (unsigned i = 0; i < SETS * FILTERS; i++) {
            if (b->filter[i % SETS][i / SETS].until != 0) {
                filter_clear(r, b, i % SETS, i / SETS);
            }
        }
        spin_unlock(&b->lock);
    }
    for (unsigned part = 0; part < STORE_PARTS; part++) {
        r->newest[part] = r->floor[part] = 0;
    }
    r->forgotten = r->lost = r->newest_word = 0;
}

void
removals_add(struct removals *r, const struct removal_note *note, uint64_t now)
{
    if (note->version == 0 || (r->count == 0 && note->kind != REMOVAL_NOTE_FLOOR)) {
        return;
    }
    switch (note->kind) {
    case REMOVAL_NOTE_FLOOR:
        store_raise(&r->floor[removals_part(note->hash)], note->version);
        break;
    case REMOVAL_NOTE_KEY:
        if (note->hash == REMOVALS_LOST_HASH) {
            store_raise(&r->lost, note->version);
        } else if (note->hash == REMOVAL_NOTE_MARK_HASH || note->hash == REMOVAL_NOTE_SINCE_HASH) {
            mark_add(r, note);
        } else {
            key_add(r, note, now);
        }
        break;
    case REMOVAL_NOTE_WORD:
    case REMOVAL_NOTE_OLD_WORD:
        word_add(r, note, now);
        break;
    case REMOVAL_NOTE_PREFIX: /* prefix_rules.h has those */
    case REMOVAL_NOTE_SCOPE_ENTRY:
    case REMOVAL_NOTE_SCOPE_FLUSH:
    case REMOVAL_NOTE_RUN:
    case REMOVAL_NOTE_KINDS:
        break;
    }
}

void
removals_on_stored(struct removals *r, uint64_t hash, uint64_t version, uint32_t touches)
{
    if (r->count == 0 || load(&r->newest[removals_part(hash)]) < version) {
        return;
    }
    struct removals_bucket *b = bucket_of(r, hash);

    spin_lock(&b->lock);
    unsigned i = entry_find(b, hash);

    if (i < b->count && b->version[i] == version && b->touches[i] <= touches) {
        b->needless |= 1u << i;
    }
    spin_unlock(&b->lock);
}

void
removals_on_dropped(struct removals *r, uint64_t hash)
{
    if (r->count == 0) {
        return;
    }
    struct removals_bucket *b = bucket_of(r, hash);

    spin_lock(&b->lock);
    unsigned i = entry_find(b, hash);

    b->needless &= i < b->count ? ~(1u << i) : ~0u;
    spin_unlock(&b->lock);
}

static uint64_t
floor_of(const struct removals *r, unsigned part)
{
    return num_max_u64(load(&r->floor[part]), load(&r->forgotten));
}

struct removals_match
removals_find(struct removals *r, struct slice key, uint64_t hash)
{
    struct removal_note word = word_of_key(hash);
    struct removals_match m = { .floor = floor_of(r, removals_part(hash)) };

    if (r->count == 0) {
        return m;
    }
    struct removals_bucket *b = bucket_of(r, hash);
    const struct pools *pools = bucket_enter(r, b);
    unsigned i = entry_find(b, hash);
    if (i < b->count) {
        m.exact = entry_get(b, i);
    }
    m.exact_above = b->count == EXACT ? entry_earliest(b, &i) : 0;
    m.own = filters_match(r, b, SET_OWN, &word);
    m.learned = filters_match(r, b, SET_LEARNED, &word);
    if (pools_digest_at_one(pools, key) != b->digest) {
        uint64_t strict = filters_match(r, b, SET_STRICT, &word);

        m.own = m.own < strict ? m.own : strict;
        m.learned = m.learned < strict ? m.learned : strict;
    }
    spin_unlock(&b->lock);
    return m;
}

static unsigned
words_count_bits(const uint64_t *words)
{
    unsigned bits = 0;

    for (unsigned i = 0; i < FILTER_WORDS; i++) {
        bits += (unsigned)__builtin_popcountll(words[i]);
    }
    return bits;
}

bool
removals_are_crowded(struct removals *r, uint64_t hash, uint64_t version)
{
    struct removals_bucket *b = bucket_of(r, hash);
    bool is_crowded = false;

    (void)bucket_enter(r, b);
    for (enum filter_set set = SET_OWN; set <= SET_LEARNED; set++) {
        for (unsigned i = FILTER_MERGED; i < FILTERS; i++) {
            is_crowded |= b->filter[set][i].until > version &&
                          words_count_bits(filter_words(r, b, set, i)) > FILTER_CROWDED;
        }
    }
    spin_unlock(&b->lock);
    return is_crowded;
}

uint64_t
removals_newest(const struct removals *r, unsigned part)
{
    return num_max_u64(num_max_u64(load(&r->newest[part]), load(&r->newest_word)),
                       floor_of(r, part));
}

static void
filters_read(struct removals *r, struct removals_bucket *b, enum filter_set set,
             struct store_removals *ret)
{
    filters_expire(r, b, set);
    for (unsigned age = FILTERS; age-- > 0;) { /* the oldest first, as they were filled */
        unsigned which = age >= FILTER_MERGED ? age : b->current[set] ^ age;
        const uint64_t *words = filter_words(r, b, set, which);
        struct removal_note word = {
            .kind = which >= FILTER_MERGED ? REMOVAL_NOTE_OLD_WORD : REMOVAL_NOTE_WORD,
            .is_learned = set == SET_LEARNED,
            .is_strict = set == SET_STRICT,
            .digest = b->digest,
            .scale = r->scale,
            .version = b->filter[set][which].until,
        };

        for (unsigned i = 0; word.version != 0 && i < FILTER_WORDS; i++) {
            word.index = (uint32_t)(b - r->buckets) * FILTER_WORDS + i;
            word.hash = words[i];
            if (word.hash != 0) {
                ret->note[ret->count++] = word;
            }
        }
    }
}

static void
bucket_read(struct removals *r, struct removals_bucket *b, struct store_removals *ret)
{
    (void)bucket_enter(r, b);
    /* The strict words come first, so that a run that is cut short lacks none that it needs. */
    if (b->digest != 0) {
        ret->count = 1;
        filters_read(r, b, SET_STRICT, ret);
    }
    filters_read(r, b, SET_OWN, ret);
    filters_read(r, b, SET_LEARNED, ret);
    if (b->digest != 0) {
        ret->note[0] = (struct removal_note){ .kind = REMOVAL_NOTE_RUN,
                                              .digest = b->digest,
                                              .hash = ret->count - 1 };
        ret->count = ret->count > 1 ? ret->count : 0;
    }
    for (unsigned i = 0; i < b->count; i++) {
        if (!entry_is_needless(b, i) &&
            !version_forget(r, touch_last_change(b->version[i], b->touches[i], UINT64_MAX))) {
            ret->note[ret->count++] = entry_get(b, i);
        }
    }
    spin_unlock(&b->lock);
}

bool
removals_read(struct removals *r, uint64_t *cursor, struct store_removals *ret)
{
    ret->count = 0;
    if (*cursor < r->count) {
        bucket_read(r, &r->buckets[(*cursor)++], ret);
        return true;
    }
    const struct removal_note special[] = {
        { .kind = REMOVAL_NOTE_KEY, .hash = REMOVALS_LOST_HASH, .version = load(&r->lost) },
        { .kind = REMOVAL_NOTE_KEY, .hash = REMOVAL_NOTE_MARK_HASH, .version = load(&r->mark) },
        { .kind = REMOVAL_NOTE_KEY, .hash = REMOVAL_NOTE_SINCE_HASH, .version = load(&r->since) },
    };

    for (size_t i = 0; *cursor == r->count && i < sizeof special / sizeof special[0]; i++) {
        ret->note[ret->count] = special[i];
        ret->count += special[i].version != 0;
    }
    /* The floors come last, since reading a bucket can raise them. */
    for (; *cursor - r->count < STORE_PARTS && ret->count < FLOORS_AT_ONCE; ++*cursor) {
        unsigned part = (unsigned)(*cursor - r->count);

        ret->note[ret->count] = store_floor_note(part, floor_of(r, part));
        ret->count += ret->note[ret->count].version != 0;
    }
    return ret->count > 0;
}
