#include "recovery_check.h"
#include "base/hash.h"
#include "base/num.h"
#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

static size_t
value_make(unsigned key, uint64_t version, char out[RECOVERY_CHECK_VALUE])
{
    size_t len = (size_t)(version * 7 % 60);

    memset(out, 'a' + (int)(version % 26), len);
    return len + (size_t)snprintf(out + len, RECOVERY_CHECK_VALUE - len, "%u=%llu", key,
                                  (unsigned long long)version);
}

struct record
recovery_check_record(const struct key_write *d)
{
    static char key[16], value[RECOVERY_CHECK_VALUE];
    struct record r = {
        .version = d->version,
        .touches = d->touches,
        .expires = d->expires,
        .tombstone = d->is_tombstone,
    };

    assert(!d->is_note && d->key < RECOVERY_CHECK_KEYS);
    r.key = slice_of(key, (size_t)snprintf(key, sizeof key, "%u", d->key));
    if (!d->is_tombstone) {
        r.client_flags = (uint32_t)d->version;
        r.value = slice_of(value, value_make(d->key, d->version, value));
    }
    return r;
}

/* Higher ranks win, as in a store, and of equals the tombstone. */
static bool
deed_beats(const struct key_write *a, const struct key_write *b)
{
    if (a->version != b->version) {
        return a->version > b->version;
    }
    return a->touches != b->touches ? a->touches > b->touches : a->is_tombstone;
}

static void
recovery_check_await(void *arg, const uint64_t *hashes, unsigned count)
{
    struct recovery_check *ret = arg;

    assert(count <= RECOVERY_CHECK_SOON);
    memcpy(ret->soon, hashes, count * sizeof *hashes);
    ret->soon_count = count;
}

static bool
recovery_check_is_awaited(const struct recovery_check *r, struct slice key)
{
    uint64_t hash = hash_bytes(key.ptr, key.len);

    for (unsigned i = 0; i < r->soon_count; i++) {
        if (r->soon[i] == hash) {
            return true;
        }
    }
    return false;
}

static void
recovery_check_take(void *arg, const struct record *record)
{
    struct recovery_check *ret = arg;
    struct record same;
    struct key_write d = {
        .version = record->version,
        .touches = record->touches,
        .expires = record->expires,
        .is_tombstone = record->tombstone,
    };

    assert(recovery_check_is_awaited(ret, record->key));
    assert(num_parse_u32(record->key, &d.key) && d.key < RECOVERY_CHECK_KEYS);
    same = recovery_check_record(&d);
    assert(slice_eq(same.key, record->key) && slice_eq(same.value, record->value) &&
           same.client_flags == record->client_flags);
    ret->records += !record->tombstone;
    ret->tombstones += record->tombstone;
    if (deed_beats(&d, &ret->keys[d.key])) {
        ret->keys[d.key] = d;
    }
}

static void
recovery_check_report(void *arg, const char *text)
{
    struct recovery_check *ret = arg;

    ret->reports++;
    snprintf(ret->report, sizeof ret->report, "%s", text);
}

void
recovery_check_read(struct recovery_check *ret, struct vfs *v, uint64_t node, int64_t now,
                    bool strict)
{
    struct datadir dir = { .vfs = v, .node = node };
    struct recovery_scan_config config = { .dir = &dir,
                                           .now = now,
                                           .strict = strict,
                                           .report = recovery_check_report,
                                           .soon = recovery_check_await,
                                           .arg = ret };
    struct recovery_scan *r;

    memset(ret, 0, sizeof *ret);
    ret->error = recovery_scan_open(&config, &r, &ret->detail);
    if (ret->error) {
        assert(!r && ret->detail.text[0] != '\0');
        return;
    }
    while (recovery_scan_step(r, recovery_check_take, ret, &ret->error, &ret->detail)) {
    }
    recovery_scan_get_sum(r, &ret->sum);
    assert(ret->error || recovery_scan_done(r) == ret->sum.bytes);
    recovery_scan_free(r);
    for (unsigned i = 0; i < RECOVERY_CHECK_KEYS; i++) {
        if (ret->keys[i].is_tombstone) {
            ret->keys[i] = (struct key_write){ 0 };
        }
    }
}

void
recovery_check_expect(const struct key_write *writes, size_t count, int64_t now, uint64_t flushed,
                      struct key_write ret[RECOVERY_CHECK_KEYS])
{
    uint64_t noted[RECOVERY_CHECK_KEYS] = { 0 };

    memset(ret, 0, RECOVERY_CHECK_KEYS * sizeof *ret);
    for (size_t i = 0; i < count; i++) {
        const struct key_write *d = &writes[i];
        if (d->is_note) {
            noted[d->key] = d->version > noted[d->key] ? d->version : noted[d->key];
        } else if (deed_beats(d, &ret[d->key])) {
            ret[d->key] = *d;
        }
    }
    for (unsigned i = 0; i < RECOVERY_CHECK_KEYS; i++) {
        const struct key_write *d = &ret[i];
        if (d->is_tombstone || (d->expires != 0 && d->expires <= now) || d->version <= noted[i] ||
            d->version <= flushed) {
            ret[i] = (struct key_write){ 0 };
        }
    }
}
