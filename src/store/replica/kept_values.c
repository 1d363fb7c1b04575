#include "store/replica/kept_values.h"
#include "base/vm.h"
#include "store/store_impl.h"

#define SHARE_MAX     4u  /* of the limit, while memory is free */
#define SHARE_FULL    64u /* of the limit, in a full store */
#define SHARE_RESERVE 16u /* of the limit is not counted as free: the compressor needs it */
#define IDLE_SECONDS  5u  /* after which free memory is returned to the system */
#define SHARE_UPLOADS 8u  /* of a gateway's limit takes values that are being written */
#define INDEX_SHARE   32u /* of the capacity: one slot for 512 bytes */
#define WAYS          4u
#define WINDOW        2u          /* capacities of offers, within which a value must come again */
#define CLOCK_SHIFT   8u          /* the clock counts units of 256 bytes */
#define PIECE_BYTES   (32u << 10) /* written under the lock at once */
#define LAP           (UINT64_C(1) << 36) /* a position is a multiple of this, plus an offset */
#define READS_PAID    2u /* the last read of a copy is the one that finds it outdated */

/* The words before a value in the ring. */
enum { WORD_HASH, WORD_TAG, WORD_LEN, HEADER_WORDS };

/* What the index knows of a key. Any thread writes a slot without a lock. A torn or lost update
 * costs a copy at most, because a reader compares the whole hash in the ring. */
struct slot {
    _Atomic uint64_t position; /* of its copy; 0: none */
    _Atomic uint64_t sighting; /* union sighting */
};

union sighting {
    struct {
        uint32_t clock;     /* of the last offer */
        unsigned key : 14;  /* bits of the hash; 0: the slot is empty */
        unsigned tag : 16;  /* bits of that offer's tag */
        unsigned reads : 2; /* of the copy, up to READS_PAID */
    };
    uint64_t word;
};

static struct kept_values *
kept_of(struct store_ctx *c)
{
    return &c->store->kept;
}

static uint64_t
load(const _Atomic uint64_t *word)
{
    return atomic_load_explicit(word, memory_order_relaxed);
}

static void
put(_Atomic uint64_t *word, uint64_t value)
{
    atomic_store_explicit(word, value, memory_order_relaxed);
}

static size_t
capacity_of(const struct kept_values *k)
{
    return atomic_load_explicit(&k->capacity, memory_order_acquire);
}

static size_t
ring_bytes(size_t capacity)
{
    return capacity - capacity / INDEX_SHARE;
}

/* -- capacity ---------------------------------------------------------------------------------- */

static size_t
limit_share(const struct store *s, unsigned share)
{
    uint64_t bytes = atomic_load_explicit(&s->slab.limit, memory_order_relaxed) / share;
    size_t unit = sizeof(struct slot) * WAYS * INDEX_SHARE;

    return (size_t)(bytes < LAP / 2 ? bytes : LAP / 2) / unit * unit;
}

/* Returns the capacity if the store has no free memory. */
static size_t
capacity_least(const struct store *s)
{
    return s->config.evict ? limit_share(s, SHARE_FULL) : 0;
}

static size_t
capacity_most(const struct store *s)
{
    if (s->config.kept == STORE_KEPT_ALL) {
        return (SHARE_UPLOADS - 1) * limit_share(s, SHARE_UPLOADS);
    }
    return s->config.kept == STORE_KEPT_FREE ? limit_share(s, SHARE_MAX) : capacity_least(s);
}

static size_t
within_reserved(const struct kept_values *k, size_t bytes)
{
    size_t reserved = atomic_load_explicit(&k->reserved, memory_order_relaxed);

    return bytes < reserved ? bytes : reserved;
}

/* Grows to half of the free memory at most, and shrinks above three quarters of it. A gateway takes
 * its most while uploads are rare, and keeps that until it has to yield. */
static size_t
capacity_wanted(struct store *s)
{
    size_t now = capacity_of(&s->kept), most = within_reserved(&s->kept, capacity_most(s));
    int64_t room = slab_free_bytes(&s->slab) - (int64_t)limit_share(s, SHARE_RESERVE) +
                   (int64_t)atomic_load_explicit(&s->slab.kept_bytes, memory_order_relaxed);

    if (s->config.kept == STORE_KEPT_ALL && (now == most || (int64_t)most <= room)) {
        return most;
    }
    for (unsigned share = SHARE_MAX; share < SHARE_FULL && s->config.kept != STORE_KEPT_SMALL;
         share *= 2) {
        size_t bytes = within_reserved(&s->kept, limit_share(s, share));

        if ((int64_t)bytes <= (bytes <= now ? room / 4 * 3 : room / 2)) {
            return bytes;
        }
    }
    return within_reserved(&s->kept, capacity_least(s));
}

/* Sets the capacity and the used part of the ring, and accounts for them. */
static void
account_locked(struct store_ctx *c, size_t capacity, size_t used)
{
    struct store *s = c->store;

    metric_add(c->metrics, M_KEPT_BYTES, (int64_t)used - (int64_t)s->kept.used);
    s->kept.used = used;
    atomic_store_explicit(&s->slab.kept_bytes, capacity / INDEX_SHARE + used, memory_order_relaxed);
    atomic_store_explicit(&s->kept.capacity, capacity, memory_order_release);
}

/* Drops all copies and returns their memory. It stays mapped for readers. Requires resizing. */
static void
resize(struct store_ctx *c, size_t capacity)
{
    struct kept_values *k = kept_of(c);

    spin_lock(&k->lock);
    put(&k->head, (load(&k->head) / LAP + 2) * LAP);
    account_locked(c, 0, 0);
    spin_unlock(&k->lock);
    atomic_thread_fence(memory_order_release);
    vm_discard(k->base, atomic_load_explicit(&k->reserved, memory_order_relaxed));
    spin_lock(&k->lock);
    account_locked(c, capacity, 0);
    spin_unlock(&k->lock);
    atomic_store_explicit(&k->can_yield, capacity > capacity_least(c->store), memory_order_relaxed);
}

/* Takes the address space. Returns false if there is none. Requires resizing. */
static bool
reserve(struct store *s)
{
    struct kept_values *k = &s->kept;
    size_t bytes = capacity_most(s);
    char *base = vm_reserve(bytes);

    if (base == NULL || !vm_commit(base, bytes)) {
        vm_release(base, bytes);
        return false;
    }
    vm_small(base, bytes);
    k->base = base;
    k->ring = (void *)(base + bytes / INDEX_SHARE);
    atomic_store_explicit(&k->reserved, bytes, memory_order_relaxed);
    return true;
}

static void
note_use(struct store_ctx *c)
{
    if (atomic_load_explicit(&kept_of(c)->used_at, memory_order_relaxed) != c->sec) {
        atomic_store_explicit(&kept_of(c)->used_at, c->sec, memory_order_relaxed);
    }
}

/* True if the copies take free memory, although the load that has brought them is over. */
static bool
is_idle(struct store_ctx *c)
{
    struct store *s = c->store;
    size_t taken = atomic_load_explicit(&s->slab.kept_bytes, memory_order_relaxed);

    return s->config.kept == STORE_KEPT_FREE &&
           taken > capacity_of(&s->kept) / INDEX_SHARE + capacity_least(s) &&
           c->sec > atomic_load_explicit(&s->kept.used_at, memory_order_relaxed) + IDLE_SECONDS;
}

static void
adapt(struct store_ctx *c)
{
    struct kept_values *k = kept_of(c);

    if (!spin_try(&k->resizing)) {
        return;
    }
    if (k->base != NULL || reserve(c->store)) {
        size_t wanted = capacity_wanted(c->store);

        if (wanted != capacity_of(k) || is_idle(c)) {
            resize(c, wanted);
        }
    }
    spin_unlock(&k->resizing);
}

void
kept_values_tick(struct store_ctx *c)
{
    if (atomic_load_explicit(&kept_of(c)->reserved, memory_order_relaxed) != 0) {
        adapt(c);
    }
}

void
kept_values_yield(struct store_ctx *c)
{
    struct kept_values *k = kept_of(c);
    size_t least = capacity_least(c->store);

    spin_lock(&k->resizing);
    if (capacity_of(k) > least) {
        resize(c, least);
    }
    atomic_store_explicit(&k->can_yield, false, memory_order_relaxed);
    spin_unlock(&k->resizing);
}

void
kept_values_fini(struct kept_values *k)
{
    vm_release(k->base, atomic_load_explicit(&k->reserved, memory_order_relaxed));
}

/* -- the ring ---------------------------------------------------------------------------------- */

/* True if nothing has overwritten the copy at this position, or what was read of it before. */
static bool
is_intact(const struct kept_values *k, uint64_t position)
{
    atomic_thread_fence(memory_order_acquire);
    return position != 0 && load(&k->head) - position - 1 < LAP;
}

static _Atomic uint64_t *
words_at(const struct kept_values *k, uint64_t position)
{
    return k->ring + position % LAP / 8;
}

/* Sets the position of a new copy. Returns false if it would take over half of the ring. */
static bool
ring_take(struct store_ctx *c, struct kept_value *v)
{
    struct kept_values *k = kept_of(c);
    uint64_t bytes = 8 * (HEADER_WORDS + ((uint64_t)v->len + 7) / 8);

    spin_lock(&k->lock);
    size_t capacity = capacity_of(k);
    uint64_t at = load(&k->head);
    bool fits = bytes <= ring_bytes(capacity) / 2;

    if (fits) {
        at = at % LAP + bytes <= ring_bytes(capacity) ? at : (at / LAP + 1) * LAP;
        put(&k->head, at + bytes);
        if (at % LAP + bytes > k->used) {
            account_locked(c, capacity, (size_t)(at % LAP + bytes));
        }
    }
    spin_unlock(&k->lock);
    v->position = at;
    v->written = 0;
    return fits;
}

/* Writes bytes from this offset of a value on. */
static void
words_write(_Atomic uint64_t *value, size_t offset, struct slice bytes)
{
    _Atomic uint64_t *to = value + offset / 8;
    size_t skew = offset % 8, done = 0;
    uint64_t word;

    if (skew != 0) {
        done = bytes.len < 8 - skew ? bytes.len : 8 - skew;
        word = load(to);
        memcpy((char *)&word + skew, bytes.ptr, done);
        put(to++, word);
    }
#pragma GCC unroll 4
    for (size_t words = (bytes.len - done) / 8; words > 0; words--, done += 8) {
        put(to++, word_load(bytes.ptr + done));
    }
    if (done < bytes.len) {
        word = 0;
        memcpy(&word, bytes.ptr + done, bytes.len - done);
        put(to, word);
    }
}

static void
words_read(const _Atomic uint64_t *from, size_t len, char *out)
{
#pragma GCC unroll 8
    for (size_t i = 0; i < len / 8; i++) {
        uint64_t word = load(&from[i]);

        memcpy(out + 8 * i, &word, 8);
    }
    if (len % 8 != 0) {
        uint64_t word = load(&from[len / 8]);

        memcpy(out + len / 8 * 8, &word, len % 8);
    }
}

/* Reads the header of a copy. Returns false if it is overwritten, or that of another key. */
static bool
header_read(const struct kept_values *k, uint64_t position, uint64_t hash, struct kept_value *ret)
{
    const _Atomic uint64_t *header = words_at(k, position);

    *ret = (struct kept_value){ .hash = load(&header[WORD_HASH]),
                                .tag = load(&header[WORD_TAG]),
                                .len = (uint32_t)load(&header[WORD_LEN]),
                                .position = position };
    return is_intact(k, position) && ret->hash == hash;
}

/* True if the copy is in the quarter of the ring that is overwritten next. */
static bool
is_old(const struct kept_values *k, uint64_t position)
{
    uint64_t head = load(&k->head), size = ring_bytes(capacity_of(k));
    uint64_t age = head / LAP == position / LAP ? head - position : head - position - LAP + size;

    return age > size / 4 * 3;
}

/* -- the index --------------------------------------------------------------------------------- */

/* The hashes that a node asks for are not uniform: they are those of other primaries. */
static uint64_t
spread(uint64_t hash)
{
    return (hash ^ hash >> 32) * UINT64_C(0x9e3779b97f4a7c15);
}

static unsigned
key_bits(uint64_t hash)
{
    return (unsigned)(spread(hash) >> 18 & 0x3fff) | 1;
}

static struct slot *
set_of(const struct kept_values *k, size_t capacity, uint64_t hash)
{
    uint64_t sets = capacity / INDEX_SHARE / (sizeof(struct slot) * WAYS);

    return (struct slot *)(void *)k->base + ((spread(hash) >> 32) * sets >> 32) * WAYS;
}

static union sighting
sighting_of(const struct slot *slot)
{
    return (union sighting){ .word = load(&slot->sighting) };
}

/* Returns the key's slot, or NULL. */
static struct slot *
slot_find(const struct kept_values *k, uint64_t hash)
{
    size_t capacity = capacity_of(k);
    struct slot *set = capacity > 0 ? set_of(k, capacity, hash) : NULL;

    for (unsigned i = 0; set != NULL && i < WAYS; i++) {
        if (sighting_of(&set[i]).key == key_bits(hash)) {
            return &set[i];
        }
    }
    return NULL;
}

/* Returns the slot that a new key replaces: an empty one, else the oldest without a copy, else the
 * oldest. */
static struct slot *
slot_victim(const struct kept_values *k, struct slot *set, uint32_t now)
{
    struct slot *victim = set;
    uint64_t highest = 0;

    for (unsigned i = 0; i < WAYS; i++) {
        union sighting seen = sighting_of(&set[i]);
        uint64_t rank = (uint64_t)!is_intact(k, load(&set[i].position)) << 32 | (now - seen.clock);

        if (seen.key == 0) {
            return &set[i];
        }
        if (rank > highest) {
            highest = rank;
            victim = &set[i];
        }
    }
    return victim;
}

static uint64_t
slot_position(const struct slot *slot)
{
    return atomic_load_explicit(&slot->position, memory_order_acquire);
}

/* -- copies ------------------------------------------------------------------------------------ */

bool
kept_values_find(struct store_ctx *c, uint64_t hash, struct kept_value *ret)
{
    const struct kept_values *k = kept_of(c);
    struct slot *slot = slot_find(k, hash);
    uint64_t position = slot != NULL ? slot_position(slot) : 0;

    if (position == 0 || !header_read(k, position, hash, ret)) {
        return false;
    }
    note_use(c);
    union sighting seen = sighting_of(slot);
    if (seen.reads < READS_PAID) {
        seen.reads++;
        put(&slot->sighting, seen.word);
    }
    return true;
}

bool
kept_values_peek(struct store_ctx *c, const struct kept_value *v, char *out)
{
    words_read(words_at(kept_of(c), v->position) + HEADER_WORDS, v->len, out);
    return is_intact(kept_of(c), v->position);
}

bool
kept_values_read(struct store_ctx *c, const struct kept_value *v, char *out)
{
    const struct kept_values *k = kept_of(c);
    struct kept_value again = *v;

    if (!kept_values_peek(c, v, out)) {
        return false;
    }
    if (is_old(k, v->position) && ring_take(c, &again)) {
        (void)kept_values_write(c, &again, slice_of(out, v->len));
    }
    return true;
}

void
kept_values_drop(struct store_ctx *c, uint64_t hash)
{
    struct slot *slot = slot_find(kept_of(c), hash);

    if (slot != NULL) {
        put(&slot->position, 0);
    }
}

bool
kept_values_fits(struct store_ctx *c, uint32_t len)
{
    return 8 * (HEADER_WORDS + ((uint64_t)len + 7) / 8) <= ring_bytes(capacity_of(kept_of(c))) / 2;
}

static bool
offer(struct store_ctx *c, struct kept_value *v, bool pays)
{
    struct kept_values *k = kept_of(c);
    struct kept_value has;

    if (atomic_load_explicit(&k->reserved, memory_order_relaxed) == 0) {
        adapt(c);
    }
    size_t capacity = capacity_of(k);
    if (v->len > capacity / 2 || capacity == 0) {
        kept_values_drop(c, v->hash);
        return false;
    }
    note_use(c);
    uint32_t units = (v->len >> CLOCK_SHIFT) + 1;
    uint32_t now = atomic_fetch_add_explicit(&k->clock, units, memory_order_relaxed) + units;
    union sighting seen = { .clock = now,
                            .key = key_bits(v->hash) & 0x3fff,
                            .tag = (uint16_t)(v->tag >> 48) };
    struct slot *slot = slot_find(k, v->hash);

    if (slot == NULL) {
        slot = slot_victim(k, set_of(k, capacity, v->hash), now);
    } else if (v->tag != 0 && header_read(k, slot_position(slot), v->hash, &has) &&
               has.tag == v->tag) {
        return false;
    } else if (!pays) {
        union sighting last = sighting_of(slot);

        pays = last.reads >= READS_PAID ||
               (last.tag == seen.tag && now - last.clock <= WINDOW * (capacity >> CLOCK_SHIFT));
    }
    put(&slot->position, 0);
    put(&slot->sighting, seen.word);
    return pays && ring_take(c, v);
}

bool
kept_values_offer(struct store_ctx *c, struct kept_value *v)
{
    return offer(c, v, false);
}

bool
kept_values_admit(struct store_ctx *c, struct kept_value *v)
{
    return offer(c, v, true);
}

/* Writes one piece, and the header with the last. Returns false if the copy's place is lost. */
static bool
piece_write(struct kept_values *k, struct kept_value *v, struct slice piece)
{
    _Atomic uint64_t *header = words_at(k, v->position);

    spin_lock(&k->lock);
    bool is_mine = is_intact(k, v->position);
    if (is_mine) {
        /* A reader of the previous content must see that the head has passed it. */
        atomic_thread_fence(memory_order_release);
        words_write(header + HEADER_WORDS, v->written, piece);
        v->written += (uint32_t)piece.len;
    }
    if (is_mine && v->written == v->len) {
        put(&header[WORD_HASH], v->hash);
        put(&header[WORD_TAG], v->tag);
        put(&header[WORD_LEN], v->len);
    }
    spin_unlock(&k->lock);
    return is_mine;
}

bool
kept_values_write(struct store_ctx *c, struct kept_value *v, struct slice bytes)
{
    struct kept_values *k = kept_of(c);

    if (bytes.len > v->len - v->written) {
        return false;
    }
    while (bytes.len > 0) {
        struct slice piece = slice_of(bytes.ptr, bytes.len < PIECE_BYTES ? bytes.len : PIECE_BYTES);

        if (!piece_write(k, v, piece)) {
            return false;
        }
        bytes = slice_from(bytes, piece.len);
    }
    if (v->written < v->len) {
        return true;
    }
    struct slot *slot = v->len > 0 ? slot_find(k, v->hash) : NULL;
    if (slot != NULL) {
        atomic_store_explicit(&slot->position, v->position, memory_order_release);
    }
    return false;
}
