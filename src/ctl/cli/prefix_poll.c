#include "ctl/cli/prefix_poll.h"
#include "ctl/cli/member_poll.h"
#include "ctl/cli/stat_query.h"

#include <math.h>
#include <stdio.h>

#define COUNT_TIMEOUT (2 * USEC_PER_SEC)
#define COMMAND       "stats prefixes"

/* True if the server does not know the command.  memcached's list is empty. */
static bool
reply_is_unsupported(const struct member_reply *r)
{
    return r->error == ERR_UNKNOWN || (!r->error && stat_lists_find(&r->first, COMMAND).len == 0);
}

static err_t
unsupported_set(const struct member_reply *r, struct err_detail *d)
{
    return err_set(d, ERR_DENIED, "%s runs a release without \"" COMMAND "\"", r->client);
}

/* Returns false if out of memory. */
static bool
poll_add(struct prefix_poll *p, struct member_reply *r)
{
    r->error = reply_is_unsupported(r) ? unsupported_set(r, &r->why) : r->error;
    err_t e = r->error ? r->error : prefix_report_add(&p->report, stat_query_of(&r->first));
    const char *why = r->error ? r->why.text : "its reply is malformed";
    size_t len = strlen(r->name);

    p->asked++;
    why += strncmp(why, r->name, len) == 0 && strncmp(why + len, ": ", 2) == 0 ? len + 2 : 0;
    return !e || (e != ERR_NOMEM && buf_printf(&p->missing, "%s: %s\n", r->name, why));
}

err_t
prefix_poll_run(struct prefix_poll *p, struct subcommand_call *c, struct slice cluster,
                usec_t timeout, struct err_detail *d)
{
    struct member_poll poll = { .link = &c->link,
                                .connector = &c->members,
                                .timeout = timeout,
                                .cluster = cluster,
                                .skips = member_poll_is_down,
                                .commands = COMMAND,
                                .is_full = !p->only_counts };
    err_t e = member_poll_run(&poll, d);
    bool ok = true;

    if (cluster.len == 0 && poll.count > 0 && reply_is_unsupported(poll.reply)) {
        e = unsupported_set(poll.reply, d);
    }
    for (size_t i = 0; !e && ok && i < poll.count; i++) {
        ok = poll.reply[i].is_skipped || poll_add(p, &poll.reply[i]);
    }
    member_poll_fini(&poll);
    if (!e && (!ok || !prefix_report_finish(&p->report))) {
        return err_set(d, ERR_NOMEM, "out of memory for the prefixes");
    }
    return e;
}

void
prefix_poll_fini(struct prefix_poll *p)
{
    prefix_report_fini(&p->report);
    buf_free(&p->missing);
}

struct prefix_poll_keys
prefix_poll_count(struct subcommand_call *c, struct slice cluster)
{
    usec_t timeout = c->link.timeout < COUNT_TIMEOUT ? c->link.timeout : COUNT_TIMEOUT;
    struct prefix_poll p = { .only_counts = true };
    struct prefix_poll_keys k = { .asked = 0 };
    struct err_detail ignored;

    if (!prefix_poll_run(&p, c, cluster, timeout, &ignored)) {
        k = (struct prefix_poll_keys){ p.report.keys, p.report.items, p.asked, p.report.nodes };
    }
    prefix_poll_fini(&p);
    return k;
}

const char *
prefix_poll_keys_text(const struct prefix_poll_keys *k, char out[PREFIX_POLL_TEXT_MAX])
{
    if (k->answered == 0) {
        snprintf(out, PREFIX_POLL_TEXT_MAX, "distinct keys unknown: no node reports them");
    } else if (k->answered < k->asked) {
        snprintf(out, PREFIX_POLL_TEXT_MAX,
                 "at least %.0f distinct keys: only %u of %u nodes report them", k->keys,
                 k->answered, k->asked);
    } else {
        snprintf(out, PREFIX_POLL_TEXT_MAX, "%.0f distinct keys, %.0f with their copies", k->keys,
                 k->items);
    }
    return out;
}

void
prefix_poll_keys_json(const struct prefix_poll_keys *k, struct json *j)
{
    bool is_known = k->answered > 0 && k->answered == k->asked;

    json_put_real(j, "distinct_keys", is_known ? k->keys : (double)NAN, 0);
    json_put_real(j, "keys_with_copies", is_known ? k->items : (double)NAN, 0);
}
