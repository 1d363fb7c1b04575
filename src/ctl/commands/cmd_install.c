/*
 * cmd_install.c - puts a role's folder from `magpiectl init` into place: `magpiectl install`.
 *
 * It records each installed file in .NAME.installed, so that a later run recognizes edits.
 * Tested in t/system/ctl_install.py.
 */
#include "base/hash.h"
#include "base/lines.h"
#include "crypto/keyring.h"
#include "ctl/cli/profile.h"
#include "ctl/cli/server_request.h"
#include "ctl/commands/commands.h"
#include "ctl/setup/conf_text.h"
#include "ctl/setup/machines.h"
#include "ctl/setup/memory_share.h"
#include "ctl/setup/secrets.h"
#include "ctl/setup/teams.h"
#include "ctl/setup/unit_start.h"
#include "encoding/config_line.h"
#include "encoding/tar.h"
#include "settings/login_names.h"
#include "settings/pools_file.h"
#include <errno.h>
#include <pwd.h>
#include <stdlib.h>
#include <unistd.h>

#define GATEWAY_KEYS    "var/lib/magpied-gateway/tenant.keys"
/* The settings in the files of the packages. */
#define PACKAGE_NODE    "listen = 127.0.0.1\n"
#define PACKAGE_GATEWAY PACKAGE_NODE "threads = 1\nhttp = no\ncluster_commands = no\n"

struct install {
    struct file_set files; /* of this machine */
    const char *source;    /* the role's folder, or "-" for the archive */
    struct buf archive;
    const char *etc;          /* the directory for configurations, relative to the root */
    bool is_other_folder;     /* than that of the last run, judging by a gateway's configuration */
    const char *cure;         /* how to start anew on a machine that has another cluster's files */
    const char *cure_command; /* too long for the error text; may be NULL */
    bool is_plain;            /* the source has no secrets */
};

/* Returns a file of the source, or NULL. The paths of an archive never reach the file system. */
static const char *
source_find(struct install *in, const char *name)
{
    struct file_set *s = &in->files;
    struct slice rest = slice_of(in->archive.ptr, in->archive.len);
    const char *found = NULL;
    struct tar_file file;

    if (strcmp(in->source, "-") != 0) {
        return file_set_read(s, file_set_text(s, "%s/%s", in->source, name));
    }
    while (!s->error) {
        s->error = tar_take(&rest, &file, s->d);
        if (s->error || !file.name.ptr) {
            break;
        }
        if (slice_is(file.name, name)) {
            if (found) {
                file_set_fail(s, "the archive has more than one role's folder");
            }
            found = file_set_decode(s, name, file.content);
        }
    }
    return found;
}

/* The same for a file that must exist. Never returns NULL. */
static const char *
source_need(struct install *in, const char *name)
{
    const char *text = source_find(in, name);

    if (!text || text[0] == '\0') {
        file_set_fail(&in->files, "%.99s has no %s; name a role's folder from init", in->source,
                      name);
        return "";
    }
    return text;
}

static const char *
record_name(struct install *in, const char *name)
{
    return file_set_text(&in->files, "%s/.%s.installed", in->etc, name);
}

/* A secret is recorded by its hash, so that it has no second copy. */
static const char *
record_of(struct file_set *s, const char *text, enum file_set_access access)
{
    unsigned long long hash = hash_bytes(text, strlen(text));

    return access == FILE_SET_PUBLIC ? text : file_set_text(s, "%016llx\n", hash);
}

/* Installs a file. An edited file stays; that is an error if the source has changed too. */
static void
text_install(struct install *in, const char *name, const char *text, enum file_set_access access)
{
    struct file_set *s = &in->files;
    const char *target = file_set_text(s, "%s/%s", in->etc, name);
    const char *present = file_set_get(s, target);
    const char *record = file_set_get(s, record_name(in, name));
    bool is_edited = present && (!record || strcmp(record_of(s, present, access), record) != 0);
    bool source_has_changed = !record || strcmp(record_of(s, text, access), record) != 0;

    if (!is_edited) {
        file_set_put(s, target, text, access);
    } else if (source_has_changed && strcmp(present, text) != 0) {
        file_set_fail(s,
                      "%s/%s has edits; copy them into the folder's file, and move this one away",
                      s->root, target);
    }
    file_set_put(s, record_name(in, name), record_of(s, text, access), FILE_SET_RECORD);
}

static void
file_install(struct install *in, const char *name, enum file_set_access access)
{
    text_install(in, name, source_need(in, name), access);
}

static bool
conf_has(const char *text, const struct config_line *wanted)
{
    struct config_line line;

    for (struct slice rest = file_set_slice(text); rest.len > 0;) {
        if (!config_line_parse(lines_take(&rest), CONFIG_LINE_ANYWHERE, &line, NULL) &&
            config_line_is_name(line.name, wanted->name) && slice_eq(line.value, wanted->value)) {
            return true;
        }
    }
    return false;
}

/* True if each setting of old is in text too, or in the file of the package. */
static bool
conf_is_replaceable(const char *old, const char *text, const char *package)
{
    struct config_line line;

    for (struct slice rest = file_set_slice(old); rest.len > 0;) {
        if (config_line_parse(lines_take(&rest), CONFIG_LINE_ANYWHERE, &line, NULL) ||
            (line.entry.len > 0 && !conf_has(text, &line) && !conf_has(package, &line))) {
            return false;
        }
    }
    return true;
}

/* Installs a configuration. The first run replaces that of a package, and saves it as NAME.old. */
static void
conf_install(struct install *in, const char *name, const char *text, const char *package)
{
    struct file_set *s = &in->files;
    const char *target = file_set_text(s, "%s/%s", in->etc, name), *old = file_set_get(s, target);
    bool is_first_run = !file_set_get(s, record_name(in, name));

    if (is_first_run && old && strcmp(old, text) != 0 && conf_is_replaceable(old, text, package)) {
        file_set_put(s, file_set_text(s, "%s.old", target), old, FILE_SET_PRIVATE);
        file_set_put(s, target, text, FILE_SET_PUBLIC);
    }
    text_install(in, name, text, FILE_SET_PUBLIC);
}

static void
other_cluster_fail(struct install *in, const char *name)
{
    if (in->cure_command && !in->files.error) {
        fprintf(stderr, "    %s\n", in->cure_command);
    }
    file_set_fail(&in->files, "%s/%s is of another cluster; %s", in->files.root, name, in->cure);
}

/* Decides between two different key files. The service rewrites its file at each rotation, so only
 * a later rotation replaces it. A file without a stamp may have replaced a stolen key. */
static void
keys_choose(struct install *in, const char *target, const char *text, usec_t own, usec_t offered)
{
    struct file_set *s = &in->files;
    const char *why =
        own > offered
            ? "the folder's keys are outdated, so a new machine cannot join: " SECRETS_FOLDER_UPDATE
            : "it was made by hand";

    if (in->is_other_folder || (own > 0 && offered == own)) {
        other_cluster_fail(in, target);
    } else if (own > 0 && offered > own) {
        file_set_put(s, target, text, FILE_SET_STATE);
    } else {
        file_set_notify(s,
                        file_set_text(s,
                                      "kept %s/%s; %s. If the folder is of a new cluster, or the "
                                      "service cannot join, remove this file and install again",
                                      s->root, target, why));
    }
}

static void
keys_install(struct install *in, const char *name, const char *target)
{
    struct file_set *s = &in->files;
    const char *text = source_need(in, name), *present = file_set_get(s, target);
    struct keyring offered = { 0 }, own = { 0 };

    if (keyring_parse(file_set_slice(text), &offered, NULL)) {
        file_set_fail(s, "%s is not a key file", name);
    } else if (!present) {
        file_set_put(s, target, text, FILE_SET_STATE);
    } else if (keyring_parse(file_set_slice(present), &own, NULL)) {
        file_set_fail(s, "%s/%s is not a key file; move it away", s->root, target);
    } else if (own.tenant[0] != '\0' && strcmp(own.tenant, offered.tenant) != 0) {
        file_set_fail(s,
                      "%s/%s is of another team; remove that file, and install again with --start",
                      s->root, target);
    } else if (keyring_digest(&own) != keyring_digest(&offered)) {
        keys_choose(in, target, text, own.stamp, offered.stamp);
    }
}

/* True if an earlier run has installed another cluster. ca is NULL for a plain one. */
static bool
has_other_cluster(struct install *in, const char *ca)
{
    const char *earlier = file_set_get(&in->files, record_name(in, "ca.pem"));

    if (!earlier) {
        return ca && file_set_get(&in->files, record_name(in, PROFILE_NAME));
    }
    /* While a CA is replaced, one of the two files has both certificates. */
    return !ca || (!strstr(earlier, ca) && !strstr(ca, earlier));
}

static void
profile_install(struct install *in)
{
    if (has_other_cluster(in, in->is_plain ? NULL : source_need(in, "ca.pem"))) {
        other_cluster_fail(in, in->etc);
    }
    if (!in->is_plain) {
        file_install(in, "ca.pem", FILE_SET_PUBLIC);
        file_install(in, "password", FILE_SET_PRIVATE);
    }
    conf_install(in, PROFILE_NAME, source_need(in, PROFILE_NAME), "");
}

/* Protects the first start against a lost line, as the service does for later ones
 * (daemon/known_guards.h). Call after keys_install(), which creates the folder. */
static void
guard_install(struct install *in, const char *conf_name, const char *path)
{
    if (!file_set_get(&in->files, record_name(in, conf_name))) {
        file_set_put(&in->files, path, SETTINGS_HAD_TEXT, FILE_SET_RECORD);
    }
}

static bool
users_have(const char *users, struct slice name)
{
    for (struct slice rest = file_set_slice(users); rest.len > 0;) {
        if (slice_eq(name, login_names_of_line(lines_take(&rest)))) {
            return true;
        }
    }
    return false;
}

/* A tenant without a login is valid: the login may be revoked, or the tenant may use only a key. */
static void
pools_check(struct install *in, const struct settings *set, const char *users)
{
    struct file_set *s = &in->files;
    struct pools_file file = { .text = file_set_slice(source_need(in, "pools")),
                               .write_levels = set->cluster.write_levels,
                               .write_level = (enum write_level)set->cluster.write_level };
    struct pools *pools = pools_file_parse(&file);

    if (!pools || file.errors > 0) {
        file_set_fail(s, "pools: %s", pools ? file.first.text : "out of memory");
    }
    for (unsigned i = 0; pools && users && i < pools->tenant_count; i++) {
        if (!users_have(users, pools->tenant[i].name)) {
            file_set_notify(s, file_set_text(s,
                                             "warning: pools names the unknown user %s; if that is "
                                             "misspelled, the team loses its keys on all nodes",
                                             file_set_copy(s, pools->tenant[i].name)));
        }
    }
    pools_free(pools);
}

/* True if the unit gets further settings from this file, relative to the root. */
static bool
has_variables(struct file_set *s, const char *path)
{
    for (struct slice rest = file_set_slice(file_set_get(s, path)); rest.len > 0;) {
        if (slice_starts(lines_trim(lines_take(&rest)), SLICE("MAGPIE_"))) {
            return true;
        }
    }
    return false;
}

/* Checks the combination of the settings.  The unit's variables may yet make it valid. */
static void
conf_check(struct file_set *s, const char *unit, const struct settings *set)
{
    struct err_detail why;

    if (!settings_check(set, &why) && !settings_refuse(set, &why)) {
        return;
    }
    if (has_variables(s, file_set_text(s, "etc/default/%s", unit))) {
        file_set_notify(s, file_set_text(s, "warning: %s needs /etc/default/%s to start: %s", unit,
                                         unit, why.text));
    } else {
        file_set_fail(s, "%s would not start: %.180s", unit, why.text);
    }
}

/* Refuses files that a running node would ignore, and that would then keep it from restarting. */
static void
member_check(struct install *in, const struct settings *set)
{
    const char *users = in->is_plain ? NULL : source_need(in, "users");
    struct err_detail why;

    conf_check(&in->files, "magpied", set);
    if (users && set->auth.auth_file[0] != '\0' &&
        login_names_check_file(file_set_slice(users), &why)) {
        file_set_fail(&in->files, "users: %s", why.text);
    }
    if (set->cluster.pools_file[0] != '\0') {
        pools_check(in, set, users);
    }
}

/* Warns of files that the configuration names in vain.  Another tool may yet bring them. */
static void
paths_check(struct file_set *s, const char *conf)
{
    static const enum setting_id named[] = { SETTING_pools_file, SETTING_auth_file,
                                             SETTING_tls_cert, SETTING_tls_key,
                                             SETTING_cluster_keys };

    for (size_t i = 0; i < sizeof named / sizeof *named; i++) {
        const char *path = conf_text_value(s, conf, named[i]);

        if (path && path[0] == '/' && access(file_set_text(s, "%s%s", s->root, path), F_OK) != 0 &&
            errno == ENOENT && !file_set_get(s, path + 1)) {
            file_set_notify(
                s, file_set_text(s, "warning: %s is missing, so the service cannot start", path));
        }
    }
}

/* Installs a node or a witness. host is NULL if it was not given. */
static void
member_install(struct install *in, const char *conf, const char *host)
{
    struct file_set *s = &in->files;
    const struct settings *set = conf_text_parse(s, "magpie.conf", conf);
    enum machine_role role = set->cluster.witness ? MACHINE_WITNESS : MACHINE_NODE;
    const char *guard =
        file_set_text(s, "var/lib/magpie/." SETTINGS_HAD_LOGINS, (long long)set->net.port);
    struct machines all = { 0 };

    member_check(in, set);
    machines_parse(&all, s, source_need(in, "machines"));
    const struct machine *own = host ? machines_find(&all, host) : machines_find_own(&all, role);

    if (!own || own->role != role) {
        file_set_fail(s, "after the folder, name this %s's address as it is in the file machines",
                      machines_role_name(role));
        return;
    }
    in->cure = "to delete that cluster with its data, first run the command above on all of its "
               "nodes, and then install again";
    in->cure_command =
        file_set_text(s,
                      "systemctl stop magpied; rm -rf %s/var/lib/magpie; find "
                      "%s/etc/magpie -maxdepth 1 -type f ! -name '*gateway*' -delete",
                      s->root, s->root);
    profile_install(in);
    if (!in->is_plain) {
        keys_install(in, "cluster.keys", "var/lib/magpie/.cluster.keys");
        file_install(in, "node.key", FILE_SET_SERVICE);
        file_install(in, "node.pem", FILE_SET_PUBLIC);
        file_install(in, "users", FILE_SET_SERVICE);
        guard_install(in, "magpie.conf", guard);
    }
    if (conf_text_value(s, conf, SETTING_pools_file)) {
        file_install(in, "pools", FILE_SET_PUBLIC);
    }
    if (source_find(in, "region.password")) {
        file_install(in, "region.password", FILE_SET_SERVICE);
        file_install(in, "region-ca.pem", FILE_SET_PUBLIC);
    }
    paths_check(s, conf);
    conf = memory_share_apply(s, conf);
    if (own->zone) {
        conf = file_set_text(s, "zone = %s\n%s", own->zone, conf);
    }
    conf_install(in, "magpie.conf", file_set_text(s, "host = %s\n%s", own->host, conf),
                 PACKAGE_NODE);
}

static bool
lists_overlap(const char *a, const char *b)
{
    for (struct slice rest = file_set_slice(a); rest.len > 0;) {
        struct slice one = lines_trim(slice_take(&rest, ','));

        for (struct slice others = file_set_slice(b); others.len > 0;) {
            if (slice_eq(one, lines_trim(slice_take(&others, ',')))) {
                return true;
            }
        }
    }
    return false;
}

/* A gateway has no certificate that would name its cluster. A folder of an older init has no mark
 * either, so the seeds count too. earlier is NULL in the first run. */
static bool
gateway_conf_is_of_other_folder(struct file_set *s, const char *earlier, const char *conf)
{
    const char *seeds = conf_text_value(s, earlier, SETTING_join);
    const char *mark = strstr(conf, TEAMS_CLUSTER_MARK);

    if (earlier && mark &&
        !strstr(earlier, file_set_copy(s, slice_before(file_set_slice(mark), '\n')))) {
        return true;
    }
    return seeds && !lists_overlap(seeds, conf_text_value(s, conf, SETTING_join));
}

static void
gateway_install(struct install *in, const char *conf, bool starts)
{
    struct file_set *s = &in->files;
    const char *node_conf = starts ? file_set_get(s, "etc/magpie/magpie.conf") : NULL;
    const char *earlier = file_set_get(s, record_name(in, "magpied-gateway.conf"));
    const char *keys = file_set_get(s, GATEWAY_KEYS);
    const struct settings *set = conf_text_parse(
        s, "magpied-gateway.conf", file_set_text(s, "%s\nweight = 0\nrequire_join = yes\n", conf));
    long long port = set->net.port;

    conf_check(s, "magpied-gateway", set); /* with the options of its unit */
    if (conf_text_value(s, node_conf, SETTING_join)) {
        file_set_fail(s, "--start would stop this machine's node; leave it out");
    }
    in->cure = "to change this gateway, remove that file, and install again with --start";
    in->is_other_folder = gateway_conf_is_of_other_folder(s, earlier, conf);
    if (!in->is_plain) {
        keys_install(in, "tenant.keys", GATEWAY_KEYS);
    } else if (keys) {
        other_cluster_fail(in, GATEWAY_KEYS);
    }
    if (keys && earlier && strcmp(earlier, conf) == 0 &&
        strcmp(keys, source_need(in, "tenant.keys")) == 0) {
        file_set_notify(s,
                        "the gateway has these files already; if it has missed a key rotation, "
                        "the folder is outdated too: " SECRETS_FOLDER_UPDATE ", and install again");
    }
    /* A folder of an older init, which has no mark, may lack listen on purpose. */
    if (strstr(conf, TEAMS_CLUSTER_MARK)) {
        guard_install(in, "magpied-gateway.conf",
                      file_set_text(s, "var/lib/magpied-gateway/." SETTINGS_HAD_LOOPBACK, port));
    }
    paths_check(s, conf);
    conf_install(in, "magpied-gateway.conf", conf, PACKAGE_GATEWAY);
}

/* Installs the profile for the user that runs this program. */
static void
operator_install(struct install *in)
{
    char folder[PATH_MAX];

    source_need(in, PROFILE_NAME);
    if (!profile_own_folder(folder) || folder[0] != '/') {
        file_set_fail(&in->files, "HOME is not set to an absolute path");
        return;
    }
    in->etc = file_set_text(&in->files, "%s", folder + 1);
    in->cure = "remove that directory and install again, or keep both clusters: set "
               "MAGPIECTL_PROFILE to the path of the new folder's " PROFILE_NAME;
    profile_install(in);
}

err_t
cmd_install_run(struct subcommand_call *c, enum subcommand_exit *ret, struct err_detail *d)
{
    const struct passwd *service = geteuid() == 0 ? getpwnam("magpie") : NULL;
    const char *root = getenv("DESTDIR");
    struct install in = { .source = c->argv[0], .etc = "etc/magpie" };
    bool starts = (c->given & SUBCOMMAND_START) != 0;

    (void)ret;
    in.files = (struct file_set){ .root = root ? root : "", .folder_mode = 0755, .d = d };
    in.files.service_uid = service ? service->pw_uid : getuid();
    in.files.service_gid = service ? service->pw_gid : getgid();
    if (strcmp(in.source, "-") == 0) {
        in.files.error = server_request_path("-", &in.archive, d);
    }
    bool is_member = source_find(&in, "magpie.conf") != NULL;
    bool has_service = source_find(&in, "magpied-gateway.conf") || is_member;

    in.is_plain = source_find(&in, SECRETS_PLAIN) != NULL;
    if (is_member) {
        member_install(&in, source_need(&in, "magpie.conf"), c->argc > 1 ? c->argv[1] : NULL);
    } else if (has_service) {
        gateway_install(&in, source_need(&in, "magpied-gateway.conf"), starts);
    } else {
        operator_install(&in);
    }
    if (has_service && !service && in.files.root[0] == '\0') {
        file_set_fail(&in.files, "run this as root, on a machine that has the user magpie");
    }
    err_t e = file_set_commit(&in.files, (c->given & SUBCOMMAND_JSON) != 0);

    buf_free(&in.archive);
    if (!e && starts && has_service) {
        return unit_start(is_member ? UNIT_START_MEMBER : UNIT_START_GATEWAY, d);
    }
    return e;
}
