/*
 * command_table.c - lists the subcommands with their arguments and help texts.
 */
#include "ctl/commands.h"
#include "ctl/talk.h"
#include <limits.h>
#include <stdio.h>

static err_t
verb_flush(struct verbs_call *c, enum verbs_exit *ret, struct err_detail *d)
{
    (void)ret;
    return talk_tell(c, d, "flush_all");
}

static err_t
verb_help(struct verbs_call *c, enum verbs_exit *ret, struct err_detail *d)
{
    const struct verb *verb = c->argc > 0 ? verbs_find(command_table_rows, c->argv[0]) : NULL;

    (void)ret;
    if (c->argc == 0) {
        verbs_print_help(command_table_rows);
    } else if (!verb) {
        return err_set(d, ERR_INVALID, "%s: no such verb", c->argv[0]);
    } else {
        printf("%s%s\n\t%s\n", verb->name, verb->usage, verb->help);
    }
    return ERR_OK;
}

static err_t
verb_exit(struct verbs_call *c, enum verbs_exit *ret, struct err_detail *d)
{
    (void)ret;
    (void)d;
    c->session->is_over = true;
    return ERR_OK;
}

const struct verb command_table_rows[] = {
    { "status", 0, 0, 0, false, WORDS_ANY, "",
      "show a summary of the server's health", status_run },
    { "nodes", 0, 0, 0, false, WORDS_ANY, "", "list the cluster's members and their states",
      cluster_nodes },
    { "ring", 0, 0, 0, false, WORDS_ANY, "", "show each node's share of the keys", cluster_ring },
    { "where", 1, 1, VERBS_BASE64, false, WORDS_ANY, " KEY", "show a key's primary and replicas",
      cluster_where },
    { "stats", 0, 1, VERBS_ALL, false, WORDS_STATS, " [NAME] [--all]",
      "show statistics; NAME: settings, items, slabs, ...", status_stats },
    { "top", 0, 0, VERBS_EVERY | VERBS_COUNT, false, WORDS_ANY, " [OPTION]...",
      "show the live load of each node", top_run },
    { "watch", 0, 9, VERBS_COUNT, false, WORDS_LOGS, " [LOG]... [--count N]",
      "stream events; LOG: sysevents, ...", watch_run },
    { "get", 1, 1, VERBS_BASE64, false, WORDS_ANY, " KEY", "print a value", keys_get },
    { "set", 2, 2, VERBS_TTL | VERBS_BASE64, false, WORDS_ANY, " KEY VALUE [--ttl S]",
      "store a value; \"-\" reads standard input", keys_set },
    { "put", 2, 2, VERBS_TTL | VERBS_BASE64, false, WORDS_ANY, " KEY VALUE [--ttl S]",
      "alias of set", keys_set },
    { "delete", 1, 1, VERBS_BASE64, false, WORDS_ANY, " KEY", "remove a key", keys_delete },
    { "touch", 2, 2, VERBS_BASE64, false, WORDS_ANY, " KEY SECONDS",
      "set a key's TTL; 0: no expiry", keys_touch },
    { "incr", 1, 2, VERBS_BASE64, false, WORDS_ANY, " KEY [N]", "add to a number", keys_incr },
    { "decr", 1, 2, VERBS_BASE64, false, WORDS_ANY, " KEY [N]", "subtract from a number",
      keys_decr },
    { "flush", 0, 0, 0, false, WORDS_ANY, "", "delete all keys", verb_flush },
    { "sync-status", 0, 0, VERBS_WAIT, false, WORDS_ANY, " [--wait S]",
      "check that all replicas are in sync", sync_status },
    { "drain", 0, 0, 0, false, WORDS_ANY, "", "move the node's data away, then stop it",
      cluster_drain },
    { "leave", 0, 0, 0, false, WORDS_ANY, "", "alias of drain", cluster_drain },
    { "join", 1, 1, 0, false, WORDS_NODE, " ADDR", "add a seed: HOST:CLUSTER_PORT",
      cluster_join },
    { "forget", 1, 1, 0, false, WORDS_NODE, " NODE",
      "remove a dead node from the ring; NODE: ID or HOST:PORT", cluster_forget },
    { "keys", 1, 2, VERBS_WAIT, true, WORDS_KEYS, " list|new|install|use|remove|rotate [ID|FILE]",
      "manage the cluster's encryption keys", clusterkeys_run },
    { "version", 0, 0, 0, false, WORDS_ANY, "", "print the server's version", status_version },
    { "warm-from", 1, 1, VERBS_RATE | VERBS_PREFIX | VERBS_DRY_RUN, false, WORDS_NODE,
      " ADDR [OPTION]...", "copy missing items from another server", warm_from },
    { "inspect", 1, 1, VERBS_VERIFY | VERBS_DUMP | VERBS_VALUES, true, WORDS_FILE,
      " DIR [OPTION]...", "list or verify the files of a data directory", inspect_run },
    { "aside", 0, 1, 0, true, WORDS_FILE, " [DIR]",
      "list the folders set aside in a data directory", asides_list },
    { "restore", 1, 1, VERBS_DRY_RUN, true, WORDS_FILE, " DIR [--dry-run]",
      "load a data directory or a folder set aside", asides_restore },
    { "config", 2, 2, 0, true, WORDS_FILE, " check|convert FILE",
      "check a configuration file, or convert memcached's", config_run },
    { "completion", 1, 1, 0, true, WORDS_SHELLS, " bash|zsh", "print a shell completion script",
      completion_run },
    { "shell", 0, 0, 0, true, WORDS_ANY, "", "start an interactive shell", shell_run },
    { "demo", 0, INT_MAX, VERBS_NODES | VERBS_PORT | VERBS_KEYS, true, WORDS_ANY,
      " [OPTION]... [-- ARG...]", "run a temporary local cluster; ARG goes to magpied", demo_run },
    { "show-nodes", 0, 0, 0, true, WORDS_ANY, "", "shell: list the nodes with their item counts",
      demo_show },
    { "add-node", 0, 0, 0, true, WORDS_ANY, "", "demo: start another node", demo_add },
    { "fail-node", 1, 1, 0, true, WORDS_NODE, " NODE", "demo: kill a node; NODE: 1, 2, ...",
      demo_fail },
    { "heal-node", 1, 1, 0, true, WORDS_NODE, " NODE", "demo: restart a node", demo_heal },
    { "help", 0, 1, 0, true, WORDS_ANY, " [VERB]", "print help", verb_help },
    { "exit", 0, 0, 0, true, WORDS_ANY, "", "leave the shell", verb_exit },
    { "quit", 0, 0, 0, true, WORDS_ANY, "", "alias of exit", verb_exit },
    { .name = NULL },
};
