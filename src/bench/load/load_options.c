#include "bench/load/load_options.h"
#include "base/num.h"
#include "bench/workload/trace.h"
#include "types/limits.h"
#include <assert.h>
#include <getopt.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>

#define OPTION_BASE 256 /* getopt_long() returns this plus the row index */
#define DAY         86400.0
#define TRACE_DEPTH 32 /* affects a replay's speed, but not its hits */

enum type {
    TYPE_COUNT,   /* unsigned, min..max */
    TYPE_NUMBER,  /* uint64_t, min..max */
    TYPE_REAL,    /* double, min..max */
    TYPE_SECONDS, /* usec_t, min..max seconds */
    TYPE_TEXT,    /* const char * */
    TYPE_YES,     /* bool; the option sets it to true */
    TYPE_NO,
    TYPE_PID,
    TYPE_DIALECT,
    TYPE_OUTPUT,
    TYPE_GETS,
    TYPE_MIX,
};

enum group { GROUP_SERVER, GROUP_REQUESTS, GROUP_KEYS, GROUP_RUN, GROUP_TRACE, GROUP_REPORT,
             GROUPS };

static const char *const titles[GROUPS] = {
    "Server", "Requests", "Keys and values", "Run", "Trace replay",
    "Report",
};

/* An option. offset locates its value in struct load_options. */
struct row {
    enum group  group;
    const char *name, *arg; /* arg is NULL for a flag */
    enum type   type;
    size_t      offset;
    double      min, max;
    const char *help;
};

#define AT(field) offsetof(struct load_options, field)

static const struct row rows[] = {
    { GROUP_SERVER, "server", "ADDR", TYPE_TEXT, AT(place), 0, 0,
      "or -s: HOST, HOST:PORT or the path of a socket (127.0.0.1:11211)" },
    { GROUP_SERVER, "protocol", "NAME", TYPE_DIALECT, AT(dialect), 0, 0,
      "text, meta, binary, or resp for Redis (text)" },
    { GROUP_SERVER, "connections", "N", TYPE_COUNT, AT(connections), 1, 20000, "(50)" },
    { GROUP_SERVER, "threads", "N", TYPE_COUNT, AT(threads), 1, 256,
      "client threads; they share the connections (1)" },
    { GROUP_SERVER, "idle", "N", TYPE_COUNT, AT(idle), 0, 100000,
      "additional idle connections (0)" },
    { GROUP_SERVER, "pid", "PID", TYPE_PID, AT(pid), 1, INT32_MAX,
      "measure the CPU time of this server process" },
    { GROUP_SERVER, "tls", NULL, TYPE_YES, AT(way.tls), 0, 0, "connect with TLS" },
    { GROUP_SERVER, "ca", "FILE", TYPE_TEXT, AT(way.ca), 0, 0,
      "CA file for server certificates (system CAs)" },
    { GROUP_SERVER, "tls-name", "NAME", TYPE_TEXT, AT(way.name), 0, 0,
      "expected name in the certificate (the server's host)" },
    { GROUP_SERVER, "insecure", NULL, TYPE_YES, AT(way.insecure), 0, 0,
      "do not verify certificates" },
    { GROUP_SERVER, "cert", "FILE", TYPE_TEXT, AT(way.cert), 0, 0, "client certificate" },
    { GROUP_SERVER, "key", "FILE", TYPE_TEXT, AT(way.key), 0, 0, "private key, if not in --cert" },
    { GROUP_SERVER, "user", "NAME", TYPE_TEXT, AT(way.user), 0, 0, "log in on each connection" },
    { GROUP_SERVER, "password-file", "FILE", TYPE_TEXT, AT(way.password_file), 0, 0,
      "file with the password ($" CONNECTOR_PASSWORD ")" },

    { GROUP_REQUESTS, "depth", "N", TYPE_COUNT, AT(depth), 1, 4096,
      "pipelined requests per connection (1; with --trace 32)" },
    { GROUP_REQUESTS, "multi", "N", TYPE_COUNT, AT(multi), 1, 4096,
      "keys per get; binary: getkq and a noop (1)" },
    { GROUP_REQUESTS, "gets", "PERCENT", TYPE_GETS, AT(share), 0, 100,
      "share of gets; the rest are sets (90)" },
    { GROUP_REQUESTS, "mix", "LIST", TYPE_MIX, AT(share), 0, 0,
      "instead of --gets: shares of get, set, delete and incr,\n"
      "like get=90,set=8,delete=1,incr=1" },
    { GROUP_REQUESTS, "set-on-miss", NULL, TYPE_YES, AT(set_on_miss), 0, 0,
      "store every key that a get did not find" },
    { GROUP_REQUESTS, "rate", "N", TYPE_REAL, AT(rate), 0, 1e9,
      "requests per second, open loop, up to --depth per connection;\n"
      "latency counts from the scheduled time of each request.\n"
      "0: send as replies arrive (0)" },
    { GROUP_REQUESTS, "poisson", NULL, TYPE_YES, AT(poisson), 0, 0,
      "with --rate: Poisson arrivals" },

    { GROUP_KEYS, "keys", "N", TYPE_NUMBER, AT(keys.count), 1, (double)KEYSPACE_MAX, "(100000)" },
    { GROUP_KEYS, "counters", "N", TYPE_NUMBER, AT(keys.counters), 1, (double)KEYSPACE_MAX,
      "number of separate keys for incr (1000)" },
    { GROUP_KEYS, "key-size", "SIZE", TYPE_TEXT, AT(key_size), 0, 0, "bytes, see below (24)" },
    { GROUP_KEYS, "value-size", "SIZE", TYPE_TEXT, AT(value_size), 0, 0,
      "bytes, see below (100)" },
    { GROUP_KEYS, "ttl", "SIZE", TYPE_TEXT, AT(ttl), 0, 0,
      "seconds, see below; 0: no expiry (0)" },
    { GROUP_KEYS, "flags", NULL, TYPE_YES, AT(keys.flags), 0, 0,
      "give each key its own client flags instead of 0" },
    { GROUP_KEYS, "zipf", "EXPONENT", TYPE_REAL, AT(keys.zipf), 0, 10,
      "skew of key popularity; 0: uniform (0)" },
    { GROUP_KEYS, "seed", "N", TYPE_NUMBER, AT(seed), 0, 0x1p64, "random seed (1)" },

    { GROUP_RUN, "seconds", "S", TYPE_SECONDS, AT(duration), 1e-6, DAY, "measured (5)" },
    { GROUP_RUN, "requests", "N", TYPE_NUMBER, AT(requests), 1, 1e15,
      "measure N requests instead of --seconds" },
    { GROUP_RUN, "warmup", "S", TYPE_SECONDS, AT(warmup), 0, DAY,
      "warm-up time, not measured (1; with --requests 0)" },
    { GROUP_RUN, "no-prefill", NULL, TYPE_NO, AT(prefill), 0, 0,
      "do not store every key first" },
    { GROUP_RUN, "verify", NULL, TYPE_YES, AT(verify), 0, 0,
      "verify every value; misses are allowed" },

    { GROUP_TRACE, "trace", "FILE", TYPE_TEXT, AT(trace), 0, 0,
      "replay a table with the columns key, op, size and optionally\n"
      "time and ttl, or a Twitter or CacheLib trace.  A missed key\n"
      "is stored.  Requests for the same key stay in order" },
    { GROUP_TRACE, "trace-speed", "X", TYPE_REAL, AT(trace_speed), 0, 1e6,
      "follow the timestamps at X times the speed, with TTLs\n"
      "scaled to match; 0: as fast as possible (0)" },
    { GROUP_TRACE, "trace-warmup", "SHARE", TYPE_REAL, AT(trace_warmup), 0, 1,
      "initial fraction excluded from the hit ratio (0.3)" },

    { GROUP_REPORT, "output", "FORMAT", TYPE_OUTPUT, AT(output), 0, 0,
      "text, json or csv (text)" },
    { GROUP_REPORT, "progress", NULL, TYPE_YES, AT(progress), 0, 0,
      "print progress to standard error each second" },
};

#define ROWS (sizeof rows / sizeof *rows)

static_assert(ROWS < 64, "the options given are bits of a word");

/* -- help -------------------------------------------------------------------------------------- */

void
load_options_print_help(void)
{
    for (unsigned group = 0; group < GROUPS; group++) {
        printf("%s:\n", titles[group]);
        for (size_t i = 0; i < ROWS; i++) {
            const char *line = rows[i].help;
            char name[64];

            if ((unsigned)rows[i].group != group) {
                continue;
            }
            snprintf(name, sizeof name, "--%s%s%s", rows[i].name, rows[i].arg ? " " : "",
                     rows[i].arg ? rows[i].arg : "");
            while (line) {
                int len = (int)strcspn(line, "\n");

                printf("  %-21s %.*s\n", line == rows[i].help ? name : "", len, line);
                line = line[len] ? line + len + 1 : NULL;
            }
        }
        fputs("\n", stdout);
    }
    printf("A SIZE is N, MIN-MAX (uniform), lognormal:MEDIAN:SIGMA[:MAX], geometric:MEAN[:MAX]\n"
           "(default MAX: %d) or a list like 32:50,1024:40,2000-9000:10 (size:weight).\n",
           DISTRIBUTION_CAP);
}

/* -- values ------------------------------------------------------------------------------------ */

static err_t
option_bad(const struct row *o, const char *text, const char *want, struct err_detail *d)
{
    return err_set(d, ERR_INVALID, "--%s %s: %s", o->name, text, want);
}

static err_t
number_parse(const struct row *o, const char *text, uint64_t *ret, struct err_detail *d)
{
    uint64_t max = o->max >= 0x1p64 ? UINT64_MAX : (uint64_t)o->max, n;
    char want[64];

    if (!num_parse_u64(slice_of(text, strlen(text)), &n) || n < (uint64_t)o->min || n > max) {
        snprintf(want, sizeof want, "expected %.0f..%llu", o->min, (unsigned long long)max);
        return option_bad(o, text, want, d);
    }
    *ret = n;
    return ERR_OK;
}

static err_t
real_parse(const struct row *o, const char *text, double *ret, struct err_detail *d)
{
    char *end, want[64];
    double n = strtod(text, &end);

    if (end == text || *end || !(n >= o->min && n <= o->max)) {
        snprintf(want, sizeof want, "expected %g..%g", o->min, o->max);
        return option_bad(o, text, want, d);
    }
    *ret = n;
    return ERR_OK;
}

/* Parses "get=90,set=10", in any order, and normalizes the shares. */
static err_t
mix_parse(const struct row *o, const char *text, double share[VERBS], struct err_detail *d)
{
    double sum = 0, of[VERBS] = { 0 };
    const char *at = text;

    while (*at) {
        const char *equals = strchr(at, '=');
        char *end;
        enum load_op verb;

        if (!equals || !client_proto_parse_verb(slice_of(at, (size_t)(equals - at)), &verb) ||
            of[verb] > 0) {
            break;
        }
        of[verb] = strtod(equals + 1, &end);
        if (end == equals + 1 || !(of[verb] >= 0 && of[verb] <= 1e9) || (*end && *end != ',')) {
            break;
        }
        sum += of[verb];
        at = *end && end[1] ? end + 1 : end; /* a trailing comma stays and is rejected */
    }
    if (*at || !(sum > 0)) {
        return option_bad(o, text, "expected shares like get=90,set=8,delete=1,incr=1", d);
    }
    for (int v = 0; v < VERBS; v++) {
        share[v] = of[v] / sum;
    }
    return ERR_OK;
}

static err_t
output_parse(const struct row *o, const char *text, enum load_options_output *ret,
             struct err_detail *d)
{
    int at = slice_position(slice_of(text, strlen(text)), "text json csv", ' ');

    *ret = at >= 0 ? (enum load_options_output)at : *ret;
    return at >= 0 ? ERR_OK : option_bad(o, text, "expected text, json or csv", d);
}

/* text is NULL if the option has no argument. */
static err_t
option_set(const struct row *o, const char *text, struct load_options *p, struct err_detail *d)
{
    void *at = (char *)p + o->offset;
    uint64_t n = 0;
    double x = 0;
    err_t e = ERR_OK;

    switch (o->type) {
    case TYPE_COUNT:
        e = number_parse(o, text, &n, d);
        *(unsigned *)at = (unsigned)n;
        return e;
    case TYPE_NUMBER:
        return number_parse(o, text, at, d);
    case TYPE_PID:
        e = number_parse(o, text, &n, d);
        *(pid_t *)at = (pid_t)n;
        return e;
    case TYPE_REAL:
        return real_parse(o, text, at, d);
    case TYPE_SECONDS:
        e = real_parse(o, text, &x, d);
        *(usec_t *)at = (usec_t)(x * (double)USEC_PER_SEC);
        return e;
    case TYPE_GETS:
        e = real_parse(o, text, &x, d);
        memcpy(at, (double[VERBS]){ [VERB_GET] = x / 100, [VERB_SET] = 1 - x / 100 },
               sizeof p->share);
        return e;
    case TYPE_MIX:
        return mix_parse(o, text, at, d);
    case TYPE_TEXT:
        *(const char **)at = text;
        return ERR_OK;
    case TYPE_YES:
    case TYPE_NO:
        *(bool *)at = o->type == TYPE_YES;
        return ERR_OK;
    case TYPE_OUTPUT:
        return output_parse(o, text, at, d);
    case TYPE_DIALECT:
        break;
    }
    return client_proto_parse_name(text, at) ? ERR_OK
                                             : option_bad(o, text,
                                                          "expected text, meta, binary or resp", d);
}

/* -- validation -------------------------------------------------------------------------------- */

static bool
is_given(uint64_t given, const char *name)
{
    size_t i = 0;

    while (i < ROWS && strcmp(rows[i].name, name) != 0) {
        i++;
    }
    assert(i < ROWS);
    return given >> i & 1;
}

/* Rejects invalid combinations of options. */
static err_t
plan_check_given(uint64_t given, struct err_detail *d)
{
    static const struct {
        const char *one, *other;
    } apart[] = {
        { "gets", "mix" },          { "trace", "gets" },       { "trace", "mix" },
        { "trace", "multi" },       { "trace", "rate" },       { "trace", "requests" },
        { "trace", "warmup" },      { "trace", "keys" },       { "trace", "counters" },
        { "trace", "key-size" },    { "trace", "value-size" }, { "trace", "ttl" },
        { "trace", "zipf" },        { "trace", "set-on-miss" }, { "trace", "no-prefill" },
        { "requests", "seconds" },
    };
    static const struct {
        const char *what, *with;
    } needs[] = {
        { "poisson", "rate" }, { "trace-speed", "trace" }, { "trace-warmup", "trace" },
    };

    for (size_t i = 0; i < sizeof apart / sizeof *apart; i++) {
        if (is_given(given, apart[i].one) && is_given(given, apart[i].other)) {
            return err_set(d, ERR_INVALID, "--%s and --%s cannot be combined", apart[i].one,
                           apart[i].other);
        }
    }
    for (size_t i = 0; i < sizeof needs / sizeof *needs; i++) {
        if (is_given(given, needs[i].what) && !is_given(given, needs[i].with)) {
            return err_set(d, ERR_INVALID, "--%s requires --%s", needs[i].what, needs[i].with);
        }
    }
    return ERR_OK;
}

static err_t
size_parse(const char *name, const char *text, uint32_t min, uint32_t max, struct distribution *ret,
           struct err_detail *d)
{
    struct err_detail why = { .text = "" };
    err_t e = distribution_parse(text, min, max, ret, &why);

    return e ? err_set(d, e, "--%s %s: %s", name, text, why.text) : ERR_OK;
}

/* Also checks that keys are long enough to be unique. */
static err_t
key_size_parse(const struct load_options *p, struct distribution *ret, struct err_detail *d)
{
    uint32_t least = (uint32_t)keyspace_name_min(&p->keys);
    err_t e = size_parse("key-size", p->key_size, 1, KEYSPACE_NAME_MAX, ret, d);

    if (e) {
        return e;
    }
    return size_parse("key-size", p->key_size, least, KEYSPACE_NAME_MAX, ret, NULL)
               ? err_set(d, ERR_INVALID,
                         "--key-size %s: this many keys need at least %u bytes", p->key_size, least)
               : ERR_OK;
}

/* Checks and derives values that depend on several options. */
static err_t
plan_finish(struct load_options *p, uint64_t given, struct err_detail *d)
{
    err_t e = plan_check_given(given, d);

    e = e ? e : connector_check(&p->way, d);
    if (!e && p->threads > p->connections) {
        e = err_set(d, ERR_INVALID, "--threads %u: more than there are connections", p->threads);
    }
    if (!e && p->dialect == CLIENT_PROTO_RESP && (p->multi > 1 || p->keys.flags)) {
        e = err_set(d, ERR_INVALID, "--protocol resp and --%s cannot be combined",
                    p->multi > 1 ? "multi" : "flags");
    }
    p->keys.seed = p->seed;
    if (p->share[VERB_INCR] <= 0) {
        p->keys.counters = 1; /* unused counters must not raise the minimum key size */
    }
    e = e ? e : key_size_parse(p, &p->keys.name_len, d);
    e = e ? e : size_parse("value-size", p->value_size, 0, VALUE_MAX, &p->keys.value_len, d);
    e = e ? e : size_parse("ttl", p->ttl, 0, TRACE_TTL_MAX, &p->keys.ttl, d);
    if (p->trace) {
        p->prefill = false;
        p->set_on_miss = true;
        p->depth = is_given(given, "depth") ? p->depth : TRACE_DEPTH;
        p->keys.value_len =
            (struct distribution){ .form = DISTRIBUTION_EVEN, .max = TRACE_VALUE_MAX };
    }
    if (p->trace || p->requests > 0) {
        p->duration = is_given(given, "seconds") ? p->duration : 0;
        p->warmup = is_given(given, "warmup") ? p->warmup : 0;
    }
    return e;
}

static err_t
options_read(int argc, char **argv, struct load_options *p, uint64_t *given, struct err_detail *d)
{
    struct option options[ROWS + 1] = { { 0 } };
    int option, index;

    for (index = 0; index < (int)ROWS; index++) {
        options[index] = (struct option){ .name = rows[index].name,
                                          .has_arg = rows[index].arg != NULL,
                                          .val = OPTION_BASE + index };
    }
    opterr = 0;
    optind = 1;
    while ((option = getopt_long(argc, argv, "+:s:", options, NULL)) != -1) {
        err_t e;

        if (option == '?' && optopt > 0 && optopt < OPTION_BASE) { /* optind may not have moved */
            return err_set(d, ERR_INVALID, "-%c: no such option", optopt);
        }
        if (option == '?' || option == ':') {
            return err_set(d, ERR_INVALID,
                           option == '?' ? "%s: no such option" : "%s: needs a value",
                           argv[optind - 1]);
        }
        index = option == 's' ? 0 : option - OPTION_BASE;
        e = option_set(&rows[index], optarg, p, d);
        if (e) {
            return e;
        }
        *given |= UINT64_C(1) << index;
    }
    return ERR_OK;
}

err_t
load_options_parse(int argc, char **argv, struct load_options *ret, int *ret_rest,
                   struct err_detail *d)
{
    struct load_options p = {
        .dialect = CLIENT_PROTO_TEXT, .threads = 1, .connections = 50, .depth = 1, .multi = 1,
        .share = { [VERB_GET] = 0.9, [VERB_SET] = 0.1 },
        .keys = { .count = 100000, .counters = 1000 },
        .key_size = "24", .value_size = "100", .ttl = "0", .seed = 1, .prefill = true,
        .warmup = USEC_PER_SEC, .duration = 5 * USEC_PER_SEC, .trace_warmup = 0.3,
    };
    uint64_t given = 0;
    err_t e = options_read(argc, argv, &p, &given, d);

    e = e ? e : plan_finish(&p, given, d);
    if (!e) {
        *ret = p;
        *ret_rest = optind;
    }
    return e;
}

void
load_options_fill_range(const struct load_options *p, uint64_t *from, uint64_t *end)
{
    *from = p->share[VERB_INCR] < 1 ? 0 : p->keys.count;
    *end = p->keys.count + (p->share[VERB_INCR] > 0 ? p->keys.counters : 0);
}

/* -- description ------------------------------------------------------------------------------- */

/* Prints "90 % get, 10 % set" and the key and value parameters. */
static void
mix_print(const struct load_options *p)
{
    for (int v = 0; v < VERBS; v++) {
        if (p->share[v] > 0) {
            printf(", %.4g %% %s", p->share[v] * 100, client_proto_verb((enum load_op)v));
        }
    }
    if (p->multi > 1) {
        printf(", %u keys a get", p->multi);
    }
    if (p->set_on_miss) {
        printf(", set on a miss");
    }
    if (p->share[VERB_INCR] > 0) {
        printf(", %llu counters", (unsigned long long)p->keys.counters);
    }
    printf(", %llu keys of %s bytes", (unsigned long long)p->keys.count, p->key_size);
    if (p->keys.zipf > 0) {
        printf(" (zipf %.3g)", p->keys.zipf);
    }
    printf(", values of %s bytes", p->value_size);
    if (p->keys.ttl.max > 0) {
        printf(" for %s s", p->ttl);
    }
}

void
load_options_print(const struct load_options *p)
{
    printf("%s, %u connection%s", client_proto_name(p->dialect), p->connections,
           p->connections == 1 ? "" : "s");
    if (p->threads > 1) {
        printf(" of %u threads", p->threads);
    }
    if (p->way.tls) {
        printf(" under TLS");
    }
    if (p->idle > 0) {
        printf(" and %u idle", p->idle);
    }
    printf(", depth %u", p->depth);
    if (p->rate > 0) {
        printf(", %g requests/s%s", p->rate, p->poisson ? " at random" : "");
    }
    if (p->trace) {
        printf(", trace %s", p->trace);
        if (p->trace_speed > 0) {
            printf(" at speed %g", p->trace_speed);
        }
    } else {
        mix_print(p);
    }
    printf("%s\n", p->verify ? ", verified" : "");
}
