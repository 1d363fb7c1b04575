#define _GNU_SOURCE /* memmem() */
#include "daemon/client/auth_file.h"
#include "base/buf.h"
#include "base/lines.h"
#include "base/log.h"
#include "daemon/client/cyrus.h"
#include "daemon/os/config_paths.h"
#include "daemon/os/input_file.h"
#include "daemon/os/small_file.h"
#include "node/auth/auth.h"
#include "node/auth/auth_lookup.h"
#include "node/core/node.h"
#include "node/core/worker.h"
#include "node/session/login.h"
#include "settings/login_names.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/random.h>
#include <sys/stat.h>
#include <unistd.h>

#define FILE_MAX  ((AUTH_LINE_MAX + 2u) * AUTH_LOGINS_MAX) /* bytes */
#define LINES_MAX 10u                                      /* per second */

/* -- the file ------------------------------------------------------------------------------ */

const char *
auth_file_path(const struct settings *s)
{
    const char *variable = getenv(CONFIG_PATHS_USERS);

    return s->auth.auth_file[0] != '\0'                ? s->auth.auth_file
           : variable != NULL && variable[0] != '\0' ? variable
                                                     : NULL;
}

static err_t
file_read(const char *name, int fd, char *out, size_t *ret_len, struct err_detail *d)
{
    struct stat st;
    err_t e;

    if (fstat(fd, &st) == 0 && (st.st_mode & S_IROTH) != 0) {
        log_line(LOG_LEVEL_WARNING, "warning: password file %s is world-readable; run chmod 600",
                 name);
    }
    e = small_file_read(fd, out, FILE_MAX, ret_len);
    if (e == ERR_IO) {
        return err_set(d, e, "auth_file: cannot read %s: %s", name, strerror(errno));
    }
    return e ? err_set(d, e, "auth_file: %s has more than %u bytes", name, FILE_MAX) : ERR_OK;
}

static bool
has_blank_end(struct slice s)
{
    return s.len > 0 && (strchr(" \t", s.ptr[0]) || strchr(" \t", s.ptr[s.len - 1]));
}

/* Warns about outer blanks: they are invisible but part of the name or password, as in
 * memcached. */
static void
blanks_warn(const char *name, struct slice text)
{
    for (unsigned number = 1; text.len > 0; number++) {
        struct slice line = lines_take(&text);
        struct slice user = login_names_of_line(line);

        if (user.len > 0 && memmem(line.ptr, line.len, " #", 2) != NULL) {
            log_line(LOG_LEVEL_WARNING, "warning: auth_file: line %u of %s: a comment needs a line "
                     "of its own; this \"#\" counts as part of the value", number, name);
        }
        if (user.len > 0 &&
            (has_blank_end(user) || has_blank_end(slice_from(line, user.len + 1)))) {
            log_line(LOG_LEVEL_WARNING, "warning: auth_file: line %u of %s: name or password "
                     "begins or ends with whitespace; it counts as part of the value",
                     number, name);
        }
    }
}

static err_t
logins_read(const struct settings *s, struct auth *a, struct auth_loaded *ret, struct err_detail *d)
{
    bool ours = s->auth.auth_file[0] != '\0';
    const char *name = auth_file_path(s);
    int fd = input_file_open(name, 0);
    struct err_detail why = { "" };
    char *text;
    size_t len = 0;
    err_t e;

    if (fd < 0) {
        return err_set(d, ERR_IO, "auth_file: cannot open %s: %s", name, strerror(errno));
    }
    text = malloc(FILE_MAX);
    e = text != NULL ? file_read(name, fd, text, &len, d) : err_set(d, ERR_NOMEM, "out of memory");
    if (!e) {
        e = ours ? auth_load(a, slice_of(text, len), ret, &why)
                 : auth_load_pwdb(a, slice_of(text, len), ret, &why);
        if (e) {
            err_set(d, e, "auth_file: %s: %s", name, why.text);
        } else {
            blanks_warn(name, slice_of(text, len));
        }
        explicit_bzero(text, len);
    }
    free(text);
    (void)close(fd);
    return e;
}

err_t
auth_file_open(const struct settings *s, struct auth **ret, struct err_detail *d)
{
    const char *name = auth_file_path(s);
    struct auth_lookup *elsewhere = NULL;
    uint8_t secret[AUTH_SECRET_BYTES];
    struct auth_loaded loaded;
    err_t e;

    *ret = NULL;
    if (!s->auth.sasl && s->auth.auth_file[0] == '\0') {
        return ERR_OK;
    }
    if (name == NULL) {
        e = cyrus_init(d);
        if (e) {
            return e;
        }
        elsewhere = auth_lookup_new();
        if (elsewhere == NULL) {
            return err_set(d, ERR_NOMEM, "out of memory");
        }
        cyrus_list_mechanisms(auth_lookup_exchanges(elsewhere));
    }
    if (getrandom(secret, sizeof secret, 0) != (ssize_t)sizeof secret) {
        return err_set(d, ERR_IO, "getrandom(): %s", strerror(errno));
    }
    *ret = auth_new(secret, &elsewhere);
    explicit_bzero(secret, sizeof secret);
    if (*ret == NULL) {
        return err_set(d, ERR_NOMEM, "out of memory");
    }
    e = name != NULL ? logins_read(s, *ret, &loaded, d) : ERR_OK;
    if (e) {
        auth_free(*ret);
        *ret = NULL;
    }
    return e;
}

err_t
auth_file_reload(struct node *n, struct err_detail *d)
{
    struct auth_loaded loaded = { 0 };
    err_t e;

    if (n->auth == NULL || auth_get_lookup(n->auth) != NULL) {
        return ERR_OK;
    }
    e = logins_read(n->settings, n->auth, &loaded, d);
    if (!e) {
        log_line(LOG_LEVEL_INFO, "auth: %u users loaded; removed users lose their connections",
                 loaded.count);
    }
    if (loaded.removed > 0) {
        log_line(LOG_LEVEL_WARNING,
                 "auth: a password was removed, but its connections stay logged in; if it has "
                 "leaked, remove the user for a moment or restart this process");
    }
    return e;
}

/* -- the log ------------------------------------------------------------------------------- */

static void
refusal_log(const struct login_note *n, uint64_t missed)
{
    static const char *const why[] = {
        [AUTH_BAD_PASSWORD] = "wrong password",
        [AUTH_UNKNOWN_USER] = "invalid user name or password",
        [AUTH_THROTTLED] = "too many failures (failed_logins); password not checked",
    };
    struct log_field field[3];
    char from[ADDR_TEXT_MAX] = "a Unix socket";
    size_t count = 0;

    if (n->from.kind != CONN_UNIX && n->from.kind != CONN_NONE) {
        addr_print_ip(&n->from.addr, from);
    }
    field[count++] = (struct log_field){ "from", slice_of(from, strlen(from)), 0 };
    if (n->name_len > 0) {
        field[count++] = (struct log_field){ "user", slice_of(n->name, n->name_len), 0 };
    }
    if (missed > 0) {
        field[count++] = (struct log_field){ .name = "not_logged", .number = (int64_t)missed };
    }
    log_fields(LOG_LEVEL_WARNING, field, count, "auth: login refused, %s", why[n->verdict]);
}

void
auth_file_turn(struct log_limit *l, struct worker *w)
{
    struct login_state *refused = w->login_state;

    for (unsigned i = 0; i < refused->count; i++) {
        uint64_t missed;

        if (log_limit_allow(l, w->now, LINES_MAX, &missed)) {
            refusal_log(&refused->note[i], missed);
        }
    }
    l->missed += refused->missed;
    refused->count = refused->missed = 0;
}
