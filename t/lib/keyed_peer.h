/*
 * keyed_peer.h - sets up a peer's keyring file and authentication, for tests of the cluster port.
 */
#pragma once
#include "authority.h"
#include "daemon/peer/peer_auth.h"
#include "settings/settings.h"

#include <criterion/criterion.h>
#include <criterion/new/assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define KEY_ONE "AAECAwQFBgcICQoLDA0ODxAREhMUFRYXGBkaGxwdHh8=\n"
#define KEY_TWO "HxsaGRgXFhUUExIREA8ODQwLCgkIBwYFBAMCAQAAAAA=\n"

struct keyed_peer {
    struct settings   settings;
    struct peer_auth *peer_auth;
};

/* Gives all peers the same certificate. Call before keyed_peer_open(). */
static inline void
keyed_peer_certify(struct keyed_peer t[], int count)
{
    struct settings_cluster *s = &t[0].settings.cluster;
    struct authority_wish wish = { .name = "magpie", .days = 1 };
    struct authority *authority = authority_new("authority");

    strcpy(s->peer_ca, "/tmp/magpie-ca-XXXXXX");
    strcpy(s->peer_cert, "/tmp/magpie-cert-XXXXXX");
    cr_assert(zero(int, close(mkstemp(s->peer_ca)) | close(mkstemp(s->peer_cert))));
    authority_write(authority, s->peer_ca);
    authority_issue(authority, &wish, s->peer_cert);
    authority_free(authority);
    for (int i = 1; i < count; i++) {
        strcpy(t[i].settings.cluster.peer_ca, s->peer_ca);
        strcpy(t[i].settings.cluster.peer_cert, s->peer_cert);
    }
}

/* Removes the certificate files once the peers are open. */
static inline void
keyed_peer_forget(const struct keyed_peer *t)
{
    unlink(t->settings.cluster.peer_ca);
    unlink(t->settings.cluster.peer_cert);
}

/* text is the content of the keyring file, which is removed afterwards. */
static inline struct peer_auth *
keyed_peer_open(struct keyed_peer *t, const char *text, enum settings_encrypt encrypt)
{
    char *path = t->settings.cluster.cluster_keys;
    struct err_detail d = { "" };
    int fd;

    strcpy(path, "/tmp/magpie-keys-XXXXXX");
    strcpy(t->settings.cluster.cluster_name, "magpie");
    t->settings.cluster.cluster_encrypt = encrypt;
    fd = mkstemp(path);
    cr_assert(fd >= 0 && write(fd, text, strlen(text)) == (ssize_t)strlen(text));
    cr_assert(eq(int, peer_auth_open(&t->settings, &t->peer_auth, &d), ERR_OK), "%s", d.text);
    close(fd);
    unlink(path);
    return t->peer_auth;
}
