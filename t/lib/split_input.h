/*
 * split_input.h - checks that replies do not depend on how a client's input is split.
 *
 * Two nodes with the same clock get the same bytes. One gets them in large reads, and its client
 * reads at once. The other gets them in pieces, or its client reads slowly, and its items are
 * compressed. The fuzz targets of whole nodes use this with different protocols.
 */
#pragma once
#include "drive.h"
#include <stdint.h>

struct split_input {
    const char *const *options; /* "name=value" settings of both nodes, ended by NULL */
    enum session_accepts accepts;

    /* True if the replies may depend on the split, as statistics do; they are then not compared. */
    bool (*is_exempt)(const char *in, size_t len);

    const char *users; /* as for drive_node_init_auth(); NULL: no authentication */
};

/*
 * Runs an input on both nodes, and aborts if their replies or contents differ. The first byte sets
 * the piece size, the second how slowly the client reads. The rest is the client's input.
 *
 * Without users, it then runs the input as a tenant, and aborts if that reaches another's key.
 */
void split_input_check(const struct split_input *p, const uint8_t *bytes, size_t len);

/* True if the input has a text line so long that it closes the connection unless its end arrives in
 * the same read, as in memcached. */
bool split_input_long_line(const char *in, size_t len);

/* For is_exempt: true if the input may contain a memcached or Redis command with a reply that
 * depends on loop iterations. */
bool split_input_text_tells(const char *in, size_t len);
bool split_input_redis_tells(const char *in, size_t len);
