#include "node/flash/flash_fetch.h"
#include "cluster/view.h"
#include "node/flash/flash_loss.h"
#include "store/store_flash.h"

#include <stdlib.h>

#define COPIED_MAX 4095u /* bytes; as a scan does, it pins larger values */

struct fetch {
    struct flash_read read;
    struct worker *worker;
    struct store_record record;
    struct flash_fetch_note note;
    flash_fetch_fn *done;
    bool was_primary;
    enum { FETCH_IS_OVER, FETCH_GOES_ON, FETCH_IS_DELIVERED } found; /* by record_shown() */
    char key[];
};

static bool
self_is_primary(const struct fetch *f)
{
    const struct view *v = f->worker->view;

    return v != NULL && view_primary(v, f->record.key, f->read.hash) == v->self;
}

/* A newer record has been replicated by itself. */
static void
record_shown(void *arg, const struct store_record *r)
{
    struct fetch *f = arg;
    struct store_record now = *r;

    if (r->version != f->record.version || r->tombstone || self_is_primary(f) != f->was_primary) {
        return;
    }
    now.key = f->record.key;
    now.frequency = f->record.frequency;
    now.is_new = f->record.is_new;
    if (r->place == 0) {
        f->done(f->worker, &f->note, &now, FLASH_READ_DONE);
        f->found = FETCH_IS_DELIVERED;
    } else {
        f->record = now;
        f->read.place = r->place;
        f->found = FETCH_GOES_ON;
    }
}

static void
fetch_begin(struct fetch *f)
{
    (flash_read_may_wait(f->worker) ? flash_read_start : flash_read_pause)(f->worker, &f->read);
}

static bool
ring_has_changed(const struct fetch *f)
{
    return f->note.ring_number != 0 && f->note.ring_number != f->worker->view->ring_number;
}

/* Reads again what the store has now. */
static void
fetch_repeat(struct fetch *f)
{
    f->found = FETCH_IS_OVER;
    if (!ring_has_changed(f)) {
        store_show(f->worker->ctx, f->read.hash, STORE_ANY, record_shown, f);
    }
    if (f->found == FETCH_GOES_ON) {
        fetch_begin(f);
        return;
    }
    if (f->found == FETCH_IS_OVER) {
        f->done(f->worker, &f->note, &f->record, FLASH_READ_LOST);
    }
    free(f);
}

/* A touch during the read has not reached a node that lacks the value. */
static void
expiry_shown(void *arg, const struct store_record *r)
{
    struct store_record *read = arg;

    if (r->version == read->version && !r->tombstone) {
        read->expires = r->expires;
        read->touches = r->touches;
    }
}

static void
fetch_on_read(struct worker *w, struct flash_read *read, enum flash_read_end how,
              struct slice value)
{
    struct fetch *f = (struct fetch *)read;

    if (how == FLASH_READ_LATE && !ring_has_changed(f)) {
        flash_read_pause(w, read);
        return;
    }
    if (how == FLASH_READ_DUE) {
        (void)flash_loss_decide(w, &(struct flash_loss_read){ .hash = read->hash,
                                                              .place = read->place,
                                                              .is_late = true,
                                                              .is_for_peer = true });
    }
    if (how != FLASH_READ_DONE && how != FLASH_READ_CANCELLED) {
        fetch_repeat(f);
        return;
    }
    if (how == FLASH_READ_DONE) {
        store_show(w->ctx, read->hash, STORE_ANY | STORE_NO_VALUES, expiry_shown, &f->record);
        f->record.place = 0;
        if (value.len > COPIED_MAX) {
            f->record.pinned = flash_read_pin(read);
        } else {
            f->record.value = value;
        }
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
    struct fetch *f = malloc(sizeof *f + record->key.len);

    if (f == NULL) {
        return false;
    }
    f->read = (struct flash_read){ .hash = store_hash(record->key),
                                   .version = record->version,
                                   .place = record->place,
                                   .len = (uint32_t)record->value.len,
                                   .is_patient = true,
                                   .is_urgent = note.ring_number != 0,
                                   .done = fetch_on_read };
    f->worker = w;
    f->record = *record;
    f->record.key.ptr = memcpy(f->key, record->key.ptr, record->key.len);
    f->note = note;
    f->done = done;
    f->was_primary = self_is_primary(f);
    fetch_begin(f);
    return true;
}
