#include "ctl/setup/teams.h"
#include "base/hash.h"
#include "ctl/cli/server_request.h"
#include "ctl/setup/conf_text.h"
#include "ctl/setup/reserves.h"
#include "ctl/setup/secrets.h"
#include "settings/pools_print.h"
#include "types/limits.h"
#include "types/region.h"

#include <assert.h>

#define NAME_LETTERS  "abcdefghijklmnopqrstuvwxyz0123456789-_"
#define GATEWAY_LINES "listen = 127.0.0.1\nthreads = 1\nhttp = no\ncluster_commands = no\n"

bool
teams_is_name(const char *team)
{
    size_t len = strlen(team);
    bool is_reserved = strcmp(team, "admin") == 0 || strcmp(team, REGION_LOGIN) == 0;

    return len > 0 && len <= POOLS_NAME_MAX && strspn(team, NAME_LETTERS) == len &&
           team[0] != '-' && !is_reserved;
}

bool
teams_has_pool(const char *team, const struct pool *pool)
{
    struct slice owner;

    (void)pools_text_use_of(pool, &owner);
    return pool->line > 0 && slice_is(owner, team);
}

/* Appends a pool with a reserve. users is NULL in a plain cluster. */
static void
pool_add(struct file_set *s, const char *line_start, const char *users, enum pools_text_use use)
{
    const char *line = file_set_text(s, "%s %s", line_start, reserves_add(s, use));

    file_set_append(s, POOLS_TEXT_FILE,
                    users ? file_set_text(s, "%s users=%s", line, users) : line);
}

const char *
teams_conf_name(struct file_set *s, const char *team)
{
    return file_set_text(s, TEAMS_GATEWAY "%s/magpied-gateway.conf", team);
}

const char *
teams_keys_name(struct file_set *s, const char *team)
{
    return file_set_text(s, TEAMS_GATEWAY "%s/tenant.keys", team);
}

/* Frees a printed text, and returns a copy. */
static const char *
printed_take(struct file_set *s, struct buf *printed, bool is_complete)
{
    const char *text = file_set_copy(s, slice_of(printed->ptr, printed->len));

    if (!is_complete) {
        file_set_fail(s, "out of memory");
    }
    buf_free(printed);
    return text;
}

/* Returns the bytes of a prefix, which may have escapes such as %20; empty after an error. */
static struct slice
prefix_decode(struct file_set *s, const char *prefix, char room[KEY_MAX])
{
    struct pools *alone = pools_text_parse(s, file_set_text(s, "alone prefix=%s", prefix));
    struct slice bytes = alone && alone->prefix_count > 0 ? alone->prefix[0].bytes : SLICE("");

    assert(bytes.len <= KEY_MAX);
    bytes.ptr = memcpy(room, bytes.ptr, bytes.len);
    pools_free(alone);
    return bytes;
}

/* True if the team has a gateway, and that adds no prefix. */
static bool
keeps_its_keys(struct file_set *s, const char *team)
{
    const char *conf = file_set_get(s, teams_conf_name(s, team));

    return conf && !conf_text_value(s, conf, SETTING_key_prefix);
}

/* True if the team has only the prefixes that it has claimed. */
static bool
owns_prefixes(struct file_set *s, const char *team)
{
    return strcmp(team, TEAMS_DEFAULT) != 0 && keeps_its_keys(s, team);
}

/* Returns what the team's gateway adds to each key, or a new one will, as the pools spell it. */
static const char *
team_prefix(struct file_set *s, const char *team)
{
    const char *conf = file_set_get(s, teams_conf_name(s, team));
    struct slice bytes = file_set_slice(conf_text_value(s, conf, SETTING_key_prefix));
    struct buf word = { 0 };

    if (!conf) {
        return strcmp(team, TEAMS_DEFAULT) == 0 ? "" : file_set_text(s, "%s:", team);
    }
    return printed_take(s, &word, pools_print_word(bytes, &word));
}

/* Returns the users of a team's new pool. */
static const char *
users_of(struct file_set *s, const char *team, bool is_shared)
{
    return is_shared && strcmp(team, TEAMS_DEFAULT) != 0
               ? file_set_text(s, "%s," TEAMS_DEFAULT, team)
               : team;
}

static bool
pool_is_of_default(const struct pools *pools, unsigned id)
{
    return strncmp(pools->pool[id].name, TEAMS_DEFAULT ".", strlen(TEAMS_DEFAULT ".")) == 0 &&
           pools_text_has_user(pools, id, TEAMS_DEFAULT);
}

/* True if a team other than "default" has keys with this prefix, apart from those of inner pools.
 */
static bool
prefix_has_team(const struct pools *pools, struct slice bytes)
{
    for (const struct pool_prefix *p = pools->prefix; p < pools->prefix + pools->prefix_count;
         p++) {
        for (unsigned i = 0; slice_starts(bytes, p->bytes) && i < pools->tenant_count; i++) {
            if (pools->tenant[i].right[p->pool] == POOL_RIGHT_WRITE &&
                !slice_is(pools->tenant[i].name, TEAMS_DEFAULT)) {
                return true;
            }
        }
    }
    return false;
}

/* Returns the options that keys keep when they leave the pool "default", each after a blank. */
static const char *
options_of_default(struct file_set *s)
{
    struct pools *pools = pools_text_read(s);
    struct buf options = { 0 };

    if (!pools) {
        return "";
    }
    pools->pool[POOLS_DEFAULT].reserve = pools->pool[POOLS_DEFAULT].max = (struct pool_size){ 0 };
    for (struct pool_tenant *t = pools->tenant; t < pools->tenant + pools->tenant_count; t++) {
        if (t->right[POOLS_DEFAULT] == POOL_RIGHT_WRITE) {
            t->right[POOLS_DEFAULT] = POOL_RIGHT_NONE;
        }
    }
    bool is_complete = pools_print_options(pools, POOLS_DEFAULT, &options);

    pools_free(pools);
    return printed_take(s, &options, is_complete);
}

/* Gives a team the keys with this prefix, and the pools of "default" within it, such as sessions.
 */
static void
prefix_claim(struct file_set *s, const struct pools *pools, const char *team, const char *prefix,
             struct slice bytes)
{
    const struct pool *own = pools_text_find(pools, team);
    const struct pool_prefix *outer = pools_prefix_of(pools, bytes);
    bool is_given[POOLS_IDS] = { false };

    if (outer && pools_text_has_user(pools, outer->pool, team)) {
        return;
    }
    if (outer && !(slice_eq(outer->bytes, bytes) && pool_is_of_default(pools, outer->pool) &&
                   !prefix_has_team(pools, bytes))) {
        file_set_fail(s, "--team %.64s=%.64s: these keys are in the pool %s; change node/pools",
                      team, prefix, pools->pool[outer->pool].name);
        return;
    }
    for (const struct pool_prefix *p = pools->prefix; p < pools->prefix + pools->prefix_count;
         p++) {
        if (slice_starts(p->bytes, bytes) && !is_given[p->pool] &&
            pool_is_of_default(pools, p->pool) && !prefix_has_team(pools, p->bytes)) {
            pools_text_add_user(s, &pools->pool[p->pool], team);
            is_given[p->pool] = true;
        }
    }
    if (outer) {
        return;
    }
    if (own) {
        pools_text_insert(s, own, file_set_text(s, "prefix=%s", prefix));
    } else {
        pool_add(s, file_set_text(s, "%s prefix=%s%s", team, prefix, options_of_default(s)),
                 users_of(s, team, pools_text_has_user(pools, POOLS_DEFAULT, TEAMS_DEFAULT)),
                 POOLS_TEXT_TEAM);
    }
}

static void
own_prefix_add(struct file_set *s, const struct pools *pools, const char *team, const char *prefix)
{
    if (strcmp(team, TEAMS_DEFAULT) == 0 || server_request_check(prefix, "", NULL) ||
        strchr(prefix, '#')) {
        file_set_fail(s, "--team %.64s=%.64s: expected TEAM=PREFIX, not default, and no blank or #",
                      team, prefix);
    } else if (file_set_get(s, teams_conf_name(s, team)) && !keeps_its_keys(s, team)) {
        file_set_fail(s, "--team %.64s=%.64s: this team's gateway adds a prefix already", team,
                      prefix);
    } else {
        char room[KEY_MAX];
        struct slice bytes = prefix_decode(s, prefix, room);

        if (bytes.len > 0) {
            prefix_claim(s, pools, team, prefix, bytes);
        }
    }
}

static const struct pool_prefix *
prefix_find(const struct pools *pools, struct slice bytes)
{
    return bytes.len > 0 ? pools_prefix_of(pools, bytes) : NULL;
}

static bool
prefix_is_of_team(struct file_set *s, const struct pools *pools, const char *prefix,
                  const char *team)
{
    char room[KEY_MAX];
    const struct pool_prefix *outer = prefix_find(pools, prefix_decode(s, prefix, room));

    return outer && pools_text_has_user(pools, outer->pool, team);
}

/* A removed team may have left pools. They go to a new team of its name. Returns true if there
 * were any. */
static bool
pools_adopt(struct file_set *s, const char *team)
{
    struct pools *old = pools_text_read(s);
    bool is_tenant = pools_find_tenant(old, file_set_slice(team)) != NULL, has_found = false;

    for (unsigned id = 0; old && !is_tenant && id < old->id_count; id++) {
        const struct pool *pool = &old->pool[id];
        struct slice owner;

        if (!teams_has_pool(team, pool)) {
            continue;
        }
        if (pools_text_has_other_tenant(old, id, team)) {
            file_set_fail(s,
                          "--team %s: the pool %s has other users; choose another name, or add "
                          "%s to them in node/pools",
                          team, pool->name, team);
            break;
        }
        bool has_size = pool->reserve.share || pool->reserve.bytes || pool->max.share;
        const char *reserve = has_size ? NULL : reserves_add(s, pools_text_use_of(pool, &owner));
        struct pools *now = pools_text_read(s);

        pool = pools_text_find(now, pool->name);
        if (pool) {
            pools_text_add_user(s, pool, team);
        }
        if (pool && reserve) {
            pools_text_insert(s, pool, reserve);
        }
        pools_free(now);
        has_found = true;
    }
    pools_free(old);
    return has_found;
}

void
teams_add(struct file_set *s, const char *word, const char *cluster)
{
    size_t len = strcspn(word, "=");
    const char *team = file_set_copy(s, slice_of(word, len)), *pool = team;
    struct slice ca = file_set_slice(file_set_get(s, "node/ca.pem"));
    const char *conf =
        file_set_text(s,
                      "# A gateway that gives its clients one team's rights; see "
                      "magpie.conf(5).\n" TEAMS_CLUSTER_MARK "%016llx\n"
                      "%s" GATEWAY_LINES "cluster_keys = /var/lib/magpied-gateway/tenant.keys\n",
                      (unsigned long long)hash_bytes(ca.ptr, ca.len), cluster);

    if (!teams_is_name(team)) {
        file_set_fail(s, "--team %.64s: " TEAMS_NAME_RULE, team);
        return;
    }
    const char *prefix = word[len] == '=' ? "" : team_prefix(s, team);
    bool has_adopted = !file_set_get(s, teams_conf_name(s, team)) && pools_adopt(s, team);
    struct pools *pools = pools_text_read(s);

    secrets_add_login(s, team);
    if (prefix[0] != '\0') {
        pool = file_set_text(s, "%s prefix=%s", team, prefix);
        conf = file_set_text(s, "%skey_prefix = %s\n", conf, prefix);
    }
    if (pools && word[len] == '=') {
        own_prefix_add(s, pools, team, word + len + 1);
    } else if (pools && !pools_text_find(pools, team) && !owns_prefixes(s, team)) {
        pool_add(s, pool, team, POOLS_TEXT_TEAM);
    } else if (pools && has_adopted && prefix[0] != '\0' &&
               !prefix_is_of_team(s, pools, prefix, team)) {
        file_set_fail(s, "--team %s: the pool of that name has another prefix; give TEAM=PREFIX",
                      team);
    }
    pools_free(pools);
    secrets_derive_keys(s, teams_keys_name(s, team), team);
    file_set_create(s, teams_conf_name(s, team), conf);
}

void
teams_add_plain(struct file_set *s, const char *cluster)
{
    secrets_mark_plain(s, TEAMS_GATEWAY TEAMS_DEFAULT);
    file_set_create(
        s, teams_conf_name(s, TEAMS_DEFAULT),
        file_set_text(s, "# A gateway to a plain cluster; see magpie.conf(5).\n%s" GATEWAY_LINES,
                      cluster));
}

/* Returns the users of a further pool of a team: "default" too, if it shares the first. Returns
 * NULL in a plain cluster. */
static const char *
users_within(struct file_set *s, const struct pools *pools, const char *team)
{
    const struct pool *own = pools_text_find(pools, team);

    if (secrets_is_plain(s) || !own) {
        return NULL;
    }
    return users_of(s, team,
                    pools_text_has_user(pools, (unsigned)(own - pools->pool), TEAMS_DEFAULT));
}

/* True if a pool has exactly this prefix, and its name starts with stem. */
static bool
prefix_is_listed(struct file_set *s, const struct pools *pools, const char *prefix,
                 const char *stem)
{
    char room[KEY_MAX];
    struct slice bytes = prefix_decode(s, prefix, room);
    const struct pool_prefix *found = prefix_find(pools, bytes);

    return found && slice_eq(found->bytes, bytes) &&
           strncmp(pools->pool[found->pool].name, stem, strlen(stem)) == 0;
}

bool
teams_add_prefix(struct file_set *s, const char *word, enum pools_text_use use)
{
    const char *sign = strchr(word, '='), *own = sign ? sign + 1 : word;
    const char *team =
        sign ? file_set_copy(s, slice_of(word, (size_t)(sign - word))) : TEAMS_DEFAULT;
    const char *prefix = file_set_text(s, "%s%s", team_prefix(s, team), own);
    const char *use_name = pools_text_use_name(use);
    const char *level = use == POOLS_TEXT_LOCKS ? "quorum" : "all";
    const char *stem = file_set_text(s, "%s.%s", team, use_name), *name = stem;
    struct pools *pools = pools_text_read(s);
    bool is_team = secrets_is_plain(s)
                       ? strcmp(team, TEAMS_DEFAULT) == 0
                       : pools_text_find(pools, team) && secrets_find_login(s, team);
    bool is_new = false;

    if (!pools || !is_team || server_request_check(own, "", NULL)) {
        file_set_fail(s,
                      "--%s %.99s: expected TEAM=PREFIX, with one of the teams and without blanks",
                      use_name, word);
    } else if (owns_prefixes(s, team) && !prefix_is_of_team(s, pools, prefix, team)) {
        file_set_fail(s, "--%s %.99s: this team's keys get no prefix, so start with one of its own",
                      use_name, word);
    } else if (!prefix_is_listed(s, pools, prefix, stem)) {
        for (unsigned number = 2; pools_text_find(pools, name); number++) {
            name = file_set_text(s, "%s%u", stem, number);
        }
        pool_add(s, file_set_text(s, "%s prefix=%s level=%s", name, prefix, level),
                 users_within(s, pools, team), use);
        is_new = true;
    }
    pools_free(pools);
    return is_new;
}

/* Inserts the option regions after the name of a listed pool, unless the pool has that option. */
static void
pool_send(struct file_set *s, const struct pool *pool, const char *what)
{
    if (!pool->names_regions) {
        pools_text_insert(s, pool, file_set_text(s, "regions=%s", what));
    }
}

void
teams_send_sessions(struct file_set *s, const char *earlier)
{
    struct pools *old = pools_text_parse(s, earlier);
    struct pools *pools = pools_text_read(s);

    for (unsigned id = 0; old && pools && id < pools->id_count; id++) {
        const struct pool *pool = &pools->pool[id];

        if (pool->line > 0 && strstr(pool->name, ".sessions") &&
            !pools_text_find(old, pool->name)) {
            pool_send(s, pool, "writes");
        }
    }
    pools_free(old);
    pools_free(pools);
}

void
teams_send_deletes(struct file_set *s, const char *team)
{
    struct pools *pools = pools_text_read(s);
    const struct pool *pool = pools_text_find(pools, team);

    if (!pool) {
        file_set_fail(s, "--deletes %.64s: expected one of the teams", team);
    } else if (pool->names_regions && pool->regions != POOL_REGIONS_DELETES) {
        file_set_fail(s, "--deletes %.64s: node/pools gives it another regions=; change it there",
                      team);
    } else {
        pool_send(s, pool, "deletes");
    }
    pools_free(pools);
}

uint64_t
teams_digest_regions(struct file_set *s)
{
    struct pools *pools = pools_text_read(s);
    uint64_t digest = pools ? pools->regions_digest : 0;

    pools_free(pools);
    return digest;
}

void
teams_finish(struct file_set *s)
{
    struct pools *pools = pools_text_read(s);

    for (unsigned i = 0; pools && i < pools->tenant_count; i++) {
        const char *team = file_set_copy(s, pools->tenant[i].name);
        const char *name = teams_keys_name(s, team);

        if (file_set_get(s, name)) {
            secrets_derive_keys(s, name, team);
        }
    }
    pools_free(pools);
}
