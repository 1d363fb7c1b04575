/*
 * node_pools_table.c - tests changes of the pools while no parser can allocate its table.
 */
#include "node/core/node_pools_table.h"
#include "drive.h"
#include "node/core/node.h"
#include "settings/pools_file.h"
#include "settings/settings_cluster.h"

#include <criterion/criterion.h>

struct pools *__real_pools_file_parse(struct pools_file *f);
struct pools *__wrap_pools_file_parse(struct pools_file *f);

static struct drive_node n;
static unsigned failures;
static bool is_starving;

struct pools *
__wrap_pools_file_parse(struct pools_file *f)
{
    failures += is_starving;
    return is_starving ? NULL : __real_pools_file_parse(f);
}

static void
begin(void)
{
    drive_node_init(&n, (const char *[]){ "write_levels=x=all", NULL });
}

static void
end(void)
{
    drive_node_fini(&n);
}

TestSuite(node_pools_table, .init = begin, .fini = end);

static err_t
change(const char *text, bool prepares)
{
    struct settings *draft = node_config_begin(n.node);
    struct cluster_config values;

    is_starving = false;
    cr_assert_eq(settings_set_pools(draft, text, NULL), ERR_OK);
    settings_cluster_get(draft, &values);
    cr_assert(!prepares || node_pools_table_get(&n.node->pools.tables, n.node->settings, &values));
    is_starving = true;
    err_t e = node_config_commit(n.node, NULL, NULL);

    node_config_end(n.node);
    return e;
}

Test(node_pools_table, prepared_change_parses_nothing)
{
    cr_expect_eq(change("a prefix=a", true), ERR_OK);
    cr_expect_eq(failures, 0);
    cr_expect(pools_find(settings_pools(n.node->settings), SLICE("a")) != NULL);
}

Test(node_pools_table, change_without_memory_leaves_no_trace)
{
    struct cluster_config asked;

    cr_expect_eq(change("a prefix=a", false), ERR_NOMEM);
    (void)node_config_asked(n.node, &asked);
    cr_expect(asked.pools == NULL && n.node->config.count == 0);
}

Test(node_pools_table, former_table_with_other_ids_is_not_used_again)
{
    cr_assert_eq(change("b prefix=b", true), ERR_OK);
    cr_assert_eq(change("a prefix=a", true), ERR_OK);
    cr_assert_eq(change("a prefix=a\nb prefix=b", true), ERR_OK);
    unsigned id = pools_id_of(settings_pools(n.node->settings), SLICE("b"));

    cr_assert_eq(change("b prefix=b", true), ERR_OK);
    cr_expect_eq(pools_id_of(settings_pools(n.node->settings), SLICE("b")), id);
}
