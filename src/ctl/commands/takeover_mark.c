#include "ctl/commands/takeover_mark.h"
#include "base/num.h"
#include "ctl/cli/server_request.h"

#include <inttypes.h>
#include <string.h>

#define VALUE_BYTES_MAX (1u << 20)

static err_t
reply_refuse(const struct takeover_mark *m, struct text_client *l, struct slice line,
             struct err_detail *d)
{
    return err_set(d, slice_is(server_request_word(line, 0), "SERVER_ERROR") ? ERR_IO : ERR_DENIED,
                   "%s does not serve the key %.60s: %.*s", l->address, m->key,
                   (int)(line.len < 100 ? line.len : 100), line.ptr);
}

/* If the list is full, the version replaces the lowest one. */
static void
other_add(struct takeover_mark *m, uint64_t version)
{
    uint64_t *lowest = m->other_versions;

    m->first_version = num_min_u64(m->first_version, version);
    for (uint64_t *one = lowest; one < m->other_versions + m->other_count; one++) {
        if (*one == version) {
            return;
        }
        lowest = *one < *lowest ? one : lowest;
    }
    if (m->other_count < TAKEOVER_MARK_OTHERS_MAX) {
        lowest = &m->other_versions[m->other_count++];
    }
    *lowest = version;
}

/* Any client may have written the line. */
static void
line_take(struct takeover_mark *m, struct slice line)
{
    bool skips_copy = slice_is(server_request_word(line, 6), "no-copy");
    uint64_t version;

    if (!slice_is(server_request_word(line, 0), m->server)) {
        if (num_parse_u64(server_request_word(line, 1), &version) && version != 0) {
            other_add(m, version);
            m->has_other_copies |= !skips_copy;
        }
        return;
    }
    m->skips_copy = skips_copy;
    m->was_probed = slice_is(server_request_word(line, 6 + skips_copy), "probed");
    bool is_whole = num_parse_u64(server_request_word(line, 1), &m->version) &&
                    num_parse_u64(server_request_word(line, 2), &m->time) &&
                    num_parse_u64(server_request_word(line, 3), &m->writes) &&
                    num_parse_u64(server_request_word(line, 5), &m->gateway);

    m->version = is_whole ? m->version : 0;
    m->stage = slice_is(server_request_word(line, 4), "moved") ? TAKEOVER_MOVED : TAKEOVER_BEGUN;
}

err_t
takeover_mark_read(struct takeover_mark *m, struct text_client *l, struct err_detail *d)
{
    struct slice line, rest;
    uint32_t size;
    err_t e = server_request_line(l, &line, d, "mg %s v", m->key);

    m->stage = TAKEOVER_NO_KEY;
    m->first_version = UINT64_MAX;
    m->other_count = 0;
    m->has_other_copies = false;
    if (e || slice_is(line, "EN")) {
        return e;
    }
    if (!slice_is(server_request_word(line, 0), "VA") ||
        !num_parse_u32(server_request_word(line, 1), &size) || size > VALUE_BYTES_MAX) {
        return reply_refuse(m, l, line, d);
    }
    m->stage = TAKEOVER_UNNAMED;
    e = text_client_bytes(l, size + 2, &rest, d);
    while (!e && rest.len > 0) {
        line_take(m, slice_take(&rest, '\n'));
    }
    return e;
}

static err_t
text_append(const struct takeover_mark *m, struct text_client *l, const char *text,
            uint64_t *ret_version, struct err_detail *d)
{
    struct slice line;
    err_t e =
        server_request_line(l, &line, d, "ms %s %zu MA N0 c\r\n%s", m->key, strlen(text), text);

    if (e) {
        return e;
    }
    struct slice cas = server_request_word(line, 1);

    return slice_is(server_request_word(line, 0), "HD") &&
                   num_parse_u64(slice_from(cas, cas.len > 0), ret_version)
               ? ERR_OK
               : reply_refuse(m, l, line, d);
}

err_t
takeover_mark_take_version(struct takeover_mark *m, struct text_client *l, struct err_detail *d)
{
    m->time = (uint64_t)(clock_wall() / USEC_PER_SEC);
    err_t e = text_append(m, l, "\n", &m->version, d);

    return e || m->version != 0
               ? e
               : err_set(d, ERR_DENIED, "%s has cas=no; a takeover needs cas values", l->address);
}

err_t
takeover_mark_enter(struct takeover_mark *m, struct text_client *l, enum takeover_stage stage,
                    struct err_detail *d)
{
    char line[sizeof m->server + 130];
    uint64_t ignored;

    snprintf(line, sizeof line, "%s %" PRIu64 " %" PRIu64 " %" PRIu64 " %s %" PRIu64 "%s%s\n",
             m->server, m->version, m->time, m->writes, stage == TAKEOVER_MOVED ? "moved" : "begun",
             ++m->gateway, m->skips_copy ? " no-copy" : "", m->was_probed ? " probed" : "");
    err_t e = text_append(m, l, line, &ignored, d);

    m->stage = e ? m->stage : stage;
    return e;
}
