#include "mutants.h"
#include "checker.h"
#include "node/command/exec_impl.h"
#include "node/region/region_backlog.h"
#include "node/replication/replicate.h"
#include "proto/region_codec.h"
#include "store/store_replication.h"

enum mutant mutant_current;

const char *
mutant_word(enum mutant m)
{
    static const char *const word[MUTANTS] = { "none",        "uncompared", "copyless",
                                               "noteless",    "markless",   "paired",
                                               "unchecked",   "absent",     "evicted",
                                               "untouched",   "unflushed",  "unrepeated",
                                               "only-abroad", "all-pay",    "unshared" };

    return word[m];
}

/* -- witnesses --------------------------------------------------------------------------------- */

static void
key_trace(const struct machine *m, struct slice key, const char *what, uint64_t version, int end)
{
    if (globe.watched != NULL && slice_is(key, globe.watched)) {
        sim_trace(&globe.world, "r%u node %u: %s %s, version %.3f: %d", m->region->index,
                  m->host.index, globe.watched, what,
                  version != 0 ? (double)(store_time_of(version) - HOST_START) / 1e6 : 0, end);
    }
}

/* end: of its merge; -1: this node has made the record. */
static void
record_show(const struct store *s, const struct store_record *r, int end)
{
    const struct machine *m = globe_machine_of(s);

    if (m != NULL && end != STORE_FUTURE) {
        key_trace(m, r->key, r->tombstone ? "tombstone" : "value", r->version, end);
        checker_on_record(m, r, end < 0);
    }
}

typeof(store_merge) __real_store_merge, __wrap_store_merge;

enum store_merged
__wrap_store_merge(struct store_ctx *c, struct store_record *r)
{
    struct store_record seen = *r;
    enum store_merged end = __real_store_merge(c, r);

    record_show(store_of(c), &seen, (int)end);
    return end;
}

typeof(store_merge_lock) __real_store_merge_lock, __wrap_store_merge_lock;

enum store_merged
__wrap_store_merge_lock(struct store_ctx *c, struct store_record *r, struct store_txn *t)
{
    struct store_record seen = *r;
    enum store_merged end = __real_store_merge_lock(c, r, t);

    record_show(store_of(c), &seen, (int)end);
    return end;
}

typeof(exec_region) __real_exec_region, __wrap_exec_region;

void
__wrap_exec_region(struct exec_ctx *x, const struct command *c, struct reply *r)
{
    const struct machine *m = globe_machine_of(x->worker->node->store);

    __real_exec_region(x, c, r);
    key_trace(m, c->key, (char[]){ (char)c->meta.mode, '\0' }, c->meta.new_cas, (int)r->code);
    if (c->meta.mode == REGION_VERB_DELETE && (c->client_flags & REGION_OPTION_HANDED) == 0) {
        checker_on_arrival(m, c->key, c->meta.vivify_ttl == 0);
    }
}

/* -- the stream -------------------------------------------------------------------------------- */

typeof(regions_queue_limit) __real_regions_queue_limit, __wrap_regions_queue_limit;

size_t
__wrap_regions_queue_limit(const struct node *n)
{
    return globe.queue_limit != 0 ? globe.queue_limit : __real_regions_queue_limit(n);
}

static bool is_absent; /* the key of the change that is being replicated */

typeof(replicate_delete) __real_replicate_delete, __wrap_replicate_delete;

void
__wrap_replicate_delete(struct exec_ctx *x, struct store_txn *t)
{
    is_absent = t->old == NULL;
    __real_replicate_delete(x, t);
    is_absent = false;
}

typeof(regions_queue_change) __real_regions_queue_change, __wrap_regions_queue_change;

bool
__wrap_regions_queue_change(struct worker *w, const struct store_record *r, bool is_miss)
{
    record_show(w->node->store, r, -1);
    return !(mutant_current == MUTANT_ABSENT && is_absent) &&
           !(mutant_current == MUTANT_UNTOUCHED && r->touches != 0) &&
           __real_regions_queue_change(w, r, is_miss);
}

typeof(regions_queue_deletion) __real_regions_queue_deletion, __wrap_regions_queue_deletion;

void
__wrap_regions_queue_deletion(struct worker *w, struct slice prefix, uint64_t version,
                              bool is_flush)
{
    if (mutant_current != MUTANT_UNFLUSHED) {
        __real_regions_queue_deletion(w, prefix, version, is_flush);
    }
}

typeof(regions_queue) __real_regions_queue, __wrap_regions_queue;

void
__wrap_regions_queue(struct worker *w, struct region_entry e, struct slice key)
{
    if (mutant_current != MUTANT_UNCHECKED || e.step != REGION_STEP_JUDGE) {
        __real_regions_queue(w, e, key);
    }
}

typeof(region_codec_write_command) __real_region_codec_write_command,
    __wrap_region_codec_write_command;

bool
__wrap_region_codec_write_command(struct buf *out, enum region_verb verb, const struct record *r,
                                  uint64_t as_of)
{
    const struct call *c = checker_last_change(r->key);
    struct record sent = *r;

    if (mutant_current == MUTANT_EVICTED && verb == REGION_VERB_ERASE && c != NULL &&
        c->verb == CALL_SET && c->version == r->version) {
        sent.version = 1;
    }
    if (mutant_current == MUTANT_MARKLESS && as_of != 0) {
        as_of = store_version_of_time(HOST_START + globe.world.now);
    }
    return __real_region_codec_write_command(out, verb, &sent, as_of);
}

typeof(region_link_queue) __real_region_link_queue, __wrap_region_link_queue;

void
__wrap_region_link_queue(struct region_link *l, const struct region_entry *e, const char *key,
                         size_t limit)
{
    const struct call *c = checker_last_change(slice_of(key, e->key_len));
    bool is_own = c != NULL && c->region == globe_machine_of(l->context->node->store)->region;

    if (e->step != REGION_STEP_AGAIN || !(mutant_current == MUTANT_UNREPEATED ||
                                          (mutant_current == MUTANT_ONLY_ABROAD && is_own))) {
        __real_region_link_queue(l, e, key, limit);
    }
}

/* -- comparisons ------------------------------------------------------------------------------- */

static bool
pair_is_bystander(const struct region_link *l)
{
    const struct region *own = globe_machine_of(l->context->node->store)->region;
    const struct region *other = &globe.region[l->region.name[1] - '0'];

    EACH_REGION (r) {
        if (r->troubled_at != INT64_MAX) {
            return own->troubled_at == INT64_MAX && other->troubled_at == INT64_MAX;
        }
    }
    return false;
}

typeof(region_link_list) __real_region_link_list, __wrap_region_link_list;

bool
__wrap_region_link_list(struct region_link *l, const struct region_entry *e, const char *name)
{
    const struct machine *m = globe_machine_of(l->context->node->store);

    return mutant_current == MUTANT_UNCOMPARED ||
           (mutant_current == MUTANT_COPYLESS &&
            !machine_is_primary(m, slice_of(name, e->key_len))) ||
           (mutant_current == MUTANT_PAIRED && pair_is_bystander(l)) ||
           __real_region_link_list(l, e, name);
}

typeof(region_backlog_has_missed) __real_region_backlog_has_missed,
    __wrap_region_backlog_has_missed;

bool
__wrap_region_backlog_has_missed(const struct region_input *in, unsigned link)
{
    return mutant_current == MUTANT_ALL_PAY || __real_region_backlog_has_missed(in, link);
}

typeof(replicate_take_region_delete) __real_replicate_take_region_delete,
    __wrap_replicate_take_region_delete;

void
__wrap_replicate_take_region_delete(struct worker *w, const struct record *r)
{
    if (mutant_current != MUTANT_UNSHARED) {
        __real_replicate_take_region_delete(w, r);
    }
}

typeof(store_judge_absent) __real_store_judge_absent, __wrap_store_judge_absent;

enum store_merged
__wrap_store_judge_absent(struct store *s, const struct store_record *r, uint64_t flushes_from)
{
    return mutant_current == MUTANT_NOTELESS ? STORE_MISSING
                                             : __real_store_judge_absent(s, r, flushes_from);
}
