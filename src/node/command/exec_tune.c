/*
 * exec_tune.c - executes the operator commands slabs, lru, lru_crawler, extstore and watch.
 */
#include "base/num.h"
#include "encoding/tokenize.h"
#include "node/auth/refusal.h"
#include "node/command/exec_impl.h"
#include "node/core/tenant.h"
#include "node/stats/metadump.h"
#include "node/stats/watch.h"
#include "store/store_admin.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>

#define CLASS_IDS          64u /* memcached accepts ids 1..63 */
#define WORD_TEXT          48u /* bytes of a setting's value, including the NUL */
#define HOT_WARM_PCT_MAX   80u

/* -- settings ---------------------------------------------------------------------------------- */

/* Returns the word as a C string, or the invalid value "?" if it is too long. */
static const char *
word_text(struct slice word, char out[WORD_TEXT])
{
    if (word.len >= WORD_TEXT) {
        return "?";
    }
    if (word.len > 0) { /* ptr may be NULL otherwise */
        memcpy(out, word.ptr, word.len);
    }
    out[word.len] = '\0';
    return out;
}

/* As client_tune(), but accepts a leading plus sign, as memcached does. */
static bool
tune_word(struct client *d, const char *name, struct slice word)
{
    char text[WORD_TEXT];

    if (word.len > 1 && word.ptr[0] == '+') {
        word = slice_from(word, 1);
    }
    return client_tune(d, name, word_text(word, text));
}

/* -- slabs ------------------------------------------------------------------------------------- */

static enum reply_code
slabs_reassign(struct worker *w, const struct words *words)
{
    static const enum reply_code answer[] = {
        [STORE_ASKED_OK] = RPL_OK,
        [STORE_ASKED_BUSY] = RPL_REASSIGN_BUSY,
        [STORE_ASKED_BADCLASS] = RPL_REASSIGN_CLASS,
        [STORE_ASKED_NOSPARE] = RPL_REASSIGN_NOSPARE,
        [STORE_ASKED_SAME] = RPL_REASSIGN_SAME,
        [STORE_ASKED_NOTHING] = RPL_REASSIGN_NOSPARE,
        [STORE_ASKED_OFF] = RPL_REASSIGN_OFF,
    };
    int32_t from, to;

    if (!SETTINGS_LIVE(w->node->settings->store.slab_reassign)) {
        return RPL_REASSIGN_OFF;
    }
    if (!num_token_i32(words->word[1], &from) || !num_token_i32(words->word[2], &to)) {
        return RPL_BAD_FORMAT;
    }
    return answer[store_move_page(w->node->store, from, to)];
}

static enum reply_code
slabs_automove(struct client *d, const struct words *words)
{
    struct slice what = words->word[1], value = words->word[2];
    uint32_t number;

    if (slice_is(what, "ratio")) {
        return tune_word(d, "slab_automove_ratio", value) ? RPL_OK : RPL_ERROR;
    }
    if (slice_is(what, "freeratio")) {
        return tune_word(d, "slab_automove_freeratio", value) ? RPL_OK : RPL_ERROR;
    }
    if (slice_is(what, "window")) {
        if (!num_token_u32(value, &number)) {
            return RPL_BAD_FORMAT;
        }
        return tune_word(d, "slab_automove_window", value) ? RPL_OK : RPL_AUTOMOVE_WINDOW;
    }
    if (!num_token_u32(what, &number)) {
        return RPL_BAD_FORMAT;
    }
    return tune_word(d, "slab_automove", what) ? RPL_OK : RPL_ERROR;
}

void
exec_slabs(struct exec_ctx *x, const struct command *c, struct reply *r)
{
    struct words words;

    words_split(c->args, &words);
    r->code = RPL_ERROR;
    if (slice_is(words.word[0], "reassign") && words.count == 3) {
        r->code = slabs_reassign(x->worker, &words);
    } else if (slice_is(words.word[0], "automove") && words.count >= 2) {
        r->code = slabs_automove(x->client, &words);
    }
}

/* -- lru --------------------------------------------------------------------------------------- */

static bool
factor_parse(struct slice word, double *ret)
{
    char text[WORD_TEXT], *end;

    (void)word_text(word, text);
    if (word.len == 0 || word.len >= WORD_TEXT) {
        return false;
    }
    *ret = strtod(text, &end);
    return *end == '\0';
}

/* Reformats the number: strtod() accepts exponents, but settings do not. */
static bool
tune_factor(struct client *d, const char *name, double factor)
{
    char text[WORD_TEXT];
    int  len = snprintf(text, sizeof text, "%.6f", factor);

    return len > 0 && (size_t)len < sizeof text && client_tune(d, name, text);
}

static enum reply_code
lru_tune(struct client *d, const struct words *words)
{
    const struct slice *word = words->word;
    double hot_factor, warm_factor;
    uint32_t hot, warm;

    if (words->count < 5 || !num_token_u32(word[1], &hot) || !num_token_u32(word[2], &warm) ||
        !factor_parse(word[3], &hot_factor) || !factor_parse(word[4], &warm_factor)) {
        return RPL_ERROR;
    }
    if (hot > HOT_WARM_PCT_MAX || warm > HOT_WARM_PCT_MAX || hot + warm > HOT_WARM_PCT_MAX) {
        return RPL_LRU_PERCENTS;
    }
    if (!(hot_factor > 0) || !(warm_factor > 0)) {
        return RPL_LRU_FACTORS;
    }
    if (hot == 0 || warm == 0) {
        return RPL_ERROR; /* the settings reject 0; fail before any is changed */
    }
    bool ok = tune_factor(d, "hot_max_factor", hot_factor) &&
              tune_factor(d, "warm_max_factor", warm_factor) &&
              tune_word(d, "hot_lru_pct", word[1]) && tune_word(d, "warm_lru_pct", word[2]);
    return ok ? RPL_OK : RPL_ERROR;
}

static enum reply_code
lru_temp_ttl(struct client *d, struct slice word)
{
    int32_t ttl;

    if (!num_token_i32(word, &ttl)) {
        return RPL_ERROR;
    }
    if (ttl < 0) {
        return client_tune(d, "temp_lru", "no") ? RPL_OK : RPL_ERROR;
    }
    return tune_word(d, "temporary_ttl", word) && client_tune(d, "temp_lru", "yes")
               ? RPL_OK
               : RPL_ERROR;
}

void
exec_lru(struct exec_ctx *x, const struct command *c, struct reply *r)
{
    struct client *d = x->client;
    bool maintained = x->worker->node->settings->store.lru_maintainer;
    struct words words;
    struct slice mode;

    words_split(c->args, &words);
    mode = words.word[1];
    r->code = RPL_ERROR;
    if (slice_is(words.word[0], "tune")) {
        r->code = lru_tune(d, &words);
    } else if (slice_is(words.word[0], "mode") && maintained &&
               (slice_is(mode, "flat") || slice_is(mode, "segmented"))) {
        const char *segmented = slice_is(mode, "flat") ? "no" : "yes";

        r->code = client_tune(d, "lru_segmented", segmented) ? RPL_OK : RPL_ERROR;
    } else if (slice_is(words.word[0], "temp_ttl") && maintained) {
        r->code = lru_temp_ttl(d, mode);
    }
}

/* -- lru_crawler ------------------------------------------------------------------------------- */

/* Parses "all" or comma-separated class ids into a bit set. Returns false if an id is invalid. */
static bool
classes_parse(struct slice list, uint64_t *ret)
{
    *ret = 0;
    if (slice_is(list, "all")) {
        *ret = ~UINT64_C(1);
        return true;
    }
    while (list.len > 0) {
        const char *comma = memchr(list.ptr, ',', list.len);
        size_t len = comma ? (size_t)(comma - list.ptr) : list.len;
        uint32_t id;

        if (len > 0) {
            if (!num_parse_u32(slice_of(list.ptr, len), &id) || id < 1 || id >= CLASS_IDS) {
                return false;
            }
            *ret |= UINT64_C(1) << id;
        }
        list = slice_from(list, comma ? len + 1 : len);
    }
    return true;
}

static enum reply_code
crawler_crawl(struct worker *w, struct slice list)
{
    static const enum reply_code answer[] = {
        [STORE_ASKED_OK] = RPL_OK,
        [STORE_ASKED_BUSY] = RPL_CRAWLER_BUSY,
        [STORE_ASKED_BADCLASS] = RPL_CRAWLER_CLASS,
        [STORE_ASKED_NOSPARE] = RPL_CRAWLER_ERROR,
        [STORE_ASKED_SAME] = RPL_CRAWLER_ERROR,
        /* memcached also replies OK for an empty cache. */
        [STORE_ASKED_NOTHING] = RPL_OK,
        [STORE_ASKED_OFF] = RPL_CRAWLER_OFF,
    };
    struct store_stats all;
    uint64_t classes;

    if (slice_is(list, "hash")) {
        return RPL_CRAWLER_ERROR; /* "hash" is valid only for dumps */
    }
    if (!classes_parse(list, &classes)) {
        return RPL_CRAWLER_CLASS;
    }
    if (classes == 0) {
        return RPL_CRAWLER_NOTHING;
    }
    store_get_stats(w->node->store, &all);
    classes &= all.classes >= CLASS_IDS - 1 ? ~UINT64_C(0)
                                            : (UINT64_C(1) << (all.classes + 1)) - 1;
    return classes != 0 ? answer[store_crawl(w->node->store, classes)] : RPL_OK;
}

static enum reply_code
crawler_dump(struct exec_ctx *x, enum metadump_kind kind, struct slice list)
{
    bool meta = kind == METADUMP_META;
    uint64_t classes = 0;

    if (x->client->is_datagram) {
        return RPL_ERROR; /* a dump needs a stream connection */
    }
    if (!x->worker->node->settings->admin.dump_enabled) {
        return meta ? RPL_METADUMP_REFUSED : RPL_MGDUMP_REFUSED;
    }
    if (settings_is_gateway(x->worker->node->settings)) {
        return RPL_GATEWAY_DUMP;
    }
    if (client_owes(x->client)) {
        return meta ? RPL_METADUMP_PIPELINED : RPL_MGDUMP_PIPELINED;
    }
    if (slice_is(list, "hash")) {
        classes = ~UINT64_C(0);
    } else if (!classes_parse(list, &classes)) {
        return RPL_CRAWLER_CLASS;
    }
    if (classes == 0) {
        return RPL_CRAWLER_NOTHING;
    }
    assert(!x->client->dump);
    x->client->dump = metadump_new(kind, classes, x->client->tenant);
    return x->client->dump ? RPL_DUMPING : RPL_NO_MEMORY_STATS;
}

static enum reply_code
crawler_value(struct client *d, const struct words *words)
{
    uint32_t number;
    char text[WORD_TEXT];

    if (!num_token_u32(words->word[1], &number)) {
        return RPL_BAD_FORMAT;
    }
    if (slice_is(words->word[0], "tocrawl")) {
        return tune_word(d, "lru_crawler_tocrawl", words->word[1]) ? RPL_OK : RPL_BAD_FORMAT;
    }
    snprintf(text, sizeof text, "%uus", number);
    return client_tune(d, "lru_crawler_sleep", text) ? RPL_OK : RPL_CRAWLER_SLEEP;
}

/* Runs the subcommands that take an argument. */
static enum reply_code
crawler_run(struct exec_ctx *x, const struct words *words)
{
    struct worker *w = x->worker;
    struct slice what = words->word[0], value = words->word[1];
    bool work = slice_is(what, "crawl") || slice_is(what, "metadump") || slice_is(what, "mgdump");

    if (work && !SETTINGS_LIVE(w->node->settings->store.lru_crawler)) {
        return RPL_CRAWLER_OFF;
    }
    if (slice_is(what, "crawl")) {
        return crawler_crawl(w, value);
    }
    if (work) {
        return crawler_dump(x, slice_is(what, "metadump") ? METADUMP_META : METADUMP_MG, value);
    }
    if (slice_is(what, "sleep") || slice_is(what, "tocrawl")) {
        return crawler_value(x->client, words);
    }
    return RPL_ERROR;
}

static enum reply_code
crawler_switch(struct client *d, struct slice what)
{
    bool on = SETTINGS_LIVE(d->worker->node->settings->store.lru_crawler);

    if (slice_is(what, "enable")) {
        if (on) {
            return RPL_CRAWLER_STARTED;
        }
        return client_tune(d, "lru_crawler", "yes") ? RPL_OK : RPL_ERROR;
    }
    if (slice_is(what, "disable")) {
        return client_tune(d, "lru_crawler", "no") ? RPL_OK : RPL_ERROR;
    }
    return RPL_ERROR;
}

void
exec_lru_crawler(struct exec_ctx *x, const struct command *c, struct reply *r)
{
    struct words words;

    words_split(c->args, &words);
    r->code = RPL_ERROR;
    if (words.count == 2) {
        r->code = crawler_run(x, &words);
    } else if (words.count == 1) {
        r->code = crawler_switch(x->client, words.word[0]);
    }
}

/* -- extstore ---------------------------------------------------------------------------------- */

/* Except for item_age, changes only what "stats settings" shows.  False: invalid line. */
static bool
extstore_tune(struct client *d, const struct words *words)
{
    struct slice what = words->word[0], value = words->word[1];
    char name[WORD_TEXT + 4], text[WORD_TEXT];
    uint32_t number, chunks;
    double fraction;

    if (slice_is(what, "max_frag")) {
        return factor_parse(value, &fraction) && tune_factor(d, "ext_max_frag", fraction);
    }
    if (!num_token_u32(value, &number)) {
        return false;
    }
    if (slice_is(what, "free_memchunks")) {
        return number < CLASS_IDS && num_token_u32(words->word[2], &chunks);
    }
    if (slice_is(what, "drop_unread")) {
        return client_tune(d, "ext_drop_unread", number != 0 ? "yes" : "no");
    }
    snprintf(name, sizeof name, "ext_%s", word_text(what, text));
    /* flash_item_size needs a restart, and "stats settings" keeps showing the size in use. */
    return slice_is(what, "item_size") || tune_word(d, name, value);
}

void
exec_extstore(struct exec_ctx *x, const struct command *c, struct reply *r)
{
    struct words words;

    words_split(c->args, &words);
    r->code = settings_has_flash(x->worker->node->settings) && extstore_tune(x->client, &words)
                  ? RPL_OK
                  : RPL_ERROR;
}

/* -- watch ------------------------------------------------------------------------------------- */

static enum reply_code
watch_start(struct exec_ctx *x, unsigned streams)
{
    struct worker *w = x->worker;

    assert(!x->client->watcher);
    if ((streams & ~(unsigned)WATCH_FOR_TENANTS) != 0 && tenant_follow(x->client->tenant)) {
        return refusal_count(x->client, "watch", SLICE(""));
    }
    switch (watches_add(w->node->watches, streams, w->index, x->client->tenant,
                        &x->client->watcher)) {
    case WATCH_ADDED:
        return RPL_WATCHING;
    case WATCH_TOO_MANY:
        return RPL_WATCH_TOO_MANY;
    case WATCH_FAILED:
        break;
    }
    metric_add(&w->metrics, M_MALLOC_FAILS, 1);
    return RPL_WATCH_FAILED;
}

void
exec_watch(struct exec_ctx *x, const struct command *c, struct reply *r)
{
    unsigned streams = 0;
    struct words words;

    words_split(c->args, &words);
    if (x->client->is_datagram) {
        r->code = RPL_ERROR;
        return;
    }
    if (!x->worker->node->settings->admin.watch_enabled) {
        r->code = RPL_WATCH_REFUSED;
        return;
    }
    if (client_owes(x->client)) {
        r->code = RPL_WATCH_PIPELINED;
        return;
    }
    for (unsigned i = 0; i < words.count; i++) {
        unsigned named;

        if (i == WORDS_MAX || !watch_word(words.word[i], &named)) {
            r->code = RPL_ERROR;
            return;
        }
        streams |= named;
    }
    r->code = watch_start(x, words.count > 0 ? streams : WATCH_FETCHERS);
}
