/*
 * commands.h - declares the subcommands of magpiectl. Tested in t/system/ctl.py.
 */
#pragma once
#include "base/json.h"
#include "ctl/cli/subcommand.h"

struct vfs;

/* Ends with a row without a name. */
extern const struct subcommand command_table_rows[];

/* -- cmd_aside.c ------------------------------------------------------------------------------- */

/* True if the name is one that `aside` lists, and not a path. */
bool cmd_aside_is_listed(const char *name);
/* Lists the quarantine folders in argv[0] or in the server's data directory. */
err_t cmd_aside_list(struct subcommand_call *c, enum subcommand_exit *ret, struct err_detail *d);
/* Opens a directory and appends its path, with a NUL. A bare quarantine folder name is relative to
 * the server's data directory; NULL is that directory. */
MUST_CHECK err_t cmd_aside_open(struct subcommand_call *c, const char *name, struct buf *path,
                                struct vfs **ret, struct err_detail *d);

/* -- cmd_backup.c ------------------------------------------------------------------------------ */

/* Writes each key of the server's cluster to the file argv[0]. Connects by itself. */
err_t cmd_backup_run(struct subcommand_call *c, enum subcommand_exit *ret, struct err_detail *d);

/* -- cmd_cluster.c ----------------------------------------------------------------------------- */

err_t cmd_cluster_nodes(struct subcommand_call *c, enum subcommand_exit *ret, struct err_detail *d);
err_t cmd_cluster_ring(struct subcommand_call *c, enum subcommand_exit *ret, struct err_detail *d);
err_t cmd_cluster_where(struct subcommand_call *c, enum subcommand_exit *ret, struct err_detail *d);
err_t cmd_explain_run(struct subcommand_call *c, enum subcommand_exit *ret, struct err_detail *d);
err_t cmd_pools_run(struct subcommand_call *c, enum subcommand_exit *ret, struct err_detail *d);
err_t cmd_regions_run(struct subcommand_call *c, enum subcommand_exit *ret, struct err_detail *d);
err_t cmd_gateways_run(struct subcommand_call *c, enum subcommand_exit *ret, struct err_detail *d);

/* Fails while other regions may have newer values that a restore or copy would replace. */
MUST_CHECK err_t cmd_regions_check_copy(struct subcommand_call *c, struct err_detail *d);
/* Fails if a pool travels: a takeover knows only the changes of its own region. */
MUST_CHECK err_t cmd_regions_check_takeover(struct subcommand_call *c, struct err_detail *d);
/* Reads the rows of "stats cluster". Leaves *ret empty if the server is not in a cluster. */
MUST_CHECK err_t cmd_cluster_rows(struct text_client *l, struct buf *ret, struct err_detail *d);
/* Reads the rows of "stats node". Leaves *ret empty if the server has none. */
MUST_CHECK err_t cmd_cluster_self(struct text_client *l, struct buf *ret, struct err_detail *d);
/* Polls until the server has the members' answers for a ticket; each has a timeout there. */
MUST_CHECK err_t cmd_config_live_outcome(struct text_client *l, uint64_t ticket, struct buf *ret,
                                         struct err_detail *d);
/* Returns the error for a server that is not in a cluster. */
err_t cmd_cluster_refuse(struct err_detail *d);
/* Returns that error in place of ERR_UNKNOWN, and otherwise e. */
err_t cmd_cluster_explain(err_t e, struct err_detail *d);

/* -- cmd_cluster_keys.c ------------------------------------------------------------------------ */

err_t cmd_cluster_keys_run(struct subcommand_call *c, enum subcommand_exit *ret,
                           struct err_detail *d);

/* -- cmd_completion.c -------------------------------------------------------------------------- */

/* Returns the fixed completions of an argument type, separated by blanks; may be empty. */
const char *cmd_completion_words(enum subcommand_words kind);

err_t cmd_completion_run(struct subcommand_call *c, enum subcommand_exit *ret,
                         struct err_detail *d);

/* -- cmd_config.c ------------------------------------------------------------------------------ */

err_t cmd_config_run(struct subcommand_call *c, enum subcommand_exit *ret, struct err_detail *d);

/* -- cmd_config_live.c ------------------------------------------------------------------------- */

/* These connect by themselves. Their arguments start at argv[1]. */
err_t cmd_config_live_get(struct subcommand_call *c, enum subcommand_exit *ret,
                          struct err_detail *d);
err_t cmd_config_live_diff(struct subcommand_call *c, enum subcommand_exit *ret,
                           struct err_detail *d);
err_t cmd_config_live_set(struct subcommand_call *c, enum subcommand_exit *ret,
                          struct err_detail *d);

/* -- cmd_demo.c -------------------------------------------------------------------------------- */

err_t cmd_demo_run(struct subcommand_call *c, enum subcommand_exit *ret, struct err_detail *d);
err_t cmd_demo_show(struct subcommand_call *c, enum subcommand_exit *ret, struct err_detail *d);
err_t cmd_demo_add(struct subcommand_call *c, enum subcommand_exit *ret, struct err_detail *d);
err_t cmd_demo_fail(struct subcommand_call *c, enum subcommand_exit *ret, struct err_detail *d);
err_t cmd_demo_heal(struct subcommand_call *c, enum subcommand_exit *ret, struct err_detail *d);
/* Also works outside a demo, as cmd_members_remove(). */
err_t cmd_demo_remove(struct subcommand_call *c, enum subcommand_exit *ret, struct err_detail *d);

/* Makes the first running node the shell's server. Returns the number of running nodes. Both ignore
 * a node that is being removed. */
unsigned cmd_demo_choose(struct demo *d);
/* Returns the number of nodes, running or not. They are numbered from 1. */
unsigned cmd_demo_nodes(const struct demo *d);

/* -- cmd_init.c, cmd_install.c ----------------------------------------------------------------- */

err_t cmd_init_run(struct subcommand_call *c, enum subcommand_exit *ret, struct err_detail *d);
err_t cmd_install_run(struct subcommand_call *c, enum subcommand_exit *ret, struct err_detail *d);

/* -- cmd_inspect.c ----------------------------------------------------------------------------- */

err_t cmd_inspect_run(struct subcommand_call *c, enum subcommand_exit *ret, struct err_detail *d);

/* -- cmd_delete_prefix.c ----------------------------------------------------------------------- */

/* Prints the likely reason why a --prefix has matched no key, if there is one. NULL is allowed. */
void cmd_delete_prefix_hint(const char *prefix);
/* Runs "delete" with --prefix, and cmd_keys_delete() with a key. */
err_t cmd_delete_prefix_run(struct subcommand_call *c, enum subcommand_exit *ret,
                            struct err_detail *d);

/* -- cmd_key_list.c ---------------------------------------------------------------------------- */

/* Lists keys by prefix, or passes the words of "cluster-keys" to cmd_cluster_keys_run(). */
err_t cmd_key_list_run(struct subcommand_call *c, enum subcommand_exit *ret, struct err_detail *d);

/* -- cmd_keys.c -------------------------------------------------------------------------------- */

err_t cmd_keys_get(struct subcommand_call *c, enum subcommand_exit *ret, struct err_detail *d);
err_t cmd_keys_set(struct subcommand_call *c, enum subcommand_exit *ret, struct err_detail *d);
err_t cmd_keys_delete(struct subcommand_call *c, enum subcommand_exit *ret, struct err_detail *d);
err_t cmd_keys_touch(struct subcommand_call *c, enum subcommand_exit *ret, struct err_detail *d);
err_t cmd_keys_incr(struct subcommand_call *c, enum subcommand_exit *ret, struct err_detail *d);
err_t cmd_keys_decr(struct subcommand_call *c, enum subcommand_exit *ret, struct err_detail *d);

/* -- cmd_members.c ----------------------------------------------------------------------------- */

err_t cmd_members_drain(struct subcommand_call *c, enum subcommand_exit *ret, struct err_detail *d);
err_t cmd_members_join(struct subcommand_call *c, enum subcommand_exit *ret, struct err_detail *d);
err_t cmd_members_forget(struct subcommand_call *c, enum subcommand_exit *ret,
                         struct err_detail *d);
/* Connects, then drains the named node if it is alive and forgets it otherwise. */
MUST_CHECK err_t cmd_members_remove(struct subcommand_call *c, const char *name,
                                    struct err_detail *d);

/* -- cmd_prefixes.c ---------------------------------------------------------------------------- */

err_t cmd_prefixes_run(struct subcommand_call *c, enum subcommand_exit *ret, struct err_detail *d);

/* -- cmd_restore.c ----------------------------------------------------------------------------- */

/* Sends the backup, data directory or quarantine folder argv[0] to the server. Newer values stay.
 * Idempotent. Connects by itself. */
err_t cmd_restore_run(struct subcommand_call *c, enum subcommand_exit *ret, struct err_detail *d);

/* -- cmd_shadow.c ------------------------------------------------------------------------------ */

err_t cmd_shadow_run(struct subcommand_call *c, enum subcommand_exit *ret, struct err_detail *d);

/* -- cmd_shell.c ------------------------------------------------------------------------------- */

err_t cmd_shell_run(struct subcommand_call *c, enum subcommand_exit *ret, struct err_detail *d);

/* Runs lines until "exit", end of input or a signal. Returns SUBCOMMAND_OK on a terminal,
 * otherwise the exit code of the last failed line. */
enum subcommand_exit cmd_shell_loop(struct subcommand_session *s);

/* -- cmd_stats.c ------------------------------------------------------------------------------- */

err_t cmd_stats_run(struct subcommand_call *c, enum subcommand_exit *ret, struct err_detail *d);

/* -- cmd_stats_detail.c ------------------------------------------------------------------------ */

err_t cmd_stats_detail_dump(struct subcommand_call *c, enum subcommand_exit *ret,
                            struct err_detail *d);

/* -- cmd_report.c ------------------------------------------------------------------------------ */

err_t cmd_report_run(struct subcommand_call *c, enum subcommand_exit *ret, struct err_detail *d);

/* -- cmd_status.c ------------------------------------------------------------------------------ */

err_t cmd_status_run(struct subcommand_call *c, enum subcommand_exit *ret, struct err_detail *d);

/* -- cmd_version.c ----------------------------------------------------------------------------- */

err_t cmd_version_run(struct subcommand_call *c, enum subcommand_exit *ret, struct err_detail *d);

/* -- cmd_sync_status.c ------------------------------------------------------------------------- */

/* Reports the members that are not in sync. With --wait, polls until all are or time runs out. */
err_t cmd_sync_status_run(struct subcommand_call *c, enum subcommand_exit *ret,
                          struct err_detail *d);

/* Reconnects and checks once. True if the cluster has settled with this many nodes in its ring. */
bool cmd_sync_status_is_settled(struct text_client *l, size_t nodes);

/* -- cmd_takeover.c ---------------------------------------------------------------------------- */

err_t cmd_takeover_run(struct subcommand_call *c, enum subcommand_exit *ret, struct err_detail *d);

/* -- cmd_top.c --------------------------------------------------------------------------------- */

err_t cmd_top_run(struct subcommand_call *c, enum subcommand_exit *ret, struct err_detail *d);

/* -- cmd_warm_from.c --------------------------------------------------------------------------- */

/* Copies the items of the server argv[0] to the call's server. Never overwrites a key on the
 * target. Reconnects a limited number of times. */
MUST_CHECK err_t cmd_warm_from_run(struct subcommand_call *c, enum subcommand_exit *ret,
                                   struct err_detail *d);

/* -- cmd_watch.c ------------------------------------------------------------------------------- */

err_t cmd_watch_run(struct subcommand_call *c, enum subcommand_exit *ret, struct err_detail *d);
/* Converts a line of "name=value" words to a JSON object. Skips other words. */
void cmd_watch_json(struct json *j, struct slice line);
