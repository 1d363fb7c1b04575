#include "ctl/commands/takeover_duplicates.h"
#include "base/num.h"
#include "ctl/cli/server_request.h"
#include "proto/meta.h"

#include <inttypes.h>

/* The requests and replies of a step fit any socket buffer. */
#define STEP_KEYS 128u

/* The offer of an expired copy stores nothing, and is refused with NS if the key has changed since
 * that version. It would remove an older value, so the lookup comes first. */
static bool
lookup_write(const struct keylist_key *key, const struct takeover_mark *m, struct buf *out)
{
    const char *flag = keylist_key_flag(key);

    return buf_printf(out, "mg %.*s%s u MB c\r\n", (int)key->len, key->text, flag) &&
           (m->other_count == 0 ||
            buf_printf(out, "ms %.*s 0%s T-1 MV E%" PRIu64 " " META_ABSENT_WORD "\r\n\r\n",
                       (int)key->len, key->text, flag, num_min_u64(m->first_version, m->version)));
}

/* Returns the version in the reply to a lookup, or 0 if it is no hit. */
static uint64_t
version_of(struct slice line)
{
    uint64_t version = 0;
    bool is_hit = slice_is(slice_take(&line, ' '), "HD");

    while (is_hit && line.len > 0) {
        struct slice word = slice_take(&line, ' ');

        if (slice_starts(word, SLICE("c")) && num_parse_u64(slice_from(word, 1), &version)) {
            return version;
        }
    }
    return 0;
}

/* A later version is a moved client's write, unless a later takeover has copied it. */
static bool
is_of_other_server(const struct takeover_mark *m, uint64_t version)
{
    bool is_other = version != 0 && version < m->version;

    for (unsigned i = 0; i < m->other_count && version > m->version; i++) {
        is_other |= version == m->other_versions[i];
    }
    return is_other;
}

/* Reads the replies to lookup_write(). Adds a delete if the key is a duplicate; its cas value
 * spares a write that a client has made meanwhile. */
static err_t
lookup_read(struct copy_run *w, unsigned index, const struct takeover_mark *m, struct buf *deletes,
            struct err_detail *d)
{
    const struct keylist_key *key = &w->source.keys[index];
    struct slice line;
    err_t e = text_client_line(w->target.link, &line, d);
    uint64_t version = e ? 0 : version_of(line);
    bool is_duplicate = is_of_other_server(m, version);

    e = e || m->other_count == 0 ? e : text_client_line(w->target.link, &line, d);
    w->is_withheld[index] = !e && (is_duplicate || (m->other_count > 0 && slice_is(line, "NS")));
    if (!e && is_duplicate &&
        !buf_printf(deletes, "md %.*s%s C%" PRIu64 "\r\n", (int)key->len, key->text,
                    keylist_key_flag(key), version)) {
        return err_set(d, ERR_NOMEM, "out of memory for requests");
    }
    return e;
}

static err_t
deletes_run(struct text_client *l, struct slice deletes, uint64_t *dropped, struct err_detail *d)
{
    struct slice line;
    err_t e = deletes.len > 0 ? text_client_send(l, deletes, d) : ERR_OK;

    for (; !e && deletes.len > 0 && !(e = text_client_line(l, &line, d));
         (void)slice_take(&deletes, '\n')) {
        if (!slice_is_listed(line, "HD NF EX", ' ')) {
            (void)server_request_refuse(l, line, d);
            return ERR_IO;
        }
        *dropped += !slice_is(line, "EX");
    }
    return e;
}

err_t
takeover_duplicates_drop(struct copy_run *w, const struct takeover_mark *m, uint64_t *dropped,
                         struct err_detail *d)
{
    struct buf out = { 0 };
    err_t e = ERR_OK;

    for (unsigned first = 0; !e && first < w->source.count; first += STEP_KEYS) {
        unsigned end = (unsigned)num_min_u64(first + STEP_KEYS, w->source.count);

        out.len = 0;
        for (unsigned i = first; !e && i < end; i++) {
            if (!lookup_write(&w->source.keys[i], m, &out)) {
                e = err_set(d, ERR_NOMEM, "out of memory for requests");
            }
        }
        e = e ? e : text_client_send(w->target.link, slice_of(out.ptr, out.len), d);
        out.len = 0;
        for (unsigned i = first; !e && i < end; i++) {
            e = lookup_read(w, i, m, &out, d);
        }
        e = e ? e : deletes_run(w->target.link, slice_of(out.ptr, out.len), dropped, d);
    }
    buf_free(&out);
    return e;
}
