#include "settings/login_names.h"
#include "base/intern.h"
#include "base/lines.h"
#include "encoding/uri.h"

#include <stdio.h>
#include <stdlib.h>

static bool
name_decode(struct slice text, struct login_name *ret)
{
    ret->name = slice_of(ret->bytes, 0);
    return uri_decode(text, ret->bytes, sizeof ret->bytes, &ret->name.len);
}

/* -- lists ------------------------------------------------------------------------------------- */

static struct slice
item_take(struct slice *list)
{
    return lines_trim(slice_take(list, ','));
}

bool
login_names_take_listed(struct slice *list, struct login_name *ret)
{
    ret->mark = LOGIN_UNKNOWN;
    while (list->len > 0) {
        if (name_decode(item_take(list), ret) && ret->name.len > 0) {
            return true;
        }
    }
    return false;
}

bool
login_names_list_has(const char *list, struct slice name)
{
    struct login_name n;

    for (struct slice rest = login_names_text(list); login_names_take_listed(&rest, &n);) {
        if (slice_eq(n.name, name)) {
            return true;
        }
    }
    return false;
}

err_t
login_names_check_list(const char *list, struct err_detail *d)
{
    struct login_name n;

    for (struct slice rest = login_names_text(list); rest.len > 0;) {
        struct slice item = item_take(&rest);
        bool is_valid = item.len > 0 && name_decode(item, &n);

        /* These look like another syntax, such as NAME:PASSWORD, so the value is not shown. */
        for (size_t i = 0; i < item.len; i++) {
            is_valid &= (uint8_t)item.ptr[i] > ' ' && strchr(":;*\"'", item.ptr[i]) == NULL;
        }
        if (!is_valid) {
            return err_set(d, ERR_INVALID,
                           "operators: expected names of logins between commas, without passwords "
                           "or wildcards; write other bytes as in a URL");
        }
    }
    return ERR_OK;
}

struct slice
login_names_of_line(struct slice line)
{
    const char *colon = line.len > 0 ? memchr(line.ptr, ':', line.len) : NULL;

    return colon == NULL || lines_trim(line).ptr[0] == '#'
               ? SLICE("")
               : slice_of(line.ptr, (size_t)(colon - line.ptr));
}

err_t
login_names_check_file(struct slice text, struct err_detail *d)
{
    err_t e = lines_begin(&text, d);
    unsigned count = 0;

    for (unsigned number = 1; text.len > 0 && !e; number++) {
        struct slice line = lines_take(&text), name = login_names_of_line(line);

        if (lines_trim(line).len == 0 || lines_trim(line).ptr[0] == '#') {
            continue;
        }
        if (name.len == 0 || name.len + 1 == line.len) {
            e = err_set(d, ERR_INVALID, "line %u is malformed: it should be \"user:password\"",
                        number);
        } else if (line.len > AUTH_LINE_MAX) {
            e = err_set(d, ERR_RANGE, "line %u is longer than %d bytes", number, AUTH_LINE_MAX);
        } else if (++count > AUTH_LOGINS_MAX) {
            e = err_set(d, ERR_RANGE, "line %u: there are more than %d users", number,
                        AUTH_LOGINS_MAX);
        }
    }
    return e || count > 0 ? e : err_set(d, ERR_INVALID, "the file contains no users");
}

err_t
login_names_imply_tenant(struct settings *s, const char *name, struct err_detail *d)
{
    char *set = s->auth.tenant;

    if (name[0] == '\0') {
        return ERR_OK;
    }
    if (!settings_is_gateway(s)) {
        return err_set(d, ERR_INVALID,
                       "cluster_keys: %.100s has a tenant's keys, which are only for a gateway "
                       "(--gateway); a node or witness needs the cluster's",
                       s->cluster.cluster_keys);
    }
    if (set[0] != '\0' && strcmp(set, name) != 0) {
        return err_set(d, ERR_INVALID, "tenant is %.60s, but cluster_keys has the keys of %.60s",
                       set, name);
    }
    snprintf(set, sizeof s->auth.tenant, "%s", name);
    s->has_tenant_key = true;
    return ERR_OK;
}

/* -- known names ------------------------------------------------------------------------------- */

static bool
line_decode(struct slice line, struct login_name *ret)
{
    char text[URI_TEXT_MAX(POOLS_WORD_MAX)];

    if (line.len == 0 || line.ptr[0] < '0' + LOGIN_OPERATOR || line.ptr[0] > '0' + LOGIN_TENANT) {
        return false;
    }
    ret->mark = (enum login_mark)(line.ptr[0] - '0');
    line = slice_from(line, 1);
    /* A name has one spelling, so that its lines can be compared. */
    return name_decode(line, ret) && slice_eq(line, slice_of(text, uri_encode(ret->name, text)));
}

bool
login_names_take(struct slice *lines, struct login_name *ret)
{
    while (lines->len > 0) {
        if (line_decode(lines_take(lines), ret)) {
            return true;
        }
    }
    return false;
}

bool
login_names_add(struct buf *lines, enum login_mark mark, struct slice name)
{
    if (!buf_printf(lines, "%d", mark) || !buf_reserve(lines, URI_TEXT_MAX(name.len))) {
        return false;
    }
    lines->len += uri_encode(name, lines->ptr + lines->len);
    return buf_add(lines, "\n", 1);
}

/* Orders lines by name, and those of one name by falling mark. */
static int
order_lines(const void *a, const void *b)
{
    const struct slice *x = a, *y = b;
    int order = slice_compare(slice_from(*x, 1), slice_from(*y, 1));

    return order != 0 ? order : y->ptr[0] - x->ptr[0];
}

/* Appends a slice to all for each line with a name. Any other line sets *ret_is_closed. */
static bool
lines_collect(struct slice lines, struct buf *all, bool *ret_is_closed)
{
    struct login_name n;
    bool ok = true;

    while (ok && lines.len > 0) {
        struct slice line = lines_take(&lines);
        bool has_name = line_decode(line, &n) && n.name.len > 0;

        *ret_is_closed |= !has_name;
        ok = !has_name || buf_add(all, &line, sizeof line);
    }
    return ok;
}

bool
login_names_merge(const char **names, struct slice lines)
{
    struct buf all = { 0 }, text = { 0 };
    bool is_closed = false;
    bool ok = lines_collect(login_names_text(*names), &all, &is_closed) &&
              lines_collect(lines, &all, &is_closed) &&
              buf_add(&text, LOGIN_NAMES_CLOSED, strlen(LOGIN_NAMES_CLOSED));
    struct slice *line = (struct slice *)(void *)all.ptr;
    size_t count = all.len / sizeof *line, kept = 0;

    if (ok && count > 0) {
        qsort(line, count, sizeof *line, order_lines);
    }
    for (size_t i = 0; ok && i < count; i++) {
        if ((i == 0 || !slice_eq(slice_from(line[i], 1), slice_from(line[i - 1], 1))) &&
            kept++ < LOGIN_NAMES_MAX) {
            ok = buf_add(&text, line[i].ptr, line[i].len) && buf_add(&text, "\n", 1);
        }
    }
    size_t skip = is_closed || kept > LOGIN_NAMES_MAX ? 0 : strlen(LOGIN_NAMES_CLOSED);

    if (ok && text.len > skip) {
        const char *merged = intern_text(slice_of(text.ptr + skip, text.len - skip));

        ok = merged != NULL;
        *names = ok ? merged : *names;
    }
    buf_free(&all);
    buf_free(&text);
    return ok;
}
