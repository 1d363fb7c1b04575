#include "ctl/setup/machine_removal.h"
#include "base/lines.h"
#include "ctl/cli/profile.h"
#include "ctl/setup/conf_text.h"
#include "ctl/setup/teams.h"
#include <dirent.h>

/* True if an entry of join is the host, with or without a port. */
static bool
seed_is_of(struct slice seed, const char *host)
{
    bool has_brackets = slice_starts(seed, SLICE("["));

    return slice_is(seed, host) ||
           slice_is(has_brackets ? slice_before(slice_from(seed, 1), ']') : slice_before(seed, ':'),
                    host);
}

/* Consumes the next entry of join, which may be empty. */
static struct slice
seed_take(const char **join)
{
    struct slice seed = slice_of(*join, strcspn(*join, ",;"));

    *join += seed.len + ((*join)[seed.len] != '\0');
    return lines_trim(seed);
}

static bool
join_has(const char *join, const char *host)
{
    while (join[0] != '\0') {
        if (seed_is_of(seed_take(&join), host)) {
            return true;
        }
    }
    return false;
}

/* Returns join without the host, and with further nodes. These come last, because the first seed
 * may found a cluster. */
static const char *
join_refill(struct file_set *s, const struct machines *all, const char *join, const char *host)
{
    const char *list = ""; /* each entry follows a comma */
    unsigned count = 0;

    while (join[0] != '\0') {
        struct slice seed = seed_take(&join);

        if (seed.len > 0 && !seed_is_of(seed, host)) {
            list = file_set_text(s, "%s,%s", list, file_set_copy(s, seed));
            count++;
        }
    }
    for (const struct machine *m = all->machine; m < all->machine + all->count; m++) {
        if (count < MACHINES_SEEDS_MAX && m->role == MACHINE_NODE && !join_has(list, m->host)) {
            list = file_set_text(s, "%s,%s", list, machines_address(s, m->host, all->cluster_port));
            count++;
        }
    }
    return file_set_text(s, strchr(list, '#') ? "\"%s\"" : "%s", list + (list[0] == ','));
}

/* These three return true if they have found the host. */
static bool
conf_update(struct file_set *s, const struct machines *all, const char *name, const char *host)
{
    const char *conf = file_set_get(s, name), *join = conf_text_value(s, conf, SETTING_join);

    if (!join || !join_has(join, host)) {
        return false;
    }
    conf = conf_text_assign(s, conf, SETTING_join, join_refill(s, all, join, host));
    file_set_put(s, name, conf, FILE_SET_PRIVATE);
    return true;
}

static bool
gateways_update(struct file_set *s, const struct machines *all, const char *host)
{
    DIR *folder = opendir(s->root);
    bool has_found = false;

    if (!folder) {
        file_set_fail(s, "%.200s cannot be listed", s->root);
        return false;
    }
    for (const struct dirent *one; (one = readdir(folder)) != NULL;) {
        bool is_folder = one->d_type != DT_REG;

        if (is_folder && slice_starts(file_set_slice(one->d_name), SLICE(TEAMS_GATEWAY))) {
            const char *team = one->d_name + strlen(TEAMS_GATEWAY);

            has_found |= conf_update(s, all, teams_conf_name(s, team), host);
        }
    }
    closedir(folder);
    return has_found;
}

static bool
profile_update(struct file_set *s, const struct machines *all, const char *role, const char *host)
{
    const char *name = file_set_text(s, "%s/" PROFILE_NAME, role), *text = file_set_get(s, name);
    const char *address = machines_address(s, host, all->port), *kept = "";
    bool has_found = false;

    for (struct slice rest = file_set_slice(text); rest.len > 0;) {
        struct slice line = lines_take(&rest);

        if (profile_line_has_server(line, address)) {
            has_found = true;
        } else {
            kept = file_set_text(s, "%s%.*s\n", kept, (int)line.len, line.ptr);
        }
    }
    if (has_found) {
        file_set_put(s, name, kept, FILE_SET_PRIVATE);
    }
    return has_found;
}

/* Returns false if no file names the host. Any file counts, so that the same command completes an
 * interrupted run. */
static bool
host_remove(struct file_set *s, struct machines *all, const char *host)
{
    bool has_found = machines_remove(all, s, host);

    has_found |= conf_update(s, all, CONF_TEXT_NODE, host);
    has_found |= conf_update(s, all, "witness/magpie.conf", host);
    has_found |= gateways_update(s, all, host);
    has_found |= profile_update(s, all, "node", host);
    has_found |= profile_update(s, all, "witness", host);
    has_found |= profile_update(s, all, "operator", host);
    return has_found;
}

void
machine_removal_remove(struct file_set *s, struct machines *all, const char *host)
{
    if (!host_remove(s, all, host)) {
        file_set_fail(s, "--remove %.99s: expected a host of node/machines", host);
    } else if (all->node_count == 0) {
        file_set_fail(s, "--remove %.99s: it is the last node; use --replace", host);
    }
}

void
machine_removal_replace(struct file_set *s, struct machines *all, const char *word)
{
    struct slice next = file_set_slice(word);
    const char *host = file_set_copy(s, slice_take(&next, '='));
    const char *next_host = file_set_copy(s, slice_before(next, '@'));
    const struct machine *old = machines_find(all, host);
    bool names_zone = strlen(next_host) < next.len;

    if (strcmp(host, next_host) == 0) {
        file_set_fail(s, "--replace %.99s: the address stays, so just install the folder", word);
    } else if (old && machines_find(all, next_host)) {
        file_set_fail(s,
                      "--replace %.99s: NEW is in the cluster already; name a new machine, or "
                      "use --remove",
                      word);
    } else if (old && next.len > 0) {
        machines_add(all, s,
                     old->zone && !names_zone ? file_set_text(s, "%s@%s", next_host, old->zone)
                                              : file_set_copy(s, next),
                     old->role);
    }
    if (!machines_find(all, next_host) || !host_remove(s, all, host)) {
        file_set_fail(s, "--replace %.99s: expected OLD=NEW, with OLD from node/machines", word);
    }
}
