#include "ctl/cli/copy_check.h"
#include "ctl/cli/server_request.h"
#include "proto/meta.h"

#include <string.h>

#define BATCH_BYTES   (16u << 10) /* of lookups; they fit any socket buffer */
#define EXPIRY_SLACK  2           /* seconds; servers round TTLs */
#define STORED_SHARE  100u        /* of the stored keys may be missing without a failure */
#define REFUSED_SHARE 2u          /* of all keys, for refused ones: deleted keys stay deleted */
#define TOO_LARGE     "SERVER_ERROR object too large for cache"

enum outcome { OUTCOME_STORED, OUTCOME_REFUSED, OUTCOME_ERROR };

/* Followed by the key. */
struct sent {
    uint32_t expires; /* seconds of the steady clock; 0: never */
    uint16_t len;
    uint8_t form; /* enum keylist_form */
    uint8_t outcome;
};

/* Keys of the lookups, by enum outcome. */
struct missing {
    uint64_t count[2];
    uint64_t unknown; /* the lookup was answered with an error */
};

static int64_t
seconds_now(void)
{
    return clock_nsec() / NSEC_PER_SEC;
}

err_t
copy_check_open(struct copy_check *k, const char *spare, struct err_detail *d)
{
    return keylist_temporary_file(spare, &k->file, d);
}

void
copy_check_close(struct copy_check *k)
{
    if (k->file) {
        fclose(k->file);
    }
    buf_free(&k->batch);
    k->file = NULL;
}

/* -- replies ----------------------------------------------------------------------------------- */

bool
copy_check_add(struct copy_check *k, const struct keylist_key *key, int64_t ttl)
{
    struct sent s = { .len = key->len, .form = key->form };

    if (ttl >= 0 && ttl <= INT32_MAX) {
        s.expires = (uint32_t)(seconds_now() + ttl);
    }
    return buf_reserve(&k->batch, sizeof s + key->len) && buf_add(&k->batch, &s, sizeof s) &&
           buf_add(&k->batch, key->text, key->len);
}

static enum outcome
outcome_of(struct copy_check *k, const struct text_client *to, struct slice line)
{
    if (slice_is(line, "HD") || slice_is(line, "STORED")) {
        return OUTCOME_STORED;
    }
    if (slice_is(line, "NS") || slice_is(line, "NOT_STORED")) {
        return OUTCOME_REFUSED;
    }
    if (k->complaint.text[0] == '\0') {
        (void)server_request_refuse(to, line, &k->complaint);
    }
    return OUTCOME_ERROR;
}

/* The batch ends with "mn", which shows if the server has read a value as commands. */
err_t
copy_check_settle(struct copy_check *k, struct text_client *to, struct copy_progress *tally,
                  struct err_detail *d)
{
    struct copy_progress more = { .failed = k->too_large, .too_large = k->too_large };
    size_t len = k->batch.len;
    struct slice line;
    struct sent s;
    err_t e = ERR_OK;

    if (k->too_large > 0 && k->complaint.text[0] == '\0') {
        (void)err_set(&k->complaint, ERR_DENIED, "an item is too large for the item_size_max of %s",
                      to->address);
    }
    k->batch.len = k->too_large = 0;
    if (len == 0) {
        copy_progress_add(tally, &more);
        return ERR_OK;
    }
    for (size_t at = 0; at < len && !(e = text_client_line(to, &line, d)); at += sizeof s + s.len) {
        memcpy(&s, k->batch.ptr + at, sizeof s);
        s.outcome = (uint8_t)outcome_of(k, to, line);
        memcpy(k->batch.ptr + at, &s, sizeof s);
        more.copied += s.outcome == OUTCOME_STORED;
        more.present += s.outcome == OUTCOME_REFUSED;
        if (s.outcome == OUTCOME_ERROR) {
            more.failed++;
            *(slice_is(line, TOO_LARGE) ? &more.too_large : &more.refused) += 1;
        }
    }
    e = e ? e : text_client_line(to, &line, d);
    if (!e && !slice_is(line, "MN")) {
        e = err_set(d, ERR_CORRUPT, "%s sent more replies than requested", to->address);
    }
    if (!e && fwrite(k->batch.ptr, len, 1, k->file) != 1) {
        e = keylist_file_error(d);
    }
    if (!e) {
        copy_progress_add(tally, &more);
    }
    return e;
}

/* -- the second look --------------------------------------------------------------------------- */

/* Neither command stores anything. The clients of a takeover delete keys, so it offers an expired
 * copy: NS means that the cluster has the key or knows of a change, and NF that the key is lost. */
static bool
lookup_write(const struct copy_check *k, const struct keylist_key *key, struct buf *out)
{
    const char *flag = keylist_key_flag(key);

    return k->version == 0
               ? buf_printf(out, "me %.*s%s\r\n", (int)key->len, key->text, flag)
               : buf_printf(out, "ms %.*s 0%s T-1 MV E%llu " META_ABSENT_WORD "\r\n\r\n",
                            (int)key->len, key->text, flag, (unsigned long long)k->version);
}

/* Reads the next keys into lookups, and their entries into `asked`. */
static err_t
lookups_write(struct copy_check *k, struct buf *lookups, struct buf *asked, struct err_detail *d)
{
    struct keylist_key key;
    struct sent s;

    lookups->len = asked->len = 0;
    while (lookups->len < BATCH_BYTES && fread(&s, sizeof s, 1, k->file) == 1) {
        if (s.len > sizeof key.text || fread(key.text, 1, s.len, k->file) != s.len) {
            return keylist_file_error(d);
        }
        key.len = s.len;
        key.form = s.form;
        if (s.outcome != OUTCOME_ERROR &&
            !(lookup_write(k, &key, lookups) && buf_add(asked, &s, sizeof s))) {
            return err_set(d, ERR_NOMEM, "out of memory for requests");
        }
    }
    return ferror(k->file) ? keylist_file_error(d) : ERR_OK;
}

static err_t
lookups_read(const struct copy_check *k, struct text_client *to, const struct buf *asked,
             struct missing *m, struct err_detail *d)
{
    struct slice line;
    struct sent s;

    for (size_t at = 0; at < asked->len; at += sizeof s) {
        err_t e = text_client_line(to, &line, d);

        if (e) {
            return e;
        }
        memcpy(&s, asked->ptr + at, sizeof s);
        if (k->version != 0 ? !slice_is(line, "NS") : slice_is(line, "EN")) {
            m->count[s.outcome == OUTCOME_REFUSED] +=
                s.expires == 0 || s.expires > seconds_now() + EXPIRY_SLACK;
        } else if (k->version == 0) {
            m->unknown += !slice_is(server_request_word(line, 0), "ME");
        }
    }
    return ERR_OK;
}

/* No client has removed these keys, as far as the cluster knows. */
static void
lost_judge(struct copy_check *k, const struct missing *m, struct copy_progress *t)
{
    uint64_t stored = m->count[OUTCOME_STORED], refused = m->count[OUTCOME_REFUSED];
    bool is_failure = stored + refused > (t->copied + t->present) / STORED_SHARE;

    t->copied -= stored;
    t->present -= refused;
    *(is_failure ? &t->failed : &t->gone) += stored + refused;
    if (is_failure) {
        (void)err_set(&k->complaint, ERR_NOMEM,
                      "the cluster has lost %llu copies, and refused %llu without knowing of a "
                      "change; these keys only miss; it lacks memory, has lost a node, or "
                      "tombstone_life is too short",
                      (unsigned long long)stored, (unsigned long long)refused);
    }
}

static void
missing_judge(struct copy_check *k, const struct text_client *to, const struct missing *m,
              struct copy_progress *t)
{
    uint64_t stored = m->count[OUTCOME_STORED], refused = m->count[OUTCOME_REFUSED];
    bool is_evicted = stored > t->copied / STORED_SHARE;
    bool is_flushed = refused > (t->copied + t->present) / REFUSED_SHARE;

    t->copied -= stored;
    t->present -= refused;
    t->evicted += stored + (is_flushed ? 0 : refused);
    t->refused += is_flushed ? refused : 0;
    *(is_evicted ? &t->failed : &t->gone) += stored;
    *(is_flushed ? &t->failed : &t->gone) += refused;
    if (is_evicted) {
        (void)err_set(&k->complaint, ERR_NOMEM,
                      "%s has stored %llu items that it no longer has; unless clients have deleted "
                      "them, its memory (-m) is too small",
                      to->address, (unsigned long long)stored);
    } else if (is_flushed) {
        (void)err_set(&k->complaint, ERR_DENIED,
                      "%s has refused %llu items that it does not have; a later flush_all or "
                      "delete applies to them, or its memory is full",
                      to->address, (unsigned long long)refused);
    } else if (m->unknown > 0 && k->complaint.text[0] == '\0') {
        (void)err_set(&k->complaint, ERR_UNKNOWN, "%s did not tell whether it has kept %llu items",
                      to->address, (unsigned long long)m->unknown);
    }
}

err_t
copy_check_run(struct copy_check *k, struct text_client *to, struct copy_progress *tally,
               struct err_detail *d)
{
    struct buf lookups = { 0 }, asked = { 0 };
    struct missing m = { 0 };
    err_t e = fseeko(k->file, 0, SEEK_SET) == 0 ? ERR_OK : keylist_file_error(d);

    while (!e && !(e = lookups_write(k, &lookups, &asked, d)) && asked.len > 0) {
        e = text_client_send(to, slice_of(lookups.ptr, lookups.len), d);
        e = e ? e : lookups_read(k, to, &asked, &m, d);
    }
    if (!e && k->version != 0) {
        lost_judge(k, &m, tally);
    } else if (!e) {
        missing_judge(k, to, &m, tally);
    }
    buf_free(&lookups);
    buf_free(&asked);
    return e;
}
