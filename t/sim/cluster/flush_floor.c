#include "flush_floor.h"
#include "host_disk.h"
#include "store/store.h"
#include "store/store_replication.h"
#include "value.h"

/* Raises the floor if the note deletes a prefix of the key. */
static void
floor_raise(uint64_t *floor, const struct removal_note *note, unsigned key)
{
    char text[KEY_NAME_MAX];

    if (note->kind != REMOVAL_NOTE_PREFIX || note->version <= *floor) {
        return;
    }
    struct slice name = key_name(key, text);

    if (note->scale <= name.len && store_hash(slice_of(name.ptr, note->scale)) == note->hash) {
        *floor = note->version;
    }
}

uint64_t
flush_floor_of_store(struct store *s, unsigned key)
{
    uint64_t floor, later, cursor = 0;
    struct store_removals some;
    uint32_t at;

    store_flush_state(s, &floor, &at, &later);
    for (bool has_more = store_prefix_changes(s) > 0; has_more;) {
        has_more = store_read_prefixes(s, 0, &cursor, &some);
        for (unsigned i = 0; i < some.count; i++) {
            floor_raise(&floor, &some.note[i], key);
        }
    }
    return floor;
}

uint64_t
flush_floor_of_disk(const struct host_disk *d, unsigned key)
{
    struct removal_note note = { .kind = REMOVAL_NOTE_PREFIX };
    uint64_t floor = d->flushed;

    /* Those notes come first. */
    for (size_t at = 0; at < d->removals.len && note.kind == REMOVAL_NOTE_PREFIX;
         at += sizeof note) {
        memcpy(&note, d->removals.ptr + at, sizeof note);
        floor_raise(&floor, &note, key);
    }
    return floor;
}
