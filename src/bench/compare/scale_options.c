#include "bench/compare/scale_options.h"
#include "base/buf.h"

#include <stdlib.h>
#include <string.h>

#define MARK        "{threads}"
#define THREADS_MAX 64u /* of magpied */
#define CONNECTIONS 8u  /* for each thread of the largest server */

static const char *const default_loads[][8] = {
    { "--load", "lone get", "--gets=100" },
    { "--load", "get, depth 32", "--gets=100", "--depth=32" },
    { "--load", "set that evicts, depth 32", "--gets=0", "--depth=32", "--keys=100000000",
      "--value-size=300", "--no-prefill" },
};

/* Adds the text, with the number in place of each MARK. Returns false if out of memory. */
static bool
word_add(struct scale_options *s, const char *text, unsigned number)
{
    char **argv = realloc(s->argv, ((size_t)s->argc + 2) * sizeof *argv);
    struct buf word = { 0 };
    bool ok = argv != NULL;

    s->argv = ok ? argv : s->argv;
    for (const char *at; ok && (at = strstr(text, MARK)) != NULL; text = at + strlen(MARK)) {
        ok = buf_printf(&word, "%.*s%u", (int)(at - text), text, number);
    }
    if (!ok || !buf_add(&word, text, strlen(text) + 1)) {
        buf_free(&word);
        return false;
    }
    s->argv[s->argc++] = word.ptr;
    s->argv[s->argc] = NULL;
    return true;
}

static bool
loads_add(struct scale_options *s)
{
    bool ok = true;

    for (size_t i = 0; i < sizeof default_loads / sizeof default_loads[0]; i++) {
        for (const char *const *word = default_loads[i]; ok && *word != NULL; word++) {
            ok = word_add(s, *word, 0);
        }
    }
    return ok;
}

/* The largest server comes first, because the report divides its figures by the others'. */
static bool
servers_add(struct scale_options *s, const char *command, unsigned most)
{
    bool ok = word_add(s, "--", 0) && word_add(s, command, most);

    for (unsigned threads = THREADS_MAX; ok && threads > 0; threads /= 2) {
        ok = threads >= most || (word_add(s, "--", 0) && word_add(s, command, threads));
    }
    return ok;
}

err_t
scale_options_expand(int argc, char **argv, unsigned cores, struct scale_options *ret,
                     struct err_detail *d)
{
    unsigned half = cores < 2 ? 1 : cores / 2 < THREADS_MAX ? cores / 2 : THREADS_MAX;
    unsigned most = half > 1 ? half : 2;
    bool has_loads = false;
    int at = 0;

    *ret = (struct scale_options){ 0 };
    bool ok = word_add(ret, "--threads=" MARK, half) &&
              word_add(ret, "--connections=" MARK, CONNECTIONS * most) &&
              word_add(ret, "--rounds=3", 0);

    for (; ok && at < argc && strcmp(argv[at], "--") != 0; at++) {
        has_loads |= strncmp(argv[at], "--load", strlen("--load")) == 0;
        ok = word_add(ret, argv[at], most);
    }
    ok = ok && (has_loads || loads_add(ret));
    ok = ok && (at < argc || servers_add(ret, "magpied -m 256 -t " MARK, most));
    for (; ok && at < argc; at += 2) {
        if (strcmp(argv[at], "--") != 0 || at + 1 == argc || strstr(argv[at + 1], MARK) == NULL) {
            return err_set(d, ERR_INVALID, "scale: each -- needs one quoted command with " MARK);
        }
        ok = servers_add(ret, argv[at + 1], most);
    }
    return ok ? ERR_OK : err_set(d, ERR_NOMEM, "out of memory");
}

void
scale_options_free(struct scale_options *s)
{
    while (s->argc > 0) {
        free(s->argv[--s->argc]);
    }
    free(s->argv);
    s->argv = NULL;
}
