/*
 * What it costs one core to seal and to open gossip, in a cluster of 5,000 members: datagrams from
 * all of them in turn, so that what is known of each sender is not at hand.
 *
 * `make sim` says how many there are: 5.00 a second sent, and as many heard, while nothing happens.
 */
#include "membership/gossip_crypto.h"

#include <stdio.h>
#include <stdlib.h>
#include <time.h>

#define MEMBERS 5000u
#define ROUNDS  20u
#define RATE    5.0 /* datagrams a second */

struct packet {
    size_t len;
    char   bytes[GOSSIP_PACKET_MAX];
};

static struct gossip_crypto *voice[MEMBERS];
static struct packet         packet[MEMBERS];

/* CPU time of this thread: the machine has other work. */
static double
cpu_usec(void)
{
    struct timespec t;

    (void)clock_gettime(CLOCK_THREAD_CPUTIME_ID, &t);
    return (double)t.tv_sec * 1e6 + (double)t.tv_nsec / 1e3;
}

static void
write_packet(unsigned from, uint64_t number, size_t body)
{
    struct gossip_codec_header h = { .version = GOSSIP_CODEC_FORMAT,
                                     .flags = GOSSIP_CODEC_FLAG_SEALED,
                                     .from = 1 + from,
                                     .nonce = 1,
                                     .sequence = number };
    struct packet *p = &packet[from];

    memset(p->bytes, 0, sizeof p->bytes);
    p->len = gossip_codec_write_header(&h, p->bytes, sizeof p->bytes) + body;
}

static void
measure(struct gossip_crypto *self, const char *what, size_t body)
{
    static uint64_t number;
    uint64_t key = gossip_crypto_keyring(self)->key[0].id, ret;
    double sealed = 0, opened = 0, began;
    struct slice messages;

    for (unsigned round = 0; round < ROUNDS; round++) {
        number++;
        for (unsigned i = 0; i < MEMBERS; i++) {
            write_packet(i, number, body);
        }
        began = cpu_usec();
        for (unsigned i = 0; i < MEMBERS; i++) {
            packet[i].len =
                gossip_crypto_seal(voice[i], key, number, packet[i].bytes, packet[i].len);
        }
        sealed += cpu_usec() - began;
        began = cpu_usec();
        for (unsigned i = 0; i < MEMBERS; i++) {
            struct slice bytes = slice_of(packet[i].bytes, packet[i].len);
            struct gossip_codec_reader r;

            if (gossip_codec_open(&r, bytes, 0) != GOSSIP_CODEC_SEALED ||
                gossip_crypto_open(self, &r.header, bytes, 1, &messages, &ret) !=
                    GOSSIP_CRYPTO_OK) {
                abort();
            }
        }
        opened += cpu_usec() - began;
    }
    sealed /= MEMBERS * ROUNDS;
    opened /= MEMBERS * ROUNDS;
    printf("%-8s %5zu bytes: %.2f us to seal, %.2f us to open; %.4f %% of a core at %.0f a second "
           "each way\n", what, packet[0].len, sealed, opened, (sealed + opened) * RATE / 1e4, RATE);
}

int
main(void)
{
    struct keyring ring = { 0 };
    uint8_t bytes[KEYRING_KEY] = { 1 };
    struct gossip_crypto *self;

    (void)keyring_install(&ring, bytes, 1);
    self = gossip_crypto_new(&ring, "magpie", UINT64_MAX, 1);
    for (unsigned i = 0; i < MEMBERS; i++) {
        voice[i] = gossip_crypto_new(&ring, "magpie", 1 + i, 1);
        if (!self || !voice[i]) {
            return EXIT_FAILURE;
        }
    }
    measure(self, "probes", 27);
    measure(self, "full", GOSSIP_PACKET_MAX - GOSSIP_CODEC_HEADER - GOSSIP_CODEC_SEAL);
    for (unsigned i = 0; i < MEMBERS; i++) {
        gossip_crypto_free(voice[i]);
    }
    gossip_crypto_free(self);
    return EXIT_SUCCESS;
}
