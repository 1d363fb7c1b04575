/*
 * datadir.c - fuzzes the recovery of a data directory that was damaged: whatever is wrong with it,
 * no record comes back that was not written.
 *
 * The input is a script of steps, four bytes each, see step_run().  They write segments and
 * snapshots as a node does, change some of their bytes, cut them, and have the disk fail.  What
 * comes back may be old then (disk/recovery_scan.h says when), but key, version and value belong
 * together.
 *
 * parser: src/proto/block.c src/disk/block_writer.c src/disk/tombstone_index.c
 * parser: src/disk/recovery_scan.c
 * parser: src/disk/recovery_scan_step.c src/disk/truncation.c src/disk/block_reader.c
 */
#include "datafile.h"
#include "disk.h"
#include "disk/recovery_scan.h"

#include <assert.h>
#include <errno.h>
#include <stdint.h>

#define NODE      1
#define NOW       5000
#define STEPS_MAX 512
#define BYTES_MAX (4u << 20) /* of one file: more would only cost tries */

int LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t len);

struct script {
    struct disk disk;
    struct datafile f; /* that is being written */
    uint64_t records;  /* in it */
    bool is_hurt;      /* it was changed already */
    bool is_lost;      /* it never comes to the disk */
    size_t cut;        /* bytes of its end that do not */
    enum disk_call fails;                /* of which calls some fail */
    unsigned calls, fail_from, fail_to; /* so far, and the first and last that do */
};

static void
disk_hook(void *arg, enum disk_call call, const char *name, size_t bytes)
{
    struct script *s = arg;

    (void)name;
    (void)bytes;
    if (call == s->fails && s->calls++ >= s->fail_from && s->calls <= s->fail_to) {
        s->disk.fail[call].in = 1;
        s->disk.fail[call].error = EIO;
    }
}

/* -- writing ----------------------------------------------------------------------------------- */

/* The only byte of which this key's value at this version consists. */
static char
value_byte(char key, uint64_t version)
{
    return (char)(key + 7 * version);
}

/* kind: bits that say what is special about it. */
static void
record_put(struct script *s, unsigned kind, uint8_t key, uint64_t version, size_t len)
{
    char name = (char)('a' + key % 16), *value = malloc(len + 1);
    struct record r = {
        .key = slice_of(&name, 1),
        .version = version,
        .tombstone = kind == 1,
        .expires = kind == 2 ? NOW - 1 : kind == 3 ? NOW + 1 : 0,
        .touches = kind == 4 ? (uint16_t)(key / 16) : 0,
    };

    assert(value);
    memset(value, value_byte(name, version), len);
    r.value = slice_of(value, r.tombstone ? 0 : len);
    if (s->f.len + len < BYTES_MAX) {
        datafile_record(&s->f, &r);
        s->records++;
    }
    free(value);
}

/* The file is over; another one begins. */
static void
file_end(struct script *s, enum file_kind kind, uint64_t number, bool tells_end)
{
    char name[DATADIR_NAME_MAX];
    uint64_t end = s->f.len, synced = s->f.synced;

    if (s->f.open != 0) {
        datafile_end_block(&s->f, BLOCK_ENTRIES, 0);
    }
    datadir_name(s->f.head.kind, s->f.head.number, false, name);
    if (!s->is_lost) {
        disk_patch(&s->disk, name, 0, s->f.bytes, s->f.len - s->cut % s->f.len);
    }
    datafile_free(&s->f);
    s->is_hurt = s->is_lost = false;
    s->cut = 0;
    s->f = datafile_begin(kind, NODE, number);
    s->records = 0;
    if (tells_end) {
        s->f.head.last_end = end;
        s->f.head.last_synced = synced;
        file_write_head(&s->f.head, s->f.bytes);
    }
}

/* Of so many keys. */
static void
notes_put(struct script *s, const uint8_t step[4], unsigned count)
{
    for (unsigned i = 0; i < count && s->f.len < BYTES_MAX; i++) {
        char key[] = { (char)('a' + step[1] % 16), (char)step[3], (char)i, (char)(i >> 8) };

        datafile_note(&s->f, slice_of(key, i > 0 ? 4 : step[3] ? 2 : 1), step[2] + 1u);
    }
}

/* A note as snapshots have them, of any kind and scale. */
static void
removal_put(struct script *s, const uint8_t step[4])
{
    struct removal_note note = {
        .kind = (enum removal_note_kind)(step[1] % (REMOVAL_NOTE_KINDS + 1)),
        .is_learned = step[1] >= 128,
        .touches = step[3],
        .scale = step[2],
        .index = (uint32_t)step[3] << step[2] % 25,
        .hash = hash_bytes(step, 4),
        .version = step[3] == 255 ? UINT64_MAX : step[3],
    };

    if (s->f.len < BYTES_MAX) {
        datafile_open(&s->f);
        entry_write_removal(&note, datafile_room(&s->f, BLOCK_NOTE));
    }
}

/* -- damage ------------------------------------------------------------------------------------ */

/* Changes bytes of what is whole: those of an open block would get a check that fits them. */
static void
bytes_change(struct script *s, size_t at, uint8_t by, size_t count)
{
    size_t end = s->f.open != 0 ? s->f.open : s->f.len;

    s->is_hurt = true;
    at %= end;
    for (size_t i = at; i < end && i - at < count; i++) {
        s->f.bytes[i] = (char)(by == 0 ? 0 : s->f.bytes[i] ^ by);
    }
}

/* Zeros behind the last block, as a crash leaves them. */
static void
zeros_put(struct script *s, size_t bytes)
{
    if (s->f.open == 0 && s->f.len < BYTES_MAX) {
        s->is_hurt = true;
        (void)datafile_room(&s->f, bytes / BLOCK_ALIGN * BLOCK_ALIGN);
    }
}

/* A file of another format, or of another node, with a check that fits. */
static void
head_change(struct script *s, uint8_t format, uint8_t node)
{
    const size_t at = FILE_HEAD - sizeof(uint64_t);
    uint64_t check;

    if (s->f.len >= FILE_HEAD) {
        s->f.bytes[8] = (char)format;
        s->f.bytes[16] = (char)node;
        check = hash_bytes(s->f.bytes, at);
        memcpy(s->f.bytes + at, &check, sizeof check);
        s->is_hurt = true;
    }
}

/* -- steps ------------------------------------------------------------------------------------- */

static void
step_run(struct script *s, const uint8_t step[4])
{
    size_t number = (size_t)step[2] << 8 | step[3];

    switch (step[0] % 11) {
    case 0:
        record_put(s, step[0] / 11 % 5, step[1], step[2] + 1u, step[3]);
        break;
    case 1:
        record_put(s, 0, step[1], step[2] + 1u, (size_t)step[3] << 12);
        break;
    case 2:
        if (step[0] / 11 == 22) {
            removal_put(s, step);
        } else {
            notes_put(s, step, 1u + step[0] / 11 * 64u);
        }
        break;
    case 3:
        s->f.flushes = (struct block){ .flushed = step[2], .flush_version = step[3],
                                       .flush_at = step[1] ? NOW - 100 + step[1] : 0 };
        datafile_end_block(&s->f, BLOCK_ENTRIES, 0);
        s->f.synced = step[0] / 11 % 2 ? s->f.len : s->f.synced;
        break;
    case 4:
        file_end(s, FILE_LOG, s->f.head.number + 1 + step[1] % 3, step[2] % 2);
        break;
    case 5:
        file_end(s, FILE_SNAPSHOT, 1 + step[1] % 16, false);
        break;
    case 6:
        if (s->f.head.kind == FILE_SNAPSHOT && s->f.open == 0 && !s->is_hurt) {
            datafile_end_snapshot(&s->f, s->records);
        }
        break;
    case 7:
        bytes_change(s, number, step[1], 1u + step[0] / 11 * (step[1] ? 1u : 8u));
        break;
    case 8:
        s->is_lost = s->is_lost || number == 0;
        s->cut = step[1] % 2 ? s->cut : number;
        zeros_put(s, step[1] % 2 ? number : 0);
        break;
    case 9:
        head_change(s, step[1], step[2]);
        break;
    default:
        s->fails = step[3] ? DISK_OPEN : DISK_READ;
        s->fail_from = step[1];
        s->fail_to = step[1] + step[2];
        break;
    }
}

/* -- reading ----------------------------------------------------------------------------------- */

static void
check_record(void *arg, const struct record *r)
{
    (void)arg;
    assert(r->key.len == 1 && r->version >= 1 && r->version <= 256);
    assert(r->expires == 0 || r->expires > NOW);
    for (size_t i = 0; i < r->value.len; i++) {
        assert(r->value.ptr[i] == value_byte(r->key.ptr[0], r->version));
    }
}

static void
check_removal(void *arg, const struct removal_note *note)
{
    (void)arg;
    assert(note->kind < REMOVAL_NOTE_KINDS && note->version <= RECORD_VERSION_MAX);
    assert(note->kind == REMOVAL_NOTE_KEY || note->kind == REMOVAL_NOTE_RUN ? note->index == 0
                                                                            : note->touches == 0);
}

static void
ignore_report(void *arg, const char *text)
{
    (void)arg;
    assert(text[0] != '\0');
}

static bool
go_on(void *arg, uint64_t bytes)
{
    (void)arg;
    return bytes < 3 * BYTES_MAX;
}

static void
ignore_soon(void *arg, const uint64_t *hashes, unsigned count)
{
    (void)arg;
    assert(hashes && count <= 64);
}

static void
directory_read(struct script *s, bool strict)
{
    struct datadir dir = { .vfs = &s->disk.vfs, .node = NODE };
    struct recovery_scan_config config = { .dir = &dir,
                                           .now = NOW,
                                           .strict = strict,
                                           .go_on = go_on,
                                           .report = ignore_report,
                                           .soon = ignore_soon,
                                           .removed = check_removal };
    struct recovery_scan_sum sum;
    struct err_detail d = { "" };
    struct recovery_scan *r;
    err_t e;

    s->calls = 0;
    e = recovery_scan_open(&config, &r, &d);
    if (e) {
        assert(!r && d.text[0] != '\0');
        return;
    }
    while (recovery_scan_step(r, check_record, NULL, &e, &d)) {
    }
    recovery_scan_get_sum(r, &sum);
    assert(e ? strict && sum.damaged > 0 : recovery_scan_done(r) == sum.bytes);
    assert(e || !strict || sum.damaged == 0);
    recovery_scan_free(r);
}

int
LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t len)
{
    struct script s = { .fails = DISK_READ };

    disk_init(&s.disk, 1);
    s.f = datafile_begin(FILE_LOG, NODE, 1);
    for (size_t i = 0; i + 4 <= len && i < 4 * STEPS_MAX; i += 4) {
        step_run(&s, bytes + i);
    }
    file_end(&s, FILE_LOG, 1, false);
    datafile_free(&s.f);
    s.disk.hook = disk_hook;
    s.disk.hook_arg = &s;
    directory_read(&s, false);
    directory_read(&s, true);
    disk_fini(&s.disk);
    return 0;
}
