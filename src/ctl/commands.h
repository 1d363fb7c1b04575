/*
 * commands.h - declares the subcommands of magpiectl.
 */
#pragma once
#include "base/json.h"
#include "ctl/verbs.h"

/* Ends with a row without a name. */
extern const struct verb command_table_rows[];

/* -- asides.c ---------------------------------------------------------------------------------- */

/* Lists the folders in argv[0], or in the data directory of the server that is asked. */
err_t asides_list(struct verbs_call *c, enum verbs_exit *ret, struct err_detail *d);
/*
 * Sends the records of the data directory argv[0], or of a folder that the list has, to the server,
 * with their versions: nothing newer is replaced, and what is known to be deleted stays so.  To do
 * it twice does no harm.
 */
err_t asides_restore(struct verbs_call *c, enum verbs_exit *ret, struct err_detail *d);

/* -- cluster.c --------------------------------------------------------------------------------- */

err_t cluster_nodes(struct verbs_call *c, enum verbs_exit *ret, struct err_detail *d);
err_t cluster_ring(struct verbs_call *c, enum verbs_exit *ret, struct err_detail *d);
err_t cluster_where(struct verbs_call *c, enum verbs_exit *ret, struct err_detail *d);
err_t cluster_drain(struct verbs_call *c, enum verbs_exit *ret, struct err_detail *d);
err_t cluster_join(struct verbs_call *c, enum verbs_exit *ret, struct err_detail *d);
err_t cluster_forget(struct verbs_call *c, enum verbs_exit *ret, struct err_detail *d);

/*
 * Adds the rows of "stats cluster"; nothing, if the server is no node of a cluster.
 */
MUST_CHECK err_t cluster_rows(struct ask *l, struct buf *ret, struct err_detail *d);

/* -- clusterkeys.c ----------------------------------------------------------------------------- */

err_t clusterkeys_run(struct verbs_call *c, enum verbs_exit *ret, struct err_detail *d);

/* -- completion.c ------------------------------------------------------------------------------ */

/* The words that a verb is known to take, with a blank between them; maybe none. */
const char *completion_words(enum verbs_words kind);

err_t completion_run(struct verbs_call *c, enum verbs_exit *ret, struct err_detail *d);

/* -- config.c ---------------------------------------------------------------------------------- */

err_t config_run(struct verbs_call *c, enum verbs_exit *ret, struct err_detail *d);

/* -- demo.c ------------------------------------------------------------------------------------ */

err_t demo_run(struct verbs_call *c, enum verbs_exit *ret, struct err_detail *d);
err_t demo_show(struct verbs_call *c, enum verbs_exit *ret, struct err_detail *d);
err_t demo_add(struct verbs_call *c, enum verbs_exit *ret, struct err_detail *d);
err_t demo_fail(struct verbs_call *c, enum verbs_exit *ret, struct err_detail *d);
err_t demo_heal(struct verbs_call *c, enum verbs_exit *ret, struct err_detail *d);

/* Looks which nodes run, since anybody may end one, and has the shell ask the first that does.  How
 * many there are. */
unsigned demo_choose(struct demo *d);
/* How many nodes it has, running or not: they are called 1, 2, ... */
unsigned demo_nodes(const struct demo *d);

/* -- inspect.c --------------------------------------------------------------------------------- */

err_t inspect_run(struct verbs_call *c, enum verbs_exit *ret, struct err_detail *d);

/* -- keys.c ------------------------------------------------------------------------------------ */

err_t keys_get(struct verbs_call *c, enum verbs_exit *ret, struct err_detail *d);
err_t keys_set(struct verbs_call *c, enum verbs_exit *ret, struct err_detail *d);
err_t keys_delete(struct verbs_call *c, enum verbs_exit *ret, struct err_detail *d);
err_t keys_touch(struct verbs_call *c, enum verbs_exit *ret, struct err_detail *d);
err_t keys_incr(struct verbs_call *c, enum verbs_exit *ret, struct err_detail *d);
err_t keys_decr(struct verbs_call *c, enum verbs_exit *ret, struct err_detail *d);

/* -- shell.c ----------------------------------------------------------------------------------- */

err_t shell_run(struct verbs_call *c, enum verbs_exit *ret, struct err_detail *d);

/*
 * Reads lines and runs them until "exit", the end of the input or a signal.  An exit code: at a
 * terminal VERBS_OK, otherwise that of the last line that failed.
 */
enum verbs_exit shell_loop(struct verbs_session *s);

/* -- status.c ---------------------------------------------------------------------------------- */

err_t status_run(struct verbs_call *c, enum verbs_exit *ret, struct err_detail *d);
err_t status_stats(struct verbs_call *c, enum verbs_exit *ret, struct err_detail *d);
err_t status_version(struct verbs_call *c, enum verbs_exit *ret, struct err_detail *d);

/* -- sync.c ------------------------------------------------------------------------------------ */

/*
 * The verb "sync-status": asks the server of the call, and each node that it names, and says who is
 * not in sync.  With --wait it asks again until all are, or the time is over.
 */
err_t sync_status(struct verbs_call *c, enum verbs_exit *ret, struct err_detail *d);

/* Asks once, over a new connection to the same place: true if there are so many nodes, and all of
 * them are in sync. */
bool sync_look(struct ask *l, size_t nodes);

/* -- top.c ------------------------------------------------------------------------------------- */

err_t top_run(struct verbs_call *c, enum verbs_exit *ret, struct err_detail *d);

/* -- warm.c ------------------------------------------------------------------------------------ */

/*
 * The verb "warm-from": copies the items of the server in argv[0] to that of the call.  What the
 * target has is newer and stays; so does what is written to it meanwhile.  A lost connection is
 * made anew, some times.
 */
MUST_CHECK err_t warm_from(struct verbs_call *c, enum verbs_exit *ret, struct err_detail *d);

/* -- watch.c ----------------------------------------------------------------------------------- */

err_t watch_run(struct verbs_call *c, enum verbs_exit *ret, struct err_detail *d);
/* A line of words "name=value" as a JSON object; words of another form are left out. */
void watch_json(struct json *j, struct slice line);
