#include "settings/region_list.h"
#include "base/hash.h"
#include "encoding/sanitize.h"
#include "encoding/tokenize.h"
#include "encoding/uri.h"

#include <stdlib.h>

#define NAME_RULE "up to 31 letters, digits, _, - and ."

bool
region_list_is_name(struct slice name)
{
    for (size_t i = 0; i < name.len; i++) {
        char c = name.ptr[i];
        bool is_letter = (c | 0x20) >= 'a' && (c | 0x20) <= 'z';

        if (!is_letter && (c < '0' || c > '9') && (i == 0 || (c != '_' && c != '-' && c != '.'))) {
            return false;
        }
    }
    return name.len > 0 && name.len <= REGION_NAME_MAX;
}

static err_t
entry_add(struct region_list *l, struct slice name, struct slice address, struct err_detail *d)
{
    for (unsigned i = 0; i < l->count; i++) {
        if (slice_is(name, l->entry[i].name)) {
            return err_set(d, ERR_INVALID, "regions: two regions have the name %s%s",
                           l->entry[i].name, i == 0 ? "; list only the other regions" : "");
        }
    }
    if (l->count == REGIONS_MAX) {
        return err_set(d, ERR_RANGE, "regions: more than %u regions, with this one", REGIONS_MAX);
    }
    memcpy(l->entry[l->count].name, name.ptr, name.len);
    memcpy(l->entry[l->count].address, address.ptr, address.len);
    l->digest += hash_bytes(name.ptr, name.len);
    l->count++;
    return ERR_OK;
}

static err_t
other_add(struct region_list *l, struct slice text, struct err_detail *d)
{
    struct slice rest = text, address = token_next(&rest), name = slice_take(&address, '=');
    char shown[64];

    if (!region_list_is_name(name) || address.len == 0 || address.len > REGION_LIST_ADDRESS_MAX ||
        !uri_is_word(address) || memchr(address.ptr, '/', address.len) ||
        token_next(&rest).len > 0) {
        return err_set(d, ERR_INVALID,
                       "regions: expected NAME=HOST:PORT at \"%s\"; a name has " NAME_RULE,
                       sanitize_ascii(text, shown, sizeof shown));
    }
    return entry_add(l, name, address, d);
}

static int
order_by_name(const void *a, const void *b)
{
    return strcmp(((const struct region_list_entry *)a)->name,
                  ((const struct region_list_entry *)b)->name);
}

err_t
region_list_parse(const char *own, const char *others, struct region_list *ret,
                  struct err_detail *d)
{
    struct slice name = slice_of(own, strlen(own)), rest = slice_of(others, strlen(others));

    memset(ret, 0, sizeof *ret);
    if (name.len > 0 && !region_list_is_name(name)) {
        return err_set(d, ERR_INVALID, "region: expected " NAME_RULE);
    }
    if (rest.len == 0) {
        return ERR_OK;
    }
    if (name.len == 0) {
        return err_set(d, ERR_INVALID, "regions needs the setting region, this cluster's name");
    }
    err_t e = entry_add(ret, name, SLICE(""), d);

    while (!e && rest.len > 0) {
        e = other_add(ret, slice_take(&rest, ','), d);
    }
    if (e) {
        memset(ret, 0, sizeof *ret);
        return e;
    }
    qsort(ret->entry + 1, ret->count - 1, sizeof ret->entry[0], order_by_name);
    return ERR_OK;
}

err_t
region_list_check(const struct settings *s, struct err_detail *d)
{
    struct region_list list;
    err_t e = region_list_parse(s->cluster.region, s->cluster.regions, &list, d);

    return e || list.count == 0 || settings_has_cluster(s)
               ? e
               : err_set(d, ERR_INVALID, "regions " REGION_LIST_NEEDS_CLUSTER);
}

uint16_t
region_list_tag(const char *name)
{
    return (uint16_t)(hash_bytes(name, strlen(name)) % UINT16_MAX + 1);
}
