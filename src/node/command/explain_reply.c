#include "node/command/explain_reply.h"
#include "encoding/key_prefix.h"
#include "node/core/worker.h"
#include "settings/write_level.h"

#include <inttypes.h>
#include <stdio.h>

#define SAME_EVENT 1u /* seconds by which two nodes may date one removal differently */

/* In place of a kind, when no node's fate holds. */
enum { SILENT_PRIMARY = KEY_FATE_KINDS, OLDER_PRIMARY, ONLY_ON_REPLICA, VERDICTS };

static const struct {
    const char *state, *reason, *text;
} words[VERDICTS] = {
    [KEY_FATE_NONE] = { "unknown", "not_remembered", "" },
    [KEY_FATE_DROPPED] = { "unknown", "copy_dropped",
                           "the primary's copy was outdated or had moved" },
    [KEY_FATE_EXPIRED] = { "expired", "ttl", "" },
    [KEY_FATE_FLUSHED] = { "flushed", "flush_all", ", by flush_all" },
    [KEY_FATE_DELETED] = { "deleted", "delete", "" },
    [KEY_FATE_PREFIX_DELETED] = { "deleted", "delete_prefix",
                                  ", by delete_prefix or a tenant's flush" },
    [KEY_FATE_WRITE_FAILED] = { "deleted", "write_failed",
                                ", because a new value was too large or found no memory" },
    [KEY_FATE_MEMORY_FULL] = { "evicted", "memory_full", ", because memory was full" },
    [KEY_FATE_ITEM_LIMIT] = { "evicted", "item_limit",
                              ", because the limit of items or of memory was reached" },
    [KEY_FATE_FLASH_FULL] = { "evicted", "flash_full", ", because flash was full" },
    [KEY_FATE_UNREADABLE] = { "evicted", "unreadable", ", because its value could not be read" },
    [KEY_FATE_UNVERIFIED] = { "unknown", "unverified", "the primary's copy is not verified yet" },
    [KEY_FATE_IN_MEMORY] = { "present", "memory", "in memory" },
    [KEY_FATE_COMPRESSED] = { "present", "compressed", "compressed in memory" },
    [KEY_FATE_ON_FLASH] = { "present", "flash", "on flash" },
    [SILENT_PRIMARY] = { "unknown", "no_answer", "the primary does not answer" },
    [OLDER_PRIMARY] = { "unknown", "older_release", "the primary runs an older release" },
    [ONLY_ON_REPLICA] = { "unknown", "only_on_replica", "only a replica has the key" },
};

static const char *const status_words[] = { "no_answer", "older_release", "refused" };

struct duration {
    char text[16];
};

/* Rounds down, so that it overstates no reach. */
static struct duration
duration_of(uint32_t seconds)
{
    static const struct {
        uint32_t seconds;
        const char *name;
    } units[] = { { 86400, "days" }, { 3600, "h" }, { 60, "min" }, { 1, "s" } };
    struct duration ret;
    unsigned i = 0;

    while (units[i].seconds > 1 && seconds < 3 * units[i].seconds) {
        i++;
    }
    snprintf(ret.text, sizeof ret.text, "%u %s", seconds / units[i].seconds, units[i].name);
    return ret;
}

/* -- the verdict ------------------------------------------------------------------------------- */

static bool
primary_has_answered(const struct explain_reply *e)
{
    return e->has_primary && e->node[0].status == EXPLAIN_ANSWERED;
}

/* Returns the node with the highest version of a value, or NULL. */
static const struct explain_reply_node *
holder_find(const struct explain_reply *e)
{
    const struct explain_reply_node *best = NULL;

    for (const struct explain_reply_node *n = e->node; n < e->node + e->count; n++) {
        if (key_fate_is_present(n->fate.kind) && (!best || n->fate.version > best->fate.version)) {
            best = n;
        }
    }
    return best;
}

/* True if the cause for which a replica has lost its copy is also why the key is gone. */
static bool
replica_cause_holds(const struct explain_reply *e, const struct key_fate *replica)
{
    const struct key_fate *primary = &e->node[0].fate;

    if (!primary_has_answered(e)) {
        return !key_fate_is_eviction(replica->kind);
    }
    if (key_fate_is_cause(primary->kind)) {
        /* The copy of an evicted key may stay for a while, but no read has found it. */
        return !key_fate_is_eviction(primary->kind) &&
               replica->age_seconds + SAME_EVENT < primary->age_seconds &&
               replica->kind != primary->kind;
    }
    if (primary->kind == KEY_FATE_DROPPED) {
        return !key_fate_is_eviction(replica->kind) || replica->age_seconds <= primary->age_seconds;
    }
    return !primary->has_forgotten || replica->age_seconds < primary->reach_seconds;
}

/* Returns the node with the fate that answers the question, or NULL. */
static const struct explain_reply_node *
source_find(const struct explain_reply *e)
{
    const struct explain_reply_node *holder = holder_find(e);
    const struct explain_reply_node *best = NULL;
    enum key_fate_kind kind = e->has_primary ? e->node[0].fate.kind : KEY_FATE_NONE;

    if (key_fate_is_present(kind)) {
        return e->node;
    }
    if (holder && !primary_has_answered(e)) {
        return holder;
    }
    for (unsigned i = e->has_primary; i < e->count && !holder && kind != KEY_FATE_UNVERIFIED; i++) {
        const struct key_fate *fate = &e->node[i].fate;

        if (key_fate_is_cause(fate->kind) &&
            (!best || fate->age_seconds < best->fate.age_seconds)) {
            best = &e->node[i];
        }
    }
    if (best && replica_cause_holds(e, &best->fate)) {
        return best;
    }
    return key_fate_is_cause(kind) ? e->node : NULL;
}

/* Returns the row of words[] for a key without such a node. */
static unsigned
unknown_verdict(const struct explain_reply *e)
{
    if (!primary_has_answered(e)) {
        return e->has_primary && e->node[0].status == EXPLAIN_OLDER_RELEASE ? OLDER_PRIMARY
                                                                            : SILENT_PRIMARY;
    }
    if (holder_find(e)) {
        return ONLY_ON_REPLICA;
    }
    return key_fate_is_cause(e->node[0].fate.kind) ? KEY_FATE_NONE : e->node[0].fate.kind;
}

/* Before the last change of the ring, other nodes may have had the key. */
static uint32_t
ring_age_seconds(const struct worker *w)
{
    if (!w->view) {
        return UINT32_MAX;
    }
    usec_t age = store_wall(w->node->store, w->now) - w->view->ring_stamp;

    return age > 0 ? (uint32_t)(age / USEC_PER_SEC) : 0;
}

static uint32_t
reach_of(const struct explain_reply *e, const struct worker *w)
{
    uint32_t reach = primary_has_answered(e) ? e->node[0].fate.reach_seconds : 0;

    return ring_age_seconds(w) < reach ? ring_age_seconds(w) : reach;
}

/* Without replicas, a node that has left since may have had a later value. */
static bool
cause_may_be_outdated(const struct key_fate *fate, const struct worker *w)
{
    return w->view && w->view->replicas == 1 && key_fate_is_cause(fate->kind) &&
           fate->age_seconds > ring_age_seconds(w) + SAME_EVENT;
}

/* -- the rows ---------------------------------------------------------------------------------- */

static bool
unknown_write(const struct explain_reply *e, const struct worker *w, struct buf *out)
{
    unsigned verdict = unknown_verdict(e);
    uint32_t reach = verdict == KEY_FATE_NONE ? reach_of(e, w) : 0;
    char flush[48] = "";

    if (e->node[0].fate.may_be_flushed) {
        snprintf(flush, sizeof flush, "; the cache was flushed %s ago",
                 duration_of(e->node[0].fate.age_seconds).text);
    }
    return buf_printf(out,
                      "STAT state unknown\r\nSTAT reason %s\r\nSTAT remembers_seconds %u\r\n"
                      "STAT summary unknown: ",
                      words[verdict].reason, reach) &&
           (verdict == KEY_FATE_NONE
                ? buf_printf(out,
                             "never stored, or gone for more than %s, which is how far back "
                             "removals are remembered%s\r\n",
                             duration_of(reach).text, flush)
                : buf_printf(out, "%s\r\n", words[verdict].text));
}

static bool
known_write(const struct explain_reply_node *n, bool is_primary, struct buf *out)
{
    const struct key_fate *f = &n->fate;
    const char *unread = is_primary ? "not read on this node" : "not read on this replica";
    const char *on = n->name[0] != '\0' ? " on " : "";
    struct duration age = duration_of(f->age_seconds);
    struct duration ttl = duration_of(f->ttl_seconds);
    bool expires = f->ttl_seconds != 0;

    if (!buf_printf(out, "STAT state %s\r\nSTAT node_name %s\r\n", words[f->kind].state,
                    n->name[0] != '\0' ? n->name : "-")) {
        return false;
    }
    if (!key_fate_is_present(f->kind)) {
        return buf_printf(out, "STAT reason %s\r\nSTAT seconds_ago %u\r\n", words[f->kind].reason,
                          f->age_seconds) &&
               buf_printf(out, "STAT summary %s %s ago%s%s%s\r\n", words[f->kind].state, age.text,
                          on, n->name, words[f->kind].text);
    }
    return buf_printf(out,
                      "STAT size %u\r\nSTAT ttl %" PRId64 "\r\nSTAT age %u\r\nSTAT fetched %s\r\n"
                      "STAT location %s\r\n",
                      f->value_bytes, expires ? (int64_t)f->ttl_seconds : -1, f->age_seconds,
                      f->is_fetched ? "yes" : "no", words[f->kind].reason) &&
           buf_printf(out, "STAT summary present%s%s: %u byte%s %s, written %s ago, %s, %s%s\r\n",
                      on, n->name, f->value_bytes, f->value_bytes == 1 ? "" : "s",
                      words[f->kind].text, age.text, f->is_fetched ? "read since" : unread,
                      expires ? "expires in " : "no expiry", expires ? ttl.text : "");
}

/* version: of the key if it is present, else 0. */
static const char *
replica_remark(const struct explain_reply_node *n, uint64_t version)
{
    if (n->status != EXPLAIN_ANSWERED) {
        return n->status == EXPLAIN_OLDER_RELEASE ? " (older release)" : " (no answer)";
    }
    if (!key_fate_is_present(n->fate.kind)) {
        return version != 0 ? " (no copy)" : "";
    }
    if (version == 0) {
        return " (still has a copy)";
    }
    return n->fate.version == version ? " (this version)" : " (another version)";
}

/* Leaves the row "placement" open. */
static bool
level_write(const struct settings *s, struct slice key, struct buf *out)
{
    const char *level = pools_level_name(write_level_of_key(s, key));
    const struct pools *pools = settings_pools(s);
    const struct pool_prefix *match = pools_prefix_of(pools, key);
    size_t len = match != NULL && pools->pool[match->pool].has_level ? match->bytes.len : 0;
    char prefix[KEY_PREFIX_TEXT_MAX(KEY_MAX)];

    key_prefix_print(slice_of(key.ptr, len), prefix);
    return buf_printf(out, "STAT write_level %s\r\nSTAT placement write level %s", level, level) &&
           (len == 0 || buf_printf(out, " (prefix \"%s\")", prefix));
}

static bool
pool_write(const struct pools *p, struct slice key, struct buf *out)
{
    return p == NULL || buf_printf(out, "STAT pool %s\r\n", p->pool[pools_id_of(p, key)].name);
}

static bool
replicas_write(const struct explain_reply *e, uint64_t version, struct buf *out)
{
    bool ok = buf_printf(out, "; %sreplica%s", e->count == 0 ? "no " : "", e->count > 1 ? "s" : "");

    for (unsigned i = 0; ok && i < e->count; i++) {
        const char *joint = i + 1 < e->count ? "," : " and";

        ok = buf_printf(out, "%s %s%s", i > 0 ? joint : "", e->node[i].name,
                        replica_remark(&e->node[i], version));
    }
    ok = ok && buf_add(out, "\r\n", 2);
    for (unsigned i = 0; ok && i < e->count; i++) {
        const struct explain_reply_node *n = &e->node[i];
        const char *has_version = version != 0 && n->fate.version == version ? "yes" : "no";
        bool is_known = n->status == EXPLAIN_ANSWERED;

        ok = buf_printf(out, "STAT %u:name %s\r\nSTAT %u:is_primary %s\r\n", i, n->name, i,
                        i == 0 && e->has_primary ? "yes" : "no") &&
             buf_printf(out, "STAT %u:state %s\r\nSTAT %u:has_version %s\r\n", i,
                        is_known ? words[n->fate.kind].state : status_words[n->status], i,
                        is_known ? has_version : "-");
    }
    return ok;
}

bool
explain_reply_write(const struct explain_reply *e, const struct worker *w, struct slice key,
                    struct buf *out)
{
    const struct explain_reply_node *source = source_find(e);
    bool ok = source && !cause_may_be_outdated(&source->fate, w)
                  ? known_write(source, e->has_primary && source == e->node, out)
                  : unknown_write(e, w, out);

    ok = ok && pool_write(settings_pools(w->node->settings), key, out);
    if (w->view) {
        ok = ok && level_write(w->node->settings, key, out) &&
             replicas_write(e, source ? source->fate.version : 0, out);
    }
    return ok && buf_add(out, "END\r\n", 5);
}
