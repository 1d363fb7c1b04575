#include "node/stats/refused_tenants.h"

#include <stdio.h>

#define KEEP_FOR  (60 * USEC_PER_SEC)
#define COUNT_MIN 5U /* each within KEEP_FOR of the last */
#define WORDS_MAX 2U /* of a prefix; later ones are mostly the data of a user */

/* Returns the length of the key's longest prefix within max that has no ID in it. */
static uint8_t
prefix_len(struct slice key, size_t max)
{
    struct key_prefix_end end[KEY_PREFIX_DEPTH];
    unsigned count = key_prefix_split(key, end);
    unsigned words = 0;
    uint8_t len = 0;

    for (unsigned i = 0; i < count && words < WORDS_MAX; i++) {
        if (end[i].kind == KEY_PREFIX_ID || end[i].len > max) {
            break;
        }
        len = end[i].len;
        words += end[i].kind == KEY_PREFIX_NAME && key.ptr[len - 1] != '_';
    }
    return len;
}

/* Shortens a known prefix to what the key has in common with it, or adds the key's own. */
static void
prefix_note(struct refused_tenant *row, struct slice key, usec_t now)
{
    struct refused_prefix *slot = NULL;
    uint8_t len = prefix_len(key, KEY_PREFIX_MAX);

    for (struct refused_prefix *p = row->prefix; p < row->prefix + REFUSED_TENANTS_PREFIXES; p++) {
        size_t same = 0;

        while (same < p->len && same < len && p->bytes[same] == key.ptr[same]) {
            same++;
        }
        uint8_t common = same == len ? len : prefix_len(key, same);

        if (p->until > now && (common > 0 || p->len + len == 0)) {
            p->len = common;
            p->until = now + KEEP_FOR;
            return;
        }
        slot = slot == NULL && p->until <= now ? p : slot;
    }
    if (slot != NULL) {
        *slot = (struct refused_prefix){ .until = now + KEEP_FOR, .len = len };
        memcpy(slot->bytes, key.ptr, len);
    } else {
        row->more_until = now + KEEP_FOR;
    }
}

void
refused_tenants_note(struct refused_tenants *t, struct slice name, struct slice key, unsigned count,
                     usec_t now)
{
    struct refused_tenant fresh = { .count = 0 };
    struct refused_tenant *least = t->row;
    struct refused_tenant *found = NULL;

    finding_list_append(fresh.name, sizeof fresh.name, name);
    for (struct refused_tenant *row = t->row; row < t->row + REFUSED_TENANTS_MAX; row++) {
        row->count = row->until > now ? row->count : 0;
        found = row->count > 0 && strcmp(row->name, fresh.name) == 0 ? row : found;
        least = row->count < least->count ? row : least;
    }
    if (found == NULL) {
        t->more_until = least->count >= COUNT_MIN ? least->until : t->more_until;
        found = least;
        *found = fresh;
    }
    found->count += count;
    found->until = now + KEEP_FOR;
    prefix_note(found, key, now);
}

static void
row_report(const struct refused_tenant *row, struct finding_list *l, usec_t now)
{
    char one[KEY_PREFIX_TEXT_MAX(KEY_PREFIX_MAX)];
    char all[REFUSED_TENANTS_PREFIXES * (sizeof one + 16)] = "";

    for (unsigned i = 0; i < REFUSED_TENANTS_PREFIXES; i++) {
        const struct refused_prefix *p = &row->prefix[i];
        size_t len = strlen(all);
        const char *comma = len > 0 ? ", " : "";

        if (p->until > now && p->len > 0) {
            snprintf(all + len, sizeof all - len, "%sprefix \"%s\"", comma,
                     key_prefix_print(slice_of(p->bytes, p->len), one));
        } else if (p->until > now) {
            snprintf(all + len, sizeof all - len, "%sno prefix, see the log", comma);
        }
    }
    finding_list_add(l, FINDING_tenant_refused, row->count, "%s\t%s%s", row->name, all,
                     row->more_until > now ? " and others" : "");
}

void
refused_tenants_report(const struct refused_tenants *t, struct finding_list *l, usec_t now)
{
    l->is_partial |= t->more_until > now;
    for (const struct refused_tenant *row = t->row; row < t->row + REFUSED_TENANTS_MAX; row++) {
        if (row->until > now && row->count >= COUNT_MIN) {
            row_report(row, l, now);
        }
    }
}
