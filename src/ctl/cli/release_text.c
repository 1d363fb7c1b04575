#include "ctl/cli/release_text.h"
#include "encoding/member_list.h"
#include <stdio.h>

#define RELEASES_MAX 8  /* lines of versions */
#define NAMES_WIDTH  64 /* columns; leaves room for " and 999 more" */

/* Takes the name and version of the next member with a known version. */
static bool
release_next(struct slice *rest, struct slice *ret_name, struct slice *ret_release)
{
    struct listed_member m;

    while (member_list_next(rest, &m)) {
        *ret_release = member_list_value(&m, "magpie_version");
        if (ret_release->len > 0 && !slice_is(*ret_release, "-") &&
            !member_list_is_superseded(&m)) {
            *ret_name = m.name;
            return true;
        }
    }
    return false;
}

/* Prints one line with as many of the members that run this version as fit. */
static void
release_print(FILE *out, struct slice rows, struct slice wanted)
{
    struct slice name, release;
    size_t width = 13 + wanted.len, shown = 0, more = 0;

    fprintf(out, "nodes        %.*s", (int)wanted.len, wanted.ptr);
    while (release_next(&rows, &name, &release)) {
        if (!slice_eq(release, wanted)) {
            continue;
        }
        width += name.len + 2;
        if (shown > 0 && width > NAMES_WIDTH) {
            more++;
        } else {
            fprintf(out, "%s%.*s", shown++ > 0 ? ", " : " on ", (int)name.len, name.ptr);
        }
    }
    if (more > 0) {
        fprintf(out, " and %zu more", more);
    }
    fputc('\n', out);
}

void
release_text_print(FILE *out, struct slice rows)
{
    struct slice rest = rows, name, release, seen[RELEASES_MAX];
    size_t count = 0;

    while (count < RELEASES_MAX && release_next(&rest, &name, &release)) {
        size_t i = 0;

        while (i < count && !slice_eq(seen[i], release)) {
            i++;
        }
        if (i == count) {
            seen[count++] = release;
            release_print(out, rows, release);
        }
    }
}

void
release_text_say(struct output *s, struct slice rows)
{
    struct slice name, release;

    json_open(&s->json, "versions", '[');
    while (release_next(&rows, &name, &release)) {
        json_open(&s->json, NULL, '{');
        json_put_string(&s->json, "name", name);
        json_put_string(&s->json, "magpie_version", release);
        json_close(&s->json, '}');
    }
    json_close(&s->json, ']');
}
