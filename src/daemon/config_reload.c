#include "daemon/config_reload.h"
#include "base/log.h"
#include "crypto/secret.h"
#include "daemon/client/auth_file.h"
#include "daemon/options.h"
#include "daemon/os/log_limit.h"
#include "daemon/os/machine_memory.h"
#include "daemon/os/startup_warnings.h"
#include "daemon/pools_load.h"
#include "node/auth/auth.h"
#include "node/core/node.h"
#include "node/stats/stats.h"
#include "settings/login_names.h"
#include "settings/settings_cluster.h"

#include <stdio.h>

#define LINES_PER_SECOND NODE_CONFIG_NOTES /* any client may send "verbosity" */

struct config_reload {
    struct settings  first; /* of the start */
    struct settings  file;  /* the defaults and the file, as just read */
    struct settings  next;  /* the same with environment and arguments: what a restart would use */
    struct settings  last;  /* next of the last good read */
    struct log_limit limit, tuning_limit; /* separate, so that tuning hides no other change */
    uint64_t         missed;
    usec_t           missed_next; /* earliest time to log missed */
    const char      *obstacle;    /* to compression, as last logged; NULL: none */
};

struct config_reload *
config_reload_new(const struct settings *s)
{
    struct config_reload *r = secret_new(sizeof *r);

    if (r != NULL) {
        r->first = r->last = *s;
        r->obstacle = settings_warning_of_compression(s); /* logged at startup */
    }
    return r;
}

void
config_reload_free(struct config_reload *r)
{
    secret_free(r, sizeof *r);
}

/* -- reloading --------------------------------------------------------------------------------- */

/* True if the environment or an argument overrides the file. */
static bool
row_is_pinned(const struct config_reload *r, size_t i)
{
    return i == SETTING_config || r->first.given[i] > SETTINGS_FROM_FILE;
}

static err_t
next_read(struct config_reload *r, const char *path, struct err_detail *d)
{
    err_t e;

    settings_defaults(&r->file);
    r->file.machine = machine_memory_read("");
    e = options_reread(&r->file, path, d);
    r->next = r->file;
    for (size_t i = 0; i < setting_count; i++) {
        if (row_is_pinned(r, i)) {
            settings_copy(&r->next, &r->first, &setting_table[i]);
        }
    }
    e = e ? e : settings_check(&r->next, d);
    return e ? e : settings_refuse(&r->next, d);
}

/* Loads the users of a new auth_file, so that a bad one changes nothing.  Else *ret stays. */
static err_t
next_load_users(const struct config_reload *r, struct auth **ret, struct err_detail *d)
{
    const char *path = r->next.auth.auth_file;

    if (strcmp(path, r->last.auth.auth_file) == 0) {
        return ERR_OK;
    }
    /* A configuration that has lost a line must not open the node. */
    if (path[0] == '\0' || r->first.auth.sasl) {
        return err_set(d, ERR_DENIED, "auth_file: removing it, or changing it with sasl, needs a "
                                      "restart");
    }
    if (path[0] != '/' && r->first.process.daemonize) {
        return err_set(d, ERR_INVALID, "auth_file: a running daemon (-d) needs an absolute path");
    }
    return auth_file_open(&r->next, ret, d) ? ERR_IO : ERR_OK; /* which the caller retries */
}

/* A typo would take the rights of all operators away, in the whole cluster. */
static err_t
next_check_operators(const struct config_reload *r, struct auth *users, struct err_detail *d)
{
    struct slice rest = login_names_text(r->next.auth.operators);
    bool is_usable = rest.len == 0 || strcmp(rest.ptr, r->last.auth.operators) == 0;
    struct login_name named;

    while (!is_usable && login_names_take_listed(&rest, &named)) {
        is_usable = !auth_has_removed(users, named.name);
    }
    return is_usable ? ERR_OK : err_set(d, ERR_IO, "operators: none of them is in auth_file");
}

/* True if the pools have to be read with these settings, because they depend on them. */
static bool
next_moves_pools(const struct config_reload *r)
{
    const struct settings_cluster *next = &r->next.cluster, *last = &r->last.cluster;

    return strcmp(next->pools_file, last->pools_file) != 0 ||
           strcmp(next->write_levels, last->write_levels) != 0 ||
           next->write_level != last->write_level;
}

static err_t
next_load_pools(struct config_reload *r, struct node *n, struct auth *users, struct err_detail *d)
{
    const char *path = r->next.cluster.pools_file;

    if (!next_moves_pools(r)) {
        return ERR_OK;
    }
    if (strcmp(path, r->last.cluster.pools_file) == 0) {
        path = n->settings->cluster.pools_file; /* a daemon has made it absolute */
    }
    if (path[0] != '\0' && path[0] != '/' && r->first.process.daemonize) {
        return err_set(d, ERR_INVALID, "pools_file: a running daemon (-d) needs an absolute path");
    }
    return pools_load_next(n, &r->next, path, users != NULL ? users : n->auth, d);
}

static bool
row_needs_restart(const struct config_reload *r, size_t i)
{
    return setting_table[i].when == SETTING_WHEN_BOOT ||
           (i == SETTING_join && config_guard_changes_role(&r->first, r->next.cluster.join));
}

static err_t
next_apply(struct config_reload *r, struct node *n, struct err_detail *d)
{
    struct settings *draft = node_config_begin(n);
    err_t e;

    draft->machine = r->next.machine;
    draft->pools_text = next_moves_pools(r) ? r->next.pools_text : draft->pools_text;
    for (size_t i = 0; i < setting_count; i++) {
        const struct setting *row = &setting_table[i];

        if (!row_needs_restart(r, i) &&
            (!settings_equal(&r->next, &r->last, row) || r->next.given[i] != r->last.given[i])) {
            settings_copy(draft, &r->next, row);
        }
    }
    e = config_guard_check_peers(n->view, n->gateways, n->settings, draft, d)
            ? ERR_IO /* which the caller retries */
            : node_config_commit(n, NULL, d);
    node_config_end(n);
    return e;
}

/* Logs why a line of the file is not in effect.  Shows no value: it may be a secret. */
static void
row_explain(const struct config_reload *r, struct node *n, size_t i)
{
    const struct setting *row = &setting_table[i];
    enum settings_source source = SETTINGS_LIVE(n->settings->given[i]);
    bool in_file = r->file.given[i] == SETTINGS_FROM_FILE;
    bool needs_restart = row_needs_restart(r, i) && !row_is_pinned(r, i);

    n->config.pending[i] = needs_restart && (in_file || source == SETTINGS_FROM_FILE) &&
                           !settings_equal(&r->file, &r->first, row);
    if (needs_restart) {
        if (n->config.pending[i]) {
            log_line(LOG_LEVEL_WARNING, "settings: %s changed in the file and needs a restart",
                     row->name);
        }
    } else if (in_file && i != SETTING_config && source != SETTINGS_FROM_FILE &&
               !settings_equal(&r->file, row->when == SETTING_WHEN_BOOT ? &r->first : n->settings,
                               row)) {
        log_line(LOG_LEVEL_NOTICE, "settings: %s in the file is overridden (%s)", row->name,
                 settings_source_name(source));
    }
}

/* Tells the workers which values are unsaved or doubtful. */
static void
doubts_publish(const struct config_reload *r, struct node *n)
{
    const struct settings *asked = node_config_begin(n);

    for (size_t i = 0; i < setting_count; i++) {
        if (setting_table[i].when == SETTING_WHEN_LIVE &&
            !(settings_has_cluster(asked) && settings_cluster_has(&setting_table[i]))) {
            n->config.unsaved[i] = asked->given[i] == SETTINGS_FROM_LIVE &&
                                   !settings_equal(asked, &r->last, &setting_table[i]);
        }
    }
    for (unsigned i = 0; i < sizeof n->config.warning / sizeof *n->config.warning; i++) {
        n->config.warning[i] = settings_warning(asked, i);
    }
    node_config_end(n);
}

err_t
config_reload_run(struct config_reload *r, struct node *n, struct err_detail *d)
{
    err_t e = next_read(r, settings_said(n->settings->process.config), d);
    struct auth *users = NULL;

    e = e ? e : next_load_users(r, &users, d);
    e = e ? e : next_check_operators(r, users != NULL ? users : n->auth, d);
    e = e ? e : next_load_pools(r, n, users, d);
    e = e ? e : next_apply(r, n, d);
    if (!e && users != NULL && n->auth == NULL) {
        n->auth = users;
        startup_warnings_of_settings(&r->next);
    } else {
        auth_free(users);
    }
    if (!e) {
        r->last = r->next;
        doubts_publish(r, n);
        for (size_t i = 0; i < setting_count; i++) {
            row_explain(r, n, i);
        }
    }
    secret_wipe_stack(); /* the parser copies the settings */
    return e;
}

/* -- logging ----------------------------------------------------------------------------------- */

static void
note_log(const struct node *n, const struct node_config_note *note)
{
    char client[140], by[160] = "";
    struct err_detail why;

    if (note->by.kind != CONN_NONE) {
        conn_addr_print(&note->by, client, sizeof client);
        snprintf(by, sizeof by, ", by %s", client);
    }
    if (note->kind == NODE_CONFIG_ASKED) {
        log_line(LOG_LEVEL_NOTICE,
                 "settings: this node asks for %s=%s (%s%s); it applies once all members do",
                 setting_table[note->id].name, note->after, settings_source_name(note->source), by);
        return;
    }
    log_line(LOG_LEVEL_NOTICE, "settings: %s changed from %s to %s (%s%s)",
             setting_table[note->id].name, note->before, note->after,
             note->kind == NODE_CONFIG_ADOPTED ? "cluster" : settings_source_name(note->source),
             by);
    if (note->id == SETTING_memory_limit && n->settings->ext.memory_file[0] == '\0') {
        struct settings_machine m = machine_memory_read("");

        if (settings_memory_check_free(SETTINGS_LIVE(n->settings->store.memory_limit), &m, &why) ||
            settings_memory_check_room(n->settings, &m, &why)) {
            startup_warnings_of_memory(&why);
        }
    }
}

void
config_reload_warn(struct config_reload *r, struct node *n)
{
    const struct settings *s = n->settings;
    bool is_wanted = SETTINGS_LIVE(s->given[SETTING_compression]) &&
                     SETTINGS_LIVE(s->store.compression) == SETTINGS_COMPRESSION_AUTO;
    const char *warning = settings_warning_of_compression(s);
    /* Only a build without libzstd remains, which no setting has caused. */
    const char *obstacle = warning == NULL && is_wanted ? stats_compression_obstacle(n) : warning;

    if (warning != NULL && warning != r->obstacle) {
        log_line(LOG_LEVEL_WARNING, "warning: %s", warning);
    } else if (obstacle != NULL && obstacle != r->obstacle) {
        log_line(LOG_LEVEL_WARNING, "warning: compression=auto has no effect: %s", obstacle);
    }
    r->obstacle = obstacle;
    doubts_publish(r, n);
}

bool
config_reload_log(struct config_reload *r, struct node *n, usec_t now)
{
    bool has_notes = atomic_load_explicit(&n->config.has_notes, memory_order_relaxed);
    struct node_config_note note;
    unsigned count = 0;
    uint64_t ignored;

    for (; count < NODE_CONFIG_RING && node_config_take_note(n, &note, &r->missed); count++) {
        if (log_limit_allow(note.is_tuning ? &r->tuning_limit : &r->limit, now, LINES_PER_SECOND,
                            &ignored)) {
            note_log(n, &note);
        } else {
            r->missed++;
        }
    }
    if (has_notes || count > 0) {
        config_reload_warn(r, n);
    }
    if (r->missed > 0 && now >= r->missed_next) {
        log_line(LOG_LEVEL_WARNING, "settings: %llu changes came too fast to be logged",
                 (unsigned long long)r->missed);
        r->missed = 0;
        r->missed_next = now + USEC_PER_SEC;
    }
    return count > 0;
}

bool
config_reload_has_missed(const struct config_reload *r)
{
    return r->missed > 0;
}
