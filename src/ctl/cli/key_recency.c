#include "ctl/cli/key_recency.h"

#include <assert.h>

#define CLASSES 128u

/* Each second below 8 has a class, and each doubling above that has four. */
static unsigned
age_class(uint64_t age)
{
    unsigned doublings = 0;

    for (; age >= 8; age /= 2) {
        doublings++;
    }
    return 4 * doublings + (unsigned)age;
}

static err_t
class_append(struct keylist *to, struct keylist *class, struct err_detail *d)
{
    struct keylist_key key;
    bool some = true;
    err_t e = keylist_go(class, 0, d);

    while (!e && !(e = keylist_next(class, &key, &some, d)) && some) {
        e = keylist_add(to, &key, d);
    }
    return e;
}

err_t
key_recency_list(struct keylist *k, struct text_client *l, struct key_recency *r,
                 struct err_detail *d)
{
    struct keylist classes[CLASSES] = { { .file = NULL } };
    struct keylist_key key;
    bool some = true;

    assert(age_class(UINT32_MAX) < CLASSES);
    k->is_dated = true;
    r->unused = 0;
    err_t e = keylist_ask(k, l, d);

    while (!e && !(e = keylist_receive(k, l, &key, &some, d)) && some) {
        uint64_t age = r->now > k->last_use ? r->now - k->last_use : 0;

        if (r->age_max != 0 && age > r->age_max) {
            r->unused++;
            continue;
        }
        struct keylist *class = &classes[age_class(age < UINT32_MAX ? age : UINT32_MAX)];

        e = class->file ? ERR_OK : keylist_open(class, SLICE(""), NULL, d);
        e = e ? e : keylist_add(class, &key, d);
    }
    k->count = 0;
    for (unsigned i = 0; i < CLASSES; i++) {
        e = e || !classes[i].file ? e : class_append(k, &classes[i], d);
        keylist_close(&classes[i]);
    }
    return e ? e : keylist_go(k, 0, d);
}
