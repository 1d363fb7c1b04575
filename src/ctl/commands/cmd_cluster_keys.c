/*
 * cmd_cluster_keys.c - creates, lists and rotates encryption keys: `magpiectl cluster-keys`.
 *
 * Keys never cross the client connection; nodes generate them. Tested in t/cluster/keys.py.
 */
#include "crypto/keyring.h"
#include "ctl/cli/interrupt.h"
#include "ctl/cli/output.h"
#include "ctl/cli/server_choice.h"
#include "ctl/cli/server_request.h"
#include "ctl/cli/stat_query.h"
#include "ctl/cli/state_text.h"
#include "ctl/cli/text_table.h"
#include "ctl/commands/commands.h"
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <sys/random.h>
#include <time.h>
#include <unistd.h>

#define WAIT      60   /* seconds per rotation step */
#define WAIT_MAX  3600
#define ASK_EVERY (100 * USEC_PER_MSEC)
#define SAY_AFTER (2 * USEC_PER_SEC) /* delay before lagging members are reported */
#define ID_MAX    17 /* bytes of an id, with its NUL */
#define PLACE_MAX 300 /* bytes of HOST:PORT */
#define BEHIND_MAX (PLACE_MAX + 60)

/* -- key files --------------------------------------------------------------------------------- */

/* Writes to a new file with mode 0600, or to standard output if name is NULL. */
static err_t
file_make(const char *name, struct slice text, struct err_detail *d)
{
    int fd = name ? open(name, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600) : STDOUT_FILENO;
    bool ok = fd >= 0 && write(fd, text.ptr, text.len) == (ssize_t)text.len;

    if (name && fd >= 0) {
        ok = close(fd) == 0 && ok;
    }
    return ok ? ERR_OK
              : err_set(d, ERR_IO, "%s: %s", name ? name : "standard output", strerror(errno));
}

static err_t
ring_write(const struct keyring *ring, const char *name, struct err_detail *d)
{
    struct buf text = { 0 };
    err_t e = keyring_print(ring, &text) ? file_make(name, slice_of(text.ptr, text.len), d)
                                         : err_set(d, ERR_NOMEM, "out of memory for a key");

    buf_free(&text);
    return e;
}

static err_t
keys_new(const char *name, struct err_detail *d)
{
    struct keyring ring = { 0 };
    uint8_t bytes[KEYRING_KEY];
    err_t e;

    if (getrandom(bytes, sizeof bytes, 0) != sizeof bytes) {
        return err_set(d, ERR_IO, "getrandom(): %s", strerror(errno));
    }
    e = keyring_install(&ring, bytes, 0);
    ring.stamp = 0; /* a cluster's existing keyring takes precedence */
    return e ? e : ring_write(&ring, name, d);
}

/* Derives a tenant's keys from the cluster's in the file `from`. */
static err_t
keys_derive(const char *tenant, const char *from, const char *name, struct err_detail *d)
{
    struct keyring ring, derived;
    struct err_detail why;
    struct buf text = { 0 };
    err_t e = server_request_path(from, &text, d);

    if (!e && keyring_parse(stat_query_of(&text), &ring, &why)) {
        e = err_set(d, ERR_INVALID, "%.100s: %.100s", from, why.text);
    }
    buf_free(&text);
    if (e) {
        return e;
    }
    if (ring.tenant[0] != '\0') {
        return err_set(d, ERR_INVALID, "%s has a tenant's keys; name the file of a node", from);
    }
    if (!keyring_derive(&ring, tenant, &derived)) {
        return err_set(d, ERR_INVALID, "a tenant's name has 1 to %d bytes", KEYRING_TENANT_MAX);
    }
    return ring_write(&derived, name, d);
}

/* -- the cluster's keyring --------------------------------------------------------------------- */

/* The reply to "cluster keys list". */
struct ring {
    char     id[KEYRING_MAX][ID_MAX]; /* the first key encrypts */
    unsigned count;
    uint64_t members; /* alive or with a ring entry */
    uint64_t behind;  /* members with a different keyring */
    char     without[PLACE_MAX]; /* one of them */
    char     encrypt[ID_MAX]; /* cluster_encrypt */
};

static struct ring
ring_read(struct slice rows)
{
    struct slice rest = rows, name, value;
    struct ring ring = { .count = 0 };

    while (stat_rows_next(&rest, &name, &value)) {
        if (slice_is(name, "key") && ring.count < KEYRING_MAX) {
            struct slice id = server_request_word(value, 0);

            snprintf(ring.id[ring.count++], ID_MAX, "%.*s", (int)id.len, id.ptr);
        }
    }
    ring.members = stat_query_number(rows, "members");
    ring.behind = stat_query_number(rows, "behind");
    value = stat_rows_find(rows, "without");
    snprintf(ring.without, sizeof ring.without, "%.*s", (int)value.len, value.ptr);
    value = stat_rows_find(rows, "encrypt");
    snprintf(ring.encrypt, sizeof ring.encrypt, "%.*s", (int)value.len, value.ptr);
    return ring;
}

static err_t
ring_ask(struct text_client *l, struct ring *ret, struct err_detail *d)
{
    struct buf rows = { 0 };
    err_t e = stat_query_ask(l, "cluster keys list", &rows, d);

    *ret = ring_read(stat_query_of(&rows));
    buf_free(&rows);
    return e;
}

static const char *
behind_text(const struct ring *r, char out[BEHIND_MAX])
{
    const char *name = r->without[0] != '\0' ? r->without : "a member";

    if (r->behind > 1) {
        snprintf(out, BEHIND_MAX, "%s and %llu more members have different keys", name,
                 (unsigned long long)r->behind - 1);
    } else {
        snprintf(out, BEHIND_MAX, "%s has different keys", name);
    }
    return out;
}

static err_t
list_say(const struct text_table *t, const struct ring *ring, struct slice rows,
         struct err_detail *d)
{
    struct slice node;
    struct output s;

    output_begin(&s);
    text_table_json(&s.json, "keys", t);
    json_put_int(&s.json, "behind", (int64_t)ring->behind);
    json_open(&s.json, "unsaved", '[');
    while (stat_rows_seek(&rows, "unsaved", &node)) {
        json_put_string(&s.json, NULL, node);
    }
    json_close(&s.json, ']');
    json_put_text(&s.json, "encrypt", ring->encrypt);
    return output_end(&s, d);
}

static err_t
list_print(const struct text_table *t, const struct ring *ring, struct slice rows,
           struct err_detail *d)
{
    char text[BEHIND_MAX];
    struct slice node;
    err_t e = output_list(t, d);

    if (ring->behind > 0) {
        puts(behind_text(ring, text));
    }
    while (stat_rows_seek(&rows, "unsaved", &node)) {
        printf("%.*s cannot write its key file and will lose new keys at a restart; see its "
               "log\n", (int)node.len, node.ptr);
    }
    if (strcmp(ring->encrypt, "accept") == 0) {
        printf("traffic is unencrypted, nodes without a key can join (cluster_encrypt=accept)\n");
    } else if (strcmp(ring->encrypt, "prefer") == 0) {
        printf("nodes without a key can still join (cluster_encrypt=prefer)\n");
    } else if (strcmp(ring->encrypt, "key") == 0) {
        printf("nodes without a certificate can join (cluster_encrypt=key)\n");
    }
    return e;
}

static err_t
keys_list(struct subcommand_call *c, struct err_detail *d)
{
    static const struct text_table_column columns[] = { { "KEY", "key", .kind = TEXT_TABLE_TEXT },
                                                        { "USE", "use", .kind = TEXT_TABLE_TEXT } };
    struct text_table t = TABLE(columns);
    struct buf rows = { 0 };
    err_t e = stat_query_ask(&c->link, "cluster keys list", &rows, d);
    struct ring ring = ring_read(stat_query_of(&rows));

    for (unsigned i = 0; !e && i < ring.count; i++) {
        text_table_addf(&t, "%s", ring.id[i]);
        if (state_text_is_shown((c->given & SUBCOMMAND_JSON) != 0)) {
            text_table_addf(&t, "%s", i == 0 ? "encrypts and decrypts" : "only decrypts");
        } else {
            text_table_addf(&t, "%s", i == 0 ? "seals" : "opens");
        }
    }
    if (!e) {
        e = (c->given & SUBCOMMAND_JSON) != 0 ? list_say(&t, &ring, stat_query_of(&rows), d)
                                              : list_print(&t, &ring, stat_query_of(&rows), d);
    }
    text_table_free(&t);
    buf_free(&rows);
    return e;
}

/* -- rotate ------------------------------------------------------------------------------------ */

/* The state to wait for: all members have count keys (0: any), starting with first ("": any),
 * and the number of members has not dropped. */
struct want {
    unsigned    count;
    const char *first;
    uint64_t    members;
};

static bool
ring_fits(const struct ring *r, const struct want *want)
{
    return r->behind == 0 && (want->count == 0 || r->count == want->count) &&
           (*want->first == '\0' || strcmp(r->id[0], want->first) == 0);
}

/* Polls until want is met, and reports lagging members. */
static err_t
ring_wait(struct subcommand_call *c, const struct want *want, struct ring *ret,
          struct err_detail *d)
{
    const struct timespec pause = { .tv_nsec = ASK_EVERY * 1000 };
    usec_t began = clock_now();
    char text[BEHIND_MAX] = "a member has different keys";
    bool said = false;
    uint32_t wait;
    err_t e = server_request_number(c->wait, "wait", 1, WAIT_MAX, WAIT, &wait, d);

    while (!e) {
        e = ring_ask(&c->link, ret, d);
        if (!e && ret->members < want->members) {
            return err_set(d, ERR_DENIED,
                           "%s and is down; the old keys stay so that it can return. If it will "
                           "not, continue with keys list, use, remove", text);
        }
        if (!e && ring_fits(ret, want)) {
            return ERR_OK;
        }
        if (!e && ret->behind > 0) {
            behind_text(ret, text);
        }
        if (!e && (clock_now() - began >= wait * USEC_PER_SEC || interrupt_came())) {
            return err_set(d, ERR_TIMEOUT,
                           "%s; no key was lost. When all nodes are back, continue with keys list, "
                           "use, remove", text);
        }
        if (!e && !said && ret->behind > 0 && clock_now() - began > SAY_AFTER) {
            said = true;
            fprintf(stderr, "magpiectl: waiting: %s\n", text);
        }
        nanosleep(&pause, NULL);
    }
    return e;
}

/* Sends a keyring command and waits until all members have applied it. */
static err_t
ring_change(struct subcommand_call *c, const char *what, const char *id, const struct want *want,
            struct ring *ret, struct err_detail *d)
{
    struct slice line;
    const char *blank = *id != '\0' ? " " : "";
    err_t e = server_request_line(&c->link, &line, d, "cluster keys %s%s%s", what, blank, id);

    if (!e && !slice_is(line, "OK")) {
        e = server_request_refuse(&c->link, line, d);
    }
    return e ? e : ring_wait(c, want, ret, d);
}

/* Fails if a member cannot write its key file, because it could not rejoin after a restart.  Else
 * names the gateways that the removal of the old keys locks out. */
static err_t
removal_check(struct subcommand_call *c, struct err_detail *d)
{
    struct buf rows = { 0 };
    err_t e = stat_query_ask(&c->link, "cluster keys list", &rows, d);
    struct slice rest = stat_query_of(&rows), node;

    if (!e && stat_rows_seek(&rest, "unsaved", &node)) {
        e = err_set(d, ERR_DENIED,
                    "%.*s cannot write its key file; the old keys stay so that it can restart. Fix "
                    "the cause in its log, then rotate again",
                    (int)node.len, node.ptr);
    }
    for (rest = stat_query_of(&rows); !e && stat_rows_seek(&rest, "skipped", &node);) {
        fprintf(stderr, "magpiectl: gateway %.*s is left behind with the old key; make its key "
                "file anew with \"magpiectl keys tenant\" on a node, and copy it there\n",
                (int)node.len, node.ptr);
    }
    buf_free(&rows);
    return e;
}

/* Replaces all keys with a new one. */
static err_t
keys_rotate(struct subcommand_call *c, struct err_detail *d)
{
    struct want want = { .first = "" };
    struct ring old, now;
    char fresh[ID_MAX];
    err_t e = ring_wait(c, &want, &old, d);

    want.members = old.members;
    want.count = old.count + 1;
    e = e ? e : ring_change(c, "install", "", &want, &now, d);
    if (e) {
        return e;
    }
    memcpy(fresh, now.id[old.count], sizeof fresh);
    want.first = fresh;
    e = ring_change(c, "use", fresh, &want, &now, d);
    e = e ? e : removal_check(c, d);
    for (unsigned i = 0; !e && i < old.count; i++) {
        want.count--;
        e = ring_change(c, "remove", old.id[i], &want, &now, d);
    }
    return e ? e : keys_list(c, d);
}

err_t
cmd_cluster_keys_run(struct subcommand_call *c, enum subcommand_exit *ret, struct err_detail *d)
{
    const char *what = c->argv[0], *word = c->argc > 1 ? c->argv[1] : NULL;
    bool names = strcmp(what, "use") == 0 || strcmp(what, "remove") == 0;
    err_t e;

    (void)ret;
    if (strcmp(what, "new") == 0 && c->argc <= 2) {
        return keys_new(word, d);
    }
    if (strcmp(what, "tenant") == 0 && (c->argc == 3 || c->argc == 4)) {
        return keys_derive(word, c->argv[2], c->argc > 3 ? c->argv[3] : NULL, d);
    }
    if (c->argc != 1 + names || !(names || strcmp(what, "list") == 0 ||
                                  strcmp(what, "install") == 0 || strcmp(what, "rotate") == 0)) {
        return err_set(d, ERR_INVALID,
                       "expected keys list, new [FILE], tenant NAME CLUSTER_KEYS [FILE], install, "
                       "use ID, remove ID or rotate");
    }
    e = names ? server_request_check(word, "a key ID", d) : ERR_OK;
    e = e ? e : server_choice_open(c, USE_LATER, d);
    e = e ? e : text_client_reopen(&c->link, d);
    if (e) {
        return e;
    }
    if (strcmp(what, "list") == 0) {
        return keys_list(c, d);
    }
    if (strcmp(what, "rotate") != 0) {
        return names ? server_request_tell(c, d, "cluster keys %s %s", what, word)
                     : server_request_tell(c, d, "cluster keys install");
    }
    e = keys_rotate(c, d);
    if (!e && c->profile.servers.count > 0) {
        fputs("magpiectl: a folder of init is now outdated; copy a node's key file to its "
              "node/cluster.keys, and run init again\n", stderr);
    }
    return e;
}
