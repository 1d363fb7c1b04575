#include "node/region/region_link.h"
#include "base/num.h"
#include "node/core/region_notices.h"
#include "node/core/regions.h"
#include "proto/region_codec.h"
#include "store/store_replication.h"

#include <stdio.h>
#include <stdlib.h>

#define JOBS_MAX      16384u     /* changes in transit, and as many deletes and checks */
#define WINDOW_BYTES  (8u << 20) /* 80 MB/s at a round trip of 100 ms */
#define COMMAND_BYTES 256u
#define RETRY_AFTER   (200 * USEC_PER_MSEC)
#define DIAL_AFTER    USEC_PER_SEC /* unless the connection has just worked */
#define SILENCE_MAX   (5 * USEC_PER_SEC)
#define WALK_AFTER    (15 * USEC_PER_SEC)

struct region_job {
    struct region_job *next;
    struct region_entry entry;
    enum region_job_kind kind;
    uint32_t charge; /* in asked_bytes */
    bool is_handed;  /* the last command went to the own region instead */
    char key[];
};

static const struct {
    enum region_side side;
    enum region_verb verb;
    enum region_step restart; /* a value is not kept, so a job that fails fetches it again */
} steps[REGION_STEPS] = {
    [REGION_STEP_READ] = { REGION_HERE, REGION_VERB_READ, REGION_STEP_READ },
    [REGION_STEP_STORE] = { REGION_THERE, REGION_VERB_STORE, REGION_STEP_READ },
    [REGION_STEP_ERASE] = { REGION_THERE, REGION_VERB_ERASE, REGION_STEP_ERASE },
    [REGION_STEP_DELETE] = { REGION_THERE, REGION_VERB_DELETE, REGION_STEP_DELETE },
    [REGION_STEP_PREFIX] = { REGION_THERE, REGION_VERB_PREFIX, REGION_STEP_PREFIX },
    [REGION_STEP_JUDGE] = { REGION_THERE, REGION_VERB_JUDGE, REGION_STEP_JUDGE },
    [REGION_STEP_KEEP] = { REGION_HERE, REGION_VERB_STORE, REGION_STEP_JUDGE },
    [REGION_STEP_DROP] = { REGION_HERE, REGION_VERB_ERASE, REGION_STEP_DROP },
    [REGION_STEP_AGAIN] = { REGION_HERE, REGION_VERB_AGAIN, REGION_STEP_AGAIN },
    [REGION_STEP_WALK] = { REGION_THERE, REGION_VERB_PREFIX, REGION_STEP_WALK },
    [REGION_STEP_STATUS] = { REGION_THERE, REGION_VERB_STATUS, REGION_STEP_STATUS },
};

/* -- jobs -------------------------------------------------------------------------------------- */

static void
jobs_add(struct region_jobs *list, struct region_job *j)
{
    j->next = NULL;
    *(list->first != NULL ? &list->last->next : &list->first) = j;
    list->last = j;
}

static struct region_job *
jobs_take(struct region_jobs *list)
{
    struct region_job *j = list->first;

    list->first = j != NULL ? j->next : NULL;
    return j;
}

static struct region_job *
job_new(struct region_link *l, enum region_job_kind kind, const struct region_entry *e,
        const char *key)
{
    struct region_job *j = malloc(sizeof *j + e->key_len);

    if (j != NULL) {
        *j = (struct region_job){ .entry = *e, .kind = kind };
        memcpy(j->key, key, e->key_len);
        l->jobs[kind]++;
    }
    return j;
}

static void
job_end(struct region_link *l, struct region_job *j)
{
    l->jobs[j->kind]--;
    free(j);
}

static void
job_fail(struct region_link *l, struct region_job *j)
{
    if (j->kind == REGION_JOB_STATUS) {
        job_end(l, j);
        return;
    }
    j->entry.step = (uint8_t)steps[j->entry.step].restart;
    l->retry_at = l->failed.first != NULL ? l->retry_at : l->context->now + RETRY_AFTER;
    jobs_add(&l->failed, j);
}

static void
job_continue(struct region_link *l, struct region_job *j, enum region_step step)
{
    j->entry.step = (uint8_t)step;
    jobs_add(&l->ready, j);
}

/* The crash of a node also loses the deletes that it was to repeat, which are up to a lag older. */
static uint64_t
job_as_of(const struct region_link *l, const struct region_job *j, struct slice key)
{
    const struct pool *pool = regions_pool_of(settings_pools(l->context->node->settings), key);
    bool is_delete = j->kind == REGION_JOB_DELETE;
    uint64_t mark = j->kind == REGION_JOB_CHECK || is_delete ? j->entry.stamp : l->context->mark;

    return store_version_of_time(store_time_of(mark) - REGION_MARK_MARGIN -
                                 (pool != NULL && !is_delete ? pool->lag : 0));
}

static uint32_t
job_options(const struct region_link *l, const struct region_job *j, struct slice key)
{
    const struct node *n = l->context->node;
    const struct pool *pool = regions_pool_of(settings_pools(n->settings), key);

    if (j->kind == REGION_JOB_STATUS) {
        return REGION_OPTION_IDENTITY;
    }
    if (j->kind == REGION_JOB_DELETE) {
        bool is_skewed =
            j->entry.version != 0 && (l->is_skewed || j->entry.stamp <= l->skewed_until);

        return (j->entry.options & REGION_OPTION_FLUSH) | (is_skewed ? REGION_OPTION_SKEWED : 0);
    }
    /* In a pool with deletes, a flush may hide those that this region has missed. */
    bool judges =
        j->entry.step == REGION_STEP_JUDGE && pool != NULL && pool->regions == POOL_REGIONS_WRITES;

    return judges && !regions_take_flushes(n, pool) ? REGION_OPTION_NO_FLUSHES : 0;
}

static bool
link_hands_over(const struct region_link *l)
{
    return l->context->hands_over && !l->handover_failed && !region_link_is_own(l) &&
           region_link_is_away(l) && !l->is_skewed &&
           l->side[REGION_HERE].conn.state == REGION_CONN_OPEN;
}

/* r: the record of a STORE or a KEEP, or else NULL. */
static void
job_ask(struct region_link *l, struct region_job *j, const struct record *r)
{
    const struct region_entry *e = &j->entry;
    struct region_link_side *side = &l->side[j->is_handed ? REGION_HERE : steps[e->step].side];
    struct record record = r != NULL ? *r : (struct record){ .touches = e->touches };
    bool has_as_of = r != NULL || e->step == REGION_STEP_JUDGE || e->step == REGION_STEP_PREFIX ||
                     e->step == REGION_STEP_DELETE;
    size_t before = side->conn.out.len;

    record.key = slice_of(j->key, e->key_len);
    if (r == NULL && e->step != REGION_STEP_READ) {
        record.version = e->version + (e->step == REGION_STEP_DROP);
        record.client_flags = job_options(l, j, record.key);
    }
    if (j->is_handed) {
        record.client_flags |= REGION_OPTION_HANDED | (e->origin == 0 ? REGION_OPTION_RELAYED : 0);
        record.touches = region_list_tag(l->region.name);
    }
    /* Values may have grown since they were queued, and fill the buffer. */
    if (side->conn.state != REGION_CONN_OPEN || side->conn.out.len > 2 * WINDOW_BYTES ||
        !(e->step == REGION_STEP_WALK
              ? region_codec_write_walk(&side->conn.out, record.key, e->version,
                                        (e->options & REGION_OPTION_FLUSH) != 0)
              : region_codec_write_command(&side->conn.out, steps[e->step].verb, &record,
                                           has_as_of ? job_as_of(l, j, record.key) : 0))) {
        job_fail(l, j);
        return;
    }
    j->charge = COMMAND_BYTES + (r != NULL || e->step == REGION_STEP_READ ? e->bytes : 0);
    l->asked_bytes += j->charge;
    l->listed_bytes += j->kind == REGION_JOB_LISTED ? side->conn.out.len - before : 0;
    jobs_add(&side->asked, j);
}

static void
status_ask(struct region_link *l)
{
    struct region_entry e = { .step = REGION_STEP_STATUS,
                              .version = l->context->cluster,
                              .key_len = (uint8_t)strlen(l->context->name) };
    struct region_job *j = job_new(l, REGION_JOB_STATUS, &e, l->context->name);

    if (j != NULL) {
        l->asked_at = l->context->now;
        l->asked_clock = l->context->clock;
        job_ask(l, j, NULL);
    }
}

/* -- replies ----------------------------------------------------------------------------------- */

static bool
error_refuses_value(struct slice line)
{
    return slice_is(line, reply_text(RPL_TOO_LARGE)) || slice_is(line, reply_text(RPL_NO_MEMORY)) ||
           slice_is(line, reply_text(RPL_NO_MEMORY_READ));
}

/* A comparison deletes the keys one by one instead. */
static void
walk_give_up(struct region_link *l, struct region_job *j)
{
    l->has_lost = true;
    l->dropped = region_entry_is_delete(&j->entry) ? l->context->clock : l->dropped;
    job_end(l, j);
}

static void
job_take_error(struct region_link *l, struct region_job *j, struct slice line)
{
    enum region_step step = j->entry.step;

    l->handover_failed |= j->is_handed;
    if (step == REGION_STEP_WALK) {
        walk_give_up(l, j);
        /* Each of the next ones would take seconds to fail, and hold up the repeated deletes. */
        l->walk_at = l->context->now + WALK_AFTER;
        l->side[REGION_THERE].conn.state = REGION_CONN_FAILED;
    } else if (steps[step].verb == REGION_VERB_STORE && error_refuses_value(line)) {
        job_continue(l, j, step == REGION_STEP_STORE ? REGION_STEP_ERASE : REGION_STEP_DROP);
    } else {
        job_fail(l, j);
    }
}

/* r->value.ptr is NULL if the value is too large for this node. */
static void
job_take_record(struct region_link *l, struct region_job *j, const struct record *r)
{
    j->entry.bytes = (uint32_t)r->value.len;
    if (j->entry.step == REGION_STEP_READ) {
        j->entry.version = num_max_u64(j->entry.version, r->version + (r->touches != 0));
        j->entry.step = REGION_STEP_STORE;
    } else if (r->value.ptr != NULL) {
        j->entry.step = REGION_STEP_KEEP;
    } else {
        job_continue(l, j, REGION_STEP_DROP);
        return;
    }
    job_ask(l, j, r);
}

/* The value of a change is gone, but has replaced another. If a flush has taken it, the region may
 * have got it elsewhere and keep it. */
static void
job_take_absence(struct region_link *l, struct region_job *j)
{
    struct region_entry *e = &j->entry;

    if (e->version > 1 &&
        store_has_flushed(l->context->node->store, slice_of(j->key, e->key_len), e->version)) {
        e->version--;
    }
    job_continue(l, j, REGION_STEP_ERASE);
}

static void
job_take_reply(struct region_link *l, struct region_job *j, enum region_reply_kind kind,
               const struct region_reply *r)
{
    bool reads = j->entry.step == REGION_STEP_READ, judges = j->entry.step == REGION_STEP_JUDGE;

    if (j->kind == REGION_JOB_STATUS) {
        region_link_status_take(l, kind, r);
        job_end(l, j);
    } else if (kind == REGION_REPLY_RECORD && (reads || judges)) {
        job_take_record(l, j, &r->record);
    } else if (kind == REGION_REPLY_ABSENT && reads && j->kind == REGION_JOB_CHANGE) {
        job_take_absence(l, j);
    } else if (kind == REGION_REPLY_ABSENT && judges && j->kind == REGION_JOB_LISTED) {
        job_continue(l, j, REGION_STEP_READ);
    } else if (kind == REGION_REPLY_ABSENT && j->entry.step == REGION_STEP_PREFIX) {
        regions_raise_notice(l->context->node, REGION_NOTICE_FLUSHED, l->context->clock);
        job_end(l, j); /* that region has kept its sessions */
    } else if (kind == REGION_REPLY_OUTDATED && judges) {
        job_continue(l, j, REGION_STEP_DROP);
    } else if (kind == REGION_REPLY_ABSENT ? reads || judges
                                           : kind == REGION_REPLY_DONE && !reads) {
        job_end(l, j);
    } else {
        job_take_error(l, j, r->line);
    }
}

/* Reads a reply with its value, or leaves *in as it is. */
static enum region_reply_kind
reply_read(struct region_link *l, struct region_link_side *side, struct slice *in,
           struct region_reply *ret)
{
    struct slice rest = *in;
    enum region_reply_kind kind = region_codec_read_reply(&rest, ret);
    size_t len = kind == REGION_REPLY_RECORD ? ret->record.value.len : 0;

    if (kind == REGION_REPLY_RECORD && side == &l->side[REGION_THERE] &&
        len > SETTINGS_LIVE(l->context->node->settings->store.item_size_max)) {
        side->skip = len + 2;
    } else if (kind == REGION_REPLY_RECORD) {
        if (rest.len < len + 2) {
            return REGION_REPLY_MORE;
        }
        ret->record.value.ptr = rest.ptr;
        kind = memcmp(rest.ptr + len, "\r\n", 2) == 0 ? kind : REGION_REPLY_MALFORMED;
        rest = slice_from(rest, len + 2);
    }
    *in = rest;
    return kind;
}

/* Returns false if the server does not speak the protocol. */
static bool
side_receive(struct region_link *l, struct region_link_side *side)
{
    struct slice in = slice_of(side->conn.in.ptr, side->conn.in.len);
    struct region_reply reply;

    while (in.len > 0) {
        size_t skipped = side->skip < in.len ? (size_t)side->skip : in.len;

        side->skip -= skipped;
        in = slice_from(in, skipped);
        enum region_reply_kind kind = reply_read(l, side, &in, &reply);

        if (kind == REGION_REPLY_MORE) {
            break;
        }
        if (kind == REGION_REPLY_MALFORMED || side->asked.first == NULL) {
            return false;
        }
        struct region_job *j = jobs_take(&side->asked);

        l->asked_bytes -= j->charge;
        job_take_reply(l, j, kind, &reply);
    }
    if (in.len < side->conn.in.len) {
        buf_shift(&side->conn.in, side->conn.in.len - in.len);
    }
    return true;
}

/* -- connections ------------------------------------------------------------------------------- */

static void
side_close(struct region_link *l, struct region_link_side *side)
{
    usec_t now = l->context->now;

    for (struct region_job *j; (j = jobs_take(&side->asked)) != NULL;) {
        l->asked_bytes -= j->charge;
        job_fail(l, j);
    }
    buf_free(&side->conn.in);
    buf_free(&side->conn.out);
    *side = (struct region_link_side){ .conn.state = REGION_CONN_CLOSED };
    side->dial_at = now + (now - l->status_at < REGION_LINK_AWAY ? RETRY_AFTER : DIAL_AFTER);
    if (side == &l->side[REGION_THERE]) {
        l->is_accepted = l->is_skewed = l->redials =
            false; /* the address may lead elsewhere next time */
        l->round_trip_min = 0;
    }
}

static void
side_fail(struct region_link *l, struct region_link_side *side, bool is_refusal, const char *why)
{
    if (side == &l->side[REGION_THERE] && !region_link_is_own(l)) {
        region_link_status_fail(l, is_refusal ? REGION_REFUSED : REGION_UNREACHABLE, "%s", why);
    }
    side_close(l, side);
}

static void
side_step(struct region_link *l, struct region_link_side *side)
{
    struct region_conn *c = &side->conn;
    bool is_remote = side == &l->side[REGION_THERE] && !region_link_is_own(l);
    size_t arrived = c->in.len - side->unread;
    usec_t now = l->context->now;

    /* A question about the status fits into the kernel's buffer, and is no progress. */
    if (side->asked.first == NULL || arrived > 0 || (c->out_sent > 0 && c->out_sent < c->out.len)) {
        side->moved_at = now;
    }
    l->sent_bytes += is_remote ? c->out_sent : 0;
    l->received_bytes += is_remote ? arrived : 0;
    if (c->out_sent > 0) {
        buf_shift(&c->out, c->out_sent);
        c->out_sent = 0;
    }
    if (!side_receive(l, side)) {
        side_fail(l, side, true,
                  "the server does not answer as Magpie does; check TLS and the port");
    } else if (c->state == REGION_CONN_FAILED) {
        side_fail(l, side, c->is_refusal, c->reason);
    } else if (is_remote && now - side->moved_at > SILENCE_MAX) {
        side_fail(l, side, false, "no answer for 5 s");
    } else if (is_remote && l->redials) {
        side_close(l, side);
    } else if (c->state == REGION_CONN_CLOSED && now >= side->dial_at) {
        side->dial_at = now;
        c->state = REGION_CONN_WANTED;
        c->number = ++l->context->conn_numbers;
        c->address = is_remote ? l->region.address : "";
    }
    side->unread = c->in.len;
}

static void
queues_fini(struct region_link *l)
{
    region_queue_fini(&l->deletes);
    region_queue_fini(&l->changes);
    region_queue_fini(&l->checks);
}

void
region_link_receive(struct region_link *l)
{
    side_step(l, &l->side[REGION_THERE]);
    side_step(l, &l->side[REGION_HERE]);
    if (l->is_full && region_link_is_up(l) && region_link_queued(l) == l->jobs[REGION_JOB_DELETE]) {
        /* Not earlier, or a dead region would make the others compare all the time. */
        l->is_full = false;
        l->has_lost = true;
        queues_fini(l);
    }
}

static bool
sides_are_open(const struct region_link *l)
{
    return l->side[REGION_HERE].conn.state == REGION_CONN_OPEN &&
           l->side[REGION_THERE].conn.state == REGION_CONN_OPEN;
}

bool
region_link_is_up(const struct region_link *l)
{
    return (l->is_accepted || region_link_is_own(l)) && sides_are_open(l);
}

bool
region_link_is_away(const struct region_link *l)
{
    return !region_link_is_up(l) && l->context->now - l->status_at > REGION_LINK_AWAY;
}

bool
region_link_is_sending(const struct region_link *l)
{
    return link_hands_over(l) ? l->deletes.count + l->jobs[REGION_JOB_DELETE] > 0
                              : !region_link_is_away(l) && region_link_queued(l) > 0;
}

/* Returns NULL if the queue is empty, or has to wait. */
static struct region_job *
queue_take(struct region_link *l, struct region_queue *q, enum region_job_kind kind)
{
    struct region_entry e;
    const char *key = l->jobs[kind] < JOBS_MAX ? region_queue_first(q, &e) : NULL;
    struct region_job *j = key != NULL ? job_new(l, kind, &e, key) : NULL;

    if (j != NULL) {
        region_queue_pop(q);
    }
    return j;
}

/* Returns NULL if no job may go now. */
static struct region_job *
job_next(struct region_link *l)
{
    bool is_up = region_link_is_up(l);
    bool takes_deletes = is_up || (l->is_skewed && sides_are_open(l)) || link_hands_over(l);

    if (l->asked_bytes >= WINDOW_BYTES || !takes_deletes) {
        return NULL;
    }
    struct region_job *j = jobs_take(&l->ready_deletes);

    j = j != NULL ? j : queue_take(l, &l->deletes, REGION_JOB_DELETE);
    if (j != NULL || !is_up) {
        return j;
    }
    j = queue_take(l, &l->changes, REGION_JOB_CHANGE);
    j = j != NULL ? j : jobs_take(&l->ready);
    return j != NULL ? j : queue_take(l, &l->checks, REGION_JOB_CHECK);
}

/* What an outsider has flushed must cost the region no key. A refused cluster may already have the
 * clients, so its other deletes travel. */
static bool
entry_stays_here(const struct region_link *l, const struct region_entry *e)
{
    bool is_refused = (e->options & REGION_OPTION_FLUSH) != 0 && e->stamp < l->refused_until;

    return e->step == REGION_STEP_PREFIX && (e->stamp < l->unlisted_until || is_refused);
}

void
region_link_send(struct region_link *l)
{
    struct region_job *j;

    if (!region_link_is_own(l) && l->side[REGION_THERE].conn.state == REGION_CONN_OPEN &&
        l->jobs[REGION_JOB_STATUS] == 0 && l->context->now >= l->ask_at) {
        status_ask(l);
    }
    while (l->context->now >= l->retry_at && (j = jobs_take(&l->failed)) != NULL) {
        jobs_add(j->kind == REGION_JOB_DELETE ? &l->ready_deletes : &l->ready, j);
    }
    while ((j = job_next(l)) != NULL) {
        j->is_handed = link_hands_over(l);
        l->is_full |= j->is_handed; /* the gap covers the logouts, and the wait for the others */
        if (entry_stays_here(l, &j->entry) ||
            (j->is_handed && !region_entry_is_delete(&j->entry))) {
            job_end(l, j);
        } else if (j->entry.step == REGION_STEP_WALK && l->context->now < l->walk_at) {
            walk_give_up(l, j);
        } else {
            job_ask(l, j, NULL);
        }
    }
}

/* -- queues ------------------------------------------------------------------------------------ */

/* Returns true if a queued entry of the key now stands for this one too. It keeps its stamp. */
static bool
entry_merge(struct region_queue *q, const struct region_entry *e, const char *key)
{
    bool is_of_key = e->step != REGION_STEP_PREFIX && e->step != REGION_STEP_WALK;
    struct region_entry have;

    if (e->step == REGION_STEP_JUDGE || !region_queue_find(q, slice_of(key, e->key_len), &have) ||
        have.step != e->step) {
        return false;
    }
    if (!is_of_key) { /* each stop hands over further copies */
        return region_entry_is_handed(e) && have.version == 0 && have.origin == e->origin &&
               ((have.options ^ e->options) & REGION_OPTION_FLUSH) == 0;
    }
    struct region_entry merged = e->version >= have.version ? *e : have;

    merged.stamp = have.stamp;
    merged.origin = e->origin != 0 ? e->origin : have.origin;
    region_queue_replace(q, &merged, key);
    return true;
}

void
region_link_queue(struct region_link *l, const struct region_entry *e, const char *key,
                  size_t limit)
{
    bool removes = region_entry_removes(e);
    struct region_queue *q = removes                        ? &l->deletes
                             : e->step == REGION_STEP_JUDGE ? &l->checks
                                                            : &l->changes;
    size_t bytes = removes ? region_queue_bytes(q)
                           : region_queue_bytes(&l->changes) + region_queue_bytes(&l->checks);
    bool is_queued = (removes || !l->is_full) &&
                     (entry_merge(q, e, key) || (bytes <= limit && region_queue_put(q, e, key)));

    l->is_full |= !is_queued;
    if (region_entry_is_delete(e)) {
        l->deletes_until = num_max_u64(l->deletes_until, e->stamp);
        l->sole_until = e->options & REGION_ENTRY_SOLE ? l->deletes_until : l->sole_until;
        l->dropped = is_queued ? l->dropped : l->context->clock;
    }
}

bool
region_link_list(struct region_link *l, const struct region_entry *e, const char *key)
{
    struct region_job *j = job_new(l, REGION_JOB_LISTED, e, key);

    if (j != NULL) {
        jobs_add(&l->ready, j);
    }
    return j != NULL;
}

uint64_t
region_link_queued(const struct region_link *l)
{
    return l->deletes.count + l->changes.count + l->checks.count + l->jobs[REGION_JOB_DELETE] +
           l->jobs[REGION_JOB_CHANGE] + l->jobs[REGION_JOB_CHECK];
}

/* Returns the lowest stamp of the kinds up to that one. */
static uint64_t
oldest_of(const struct region_link *l, enum region_job_kind last)
{
    const struct region_queue *queues[] = { [REGION_JOB_DELETE] = &l->deletes,
                                            [REGION_JOB_CHANGE] = &l->changes,
                                            [REGION_JOB_CHECK] = &l->checks };
    const struct region_jobs *lists[] = { &l->ready_deletes, &l->ready, &l->failed,
                                          &l->side[REGION_HERE].asked,
                                          &l->side[REGION_THERE].asked };
    uint64_t oldest = UINT64_MAX;
    struct region_entry first;

    for (unsigned kind = 0; kind <= last; kind++) {
        if (region_queue_first(queues[kind], &first) != NULL) {
            oldest = num_min_u64(oldest, first.stamp);
        }
    }
    for (size_t i = 0; i < sizeof lists / sizeof lists[0]; i++) {
        for (const struct region_job *j = lists[i]->first; j != NULL; j = j->next) {
            oldest = j->kind <= last ? num_min_u64(oldest, j->entry.stamp) : oldest;
        }
    }
    return oldest;
}

uint64_t
region_link_oldest(const struct region_link *l)
{
    return oldest_of(l, REGION_JOB_CHECK);
}

uint64_t
region_link_oldest_delete(const struct region_link *l)
{
    return oldest_of(l, REGION_JOB_DELETE);
}

void
region_link_init(struct region_link *l, const struct region_list_entry *region,
                 struct region_link_context *context)
{
    *l = (struct region_link){ .region = *region, .context = context };
}

void
region_link_redirect(struct region_link *l, const char *address)
{
    if (strcmp(address, l->region.address) != 0) {
        snprintf(l->region.address, sizeof l->region.address, "%s", address);
        side_close(l, &l->side[REGION_THERE]);
    }
}

void
region_link_close(struct region_link *l)
{
    side_close(l, &l->side[REGION_HERE]);
    side_close(l, &l->side[REGION_THERE]);
}

void
region_link_fini(struct region_link *l)
{
    struct region_jobs *lists[] = { &l->ready_deletes, &l->ready, &l->failed };

    region_link_close(l);
    for (size_t i = 0; i < sizeof lists / sizeof lists[0]; i++) {
        for (struct region_job *j; (j = jobs_take(lists[i])) != NULL;) {
            free(j);
        }
    }
    queues_fini(l);
}
