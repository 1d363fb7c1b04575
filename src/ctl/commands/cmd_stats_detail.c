/*
 * cmd_stats_detail.c - implements `stats detail dump`. Its reply has no STAT rows.
 *
 * Tested in t/cluster/usage.py.
 */
#include "ctl/cli/member_poll.h"
#include "ctl/cli/output.h"
#include "ctl/cli/server_request.h"
#include "ctl/cli/stat_query.h"
#include "ctl/commands/commands.h"
#include "encoding/sanitize.h"

#include <stdio.h>

#define ANSWER_MAX (128u << 20) /* bytes; more than a full table of the longest prefixes */

/* Collects the lines "PREFIX name get N hit N set N del N", each with a line feed. */
static err_t
member_ask(const struct member_poll *p, struct text_client *l, struct member_reply *r)
{
    struct slice line;
    const struct subcommand_call *c = p->arg;
    err_t e = text_client_send(l, SLICE("stats detail dump\r\n"), &r->why);

    while (!e && !(e = text_client_line(l, &line, &r->why)) &&
           slice_is(server_request_word(line, 0), "PREFIX")) {
        if (r->first.len > ANSWER_MAX) {
            return err_set(&r->why, ERR_CORRUPT, "%s: unterminated reply", l->address);
        }
        if (!buf_add(&r->first, line.ptr, line.len) || !buf_add(&r->first, "\n", 1)) {
            return err_set(&r->why, ERR_NOMEM, "out of memory for the answer");
        }
    }
    if ((c->given & SUBCOMMAND_JSON) == 0) { /* JSON has escapes, and keeps the bytes */
        sanitize_text(r->first.ptr, r->first.len);
    }
    return e || slice_is(line, "END") ? e : server_request_refuse(l, line, &r->why);
}

static void
line_say(struct json *j, const struct member_reply *r, struct slice line)
{
    static const char *const counts[] = { "get", "hit", "set", "del" };
    /* The prefix of ":1:key" is empty, which leaves two blanks. */
    bool is_empty = line.len > 7 && line.ptr[7] == ' ';
    struct slice prefix = is_empty ? SLICE("") : server_request_word(line, 1);
    struct slice rest = slice_from(line, line.len > 8 + prefix.len ? 8 + prefix.len : line.len);

    json_open(j, NULL, '{');
    json_put_text(j, "name", r->name);
    stat_json_put_bytes(j, "prefix", prefix);
    for (unsigned i = 0; i < sizeof counts / sizeof *counts; i++) {
        stat_json_put(j, counts[i], server_request_word(rest, 2 * i + 1));
    }
    json_close(j, '}');
}

/* With --all, each line begins with its node.  Returns the number of lines. */
static size_t
dump_show(const struct member_poll *p, struct output *json)
{
    size_t lines = 0;

    for (size_t i = 0; i < p->count; i++) {
        const struct member_reply *r = &p->reply[i];
        struct slice rest = r->error ? SLICE("") : stat_query_of(&r->first);

        for (; rest.len > 0; lines++) {
            struct slice line = slice_take(&rest, '\n');

            if (json) {
                line_say(&json->json, r, line);
            } else {
                printf("%s%s%.*s\n", p->cluster.len > 0 ? r->name : "",
                       p->cluster.len > 0 ? " " : "", (int)line.len, line.ptr);
            }
        }
    }
    return lines;
}

static err_t
dump_say(const struct member_poll *p, struct err_detail *d)
{
    struct output s;

    output_begin(&s);
    json_open(&s.json, "prefixes", '[');
    (void)dump_show(p, &s);
    json_close(&s.json, ']');
    return output_end(&s, d);
}

err_t
cmd_stats_detail_dump(struct subcommand_call *c, enum subcommand_exit *ret, struct err_detail *d)
{
    struct member_poll poll = { .link = &c->link,
                                .connector = &c->members,
                                .timeout = c->link.timeout,
                                .skips = member_poll_is_down,
                                .ask = member_ask,
                                .arg = c };
    struct buf cluster = { 0 };
    err_t e = (c->given & SUBCOMMAND_ALL) != 0 ? cmd_cluster_rows(&c->link, &cluster, d) : ERR_OK;

    poll.cluster = stat_query_of(&cluster);
    e = e ? e : member_poll_run(&poll, d);
    e = e ? e : member_poll_check_asked(&poll, d);
    if (!e && (c->given & SUBCOMMAND_JSON) != 0) {
        e = dump_say(&poll, d);
    } else if (!e && dump_show(&poll, NULL) == 0) {
        fputs("magpiectl: nothing is counted; \"stats detail on\" starts that, and \"prefixes\" "
              "needs no start\n",
              stderr);
    }
    for (size_t i = 0; !e && i < poll.count; i++) {
        /* Only the commands of clients are counted. */
        if (poll.reply[i].error && !member_poll_is_shut(&poll.reply[i])) {
            fprintf(stderr, "magpiectl: %s\n", poll.reply[i].why.text);
            *ret = SUBCOMMAND_FAILED;
        }
    }
    member_poll_fini(&poll);
    buf_free(&cluster);
    return e;
}
