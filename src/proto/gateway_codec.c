#include "proto/gateway_codec.h"
#include "proto/gossip_bytes.h"

static_assert(sizeof(struct gateway_report) <= GATEWAY_CODEC_MAX,
              "a text's length takes the place of its NUL");

size_t
gateway_codec_write(const struct gateway_report *r, char out[GATEWAY_CODEC_MAX])
{
    char *p = put(out, r->id, 8);

    p = put(p, r->nonce, 8);
    p = put(p, r->digest, 8);
    p = put(p, r->silent, 8);
    p = put(p, r->keys, 4);
    p = put(p, r->uptime, 4);
    p = put(p, r->workers, 2);
    p = put(p, r->load.connections, 4);
    p = put(p, r->load.commands, 4);
    p = put(p, r->load.kib, 4);
    p = put_text(p, r->name);
    p = put_text(p, r->zone);
    p = put_text(p, r->release);
    return (size_t)(p - out);
}

size_t
gateway_codec_read(struct slice body, struct gateway_report *ret)
{
    struct input in = { .rest = body };

    ret->id = get(&in, 8);
    ret->nonce = get(&in, 8);
    ret->digest = get(&in, 8);
    ret->silent = get(&in, 8);
    ret->keys = (uint32_t)get(&in, 4);
    ret->uptime = (uint32_t)get(&in, 4);
    ret->workers = (uint16_t)get(&in, 2);
    ret->load.connections = (uint32_t)get(&in, 4);
    ret->load.commands = (uint32_t)get(&in, 4);
    ret->load.kib = (uint32_t)get(&in, 4);
    get_text(&in, ret->name, sizeof ret->name - 1);
    get_text(&in, ret->zone, sizeof ret->zone - 1);
    get_text(&in, ret->release, sizeof ret->release - 1);
    return !in.bad && ret->id != 0 && ret->name[0] != '\0' ? body.len - in.rest.len : 0;
}
