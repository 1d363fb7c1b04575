#include "ctl/setup/secrets.h"
#include "base/lines.h"
#include "crypto/keyring.h"
#include "ctl/setup/certificate.h"
#include "net/sockaddr.h"
#include "settings/login_names.h"
#include <sys/random.h>

/* Starts a line before our certificates, which lists their names. PEM readers skip that line. */
#define REMOVED_TEAMS "removed-teams"
#define OWN_MARK      "For "

bool
secrets_is_plain(struct file_set *s)
{
    return file_set_get(s, "node/" SECRETS_PLAIN) != NULL;
}

void
secrets_mark_plain(struct file_set *s, const char *role)
{
    file_set_create(s, file_set_text(s, "%s/" SECRETS_PLAIN, role),
                    "From magpiectl init --plain: this cluster has no encryption and no logins.\n");
}

void
secrets_check_logins(struct file_set *s)
{
    struct err_detail why;

    if (login_names_check_file(file_set_slice(file_set_get(s, "node/users")), &why)) {
        file_set_fail(s, "node/users would be invalid: %.200s", why.text);
    }
}

static void
random_fill(struct file_set *s, void *bytes, size_t len)
{
    if (getrandom(bytes, len, 0) != (ssize_t)len) {
        file_set_fail(s, "the system has no random bytes");
    }
}

/* Returns false if the file is missing or invalid. */
static bool
keys_read(struct file_set *s, const char *name, struct keyring *ret)
{
    const char *text = file_set_get(s, name);

    if (text && keyring_parse(slice_of(text, strlen(text)), ret, NULL)) {
        file_set_fail(s, "%s is not a key file", name);
    }
    return text && !s->error;
}

static void
keys_write(struct file_set *s, const char *name, const struct keyring *ring)
{
    struct buf text = { 0 };

    if (!keyring_print(ring, &text)) {
        file_set_fail(s, "out of memory");
    }
    file_set_put(s, name, file_set_copy(s, slice_of(text.ptr, text.len)), FILE_SET_PRIVATE);
    buf_free(&text);
}

/* Returns the line of REMOVED_TEAMS for a team and the cluster key that is in use. */
static const char *
removal_line(struct file_set *s, const char *team, const struct keyring *cluster)
{
    return file_set_text(s, "%016llx %s", (unsigned long long)cluster->key[0].id, team);
}

static bool
removal_is_recorded(struct file_set *s, const char *line)
{
    const char *lines = file_set_get(s, REMOVED_TEAMS);

    return lines && strstr(lines, file_set_text(s, "%s\n", line));
}

void
secrets_retire_team(struct file_set *s, const char *team)
{
    struct keyring cluster;

    if (keys_read(s, "node/cluster.keys", &cluster) &&
        !removal_is_recorded(s, removal_line(s, team, &cluster))) {
        file_set_append(s, REMOVED_TEAMS, removal_line(s, team, &cluster));
    }
    file_set_notify(s, file_set_text(s,
                                     "the old gateways of %s would work again for a later team "
                                     "of that name; run magpiectl keys rotate before you reuse it",
                                     team));
}

void
secrets_derive_keys(struct file_set *s, const char *name, const char *team)
{
    struct keyring cluster, derived, old;

    if (!keys_read(s, "node/cluster.keys", &cluster)) {
        return;
    }
    if (team && !file_set_get(s, name) && removal_is_recorded(s, removal_line(s, team, &cluster))) {
        file_set_notify(s, file_set_text(s,
                                         "the gateways of the removed team %s will work again; "
                                         "to lock them out, do this before you install: run "
                                         "magpiectl keys rotate, " SECRETS_FOLDER_UPDATE,
                                         team));
    }
    derived = cluster;
    if (team && !keyring_derive(&cluster, team, &derived)) {
        file_set_fail(s, "node/cluster.keys must be the key file of a node");
    } else if (!keys_read(s, name, &old) || old.stamp < cluster.stamp) {
        keys_write(s, name, &derived);
    }
}

/* Returns the first line of a login; empty if there is none. */
static struct slice
login_line(const char *users, const char *user)
{
    for (struct slice rest = file_set_slice(users); rest.len > 0;) {
        struct slice line = lines_take(&rest), name = login_names_of_line(line);

        if (name.len > 0 && slice_is(name, user)) {
            return line;
        }
    }
    return SLICE("");
}

const char *
secrets_find_login(struct file_set *s, const char *user)
{
    struct slice line = login_line(file_set_get(s, "node/users"), user);

    return line.len > 0 ? file_set_copy(s, slice_from(line, strlen(user) + 1)) : NULL;
}

void
secrets_remove_login(struct file_set *s, const char *user)
{
    const char *users = file_set_create(s, "node/users", "");

    for (struct slice line; (line = login_line(users, user)).len > 0;) {
        users = file_set_cut_line(s, users, line);
    }
    file_set_put(s, "node/users", users, FILE_SET_PRIVATE);
}

const char *
secrets_add_login(struct file_set *s, const char *user)
{
    const char *password = secrets_find_login(s, user);
    unsigned long long bits[2] = { 0 };

    if (!password) {
        random_fill(s, bits, sizeof bits);
        password = file_set_text(s, "%016llx%016llx", bits[0], bits[1]);
        file_set_append(s, "node/users", file_set_text(s, "%s:%s", user, password));
    }
    return password;
}

static bool
certificate_is_foreign(const char *text)
{
    return text && strncmp(text, OWN_MARK, strlen(OWN_MARK)) != 0;
}

static const char *
name_append(struct file_set *s, const char *names, const char *host)
{
    return file_set_text(s, "%s,%s:%s", names, sockaddr_parse_ip(host, NULL) ? "IP" : "DNS", host);
}

static void
certificate_update(struct file_set *s, const struct machines *all, const char *front, bool renews)
{
    const char *old = file_set_get(s, "node/node.pem"), *names = "DNS:magpie,IP:127.0.0.1";
    bool has_ca = file_set_get(s, "node/ca.pem") != NULL;

    if (certificate_is_foreign(old)) {
        if (renews) {
            file_set_fail(s, "node/node.pem is not from init; renew it at its CA");
        }
        return;
    }
    for (const struct machine *m = all->machine; m < all->machine + all->count; m++) {
        names = name_append(s, names, m->host);
    }
    names = front ? name_append(s, names, front) : names;
    const char *mark = file_set_text(s, OWN_MARK "%s", names);
    struct slice rest = file_set_slice(old);

    if (has_ca && !renews && slice_is(lines_trim(lines_take(&rest)), mark)) {
        return;
    }
    if (has_ca && !file_set_get(s, "ca.key")) {
        file_set_fail(s, "ca.key is missing; put it back");
    }
    const char *ca_key = file_set_create(s, "ca.key", certificate_new_key(s));
    const char *ca = file_set_create(s, "node/ca.pem", certificate_new_ca(s, ca_key));
    const char *key = file_set_create(s, "node/node.key", certificate_new_key(s));
    const char *cert = certificate_new_server(s, key, names, ca, ca_key);

    file_set_put(s, "node/node.pem", file_set_text(s, "%s\n%s", mark, cert), FILE_SET_PRIVATE);
}

void
secrets_create(struct file_set *s, const struct machines *all, const char *front, bool renews)
{
    struct keyring ring = { 0 };
    uint8_t key[KEYRING_KEY] = { 0 };
    bool has_keys = keys_read(s, "node/cluster.keys", &ring);
    bool has_all = has_keys && file_set_get(s, "node/users") && file_set_get(s, "node/node.key");

    /* The pools are written after the secrets. So a secret was lost, and a new one would lock out
     * the machines that have the old one. */
    if (!has_all && file_set_get(s, "node/pools")) {
        file_set_fail(s,
                      "cluster.keys, node.key or users is missing in the folder node; put it back");
    }
    if (ring.tenant[0] != '\0') {
        file_set_fail(s, "node/cluster.keys must be the key file of a node");
    }
    if (!has_keys) {
        random_fill(s, key, sizeof key);
        (void)keyring_install(&ring, key, 0); /* an empty ring takes any key */
        keys_write(s, "node/cluster.keys", &ring);
    }
    certificate_update(s, all, front, renews);
}

void
secrets_share_with_witness(struct file_set *s)
{
    const char *key = file_set_get(s, "node/node.key"), *cert = file_set_get(s, "node/node.pem");
    const char *password = secrets_add_login(s, "admin");

    if (!key || !cert) {
        file_set_fail(s, "node.key or node.pem is missing in the folder node; put it back");
        return;
    }
    secrets_derive_keys(s, "witness/cluster.keys", NULL);
    file_set_create(s, "witness/users", file_set_text(s, "admin:%s\n", password));
    file_set_create(s, "witness/node.key", key);
    if (!certificate_is_foreign(file_set_get(s, "witness/node.pem"))) {
        file_set_put(s, "witness/node.pem", cert, FILE_SET_PRIVATE);
    }
}
