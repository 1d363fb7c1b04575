#include "watch.h"
#include "cluster/view.h"
#include "store/store_replication.h"
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#define EVERY (2 * USEC_PER_MSEC)
#define TEXT  160u

static struct timer timer;
static struct slice watched;
static char shown[SCENARIO_MACHINES][TEXT];

static void
record_describe(void *text, const struct store_record *r)
{
    size_t at = strlen(text);

    snprintf((char *)text + at, TEXT - at, " version %" PRIx64 ", touch %u%s%s%s%s", r->version,
             r->touches, r->tombstone ? ", deleted" : "", r->place != 0 ? ", on flash" : "",
             r->standing == STORE_SPARE ? ", spare" : "", r->is_new ? ", new" : "");
}

static void
unverified_describe(void *text, const struct store_record *r)
{
    strcat(text, " unverified");
    record_describe(text, r);
}

static void
watch_on_timer(void *arg)
{
    struct testbed *t = arg;

    for (unsigned i = 0; i < SCENARIO_MACHINES; i++) {
        const struct host *h = &t->host[i];
        const struct view *v = h->running ? atomic_load(&h->node->view) : NULL;
        char text[TEXT] = " down";

        if (h->runs == 0) {
            continue;
        }
        if (v != NULL) {
            bool leads = view_primary(v, watched, store_hash(watched)) == v->self;

            strcpy(text, leads ? " primary" : "");
            store_show(h->upkeep_ctx, store_hash(watched), STORE_VERIFIED | STORE_NO_VALUES,
                       record_describe, text);
            store_show(h->upkeep_ctx, store_hash(watched), STORE_UNVERIFIED | STORE_NO_VALUES,
                       unverified_describe, text);
        }
        if (strcmp(text, shown[i]) != 0) {
            printf("watch: %.3f s, node %u:%s\n", (double)t->world.now / USEC_PER_SEC, i,
                   strcpy(shown[i], text));
        }
    }
    timer_set(&t->world, &timer, t->world.now + EVERY);
}

void
watch_start(struct testbed *t, const char *key)
{
    watched = slice_of(key, strlen(key));
    timer_init(&timer, watch_on_timer, t);
    watch_on_timer(t);
}
