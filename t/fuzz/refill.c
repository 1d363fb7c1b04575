/*
 * refill.c - fuzzes the reads that wait for a claim, with the frames between their nodes.
 *
 * Each step lets a client of a gateway or of a node send a command, moves bytes or time, breaks a
 * link, closes a client, or forges a PEER_CLAIMED or a PEER_AWAIT. In the end no read waits, and
 * nothing leaks.
 */
#include "node/core/refill.h"
#include "frames.h"
#include "mesh.h"
#include "node/core/claim_wait.h"
#include "node/forward/forward.h"
#include "node/forward/refill_read.h"
#include <stdio.h>
#include <string.h>

#define NODES   3U /* the first is a gateway */
#define CLIENTS 6U
#define KEYS    4U

static struct mesh m;
static struct drive client[CLIENTS];
static char key[KEYS][64];

static void
step_command(struct frames_in *in, struct drive *c)
{
    static const char *const forms[][2] = {
        { "get ", "\r\n" },     { "get p ", " q\r\n" },       { "mg ", " v k q\r\n" },
        { "mg ", " v N9\r\n" }, { "delete ", "\r\n" },        { "set ", " 0 0 1\r\n1\r\n" },
        { "incr ", " 1\r\n" },  { "add ", " 0 0 0\r\n\r\n" }, { "flush_all\r\ngets ", "\r\n" },
    };
    unsigned n = frames_u8(in);
    const char *const *form = forms[n / KEYS % (sizeof forms / sizeof *forms)];
    char line[128];
    int len = snprintf(line, sizeof line, "%s%s%s", form[0], key[n % KEYS], form[1]);

    if (c->session != NULL) {
        (void)drive_turn(c, line, (size_t)len, DRIVE_ALL, DRIVE_ALL);
    }
}

/* Answers the first command in flight with a claim. */
static void
step_claim(struct frames_in *in, struct link *l)
{
    char body[PEER_ENTRY + sizeof(struct reply_claim)] = { 0 };
    struct slice claim = frames_bytes(in, sizeof(struct reply_claim));
    struct peer_entry e = { .kind = PEER_CLAIMED, .len = sizeof(struct reply_claim) };

    if (l != NULL && l->first != NULL) {
        peer_write_entry(&e, body);
        memcpy(body + PEER_ENTRY, claim.ptr, claim.len);
        (void)forward_on_gateway_replies(l, &(struct peer_frame){ .id = l->first->id, .count = 1 },
                                         slice_of(body, sizeof body));
    }
}

/* Sends the frame in both directions. */
static void
step_await(struct frames_in *in, struct link *l)
{
    unsigned n = frames_u8(in);
    struct peer_frame f = { .type = PEER_AWAIT, .flags = (uint8_t)(n >> 7), .id = n % 16 };
    struct slice name =
        n & 64 ? frames_bytes(in, frames_u8(in)) : slice_of(key[n % KEYS], strlen(key[n % KEYS]));
    struct slice word = frames_bytes(in, sizeof f.word);

    memcpy(&f.word, word.ptr, word.len);
    f.wait_usec = frames_u16(in) << (n % 17);
    f.body_len = (uint32_t)name.len;
    if (l != NULL && l->state == LINK_UP) {
        (void)link_send_frame(l, &f, name.ptr);
        (void)refill_read_on_await(l, &f, name, m.node[0].now);
    }
}

static void
step(struct frames_in *in)
{
    unsigned n = frames_u8(in), from = n / 8 % CLIENTS, to = 1 + from % 2;

    if (n % 8 < 3) {
        step_command(in, &client[from]);
    } else if (n % 8 == 3) {
        (void)mesh_step(&m);
    } else if (n % 8 == 4) {
        mesh_wait(&m, frames_u8(in) * USEC_PER_MSEC);
    } else if (n % 8 == 5) {
        step_claim(in, m.wire[0][to].link);
    } else if (n % 8 == 6) {
        step_await(in, m.wire[0][to].link);
    } else if (n < 128) {
        mesh_break(&m, 0, to);
    } else {
        drive_fini(&client[from]);
        mesh_client(&m, from % NODES, &client[from]);
    }
}

static void
begin(void)
{
    m = (struct mesh){ .count = NODES, .replicas = 2 };
    for (unsigned i = 0; i < NODES; i++) {
        drive_node_init(&m.node[i],
                        i > 0 ? NULL : (const char *const[]){ "weight=0", "join=x.invalid", NULL });
        struct settings *draft = node_config_begin(m.node[i].node);
        err_t e = settings_set_pools(draft, "default refill=300ms\nn prefix=n refill=9ms near=1s\n",
                                     NULL);

        e = e ? e : node_config_commit(m.node[i].node, NULL, NULL);
        assert(!e);
        node_config_end(m.node[i].node);
    }
    mesh_start(&m);
    for (unsigned i = 0; i < KEYS; i++) {
        mesh_key(&m, 1 + i % 2, i < 3 ? "k" : "n", i, key[i]);
    }
    for (unsigned i = 0; i < CLIENTS; i++) {
        mesh_client(&m, i % NODES, &client[i]);
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t len);

int
LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t len)
{
    struct frames_in in = { bytes, len };

    begin();
    while (in.left > 0) {
        step(&in);
    }
    for (unsigned round = 0; round < 8; round++) {
        mesh_wait(&m, POOLS_REFILL_MAX + USEC_PER_MSEC);
        for (unsigned i = 0; i < CLIENTS; i++) {
            mesh_say(&m, &client[i], "", 0, DRIVE_ALL);
        }
    }
    for (unsigned i = 0; i < NODES; i++) {
        assert(m.node[i].worker->claims.count == 0 && m.node[i].worker->peers->waiting == NULL);
    }
    for (unsigned i = 0; i < CLIENTS; i++) {
        assert(client[i].session == NULL || !session_awaits(client[i].session));
        drive_fini(&client[i]);
    }
    mesh_fini(&m);
    return 0;
}
