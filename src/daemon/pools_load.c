#include "daemon/pools_load.h"
#include "base/log.h"
#include "crypto/secret.h"
#include "daemon/os/input_file.h"
#include "daemon/os/small_file.h"
#include "node/auth/auth.h"
#include "node/core/node.h"
#include "node/core/node_pools_table.h"
#include "settings/login_names.h"
#include "settings/pools_file.h"
#include "settings/pools_print.h"
#include "settings/settings_cluster.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

/* An external database cannot be asked for its users. */
static bool
user_may_exist(struct auth *users, struct slice name)
{
    return users == NULL || auth_get_lookup(users) != NULL || auth_has_user(users, name);
}

struct names {
    struct auth *users;
    const struct pools *before; /* the last content, or NULL */
    struct node *node;
    size_t file_bytes; /* a result */
};

/* A revoked login must not block other changes. The login of an unknown name may be about to
 * arrive, and must not have all rights until the file is read again. */
static bool
name_is_known(void *arg, struct slice name)
{
    const struct names *known = arg;
    struct buf line = { 0 };

    if (user_may_exist(known->users, name) || pools_find_tenant(known->before, name) != NULL) {
        return true;
    }
    bool has_line = login_names_add(&line, LOGIN_LIMITED, name);

    node_rights_learn(known->node,
                      has_line ? slice_of(line.ptr, line.len) : SLICE(LOGIN_NAMES_CLOSED));
    buf_free(&line);
    return false;
}

static err_t
file_read(const char *path, char *room, size_t *ret_len, struct err_detail *d)
{
    int fd = input_file_open(path, O_NONBLOCK);
    struct stat st;
    err_t e;

    if (fd < 0) {
        return err_set(d, ERR_IO, "%s", strerror(errno));
    }
    /* A pipe would read as an empty file on a reload. */
    if (fstat(fd, &st) == 0 && !S_ISREG(st.st_mode)) {
        e = err_set(d, ERR_IO, "not a regular file");
    } else if ((e = small_file_read(fd, room, POOLS_TEXT_MAX + 1, ret_len)) != ERR_OK) {
        err_set(d, e, "%s", e == ERR_RANGE ? "larger than 1 MiB" : strerror(errno));
    }
    (void)close(fd);
    return e;
}

/* A new tenant must be among the users, if there are any. */
static err_t
text_load(struct settings *s, const char *path, struct names *known, struct err_detail *d)
{
    struct pools_file f = { .write_levels = s->cluster.write_levels,
                            .write_level = (enum write_level)s->cluster.write_level,
                            .is_standalone = !settings_has_cluster(s),
                            .has_user = name_is_known,
                            .arg = known };
    struct err_detail why = { "out of memory" };

    s->pools_text = NULL;
    if (path[0] == '\0') {
        return ERR_OK;
    }
    char *room = malloc(POOLS_TEXT_MAX + 1);
    err_t e = room == NULL ? ERR_NOMEM : file_read(path, room, &f.text.len, &why);

    f.text.ptr = room;
    known->file_bytes = f.text.len;
    e = e ? e : pools_file_normalize(&f, &s->pools_text, &why);
    free(room);
    /* The users or the levels that the file needs may be the next to change. */
    return e ? err_set(d, ERR_IO, "pools_file %.100s: %s", path, why.text) : ERR_OK;
}

err_t
pools_load(struct settings *s, struct err_detail *d)
{
    return text_load(s, s->cluster.pools_file, &(struct names){ .users = NULL }, d);
}

err_t
pools_load_next(struct node *n, struct settings *next, const char *path, struct auth *users,
                struct err_detail *d)
{
    struct cluster_config values;
    /* With operators, a wrong name widens no right, and must not hold up the rest of the file. */
    struct names known = { next->auth.operators[0] == '\0' ? users : NULL, n->pools.asked, n, 0 };
    err_t e = text_load(next, path, &known, d);

    if (e) {
        return e;
    }
    settings_cluster_get(next, &values);
    const struct node_pools_table *t = node_pools_table_get(&n->pools.tables, n->settings, &values);

    if (t == NULL) {
        return err_set(d, ERR_NOMEM, "pools_file: out of memory");
    }
    const struct pools *now = n->pools.asked;

    /* A lost line or a truncated file is no decision, unlike pools that are commented out. */
    if (known.file_bytes == 0 && now != NULL && now->tenant_count > 0) {
        return err_set(d, ERR_IO,
                       "pools_file: without pools, all tenants would lose their rights; if "
                       "that is intended, leave a comment in the file first");
    }
    return ERR_OK;
}

err_t
pools_load_again(struct node *n, struct err_detail *d)
{
    struct settings *asked = secret_new(sizeof *asked);
    err_t e;

    if (asked == NULL) {
        return err_set(d, ERR_NOMEM, "pools_file: out of memory");
    }
    *asked = *node_config_begin(n);
    node_config_end(n); /* the file is read without the lock */
    const char *before = asked->pools_text;

    e = pools_load_next(n, asked, asked->cluster.pools_file, n->auth, d);
    if (!e && asked->pools_text != before) {
        node_config_begin(n)->pools_text = asked->pools_text;
        e = node_config_commit(n, NULL, d);
        node_config_end(n);
        pools_load_warn(n);
    }
    secret_free(asked, sizeof *asked);
    return e;
}

void
pools_load_warn(const struct node *n)
{
    const struct pools *p = n->pools.asked;
    struct buf name = { 0 };

    for (unsigned i = 0; p != NULL && i < p->tenant_count; i++, name.len = 0) {
        if (!user_may_exist(n->auth, p->tenant[i].name) &&
            pools_print_word(p->tenant[i].name, &name)) {
            log_line(LOG_LEVEL_WARNING,
                     "warning: pools_file names the unknown user %.*s; if that is a misspelled "
                     "login, correct it",
                     (int)name.len, name.ptr);
        }
    }
    buf_free(&name);
}
