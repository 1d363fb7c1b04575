/*
 * sealed.c - fuzzes encrypted gossip. An accepted packet was written by a node with the key, is
 * unmodified, and is accepted once.
 *
 * The input is a script of steps, four bytes each, see step_run(). Six senders (two nodes, started
 * three times) encrypt packets with keys that the receiver may or may not have. An attacker
 * modifies, truncates, replays or forges them.
 */
#include "membership/gossip_crypto.h"
#include "membership/replay_window.h"
#include <assert.h>
#include <stdlib.h>
#include <string.h>

#define LABEL     77
#define SENDERS   6
#define KEYS      3 /* of senders; the receiver has all but the last */
#define KEPT      32
#define STEPS_MAX 256

int LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t len);

struct packet {
    char bytes[GOSSIP_PACKET_MAX];
    size_t len;
    unsigned sender, key;
    uint64_t number;
    bool opened;
};

struct script {
    struct gossip_crypto *sender[SENDERS], *receiver;
    uint64_t key[KEYS];
    uint64_t number[SENDERS]; /* of the last packet */
    uint64_t top[SENDERS];    /* the highest that was opened */
    unsigned runs[2];         /* of each node a bit for each that was heard */
    struct packet kept[KEPT]; /* by their number */
    unsigned sealed;          /* so far */
    usec_t now;
};

static uint64_t
run_of(unsigned sender)
{
    return 1000 + sender / 2;
}

static void
script_begin(struct script *s)
{
    struct keyring ring = { 0 };
    uint8_t bytes[KEYRING_KEY];

    for (unsigned i = 0; i < KEYS; i++) {
        if (i == KEYS - 1) {
            s->receiver = gossip_crypto_new(&ring, "magpie", 9, 1);
        }
        memset(bytes, (int)i + 1, sizeof bytes);
        s->key[i] = keyring_id(bytes);
        assert(keyring_install(&ring, bytes, 1) == ERR_OK);
    }
    for (unsigned i = 0; i < SENDERS; i++) {
        s->sender[i] = gossip_crypto_new(&ring, "magpie", 1 + i % 2, run_of(i));
        assert(s->sender[i]);
    }
    assert(s->receiver);
}

static void
script_end(struct script *s)
{
    for (unsigned i = 0; i < SENDERS; i++) {
        gossip_crypto_free(s->sender[i]);
    }
    gossip_crypto_free(s->receiver);
}

/* Has the receiver open these bytes. */
static enum gossip_crypto_result
deliver(struct script *s, const char *bytes, size_t len, struct slice *messages)
{
    char *copy = malloc(len ? len : 1); /* exactly so long, so that a look behind the end is seen */
    enum gossip_crypto_result result = GOSSIP_CRYPTO_BAD_TAG;
    struct gossip_codec_reader r;
    uint64_t key = 0;

    assert(copy);
    memcpy(copy, bytes, len);
    if (gossip_codec_open(&r, slice_of(copy, len), LABEL) == GOSSIP_CODEC_SEALED) {
        result = gossip_crypto_open(s->receiver, &r.header, slice_of(copy, len), ++s->now, messages,
                                    &key);
        assert((result == GOSSIP_CRYPTO_UNKNOWN_KEY) == (key != s->key[0] && key != s->key[1]));
    }
    free(copy);
    return result;
}

/* -- steps ------------------------------------------------------------------------------------- */

/* A sender writes and seals a packet; ahead: how many numbers it leaves out. */
static void
packet_seal(struct script *s, unsigned sender, unsigned key, unsigned ahead)
{
    struct packet *p = &s->kept[s->sealed++ % KEPT];
    struct gossip_codec_header h = { .label = LABEL, .version = GOSSIP_CODEC_FORMAT,
                                     .flags = GOSSIP_CODEC_FLAG_SEALED, .from = 1 + sender % 2,
                                     .nonce = run_of(sender),
                                     .sequence = s->number[sender] += 1 + ahead };
    struct gossip_message ping = { .kind = GOSSIP_PING, .seq = s->sealed, .id = 9 };

    *p = (struct packet){ .sender = sender, .key = key, .number = h.sequence };
    p->len = gossip_codec_write_header(&h, p->bytes, sizeof p->bytes);
    p->len += gossip_codec_write(&ping, p->bytes + p->len, sizeof p->bytes - p->len);
    p->len = gossip_crypto_seal(s->sender[sender], s->key[key], h.sequence, p->bytes, p->len);
    assert(p->len > 0);
}

/*
 * Delivers an unmodified packet. It is accepted once, unless it has left the replay window. If a
 * node was seen in three runs, packets of the oldest may be rejected.
 */
static void
packet_bring(struct script *s, struct packet *p)
{
    struct slice messages;
    enum gossip_crypto_result result = deliver(s, p->bytes, p->len, &messages);
    uint64_t *top = &s->top[p->sender];
    unsigned *runs = &s->runs[p->sender % 2], all = *runs | 1u << p->sender / 2;

    if (p->len == 0) {
        assert(result == GOSSIP_CRYPTO_BAD_TAG);
    } else if (p->key == KEYS - 1) {
        assert(result == GOSSIP_CRYPTO_UNKNOWN_KEY);
    } else if (p->opened || p->number + REPLAY_WINDOW_SIZE <= *top) {
        assert(result == GOSSIP_CRYPTO_REPLAY);
    } else if (result == GOSSIP_CRYPTO_REPLAY) {
        assert(all == 7);
    } else {
        assert(result == GOSSIP_CRYPTO_OK &&
               messages.len == p->len - GOSSIP_CODEC_HEADER - GOSSIP_CODEC_SEAL);
        p->opened = true;
        *runs = all;
        *top = p->number > *top ? p->number : *top;
    }
}

/* Not as it was sealed: never. */
static void
packet_forge(struct script *s, struct packet p, size_t at, uint8_t by, bool cut)
{
    struct slice messages;

    if (p.len == 0) {
        return;
    }
    at %= p.len;
    p.bytes[at] = (char)(p.bytes[at] ^ (by ? by : 1));
    assert(deliver(s, p.bytes, cut ? at : p.len, &messages) != GOSSIP_CRYPTO_OK);
}

/* The receiver gets a ring of the same keys, another one in front. */
static void
ring_turn(struct script *s)
{
    struct keyring ring = *gossip_crypto_keyring(s->receiver);

    assert(keyring_use(&ring, ring.key[1].id, 2) == ERR_OK);
    gossip_crypto_set_keyring(s->receiver, &ring);
}

static void
step_run(struct script *s, const uint8_t step[4])
{
    struct packet *p = &s->kept[step[1] % KEPT];

    switch (step[0] % 6) {
    case 0:
        packet_seal(s, step[1] % SENDERS, step[2] % KEYS, step[3] * 8u);
        packet_bring(s, &s->kept[(s->sealed - 1) % KEPT]);
        break;
    case 1:
        packet_seal(s, step[1] % SENDERS, step[2] % KEYS, step[3]);
        break;
    case 2:
        packet_bring(s, p);
        break;
    case 3:
        packet_forge(s, *p, step[2], step[3], false);
        break;
    case 4:
        packet_forge(s, *p, step[2], step[3], true);
        break;
    default:
        ring_turn(s);
        break;
    }
}

int
LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t len)
{
    static struct script s;
    struct slice messages;

    s = (struct script){ .now = 1 };
    script_begin(&s);
    assert(deliver(&s, (const char *)bytes, len, &messages) != GOSSIP_CRYPTO_OK);
    for (size_t i = 0; i + 4 <= len && i < 4 * STEPS_MAX; i += 4) {
        step_run(&s, bytes + i);
    }
    script_end(&s);
    return 0;
}
