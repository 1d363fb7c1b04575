#include "node/session/rights.h"
#include "cluster/isolation.h"
#include "encoding/tokenize.h"
#include "node/auth/refusal.h"
#include "node/core/key_rights.h"
#include "node/core/route.h"
#include "node/core/tenant.h"
#include "node/peer/peers.h"
#include "proto/key_namespace.h"

#define LONE_WAIT   (5 * USEC_PER_SEC) /* after the first ring of a node that starts alone */
/* A process that starts normally has its cluster's pools within this time. */
#define REPAIR_WAIT (2 * USEC_PER_SEC)

/* The open forms of the commands with CMD_TENANT_FORMS. */
static const struct {
    enum op op;
    const char *first;  /* the first argument is one of these words; "": there is none */
    const char *second; /* NULL: any */
} open_forms[] = {
    { OP_STATS, "", NULL },
    { OP_STATS, "items slabs sizes conns clients metrics latency sizing compression findings",
      NULL },
    { OP_STATS, "node local totals cluster ring peers gateways history persist flash", NULL },
    { OP_STATS, "extstore settings hotkeys slow apps prefixes cachedump pools regions", NULL },
    { OP_STATS, "detail", "dump" },
    { OP_STATS, "member", NULL },
    { OP_LRU_CRAWLER, "metadump mgdump", NULL },
    { OP_CONFIG, "get", "cluster" },
    { OP_CLUSTER, "where ring", NULL },
};

static bool
word_is_among(struct slice word, const char *list)
{
    struct slice rest = slice_of(list, strlen(list));

    do {
        if (slice_eq(token_next(&rest), word)) {
            return true;
        }
    } while (rest.len > 0);
    return false;
}

static bool
form_is_open(const struct command *c)
{
    struct words words;

    words_split(c->args, &words);
    for (size_t i = 0; i < sizeof open_forms / sizeof open_forms[0]; i++) {
        if (open_forms[i].op == c->op && word_is_among(words.word[0], open_forms[i].first) &&
            (!open_forms[i].second || slice_is(words.word[1], open_forms[i].second))) {
            return true;
        }
    }
    return false;
}

static bool
keyless_is_open(const struct command *c)
{
    return op_has(c->op, CMD_TENANT) || (op_has(c->op, CMD_TENANT_FORMS) && form_is_open(c));
}

/* True for the changes that can lead a process to its cluster, or make it log why they do not.
 * Any other change would last, and could widen a right or harm the keys of the tenants. */
static bool
changes_are_repair(struct slice changes)
{
    for (struct slice change; (change = token_next(&changes)).len > 0;) {
        if (!slice_is_listed(slice_before(change, '='), "join verbosity", ' ') &&
            !slice_is(change, "cluster_encrypt=require")) {
            return false;
        }
    }
    return true;
}

/* A client must not make the process read a file of seeds. */
static bool
seeds_name_file(struct slice seeds)
{
    while (seeds.len > 0 && !slice_starts(seeds, SLICE("file:"))) {
        seeds = slice_from(seeds, 1);
    }
    return seeds.len > 0;
}

/* True if the client has a right to the command only because it may repair the process. */
static bool
command_is_repair(const struct client *d, const struct command *c)
{
    const struct worker *w = d->worker;

    /* A node that loads its files has not looked for its cluster yet. */
    if (!d->tenant->may_repair || !w->view || !w->peers || (w->observed & WORKER_RECOVERING) != 0) {
        return false;
    }
    if (route_has_key(c)) {
        return op_has(c->op, CMD_TENANT) && tenant_may_use_unowned(d->tenant, c->key);
    }
    if (c->op != OP_CONFIG && c->op != OP_CLUSTER) {
        return c->op == OP_REFRESH_CERTS;
    }
    struct slice rest = c->args;
    struct slice verb = token_next(&rest);

    if (c->op == OP_CONFIG) {
        return slice_is(verb, "sources") || (slice_is(verb, "set") && changes_are_repair(rest));
    }
    /* A gateway would pass these on to a node, with all rights. */
    return !w->view->is_gateway && slice_is_listed(verb, "join forget", ' ') &&
           !seeds_name_file(rest);
}

/* Also turns flush_all into the flush of the tenant's pools. */
static bool
keyless_admit(struct client *d, struct command *c)
{
    if (c->op == OP_FLUSH_ALL) {
        c->op = OP_FLUSH_POOLS;
        /* It may have begun before its client became a tenant. */
        d->begun = d->begun == BEGUN_FLUSH ? BEGUN_NOTHING : d->begun;
    }
    return keyless_is_open(c);
}

/* True if the command needs no right to its key. May change its route. */
static __attribute__((cold, noinline)) bool
key_is_exempt(const struct client *d, const struct command *c, uint16_t *target)
{
    /* Reads miss as for any other client that has no node, and writes fail with that cause. */
    if (d->tenant->state == TENANT_EARLY && !slice_is(c->key, COMMAND_CLUSTER_KEY)) {
        *target = d->worker->view && op_has(c->op, CMD_MAY_MISS) ? ROUTE_NO_NODE : *target;
        return *target == ROUTE_NO_NODE ||
               (*target == ROUTE_HERE && (d->worker->observed & WORKER_RECOVERING) != 0);
    }
    return key_rights_is_discovery(c);
}

static inline bool
key_admit(const struct client *d, struct command *c, uint16_t *target)
{
    return key_rights_admit(d->tenant, c) || key_is_exempt(d, c, target);
}

/* Returns the input after the line of a multiget, which is complete. */
static struct slice
line_skip(struct slice in)
{
    return slice_from(in, (size_t)((const char *)memchr(in.ptr, '\n', in.len) + 1 - in.ptr));
}

/* Checks the later keys of a text multiget, so that it is refused as a whole. A refused key
 * replaces c->key. */
static bool
line_admit(struct tenant *t, struct slice prefix, struct command *c, const struct worker_mark *mark)
{
    const char *from = prefix.len > 0 ? c->args.ptr + c->args.len : c->key.ptr + c->key.len;
    struct slice rest = slice_of(from, (size_t)(line_skip(mark->in).ptr - 1 - from));
    enum pool_right needed = key_rights_needed(c);
    char room[KEY_MAX];

    rest.len -= rest.ptr[rest.len - 1] == '\r';
    for (struct slice key; (key = token_key(&rest)).len > 0;) {
        key = prefix.len > 0 ? key_namespace_add(prefix, key, room) : key;
        if (tenant_right_to_key(t, key) < needed) {
            c->key = prefix.len > 0 ? slice_of(memcpy(c->key_room, room, key.len), key.len) : key;
            return false;
        }
    }
    t->is_line_admitted = true;
    return true;
}

static inline bool
command_admit(struct client *d, struct command *c, struct worker_mark *mark)
{
    struct tenant *t = d->tenant;

    if (t->may_repair && command_is_repair(d, c)) {
        if (c->op == OP_CLUSTER) { /* exec_config.c does the same for the setting join */
            d->worker->node->rights.is_repaired = true;
        }
        return true;
    }
    if (!route_has_key(c)) {
        return keyless_admit(d, c);
    }
    if (c->protocol == PROTO_TEXT && mark->parser.text.in_keys && t->is_line_admitted) {
        return true;
    }
    if (!op_has(c->op, CMD_TENANT)) {
        return key_rights_admit_region(t, c);
    }
    return key_admit(d, c, &mark->target) &&
           (!command_has_more_keys(c) || t->state != TENANT_NAMED ||
            line_admit(t, d->worker->key_prefix, c, mark));
}

static enum reply_code
command_count(const struct client *d, const struct command *c)
{
    bool is_by_key = route_has_key(c) && op_has(c->op, CMD_TENANT);
    const char *kind = op_has(c->op, CMD_WRITE) ? "write" : "read";

    return refusal_count(d, op_word(c->op) ? op_word(c->op) : kind, is_by_key ? c->key : SLICE(""));
}

/* Turns the first command of the batch into its error. Returns true if that has moved the input. */
static __attribute__((cold, noinline)) bool
first_refuse(struct client *d)
{
    struct command *c = &d->worker->batch[0];
    struct worker_mark *mark = &d->worker->marks[0];
    bool ends_line = command_has_more_keys(c);

    c->error = command_count(d, c);
    /* Libraries take an error in a binary multiget for its end, and then mix up the replies. */
    if (c->protocol == PROTO_BINARY && c->quiet && op_has(c->op, CMD_MULTIGET)) {
        c->error = RPL_NOTHING;
    }
    if (ends_line) {
        d->in.rest = line_skip(mark->in);
        d->parser = (union parser){ 0 };
    }
    c->op = OP_ERROR;
    mark->target = ROUTE_HERE;
    d->line_reports_error = false;
    d->begun = BEGUN_NOTHING;
    return ends_line;
}

/* True if the command needs rights that this node will know within seconds. */
static bool
command_waits(const struct client *d, const struct command *c)
{
    const struct worker *w = d->worker;

    if (d->tenant->state != TENANT_EARLY || !w->view || !w->peers) {
        return false;
    }
    bool has_just_started =
        w->now - w->node->facts.start < REPAIR_WAIT || w->now - w->peers->ring_since < REPAIR_WAIT;

    /* Otherwise, each start would let the cluster's tenants repair for a moment. */
    if (has_just_started && command_is_repair(d, c)) {
        return true;
    }
    return isolation_awaits_calls(w->view) && w->now - w->peers->ring_since < LONE_WAIT &&
           (route_has_key(c) || c->op == OP_FLUSH_ALL || !keyless_is_open(c));
}

/* As rights_admit(), from the i-th command on. */
static __attribute__((noinline)) unsigned
rest_admit(struct client *d, unsigned i, unsigned n, bool *ret_is_cut)
{
    struct worker *w = d->worker;

    while (i < n && !command_waits(d, &w->batch[i]) &&
           command_admit(d, &w->batch[i], &w->marks[i])) {
        i++;
    }
    if (i == 0 && n > 0 && command_waits(d, &w->batch[0])) {
        peers_hold(w->peers, d);
    } else if (i == 0 && n > 0) {
        i = 1;
        if (first_refuse(d)) {
            *ret_is_cut = true;
            return i;
        }
    }
    if (i < n) {
        d->in.rest = w->marks[i].in;
        d->parser = w->marks[i].parser;
        *ret_is_cut = true;
    }
    return i;
}

unsigned
rights_admit(struct client *d, unsigned n, bool *ret_is_cut)
{
    const struct tenant *t = tenant_follow(d->tenant);
    const struct command *c = d->worker->batch;

    if (!t || t->limit_count != 1) {
        return t ? rest_admit(d, 0, n, ret_is_cut) : n;
    }
    /* Most commands are on one key that the tenant may write. */
    for (unsigned i = 0; i < n; i++, c++) {
        if (!route_has_key(c) || !op_has(c->op, CMD_TENANT) || command_has_more_keys(c) ||
            t->limit[0].as->right[pools_id_of(t->pools, c->key)] != POOL_RIGHT_WRITE) {
            return rest_admit(d, i, n, ret_is_cut);
        }
    }
    return n;
}

enum reply_code
rights_check_key(struct client *d, const struct command *c)
{
    return tenant_right_to_key(tenant_follow(d->tenant), c->key) >= key_rights_needed(c)
               ? RPL_OK
               : command_count(d, c);
}

enum reply_code
rights_check_verb(struct client *d, enum redis_verb verb)
{
    return verb == REDIS_VERBS || resp_row(verb)->tenants == RESP_OPEN || !tenant_follow(d->tenant)
               ? RPL_OK
               : refusal_count(d, resp_row(verb)->name, SLICE(""));
}

bool
rights_allow_redis_key(void *client, enum redis_verb verb, struct slice key)
{
    struct client *d = client;
    const struct tenant *t = tenant_follow(d->tenant);
    bool writes = resp_row(verb)->access == RESP_WRITE;
    char room[KEY_MAX];

    if (!t || t->state != TENANT_NAMED || key.len == 0) {
        return true; /* a later check has the better error */
    }
    key = key.len > KEY_MAX ? resp_shorten_key(key, room) : key;
    if (tenant_right_to_key(t, key) >= (writes ? POOL_RIGHT_WRITE : POOL_RIGHT_READ)) {
        return true;
    }
    (void)refusal_count(d, resp_row(verb)->name, key);
    return false;
}
