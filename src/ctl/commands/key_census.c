#include "ctl/commands/key_census.h"
#include "ctl/cli/copy_pace.h"
#include "ctl/cli/interrupt.h"
#include "ctl/cli/member_poll.h"
#include "ctl/cli/stat_query.h"
#include "ctl/commands/commands.h"

#include <stdatomic.h>

#define PROGRESS_KEYS  4096u
#define WAIT_STEP      (NSEC_PER_SEC / 4)
#define WAIT_DOWN      (2 * NSEC_PER_SEC)  /* until a node that has just started is known */
#define WAIT_RETURNING (60 * NSEC_PER_SEC) /* until such a node serves */

/* Shared by the threads of a poll. */
struct dumps {
    struct key_sort *sort;
    struct slice prefix;
    struct copy_progress_line *line;
    atomic_flag is_showing; /* a thread uses the line */
    _Atomic uint64_t count, odd;
};

/* -- one member -------------------------------------------------------------------------------- */

/* Appends a row's value to the member's mark. A server may lack the group, except for "stats". */
static err_t
mark_add(struct text_client *l, const char *group, const char *const *names, struct member_reply *r)
{
    struct buf rows = { 0 };
    err_t e = stat_query_ask(l, group, &rows, &r->why);

    e = e == ERR_UNKNOWN && strcmp(group, "stats") != 0 ? ERR_OK : e;
    for (; !e && *names; names++) {
        struct slice value = stat_rows_find(stat_query_of(&rows), *names);

        if (!buf_printf(&r->first, "STAT %s %.*s\r\n", *names, (int)value.len,
                        value.len > 0 ? value.ptr : "")) {
            e = err_set(&r->why, ERR_NOMEM, "out of memory for statistics");
        }
    }
    buf_free(&rows);
    return e;
}

static err_t
mark_ask(struct text_client *l, struct member_reply *r)
{
    static const char *const general[] = { "pid", "cmd_flush", NULL };
    static const char *const node[] = { "flush_version", NULL };
    static const char *const ring[] = { "ring_digest", NULL };
    static const char *const persist[] = { "recovery_progress", NULL };
    err_t e = mark_add(l, "stats", general, r);

    e = e ? e : mark_add(l, "stats node", node, r);
    e = e ? e : mark_add(l, "stats ring", ring, r);
    e = e ? e : mark_add(l, "stats persist", persist, r);
    struct slice progress = stat_rows_find(stat_query_of(&r->first), "recovery_progress");

    return e || progress.len == 0 || slice_is(progress, "100")
               ? e
               : err_set(&r->why, ERR_INUSE, "%.200s is still reading its disk", l->address);
}

static err_t
dump_advance(struct dumps *all, struct err_detail *d)
{
    uint64_t count = atomic_fetch_add(&all->count, PROGRESS_KEYS) + PROGRESS_KEYS;

    if (!atomic_flag_test_and_set(&all->is_showing)) {
        copy_progress_line_show(all->line, NULL, count);
        atomic_flag_clear(&all->is_showing);
    }
    return interrupt_came() ? err_set(d, ERR_IO, "interrupted") : ERR_OK;
}

static err_t
dump_receive(struct dumps *all, struct text_client *l, bool is_paged, struct err_detail *d)
{
    struct keylist list = { .prefix = all->prefix, .takes_long = true, .is_paged = is_paged };
    struct keylist_key key;
    bool some = true;
    err_t e = keylist_ask(&list, l, d);

    while (!e && !(e = keylist_receive(&list, l, &key, &some, d)) && some) {
        e = key_sort_add(all->sort, &key, d);
        e = e || list.count % PROGRESS_KEYS != 0 ? e : dump_advance(all, d);
    }
    atomic_fetch_add(&all->odd, list.odd);
    return e || !list.open_end
               ? e
               : err_set(d, ERR_TIMEOUT, "%.200s sent no end of its key list", l->address);
}

static err_t
member_ask(const struct member_poll *p, struct text_client *l, struct member_reply *r)
{
    struct dumps *const *all = p->arg;
    err_t e = mark_ask(l, r);

    return e || !*all ? e : dump_receive(*all, l, p->is_of_gateway, &r->why);
}

/* -- all members ------------------------------------------------------------------------------- */

static void
absent_count(struct key_census *k, const struct member_poll *p)
{
    for (size_t i = 0; i < p->count; i++) {
        const struct member_reply *r = &p->reply[i];
        size_t len = strlen(k->absent_names);

        if (r->is_skipped && slice_is(member_list_value(&r->member, "in_ring"), "yes") &&
            !member_list_is_witness(&r->member)) {
            snprintf(k->absent_names + len, sizeof k->absent_names - len, "%s%.*s",
                     k->absent++ > 0 ? ", " : "", KEY_CENSUS_NAMES_MAX - 3, r->name);
            k->is_returning |= !member_list_is_down(&r->member);
        }
    }
    k->is_partial =
        k->absent > 0 && (k->absent >= stat_query_number(p->cluster, "replicas") ||
                          !slice_is(stat_rows_find(p->cluster, "partial_copies"), "no"));
}

/* Sets the mark and the absent members. Also dumps the keys, unless all is NULL. */
static err_t
members_ask(struct key_census *k, struct subcommand_call *c, struct dumps *all,
            struct err_detail *d)
{
    struct member_poll poll = { .link = &c->link,
                                .connector = &c->members,
                                .timeout = c->link.timeout,
                                .skips = member_poll_is_idle,
                                .ask = member_ask,
                                .arg = (const void *)&all };
    struct buf cluster = { 0 };
    err_t e = cmd_cluster_rows(&c->link, &cluster, d);

    poll.cluster = stat_query_of(&cluster);
    e = e ? e : member_poll_run_for_keys(&poll, d);
    for (size_t i = 0; !e && i < poll.count; i++) {
        const struct member_reply *r = &poll.reply[i];

        if (r->error) {
            e = err_set(d, r->error == ERR_INVALID ? ERR_IO : r->error, "%s", r->why.text);
        } else if (!r->is_skipped &&
                   !buf_printf(&k->mark, "%s\n%.*s", r->name, (int)r->first.len, r->first.ptr)) {
            e = err_set(d, ERR_NOMEM, "out of memory for statistics");
        }
    }
    if (!e && k->mark.len == 0) {
        e = err_set(d, ERR_IO, "%.200s knows no node that serves keys", c->link.address);
    }
    absent_count(k, &poll);
    member_poll_fini(&poll);
    buf_free(&cluster);
    return e;
}

/* Gives absent members time to serve again, if keys would be missing without them. */
static err_t
members_await(struct subcommand_call *c, struct err_detail *d)
{
    int64_t begin = clock_nsec();

    for (bool has_waited = false;; has_waited = true) {
        struct key_census now = { .absent = 0 };
        err_t e = members_ask(&now, c, NULL, d);
        bool is_returning = e == ERR_INUSE || (now.is_partial && now.is_returning);
        int64_t limit = is_returning ? WAIT_RETURNING : !e && now.is_partial ? WAIT_DOWN : 0;

        key_census_fini(&now);
        if (clock_nsec() - begin >= limit) {
            copy_pace_sleep(has_waited ? WAIT_STEP : 0); /* the other members learn of it too */
            return e;
        }
        if (!has_waited) {
            fputs("magpiectl: waiting for a node that does not serve its keys\n", stderr);
        }
        copy_pace_sleep(WAIT_STEP);
        if (interrupt_came()) {
            return err_set(d, ERR_IO, "interrupted");
        }
    }
}

err_t
key_census_take(struct key_census *k, struct subcommand_call *c, const char *spare,
                struct copy_progress_line *line, struct err_detail *d)
{
    const char *prefix = c->prefix ? c->prefix : "";
    struct dumps all = { .prefix = slice_of(prefix, strlen(prefix)),
                         .line = line,
                         .is_showing = ATOMIC_FLAG_INIT };
    err_t e = key_sort_new(spare, &all.sort, d);

    e = e ? e : keylist_open(&k->list, all.prefix, spare, d);
    e = e ? e : members_await(c, d);
    e = e ? e : members_ask(k, c, &all, d);
    e = e ? e : key_census_confirm(k, c, d);
    e = e ? e : key_sort_finish(all.sort, &k->list, d);
    k->list.odd = all.odd;
    key_sort_free(all.sort);
    return e;
}

err_t
key_census_confirm(const struct key_census *k, struct subcommand_call *c, struct err_detail *d)
{
    struct key_census now = { .absent = 0 };
    err_t e = members_ask(&now, c, NULL, d);

    if (!e && !slice_eq(stat_query_of(&now.mark), stat_query_of(&k->mark))) {
        e = err_set(d, ERR_IO, "a node, the ring or a flush_all has changed the cache meanwhile");
    }
    key_census_fini(&now);
    return e;
}

void
key_census_fini(struct key_census *k)
{
    keylist_close(&k->list);
    buf_free(&k->mark);
}
