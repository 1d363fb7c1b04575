#include "base/prefix_map.h"

#include <stdlib.h>

#define GOLDEN   UINT64_C(0x9e3779b97f4a7c15)
#define ATTEMPTS 128U /* to find a factor with few collisions */

/* One step, and the entries that pass through it. Those are used only while the map is built. */
struct prefix_map_part {
    struct prefix_map_step *step;
    const struct prefix_map_entry *entry;
    size_t count, at;
    unsigned value; /* of a key that matches none of them */
};

/* Returns up to eight bytes of text from an offset, which may be beyond its end. */
static inline uint64_t
word_at(struct slice text, size_t at)
{
    uint64_t word = 0;

    if (__BYTE_ORDER__ == __ORDER_LITTLE_ENDIAN__ && text.len >= 8 && at < text.len) {
        size_t from = at + 8 <= text.len ? at : text.len - 8;

        memcpy(&word, text.ptr + from, 8);
        return word >> 8 * (at - from);
    }
    for (size_t i = text.len < at + 8 ? text.len : at + 8; i > at; i--) {
        word = word << 8 | (unsigned char)text.ptr[i - 1];
    }
    return word;
}

static inline struct prefix_map_words
words_at(struct slice text, size_t at)
{
    return (struct prefix_map_words){ word_at(text, at), word_at(text, at + 8) };
}

unsigned
prefix_map_walk(const struct prefix_map *m, struct slice key)
{
    const struct prefix_map_step *step = &m->first[key.len > 0 ? (unsigned char)key.ptr[0] : 0];

    for (size_t at = 0;;) {
        struct prefix_map_words w = words_at(key, at);
        const struct prefix_map_edge *e = prefix_map_slot(step, w);

        while (!prefix_map_matches(e, w) || e->len > key.len - at) {
            e++;
        }
        if (e->next.slot == NULL) {
            return e->value;
        }
        at += e->len;
        step = &e->next;
    }
}

/* -- building ---------------------------------------------------------------------------------- */

/* Returns a factor with which only so many low bytes of a word count. */
static uint64_t
factor_cut(uint64_t factor, size_t bytes)
{
    return bytes == 0 ? 0 : bytes >= 8 ? factor : factor << (64 - 8 * bytes);
}

/* Returns how many bytes, up to a stride, a has in common with b from an offset. */
static size_t
common_len(struct slice a, struct slice b, size_t at)
{
    size_t n = 0;

    while (n < PREFIX_MAP_STRIDE && at + n < a.len && at + n < b.len &&
           a.ptr[at + n] == b.ptr[at + n]) {
        n++;
    }
    return n;
}

/* Returns the end of the entries that have the same stride bytes as entry i. */
static size_t
group_end(const struct prefix_map_part *p, size_t i, size_t stride)
{
    size_t end = i + 1;

    while (end < p->count && common_len(p->entry[i].bytes, p->entry[end].bytes, p->at) >= stride) {
        end++;
    }
    return end;
}

/* Fills the step's slots, and appends the parts behind them. Returns the number of collisions. */
static size_t
part_fill(struct prefix_map *m, const struct prefix_map_part *p, size_t stride, size_t slots)
{
    static const uint64_t ones[] = { UINT64_MAX, UINT64_MAX };
    size_t collisions = 0;

    for (size_t i = 0; i < slots; i++) {
        p->step->slot[i] = (struct prefix_map_edge){ .value = p->value };
    }
    for (size_t i = 0, end; i < p->count; i = end) {
        struct prefix_map_edge *e = prefix_map_slot(p->step, words_at(p->entry[i].bytes, p->at));

        for (; e->len != 0; e++) {
            collisions++;
        }
        end = group_end(p, i, stride);
        e->len = (unsigned)common_len(p->entry[i].bytes, p->entry[end - 1].bytes, p->at);
        e->mask = words_at(slice_of(ones, e->len), 0);
        e->bytes = words_at(slice_of(p->entry[i].bytes.ptr + p->at, e->len), 0);
        if (p->entry[i].bytes.len == p->at + e->len) {
            e->value = p->entry[i++].value;
        }
        if (i < end) {
            m->part[m->part_count++] = (struct prefix_map_part){ &e->next, p->entry + i, end - i,
                                                                 p->at + e->len, e->value };
        }
    }
    return collisions;
}

static bool
part_build(struct prefix_map *m, struct prefix_map_part p)
{
    size_t stride = PREFIX_MAP_STRIDE, groups = 0, fewest = SIZE_MAX, before = m->part_count;
    struct prefix_map_words best = { 0, 0 };
    uint64_t factor = GOLDEN;
    unsigned bits = 1;

    for (size_t i = 0; i < p.count; i++) {
        stride = p.entry[i].bytes.len - p.at < stride ? p.entry[i].bytes.len - p.at : stride;
    }
    for (size_t i = 0; i < p.count; i = group_end(&p, i, stride)) {
        groups++;
    }
    while (groups > 1 && ((size_t)1 << bits) < 4 * groups) {
        bits++;
    }
    size_t slots = ((size_t)1 << bits) + groups;

    p.step->slot = calloc(slots, sizeof *p.step->slot);
    if (p.step->slot == NULL) {
        return false;
    }
    p.step->shift = 64 - bits;
    for (unsigned i = 0; i < ATTEMPTS && fewest > 0; i++, factor *= GOLDEN) {
        p.step->factor.low = factor_cut(factor, stride);
        p.step->factor.high = factor_cut(factor * GOLDEN, stride > 8 ? stride - 8 : 0);
        size_t collisions = part_fill(m, &p, stride, slots);

        m->part_count = before;
        if (collisions < fewest) {
            fewest = collisions;
            best = p.step->factor;
        }
    }
    p.step->factor = best;
    (void)part_fill(m, &p, stride, slots);
    return true;
}

bool
prefix_map_init(struct prefix_map *m, const struct prefix_map_entry *entry, size_t count)
{
    struct prefix_map_part all = { .entry = entry, .count = count };
    size_t most = 1;

    /* An entry adds at most a first step, a branch, a step after its end, and its whole strides. */
    for (size_t i = 0; i < count; i++) {
        most += 3 + entry[i].bytes.len / PREFIX_MAP_STRIDE;
    }
    *m = (struct prefix_map){ .part = calloc(most, sizeof *m->part) };
    bool ok = m->part != NULL;

    for (size_t i = 0; i < 256; i++) {
        m->first[i].slot = &m->none;
    }
    for (size_t i = 0, end; ok && i < count; i = end) {
        struct prefix_map_step *step = &m->first[(unsigned char)entry[i].bytes.ptr[0]];

        end = group_end(&all, i, 1);
        step->slot = NULL;
        m->part[m->part_count++] = (struct prefix_map_part){ step, entry + i, end - i, 0, 0 };
    }
    for (size_t i = 0; ok && i < m->part_count; i++) {
        ok = part_build(m, m->part[i]);
    }
    return ok;
}

void
prefix_map_fini(struct prefix_map *m)
{
    while (m->part_count > 0) { /* a step lies in the slots of an earlier one */
        free(m->part[--m->part_count].step->slot);
    }
    free(m->part);
    *m = (struct prefix_map){ .part = NULL };
}
