/*
 * cmd_takeover.c - moves a memcached's clients to a cluster, and then its items.
 *
 * All copies get one version from before the move. So whatever a client writes, deletes or flushes
 * after the move is newer, and wins in the merge. That holds only while no client writes to the
 * old server, so the run watches its counters. Tested in t/cluster/takeover.py.
 */
#include "ctl/cli/copy_run.h"
#include "ctl/cli/key_recency.h"
#include "ctl/cli/output.h"
#include "ctl/cli/server_request.h"
#include "ctl/cli/stat_query.h"
#include "ctl/commands/commands.h"
#include "ctl/commands/takeover_arrival.h"
#include "ctl/commands/takeover_clients.h"
#include "ctl/commands/takeover_duplicates.h"
#include "ctl/commands/takeover_move.h"
#include "ctl/commands/takeover_plan.h"
#include "ctl/commands/takeover_rights.h"
#include "settings/settings.h"

#include <inttypes.h>

#define CLOCK_POLL    (NSEC_PER_SEC / 10)
#define CLOCK_POLLS   300
#define QUIET_MIN     (NSEC_PER_SEC / 2) /* without a command, before the copy begins */
#define WATCH_EVERY   NSEC_PER_SEC
#define ITEMS_PER_SEC 20000 /* a cautious estimate */

/* The old server's statistics. */
struct old_server {
    uint64_t pid, time, items, bytes, reads, writes;
    nsec_t asked_at;
};

struct takeover {
    struct copy_run run; /* first: its steps get the takeover from it */
    struct subcommand_call *call;
    struct takeover_mark mark;
    struct takeover_plan plan;
    struct takeover_arrival arrival;
    struct key_recency recency;
    struct old_server old;
    uint64_t duplicates;    /* keys that another old server had too */
    bool has_moved;         /* this run has run the command */
    uint64_t writes_before; /* ... when the old server had so many */
    bool is_split;          /* clients use both caches, or may; or they use neither */
};

/* Uses a connection of its own, because replies are due on that of the copy. */
static err_t
old_ask(struct takeover *t, struct err_detail *d)
{
    const struct text_client *from = &t->run.from;
    struct text_client link = { .address = NULL };
    struct buf rows = { 0 };
    err_t e = text_client_open(&link, from->way, from->address, from->timeout, d);

    e = e ? e : stat_query_ask(&link, "stats", &rows, d);
    struct slice s = stat_query_of(&rows);

    if (!e && t->old.pid != 0 && t->old.pid != stat_query_number(s, "pid")) {
        e = err_set(d, ERR_DENIED,
                    "another process answers at %s; the old server must keep running, and the "
                    "move must spare this program's connections; mend that, and add --resume",
                    from->address);
    } else if (!e) {
        t->old = (struct old_server){ stat_query_number(s, "pid"),
                                      stat_query_number(s, "time"),
                                      stat_query_number(s, "curr_items"),
                                      stat_query_number(s, "bytes"),
                                      stat_query_number(s, "cmd_get"),
                                      copy_run_writes(s),
                                      clock_nsec() };
    }
    text_client_close(&link);
    buf_free(&rows);
    return e;
}

/* Fails if the old server has got a write since the move, or any read beyond that count. */
static err_t
old_watch(struct takeover *t, uint64_t reads_max, struct err_detail *d)
{
    err_t e = old_ask(t, d);

    t->is_split = !e && (t->old.writes != t->mark.writes || t->old.reads > reads_max);
    return !t->is_split ? e
                        : err_set(d, ERR_DENIED,
                                  "%s has got commands after the move, so clients use two caches "
                                  "and can read outdated values; move all clients, stop that "
                                  "server, and then run: magpiectl -s %.50s flush",
                                  t->run.from.address, t->call->link.address);
}

/* -- the move ---------------------------------------------------------------------------------- */

static uint64_t
seconds_used(const struct takeover *t)
{
    uint64_t now = (uint64_t)(clock_wall() / USEC_PER_SEC);

    return t->mark.stage >= TAKEOVER_BEGUN && now > t->mark.time ? now - t->mark.time : 0;
}

static err_t
duration_check(const struct takeover *t, struct err_detail *d)
{
    uint64_t rate = t->run.target.pace.rate;
    uint64_t need =
        seconds_used(t) + 1 + t->old.items / ITEMS_PER_SEC + (rate ? 2 * t->old.bytes / rate : 0);

    return need <= t->plan.nodes.tombstone_life
               ? ERR_OK
               : err_set(
                     d, ERR_DENIED,
                     "the takeover may need %" PRIu64 " s, but deletes are remembered for %" PRIu64
                     " s; an operator runs: magpiectl config set --all tombstone_life=%" PRIu64 "h",
                     need, t->plan.nodes.tombstone_life, need / 1800 + 1);
}

/* A node with a late clock would give a client's write a lower version than the copies have. */
static err_t
clocks_await(struct takeover *t, struct err_detail *d)
{
    err_t e = ERR_OK;

    for (unsigned polls = 0; !e && t->plan.nodes.clock <= t->mark.version; polls++) {
        if (polls == CLOCK_POLLS) {
            return err_set(d, ERR_TIMEOUT, "a node's clock is far behind; set it, and try again");
        }
        copy_pace_sleep(CLOCK_POLL);
        e = takeover_check_nodes(t->call, &t->plan.nodes, d);
    }
    return e;
}

/* Takes the version, and records the writes at both ends just before the move. */
static err_t
move_begin(struct takeover *t, struct err_detail *d)
{
    err_t e = takeover_mark_take_version(&t->mark, &t->call->link, d);

    e = e ? e : clocks_await(t, d);
    e = e ? e : takeover_move_writes(&t->call->link, &t->mark.gateway, d);
    e = e ? e : old_ask(t, d);
    t->mark.writes = t->old.writes;
    return e ? e : takeover_mark_enter(&t->mark, &t->call->link, TAKEOVER_BEGUN, d);
}

static err_t
split_report(struct takeover *t, const char *when, struct err_detail *d)
{
    t->is_split = true;
    return err_set(d, ERR_DENIED,
                   "%.50s has got writes %s, so clients may have used two caches; move all "
                   "clients, stop that server, and then run: magpiectl -s %.50s flush",
                   t->run.from.address, when, t->call->link.address);
}

/* An unfinished move may have sent some clients to the cluster. What they have stored there is
 * outdated if the others have changed it since, and no copy can mend that. So one of the two caches
 * must have had no write. Only a move within one machine is known to lead to this gateway. */
static err_t
move_resume(struct takeover *t, bool *ret_is_cluster_used, struct err_detail *d)
{
    uint64_t gateway = 0;
    err_t e = takeover_move_writes(&t->call->link, &gateway, d);

    *ret_is_cluster_used = gateway != t->mark.gateway ||
                           !takeover_sockets_is_local(&t->call->link) ||
                           !takeover_sockets_is_local(&t->run.from);
    if (e || t->old.writes == t->mark.writes) {
        return e;
    }
    return *ret_is_cluster_used ? split_report(t, "since a move that did not finish", d)
                                : move_begin(t, d);
}

/* Lets --resume run the command again, after one that has not moved all clients. */
static err_t
move_undo(struct takeover *t, struct err_detail *d)
{
    t->mark.writes = t->writes_before;
    err_t e = takeover_mark_enter(&t->mark, t->run.target.link, TAKEOVER_BEGUN, d);

    return e ? e
             : err_set(d, ERR_DENIED,
                       "%s still gets commands after the move, so clients may use two caches; "
                       "nothing was copied; mend the command of --move, and add --resume",
                       t->run.from.address);
}

/* Records the old server's writes if the clients are missing, so that --resume can tell whether
 * they have come late, or have gone back. */
static err_t
clients_await(struct takeover *t, struct err_detail *d)
{
    err_t e = takeover_arrival_await(&t->arrival, d);

    t->mark.was_probed =
        t->arrival.probes_moved > 0 && t->arrival.probes_moved == t->arrival.probed.count;
    if (e != ERR_DENIED) {
        return e;
    }
    fprintf(stderr, "magpiectl: %s\n", d->text);
    t->is_split = true;
    if (takeover_mark_enter(&t->mark, &t->call->link, TAKEOVER_BEGUN, d)) {
        fprintf(stderr, "magpiectl: %s\n", d->text);
    }
    return err_set(d, ERR_DENIED,
                   "nothing was copied; if the clients are only idle, or the move is mended, add "
                   "--resume");
}

static err_t
clients_move(struct takeover *t, struct err_detail *d)
{
    bool is_cluster_used = false, is_split = false;

    t->arrival.is_resumed = t->mark.stage == TAKEOVER_BEGUN;
    err_t e = takeover_arrival_begin(&t->arrival, d);

    e = e ? e : old_ask(t, d);
    if (!e) {
        e = t->mark.stage == TAKEOVER_BEGUN ? move_resume(t, &is_cluster_used, d)
                                            : move_begin(t, d);
    }
    t->writes_before = t->mark.writes;
    e = e ? e : takeover_arrival_mark(&t->arrival, d);
    e = e ? e : takeover_move_run(t->call, &t->run.from, &is_split, &t->mark.writes, d);
    e = e ? e : old_ask(t, d);
    t->has_moved = !e;
    if (!e && (is_split || (is_cluster_used && t->mark.writes != t->writes_before))) {
        return split_report(t, "while the move was under way", d);
    }
    return e ? e : clients_await(t, d);
}

/* -- the copy ---------------------------------------------------------------------------------- */

static err_t
keys_list(struct copy_run *w, struct err_detail *d)
{
    struct takeover *t = (struct takeover *)w;
    err_t e = copy_target_greet(w->target.link, d); /* the move may have cut this link too */

    if (!e && t->mark.stage != TAKEOVER_MOVED) {
        e = takeover_mark_enter(&t->mark, w->target.link, TAKEOVER_MOVED, d);
    }
    if (t->mark.skips_copy) {
        return e;
    }
    e = e ? e : copy_target_greet(&w->from, d);
    t->recency.now = t->old.time;
    return e ? e : key_recency_list(&w->list, &w->from, &t->recency, d);
}

/* A cluster that has lost all its items has also lost its notes on deletes. */
static err_t
batch_guard(struct copy_run *w, struct err_detail *d)
{
    struct takeover *t = (struct takeover *)w;
    struct takeover_mark mark = t->mark;
    err_t e = takeover_mark_read(&mark, w->target.link, d);

    if (!e && mark.stage == TAKEOVER_NO_KEY) {
        return err_set(d, ERR_DENIED,
                       "the cluster was flushed or has lost %.60s; the clients have moved, and the "
                       "keys that are left only miss",
                       mark.key);
    }
    e = e ? e : takeover_duplicates_drop(w, &mark, &t->duplicates, d);
    return e || clock_nsec() - t->old.asked_at < WATCH_EVERY ? e : old_watch(t, UINT64_MAX, d);
}

static err_t
summary_print(const struct takeover *t, struct err_detail *d)
{
    const struct copy_progress *n = &t->run.tally;
    const char *within = t->call->used_within;
    /* The copy counts a dropped key as present, unless the old server has lost it meanwhile. */
    uint64_t changed = n->present > t->duplicates ? n->present - t->duplicates : 0;
    struct output s;

    if ((t->call->given & SUBCOMMAND_JSON) == 0) {
        printf("copied       %" PRIu64 "\nchanged      %" PRIu64 ", %sleft as they are\n"
               "duplicates   %" PRIu64 ", dropped because another server had them too\n"
               "unused       %" PRIu64 "%s%s\n"
               "gone         %" PRIu64 ", expired or evicted\nfailed       %" PRIu64 "\n",
               n->copied, changed, t->call->given & SUBCOMMAND_RESUME ? "or copied before; " : "",
               t->duplicates, t->recency.unused, within ? ", not read or written for " : "",
               within ? within : "", n->gone, n->failed);
        return ERR_OK;
    }
    output_begin(&s);
    if (t->has_moved) {
        json_put_text(&s.json, "arrived", takeover_arrival_word(&t->arrival));
    }
    json_put_int(&s.json, "copied", (int64_t)n->copied);
    json_put_int(&s.json, "changed", (int64_t)changed);
    json_put_int(&s.json, "duplicates", (int64_t)t->duplicates);
    json_put_int(&s.json, "unused", (int64_t)t->recency.unused);
    json_put_int(&s.json, "gone", (int64_t)n->gone);
    json_put_int(&s.json, "failed", (int64_t)n->failed);
    json_put_int(&s.json, "bytes", (int64_t)n->bytes);
    return output_end(&s, d);
}

/* Idle clients would not show that the move has been undone. */
static err_t
move_confirm(struct takeover *t, struct err_detail *d)
{
    err_t e = t->mark.was_probed ? takeover_arrival_confirm(&t->arrival, t->old.pid, d) : ERR_OK;

    t->is_split = e == ERR_DENIED;
    return e;
}

/* Ends a run that has copied all items. */
static err_t
old_leave(struct takeover *t, struct err_detail *d)
{
    struct takeover_clients clients;
    err_t e = takeover_clients_find(&t->run.from, &clients, d);

    e = e ? e : old_watch(t, UINT64_MAX, d);
    e = e ? e : move_confirm(t, d);
    e = e ? e : summary_print(t, d);
    if (e || clients.count == 0) {
        return e;
    }
    t->is_split = true;
    fflush(stdout);
    return err_set(d, ERR_DENIED,
                   "%.40s still has connections (%u), such as from %.60s; move those clients, "
                   "close the connections there (ss -K), and check with --resume that they have "
                   "written nothing",
                   t->run.from.address, clients.count, clients.example);
}

static err_t
items_copy(struct takeover *t, struct err_detail *d)
{
    err_t e = copy_run_list(&t->run, keys_list, d);
    nsec_t quiet = clock_nsec() - t->old.asked_at;

    copy_progress_line_clear(&t->run.line);
    copy_pace_sleep(e || quiet > QUIET_MIN ? 0 : QUIET_MIN - quiet);
    e = e ? e : old_watch(t, t->old.reads, d); /* from now on, the copy reads too */
    e = e || t->has_moved ? e : move_confirm(t, d);
    if (e) {
        return t->is_split && t->has_moved ? move_undo(t, d) : e;
    }
    if ((t->call->given & SUBCOMMAND_JSON) == 0) {
        puts("moved        the old server gets no more commands");
        if (t->has_moved) {
            printf("arrived      %s%s\n", takeover_arrival_word(&t->arrival),
                   takeover_arrival_advice(&t->arrival));
        }
        fflush(stdout);
    }
    if (t->mark.skips_copy) {
        return old_leave(t, d);
    }
    t->run.target.check.version = t->mark.version;
    e = copy_run_copy(&t->run, d);
    e = e ? e : batch_guard(&t->run, d); /* flushed copies have passed for changed ones */
    return e ? e : old_leave(t, d);
}

/* -- the checks -------------------------------------------------------------------------------- */

static void
options_warn(struct takeover *t)
{
    if (t->call->used_within) {
        takeover_plan_warn(&t->plan, "--used-within relies on memcached's time of the last use, "
                                     "which is too old for some of the most used keys, and too "
                                     "recent for moved items");
    }
    if (t->mark.skips_copy && t->mark.has_other_copies) {
        takeover_plan_warn(&t->plan, "other servers were taken over with a copy; if one of them "
                                     "had an outdated key of this server, flush after the move");
    }
}

/* Runs the checks that only matter before the move. */
static err_t
move_check(struct takeover *t, struct err_detail *d)
{
    struct takeover_plan *p = &t->plan;
    err_t e = takeover_plan_compare(p, t->call, &t->run.from, d);
    struct slice gateway = stat_query_of(&p->gateway.rows);
    bool may_lack_rights =
        stat_rows_find(gateway, "tenant").len > 0 && stat_rows_find(gateway, "key_prefix").len == 0;

    if (!e && may_lack_rights && p->refusals.len == 0) {
        e = takeover_plan_note(p, copy_run_retry(&t->run, takeover_rights_check, d), d);
    }
    return e || t->mark.skips_copy ? e : takeover_plan_note(p, duration_check(t, d), d);
}

/* Changes nothing. Goes on after a refusal where it can, so that one run names all of them. */
static err_t
checks_run(struct takeover *t, struct err_detail *d)
{
    struct subcommand_call *c = t->call;
    struct takeover_plan *p = &t->plan;
    bool only_checks = (c->given & SUBCOMMAND_CHECK) != 0;
    err_t e = takeover_check_nodes(c, &p->nodes, d);

    e = e ? e : takeover_check_source(&t->run.from, &t->mark, d);
    e = e ? e : takeover_plan_note(p, takeover_check_gateway(c, &t->run.from, d), d);
    e = e ? e : takeover_plan_note(p, takeover_check_target(c, &t->mark, d), d);
    t->mark.skips_copy |= (c->given & SUBCOMMAND_NO_COPY) != 0;
    if (!e && !t->mark.skips_copy) {
        e = takeover_plan_note(p, takeover_check_items(&t->run.from, &t->mark, d), d);
    }
    if (!e && !t->mark.skips_copy && (c->given & SUBCOMMAND_RESUME) == 0) {
        e = takeover_plan_note(p, cmd_regions_check_takeover(c, d), d);
    }
    e = e ? e : old_ask(t, d);
    e = e || (t->mark.stage == TAKEOVER_MOVED && !only_checks) ? e : move_check(t, d);
    options_warn(t);
    e = e || !only_checks ? e : takeover_plan_print(p, c, d);
    return e ? e : takeover_plan_judge(p, d);
}

static err_t
options_read(struct takeover *t, const struct subcommand_call *c, struct err_detail *d)
{
    const char *within = c->used_within;
    int64_t usec = 0;

    if (within && (!settings_parse_amount(SETTING_TYPE_USEC, within, &usec) ||
                   usec < USEC_PER_SEC || usec / USEC_PER_SEC > UINT32_MAX)) {
        return err_set(d, ERR_INVALID, "--used-within %.40s: expected a time such as 2h", within);
    }
    if (within && (c->given & SUBCOMMAND_NO_COPY) != 0) {
        return err_set(d, ERR_INVALID, "--used-within has no effect with --no-copy");
    }
    t->recency.age_max = (uint64_t)(usec / USEC_PER_SEC);
    if (snprintf(t->mark.key, sizeof t->mark.key, "%s" TAKEOVER_MARK_KEY,
                 c->prefix ? c->prefix : "") > (int)KEY_MAX) {
        return err_set(d, ERR_INVALID, "--prefix is too long");
    }
    return server_request_check(t->mark.key, "--prefix", d);
}

/* A memcached without logins would store the password, and count that as a write. */
static void
login_choose(struct subcommand_call *c)
{
    struct connector anonymous = c->outsider;
    struct text_client link = { .way = &anonymous,
                                .address = c->argv[0],
                                .timeout = c->link.timeout };
    struct err_detail ignored;

    anonymous.hello.len = 0;
    if (c->outsider.hello.len > 0 && !copy_target_greet(&link, &ignored)) {
        c->outsider = anonymous;
    }
    text_client_close(&link);
}

static err_t
server_take_over(struct takeover *t, struct err_detail *d)
{
    t->arrival = (struct takeover_arrival){ .call = t->call,
                                            .old = &t->run.from,
                                            .sockets = &t->plan.old.sockets };
    if (t->mark.stage == TAKEOVER_MOVED && t->call->move) {
        fputs("magpiectl: the command of --move has run before, and does not run again\n", stderr);
    }
    err_t e = t->mark.stage == TAKEOVER_MOVED ? ERR_OK : clients_move(t, d);

    return e ? e : items_copy(t, d);
}

err_t
cmd_takeover_run(struct subcommand_call *c, enum subcommand_exit *ret, struct err_detail *d)
{
    struct takeover t = { .run.guard = batch_guard, .call = c };
    err_t e = options_read(&t, c, d);

    if (!e) {
        login_choose(c);
    }
    e = e ? e : copy_run_open(&t.run, c, d);
    e = e ? e : checks_run(&t, d);
    e = e || (c->given & SUBCOMMAND_CHECK) != 0 ? e : server_take_over(&t, d);
    takeover_plan_fini(&t.plan);
    copy_run_close(&t.run);
    if (t.is_split) {
        bool is_unused = t.arrival.is_blocked && !t.arrival.has_arrived;

        fprintf(stderr,
                "magpiectl: %s\nmagpiectl: to undo the move instead, run \"sh takeover.sh back\"; "
                "without that script, %sreverse the command of --move, as with \"nft delete "
                "table inet takeover\"\n",
                d->text, is_unused ? "" : "restart memcached empty, and ");
        *ret = SUBCOMMAND_NO;
        return ERR_OK;
    }
    if (t.mark.stage >= TAKEOVER_BEGUN &&
        (e == ERR_IO || e == ERR_TIMEOUT || (!e && t.run.tally.failed > 0))) {
        fputs("magpiectl: the same command with --resume tries again\n", stderr);
    }
    *ret = t.run.tally.failed > 0 ? SUBCOMMAND_FAILED : SUBCOMMAND_OK;
    return e;
}
