#include "node/flash/flash_fetch.h"
#include "store/store_flash.h"

#include <stdlib.h>

#define COPIED_MAX 4095u /* bytes; as a scan does, it pins larger values */

struct fetch {
    struct flash_read read;
    struct store_record record;
    struct flash_fetch_note note;
    flash_fetch_fn *done;
    char key[];
};

/* The stub may have moved to another place since the read began. */
static void
record_lose(struct worker *w, const struct store_record *r)
{
    uint64_t hash = store_hash(r->key);

    if (!store_stub_drop(w->ctx, hash, r->place)) {
        store_drop_outdated(w->ctx, r->key, hash, r->version);
    }
}

static void
fetch_on_read(struct worker *w, struct flash_read *read, enum flash_read_end how,
              struct slice value)
{
    struct fetch *f = (struct fetch *)read;

    if (how == FLASH_READ_DONE) {
        f->record.place = 0;
        if (value.len > COPIED_MAX) {
            f->record.pinned = flash_read_pin(read);
        } else {
            f->record.value = value;
        }
    } else if (how != FLASH_READ_CANCELLED) {
        record_lose(w, &f->record);
    }
    f->done(w, &f->note, &f->record, how);
    if (f->record.pinned != NULL) {
        store_unpin(w->ctx, f->record.pinned);
    }
    free(f);
}

bool
flash_fetch(struct worker *w, const struct store_record *record, flash_fetch_fn *done,
            struct flash_fetch_note note)
{
    struct fetch *f = flash_read_may_wait(w) ? malloc(sizeof *f + record->key.len) : NULL;

    if (f == NULL) {
        record_lose(w, record);
        return false;
    }
    f->read = (struct flash_read){ .hash = store_hash(record->key),
                                   .version = record->version,
                                   .place = record->place,
                                   .len = (uint32_t)record->value.len,
                                   .is_patient = true,
                                   .done = fetch_on_read };
    f->record = *record;
    f->record.key.ptr = memcpy(f->key, record->key.ptr, record->key.len);
    f->note = note;
    f->done = done;
    flash_read_start(w, &f->read);
    return true;
}
