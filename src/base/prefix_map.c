#include "base/prefix_map.h"

#include <stdlib.h>

#define GOLDEN   UINT64_C(0x9e3779b97f4a7c15)
#define ATTEMPTS 32U /* to find a factor with few collisions */

/* One step, and the entries that pass through it. Those are used only while the map is built. */
struct prefix_map_part {
    struct prefix_map_step *step;
    const struct prefix_map_entry *entry;
    size_t count, at;
    unsigned value; /* of a key that matches none of them */
};

/* Returns how many bytes, up to eight, a has in common with b from an offset. */
static size_t
common_len(struct slice a, struct slice b, size_t at)
{
    size_t n = 0;

    while (n < 8 && at + n < a.len && at + n < b.len && a.ptr[at + n] == b.ptr[at + n]) {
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
    size_t collisions = 0;

    for (size_t i = 0; i < slots; i++) {
        p->step->slot[i] = (struct prefix_map_edge){ .value = p->value };
    }
    for (size_t i = 0, end; i < p->count; i = end) {
        uint64_t word = prefix_map_word(p->entry[i].bytes, p->at);
        struct prefix_map_edge *e = &p->step->slot[word * p->step->factor >> p->step->shift];

        for (; e->len != 0; e++) {
            collisions++;
        }
        end = group_end(p, i, stride);
        e->len = common_len(p->entry[i].bytes, p->entry[end - 1].bytes, p->at);
        e->mask = e->len < 8 ? (UINT64_C(1) << 8 * e->len) - 1 : UINT64_MAX;
        e->word = word & e->mask;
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
    size_t stride = 8, groups = 0, fewest = SIZE_MAX, before = m->part_count;
    uint64_t best = 0, factor = GOLDEN;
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
    struct prefix_map_part *more = realloc(m->part, (before + groups + 1) * sizeof *more);

    m->part = more != NULL ? more : m->part;
    p.step->slot = calloc(slots, sizeof *p.step->slot);
    if (more == NULL || p.step->slot == NULL) {
        return false;
    }
    p.step->shift = 64 - bits;
    for (unsigned i = 0; i < ATTEMPTS && fewest > 0; i++, factor *= GOLDEN) {
        p.step->factor = factor << (64 - 8 * stride) % 64;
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
    *m = (struct prefix_map){ .part = NULL };
    bool ok = part_build(m, (struct prefix_map_part){ &m->first, entry, count, 0, 0 });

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
    free(m->first.slot);
    free(m->part);
    *m = (struct prefix_map){ .part = NULL };
}
