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
    { "status", 0, 0, 0, false, WORDS_ANY, "", "the server's health on one screen", status_run },
    { "nodes", 0, 0, 0, false, WORDS_ANY, "", "the members of its cluster, and how they are",
      cluster_nodes },
    { "ring", 0, 0, 0, false, WORDS_ANY, "", "who owns which share of the keys", cluster_ring },
    { "where", 1, 1, VERBS_BASE64, false, WORDS_ANY, " KEY", "which nodes hold a key",
      cluster_where },
    { "stats", 0, 1, VERBS_ALL, false, WORDS_STATS, " [NAME] [--all]",
      "statistics; NAME: settings, items, slabs, ...", status_stats },
    { "top", 0, 0, VERBS_EVERY | VERBS_COUNT, false, WORDS_ANY, " [OPTION]...",
      "the load of each node, live", top_run },
    { "watch", 0, 9, VERBS_COUNT, false, WORDS_LOGS, " [LOG]... [--count N]",
      "what happens, as it happens; LOG: sysevents, ...", watch_run },
    { "get", 1, 1, VERBS_BASE64, false, WORDS_ANY, " KEY", "print a value", keys_get },
    { "set", 2, 2, VERBS_TTL | VERBS_BASE64, false, WORDS_ANY, " KEY VALUE [--ttl S]",
      "store a value; \"-\" reads standard input", keys_set },
    { "put", 2, 2, VERBS_TTL | VERBS_BASE64, false, WORDS_ANY, " KEY VALUE [--ttl S]",
      "the same as set", keys_set },
    { "delete", 1, 1, VERBS_BASE64, false, WORDS_ANY, " KEY", "remove a key", keys_delete },
    { "touch", 2, 2, VERBS_BASE64, false, WORDS_ANY, " KEY SECONDS",
      "give a key another time to live; 0: for ever", keys_touch },
    { "incr", 1, 2, VERBS_BASE64, false, WORDS_ANY, " KEY [N]", "add to a number", keys_incr },
    { "decr", 1, 2, VERBS_BASE64, false, WORDS_ANY, " KEY [N]", "subtract from a number",
      keys_decr },
    { "flush", 0, 0, 0, false, WORDS_ANY, "", "forget every key", verb_flush },
    { "sync-status", 0, 0, VERBS_WAIT, false, WORDS_ANY, " [--wait S]",
      "whether all nodes have their copies", sync_status },
    { "drain", 0, 0, 0, false, WORDS_ANY, "", "have the node hand over what it holds, and end",
      cluster_drain },
    { "leave", 0, 0, 0, false, WORDS_ANY, "", "the same as drain", cluster_drain },
    { "join", 1, 1, 0, false, WORDS_NODE, " PLACE", "have the node look for its cluster there, too",
      cluster_join },
    { "forget", 1, 1, 0, false, WORDS_NODE, " NODE",
      "take a dead node's place away; NODE: id or HOST:PORT", cluster_forget },
    { "keys", 1, 2, VERBS_WAIT, true, WORDS_KEYS, " list|new|install|use|remove|rotate [ID|FILE]",
      "the keys by which nodes know each other; new: a file for a new cluster", clusterkeys_run },
    { "version", 0, 0, 0, false, WORDS_ANY, "", "print the server's version", status_version },
    { "warm-from", 1, 1, VERBS_RATE | VERBS_PREFIX | VERBS_DRY_RUN, false, WORDS_NODE,
      " PLACE [OPTION]...", "copy what another server has and this one has not", warm_from },
    { "inspect", 1, 1, VERBS_VERIFY | VERBS_DUMP | VERBS_VALUES, true, WORDS_FILE,
      " DIR [OPTION]...", "what lies in a data directory", inspect_run },
    { "aside", 0, 1, 0, true, WORDS_FILE, " [DIR]",
      "what a node has set aside in its data directory", asides_list },
    { "restore", 1, 1, VERBS_DRY_RUN, true, WORDS_FILE, " DIR [--dry-run]",
      "store the records of a data directory, or of what was set aside", asides_restore },
    { "config", 2, 2, 0, true, WORDS_FILE, " check|convert FILE",
      "check a configuration file, or convert memcached's", config_run },
    { "completion", 1, 1, 0, true, WORDS_SHELLS, " bash|zsh", "print what completes these words",
      completion_run },
    { "shell", 0, 0, 0, true, WORDS_ANY, "", "a prompt for all of these words", shell_run },
    { "demo", 0, INT_MAX, VERBS_NODES | VERBS_PORT | VERBS_KEYS, true, WORDS_ANY,
      " [OPTION]... [-- ARG...]", "a throw-away cluster with a prompt; ARG: magpied's", demo_run },
    { "show-nodes", 0, 0, 0, true, WORDS_ANY, "", "in the shell: the nodes, with their keys",
      demo_show },
    { "add-node", 0, 0, 0, true, WORDS_ANY, "", "in a demo: start one more", demo_add },
    { "fail-node", 1, 1, 0, true, WORDS_NODE, " NODE", "in a demo: kill one; NODE: 1, 2, ...",
      demo_fail },
    { "heal-node", 1, 1, 0, true, WORDS_NODE, " NODE", "in a demo: start it again", demo_heal },
    { "help", 0, 1, 0, true, WORDS_ANY, " [VERB]", "print this", verb_help },
    { "exit", 0, 0, 0, true, WORDS_ANY, "", "leave the shell", verb_exit },
    { "quit", 0, 0, 0, true, WORDS_ANY, "", "the same as exit", verb_exit },
    { .name = NULL },
};
