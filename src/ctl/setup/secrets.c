#include "ctl/setup/secrets.h"
#include "crypto/keyring.h"
#include "ctl/setup/certificate.h"
#include "net/sockaddr.h"
#include <sys/random.h>

/* Starts a line before our certificates, which lists their names. PEM readers skip that line. */
#define OWN_MARK "For "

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

void
secrets_derive_keys(struct file_set *s, const char *name, const char *team)
{
    struct keyring cluster, derived, old;

    if (!keys_read(s, "node/cluster.keys", &cluster)) {
        return;
    }
    derived = cluster;
    if (team && !keyring_derive(&cluster, team, &derived)) {
        file_set_fail(s, "node/cluster.keys must be the key file of a node");
    } else if (!keys_read(s, name, &old) || old.stamp < cluster.stamp) {
        keys_write(s, name, &derived);
    }
}

const char *
secrets_add_login(struct file_set *s, const char *user)
{
    const char *password = file_set_value(s, file_set_get(s, "node/users"), user, ':');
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

    if (old && has_ca && !renews && file_set_has_line(old, mark)) {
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
