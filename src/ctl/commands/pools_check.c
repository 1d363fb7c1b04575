#define _GNU_SOURCE /* memmem() */
#include "ctl/commands/pools_check.h"
#include "base/lines.h"
#include "findings/finding_text.h"
#include "settings/pools_file.h"
#include "settings/pools_warning.h"

bool
pools_check_recognizes(struct slice text)
{
    unsigned pools = 0, others = 0;

    while (text.len > 0 && !lines_begin(&text, NULL)) {
        struct slice line = lines_trim(lines_take(&text));
        const char *sign = memchr(line.ptr, '=', line.len);

        if (sign != NULL && line.ptr[0] != '#' && line.ptr[0] != '-') {
            struct slice name = lines_trim(slice_of(line.ptr, (size_t)(sign - line.ptr)));
            bool has_blank = memchr(name.ptr, ' ', name.len) || memchr(name.ptr, '\t', name.len) ||
                             memmem(name.ptr, name.len, "\xc2\xa0", 2);

            /* A pool has its name before the first option, and no blank before the sign. */
            *(has_blank && name.ptr + name.len == sign ? &pools : &others) += 1;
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
        struct slice line = lines_take(&rest);
        const char *colon = memchr(line.ptr, ':', line.len);

        exists = colon != NULL && slice_eq(name, slice_of(line.ptr, (size_t)(colon - line.ptr)));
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

unsigned
pools_check_run(struct pools_check *c, const struct settings *s)
{
    struct pools_file f = { .text = c->text,
                            .write_levels = s->cluster.write_levels,
                            .write_level = (enum write_level)s->cluster.write_level,
                            .has_user = user_exists,
                            .on_error = error_add,
                            .arg = c };
    struct pools *p = pools_file_parse(&f);
    unsigned tenants = p != NULL ? p->tenant_count : 0;

    if (p != NULL) {
        sizes_check(c, p, s);
    }
    for (unsigned id = 0; p != NULL && f.errors == 0 && id < p->id_count; id++) {
        struct finding_list l = { .row = NULL };
        char text[FINDING_TEXT_MAX];
        unsigned outer;

        if (pools_warning_of(p, id, &outer)) {
            finding_list_add(&l, FINDING_pool_without_tenants, 0, "%s\t%s", p->pool[id].name,
                             p->pool[outer].name);
        }
        if (l.count > 0) {
            text_table_add(c->warnings, slice_of(text, strlen(finding_text_line(l.row, text))));
        }
        finding_list_fini(&l);
    }
    c->wrong->failed |= p == NULL;
    pools_free(p);
    return tenants;
}
