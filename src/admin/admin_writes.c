/*
 * admin_writes.c - serves /put, /set and /delete with meta commands.
 *
 * Tested in t/unit/admin/admin_keys.c.
 */
#include "admin/admin_keys.h"
#include "base/num.h"
#include "encoding/base64.h"
#include "types/reply.h"

#include <jansson.h>
#include <stdio.h>
#include <stdlib.h>

struct entry {
    struct slice value;
    int64_t ttl; /* seconds from now; 0: no expiry */
    uint32_t flags;
};

/* -- conditions -------------------------------------------------------------------------------- */

enum condition { ANY, ONE_VERSION, EXISTS, ABSENT, BAD };

/* Parses the version from one ETag: weak or strong, of a JSON or raw response. */
static bool
tag_read(struct slice tag, uint64_t *ret)
{
    static const char bytes[] = ADMIN_TAG_BYTES;
    const size_t len = sizeof bytes - 1;

    if (tag.len > 2 && memcmp(tag.ptr, "W/", 2) == 0) {
        tag = slice_from(tag, 2);
    }
    if (tag.len <= 2 || tag.ptr[0] != '"' || tag.ptr[tag.len - 1] != '"') {
        return false;
    }
    tag = slice_of(tag.ptr + 1, tag.len - 2);
    if (tag.len > len && memcmp(tag.ptr + tag.len - len, bytes, len) == 0) {
        tag.len -= len;
    }
    return num_parse_u64(tag, ret);
}

/* Parses the precondition of a write. Returns BAD with an error response. */
static enum condition
condition_of(struct call *c, uint64_t *ret_version)
{
    struct slice match = c->request->header[ADMIN_IF_MATCH];
    struct slice none = c->request->header[ADMIN_IF_NONE_MATCH];

    if (match.len == 0 && none.len == 0) {
        return ANY;
    }
    if (none.len == 0 && slice_is(match, "*")) {
        return EXISTS;
    }
    if (match.len == 0 && slice_is(none, "*")) {
        return ABSENT;
    }
    if (none.len == 0 && tag_read(match, ret_version) && *ret_version != 0) {
        return ONE_VERSION;
    }
    admin_refuse(c->response, 400,
                 "a write takes one condition: If-Match: \"VERSION\", "
                 "If-Match: *, or If-None-Match: *");
    return BAD;
}

/* -- writes ------------------------------------------------------------------------------------ */

/* Converts the reply to a write or delete into the response. */
static void
tell_written(struct call *c, const struct key *k, struct slice answer)
{
    const char *end = answer.len > 0 ? memchr(answer.ptr, '\r', answer.len) : NULL;
    struct slice line = slice_of(answer.ptr, end ? (size_t)(end - answer.ptr) : 0);
    struct admin_primary node;
    struct json j;

    if (line.len < 2 || (line.len > 2 && line.ptr[2] != ' ')) {
        admin_complain(c, answer);
    } else if (memcmp(line.ptr, "HD", 2) == 0) {
        struct slice version = admin_flag(line, 'c');

        admin_key_node(c, k, &node);
        j = admin_json(c);
        admin_json_text(&j, "key", k->bytes);
        admin_put_node(&j, &node);
        if (version.len > 0) {
            admin_json_text(&j, "version", version);
            admin_set_etag(c, version, "");
        }
        admin_json_end(c, &j);
    } else if (memcmp(line.ptr, "NF", 2) == 0 && c->request->header[ADMIN_IF_MATCH].len == 0) {
        admin_key_outcome(c, k, 404, "no such key");
    } else {
        const bool asked = c->request->header[ADMIN_IF_MATCH].len > 0;

        admin_key_outcome(c, k, 412,
                          memcmp(line.ptr, "EX", 2) == 0 ? "the key has another version"
                          : asked                        ? "no such key"
                                                         : "the key already exists");
    }
}

/* Formats a TTL as memcached's exptime: relative up to 30 days, Unix time above. */
static bool
ttl_print(struct call *c, int64_t ttl, char *out, size_t size)
{
    int64_t now = c->request->now / USEC_PER_SEC;

    if (ttl < 0 || ttl > INT32_MAX - now) {
        admin_refuse(c->response, 400, "ttl is in seconds, 0 (or -1) for none, %lld at most",
                     (long long)(INT32_MAX - now));
        return false;
    }
    snprintf(out, size, "%lld", (long long)(ttl > EXPTIME_REL_MAX ? now + ttl : ttl));
    return true;
}

static void
store(struct call *c, const struct key *k, const struct entry *e)
{
    static const char *const mode[] = {
        [ANY] = "", [ONE_VERSION] = "", [EXISTS] = " MR", [ABSENT] = " ME Lkeep", [BAD] = ""
    };
    const struct admin *a = c->admin;
    const char *too_large = reply_text(RPL_TOO_LARGE);
    struct buf answer = { 0 };
    char ttl[24], line[128];
    uint64_t version = 0;
    enum condition condition = condition_of(c, &version);
    int len;

    if (condition == BAD || !ttl_print(c, e->ttl, ttl, sizeof ttl)) {
        return;
    }
    /* Check first: like memcached, a node that refuses a value deletes the old one. */
    if (a->fits && !a->fits(a->fits_arg, k->bytes, e->value.len, e->flags)) {
        admin_complain(c, slice_of(too_large, strlen(too_large)));
        return;
    }
    len = snprintf(line, sizeof line, " %zu%s T%s F%u c%s", e->value.len, k->coded ? " b" : "", ttl,
                   e->flags, mode[condition]);
    if (condition == ONE_VERSION) {
        len +=
            snprintf(line + len, sizeof line - (size_t)len, " C%llu", (unsigned long long)version);
    }
    struct slice part[] = { SLICE("ms "),  k->word,  slice_of(line, (size_t)len),
                            SLICE("\r\n"), e->value, SLICE("\r\n") };

    if (admin_ask(c, part, 6, &answer)) {
        tell_written(c, k, slice_of(answer.ptr, answer.len));
    }
    buf_free(&answer);
}

/* -- put: a JSON object ------------------------------------------------------------------------ */

/* Reads the string name or the base64 string coded_name. Exactly one must be present. */
static bool
member_bytes(json_t *body, const char *name, const char *coded_name, char *room, size_t size,
             struct slice *ret)
{
    json_t *plain = json_object_get(body, name), *coded = json_object_get(body, coded_name);
    size_t len = 0;

    if (json_is_string(plain) && !coded) {
        *ret = slice_of(json_string_value(plain), json_string_length(plain));
        return true;
    }
    if (plain || !json_is_string(coded) ||
        !base64_decode(slice_of(json_string_value(coded), json_string_length(coded)), room, size,
                       &len)) {
        return false;
    }
    *ret = slice_of(room, len);
    return true;
}

/* Reads an optional integer member. */
static bool
member_number(json_t *body, const char *name, int64_t *ret)
{
    json_t *member = json_object_get(body, name);

    if (json_is_integer(member)) {
        *ret = json_integer_value(member);
    }
    return !member || json_is_integer(member);
}

static void
put_object(struct call *c, json_t *body)
{
    json_t *coded = json_object_get(body, "value_base64");
    size_t room_len = json_is_string(coded) ? json_string_length(coded) : 0;
    char *room = malloc(room_len + 1);
    int64_t ttl = 0, flags = 0;
    struct entry e = { .flags = 0 };
    struct slice key;
    struct key k;

    if (!room) {
        admin_refuse(c->response, 500, "out of memory");
    } else if (!member_bytes(body, "key", "key_base64", k.room, sizeof k.room, &key)) {
        admin_refuse(c->response, 400, "\"key\" (text) or \"key_base64\" is missing or wrong");
    } else if (!member_bytes(body, "value", "value_base64", room, room_len, &e.value)) {
        admin_refuse(c->response, 400, "\"value\" (text) or \"value_base64\" is missing or wrong");
    } else if (!member_number(body, "ttl", &ttl) || !member_number(body, "flags", &flags) ||
               flags < 0 || flags > UINT32_MAX) {
        admin_refuse(c->response, 400, "\"ttl\" and \"flags\" must be whole numbers");
    } else if (admin_key_take(c, key, &k)) {
        e.ttl = ttl == -1 ? 0 : ttl;
        e.flags = (uint32_t)flags;
        store(c, &k, &e);
    }
    free(room);
}

void
admin_put(struct call *c)
{
    json_t *body = admin_body_object(c);

    if (body) {
        put_object(c, body);
    }
    json_decref(body);
}

/* -- set: a query, and bytes ------------------------------------------------------------------- */

/* Reads an integer parameter. Leaves *ret unchanged if it is absent. */
static bool
query_number(struct call *c, const char *name, int64_t *ret)
{
    char text[24];
    size_t len = 0;
    enum query_found found = admin_query(c, name, text, sizeof text, &len);

    if (found == QUERY_FOUND && !num_parse_i64(slice_of(text, len), ret)) {
        admin_refuse(c->response, 400, "%s= must be a whole number", name);
        found = QUERY_BAD;
    }
    return found != QUERY_BAD;
}

void
admin_set(struct call *c)
{
    int64_t ttl = 0, flags = 0;
    struct entry e = { .value = c->request->body };
    char *room = malloc(c->query.len + 1);
    enum query_found found = QUERY_BAD;
    size_t len = 0;
    struct key k;

    if (!room) {
        admin_refuse(c->response, 500, "out of memory");
    } else if (admin_key_read(c, &k) && query_number(c, "ttl", &ttl) &&
               query_number(c, "flags", &flags)) {
        found = admin_query(c, "value", room, c->query.len + 1, &len);
    }
    if (found == QUERY_FOUND && c->request->body.len > 0) {
        admin_refuse(c->response, 400, "the value is either value= or the body");
    } else if (found != QUERY_BAD && (flags < 0 || flags > UINT32_MAX)) {
        admin_refuse(c->response, 400, "flags= has 32 bits");
    } else if (found != QUERY_BAD) {
        e.value = found == QUERY_FOUND ? slice_of(room, len) : e.value;
        e.ttl = ttl == -1 ? 0 : ttl;
        e.flags = (uint32_t)flags;
        store(c, &k, &e);
    }
    free(room);
}

/* -- delete ------------------------------------------------------------------------------------ */

void
admin_delete(struct call *c)
{
    struct buf answer = { 0 };
    char only[32] = "";
    uint64_t version = 0;
    struct key k;

    if (!admin_key_read(c, &k)) {
        return;
    }
    switch (condition_of(c, &version)) {
    case BAD:
        return;
    case ABSENT:
        admin_refuse(c->response, 400, "a delete does not accept If-None-Match: *");
        return;
    case ONE_VERSION:
        snprintf(only, sizeof only, " C%llu", (unsigned long long)version);
        break;
    case ANY:
    case EXISTS:
        break;
    }
    struct slice part[] = { SLICE("md "), k.word, k.coded ? SLICE(" b") : SLICE(""),
                            slice_of(only, strlen(only)), SLICE("\r\n") };

    if (admin_ask(c, part, 5, &answer)) {
        tell_written(c, &k, slice_of(answer.ptr, answer.len));
    }
    buf_free(&answer);
}
