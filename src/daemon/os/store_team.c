#include "daemon/os/store_team.h"
#include "daemon/os/thread_team.h"
#include "store/store_census.h"

#include <stdlib.h>
#include <string.h>

/* The owner has it, except while the helper runs a job. */
struct helper {
    struct metrics metrics; /* of its last job */
    struct store_ctx *ctx;
    bool has_run;
};

struct store_team {
    struct store_team_config config;
    struct thread_team *threads;
    store_job_fn *job;
    void *arg;
    usec_t now;
    struct helper helper[];
};

static void
helper_run(void *arg, unsigned index)
{
    struct store_team *t = arg;
    struct helper *h = &t->helper[index];

    store_turn(h->ctx, t->now);
    t->job(h->ctx, t->arg);
    h->has_run = true;
}

static void
helper_collect(const struct store_team *t, struct helper *h)
{
    h->has_run = false;
    for (enum metric m = 0; m < METRICS; m++) {
        metric_add(t->config.metrics, m, metric_get(&h->metrics, m));
        metric_set(&h->metrics, m, 0);
    }
    store_review_sampler(h->ctx);
    if (t->config.collect != NULL) {
        t->config.collect(t->config.arg, h->ctx);
    }
}

static void
team_run(void *self, unsigned threads, store_job_fn *job, void *arg, usec_t now)
{
    struct store_team *t = self;

    t->job = job;
    t->arg = arg;
    t->now = now;
    thread_team_run(t->threads, threads, helper_run, t);
    for (struct helper *h = t->helper; h < t->helper + t->config.count; h++) {
        if (h->has_run) {
            helper_collect(t, h);
        }
    }
}

struct store_team *
store_team_start(const struct store_team_config *config)
{
    unsigned count = config->count < STORE_HELPERS_MAX ? config->count : STORE_HELPERS_MAX;
    size_t bytes = sizeof(struct store_team) + count * sizeof(struct helper);
    struct store_team *t = count > 0 ? aligned_alloc(alignof(struct store_team), bytes) : NULL;

    if (t == NULL) {
        return NULL;
    }
    memset(t, 0, bytes);
    t->config = *config;
    for (t->config.count = 0; t->config.count < count; t->config.count++) {
        struct helper *h = &t->helper[t->config.count];

        if ((h->ctx = store_ctx_new(config->store, &h->metrics)) == NULL) {
            break;
        }
        helper_collect(t, h);
    }
    if (t->config.count < count || (t->threads = thread_team_start(config->name, count)) == NULL) {
        store_team_stop(t);
        return NULL;
    }
    return t;
}

struct store_helpers
store_team_helpers(struct store_team *t)
{
    return (struct store_helpers){ t != NULL ? t->config.count : 0, team_run, t };
}

void
store_team_stop(struct store_team *t)
{
    if (t != NULL) {
        thread_team_stop(t->threads);
        for (unsigned i = 0; i < t->config.count; i++) {
            store_ctx_free(t->helper[i].ctx);
        }
        free(t);
    }
}
