#include "node/command/tenant_link.h"
#include "encoding/tokenize.h"
#include "encoding/uri.h"
#include "node/auth/auth.h"
#include "node/auth/refusal.h"
#include "node/core/key_rights.h"
#include "node/core/route.h"

#include <stdlib.h>

enum reply_code
tenant_link_admit(struct client *d, struct command *c)
{
    const struct tenant *t = tenant_follow(d->tenant);
    bool is_open = op_has(c->op, CMD_TENANT) && route_has_key(c);

    if (meta_is_backup_read(c)) {
        c->meta.has |= META_BIT('M'); /* as from a client; else a reader could win the flag W */
    }
    if (t->state == TENANT_NAMED &&
        (c->op == OP_WALK_STEP || key_rights_admit_region(t, c) ||
         (is_open && (key_rights_admit(t, c) || key_rights_is_discovery(c))))) {
        return RPL_OK;
    }
    return refusal_count(d, op_word(c->op) ? op_word(c->op) : "a command", c->key);
}

struct tenant *
tenant_link_act_as(const struct client *d, struct slice args)
{
    char name[2][AUTH_LINE_MAX];
    size_t len[2] = { 0, 0 };
    struct words words;

    words_split(args, &words);
    if (words.count == 0 || !uri_decode(words.word[0], name[0], sizeof name[0], &len[0]) ||
        !uri_decode(words.word[1], name[1], sizeof name[1], &len[1]) ||
        (d->key_tenant && !slice_is(slice_of(name[0], len[0]), d->key_tenant))) {
        return NULL;
    }
    /* A connection without a tenant's key has had all rights, so the login alone may decide. */
    if (!d->key_tenant && len[1] > 0 && slice_is(words.word[2], TENANT_ONLY_LOGIN)) {
        len[0] = 0;
    }
    return tenant_new(d->worker->node, slice_of(name[1], len[1]), slice_of(name[0], len[0]));
}

uint16_t
tenant_link_number(struct slice name)
{
    return (uint16_t)(store_hash(name) % UINT16_MAX + 1);
}

static bool
scope_is_plain(struct slice prefix, const struct key_scope *scope)
{
    return scope->count == 1 && scope->entry[0] == key_scope_entry(prefix, true);
}

bool
tenant_link_is_free_scope(const struct tenant *t, struct slice prefix,
                          const struct key_scope *scope)
{
    return prefix.len > 0 && scope_is_plain(prefix, scope) &&
           tenant_right_to_key(t, slice_of(prefix.ptr, prefix.len - 1)) == POOL_RIGHT_WRITE;
}

/* True if the step is a part of the deletion that the tenant's client would begin here. */
static bool
deletion_is_own(const struct tenant *t, struct slice prefix, const struct walk_step *step)
{
    struct key_scope scope;

    tenant_scope(t, prefix, &scope);
    if (!step->has_scope) {
        return scope_is_plain(prefix, &scope);
    }
    if (tenant_link_is_free_scope(t, prefix, &scope) ||
        (!step->scope.is_flush && step->scope.due != 0)) {
        return false;
    }
    size_t from = step->action == WALK_APPLY && step->cursor < scope.count ? (size_t)step->cursor
                                                                           : scope.count;

    return scope.count > 0 && step->scope.id == scope.id &&
           step->text.len <= (scope.count - from) * sizeof scope.entry[0] &&
           memcmp(step->text.ptr, scope.entry + from, step->text.len) == 0;
}

enum reply_code
tenant_link_read_step(struct client *d, struct slice value, struct walk_step *ret)
{
    struct slice line;
    struct slice prefix;

    if (!walk_codec_read_claim(&value, &line, &prefix) || !walk_codec_read_step(value, ret)) {
        return RPL_BAD_FORMAT;
    }
    if (ret->action <= WALK_COUNT) {
        return RPL_OK; /* walk_step_run() leaves out the keys of others */
    }
    if (ret->action == WALK_EXPLAIN) {
        return tenant_reads(tenant_follow(d->tenant), ret->text)
                   ? RPL_OK
                   : refusal_count(d, "explain", ret->text);
    }
    (void)token_next(&line);
    struct tenant *narrowed = tenant_link_act_as(d, line); /* by a login at the gateway */

    prefix = ret->has_scope ? prefix : ret->text;
    bool is_own = narrowed && deletion_is_own(tenant_follow(narrowed), prefix, ret);

    free(narrowed);
    ret->is_of_region = false;
    ret->wanted = tenant_link_number(slice_of(d->key_tenant, strlen(d->key_tenant)));
    return is_own ? RPL_OK : refusal_count(d, "delete_prefix", prefix);
}
