/*
 * command_table.c - lists the subcommands with their arguments and help texts.
 *
 * Tested in t/system/ctl.py.
 */
#include "ctl/cli/server_request.h"
#include "ctl/commands/commands.h"
#include <limits.h>
#include <stdio.h>

static err_t
verb_flush(struct subcommand_call *c, enum subcommand_exit *ret, struct err_detail *d)
{
    (void)ret;
    return server_request_tell(c, d, "flush_all");
}

static err_t
verb_help(struct subcommand_call *c, enum subcommand_exit *ret, struct err_detail *d)
{
    const struct subcommand *verb =
        c->argc > 0 ? subcommand_find(command_table_rows, c->argv[0]) : NULL;

    (void)ret;
    if (c->argc == 0) {
        subcommand_print_help(command_table_rows);
    } else if (!verb) {
        return err_set(d, ERR_INVALID, "%s: no such verb", c->argv[0]);
    } else {
        printf("%s%s\n\t%s\n", verb->name, verb->usage, verb->help);
    }
    return ERR_OK;
}

static err_t
verb_exit(struct subcommand_call *c, enum subcommand_exit *ret, struct err_detail *d)
{
    (void)ret;
    (void)d;
    c->session->is_over = true;
    return ERR_OK;
}

const struct subcommand command_table_rows[] = {
    { "status", 0, 0, 0, false, WORDS_ANY, "", "show a summary of the server's health",
      cmd_status_run },
    { "nodes", 0, 0, 0, false, WORDS_ANY, "", "list the cluster's members and their states",
      cmd_cluster_nodes },
    { "ring", 0, 0, 0, false, WORDS_ANY, "", "show each node's share of the keys",
      cmd_cluster_ring },
    { "where", 1, 1, SUBCOMMAND_BASE64, false, WORDS_ANY, " KEY",
      "show a key's primary and replicas", cmd_cluster_where },
    { "stats", 0, 1, SUBCOMMAND_ALL, false, WORDS_STATS, " [NAME] [--all]",
      "show statistics; NAME: settings, items, slabs, ...", cmd_status_stats },
    { "top", 0, 0, SUBCOMMAND_EVERY | SUBCOMMAND_COUNT, false, WORDS_ANY, " [OPTION]...",
      "show the live load of each node", cmd_top_run },
    { "watch", 0, 9, SUBCOMMAND_COUNT, false, WORDS_LOGS, " [LOG]... [--count N]",
      "stream events; LOG: sysevents, ...", cmd_watch_run },
    { "get", 1, 1, SUBCOMMAND_BASE64, false, WORDS_ANY, " KEY", "print a value", cmd_keys_get },
    { "set", 2, 2, SUBCOMMAND_TTL | SUBCOMMAND_BASE64, false, WORDS_ANY, " KEY VALUE [--ttl S]",
      "store a value; \"-\" reads standard input", cmd_keys_set },
    { "put", 2, 2, SUBCOMMAND_TTL | SUBCOMMAND_BASE64, false, WORDS_ANY, " KEY VALUE [--ttl S]",
      "alias of set", cmd_keys_set },
    { "delete", 1, 1, SUBCOMMAND_BASE64, false, WORDS_ANY, " KEY", "remove a key",
      cmd_keys_delete },
    { "touch", 2, 2, SUBCOMMAND_BASE64, false, WORDS_ANY, " KEY SECONDS",
      "set a key's TTL; 0: no expiry", cmd_keys_touch },
    { "incr", 1, 2, SUBCOMMAND_BASE64, false, WORDS_ANY, " KEY [N]", "add to a number",
      cmd_keys_incr },
    { "decr", 1, 2, SUBCOMMAND_BASE64, false, WORDS_ANY, " KEY [N]", "subtract from a number",
      cmd_keys_decr },
    { "flush", 0, 0, 0, false, WORDS_ANY, "", "delete all keys", verb_flush },
    { "sync-status", 0, 0, SUBCOMMAND_WAIT, false, WORDS_ANY, " [--wait S]",
      "check that all replicas are in sync", cmd_sync_status_run },
    { "drain", 0, 0, 0, false, WORDS_ANY, "", "move the node's data away, then stop it",
      cmd_cluster_drain },
    { "leave", 0, 0, 0, false, WORDS_ANY, "", "alias of drain", cmd_cluster_drain },
    { "join", 1, 1, 0, false, WORDS_NODE, " ADDR", "add a seed: HOST:CLUSTER_PORT",
      cmd_cluster_join },
    { "forget", 1, 1, 0, false, WORDS_NODE, " NODE",
      "remove a dead node from the ring; NODE: its name", cmd_cluster_forget },
    { "keys", 1, 2, SUBCOMMAND_WAIT, true, WORDS_KEYS,
      " list|new|install|use|remove|rotate [ID|FILE]", "manage the cluster's encryption keys",
      cmd_cluster_keys_run },
    { "version", 0, 0, 0, false, WORDS_ANY, "", "print the server's version", cmd_status_version },
    { "warm-from", 1, 1, SUBCOMMAND_RATE | SUBCOMMAND_PREFIX | SUBCOMMAND_DRY_RUN, false,
      WORDS_NODE, " ADDR [OPTION]...", "copy missing items from another server",
      cmd_warm_from_run },
    { "inspect", 1, 1, SUBCOMMAND_VERIFY | SUBCOMMAND_DUMP | SUBCOMMAND_VALUES, true, WORDS_FILE,
      " DIR [OPTION]...", "list or verify the files of a data directory", cmd_inspect_run },
    { "aside", 0, 1, 0, true, WORDS_FILE, " [DIR]",
      "list the folders set aside in a data directory", cmd_aside_list },
    { "restore", 1, 1, SUBCOMMAND_DRY_RUN, true, WORDS_FILE, " DIR [--dry-run]",
      "load a data directory or a folder set aside", cmd_aside_restore },
    { "config", 2, 2, 0, true, WORDS_FILE, " check|convert FILE",
      "check a configuration file, or convert memcached's", cmd_config_run },
    { "completion", 1, 1, 0, true, WORDS_SHELLS, " bash|zsh", "print a shell completion script",
      cmd_completion_run },
    { "shell", 0, 0, 0, true, WORDS_ANY, "", "start an interactive shell", cmd_shell_run },
    { "demo", 0, INT_MAX, SUBCOMMAND_NODES | SUBCOMMAND_PORT | SUBCOMMAND_KEYS, true, WORDS_ANY,
      " [OPTION]... [-- ARG...]", "run a temporary local cluster; ARG goes to magpied",
      cmd_demo_run },
    { "show-nodes", 0, 0, 0, true, WORDS_ANY, "", "shell: list the nodes with their item counts",
      cmd_demo_show },
    { "add-node", 0, 0, 0, true, WORDS_ANY, "", "demo: start another node", cmd_demo_add },
    { "fail-node", 1, 1, 0, true, WORDS_NODE, " NODE", "demo: kill a node; NODE: 1, 2, ...",
      cmd_demo_fail },
    { "heal-node", 1, 1, 0, true, WORDS_NODE, " NODE", "demo: restart a node", cmd_demo_heal },
    { "help", 0, 1, 0, true, WORDS_ANY, " [VERB]", "print help", verb_help },
    { "exit", 0, 0, 0, true, WORDS_ANY, "", "leave the shell", verb_exit },
    { "quit", 0, 0, 0, true, WORDS_ANY, "", "alias of exit", verb_exit },
    { .name = NULL },
};
