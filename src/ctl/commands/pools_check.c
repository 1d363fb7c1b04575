#include "ctl/commands/pools_check.h"
#include "base/lines.h"
#include "encoding/config_line.h"
#include "findings/finding_text.h"
#include "findings/pools_rules.h"
#include "settings/login_names.h"
#include "settings/pools_file.h"
#include "types/region.h"

bool
pools_check_recognizes(struct slice text)
{
    unsigned pools = 0, others = 0;

    while (text.len > 0 && !lines_begin(&text, NULL)) {
        struct slice line = lines_take(&text), rest = line, name = config_line_take_word(&rest);
        struct slice option = config_line_take_word(&rest);

        if (name.len > 0 && name.ptr[0] != '-' && memchr(line.ptr, '=', line.len)) {
            /* A pool has its name before the first option, and no blank before the sign. */
            size_t sign_at = slice_before(option, '=').len;
            bool is_pool = !memchr(name.ptr, '=', name.len) && sign_at > 0 && sign_at < option.len;

            *(is_pool ? &pools : &others) += 1;
        }
    }
    return pools > others;
}

static bool
user_exists(void *arg, struct slice name)
{
    struct slice rest = ((struct pools_check *)arg)->users;
    bool exists = rest.len == 0 || lines_begin(&rest, NULL);

    while (!exists && rest.len > 0) {
        exists = slice_eq(name, login_names_of_line(lines_take(&rest)));
    }
    return exists;
}

static void
error_add(void *arg, unsigned line, const char *what)
{
    struct pools_check *c = arg;

    text_table_addf(c->wrong, "%.0u", line); /* 0 prints nothing */
    text_table_add(c->wrong, slice_of(what, strlen(what)));
    text_table_add(c->wrong, slice_of(c->path, strlen(c->path)));
}

/* Only the file of a single server tells how much room there is. */
static void
sizes_check(struct pools_check *c, const struct pools *p, const struct settings *s)
{
    double share = 0;

    if (settings_has_cluster(s) || settings_has_flash(s) || !s->chosen[SETTING_memory_limit] ||
        s->store.memory_limit == settings_memory_auto(0)) {
        return;
    }
    for (unsigned id = 0; id < p->id_count && share <= POOLS_RESERVE_MAX; id++) {
        struct pool_size size = p->pool[id].reserve;

        share += size.share + (double)size.bytes * POOLS_WHOLE / (double)s->store.memory_limit;
        if (share > POOLS_RESERVE_MAX) {
            error_add(c, p->pool[id].line, "the reserves add up to more than 90 % of memory_limit");
        }
    }
}

/* Names the logins that a server with these files would report. */
static void
logins_check(struct pools_check *c, const struct pools *p, const struct settings *s,
             struct finding_list *l)
{
    const char *operators = s->auth.operators;
    struct slice rest = c->users, listed = login_names_text(operators);
    struct login_name named;
    /* A gateway without the file gets its pools from the nodes. */
    bool limits = p->tenant_count > 0 || (listed.len > 0 && settings_holds_keys(s));

    while (limits && rest.len > 0 && !lines_begin(&rest, NULL)) {
        struct slice user = login_names_of_line(lines_take(&rest));

        if (user.len > 0 && !pools_find_tenant(p, user) && !login_names_list_has(operators, user)) {
            finding_list_add(
                l, listed.len > 0 ? FINDING_login_without_rights : FINDING_login_unrestricted, 0,
                "%.*s", FINDING_LIST_ARG(user));
        }
    }
    finding_list_add_if(l, FINDING_region_login_missing,
                        p->has_regions && settings_require_login(s) &&
                            !user_exists(c, SLICE(REGION_LOGIN)));
    while (login_names_take_listed(&listed, &named)) {
        if (!user_exists(c, named.name)) {
            finding_list_add(l, FINDING_operator_unknown, 0, "%.*s", FINDING_LIST_ARG(named.name));
        }
    }
}

unsigned
pools_check_run(struct pools_check *c, const struct settings *s)
{
    struct pools_file f = { .text = c->text,
                            .write_levels = s->cluster.write_levels,
                            .write_level = (enum write_level)s->cluster.write_level,
                            .is_standalone = c->has_settings && !settings_has_cluster(s),
                            .has_user = user_exists,
                            .on_error = error_add,
                            .arg = c };
    struct pools *p = pools_file_parse(&f);
    unsigned tenants = p != NULL ? p->tenant_count : 0;
    struct finding_list l = { .row = NULL };
    char text[FINDING_TEXT_MAX];

    if (p != NULL) {
        sizes_check(c, p, s);
    }
    if (p != NULL && f.errors == 0) {
        pools_rules_check(&l, p);
        logins_check(c, p, s, &l);
    }
    for (size_t i = 0; i < l.count; i++) {
        text_table_add(c->warnings, slice_of(text, strlen(finding_text_line(&l.row[i], text))));
    }
    finding_list_fini(&l);
    c->wrong->failed |= p == NULL;
    pools_free(p);
    return tenants;
}
