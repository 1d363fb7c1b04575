#include "ctl/setup/team_removal.h"
#include "ctl/setup/conf_text.h"
#include "ctl/setup/reserves.h"
#include "ctl/setup/secrets.h"
#include "ctl/setup/teams.h"

struct renaming {
    const char *from, *to;
};

static bool
team_is_in_pools(struct file_set *s, const char *team)
{
    struct pools *pools = pools_text_read(s);
    bool is_named = pools_find_tenant(pools, file_set_slice(team)) != NULL;

    pools_free(pools);
    return is_named;
}

/* Any part counts, so that the same command completes an interrupted run. */
static bool
team_exists(struct file_set *s, const char *team)
{
    return teams_is_name(team) && (secrets_find_login(s, team) || team_is_in_pools(s, team) ||
                                   file_set_get(s, teams_conf_name(s, team)));
}

/* Call this after the pools have changed. */
static void
secrets_remove(struct file_set *s, const char *team)
{
    if (team_is_in_pools(s, team)) {
        file_set_fail(s, POOLS_TEXT_FILE " has %s with %% codes; write it in letters", team);
    }
    secrets_retire_team(s, team);
    secrets_remove_login(s, team);
    file_set_remove(s, teams_keys_name(s, team));
    file_set_remove(s, teams_conf_name(s, team));
}

/* True if another team has a pool that would get some of this pool's keys without it. */
static bool
keys_would_pass(const struct pools *pools, unsigned id, const char *team)
{
    const struct pool_prefix *end = pools->prefix + pools->prefix_count;
    bool passes = pools_text_has_other_tenant(pools, POOLS_DEFAULT, team);

    for (const struct pool_prefix *own = pools->prefix; own < end; own++) {
        for (const struct pool_prefix *p = pools->prefix; own->pool == id && p < own; p++) {
            passes |= slice_starts(own->bytes, p->bytes) &&
                      pools_text_has_other_tenant(pools, p->pool, team);
        }
    }
    return passes;
}

static const char *
line_remove(struct file_set *s, const struct pools *pools, unsigned id, const char *line,
            const void *arg)
{
    const char *team = arg;

    line = pools_text_replace_user(s, line, team, NULL);
    if (!teams_has_pool(team, &pools->pool[id]) || pools_text_has_other_tenant(pools, id, team)) {
        return line;
    }
    if (!keys_would_pass(pools, id, team)) {
        return NULL;
    }
    file_set_notify(s, file_set_text(s,
                                     "the pool %s stays without users, so that no other team can "
                                     "read its keys; once they are deleted, its line can go",
                                     pools->pool[id].name));
    return pools_text_replace_option(s, line, "reserve", NULL);
}

void
team_removal_remove(struct file_set *s, const char *team)
{
    if (!team_exists(s, team)) {
        file_set_fail(s, "--remove-team %.64s: expected one of the teams", team);
        return;
    }
    pools_text_edit(s, line_remove, team);
    secrets_remove(s, team);
    reserves_grow(s);
    file_set_notify(s, file_set_text(s,
                                     "the items of %s stay in the cache, and a later team with "
                                     "the same prefix could read them; once the nodes have this "
                                     "folder, remove them with magpiectl delete --prefix",
                                     team));
    struct pools *pools = pools_text_read(s);

    if (pools && pools->tenant_count == 0) {
        file_set_fail(s, "--remove-team %s: it is the last team; add another with --team", team);
    }
    pools_free(pools);
}

static const char *
line_rename(struct file_set *s, const struct pools *pools, unsigned id, const char *line,
            const void *arg)
{
    const struct renaming *r = arg;
    const char *name = strstr(line, r->from); /* only blanks precede the name of the pool */

    if (name && teams_has_pool(r->from, &pools->pool[id])) {
        line = file_set_splice(s, line, slice_of(name, strlen(r->from)), r->to);
    }
    return pools_text_replace_user(s, line, r->from, r->to);
}

static void
team_rename(struct file_set *s, const struct renaming *r, const char *conf)
{
    if (conf_text_value(s, conf, SETTING_tenant)) {
        conf = conf_text_assign(s, conf, SETTING_tenant, r->to);
    }
    pools_text_edit(s, line_rename, r);
    secrets_add_login(s, r->to);
    secrets_derive_keys(s, teams_keys_name(s, r->to), r->to);
    file_set_create(s, teams_conf_name(s, r->to), conf);
    secrets_remove(s, r->from);
}

void
team_removal_replace(struct file_set *s, const char *word)
{
    struct slice rest = file_set_slice(word);
    struct renaming r = { .from = file_set_copy(s, slice_take(&rest, '=')) };
    const char *conf = teams_is_name(r.from) ? file_set_get(s, teams_conf_name(s, r.from)) : NULL;
    const char *problem = NULL;

    r.to = file_set_copy(s, rest);
    if (!conf || r.to[0] == '\0') {
        problem = "expected OLD=NEW, where the folder has gateway-OLD";
    } else if (!teams_is_name(r.to)) {
        problem = TEAMS_NAME_RULE;
    } else if (strcmp(r.from, TEAMS_DEFAULT) == 0 || strcmp(r.to, TEAMS_DEFAULT) == 0) {
        problem = "default keeps its name; move its keys to a team with --team NAME=PREFIX";
    } else if (strcmp(r.from, r.to) == 0 || (team_is_in_pools(s, r.from) && team_exists(s, r.to))) {
        problem = "the new name is taken";
    } else {
        team_rename(s, &r, conf);
    }
    if (problem) {
        file_set_fail(s, "--replace-team %.99s: %s", word, problem);
    }
}
