#include "flash_rig.h"
#include "base/rng.h"
#include "node/session/worker_turn.h"
#include "node/wal/wal_buffer.h"
#include "store/store_admin.h"
#include "store/store_flash.h"

#include <stdio.h>
#include <stdlib.h>

#define STEPS_MAX      2000u /* of the flash thread without a pause */
#define BYTES_PER_USEC 100u  /* that flash_rig_put() stores */
#define SECTOR         512u

static void
rig_need(bool ok, const char *what)
{
    if (!ok) {
        fprintf(stderr, "flash_rig: %s\n", what);
        abort();
    }
}

/* -- the device -------------------------------------------------------------------------------- */

static void
range_check(const struct flash_rig *r, const char *memory, size_t bytes, uint64_t offset,
            size_t align)
{
    uint64_t region = offset / r->layout.region_bytes;

    rig_need(((uintptr_t)memory | bytes | offset) % align == 0, "I/O that is not aligned");
    rig_need(bytes > 0 && region < r->layout.regions &&
                 (offset + bytes - 1) / r->layout.region_bytes == region,
             "I/O outside a region");
}

static int
device_read(void *arg, char *room, size_t bytes, uint64_t offset)
{
    struct flash_rig *r = arg;

    range_check(r, room, bytes, offset, FLASH_ALIGN);
    memcpy(room, r->bytes + offset, r->read_error == 0 ? bytes : 0);
    return r->read_error;
}

/* A write that fails is torn. */
static int
device_write(void *arg, const char *bytes, size_t len, uint64_t offset)
{
    struct flash_rig *r = arg;

    range_check(r, bytes, len, offset, FLASH_ALIGN);
    if (r->before_write != NULL) {
        r->before_write();
    }
    r->n->now += r->write_takes;
    memcpy(r->bytes + offset, bytes, r->write_error == 0 ? len : len / 2);
    return r->write_error;
}

static usec_t
device_now(void *arg)
{
    struct flash_rig *r = arg;

    return r->n->now += r->look_takes;
}

/* -- starts and stops -------------------------------------------------------------------------- */

static void
file_make(struct flash_rig *r, uint64_t bytes, const struct settings *s)
{
    rig_need(flash_layout_choose(&bytes, 1, s->store.item_size_max, &r->layout), "no layout");
    struct live_map_shape shape = flash_layout_shape(&r->layout, s->store.memory_limit);

    r->bytes = calloc(r->layout.regions, r->layout.region_bytes);
    r->map = calloc(1, live_map_bytes(&shape));
    r->key = calloc(FLASH_RIG_KEYS, sizeof *r->key);
    rig_need(r->bytes != NULL && r->map != NULL && r->key != NULL, "out of memory");
    r->map->shape = shape;
    r->map->next_sequence = 1;
}

struct start {
    struct flash_rig *rig;
    uint64_t file_bytes; /* 0: the rig has its file */
};

static void
node_prepare(void *arg)
{
    const struct start *start = arg;
    struct flash_rig *r = start->rig;
    struct node *n = r->n->node;

    if (start->file_bytes != 0) {
        file_make(r, start->file_bytes, &r->n->settings);
    }
    if (r->has_log) {
        n->wal = wal_buffer_new(&(struct wal_buffer_config){ .store = n->store, .queues = 2 });
    }
    rig_need(flash_attach(n, r->map, SECTOR, r->load.trust, r->n->now), "no flash tier");
    r->writer =
        flash_writer_new(n, &(struct flash_device){ device_read, device_write, device_now, r });
    rig_need(r->writer != NULL, "no writer");
}

void
flash_rig_init(struct flash_rig *r, struct drive_node *n, uint64_t file_bytes,
               const char *const *options)
{
    *r = (struct flash_rig){ .n = n };
    drive_node_init_prepared(n, options, DRIVE_START, node_prepare,
                             &(struct start){ r, file_bytes });
    (void)flash_writer_turn(r->writer);
}

void
flash_rig_adopt(struct flash_rig *r, struct drive_node *n, const struct flash_layout *layout,
                const char *file)
{
    size_t bytes = layout->regions * layout->region_bytes;

    *r = (struct flash_rig){
        .n = n, .layout = *layout, .bytes = malloc(bytes), .map = malloc(layout->map_bytes)
    };
    rig_need(r->bytes != NULL && r->map != NULL, "out of memory");
    memcpy(r->map, file + FLASH_ALIGN, layout->map_bytes);
    memcpy(r->bytes, file + flash_layout_start(layout, 0), bytes);
    n->now = DRIVE_START;
}

void
flash_rig_detach(struct flash_rig *r)
{
    r->held = NULL; /* the worker frees them */
    flash_writer_free(r->writer);
    r->writer = NULL;
    buf_free(&r->load.ring);
}

void
flash_rig_free(struct flash_rig *r)
{
    free(r->bytes);
    free(r->map);
    free(r->key);
}

void
flash_rig_kill(struct flash_rig *r)
{
    flash_rig_detach(r);
    drive_node_fini(r->n);
}

void
flash_rig_fini(struct flash_rig *r)
{
    flash_rig_kill(r);
    flash_rig_free(r);
}

struct flash_save
flash_rig_stop(struct flash_rig *r, usec_t time, struct slice ring)
{
    struct flash_save save = { .until = r->n->now + time,
                               .ring = ring,
                               .in_cluster = ring.len > 0 };

    flash_save(r->writer, &save);
    flash_rig_kill(r);
    return save;
}

bool
flash_rig_start(struct flash_rig *r, const char *const *options, struct flash_load load)
{
    r->load = load;
    drive_node_init_prepared(r->n, options, r->n->now + USEC_PER_MSEC, node_prepare,
                             &(struct start){ r, 0 });
    return flash_load(r->writer, &r->load);
}

/* -- threads ----------------------------------------------------------------------------------- */

void
flash_rig_pass(struct flash_rig *r, usec_t time)
{
    r->n->now += time;
    worker_turn(r->n->worker, r->n->now);
}

void
flash_rig_settle(struct flash_rig *r)
{
    uint64_t woken;

    for (unsigned i = 0; !r->holds_writer && flash_writer_step(r->writer, &woken) == 0; i++) {
        rig_need(i < STEPS_MAX, "the flash thread never rests");
    }
}

void
flash_rig_end_read(struct flash_rig *r)
{
    struct flash_io *io = r->held;

    r->held = io->next;
    range_check(r, io->room, io->bytes, io->offset, SECTOR);
    io->error = r->read_error;
    memcpy(io->room, r->bytes + io->offset, io->error == 0 ? io->bytes : 0);
    flash_read_check(io);
    flash_read_end(r->n->worker, io);
}

/* The reads that begin together end in reverse order. */
bool
flash_rig_serve(struct flash_rig *r)
{
    bool has_ended = false;

    for (struct flash_io *io; (io = flash_read_next(r->n->worker)) != NULL;) {
        io->next = r->held;
        r->held = io;
    }
    for (; !r->holds_reads && r->held != NULL; has_ended = true) {
        flash_rig_end_read(r);
    }
    session_poll(r->n->worker);
    return has_ended;
}

size_t
flash_rig_say(struct flash_rig *r, struct drive *d, struct slice in)
{
    size_t at = 0;

    for (bool has_moved = true; has_moved && d->session != NULL;) {
        size_t had = d->got.len,
               used = drive_turn(d, in.ptr + at, in.len - at, DRIVE_ALL, DRIVE_ALL);

        at += used;
        flash_rig_settle(r);
        has_moved = flash_rig_serve(r) || used > 0 || d->got.len != had;
        for (struct session *s; (s = session_next_woken(r->n->worker)) != NULL; has_moved = true) {
            rig_need(s == d->session, "another client is woken");
            (void)drive_turn(d, "", 0, DRIVE_ALL, DRIVE_ALL);
        }
        has_moved = has_moved || (d->session != NULL && session_has_work(d->session));
    }
    return at;
}

/* -- numbered keys ----------------------------------------------------------------------------- */

struct slice
flash_rig_key(const struct flash_rig *r, uint32_t number)
{
    static char room[KEY_MAX + 1];

    rig_need(number < FLASH_RIG_KEYS, "too many keys");
    return slice_of(room, (size_t)snprintf(room, sizeof room, "k%0*u",
                                           r->key_len > 0 ? r->key_len - 1 : 0, number));
}

struct slice
flash_rig_value(const struct flash_rig *r, uint32_t number)
{
    static uint64_t room[FLASH_RIG_VALUE_MAX / 8];
    struct flash_rig_key k = r->key[number];
    struct rng rng;

    rig_need(k.len <= sizeof room, "a value that is too long");
    rng_init(&rng, (uint64_t)number << 32 | k.generation);
    room[0] = rng_next(&rng);
    for (uint32_t i = 1; i < (k.len + 7) / 8; i++) {
        room[i] = room[0] * (2 * i + 1);
    }
    return slice_of(room, k.len);
}

static bool
key_put(struct flash_rig *r, uint32_t number, uint32_t len)
{
    struct store_ctx *c = r->n->worker->ctx;
    struct store_spec spec = { .key = flash_rig_key(r, number),
                               .value_len = len,
                               .client_flags = number % 2 * number,
                               .expires = store_expiry(c, r->ttl) };
    struct item *it = store_alloc(c, &spec);
    struct store_txn t;

    if (it == NULL) {
        return false;
    }
    r->key[number] = (struct flash_rig_key){ r->key[number].generation + 1, len };
    item_write(c, it, 0, flash_rig_value(r, number).ptr, len);
    store_lock_fields(c, spec.key, store_hash(spec.key), &t);
    rig_need(store_publish(&t, &it) != 0, "no room in the hash table");
    store_unlock(&t);
    return true;
}

uint32_t
flash_rig_put(struct flash_rig *r, uint32_t first, uint32_t count, uint32_t len)
{
    struct node *n = r->n->node;
    uint32_t stored = 0;

    for (uint32_t i = first; i < first + count; i++) {
        flash_rig_pass(r, 1 + len / BYTES_PER_USEC);
        if (store_room(n->store, len) == STORE_ROOM_NONE &&
            (atomic_load(&n->flash->makes_room) || i % 64 == 0)) {
            atomic_store(&n->flash->demand, len);
            flash_rig_settle(r);
        }
        if (store_is_asked(n->store)) {
            (void)store_tick(r->n->worker->ctx, 1000);
        }
        stored += key_put(r, i, len);
    }
    return stored;
}

void
flash_rig_delete(struct flash_rig *r, uint32_t number)
{
    struct slice key = flash_rig_key(r, number);
    struct store_txn t;

    store_lock_fields(r->n->worker->ctx, key, store_hash(key), &t);
    store_remove(&t);
    store_unlock(&t);
    r->key[number].len = 0;
}

struct check {
    struct flash_read read;
    struct slice expected;
    bool is_done;
};

static void
check_on_read(struct worker *w, struct flash_read *read, enum flash_read_end how,
              struct slice value)
{
    struct check *check = (struct check *)read;

    (void)w;
    check->is_done = how == FLASH_READ_DONE;
    rig_need(!check->is_done || slice_eq(value, check->expected), "a wrong value on flash");
}

static bool
key_has_value(struct flash_rig *r, uint32_t number)
{
    static char copy[FLASH_RIG_VALUE_MAX];
    struct worker *w = r->n->worker;
    struct slice key = flash_rig_key(r, number);
    struct store_hit h;
    enum store_found found = store_get(w->ctx, key, store_hash(key), STORE_PEEK, &h);

    if (found != STORE_HIT && found != STORE_ON_FLASH) {
        return false;
    }
    rig_need(h.value_len == r->key[number].len, "a deleted or replaced value");
    rig_need(h.client_flags == number % 2 * number, "wrong flags");
    if (found == STORE_ON_FLASH) {
        struct check check = { .read = { .hash = store_hash(key),
                                         .version = h.version,
                                         .place = h.place,
                                         .len = h.value_len,
                                         .done = check_on_read },
                               .expected = flash_rig_value(r, number) };

        flash_read_start(w, &check.read);
        rig_need(flash_rig_serve(r), "a read that does not end");
        return check.is_done;
    }
    if (h.pinned != NULL) {
        store_read_value(w->node->store, h.pinned, copy);
        store_unpin(w->ctx, h.pinned);
        h.value = slice_of(copy, h.value_len);
    }
    rig_need(slice_eq(h.value, flash_rig_value(r, number)), "a wrong value in memory");
    return true;
}

uint32_t
flash_rig_count(struct flash_rig *r, uint32_t first, uint32_t count)
{
    uint32_t found = 0;

    for (uint32_t i = first; i < first + count; i++) {
        found += key_has_value(r, i);
    }
    return found;
}

/* -- stubs ------------------------------------------------------------------------------------- */

static void
record_add(void *arg, const struct store_record *record)
{
    rig_need(record->place == 0, "the value is on flash already");
    (void)flash_block_add(arg, record);
}

void
flash_rig_move(struct flash_rig *r, struct slice key)
{
    struct flash_block *b = &r->writer->block;

    (void)flash_writer_turn(r->writer);
    store_stub_release_claims(r->n->node->store);
    do {
        rig_need(flash_block_begin(b, FLASH_VALUES, 0), "no free region");
        store_show(r->writer->ctx, store_hash(key), STORE_ANY, record_add, b);
        rig_need((b->count > 0 || b->is_cut) && flash_block_write(b, false), "nothing was moved");
    } while (b->count == 0);
}

uint64_t
flash_rig_place(struct flash_rig *r, struct slice key)
{
    struct store_hit h;
    enum store_found found = store_get(r->n->worker->ctx, key, store_hash(key), STORE_PEEK, &h);

    if (found == STORE_HIT && h.pinned != NULL) {
        store_unpin(r->n->worker->ctx, h.pinned);
    }
    return found == STORE_ON_FLASH ? h.place : 0;
}

struct audit {
    struct live_map *map;
    uint64_t values, listed, bytes;
};

static void
stub_audit(void *arg, const struct store_record *record)
{
    struct audit *a = arg;

    if (record->place != 0) {
        bool is_listed = live_map_has(a->map, record->place);

        rig_need(is_listed || record->touches != 0, "a stub without its bit");
        a->listed += is_listed;
        rig_need(*live_map_sequence(a->map, live_map_region(a->map, record->place)) != 0,
                 "a stub in a free region");
        a->values++;
        a->bytes += record->value.len;
    }
}

void
flash_rig_audit(struct flash_rig *r)
{
    const unsigned kinds = STORE_ANY | STORE_LEFTOVERS | STORE_NO_VALUES | STORE_REMOVES_DEAD;
    struct audit a = { .map = r->map };
    struct store_region_use all = { 0 };
    uint64_t bits = 0;

    for (uint64_t at = 0; !store_scan_kinds(r->n->worker->ctx, &at, 1024, kinds, stub_audit, &a);) {
    }
    for (uint32_t i = 0; i < r->layout.regions; i++) {
        all.values += store_region_use(r->n->node->store, i).values;
        all.bytes += store_region_use(r->n->node->store, i).bytes;
        for (uint32_t k = 0; k < r->map->shape.records / 64; k++) {
            bits += (uint64_t)__builtin_popcountll(live_map_bits(r->map, i)[k]);
        }
    }
    rig_need(bits == a.listed, "a bit without a stub");
    rig_need(all.values == a.values && all.bytes == a.bytes, "wrong counts of the regions");
    rig_need(drive_metric(r->n, M_FLASH_OBJECTS) == (int64_t)a.values &&
                 drive_metric(r->n, M_FLASH_BYTES) == (int64_t)a.bytes,
             "wrong statistics");
}
