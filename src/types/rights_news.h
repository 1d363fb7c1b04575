/*
 * rights_news.h - defines what members tell each other, and their gateways, to narrow rights.
 *
 * Unlike the pools in force, it needs no agreement, because it can only take rights away
 * (node/core/node_rights.h). A plain value; all texts are interned (base/intern.h).
 */
#pragma once
#include "types/cluster_config.h"

#define RIGHTS_NEWS_ASKED 6U  /* texts; a further one applies only at its own node */
#define RIGHTS_NEWS_LIST  ',' /* starts a text that is the setting operators, and no pools */

/* Zeroed: empty. */
struct rights_news {
    const char *names; /* settings/login_names.h; NULL: none */
    unsigned count;
    /* The operators of live members, and the members' pools that are not in force. */
    struct rights_news_text {
        uint32_t digest; /* cluster_config_pools_digest() */
        const char *text;
    } asked[RIGHTS_NEWS_ASKED];
};

/* Returns the i-th text, up to count: the names, and then those of asked. */
static inline struct slice
rights_news_text(const struct rights_news *r, unsigned i)
{
    const char *text = i == 0 ? r->names : r->asked[i - 1].text;

    return text != NULL ? slice_of(text, strlen(text)) : SLICE("");
}

/* Returns 0 if it is empty. */
static inline uint32_t
rights_news_digest(const struct rights_news *r)
{
    uint32_t sum = cluster_config_pools_digest(rights_news_text(r, 0));

    for (unsigned i = 0; i < r->count; i++) {
        sum += r->asked[i].digest << 1;
    }
    return r->count > 0 ? sum | 1 : sum;
}
