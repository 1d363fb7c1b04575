/*
 * cmd_key_list.c - lists the keys with a prefix, from all nodes: `magpiectl keys`.
 *
 * Each node's dump is abandoned once it has given more keys than the limit. Tested in
 * t/system/ctl_habits.py.
 */
#include "base/nearest.h"
#include "ctl/cli/keylist.h"
#include "ctl/cli/member_poll.h"
#include "ctl/cli/output.h"
#include "ctl/cli/server_choice.h"
#include "ctl/cli/server_request.h"
#include "ctl/cli/stat_query.h"
#include "ctl/cli/text_table.h"
#include "ctl/commands/commands.h"
#include "encoding/sanitize.h"
#include <stdio.h>
#include <unistd.h>

#define LIMIT  100
#define CODED " (base64)" /* follows a key that is not a word; other keys have no blank */

/* These words after "keys" manage the encryption keys. */
static const char *const reserved[] = { "list", "new", "install", "use", "remove", "rotate" };

static const struct text_table_column columns[] = { { .name = "key" } };

struct listing {
    struct slice      prefix;
    uint64_t          limit;
    struct text_table keys; /* a key appears once for each of its replicas */
};

/* -- asking ------------------------------------------------------------------------------------ */

/* Collects the member's keys, each with a NUL. */
static err_t
member_ask(const struct member_poll *p, struct text_client *l, struct member_reply *r)
{
    const struct listing *s = p->arg;
    struct keylist list = { .prefix = s->prefix, .is_paged = p->is_of_gateway };
    struct keylist_key key;
    bool some = true;
    err_t e = keylist_ask(&list, l, &r->why);

    while (!e && some && list.count <= s->limit) {
        e = keylist_receive(&list, l, &key, &some, &r->why);
        if (!e && some &&
            !buf_printf(&r->first, "%.*s%s%c", key.len, key.text,
                        key.form == KEYLIST_BASE64 ? CODED : "", '\0')) {
            e = err_set(&r->why, ERR_NOMEM, "out of memory for the keys");
        }
    }
    return e;
}

/* Reports each member that fails. */
static err_t
listing_ask(struct listing *s, struct subcommand_call *c, struct slice cluster,
            enum subcommand_exit *ret, struct err_detail *d)
{
    struct member_poll poll = { .link = &c->link, .connector = &c->members,
                                .timeout = c->link.timeout, .cluster = cluster,
                                .skips = member_poll_is_idle, .ask = member_ask, .arg = s };
    err_t e = member_poll_run_for_keys(&poll, d);

    e = e ? e : member_poll_check_asked(&poll, d);
    for (size_t i = 0; !e && i < poll.count; i++) {
        struct member_reply *r = &poll.reply[i];

        for (size_t at = 0, len; at < r->first.len; at += len + 1) {
            len = strlen(r->first.ptr + at);
            text_table_add(&s->keys, slice_of(r->first.ptr + at, len));
        }
        buf_free(&r->first);
        if (r->error) {
            fprintf(stderr, "magpiectl: %s; keys may be missing\n", r->why.text);
            *ret = SUBCOMMAND_FAILED;
        }
    }
    member_poll_fini(&poll);
    return e || !s->keys.failed ? e : err_set(d, ERR_NOMEM, "out of memory for the keys");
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

/* Prints the sorted keys, each once; as JSON unless o is NULL. True if the limit cut the list. */
static bool
listing_print(struct listing *s, struct output *o)
{
    const char *cell = s->keys.text.ptr, *last = "";
    bool is_terminal = isatty(STDOUT_FILENO);
    uint64_t count = 0;

    for (size_t i = 0; i < s->keys.cells; i++, last = cell, cell += strlen(cell) + 1) {
        char text[KEY_MAX + sizeof CODED];

        if (strcmp(cell, last) == 0) {
            continue;
        }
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
    struct buf cluster = { 0 };
    uint32_t limit = 0;
    err_t e = server_request_number(c->limit, "limit", 0, UINT32_MAX, LIMIT, &limit, d);

    s.limit = limit > 0 ? limit : UINT64_MAX;
    s.prefix.len -= s.prefix.len > 0 && word[s.prefix.len - 1] == '*';
    e = e ? e : text_client_reopen(&c->link, d);
    e = e ? e : cmd_cluster_rows(&c->link, &cluster, d);
    e = e ? e : listing_ask(&s, c, stat_query_of(&cluster), ret, d);
    text_table_sort(&s.keys);
    if (!e && (c->given & SUBCOMMAND_JSON) != 0) {
        e = listing_say(&s, d);
    } else if (!e && listing_print(&s, NULL)) {
        fflush(stdout);
        fprintf(stderr, "magpiectl: there are more than %u keys; --limit 0 lists all\n", limit);
    }
    if (!e && s.keys.cells == 0 && *ret == SUBCOMMAND_OK) {
        listing_complain(word, s.prefix);
        *ret = SUBCOMMAND_NO;
    }
    text_table_free(&s.keys);
    buf_free(&cluster);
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
    if (c->argc > 1 && strcmp(word, "tenant") == 0) { /* alone, it is a prefix */
        return cmd_cluster_keys_run(c, ret, d);
    }
    if (c->argc > 1) {
        return err_set(d, ERR_INVALID, "keys takes one prefix; quote a \"*\" from the shell");
    }
    err_t e = server_choice_open(c, USE_LATER, d);

    return e ? e : keys_list(c, word, ret, d);
}
