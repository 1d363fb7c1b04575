/*
 * split_input.h - how a client's bytes come must not change what it gets.
 *
 * Two nodes at the same time of day see the same bytes: one in large reads by a client that takes
 * all answers at once, the other in pieces or by one that reads slowly.  Fuzz targets of whole
 * nodes are this and a choice of protocols.
 */
#pragma once
#include "drive.h"
#include <stdint.h>

struct pieces {
    const char *const *options; /* "name=value" settings of both nodes, ended by NULL */
    enum session_accepts accepts;

    /* True if the answers to in may tell how it came, as statistics do: then it is only run. */
    bool (*replicates)(const char *in, size_t len);

    const char *users; /* as for drive_node_init_auth(); NULL: no authentication */
};

/*
 * Runs an input on both nodes and aborts if they answer or hold something else.  Its first byte
 * says how large the pieces are, the second how slowly the client reads; the rest is what it sends.
 */
void split_input_check(const struct pieces *p, const uint8_t *bytes, size_t len);

/* True if it has a line of text so long that it ends the connection, unless its end comes with the
 * same read: as in memcached. */
bool split_input_long_line(const char *in, size_t len);

/* For tells: true if the input may contain a memcached or Redis command with a reply that depends
 * on loop iterations. */
bool split_input_text_tells(const char *in, size_t len);
bool split_input_redis_tells(const char *in, size_t len);
