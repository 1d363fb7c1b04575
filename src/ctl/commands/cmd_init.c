/*
 * cmd_init.c - writes a folder of files for each role of a cluster: `magpiectl init`.
 *
 * A run creates the files and appends the lines that are missing. Then it removes what its options
 * name. So the same command completes an interrupted run.
 * Tested in t/system/ctl_init.py and t/cluster/init.py.
 */
#include "base/lines.h"
#include "ctl/cli/profile.h"
#include "ctl/cli/server_request.h"
#include "ctl/commands/commands.h"
#include "ctl/setup/conf_text.h"
#include "ctl/setup/machine_removal.h"
#include "ctl/setup/peers.h"
#include "ctl/setup/reserves.h"
#include "ctl/setup/secrets.h"
#include "ctl/setup/team_removal.h"
#include "ctl/setup/teams.h"
#include "net/sockaddr.h"
#include "settings/settings.h"
#include <errno.h>
#include <fcntl.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#define QUORUM_NODES 3 /* fewer nodes have no majority after a failure */
#define PORT_MAX     (UINT16_MAX - SETTINGS_CLUSTER_OFFSET)

struct init {
    struct file_set files;
    struct machines machines;
    struct peers_own region;
    const char *cluster; /* the lines by which a new role finds the nodes */
    bool is_plain;
};

static bool
option_is_given(const struct subcommand_call *c, const char *name)
{
    unsigned at = 0;

    return subcommand_next_value(c, name, &at) != NULL;
}

/* The first run decides whether the cluster is plain. */
static void
security_choose(struct init *init, const struct subcommand_call *c)
{
    static const char *const secure_options[] = { "team",   "remove-team", "replace-team",
                                                  "region", "peer",        "deletes" };
    struct file_set *s = &init->files;

    init->is_plain = option_is_given(c, "plain") || secrets_is_plain(s);
    if (!init->is_plain) {
        return;
    }
    if (file_set_get(s, "node/cluster.keys") ||
        (!secrets_is_plain(s) && file_set_get(s, CONF_TEXT_NODE))) {
        file_set_fail(s, "--plain: %.150s has a secure cluster; name a new folder", s->root);
    }
    const char *refused = (c->given & SUBCOMMAND_RENEW) != 0 ? "renew" : NULL;

    for (size_t i = 0; i < sizeof secure_options / sizeof *secure_options; i++) {
        refused = option_is_given(c, secure_options[i]) ? secure_options[i] : refused;
    }
    if (refused) {
        file_set_fail(s, "--%s needs a secure cluster; name a new folder, without --plain",
                      refused);
    }
    secrets_mark_plain(s, "node");
}

static void
ports_choose(struct init *init, const char *given)
{
    struct file_set *s = &init->files;
    const struct settings *node =
        conf_text_parse(s, CONF_TEXT_NODE, file_set_get(s, CONF_TEXT_NODE));
    uint32_t port = 0;

    if (server_request_number(given, "port", 1, PORT_MAX, TEXT_CLIENT_PORT, &port, NULL)) {
        file_set_fail(s, "--port: expected a number from 1 to %d", PORT_MAX);
    }
    if (conf_text_node_value(s, SETTING_port)) {
        if (given && node->net.port != port) {
            file_set_fail(s, "--port: the nodes have another port");
        }
        port = node->net.port > 0 ? (uint32_t)node->net.port : 0;
    }
    init->machines.port = port;
    init->machines.cluster_port = settings_cluster_port(node, port);
    if (port == 0 || init->machines.cluster_port == 0) {
        file_set_fail(s, CONF_TEXT_NODE ": port and cluster_port must be fixed ports");
    }
}

static bool
has_locks(struct file_set *s)
{
    struct pools *pools = pools_text_read(s);
    bool has_quorum = pools && (pools->levels >> WRITE_LEVEL_QUORUM & 1) != 0;

    pools_free(pools);
    return has_quorum;
}

/* Lists the machines of earlier runs and of this one. */
static void
machines_collect(struct init *init, const struct subcommand_call *c)
{
    struct file_set *s = &init->files;
    struct machines *all = &init->machines;
    const char *word;

    machines_parse(all, s, file_set_get(s, "node/machines"));
    for (int i = 1; i < c->argc; i++) {
        machines_add(all, s, c->argv[i], MACHINE_NODE);
    }
    for (unsigned at = 0; (word = subcommand_next_value(c, "witness", &at));) {
        machines_add(all, s, word, MACHINE_WITNESS);
    }
    if (all->node_count == 0) {
        file_set_fail(s, "name the nodes after the folder");
    }
    bool had_quorum = all->node_count >= QUORUM_NODES;

    for (unsigned at = 0; (word = subcommand_next_value(c, "replace", &at));) {
        machine_removal_replace(s, all, word);
    }
    for (unsigned at = 0; (word = subcommand_next_value(c, "remove", &at));) {
        machine_removal_remove(s, all, word);
    }
    if (had_quorum && all->node_count < QUORUM_NODES && has_locks(s)) {
        file_set_fail(s, "locks need three nodes or more; use --replace, or add a node first");
    }
}

/* The first nodes are the seeds. */
static const char *
cluster_lines(struct init *init)
{
    struct file_set *s = &init->files;
    const struct machines *all = &init->machines;
    const char *lines = "join =", *name = conf_text_node_value(s, SETTING_cluster_name);
    unsigned count = 0;

    for (const struct machine *m = all->machine; m < all->machine + all->count; m++) {
        if (m->role == MACHINE_NODE && count < MACHINES_SEEDS_MAX) {
            lines = file_set_text(s, "%s%c%s", lines, count++ == 0 ? ' ' : ',',
                                  machines_address(s, m->host, all->cluster_port));
        }
    }
    return name ? file_set_text(s, "%s\ncluster_name = \"%s\"\n", lines, name)
                : file_set_text(s, "%s\n", lines);
}

/* Adds the settings that sessions need; with needs_quorum, those for locks or a witness. */
static void
durability_add(struct init *init, bool needs_quorum)
{
    struct file_set *s = &init->files;

    /* A node cannot have both. */
    if (!conf_text_node_value(s, SETTING_data_dir) &&
        !conf_text_node_value(s, SETTING_memory_file)) {
        conf_text_node_assign(s, SETTING_data_dir, "/var/lib/magpie");
    }
    if (needs_quorum && init->machines.node_count >= QUORUM_NODES &&
        !conf_text_node_value(s, SETTING_replicas)) {
        conf_text_node_assign(s, SETTING_replicas, "3");
    }
}

/* Adds a server to a profile, unless it is there or the operator has commented it out. */
static void
server_add(struct file_set *s, const char *profile, const char *address)
{
    for (struct slice rest = file_set_slice(file_set_get(s, profile)); rest.len > 0;) {
        struct slice line = lines_trim(lines_take(&rest));

        while (slice_starts(line, SLICE("#"))) {
            line = slice_from(line, 1);
        }
        if (profile_line_has_server(line, address)) {
            return;
        }
    }
    file_set_append(s, profile, file_set_text(s, "server = %s", address));
}

/* Writes a role's profile of magpiectl. That of a member starts with the member itself. */
static void
profile_write(struct init *init, const char *role, bool is_member)
{
    struct file_set *s = &init->files;
    const struct machines *all = &init->machines;
    const char *profile = file_set_text(s, "%s/" PROFILE_NAME, role);

    if (init->is_plain) {
        secrets_mark_plain(s, role);
        file_set_create(s, profile, "# The profile of magpiectl(1).\n");
    } else {
        const char *password = file_set_text(s, "%s\n", secrets_add_login(s, "admin"));
        const char *ca = file_set_create(s, "node/ca.pem", "");

        file_set_create(s, file_set_text(s, "%s/ca.pem", role), ca);
        file_set_create(s, file_set_text(s, "%s/password", role), password);
        file_set_create(s, profile,
                        "# The profile of magpiectl(1). Its login goes only to these servers.\n"
                        "tls = yes\nca = ca.pem\nuser = admin\npassword_file = password\n");
    }
    if (is_member) {
        server_add(s, profile, machines_address(s, "127.0.0.1", all->port));
    }
    for (unsigned i = 0; i < all->count; i++) {
        server_add(s, profile, machines_address(s, all->machine[i].host, all->port));
    }
}

/* Writes the profile and the configuration of a node or a witness. */
static void
member_write(struct init *init, const char *role, const char *own_settings)
{
    static const char security[] =
        "cluster_keys = /var/lib/magpie/.cluster.keys\ntls = yes\n"
        "tls_cert = /etc/magpie/node.pem\ntls_key = /etc/magpie/node.key\n"
        "auth_file = /etc/magpie/users\noperators = admin\n"
        "# Operators may change the cluster from any machine.\ncluster_commands = yes\n";
    /* Without blanks, so that a script that looks for "join = " finds only the seeds. */
    static const char needs_seeds[] = "# Never start as a standalone server.\nrequire_join=yes\n";
    struct file_set *s = &init->files;
    const char *conf =
        file_set_text(s, "# A %s of a %s cluster; see magpie.conf(5).\n%sport = %u\n%s%s%s", role,
                      init->is_plain ? "plain" : "secure", init->cluster, init->machines.port,
                      own_settings, init->is_plain ? "" : security, needs_seeds);

    profile_write(init, role, true);
    file_set_create(s, file_set_text(s, "%s/magpie.conf", role), conf);
}

/* True if a copy of the list of machines has all witnesses, and no machine that has left. */
static bool
witness_list_is_current(struct init *init, const char *text)
{
    const struct machines *all = &init->machines;
    struct machines copy = { 0 };
    bool is_current = text != NULL;

    machines_parse(&copy, &init->files, text);
    for (const struct machine *m = copy.machine; m < copy.machine + copy.count; m++) {
        is_current &= machines_find(all, m->host) != NULL;
    }
    return is_current && copy.count - copy.node_count == all->count - all->node_count;
}

static void
witness_write(struct init *init)
{
    struct file_set *s = &init->files;

    if (!init->is_plain) {
        secrets_share_with_witness(s);
    }
    if (!witness_list_is_current(init, file_set_get(s, "witness/machines"))) {
        file_set_put(s, "witness/machines", file_set_create(s, "node/machines", ""),
                     FILE_SET_PRIVATE);
    }
    if (!file_set_get(s, "witness/magpie.conf")) {
        durability_add(init, true);
    }
    member_write(init, "witness", "witness = yes\ndata_dir = /var/lib/magpie\n");
}

static void
witness_remove(struct file_set *s)
{
    struct slice names = SLICE("cluster.keys node.key node.pem ca.pem users password machines "
                               "magpie.conf " PROFILE_NAME " " SECRETS_PLAIN);

    while (names.len > 0) {
        file_set_remove(s,
                        file_set_text(s, "witness/%s", file_set_copy(s, slice_take(&names, ' '))));
    }
}

static void
teams_collect(struct init *init, const struct subcommand_call *c)
{
    struct file_set *s = &init->files;
    const char *word;

    for (unsigned at = 0; (word = subcommand_next_value(c, "replace-team", &at));) {
        team_removal_replace(s, word);
    }
    /* A team with its own prefix shares its keys with "default", so it comes after that team. */
    for (int has_prefix = 0; has_prefix <= 1; has_prefix++) {
        for (unsigned at = 0; !s->error && (word = subcommand_next_value(c, "team", &at));) {
            if ((strchr(word, '=') != NULL) == has_prefix) {
                teams_add(s, word, init->cluster);
            }
        }
    }
    /* The second condition completes a run that was interrupted after the pools. */
    if (!file_set_get(s, POOLS_TEXT_FILE) || secrets_find_login(s, TEAMS_DEFAULT)) {
        teams_add(s, TEAMS_DEFAULT, init->cluster);
    }
    for (unsigned at = 0; (word = subcommand_next_value(c, "remove-team", &at));) {
        team_removal_remove(s, word);
    }
}

/* Adds the pools of sessions and locks. */
static void
prefixes_add(struct init *init, const struct subcommand_call *c)
{
    struct file_set *s = &init->files;
    bool is_added = false;
    const char *word;

    for (unsigned at = 0; (word = subcommand_next_value(c, "sessions", &at));) {
        if (teams_add_prefix(s, word, POOLS_TEXT_SESSIONS)) {
            durability_add(init, false);
            is_added = true;
        }
    }
    for (unsigned at = 0; (word = subcommand_next_value(c, "locks", &at));) {
        if (init->machines.node_count < QUORUM_NODES) {
            file_set_fail(s, "locks need three nodes or more");
        } else if (teams_add_prefix(s, word, POOLS_TEXT_LOCKS)) {
            durability_add(init, true);
            is_added = true;
        }
    }
    if (is_added && init->is_plain && !conf_text_node_value(s, SETTING_pools_file)) {
        conf_text_node_assign(s, SETTING_pools_file, "/etc/magpie/pools");
    }
}

static void
pools_write(struct init *init, const struct subcommand_call *c)
{
    struct file_set *s = &init->files;
    const char *word, *earlier = file_set_get(s, POOLS_TEXT_FILE);

    if (init->is_plain) {
        teams_add_plain(s, init->cluster);
    } else {
        teams_collect(init, c);
    }
    prefixes_add(init, c);
    if (init->region.name) {
        teams_send_sessions(s, init->region.is_new ? NULL : earlier);
    }
    for (unsigned at = 0; (word = subcommand_next_value(c, "deletes", &at));) {
        teams_send_deletes(s, word);
    }
    teams_finish(s);
    reserves_report(s, earlier);
}

static err_t
folder_write(const struct subcommand_call *c, struct err_detail *d)
{
    struct init init = {
        .files = { .root = c->argv[0], .folder_mode = 0700, .refuses_empty = true, .d = d }
    };
    struct file_set *s = &init.files;

    security_choose(&init, c);
    ports_choose(&init, c->port);
    machines_collect(&init, c);
    init.cluster = cluster_lines(&init);
    if (!init.is_plain) {
        init.region = peers_find_own(s, c);
        secrets_create(s, &init.machines, init.region.host, (c->given & SUBCOMMAND_RENEW) != 0);
    }
    member_write(&init, "node",
                 init.is_plain ? "memory_limit = auto\n"
                               : "memory_limit = auto\npools_file = /etc/magpie/pools\n");
    pools_write(&init, c);
    if (init.machines.count > init.machines.node_count) {
        witness_write(&init);
    } else if (option_is_given(c, "remove")) {
        witness_remove(s);
    }
    profile_write(&init, "operator", false);
    if (!init.is_plain) {
        peers_write(s, &init.region, c);
        secrets_check_logins(s);
    }
    return file_set_commit(s, (c->given & SUBCOMMAND_JSON) != 0);
}

err_t
cmd_init_run(struct subcommand_call *c, enum subcommand_exit *ret, struct err_detail *d)
{
    const char *folder = c->argv[0];
    err_t e;

    (void)ret;
    if (folder[0] == '\0' || sockaddr_parse_ip(folder, NULL)) {
        return err_set(d, ERR_INVALID, "name a folder before the nodes");
    }
    bool is_new = mkdir(folder, 0700) == 0;
    int fd = is_new || errno == EEXIST ? open(folder, O_RDONLY | O_DIRECTORY | O_CLOEXEC) : -1;

    if (fd < 0) {
        return err_set(d, ERR_IO, "%s: %s", folder, strerror(errno));
    }
    /* Two runs would mix their secrets. A file system without locks is no reason to stop. */
    if (flock(fd, LOCK_EX | LOCK_NB) != 0 && errno == EWOULDBLOCK) {
        e = err_set(d, ERR_INUSE, "%s: another init is running; try again", folder);
    } else {
        e = folder_write(c, d);
        if (e && is_new) {
            (void)rmdir(folder); /* fails unless it is empty */
        }
    }
    close(fd);
    return e;
}
