/*
 * command_table.c - lists the subcommands with their arguments and help texts.
 *
 * Tested in t/system/ctl.py.
 */
#include "ctl/cli/server_request.h"
#include "ctl/commands/commands.h"
#include <limits.h>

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
        subcommand_help_overview(command_table_rows);
    } else if (verb) {
        subcommand_help_verb(command_table_rows, verb);
    } else if (strcmp(c->argv[0], "options") == 0) {
        subcommand_help_options();
    } else {
        return subcommand_refuse(command_table_rows, c->argv[0], d);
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
    { "get", "Items", 1, 1, SUBCOMMAND_BASE64, USE_ANY_NODE, WORDS_ANY, " KEY", "print a value",
      cmd_keys_get },
    { "set", "Items", 2, 4, SUBCOMMAND_TTL | SUBCOMMAND_BASE64, USE_ANY_NODE, WORDS_ANY,
      " KEY VALUE [--ttl S]", "store a value; \"-\" reads standard input; EX S is --ttl S",
      cmd_keys_set },
    { "put", NULL, 2, 4, SUBCOMMAND_TTL | SUBCOMMAND_BASE64, USE_ANY_NODE, WORDS_ANY,
      " KEY VALUE [--ttl S]", "alias of set", cmd_keys_set },
    { "delete", "Items", 0, 1,
      SUBCOMMAND_BASE64 | SUBCOMMAND_PREFIX | SUBCOMMAND_DRY_RUN | SUBCOMMAND_NO_COUNT, USE_LATER,
      WORDS_ANY, " KEY|--prefix P [--dry-run]", "remove a key, or all keys that start with P",
      cmd_delete_prefix_run },
    { "del", NULL, 0, 1,
      SUBCOMMAND_BASE64 | SUBCOMMAND_PREFIX | SUBCOMMAND_DRY_RUN | SUBCOMMAND_NO_COUNT, USE_LATER,
      WORDS_ANY, " KEY|--prefix P [--dry-run]", "alias of delete", cmd_delete_prefix_run },
    { "keys", "Items", 0, INT_MAX, SUBCOMMAND_LIMIT | SUBCOMMAND_WAIT, USE_BY_WORD, WORDS_KEYS,
      " [PREFIX] [--limit N]",
      "list the keys of all nodes that start with PREFIX or PREFIX*; the words of cluster-keys, "
      "such as \"keys rotate\", run that verb", cmd_key_list_run },
    { "touch", "Items", 2, 2, SUBCOMMAND_BASE64, USE_ANY_NODE, WORDS_ANY, " KEY SECONDS",
      "set a key's TTL; 0: no expiry", cmd_keys_touch },
    { "incr", "Items", 1, 2, SUBCOMMAND_BASE64, USE_ANY_NODE, WORDS_ANY, " KEY [N]",
      "add to a number", cmd_keys_incr },
    { "decr", "Items", 1, 2, SUBCOMMAND_BASE64, USE_ANY_NODE, WORDS_ANY, " KEY [N]",
      "subtract from a number", cmd_keys_decr },
    { "flush", "Items", 0, 0, 0, USE_ANY_NODE, WORDS_ANY, "", "delete all keys", verb_flush },
    { "warm-from", "Items", 1, 1, SUBCOMMAND_RATE | SUBCOMMAND_PREFIX | SUBCOMMAND_DRY_RUN,
      USE_ANY_NODE, WORDS_NODE, " ADDR [OPTION]...", "copy missing items from another server",
      cmd_warm_from_run },
    { "shadow", "Items", 1, 1, 0, USE_NAMED_NODE, WORDS_FILE, " FILE",
      "replay tcpdump's capture on a trial cluster; \"-\" reads standard input", cmd_shadow_run },
    { "takeover", "Items", 1, 1,
      SUBCOMMAND_MOVE | SUBCOMMAND_RESUME | SUBCOMMAND_RATE | SUBCOMMAND_PREFIX | SUBCOMMAND_CHECK |
          SUBCOMMAND_NO_COPY,
      USE_NAMED_NODE, WORDS_ANY, " ADDR --check|--move COMMAND [OPTION]...",
      "move a memcached's clients to the cluster, and then its items", cmd_takeover_run },

    { "status", "Monitor", 0, 0, 0, USE_ANY_NODE, WORDS_ANY, "",
      "show a summary of the server's health", cmd_status_run },
    { "report", "Monitor", 0, 1, 0, USE_ANY_NODE, WORDS_FILE, " [FILE]",
      "write the state of all nodes to a file for a bug report", cmd_report_run },
    { "nodes", "Monitor", 0, 0, 0, USE_ANY_NODE, WORDS_ANY, "",
      "list the cluster's members with their states and versions", cmd_cluster_nodes },
    { "gateways", "Monitor", 0, 0, 0, USE_ANY_NODE, WORDS_ANY, "",
      "list the connected gateways with their load", cmd_gateways_run },
    { "ring", "Monitor", 0, 0, 0, USE_ANY_NODE, WORDS_ANY, "", "show key shares, epoch and voters",
      cmd_cluster_ring },
    { "where", "Monitor", 1, 1, SUBCOMMAND_BASE64, USE_ANY_NODE, WORDS_ANY, " KEY",
      "show a key's primary and replicas", cmd_cluster_where },
    { "explain", "Monitor", 1, 1, SUBCOMMAND_BASE64, USE_ANY_NODE, WORDS_ANY, " KEY",
      "show where a key is, or why it is gone; this does not count as a read", cmd_explain_run },
    { "stats", "Monitor", 0, 2, SUBCOMMAND_ALL, USE_ANY_NODE, WORDS_STATS, " [NAME] [--all]",
      "show statistics; NAME: settings, items, slabs, cluster, latency, detail dump, ...",
      cmd_stats_run },
    { "prefixes", "Monitor", 0, 0, 0, USE_ANY_NODE, WORDS_ANY, "",
      "show keys, memory, hits and the causes of misses by key prefix", cmd_prefixes_run },
    { "pools", "Monitor", 0, 0, 0, USE_ANY_NODE, WORDS_ANY, "",
      "show the items, memory, hits, evictions and refusals of each pool", cmd_pools_run },
    { "top", "Monitor", 0, 0, SUBCOMMAND_EVERY | SUBCOMMAND_COUNT, USE_ANY_NODE, WORDS_ANY,
      " [OPTION]...", "show the live load by node, client and key", cmd_top_run },
    { "watch", "Monitor", 0, 9, SUBCOMMAND_COUNT | SUBCOMMAND_ALL, USE_ANY_NODE, WORDS_LOGS,
      " [LOG]... [--all] [--count N]",
      "stream events; LOG: sysevents (the default), connevents, fetchers, mutations, evictions, "
      "deletions", cmd_watch_run },
    { "sync-status", "Monitor", 0, 0, SUBCOMMAND_WAIT, USE_ANY_NODE, WORDS_ANY, " [--wait S]",
      "check that all replicas are in sync", cmd_sync_status_run },
    { "regions", "Monitor", 0, INT_MAX, SUBCOMMAND_WAIT, USE_ANY_NODE, WORDS_REGION,
      " [--wait S] [REGION]...",
      "show how far each other region is behind; with REGION, only these must be in sync",
      cmd_regions_run },
    { "version", "Monitor", 0, 0, 0, USE_ANY_NODE, WORDS_ANY, "",
      "print the version of memcached that the server reports", cmd_version_run },

    { "join", "Cluster", 1, 1, 0, USE_ONE_NODE, WORDS_ANY, " ADDR", "add a seed: HOST:CLUSTER_PORT",
      cmd_members_join },
    { "drain", "Cluster", 0, 0, 0, USE_NAMED_NODE, WORDS_ANY, "",
      "move the server's data away, then stop it", cmd_members_drain },
    { "leave", NULL, 0, 0, 0, USE_NAMED_NODE, WORDS_ANY, "", "alias of drain", cmd_members_drain },
    { "forget", "Cluster", 1, 1, 0, USE_ANY_NODE, WORDS_NODE, " NODE",
      "remove a dead node from the ring; NODE: its name or HOST:PORT", cmd_members_forget },
    { "remove-node", "Cluster", 1, 1, 0, USE_LATER, WORDS_NODE, " NODE",
      "drain a node that is alive, or forget a dead one; NODE: its name or HOST:PORT",
      cmd_demo_remove },
    { "cluster-keys", "Cluster", 1, 4, SUBCOMMAND_WAIT, USE_BY_WORD, WORDS_KEYS,
      " list|new|tenant|install|use|remove|rotate [ARG...]", "manage the cluster's encryption keys",
      cmd_cluster_keys_run },

    { "init", "Settings", 1, INT_MAX, SUBCOMMAND_REPEATED | SUBCOMMAND_PORT | SUBCOMMAND_RENEW,
      USE_NO_PROFILE, WORDS_FILE, " DIR [HOST[@ZONE]]... [OPTION]...",
      "write a cluster's files, one folder for each role, or change them", cmd_init_run },
    { "install", "Settings", 1, 2, SUBCOMMAND_START, USE_NO_PROFILE, WORDS_FILE,
      " DIR [HOST] [--start]",
      "put a folder of init into place on this machine; \"-\" reads tar", cmd_install_run },
    { "config", "Settings", 1, INT_MAX, SUBCOMMAND_ALL, USE_BY_WORD, WORDS_FILE,
      " get|set|diff|check|convert [ARG]... [--all]",
      "get [NAME]... and set NAME=VALUE... show and change settings; diff compares them with the "
      "defaults, or with --all between nodes; check FILE validates a configuration file; convert "
      "FILE translates memcached's", cmd_config_run },

    { "backup", "Disk", 1, 1, SUBCOMMAND_PREFIX | SUBCOMMAND_RATE, USE_LATER, WORDS_FILE,
      " FILE [OPTION]...", "save the items of all nodes; \"-\" writes standard output",
      cmd_backup_run },
    { "restore", "Disk", 1, 1, SUBCOMMAND_PREFIX | SUBCOMMAND_RATE | SUBCOMMAND_DRY_RUN, USE_LATER,
      WORDS_FILE, " FILE|DIR [OPTION]...",
      "load a backup, a data directory or a folder set aside; \"-\" reads standard input",
      cmd_restore_run },
    { "inspect", "Disk", 1, 1, SUBCOMMAND_VERIFY | SUBCOMMAND_DUMP | SUBCOMMAND_VALUES,
      USE_NO_PROFILE, WORDS_FILE, " FILE|DIR [OPTION]...",
      "describe or verify a backup or a data directory", cmd_inspect_run },
    { "aside", "Disk", 0, 1, 0, USE_LATER, WORDS_FILE, " [DIR]",
      "list the folders set aside in a data directory", cmd_aside_list },

    { "demo", "Demo", 0, INT_MAX, SUBCOMMAND_NODES | SUBCOMMAND_PORT | SUBCOMMAND_KEYS,
      USE_NO_PROFILE, WORDS_ANY, " [OPTION]... [-- ARG...]",
      "run a temporary local cluster; ARG goes to magpied", cmd_demo_run },
    { "show-nodes", "Demo", 0, 0, 0, USE_LATER, WORDS_ANY, "",
      "list the nodes; in a demo, with their item counts", cmd_demo_show },
    { "add-node", "Demo", 0, 0, 0, USE_LATER, WORDS_ANY, "", "start another node of a demo",
      cmd_demo_add },
    { "fail-node", "Demo", 1, 1, 0, USE_LATER, WORDS_NODE, " NODE",
      "kill a node of a demo; NODE: node-2, or 2", cmd_demo_fail },
    { "heal-node", "Demo", 1, 1, 0, USE_LATER, WORDS_NODE, " NODE",
      "restart a node of a demo; NODE: node-2, or 2", cmd_demo_heal },

    { "shell", "Shell", 0, 0, 0, USE_LATER, WORDS_ANY, "", "start an interactive shell",
      cmd_shell_run },
    { "exit", "Shell", 0, 0, 0, USE_NO_PROFILE, WORDS_ANY, "", "leave the shell", verb_exit },
    { "quit", NULL, 0, 0, 0, USE_NO_PROFILE, WORDS_ANY, "", "alias of exit", verb_exit },
    { "help", "Shell", 0, 1, 0, USE_NO_PROFILE, WORDS_ANY, " [VERB]", "print help", verb_help },
    { "completion", "Shell", 1, 1, 0, USE_NO_PROFILE, WORDS_SHELLS, " bash|zsh",
      "print a shell completion script", cmd_completion_run },
    { .name = NULL },
};
