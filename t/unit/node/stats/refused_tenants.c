#include "node/stats/refused_tenants.h"
#include "encoding/tokenize.h"

#include <criterion/criterion.h>

Test(refused_tenants, finding_names_the_prefixes_for_a_minute)
{
    static const struct {
        const char *keys, *prefix; /* NULL: no finding */
        usec_t seconds;
    } row[] = {
        { "WANCache:wiki:page:1 WANCache:wiki:user:2", "prefix \"WANCache:wiki:\"", 59 },
        { "WANCache:wiki:1 WANCache:global:2", "prefix \"WANCache:\"", 0 },
        { "user:17:name user:17:name", "prefix \"user:\"", 0 },
        { "a:1 b:1 c:1 d:1", "prefix \"a:\", prefix \"b:\", prefix \"c:\" and others", 0 },
        { "bare other", "no prefix, see the log", 0 },
        { "a:1", NULL, 0 },
        { "a:1 a:2", NULL, 60 },
    };

    for (size_t i = 0; i < sizeof row / sizeof *row; i++) {
        struct refused_tenants t = { 0 };
        struct finding_list l = { .row = NULL };

        for (struct slice rest = slice_of(row[i].keys, strlen(row[i].keys)); rest.len > 0;) {
            refused_tenants_note(&t, SLICE("team"), token_next(&rest), 3, 0);
        }
        for (unsigned k = 0; k < 2 * REFUSED_TENANTS_MAX; k++) {
            refused_tenants_note(&t, slice_of(&"abcdefghijklmnop"[k], 1), SLICE("typo"), 1, 0);
        }
        refused_tenants_report(&t, &l, row[i].seconds * USEC_PER_SEC);
        cr_assert(l.count == (row[i].prefix != NULL), "%s", row[i].keys);
        cr_expect(l.count == 0 || strcmp(l.row->prefix, row[i].prefix) == 0, "%s", row[i].keys);
        finding_list_fini(&l);
    }
}
