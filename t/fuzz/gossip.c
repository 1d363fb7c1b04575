/*
 * gossip.c - fuzzes gossip: whatever the bytes, they are read within their bounds, and what was
 * read is written as something that reads the same.
 *
 * parser: src/proto/gossip_codec.c
 */
#include "crypto/keyring.h"
#include "proto/gossip_codec.h"
#include <assert.h>
#include <stddef.h>
#include <stdint.h>

int LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t len);

static void
check_name(const char *name, size_t size)
{
    size_t n = strnlen(name, size);

    assert(n < size);
    for (size_t i = 0; i < n; i++) {
        assert(name[i] > ' ' && name[i] <= '~' && name[i] != '|');
    }
}

static void
check_message(const struct gossip_message *m)
{
    switch (m->kind) {
    case GOSSIP_PING:
    case GOSSIP_PING_REQ:
        assert(m->id != 0);
        break;
    case GOSSIP_ACK:
    case GOSSIP_NACK:
        break;
    case GOSSIP_ALIVE:
    case GOSSIP_GONE:
        assert(m->info != NULL && m->info->id != 0 && m->info->id == m->id);
        assert(m->state <= MEMBER_LEFT && m->info->phase <= PHASE_LEFT);
        check_name(m->info->host, sizeof m->info->host);
        check_name(m->info->zone, sizeof m->info->zone);
        check_name(m->info->name, sizeof m->info->name);
        check_name(m->info->release, sizeof m->info->release);
        break;
    case GOSSIP_SUSPECT:
    case GOSSIP_DEAD:
        assert(m->id != 0 && m->from != 0);
        break;
    case GOSSIP_RING:
    case GOSSIP_VOTED:
        assert(m->op.kind >= RING_ENTRY_MEMBER && m->op.kind <= RING_ENTRY_PLACEMENT);
        assert((m->op.node == 0) == (m->op.kind == RING_ENTRY_PLACEMENT));
        assert(m->op.state <= RING_REPLACED_DISPUTED);
        check_name(m->op.host, sizeof m->op.host);
        check_name(m->op.zone, sizeof m->op.zone);
        break;
    case GOSSIP_DIGEST:
    case GOSSIP_AGREE:
    case GOSSIP_AGREED:
    case GOSSIP_FORMER_SIZE:
    case GOSSIP_ORIGIN:
    case GOSSIP_LINK:
        break;
    case GOSSIP_CONFIG:
        assert(cluster_config_is_sound(&m->config->values) &&
               strlen(m->config->write_levels) <= CLUSTER_CONFIG_TEXT_MAX);
        break;
    case GOSSIP_RIGHTS:
        assert(m->rights->count <= RIGHTS_NEWS_ASKED &&
               (m->rights->count == 0 || m->rights->asked[0].text[0] != '\0'));
        break;
    case GOSSIP_RELAYED:
        assert(m->from != m->id && (m->seq == GOSSIP_AGREE || m->seq == GOSSIP_AGREED));
        break;
    case GOSSIP_VOTE:
        assert(m->vote->kind < VOTE_KINDS && m->vote->ring.voter_count <= VOTERS_MAX &&
               (m->vote->ring.generation != 0) == (m->vote->ring.voter_count != 0));
        break;
    case GOSSIP_KEYS:
    case GOSSIP_CLOCK:
        assert(m->stamp >= 0 && m->keys.len <= KEYRING_PACKED_MAX);
        break;
    }
}

/* Checks that the encoding is canonical: two forms of one message would be two broadcasts. */
static void
check_round(const struct gossip_message *m)
{
    struct gossip_codec_header h = { .version = GOSSIP_CODEC_FORMAT, .from = 1 };
    struct gossip_codec_reader r;
    struct gossip_message      again;
    char                       one[512], two[512];
    size_t                     head = gossip_codec_write_header(&h, one, sizeof one);
    size_t                     n = gossip_codec_write(m, one + head, sizeof one - head);

    assert(n == gossip_size(m) && gossip_codec_write(m, one + head, n - 1) == 0);
    assert(gossip_codec_open(&r, slice_of(one, head + n), 0) == GOSSIP_CODEC_OK);
    assert(gossip_codec_next(&r, &again) == GOSSIP_CODEC_OK);
    assert(gossip_codec_write(&again, two, sizeof two) == n && memcmp(one + head, two, n) == 0);
    assert(gossip_codec_next(&r, &again) == GOSSIP_CODEC_END);
}

int
LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t len)
{
    uint16_t                   label = len < 6 ? 0 : (uint16_t)(bytes[4] | bytes[5] << 8);
    struct gossip_codec_reader r;
    struct gossip_message      m;
    enum gossip_codec_result   result;
    size_t                     count = 0;

    /* Nothing of another cluster is read. */
    result = gossip_codec_open(&r, slice_of(bytes, len), label ^ 1);
    assert(result != GOSSIP_CODEC_OK && result != GOSSIP_CODEC_SEALED);
    result = gossip_codec_open(&r, slice_of(bytes, len), label);
    if (result == GOSSIP_CODEC_SEALED) { /* as if it had been opened; t/fuzz/sealed.c does that */
        result = gossip_codec_unsealed(&r, slice_of(r.rest.ptr, r.rest.len - GOSSIP_CODEC_SEAL));
    }
    if (result != GOSSIP_CODEC_OK) {
        return 0;
    }
    assert(r.header.identity < GOSSIP_CODEC_IDENTITY_END);
    while (gossip_codec_next(&r, &m) == GOSSIP_CODEC_OK) {
        check_message(&m);
        check_round(&m);
        count++;
    }
    assert(count * 3 <= len);
    return 0;
}
