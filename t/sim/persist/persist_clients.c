/*
 * persist_clients.c - sends requests and checks the replies against the durability model.
 */
#include "base/hash.h"
#include "node/command/execute.h"
#include "node/session/session.h"
#include "node/session/worker_turn.h"
#include "node/stats/watch.h"
#include "node/wal/wal_buffer.h"
#include "node/wal/wal_upkeep.h"
#include "node/wal/wal_wait.h"
#include "persist_sim.h"
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

static struct user *speaking; /* the client that is being served */

void __real_execute(struct exec_ctx *x, const struct command *c, struct item *item,
                    struct reply *r);
void __wrap_execute(struct exec_ctx *x, const struct command *c, struct item *item,
                    struct reply *r);
struct item *__real_execute_reserve(struct exec_ctx *x, const struct command *c, struct reply *r);
struct item *__wrap_execute_reserve(struct exec_ctx *x, const struct command *c, struct reply *r);
void __real_execute_starved(struct exec_ctx *x, const struct command *c, struct reply *r);
void __wrap_execute_starved(struct exec_ctx *x, const struct command *c, struct reply *r);
bool __real_wal_wait_reject(const struct worker *w, const struct command *c, struct reply *r);
bool __wrap_wal_wait_reject(const struct worker *w, const struct command *c, struct reply *r);

/* -- expected results -------------------------------------------------------------------------- */

/* The expected reply and the key's state after a request. */
struct effect {
    enum reply_code code;
    struct key_state is;
    struct slice value; /* ptr NULL: unchanged */
    bool changes;
};

static void
effect_store(struct persist_sim *v, const struct ask *a, struct effect *e, struct buf *bytes,
             bool joins)
{
    int64_t now = v->now / USEC_PER_SEC;
    const struct buf *old = &v->model.key[a->key].bytes;

    bytes->len = 0;
    if (joins && !buf_add(bytes, old->ptr, old->len)) {
        persist_sim_fail(v, "out of memory");
    }
    ask_value(v, a->key, a->id, a->len, bytes);
    if (!joins) {
        e->is = (struct key_state){ .there = true,
                                    .flags = a->id,
                                    .expires = a->exptime ? now + a->exptime : 0 };
    }
    e->code = RPL_STORED;
    e->value = slice_of(bytes->ptr ? bytes->ptr : "", bytes->len);
    e->changes = true;
}

static void
effect_count(struct persist_sim *v, const struct ask *a, struct effect *e, struct buf *bytes)
{
    const struct buf *old = &v->model.key[a->key].bytes;
    char text[24];
    size_t n = old->len < sizeof text - 1 ? old->len : sizeof text - 1;

    memcpy(text, old->ptr, n);
    text[n] = '\0';
    bytes->len = 0;
    if (!buf_printf(bytes, "%" PRIu64, (uint64_t)strtoull(text, NULL, 10) + a->delta)) {
        persist_sim_fail(v, "out of memory");
    }
    e->code = RPL_NUMBER;
    e->value = slice_of(bytes->ptr, bytes->len);
    e->changes = true;
}

/* Computes the expected effect of a command on a key in state `old`. */
static struct effect
effect_of(struct persist_sim *v, const struct ask *a, const struct key_state *old,
          struct buf *bytes)
{
    struct effect e = { .code = RPL_MISS, .is = *old };
    int64_t now = v->now / USEC_PER_SEC;

    switch ((unsigned)a->op) {
    case OP_SET:
        effect_store(v, a, &e, bytes, false);
        break;
    case OP_ADD:
        e.code = RPL_NOT_STORED;
        if (!old->there) {
            effect_store(v, a, &e, bytes, false);
        }
        break;
    case OP_APPEND:
        e.code = RPL_NOT_STORED;
        if (old->there) {
            effect_store(v, a, &e, bytes, true);
        }
        break;
    case OP_CAS:
        e.code = old->there ? RPL_EXISTS : RPL_NOT_FOUND;
        if (old->there && a->cas == old->version && a->cas != 0) {
            effect_store(v, a, &e, bytes, false);
        }
        break;
    case OP_INCR:
        e.code = RPL_NOT_FOUND;
        if (old->there) {
            effect_count(v, a, &e, bytes);
        }
        break;
    case OP_DELETE:
        e.code = old->there ? RPL_DELETED : RPL_NOT_FOUND;
        e.is = (struct key_state){ .there = false };
        e.changes = true; /* even if absent: the deletion must now be durable */
        break;
    case OP_TOUCH:
    case OP_GAT:
        e.is.expires = a->exptime ? now + a->exptime : 0;
        /* An unchanged expiry counts as a read, and reads may see data that is not yet on disk. */
        e.changes = old->there && e.is.expires != old->expires;
        e.code = a->op == OP_GAT ? (old->there ? RPL_HIT : RPL_MISS)
                                 : (old->there ? RPL_TOUCHED : RPL_NOT_FOUND);
        break;
    case OP_FLUSH_ALL:
        e.code = RPL_OK;
        break;
    default:
        e.code = old->there ? RPL_HIT : RPL_MISS;
        break;
    }
    return e;
}

static const char *
answer_text(enum reply_code code)
{
    return code == RPL_HIT      ? "VALUE "
           : code == RPL_MISS   ? "END"
           : code == RPL_NUMBER ? ""
                                : reply_text(code);
}

/* Checks that the store matches the model, allowing for evictions. */
static struct key_state
key_check(struct persist_sim *v, unsigned key)
{
    struct key_state is = *durability_now(&v->model, key), found = persist_sim_look(v, key, NULL);

    if (is.expires != 0 && is.expires <= v->now / USEC_PER_SEC) {
        is = (struct key_state){ .there = false };
    }
    if (is.there && !found.there && persist_sim_has(v, TRAIT_SMALL)) {
        v->figures->evictions++;
        durability_evict(&v->model, key, v->now);
        return found;
    }
    if (is.there != found.there ||
        (is.there && (is.hash != found.hash || is.flags != found.flags ||
                      is.version != found.version || is.expires != found.expires))) {
        persist_sim_fail(v,
                         "key %u: version %" PRIx64 " of %u bytes%s until %" PRId64
                         ", expected %" PRIx64 " of %u%s until %" PRId64,
                         key, found.version, found.len, found.there ? "" : " (none)", found.expires,
                         is.version, is.len, is.there ? "" : " (none)", is.expires);
    }
    return is;
}

/* Checks the store after a change, and records the version that the store assigned. */
static void
key_change(struct persist_sim *v, const struct ask *a, const struct effect *e)
{
    struct key_state found = persist_sim_look(v, a->key, NULL), is = e->is;

    if (e->value.ptr) {
        is.hash = hash_bytes(e->value.ptr, e->value.len);
        is.len = (uint32_t)e->value.len;
    }
    /* A large value's TTL starts with its first bytes. */
    if (is.expires > found.expires && found.expires >= a->at / USEC_PER_SEC + a->exptime) {
        is.expires = found.expires;
    } else if (is.expires != 0 && a->at / USEC_PER_SEC + a->exptime <= v->now / USEC_PER_SEC) {
        is.there = found.there;
    }
    if (is.there != found.there || (is.there && (is.hash != found.hash || is.flags != found.flags ||
                                                 is.expires != found.expires))) {
        persist_sim_fail(v, "key %u: %s left %u bytes%s until %" PRId64 ", not %u%s until %" PRId64,
                         a->key, op_word(a->op), found.len, found.there ? "" : " (none)",
                         found.expires, is.len, is.there ? "" : " (none)", is.expires);
    }
    durability_put(&v->model, a->key, v->now, &found, e->value);
}

static uint64_t
reply_hash(struct persist_sim *v, const struct reply *r)
{
    uint64_t hash;
    char *bytes;

    if (!r->pinned) {
        return hash_bytes(r->value.ptr, r->value.len);
    }
    bytes = malloc(r->value_len);
    if (!bytes) {
        persist_sim_fail(v, "out of memory");
    }
    store_read_value(v->node->store, r->pinned, bytes);
    hash = hash_bytes(bytes, r->value_len);
    free(bytes);
    return hash;
}

static bool
code_is_no_memory(enum reply_code code)
{
    return code == RPL_NO_MEMORY || code == RPL_NO_MEMORY_ITEM || code == RPL_NO_MEMORY_INCR ||
           code == RPL_NO_MEMORY_READ;
}

/* Handles an out-of-memory reply: the old value may stay or be removed. */
static void
ask_starve(struct persist_sim *v, struct ask *a, const struct reply *r)
{
    struct key_state found = persist_sim_look(v, a->key, NULL);

    if (!persist_sim_has(v, TRAIT_SMALL)) {
        persist_sim_fail(v, "%s of key %u: %s", op_word(a->op), a->key, answer_text(r->code));
    }
    a->answer = answer_text(r->code);
    a->seq = v->model.seq;
    if (!found.there) {
        durability_put(&v->model, a->key, v->now, &found, SLICE(""));
    }
}

void
__wrap_execute(struct exec_ctx *x, const struct command *c, struct item *item, struct reply *r)
{
    static struct buf bytes;
    struct persist_sim *v = persist_sim_current;
    struct user *u = speaking;
    struct ask *a = &u->ask[u->done];
    struct key_state old;
    struct effect e;

    if (u->done == u->count || a->op != c->op) {
        persist_sim_fail(v, "%s executed without a request", op_word(c->op));
    }
    durability_pass(&v->model, v->now);
    old = key_check(v, a->key);
    e = effect_of(v, a, &old, &bytes);
    v->model.seq++;
    v->figures->commands++;
    v->executing++;
    __real_execute(x, c, item, r);
    v->executing--;
    u->done++;
    persist_sim_trace(v, "operation %" PRIu64 ": %s k%u %u (%u bytes, %" PRId64 "): %s",
                      v->model.seq, op_word(a->op), a->key, a->id, a->len, a->exptime,
                      answer_text(r->code));
    if (code_is_no_memory(r->code)) {
        ask_starve(v, a, r);
        return;
    }
    if (r->code != e.code && old.there && persist_sim_has(v, TRAIT_SMALL)) {
        old = (struct key_state){ .there = false }; /* evicted for its own successor */
        durability_evict(&v->model, a->key, v->now);
        e = effect_of(v, a, &old, &bytes);
    }
    if (r->code != e.code || (e.code == RPL_HIT && reply_hash(v, r) != old.hash)) {
        persist_sim_fail(v, "%s of key %u: %s, not %s", op_word(a->op), a->key,
                         answer_text(r->code), answer_text(e.code));
    }
    a->answer = answer_text(e.code);
    a->seq = v->model.seq;
    if (a->op == OP_GETS && e.code == RPL_HIT) {
        u->cas = r->cas;
        u->cas_key = a->key;
    } else if (a->op == OP_FLUSH_ALL) {
        durability_flush(&v->model, v->now, a->exptime ? v->now / USEC_PER_SEC + a->exptime : 0);
    } else if (e.changes) {
        key_change(v, a, &e);
    }
}

/* Handles a large value that runs out of memory before or during its upload. */
static void
ask_fail(const struct reply *r)
{
    struct persist_sim *v = persist_sim_current;
    struct user *u = speaking;

    durability_pass(&v->model, v->now);
    v->model.seq++;
    ask_starve(v, &u->ask[u->done++], r);
}

struct item *
__wrap_execute_reserve(struct exec_ctx *x, const struct command *c, struct reply *r)
{
    struct item *item = __real_execute_reserve(x, c, r);

    if (!item) {
        ask_fail(r);
    }
    return item;
}

void
__wrap_execute_starved(struct exec_ctx *x, const struct command *c, struct reply *r)
{
    __real_execute_starved(x, c, r);
    ask_fail(r);
}

bool
__wrap_wal_wait_reject(const struct worker *w, const struct command *c, struct reply *r)
{
    struct persist_sim *v = persist_sim_current;

    if (!__real_wal_wait_reject(w, c, r)) {
        return false;
    }
    if (SETTINGS_LIVE(v->settings.disk.on_disk_error) != SETTINGS_DISK_ERROR_READONLY) {
        persist_sim_fail(v, "a write is refused");
    }
    speaking->ask[speaking->done++].answer = reply_text(r->code);
    return true;
}

/* -- clients ----------------------------------------------------------------------------------- */

static void
user_connect(struct persist_sim *v, struct user *u)
{
    u->count = u->done = u->told = 0;
    u->out.len = 0;
    drive_init(&u->drive, &v->worker[u->worker], SESSION_TEXT);
    session_set_driver(u->drive.session, u);
}

void
persist_clients_start(struct persist_sim *v)
{
    for (unsigned i = 0; i < PERSIST_CLIENTS; i++) {
        v->user[i].worker = i % v->workers;
        user_connect(v, &v->user[i]);
    }
    v->serves = true;
}

void
persist_clients_drop(struct persist_sim *v)
{
    for (unsigned i = 0; i < PERSIST_CLIENTS && v->serves; i++) {
        drive_fini(&v->user[i].drive);
        buf_free(&v->user[i].out);
    }
    v->serves = false;
}

/* Returns the length of the first reply, or 0 if it is incomplete. */
static size_t
answer_len(const struct buf *got)
{
    const char *end = got->len > 0 ? memchr(got->ptr, '\n', got->len) : NULL;
    size_t line = end ? (size_t)(end - got->ptr) + 1 : 0, len;
    char text[64];
    unsigned n;

    if (line <= 6 || line > sizeof text || memcmp(got->ptr, "VALUE ", 6) != 0) {
        return line;
    }
    memcpy(text, got->ptr, line);
    text[line - 1] = '\0';
    if (sscanf(text, "VALUE %*s %*u %u", &n) != 1) {
        return line;
    }
    len = line + n + 2 + 5; /* followed by "END\r\n" */
    return got->len >= len ? len : 0;
}

static void
user_hear(struct persist_sim *v, struct user *u)
{
    struct buf *got = &u->drive.got;
    size_t n;

    while ((n = answer_len(got)) > 0) {
        struct ask *a = &u->ask[u->told];

        if (u->told == u->done || !a->answer || n < strlen(a->answer) ||
            memcmp(got->ptr, a->answer, strlen(a->answer)) != 0) {
            persist_sim_fail(v, "client %td receives \"%.*s\", expected \"%s\"", u - v->user,
                             (int)(n < 60 ? n : 60), got->ptr,
                             u->told < u->done && a->answer ? a->answer : "");
        }
        if (a->seq > 0) {
            persist_sim_trace(v, "operation %" PRIu64 " is acknowledged", a->seq);
            durability_answer(&v->model, a->op == OP_FLUSH_ALL ? DURABILITY_ALL_KEYS : a->key,
                              a->seq);
        }
        buf_shift(got, n);
        u->told++;
    }
}

/*
 * Reconnects a client that the node disconnected. That is allowed only while writes are refused and
 * the client waits for the disk. Its request may or may not have taken effect.
 */
static void
user_return(struct persist_sim *v, struct user *u)
{
    if (v->fsync != SETTINGS_FSYNC_ALWAYS || !wal_buffer_is_read_only(v->node->wal) ||
        u->told == u->done) {
        persist_sim_fail(v, "client %td disconnected unexpectedly", u - v->user);
    }
    persist_sim_trace(v, "client %td disconnected", u - v->user);
    drive_fini(&u->drive);
    user_connect(v, u);
}

/* Runs one loop iteration for the client's connection. */
static void
user_drive(struct persist_sim *v, struct user *u)
{
    size_t most = persist_sim_pick(v, 3) ? DRIVE_ALL : 1 + persist_sim_pick(v, 5000), used;

    v->worker[u->worker].now = v->now;
    speaking = u;
    used = drive_turn(&u->drive, u->out.ptr, u->out.len, most, DRIVE_ALL);
    speaking = NULL;
    if (!u->drive.session) {
        user_return(v, u);
        return;
    }
    buf_shift(&u->out, used);
    user_hear(v, u);
}

/* As in daemon/client/worker_threads.c. */
static void
turn_end(struct persist_sim *v, unsigned worker)
{
    struct worker *w = v->worker[worker].worker;
    struct session *s;

    session_poll(w);
    while ((s = session_next_woken(w)) != NULL) {
        user_drive(v, session_driver(s));
    }
    if (wal_upkeep_turn_end(w) && v->writer.next > v->now) {
        v->writer.next = v->now + persist_sim_pick(v, 500);
    }
}

static struct user *
user_draw(struct persist_sim *v, unsigned worker)
{
    return &v->user[worker + v->workers * persist_sim_pick(v, PERSIST_CLIENTS / v->workers)];
}

void
persist_clients_go_on(struct persist_sim *v)
{
    struct user *u = user_draw(v, persist_sim_pick(v, v->workers));
    struct session *s = u->drive.session;

    if (session_has_work(s) || (u->out.len > 0 && session_rx_space(s).iov_len > 0)) {
        worker_turn(v->worker[u->worker].worker, v->now);
        user_drive(v, u);
        turn_end(v, u->worker);
    }
}

void
persist_clients_turn(struct persist_sim *v, unsigned worker, bool speaks)
{
    struct worker *w = v->worker[worker].worker;

    worker_turn(w, v->now);
    watch_refresh(w);
    if (speaks) {
        struct user *u = user_draw(v, worker);

        if (u->told == u->count && v->serves && v->step < v->steps) {
            u->count = 1 + persist_sim_pick(v, persist_sim_pick(v, 3) ? 2 : PERSIST_PIPELINE);
            u->told = u->done = 0;
            for (unsigned i = 0; i < u->count; i++) {
                ask_draw(v, u, &u->ask[i]);
                ask_write(v, &u->out, &u->ask[i]);
            }
        }
        user_drive(v, u);
    }
    turn_end(v, worker);
}

bool
persist_clients_are_idle(const struct persist_sim *v)
{
    for (unsigned i = 0; i < PERSIST_CLIENTS; i++) {
        if (v->user[i].told < v->user[i].count) {
            return false;
        }
    }
    return true;
}
