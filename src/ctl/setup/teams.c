#include "ctl/setup/teams.h"
#include "ctl/cli/server_request.h"
#include "ctl/setup/secrets.h"
#include "settings/pools_file.h"
#include "types/region.h"

#define NAME_LETTERS "abcdefghijklmnopqrstuvwxyz0123456789-_"
#define BLANKS       " \t\r"
#define PERCENT      (POOLS_WHOLE / 100)
#define TEAM_RESERVE (15 * PERCENT)

static const struct {
    const char *name, *level;
    uint32_t reserve;
} uses[] = {
    [TEAMS_SESSIONS] = { "sessions", "all", 10 * PERCENT },
    [TEAMS_LOCKS] = { "locks", "quorum", 1 * PERCENT },
};

/* text may be NULL. Returns NULL after an error. The caller frees the result with pools_free(). */
static struct pools *
pools_parse(struct file_set *s, const char *text)
{
    struct pools_file file = { .text = text ? slice_of(text, strlen(text)) : SLICE("") };
    struct pools *pools = pools_file_parse(&file);

    if (!pools || file.errors > 0) {
        file_set_fail(s, "node/pools would be invalid: %s", file.first.text);
        pools_free(pools);
        return NULL;
    }
    return pools;
}

/* True if the file has a line for this pool. */
static bool
pool_is_listed(const struct pools *pools, const char *name)
{
    const struct pool *pool = pools_find(pools, slice_of(name, strlen(name)));

    return pool && pool->line > 0;
}

/* Appends a pool. It reserves the wanted share, but at most a quarter of what the others leave. */
static void
pool_add(struct file_set *s, const struct pools *pools, const char *line_start, const char *team,
         uint32_t wanted)
{
    uint32_t left = POOLS_RESERVE_MAX;

    for (unsigned id = 0; id < pools->id_count; id++) {
        left -= pools->pool[id].reserve.share;
    }
    uint32_t reserve = wanted < left / 4 ? wanted : left / 4;
    const char *line =
        file_set_text(s, "%s reserve=%u%% users=%s", line_start, reserve / PERCENT, team);

    file_set_append(s, "node/pools", line);
}

/* Inserts text into the line of a listed pool, after the first `mark` from its name on. */
static void
pool_insert(struct file_set *s, const struct pool *pool, const char *mark, const char *more)
{
    const char *text = file_set_create(s, "node/pools", ""), *at = text;

    if (s->error) {
        return;
    }
    for (unsigned line = 1; line < pool->line; line++) {
        at = strchr(at, '\n') + 1;
    }
    at = strstr(strstr(at, pool->name), mark) + strlen(mark);
    text = file_set_text(s, "%.*s%s%s", (int)(at - text), text, more, at);
    file_set_put(s, "node/pools", text, FILE_SET_PRIVATE);
}

static bool
pool_has_user(const struct pools *pools, unsigned id, const char *team)
{
    for (const struct pool_tenant *t = pools->tenant; t < pools->tenant + pools->tenant_count;
         t++) {
        if (slice_is(t->name, team)) {
            return t->right[id] == POOL_RIGHT_WRITE;
        }
    }
    return false;
}

static const char *
gateway_conf_name(struct file_set *s, const char *team)
{
    return file_set_text(s, "gateway-%s/magpied-gateway.conf", team);
}

/* True if the team has a gateway, and that adds no prefix. */
static bool
keeps_its_keys(struct file_set *s, const char *team)
{
    const char *conf = file_set_get(s, gateway_conf_name(s, team));

    return conf && !file_set_value(s, conf, "key_prefix", '=');
}

/* True if the team has only the prefixes that it has claimed. */
static bool
owns_prefixes(struct file_set *s, const char *team)
{
    return strcmp(team, TEAMS_DEFAULT) != 0 && keeps_its_keys(s, team);
}

static const char *
team_prefix(struct file_set *s, const char *team)
{
    return strcmp(team, TEAMS_DEFAULT) == 0 || keeps_its_keys(s, team)
               ? ""
               : file_set_text(s, "%s:", team);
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
           pool_has_user(pools, id, TEAMS_DEFAULT);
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
options_of_default(struct file_set *s, const struct pools *pools)
{
    const char *text = file_set_create(s, "node/pools", ""), *kept = "";
    struct slice rest = slice_of(text, strlen(text)), line = SLICE("");

    for (unsigned number = 0; number < pools->pool[POOLS_DEFAULT].line; number++) {
        line = slice_take(&rest, '\n');
    }
    const char *at = file_set_copy(s, slice_take(&line, '#'));

    for (size_t len; (len = strcspn(at += strspn(at, BLANKS), BLANKS)) > 0; at += len) {
        struct slice value = slice_of(at, len), name = slice_take(&value, '=');

        if (name.len < len && !slice_is_listed(name, "reserve max users", ' ')) {
            kept = file_set_text(s, "%s %.*s", kept, (int)len, at);
        }
    }
    return kept;
}

/* Gives a team the keys with this prefix, and the pools of "default" within it, such as sessions.
 */
static void
prefix_claim(struct file_set *s, const struct pools *pools, const char *team, const char *prefix,
             struct slice bytes)
{
    const struct pool *own = pools_find(pools, slice_of(team, strlen(team)));
    const struct pool_prefix *outer = pools_prefix_of(pools, bytes);
    bool is_given[POOLS_IDS] = { false };

    if (outer && pool_has_user(pools, outer->pool, team)) {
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
            pool_insert(s, &pools->pool[p->pool], "users=", file_set_text(s, "%s,", team));
            is_given[p->pool] = true;
        }
    }
    if (outer) {
        return;
    }
    if (own && own->line > 0) {
        pool_insert(s, own, own->name, file_set_text(s, " prefix=%s", prefix));
    } else {
        pool_add(s, pools,
                 file_set_text(s, "%s prefix=%s%s", team, prefix, options_of_default(s, pools)),
                 users_of(s, team, pool_is_listed(pools, TEAMS_DEFAULT)), TEAM_RESERVE);
    }
}

static void
own_prefix_add(struct file_set *s, const struct pools *pools, const char *team, const char *prefix)
{
    if (strcmp(team, TEAMS_DEFAULT) == 0 || server_request_check(prefix, "", NULL) ||
        strchr(prefix, '#')) {
        file_set_fail(s, "--team %.64s=%.64s: expected TEAM=PREFIX, not default, and no blank or #",
                      team, prefix);
    } else if (file_set_get(s, gateway_conf_name(s, team)) && !keeps_its_keys(s, team)) {
        file_set_fail(s, "--team %.64s=%.64s: this team's gateway adds a prefix already", team,
                      prefix);
    } else {
        /* The parser decodes the prefix, which may have escapes such as %20. */
        struct pools *alone = pools_parse(s, file_set_text(s, "%s prefix=%s", team, prefix));

        if (alone && alone->prefix_count > 0) {
            prefix_claim(s, pools, team, prefix, alone->prefix[0].bytes);
        }
        pools_free(alone);
    }
}

void
teams_add(struct file_set *s, const char *word, const char *seeds)
{
    size_t len = strcspn(word, "=");
    const char *team = file_set_copy(s, slice_of(word, len)), *pool = team;
    const char *conf = file_set_text(
        s,
        "# A gateway that gives its clients one team's rights; see magpie.conf(5).\n"
        "join = %s\nlisten = 127.0.0.1\nthreads = 1\nhttp = no\n"
        "cluster_commands = no\ncluster_keys = /var/lib/magpied-gateway/tenant.keys\n",
        seeds);

    if (len == 0 || len > POOLS_NAME_MAX || strspn(team, NAME_LETTERS) != len || team[0] == '-' ||
        strcmp(team, "admin") == 0 || strcmp(team, REGION_LOGIN) == 0) {
        file_set_fail(
            s, "--team %.64s: a name consists of a-z, 0-9, _ and -, and is not admin or region",
            team);
        return;
    }
    const char *prefix = word[len] == '=' ? "" : team_prefix(s, team);
    struct pools *pools = pools_parse(s, file_set_get(s, "node/pools"));

    if (prefix[0] != '\0') {
        pool = file_set_text(s, "%s prefix=%s", team, prefix);
        conf = file_set_text(s, "%skey_prefix = %s\n", conf, prefix);
    }
    secrets_add_login(s, team);
    if (pools && word[len] == '=') {
        own_prefix_add(s, pools, team, word + len + 1);
    } else if (pools && !pool_is_listed(pools, team) && !owns_prefixes(s, team)) {
        pool_add(s, pools, pool, team, TEAM_RESERVE);
    }
    pools_free(pools);
    secrets_derive_keys(s, file_set_text(s, "gateway-%s/tenant.keys", team), team);
    file_set_create(s, gateway_conf_name(s, team), conf);
}

/* Returns the users of a further pool of a listed team: "default" too, if it shares the first. */
static const char *
users_within(struct file_set *s, const struct pools *pools, const char *team)
{
    const struct pool *own = pools_find(pools, slice_of(team, strlen(team)));

    return users_of(s, team, pool_has_user(pools, (unsigned)(own - pools->pool), TEAMS_DEFAULT));
}

/* True if a pool has exactly this prefix, and its name starts with stem. */
static bool
prefix_is_listed(struct file_set *s, const struct pools *pools, const char *prefix,
                 const char *stem)
{
    /* The parser decodes the prefix, which may have escapes such as %20. */
    struct pools *alone = pools_parse(s, file_set_text(s, "%s prefix=%s", stem, prefix));
    bool is_listed = false;

    if (alone && alone->prefix_count > 0) {
        const struct pool_prefix *found = pools_prefix_of(pools, alone->prefix[0].bytes);

        is_listed = found && slice_eq(found->bytes, alone->prefix[0].bytes) &&
                    strncmp(pools->pool[found->pool].name, stem, strlen(stem)) == 0;
    }
    pools_free(alone);
    return is_listed;
}

static bool
prefix_is_of_team(struct file_set *s, const struct pools *pools, const char *prefix,
                  const char *team)
{
    struct pools *alone = pools_parse(s, file_set_text(s, "%s prefix=%s", team, prefix));
    const struct pool_prefix *outer =
        alone && alone->prefix_count > 0 ? pools_prefix_of(pools, alone->prefix[0].bytes) : NULL;

    pools_free(alone);
    return outer && pool_has_user(pools, outer->pool, team);
}

bool
teams_add_prefix(struct file_set *s, const char *word, enum teams_use use)
{
    const char *sign = strchr(word, '='), *own = sign ? sign + 1 : word;
    const char *team =
        sign ? file_set_copy(s, slice_of(word, (size_t)(sign - word))) : TEAMS_DEFAULT;
    const char *prefix = file_set_text(s, "%s%s", team_prefix(s, team), own);
    const char *stem = file_set_text(s, "%s.%s", team, uses[use].name), *name = stem;
    struct pools *pools = pools_parse(s, file_set_get(s, "node/pools"));
    bool is_new = false;

    if (!pools || !pool_is_listed(pools, team) || server_request_check(own, "", NULL)) {
        file_set_fail(s,
                      "--%s %.99s: expected TEAM=PREFIX, with one of the teams and without blanks",
                      uses[use].name, word);
    } else if (owns_prefixes(s, team) && !prefix_is_of_team(s, pools, prefix, team)) {
        file_set_fail(s, "--%s %.99s: this team's keys get no prefix, so start with one of its own",
                      uses[use].name, word);
    } else if (!prefix_is_listed(s, pools, prefix, stem)) {
        for (unsigned number = 2; pool_is_listed(pools, name); number++) {
            name = file_set_text(s, "%s%u", stem, number);
        }
        pool_add(s, pools, file_set_text(s, "%s prefix=%s level=%s", name, prefix, uses[use].level),
                 users_within(s, pools, team), uses[use].reserve);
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
        pool_insert(s, pool, pool->name, file_set_text(s, " regions=%s", what));
    }
}

void
teams_send_sessions(struct file_set *s, const char *earlier)
{
    struct pools *old = pools_parse(s, earlier);
    struct pools *pools = pools_parse(s, file_set_get(s, "node/pools"));

    for (unsigned id = 0; old && pools && id < pools->id_count; id++) {
        const struct pool *pool = &pools->pool[id];

        if (pool->line > 0 && strstr(pool->name, ".sessions") && !pool_is_listed(old, pool->name)) {
            pool_send(s, pool, "writes");
        }
    }
    pools_free(old);
    pools_free(pools);
}

void
teams_send_deletes(struct file_set *s, const char *team)
{
    struct pools *pools = pools_parse(s, file_set_get(s, "node/pools"));
    const struct pool *pool = pools ? pools_find(pools, slice_of(team, strlen(team))) : NULL;

    if (!pool || pool->line == 0) {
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
    struct pools *pools = pools_parse(s, file_set_get(s, "node/pools"));
    uint64_t digest = pools ? pools->regions_digest : 0;

    pools_free(pools);
    return digest;
}

void
teams_finish(struct file_set *s)
{
    struct pools *pools = pools_parse(s, file_set_get(s, "node/pools"));

    for (unsigned i = 0; pools && i < pools->tenant_count; i++) {
        const char *team = file_set_copy(s, pools->tenant[i].name);
        const char *name = file_set_text(s, "gateway-%s/tenant.keys", team);

        if (file_set_get(s, name)) {
            secrets_derive_keys(s, name, team);
        }
    }
    pools_free(pools);
}
