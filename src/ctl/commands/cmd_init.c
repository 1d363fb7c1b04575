/*
 * cmd_init.c - writes a folder of files for each role of a secure cluster: `magpiectl init`.
 *
 * A run creates the files and appends the lines that are missing. So the same command completes an
 * interrupted run. Tested in t/system/ctl_init.py and t/cluster/init.py.
 */
#include "ctl/cli/profile.h"
#include "ctl/cli/server_request.h"
#include "ctl/commands/commands.h"
#include "ctl/setup/peers.h"
#include "ctl/setup/secrets.h"
#include "ctl/setup/teams.h"
#include "net/sockaddr.h"
#include "settings/settings.h"
#include <errno.h>
#include <fcntl.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#define SEEDS_MAX    7
#define QUORUM_NODES 3 /* fewer nodes have no majority after a failure */
#define PORT_MAX     (UINT16_MAX - SETTINGS_CLUSTER_OFFSET)
#define NODE_CONF    "node/magpie.conf"

struct init {
    struct file_set files;
    struct machines machines;
    struct peers_own region;
    uint32_t port;     /* for clients */
    const char *seeds; /* the value of the setting join */
};

static const char *
node_setting(struct file_set *s, const char *name)
{
    return file_set_value(s, file_set_get(s, NODE_CONF), name, '=');
}

static void
port_choose(struct init *init, const char *given)
{
    const char *earlier = node_setting(&init->files, "port");

    if (earlier && given && strcmp(earlier, given) != 0) {
        file_set_fail(&init->files, "--port: the nodes have another port");
    }
    if (server_request_number(earlier ? earlier : given, "port", 1, PORT_MAX, TEXT_CLIENT_PORT,
                              &init->port, NULL)) {
        file_set_fail(&init->files, "--port: expected a number from 1 to %d", PORT_MAX);
    }
}

/* Lists the machines of earlier runs and of this one. The first nodes are the seeds. */
static void
machines_collect(struct init *init, const struct subcommand_call *c)
{
    struct file_set *s = &init->files;
    struct machines *all = &init->machines;
    unsigned seed_count = 0;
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
    for (unsigned i = 0; i < all->count && seed_count < SEEDS_MAX; i++) {
        if (all->machine[i].role == MACHINE_NODE) {
            word = machines_address(s, &all->machine[i], init->port + SETTINGS_CLUSTER_OFFSET);
            init->seeds = seed_count == 0 ? word : file_set_text(s, "%s,%s", init->seeds, word);
            seed_count++;
        }
    }
}

/* Adds the settings that sessions need; with needs_quorum, those for locks or a witness. */
static void
durability_add(struct init *init, bool needs_quorum)
{
    struct file_set *s = &init->files;

    if (!node_setting(s, "data_dir")) {
        file_set_append(s, NODE_CONF, "data_dir = /var/lib/magpie");
    }
    if (needs_quorum && init->machines.node_count >= QUORUM_NODES && !node_setting(s, "replicas")) {
        file_set_append(s, NODE_CONF, "replicas = 3");
    }
}

/* Adds a server to a profile, unless it is there or the operator has commented it out. */
static void
server_add(struct file_set *s, const char *profile, const char *address)
{
    const char *line = file_set_text(s, "server = %s", address);
    const char *text = file_set_create(s, profile, "");

    if (!file_set_has_line(text, line) &&
        !file_set_has_line(text, file_set_text(s, "# %s", line))) {
        file_set_append(s, profile, line);
    }
}

/* Writes a role's profile of magpiectl. That of a member starts with the member itself. */
static void
profile_write(struct init *init, const char *role, bool is_member)
{
    struct file_set *s = &init->files;
    const char *profile = file_set_text(s, "%s/" PROFILE_NAME, role);
    const char *password = file_set_text(s, "%s\n", secrets_add_login(s, "admin"));
    const char *ca = file_set_create(s, "node/ca.pem", "");

    file_set_create(s, file_set_text(s, "%s/ca.pem", role), ca);
    file_set_create(s, file_set_text(s, "%s/password", role), password);
    file_set_create(s, profile,
                    "# The profile of magpiectl(1). Its login goes only to these servers.\n"
                    "tls = yes\nca = ca.pem\nuser = admin\npassword_file = password\n");
    if (is_member) {
        server_add(s, profile, file_set_text(s, "127.0.0.1:%u", init->port));
    }
    for (unsigned i = 0; i < init->machines.count; i++) {
        server_add(s, profile, machines_address(s, &init->machines.machine[i], init->port));
    }
}

/* Writes the profile and the configuration of a node or a witness. */
static void
member_write(struct init *init, const char *role, const char *own_settings)
{
    struct file_set *s = &init->files;
    const char *conf = file_set_text(
        s,
        "# A %s of a secure cluster; see magpie.conf(5).\njoin = %s\nport = %u\n%s\n"
        "cluster_keys = /var/lib/magpie/.cluster.keys\ntls = yes\n"
        "tls_cert = /etc/magpie/node.pem\ntls_key = /etc/magpie/node.key\n"
        "auth_file = /etc/magpie/users\noperators = admin\n"
        "# Operators may change the cluster from any machine.\ncluster_commands = yes\n",
        role, init->seeds, init->port, own_settings);

    profile_write(init, role, true);
    file_set_create(s, file_set_text(s, "%s/magpie.conf", role), conf);
}

static void
witness_write(struct init *init)
{
    struct file_set *s = &init->files;

    secrets_share_with_witness(s);
    file_set_create(s, "witness/machines", file_set_create(s, "node/machines", ""));
    if (!file_set_get(s, "witness/magpie.conf")) {
        durability_add(init, true);
    }
    member_write(init, "witness", "witness = yes\ndata_dir = /var/lib/magpie");
}

static void
teams_write(struct init *init, const struct subcommand_call *c)
{
    struct file_set *s = &init->files;
    const char *word, *earlier = file_set_get(s, "node/pools");

    /* A team with its own prefix shares its keys with "default", so it comes after that team. */
    for (int has_prefix = 0; has_prefix <= 1; has_prefix++) {
        for (unsigned at = 0; (word = subcommand_next_value(c, "team", &at));) {
            if ((strchr(word, '=') != NULL) == has_prefix) {
                teams_add(s, word, init->seeds);
            }
        }
    }
    /* The second condition completes a run that was interrupted after the pools. */
    if (!file_set_get(s, "node/pools") ||
        file_set_value(s, file_set_get(s, "node/users"), TEAMS_DEFAULT, ':')) {
        teams_add(s, TEAMS_DEFAULT, init->seeds);
    }
    for (unsigned at = 0; (word = subcommand_next_value(c, "sessions", &at));) {
        if (teams_add_prefix(s, word, TEAMS_SESSIONS)) {
            durability_add(init, false);
        }
    }
    for (unsigned at = 0; (word = subcommand_next_value(c, "locks", &at));) {
        if (init->machines.node_count < QUORUM_NODES) {
            file_set_fail(s, "locks need three nodes or more");
        } else if (teams_add_prefix(s, word, TEAMS_LOCKS)) {
            durability_add(init, true);
        }
    }
    if (init->region.name) {
        teams_send_sessions(s, init->region.is_new ? NULL : earlier);
    }
    for (unsigned at = 0; (word = subcommand_next_value(c, "deletes", &at));) {
        teams_send_deletes(s, word);
    }
    teams_finish(s);
}

static err_t
folder_write(const struct subcommand_call *c, struct err_detail *d)
{
    struct init init = { .files = { .root = c->argv[0], .folder_mode = 0700, .d = d },
                         .seeds = "" };

    port_choose(&init, c->port);
    machines_collect(&init, c);
    init.region = peers_find_own(&init.files, c);
    secrets_create(&init.files, &init.machines, init.region.host,
                   (c->given & SUBCOMMAND_RENEW) != 0);
    member_write(&init, "node", "memory_limit = auto\npools_file = /etc/magpie/pools");
    teams_write(&init, c);
    if (init.machines.count > init.machines.node_count) {
        witness_write(&init);
    }
    profile_write(&init, "operator", false);
    peers_write(&init.files, &init.region, c);
    return file_set_commit(&init.files, (c->given & SUBCOMMAND_JSON) != 0);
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
