/*
 * redis_server_commands.c - executes the Redis connection and server commands (HELLO, INFO, ...).
 *
 * Tested in t/system/resp.py.
 */
#include "config.h" /* for the version */

#include "node/session/login.h"
#include "node/session/redis_session.h"
#include "node/stats/totals.h"
#include "store/store.h"
#include "types/limits.h"

#include <inttypes.h>
#include <stdio.h>

#define ARGS_MAX 128 /* bytes of arguments echoed in an error */

/* The state of one reply. */
struct own {
    struct client           *d;
    const struct resp_words *words;
    struct buf              *out;  /* the worker's blob, empty at first */
    bool                     three; /* RESP3 */
    bool                     good; /* no allocation has failed */
};

/* -- RESP output ------------------------------------------------------------------------------- */

#define SAY(o, ...) (void)((o)->good = (o)->good && buf_printf((o)->out, __VA_ARGS__))

static void
say_text(struct own *o, struct slice text)
{
    SAY(o, "$%zu\r\n", text.len);
    o->good = o->good && buf_add(o->out, text.ptr, text.len) && buf_add(o->out, "\r\n", 2);
}

static void
say_word(struct own *o, const char *word)
{
    say_text(o, slice_of(word, strlen(word)));
}

/* Writes a map header; RESP2 has only arrays. */
static void
say_map(struct own *o, unsigned pairs)
{
    SAY(o, "%c%u\r\n", o->three ? '%' : '*', o->three ? pairs : 2 * pairs);
}

static void
say_set(struct own *o, unsigned count)
{
    SAY(o, "%c%u\r\n", o->three ? '~' : '*', count);
}

static void
say_none(struct own *o)
{
    SAY(o, o->three ? "_\r\n" : "$-1\r\n");
}

static struct slice
word_at(const struct own *o, unsigned i)
{
    return i < o->words->count && i < RESP_WORDS_MAX ? o->words->word[i] : SLICE("");
}

/* Echoes an argument on one line and up to a NUL, as Redis does. */
static void
say_again(struct own *o, struct slice word, size_t most)
{
    size_t n = word.len < most ? word.len : most;

    for (size_t i = 0; i < n && word.ptr[i] != '\0' && o->good; i++) {
        char ch = word.ptr[i] == '\r' || word.ptr[i] == '\n' ? ' ' : word.ptr[i];

        o->good = buf_add(o->out, &ch, 1);
    }
}

/* Reports an unknown subcommand or a wrong argument count. */
static void
say_no_subcommand(struct own *o, const char *name)
{
    SAY(o, "-ERR unknown subcommand '");
    say_again(o, word_at(o, 1), ARGS_MAX);
    SAY(o, "'. Try %s HELP.\r\n", name);
}

static void
say_arity(struct own *o, const char *name)
{
    SAY(o, "-ERR wrong number of arguments for '%s' command\r\n", name);
}

/* -- the connection ---------------------------------------------------------------------------- */

/* Sets the client name. Returns false, after an error reply, if it is invalid. */
static bool
client_name(struct own *o, struct slice name)
{
    struct redis_session *r = o->d->redis;

    for (size_t i = 0; i < name.len; i++) {
        if (name.ptr[i] < '!' || name.ptr[i] > '~') {
            SAY(o, "-ERR Client names cannot contain spaces, newlines or special characters.\r\n");
            return false;
        }
    }
    if (name.len > REDIS_SESSION_NAME_MAX) {
        SAY(o, "-ERR a client's name may have %d bytes\r\n", REDIS_SESSION_NAME_MAX);
        return false;
    }
    memcpy(r->name, name.ptr, name.len);
    r->name_len = (uint8_t)name.len;
    return true;
}

static void
own_client(struct own *o)
{
    static const struct { const char *name, *full; uint32_t words; } known[] = {
        { "id", "client|id", 2 },
        { "getname", "client|getname", 2 },
        { "setname", "client|setname", 3 },
        { "setinfo", "client|setinfo", 4 },
    };
    enum { ID, GETNAME, SETNAME, SETINFO, UNKNOWN } what = ID;
    const struct redis_session *r = o->d->redis;

    while (what < UNKNOWN && !resp_is(word_at(o, 1), known[what].name)) {
        what++;
    }
    if (what == UNKNOWN) {
        say_no_subcommand(o, "CLIENT");
    } else if (o->words->count != known[what].words) {
        say_arity(o, known[what].full);
    } else if (what == ID) {
        SAY(o, ":%" PRIu64 "\r\n", r->id);
    } else if (what == GETNAME && r->name_len > 0) {
        say_text(o, slice_of(r->name, r->name_len));
    } else if (what == GETNAME) {
        say_none(o);
    } else if (what == SETINFO || client_name(o, word_at(o, 2))) {
        SAY(o, "+OK\r\n"); /* SETINFO is accepted and ignored */
    }
}

/* Authenticates the client or writes the error. Without configured users, only the default user
 * exists and needs no password. */
static bool
user_enters(struct own *o, struct slice user, struct slice password)
{
    struct worker *w = o->d->worker;
    enum reply_code code = w->node->auth              ? login_check(o->d, user, password)
                           : slice_is(user, "default") ? RPL_OK
                                                       : RPL_LOGIN_WRONG;

    if (code == RPL_LOGIN_LATER) {
        SAY(o, "-ERR too many failed logins, try again later\r\n");
    } else if (code == RPL_LOGIN_FULL) {
        SAY(o, "-ERR max number of clients reached\r\n");
    } else if (code == RPL_LOGIN_WRONG) {
        SAY(o, "-WRONGPASS invalid username-password pair or user is disabled.\r\n");
    } else if (code == RPL_OK) {
        o->d->protocol = CLIENT_RESP;
    }
    return code == RPL_OK;
}

static void
own_auth(struct own *o)
{
    bool is_short = o->words->count == 2;

    if (is_short && !o->d->worker->node->auth) {
        SAY(o, "-ERR AUTH <password> called without any password configured for the default user. "
               "Are you sure your configuration is correct?\r\n");
    } else if (o->words->count > 3) {
        SAY(o, "-ERR syntax error\r\n");
    } else if (user_enters(o, is_short ? SLICE("default") : word_at(o, 1),
                           word_at(o, is_short ? 1 : 2))) {
        SAY(o, "+OK\r\n");
    }
}

/* Applies the options of HELLO. Returns false, after an error reply, if one is invalid. */
static bool
hello_options(struct own *o)
{
    struct slice name = { 0 };

    for (uint32_t i = 2, left; i < o->words->count; i++) {
        struct slice word = word_at(o, i);

        left = o->words->count - i - 1;
        if (resp_is(word, "auth") && left >= 2) {
            if (!user_enters(o, word_at(o, i + 1), word_at(o, i + 2))) {
                return false;
            }
            i += 2;
        } else if (resp_is(word, "setname") && left >= 1) {
            name = word_at(o, ++i);
        } else {
            SAY(o, "-ERR Syntax error in HELLO option '");
            say_again(o, word, ARGS_MAX);
            SAY(o, "'\r\n");
            return false;
        }
    }
    return !name.ptr || client_name(o, name);
}

static void
own_hello(struct own *o)
{
    struct resp_parser *p = &o->d->parser.resp;
    int64_t version = p->three ? 3 : 2;

    if (o->words->count > 1 && !resp_integer(word_at(o, 1), &version)) {
        SAY(o, "-ERR Protocol version is not an integer or out of range\r\n");
        return;
    }
    if (version != 2 && version != 3) {
        SAY(o, "-NOPROTO unsupported protocol version\r\n");
        return;
    }
    if (!hello_options(o)) {
        return;
    }
    if (o->d->protocol != CLIENT_RESP) {
        SAY(o, "-NOAUTH HELLO must be called with the client already authenticated, otherwise the "
               "HELLO AUTH <user> <pass> option can be used to authenticate the client and select "
               "the RESP protocol version at the same time\r\n");
        return;
    }
    p->three = o->three = version == 3;
    say_map(o, 7);
    say_word(o, "server");
    say_word(o, "redis");
    say_word(o, "version");
    say_word(o, REDIS_VERSION);
    say_word(o, "proto");
    SAY(o, ":%d\r\n", (int)version);
    say_word(o, "id");
    SAY(o, ":%" PRIu64 "\r\n", o->d->redis->id);
    say_word(o, "mode");
    say_word(o, "standalone");
    say_word(o, "role");
    say_word(o, "master");
    say_word(o, "modules");
    SAY(o, "*0\r\n");
}

static void
own_reset(struct own *o)
{
    struct client *d = o->d;

    d->parser.resp = (struct resp_parser){ 0 };
    d->redis->multi = (struct redis_multi){ 0 };
    d->redis->name_len = 0;
    o->good = login_set_user(d, SLICE(""));
    d->protocol = node_requires_login(d->worker->node) ? CLIENT_RESP_LOGIN : CLIENT_RESP;
    SAY(o, "+RESET\r\n");
}

/* -- COMMAND ----------------------------------------------------------------------------------- */

static void
say_row(struct own *o, const struct resp_row *row)
{
    static const char *const access[] = { [RESP_READ] = "readonly", [RESP_WRITE] = "write",
                                          [RESP_NONE] = "fast" };

    SAY(o, "*10\r\n");
    say_word(o, row->name);
    SAY(o, ":%d\r\n", row->arity);
    say_set(o, 1);
    SAY(o, "+%s\r\n:%d\r\n:%d\r\n:%d\r\n", access[row->access], row->first, row->last, row->step);
    for (unsigned i = 0; i < 4; i++) { /* categories, tips, key specifications, sub-commands */
        say_set(o, 0);
    }
}

static void
say_docs(struct own *o, const struct resp_row *row)
{
    say_word(o, row->name);
    say_map(o, 2);
    say_word(o, "summary");
    say_word(o, row->help);
    say_word(o, "group");
    say_word(o, row->first > 0 ? "string" : "connection");
}

/* Describes the named commands, or all of them. */
static void
own_command(struct own *o)
{
    struct slice what = word_at(o, 1);
    bool docs = resp_is(what, "docs"), info = what.len == 0 || resp_is(what, "info"), named;
    uint32_t words = o->words->count < RESP_WORDS_MAX ? o->words->count : RESP_WORDS_MAX, known = 0;

    if (resp_is(what, "count") && words == 2) {
        SAY(o, ":%d\r\n", REDIS_VERBS);
        return;
    }
    if (!docs && !info && !(resp_is(what, "list") && words == 2)) {
        say_no_subcommand(o, "COMMAND");
        return;
    }
    named = words > 2;
    for (uint32_t i = 2; i < words; i++) {
        known += resp_verb(word_at(o, i)) != REDIS_VERBS;
    }
    if (docs) {
        say_map(o, named ? known : REDIS_VERBS);
    } else {
        SAY(o, "*%u\r\n", named ? words - 2 : REDIS_VERBS);
    }
    for (uint32_t i = 0; i < (named ? words - 2 : REDIS_VERBS); i++) {
        enum redis_verb verb = named ? resp_verb(word_at(o, i + 2)) : (enum redis_verb)i;

        if (verb == REDIS_VERBS) {
            if (!docs) {
                say_none(o);
            }
        } else if (docs) {
            say_docs(o, resp_row(verb));
        } else if (info) {
            say_row(o, resp_row(verb));
        } else {
            say_word(o, resp_row(verb)->name);
        }
    }
}

/* -- the node ---------------------------------------------------------------------------------- */

/* True if CONFIG GET requests this name. */
static bool
config_is_asked(const struct own *o, const char *name)
{
    bool asked = false;

    for (uint32_t i = 2; i < o->words->count; i++) {
        asked |= resp_is(word_at(o, i), name) || slice_is(word_at(o, i), "*");
    }
    return asked;
}

/* Returns the few parameters that benchmarks and tools query. */
static void
own_config(struct own *o)
{
    const struct settings *s = o->d->worker->node->settings;
    char memory[24];
    const char *const known[][2] = {
        { "save", "" },
        { "appendonly", s->disk.data_dir[0] != '\0' ? "yes" : "no" },
        { "databases", "1" },
        { "maxmemory", memory },
    };
    unsigned found = 0;

    if (!resp_is(word_at(o, 1), "get")) {
        say_no_subcommand(o, "CONFIG");
        return;
    }
    if (o->words->count < 3) {
        say_arity(o, "config|get");
        return;
    }
    snprintf(memory, sizeof memory, "%zu", (size_t)SETTINGS_LIVE(s->store.memory_limit));
    for (size_t i = 0; i < sizeof known / sizeof known[0]; i++) {
        found += config_is_asked(o, known[i][0]);
    }
    say_map(o, found);
    for (size_t i = 0; i < sizeof known / sizeof known[0]; i++) {
        if (config_is_asked(o, known[i][0])) {
            say_word(o, known[i][0]);
            say_word(o, known[i][1]);
        }
    }
}

/* True if INFO requests this section. */
static bool
info_wants(const struct own *o, const char *section)
{
    bool wanted = o->words->count == 1;

    for (uint32_t i = 1; i < o->words->count; i++) {
        struct slice word = word_at(o, i);

        wanted |= resp_is(word, section) || resp_is(word, "default") || resp_is(word, "all") ||
                  resp_is(word, "everything");
    }
    return wanted;
}

/* Starts a section. Returns false if it is not requested. */
static bool
info_section(struct own *o, const char *title)
{
    if (!info_wants(o, title)) {
        return false;
    }
    SAY(o, "%s# %s\r\n", o->out->len > 0 ? "\r\n" : "", title);
    return true;
}

/* Fills *ret, and returns the memory limit. */
static size_t
figures_read(const struct worker *w, struct metrics_sum *ret)
{
    size_t limit = (size_t)SETTINGS_LIVE(w->node->settings->store.memory_limit);

    node_metrics(w->node, ret);
    totals_show(w, ret, &limit);
    return limit;
}

/* Counts the commands on keys; one with several keys counts for each. */
static int64_t
commands_count(const struct metrics_sum *m)
{
    return m->value[M_CMD_GET] + m->value[M_CMD_SET] + m->value[M_CMD_TOUCH] +
           m->value[M_DELETE_HITS] + m->value[M_DELETE_MISSES] + m->value[M_INCR_HITS] +
           m->value[M_INCR_MISSES] + m->value[M_DECR_HITS] + m->value[M_DECR_MISSES];
}

static void
own_info(struct own *o)
{
    struct worker *w = o->d->worker;
    struct node *n = w->node;
    struct metrics_sum m;
    size_t limit = figures_read(w, &m);

    if (info_section(o, "Server")) {
        SAY(o, "redis_version:" REDIS_VERSION "\r\nredis_mode:standalone\r\n"
               "magpie_version:" PACKAGE_VERSION "\r\nprocess_id:%lld\r\n"
               "uptime_in_seconds:%u\r\n", (long long)n->facts.pid, store_seconds(w->ctx));
    }
    if (info_section(o, "Clients")) {
        SAY(o, "connected_clients:%" PRId64 "\r\nmaxclients:%" PRId64 "\r\n",
            m.value[M_CURR_CONNS], SETTINGS_LIVE(n->settings->net.max_connections));
    }
    if (info_section(o, "Memory")) {
        SAY(o, "used_memory:%" PRId64 "\r\nmaxmemory:%zu\r\n", m.value[M_CURR_BYTES], limit);
    }
    if (info_section(o, "Stats")) {
        SAY(o, "total_connections_received:%" PRId64 "\r\ntotal_net_input_bytes:%" PRId64
               "\r\ntotal_net_output_bytes:%" PRId64 "\r\nrejected_connections:%" PRId64
               "\r\nevicted_keys:%" PRId64 "\r\nkeyspace_hits:%" PRId64
               "\r\nkeyspace_misses:%" PRId64 "\r\n",
            m.value[M_TOTAL_CONNS], m.value[M_BYTES_READ], m.value[M_BYTES_WRITTEN],
            m.value[M_REJECTED_CONNS], m.value[M_EVICTIONS], m.value[M_GET_HITS],
            m.value[M_GET_MISSES]);
        SAY(o, "total_commands_processed:%" PRId64 "\r\n", commands_count(&m));
    }
    if (info_section(o, "Replication")) {
        SAY(o, "role:master\r\nconnected_slaves:0\r\n");
    }
    if (info_section(o, "Cluster")) {
        SAY(o, "cluster_enabled:0\r\n"); /* not Redis Cluster: any node serves any key */
    }
    if (info_section(o, "Keyspace") && m.value[M_CURR_ITEMS] > 0) {
        SAY(o, "db0:keys=%" PRId64 ",expires=0,avg_ttl=0\r\n", m.value[M_CURR_ITEMS]);
    }
}

static void
own_dbsize(struct own *o)
{
    struct metrics_sum m;

    (void)figures_read(o->d->worker, &m);
    SAY(o, ":%" PRId64 "\r\n", m.value[M_CURR_ITEMS]);
}

/* Libraries swallow the refusal of a script, so the driver logs it. */
static void
script_note(const struct own *o)
{
    static const char *const names[] = { "eval",   "evalsha", "eval_ro", "evalsha_ro",
                                         "script", "fcall",   "fcall_ro" };
    const struct conn_addr *from = client_address(o->d);

    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++) {
        if (from && o->d->protocol == CLIENT_RESP && resp_is(word_at(o, 0), names[i])) {
            o->d->worker->script_client = *from;
            o->d->worker->has_script = true;
        }
    }
}

static void
own_unknown(struct own *o)
{
    size_t start;

    SAY(o, "-ERR unknown command '");
    say_again(o, word_at(o, 0), ARGS_MAX);
    SAY(o, "', with args beginning with: ");
    start = o->out->len;
    for (unsigned i = 1; i < o->words->count && i < RESP_WORDS_MAX &&
                         o->out->len - start < ARGS_MAX; i++) {
        size_t left = ARGS_MAX - (o->out->len - start);

        SAY(o, "'");
        say_again(o, word_at(o, i), left);
        SAY(o, "' ");
    }
    SAY(o, "\r\n");
}

void
redis_server_command(struct client *d, const struct command *c, const struct resp_words *words)
{
    struct worker *w = d->worker;
    struct own o = { .d = d, .words = words, .out = &w->blob, .three = d->parser.resp.three,
                     .good = true };
    struct command plain = { .protocol = PROTO_RESP };
    struct reply r = { .code = RPL_BLOB };

    w->blob.len = 0;
    switch ((int)c->opcode) {
    case REDIS_PING:
    case REDIS_ECHO:
        r.code = RPL_HIT;
        r.value = word_at(&o, 1);
        r.value_len = (uint32_t)r.value.len;
        client_reply(d, &plain, &r);
        return;
    case REDIS_INFO:
        own_info(&o);
        r.code = RPL_HIT;
        break;
    case REDIS_COMMAND:
        own_command(&o);
        break;
    case REDIS_CONFIG:
        own_config(&o);
        break;
    case REDIS_CLIENT:
        own_client(&o);
        break;
    case REDIS_AUTH:
        own_auth(&o);
        break;
    case REDIS_HELLO:
        own_hello(&o);
        break;
    case REDIS_RESET:
        own_reset(&o);
        break;
    case REDIS_DBSIZE:
        own_dbsize(&o);
        break;
    default:
        script_note(&o);
        own_unknown(&o);
        break;
    }
    if (!o.good) {
        r.code = RPL_NO_MEMORY;
    } else if (w->blob.len > 0 && w->blob.ptr[0] == '-') {
        w->deferred_errors++;
    }
    r.value = slice_of(w->blob.ptr, w->blob.len);
    r.value_len = (uint32_t)w->blob.len;
    client_reply(d, &plain, &r);
}
