/*
 * commands.h - declares the subcommands of magpiectl.
 */
#pragma once
#include "base/json.h"
#include "ctl/cli/subcommand.h"

/* Ends with a row without a name. */
extern const struct subcommand command_table_rows[];

/* -- cmd_aside.c ------------------------------------------------------------------------------- */

/* Lists the folders in argv[0], or in the data directory of the server that is asked. */
err_t cmd_aside_list(struct subcommand_call *c, enum subcommand_exit *ret, struct err_detail *d);
/*
 * Sends the records of the data directory argv[0], or of a folder that the list has, to the server,
 * with their versions: nothing newer is replaced, and what is known to be deleted stays so.  To do
 * it twice does no harm.
 */
err_t cmd_aside_restore(struct subcommand_call *c, enum subcommand_exit *ret, struct err_detail *d);

/* -- cmd_cluster.c ----------------------------------------------------------------------------- */

err_t cmd_cluster_nodes(struct subcommand_call *c, enum subcommand_exit *ret, struct err_detail *d);
err_t cmd_cluster_ring(struct subcommand_call *c, enum subcommand_exit *ret, struct err_detail *d);
err_t cmd_cluster_where(struct subcommand_call *c, enum subcommand_exit *ret, struct err_detail *d);
err_t cmd_cluster_drain(struct subcommand_call *c, enum subcommand_exit *ret, struct err_detail *d);
err_t cmd_cluster_join(struct subcommand_call *c, enum subcommand_exit *ret, struct err_detail *d);
err_t cmd_cluster_forget(struct subcommand_call *c, enum subcommand_exit *ret,
                         struct err_detail *d);

/*
 * Adds the rows of "stats cluster"; nothing, if the server is no node of a cluster.
 */
MUST_CHECK err_t cmd_cluster_rows(struct text_client *l, struct buf *ret, struct err_detail *d);

/* -- cmd_cluster_keys.c ------------------------------------------------------------------------ */

err_t cmd_cluster_keys_run(struct subcommand_call *c, enum subcommand_exit *ret,
                           struct err_detail *d);

/* -- cmd_completion.c -------------------------------------------------------------------------- */

/* The words that a verb is known to take, with a blank between them; maybe none. */
const char *cmd_completion_words(enum subcommand_words kind);

err_t cmd_completion_run(struct subcommand_call *c, enum subcommand_exit *ret,
                         struct err_detail *d);

/* -- cmd_config.c ------------------------------------------------------------------------------ */

err_t cmd_config_run(struct subcommand_call *c, enum subcommand_exit *ret, struct err_detail *d);

/* -- cmd_demo.c -------------------------------------------------------------------------------- */

err_t cmd_demo_run(struct subcommand_call *c, enum subcommand_exit *ret, struct err_detail *d);
err_t cmd_demo_show(struct subcommand_call *c, enum subcommand_exit *ret, struct err_detail *d);
err_t cmd_demo_add(struct subcommand_call *c, enum subcommand_exit *ret, struct err_detail *d);
err_t cmd_demo_fail(struct subcommand_call *c, enum subcommand_exit *ret, struct err_detail *d);
err_t cmd_demo_heal(struct subcommand_call *c, enum subcommand_exit *ret, struct err_detail *d);

/* Looks which nodes run, since anybody may end one, and has the shell ask the first that does.  How
 * many there are. */
unsigned cmd_demo_choose(struct demo *d);
/* How many nodes it has, running or not: they are called 1, 2, ... */
unsigned cmd_demo_nodes(const struct demo *d);

/* -- cmd_inspect.c ----------------------------------------------------------------------------- */

err_t cmd_inspect_run(struct subcommand_call *c, enum subcommand_exit *ret, struct err_detail *d);

/* -- cmd_keys.c -------------------------------------------------------------------------------- */

err_t cmd_keys_get(struct subcommand_call *c, enum subcommand_exit *ret, struct err_detail *d);
err_t cmd_keys_set(struct subcommand_call *c, enum subcommand_exit *ret, struct err_detail *d);
err_t cmd_keys_delete(struct subcommand_call *c, enum subcommand_exit *ret, struct err_detail *d);
err_t cmd_keys_touch(struct subcommand_call *c, enum subcommand_exit *ret, struct err_detail *d);
err_t cmd_keys_incr(struct subcommand_call *c, enum subcommand_exit *ret, struct err_detail *d);
err_t cmd_keys_decr(struct subcommand_call *c, enum subcommand_exit *ret, struct err_detail *d);

/* -- cmd_shell.c ------------------------------------------------------------------------------- */

err_t cmd_shell_run(struct subcommand_call *c, enum subcommand_exit *ret, struct err_detail *d);

/*
 * Reads lines and runs them until "exit", the end of the input or a signal.  An exit code: at a
 * terminal SUBCOMMAND_OK, otherwise that of the last line that failed.
 */
enum subcommand_exit cmd_shell_loop(struct subcommand_session *s);

/* -- cmd_status.c ------------------------------------------------------------------------------ */

err_t cmd_status_run(struct subcommand_call *c, enum subcommand_exit *ret, struct err_detail *d);
err_t cmd_status_stats(struct subcommand_call *c, enum subcommand_exit *ret, struct err_detail *d);
err_t cmd_status_version(struct subcommand_call *c, enum subcommand_exit *ret,
                         struct err_detail *d);

/* -- cmd_sync_status.c ------------------------------------------------------------------------- */

/*
 * The verb "sync-status": asks the server of the call, and each node that it names, and says who is
 * not in sync.  With --wait it asks again until all are, or the time is over.
 */
err_t cmd_sync_status_run(struct subcommand_call *c, enum subcommand_exit *ret,
                          struct err_detail *d);

/* Asks once, over a new connection to the same place: true if there are so many nodes, and all of
 * them are in sync. */
bool cmd_sync_status_check(struct text_client *l, size_t nodes);

/* -- cmd_top.c --------------------------------------------------------------------------------- */

err_t cmd_top_run(struct subcommand_call *c, enum subcommand_exit *ret, struct err_detail *d);

/* -- cmd_warm_from.c --------------------------------------------------------------------------- */

/*
 * The verb "warm-from": copies the items of the server in argv[0] to that of the call.  What the
 * target has is newer and stays; so does what is written to it meanwhile.  A lost connection is
 * made anew, some times.
 */
MUST_CHECK err_t cmd_warm_from_run(struct subcommand_call *c, enum subcommand_exit *ret,
                                   struct err_detail *d);

/* -- cmd_watch.c ------------------------------------------------------------------------------- */

err_t cmd_watch_run(struct subcommand_call *c, enum subcommand_exit *ret, struct err_detail *d);
/* A line of words "name=value" as a JSON object; words of another form are left out. */
void cmd_watch_json(struct json *j, struct slice line);
