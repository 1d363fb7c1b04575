/*
 * cmd_key_list.c - lists the keys with a prefix, from all nodes: `magpiectl keys`.
 *
 * The server walks over the cluster (scan_keys). Tested in t/system/ctl_habits.py.
 */
#include "base/hash.h"
#include "base/hash_set.h"
#include "base/nearest.h"
#include "base/num.h"
#include "ctl/cli/output.h"
#include "ctl/cli/server_request.h"
#include "ctl/cli/text_table.h"
#include "ctl/commands/commands.h"
#include "encoding/base64.h"
#include "encoding/glob.h"
#include "encoding/sanitize.h"
#include "types/limits.h"
#include <inttypes.h>
#include <stdio.h>
#include <unistd.h>

#define LIMIT     100
#define PAGE_KEYS 1000
#define CODED     " (base64)" /* follows a key that is not a word; other keys have no blank */

/* These words after "keys" manage the encryption keys. */
static const char *const reserved[] = { "list", "new", "install", "use", "remove", "rotate" };

static const struct text_table_column columns[] = { { .name = "key" } };

struct listing {
    struct slice      prefix;
    uint64_t          limit;
    struct text_table keys;
    struct hash_set   seen; /* a walk may list a key twice */
};

/* -- asking ------------------------------------------------------------------------------------ */

/* Takes the lines of a page after its first one, and the cursor at its end. */
static err_t
page_read(struct listing *s, struct text_client *l, struct slice line, uint64_t *ret_cursor,
          struct err_detail *d)
{
    err_t e = ERR_OK;

    while (!e && slice_is(server_request_word(line, 0), "KEY")) {
        struct slice key = server_request_word(line, 1);
        char cell[BASE64_TEXT_LEN(KEY_MAX) + sizeof CODED];
        enum hash_set_result seen;

        snprintf(cell, sizeof cell, "%.*s%s", (int)key.len, key.ptr,
                 slice_is(server_request_word(line, 2), "b") ? CODED : "");
        seen = hash_set_add(&s->seen, hash_bytes(cell, strlen(cell)));
        if (seen == HASH_SET_ADDED) {
            text_table_add(&s->keys, slice_of(cell, strlen(cell)));
        }
        e = seen == HASH_SET_NO_MEMORY || s->keys.failed
                ? err_set(d, ERR_NOMEM, "out of memory for the keys")
                : text_client_line(l, &line, d);
    }
    if (!e && (!slice_is(server_request_word(line, 0), "END") ||
               !num_parse_u64(server_request_word(line, 1), ret_cursor))) {
        return server_request_refuse(l, line, d);
    }
    return e;
}

/* Asks for pages until there are more keys than the limit. */
static err_t
listing_ask(struct listing *s, struct text_client *l, struct err_detail *d)
{
    char pattern[PATTERN_MAX], coded[BASE64_TEXT_LEN(PATTERN_MAX)], request[sizeof coded + 64];
    uint64_t cursor = 0;
    size_t len = 0;
    err_t e;

    if (s->prefix.len > KEY_MAX ||
        !base64_encode(slice_of(pattern, glob_of_prefix(s->prefix, pattern)), coded, sizeof coded,
                       &len)) {
        return err_set(d, ERR_INVALID, "a key has at most %d bytes", KEY_MAX);
    }
    do {
        int n = snprintf(request, sizeof request, "scan_keys %" PRIu64 " %d %.*s b\r\n", cursor,
                         PAGE_KEYS, (int)len, coded);
        struct slice line;

        e = text_client_send(l, slice_of(request, (size_t)n), d);
        e = e ? e : text_client_line(l, &line, d);
        e = e ? e : page_read(s, l, line, &cursor, d);
    } while (!e && cursor != 0 && s->keys.cells <= s->limit);
    return e;
}

/* -- printing ---------------------------------------------------------------------------------- */

static void
key_say(struct output *o, const char *cell)
{
    struct slice text = slice_of(cell, strcspn(cell, " "));

    json_open(&o->json, NULL, '{');
    if (cell[text.len] == ' ') {
        json_put_string(&o->json, "key_base64", text);
    } else {
        stat_json_put_bytes(&o->json, "key", text);
    }
    json_close(&o->json, '}');
}

/* Prints the sorted keys; as JSON unless o is NULL. True if the limit cut the list. */
static bool
listing_print(struct listing *s, struct output *o)
{
    const char *cell = s->keys.text.ptr;
    bool is_terminal = isatty(STDOUT_FILENO);
    uint64_t count = 0;

    for (size_t i = 0; i < s->keys.cells; i++, cell += strlen(cell) + 1) {
        char text[BASE64_TEXT_LEN(KEY_MAX) + sizeof CODED];

        if (count++ == s->limit) {
            return true;
        }
        if (o) {
            key_say(o, cell);
            continue;
        }
        snprintf(text, sizeof text, "%s", cell);
        if (is_terminal) {
            sanitize_text(text, strlen(text));
        }
        puts(text);
    }
    return false;
}

static err_t
listing_say(struct listing *s, struct err_detail *d)
{
    struct output o;
    bool more;

    output_begin(&o);
    json_open(&o.json, "keys", '[');
    more = listing_print(s, &o);
    json_close(&o.json, ']');
    json_put_bool(&o.json, "more", more);
    return output_end(&o, d);
}

/* The prefix may be a mistyped word for the encryption keys. */
static void
listing_complain(const char *word, struct slice prefix)
{
    struct nearest nearest = { .typed = word };

    for (size_t i = 0; word[prefix.len] == '\0' && i < sizeof reserved / sizeof *reserved; i++) {
        nearest_offer(&nearest, reserved[i]);
    }
    if (prefix.len == 0) {
        fputs("magpiectl: there are no keys\n", stderr);
    } else if (nearest.name && nearest.distance <= 1) {
        fprintf(stderr, "magpiectl: no key starts with %s; did you mean \"keys %s\"?\n", word,
                nearest.name);
    } else {
        fprintf(stderr, "magpiectl: no key starts with %.*s\n", (int)prefix.len, prefix.ptr);
    }
}

static err_t
keys_list(struct subcommand_call *c, const char *word, enum subcommand_exit *ret,
          struct err_detail *d)
{
    struct listing s = { .prefix = slice_of(word, strlen(word)), .keys = TABLE(columns) };
    uint32_t limit = 0;
    err_t e = server_request_number(c->limit, "limit", 0, UINT32_MAX, LIMIT, &limit, d);

    s.limit = limit > 0 ? limit : UINT64_MAX;
    s.prefix.len -= s.prefix.len > 0 && word[s.prefix.len - 1] == '*';
    e = e ? e : text_client_reopen(&c->link, d);
    e = e ? e : listing_ask(&s, &c->link, d);
    text_table_sort(&s.keys);
    if (!e && (c->given & SUBCOMMAND_JSON) != 0) {
        e = listing_say(&s, d);
    } else if (!e && listing_print(&s, NULL)) {
        fflush(stdout);
        fprintf(stderr, "magpiectl: there are more than %u keys; --limit 0 lists all\n", limit);
    }
    if (!e && s.keys.cells == 0) {
        listing_complain(word, s.prefix);
        *ret = SUBCOMMAND_NO;
    }
    text_table_free(&s.keys);
    hash_set_fini(&s.seen);
    return e;
}

err_t
cmd_key_list_run(struct subcommand_call *c, enum subcommand_exit *ret, struct err_detail *d)
{
    const char *word = c->argc > 0 ? c->argv[0] : "";

    for (size_t i = 0; i < sizeof reserved / sizeof *reserved; i++) {
        if (strcmp(word, reserved[i]) == 0) {
            return cmd_cluster_keys_run(c, ret, d);
        }
    }
    if (c->argc > 1) {
        return err_set(d, ERR_INVALID, "keys takes one prefix; quote a \"*\" from the shell");
    }
    return keys_list(c, word, ret, d);
}
