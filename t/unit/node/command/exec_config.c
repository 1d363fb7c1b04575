/* "config set": access, checks, and what is left for the daemon. */
#include "drive.h"
#include "node/core/conn_table.h"
#include <criterion/criterion.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

static struct drive_node n;
static struct drive d;

/* Starts a node, and a client from the address first.0.0.1. */
static void
start(const char *const *options, enum session_accepts accepts, uint8_t first)
{
    static struct conn_row row;

    row.peer = (struct conn_addr){ .kind = CONN_TCP, .addr.ip = { ADDR_V4(first, 0, 0, 1) } };
    drive_node_init(&n, options);
    drive_init(&d, &n, accepts);
    session_free(d.session);
    d.session = session_new(n.worker, accepts, &row);
}

static void
stop(void)
{
    drive_fini(&d);
    drive_node_fini(&n);
}

static const char *
ask(const char *in)
{
    d.got.len = 0;
    drive_say(&d, in, strlen(in), DRIVE_ALL);
    cr_assert(buf_add(&d.got, "", 1));
    return d.got.ptr;
}

Test(exec_config, cluster_commands_decides_which_clients_may_set)
{
    static const struct {
        const char          *mode;
        enum session_accepts accepts;
        uint8_t              first;
        bool                 may;
    } rows[] = {
        { "local", SESSION_AUTO, 127, true },   { "local", SESSION_AUTO, 10, false },
        { "local", SESSION_TRUSTED, 10, true }, { "yes", SESSION_AUTO, 10, true },
        { "no", SESSION_AUTO, 127, false },     { "no", SESSION_TRUSTED, 10, false },
    };

    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        char option[32];

        snprintf(option, sizeof option, "cluster_commands=%s", rows[i].mode);
        start((const char *const[]){ option, NULL }, rows[i].accepts, rows[i].first);
        ask("config set max_items=7\r\nconfig spread slow_log=1s\r\n");
        cr_expect_eq(n.node->settings->store.max_items, rows[i].may ? 7 : 0, "row %zu", i);
        cr_expect_eq(n.node->settings->log.slow_log != 0, rows[i].may, "row %zu", i);
        cr_expect_eq(strstr(d.got.ptr, "not allowed") == NULL, rows[i].may, "%s", d.got.ptr);
        stop();
    }
}

Test(exec_config, refused_change_leaves_every_setting)
{
    static const char *const rows[][2] = {
        { "threads=2", "CLIENT_ERROR threads needs a restart\r\n" },
        { "http_token=hush", "CLIENT_ERROR http_token needs a restart\r\n" },
        { "slow_log=2h", "CLIENT_ERROR slow_log: '2h' is not between 0 and 1h\r\n" },
        { "slowlog=1s", "did you mean 'slow_log'?\r\n" },
        { "slow_log", "CLIENT_ERROR expected NAME=VALUE\r\n" },
        { "hot_lru_pct=70", "more than 80% combined" },
        { "memory_limit=1t", "memory_max" },
        { "slow_log=1\rget", "CLIENT_ERROR bad command line format\r\n" },
    };
    struct node_config_note note;
    uint64_t missed = 0;
    char line[128];

    start(NULL, SESSION_AUTO, 127);
    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        snprintf(line, sizeof line, "config set max_items=7 %s\r\n", rows[i][0]);
        cr_expect(strstr(ask(line), rows[i][1]), "%s: %s", rows[i][0], d.got.ptr);
        cr_expect_eq(n.node->settings->store.max_items, 0, "%s", rows[i][0]);
    }
    cr_expect(!node_config_take_note(n.node, &note, &missed));
    cr_expect_str_eq(ask("config set hot_lru_pct=70 warm_lru_pct=10\r\n"), "OK\r\n", "together");
    stop();
}

Test(exec_config, refused_memory_limit_names_the_ceiling)
{
    unsigned long most;
    char line[64];

    start(NULL, SESSION_AUTO, 127);
    cr_assert(strstr(ask("config set memory_limit=1t\r\n"), "beyond "), "%s", d.got.ptr);
    most = strtoul(strstr(d.got.ptr, "beyond ") + strlen("beyond "), NULL, 10);
    snprintf(line, sizeof line, "config set memory_limit=%lu\r\n", most + 1);
    cr_expect(strstr(ask(line), " MiB, the reserved"), "%s", d.got.ptr);
    snprintf(line, sizeof line, "config set memory_limit=%lu\r\n", most);
    cr_expect_str_eq(ask(line), "OK\r\n");
    stop();
}

Test(exec_config, each_change_leaves_a_note_or_is_counted)
{
    struct node_config_note note;
    uint64_t missed = 0;
    unsigned count = 0;

    start(NULL, SESSION_AUTO, 127);
    ask("config set copy_rate=1m peer_error=miss\r\n");
    cr_assert(node_is_asked(n.node) && node_config_take_note(n.node, &note, &missed));
    cr_expect(note.id == SETTING_resync_rate && note.source == SETTINGS_FROM_LIVE &&
              strcmp(note.before, "auto") == 0 && strcmp(note.after, "1m") == 0 &&
              addr_is_loopback(&note.by.addr));
    cr_expect(!node_is_asked(n.node), "peer_error has kept its value");
    for (unsigned i = 0; i < NODE_CONFIG_NOTES; i++) {
        ask("verbosity 1\r\nverbosity 0\r\n");
    }
    ask("config set max_items=7\r\n");
    while (node_config_take_note(n.node, &note, &missed)) {
        count++;
    }
    cr_expect(count == NODE_CONFIG_NOTES + 1 && missed == NODE_CONFIG_NOTES);
    cr_expect(note.id == SETTING_max_items && !note.is_tuning, "config set still has room");
    stop();
}

/* A change is logged with its values. */
Test(exec_config, no_live_setting_is_secret)
{
    size_t live = 0;

    for (size_t i = 0; i < setting_count; i++) {
        live += setting_table[i].when == SETTING_WHEN_LIVE;
        cr_expect(setting_table[i].when == SETTING_WHEN_BOOT ||
                  !settings_is_secret(&setting_table[i]), "%s", setting_table[i].name);
    }
    cr_expect(live >= 34 && live <= NODE_CONFIG_NOTES);
}
