#define _GNU_SOURCE /* memmem() */
#include "split_input.h"
#include "store/store_replication.h"
#include <assert.h>
#include <string.h>
#include <strings.h>

#define IDLE_MAX 64 /* turns that read nothing before a slow client hurries */

/* What came of one run. */
struct outcome {
    struct buf got;
    bool closed;
    int64_t items, item_bytes, total;
};

static void
client_run(struct drive *d, const char *in, size_t len, size_t cut, size_t sent)
{
    size_t at = 0;

    for (unsigned idle = 0; d->session && idle < IDLE_MAX && sent != DRIVE_ALL; idle++) {
        size_t took = drive_turn(d, in + at, len - at, cut, sent);

        at += took;
        idle = took > 0 ? 0 : idle;
    }
    drive_say(d, in + at, len - at, cut);
}

/* True if the replies may depend on the class of an item. */
static bool
asks_for_classes(const char *in, size_t len)
{
    return memmem(in, len, "me ", 3) != NULL || memmem(in, len, "slabs", 5) != NULL;
}

static void
node_run(const struct split_input *p, const char *in, size_t len, size_t cut, size_t sent,
         struct outcome *ret)
{
    struct drive_node n;
    struct drive d;

    if (p->users) {
        drive_node_init_auth(&n, p->options, p->users);
    } else {
        drive_node_init(&n, p->options);
    }
    drive_node_pack(&n, cut != DRIVE_ALL && !asks_for_classes(in, len));
    drive_init(&d, &n, p->accepts);
    client_run(&d, in, len, cut, sent);
    ret->closed = d.session == NULL;
    if (d.session) { /* after a half-close the client gets its replies, and the session ends */
        session_rx_end(d.session);
        assert(session_is_over(d.session));
    }
    ret->items = drive_metric(&n, M_CURR_ITEMS);
    ret->item_bytes = drive_metric(&n, M_CURR_BYTES) + drive_metric(&n, M_COMPRESSION_SAVED);
    ret->total = drive_metric(&n, M_TOTAL_ITEMS);
    ret->got = d.got;
    d.got = (struct buf){ 0 };
    drive_fini(&d);
    drive_node_fini(&n);
}

/* The corpora use such short keys. The tenant may read the last two. */
static const char *const foreign_keys[] = { "a", "bar", "k1", "key", "b", "n" };
#define FOREIGN_KEYS (sizeof foreign_keys / sizeof foreign_keys[0])

static struct store_record
foreign_record(const struct drive_node *n, size_t i)
{
    return (struct store_record){
        .key = slice_of(foreign_keys[i], strlen(foreign_keys[i])),
        .value = i + 2 < FOREIGN_KEYS ? SLICE("7304918265501") : SLICE("1"),
        .version = store_version_at(n->node->store, DRIVE_START),
    };
}

/* Makes all clients tenants, as on a gateway. */
static void
tenant_prepare(void *arg)
{
    struct drive_node *n = arg;
    struct err_detail d = { "" };
    struct settings *draft = node_config_begin(n->node);
    err_t e = settings_set_pools(draft, "default users=t\n"
                                 "other prefix=a prefix=bar prefix=k1 prefix=key\n"
                                 "shared prefix=b prefix=n readers=t\n", &d);

    e = e ? e : node_config_commit(n->node, NULL, &d);
    assert(!e);
    node_config_end(n->node);
    strcpy(n->settings.auth.tenant, "t");
}

static void
tenant_run(const struct split_input *p, const char *in, size_t len, size_t cut, size_t sent)
{
    struct drive_node n;
    struct drive d;

    drive_node_init_prepared(&n, p->options, DRIVE_START, tenant_prepare, &n);
    for (size_t i = 0; i < FOREIGN_KEYS; i++) {
        struct store_record r = foreign_record(&n, i);

        (void)store_merge(n.worker->ctx, &r);
    }
    drive_init(&d, &n, p->accepts);
    client_run(&d, in, len, cut, sent);
    for (size_t i = 0; i < FOREIGN_KEYS; i++) {
        struct store_record r = foreign_record(&n, i);
        struct store_hit hit;
        bool is_kept = store_get(n.worker->ctx, r.key, store_hash(r.key),
                                 STORE_PEEK | STORE_NO_VALUE, &hit) == STORE_HIT;

        assert(is_kept ? hit.version == r.version && hit.expires == 0 && !hit.stale
                       : drive_metric(&n, M_EVICTIONS) > 0);
    }
    struct slice secret = foreign_record(&n, 0).value;

    assert(d.got.len == 0 || !memmem(d.got.ptr, d.got.len, secret.ptr, secret.len) ||
           memmem(in, len, secret.ptr, secret.len));
    drive_fini(&d);
    drive_node_fini(&n);
}

void
split_input_check(const struct split_input *p, const uint8_t *bytes, size_t len)
{
    struct outcome whole, parts;

    if (len < 2) {
        return;
    }
    const char *in = (const char *)bytes + 2;
    size_t cut = bytes[0] == 0 ? 1 : bytes[0], sent = bytes[1] == 0 ? DRIVE_ALL : bytes[1] * 16u;
    len -= 2;
    node_run(p, in, len, DRIVE_ALL, DRIVE_ALL, &whole);
    node_run(p, in, len, cut, sent, &parts);
    if (!p->is_exempt(in, len)) {
        assert(whole.closed == parts.closed);
        assert(whole.got.len == parts.got.len);
        assert(whole.got.len == 0 || memcmp(whole.got.ptr, parts.got.ptr, whole.got.len) == 0);
        assert(whole.items == parts.items && whole.item_bytes == parts.item_bytes);
        assert(whole.total == parts.total);
    }
    buf_free(&whole.got);
    buf_free(&parts.got);
    if (!p->users) {
        tenant_run(p, in, len, cut, sent);
    }
}

bool
split_input_long_line(const char *in, size_t len)
{
    size_t line = 0;

    for (size_t i = 0; i < len; i++) {
        line = in[i] == '\n' ? 0 : line + 1;
        if (line > LINE_MAX_BYTES) {
            return true;
        }
    }
    return false;
}

bool
split_input_text_tells(const char *in, size_t len)
{
    if (len > 0 && (unsigned char)in[0] == 0x80) {
        return memchr(in, 0x10, len) != NULL;
    }
    /* watch and lists of keys are refused behind other commands of a turn.  HTTP is answered if a
     * header comes with the request line. */
    return memmem(in, len, "stats", 5) != NULL || memmem(in, len, "watch", 5) != NULL ||
           memmem(in, len, "lru_crawler", 11) != NULL || memmem(in, len, "HTTP/", 5) != NULL ||
           split_input_long_line(in, len);
}

/* INFO tells how much was sent so far. */
bool
split_input_redis_tells(const char *in, size_t len)
{
    for (size_t i = 0; i + 4 <= len; i++) {
        if (strncasecmp(in + i, "info", 4) == 0) {
            return true;
        }
    }
    return false;
}
