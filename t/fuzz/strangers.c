/*
 * strangers.c - fuzzes a whole node that requires a login. A client without a password reads
 * nothing and changes nothing, whatever it sends and however that is split.
 *
 * The first two bytes are those of split_input.h. If the first is odd, the client uses the Redis
 * protocol.
 */
#define _GNU_SOURCE /* memmem() */
#include "split_input.h"

#include <assert.h>
#include <string.h>

#define JEWEL "JeWeL"                /* what there is to steal */
#define USERS "ann:tIgEr\nbob:LiOn\n" /* like JEWEL, unlikely to occur by chance */

int LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t len);

static const char *const options[] = { "memory_limit=4m", "item_size_max=2k", NULL };

static bool
holds(const char *in, size_t len, const char *word)
{
    return len > 0 && memmem(in, len, word, strlen(word)) != NULL;
}

/* Sends a command through an internal client, which needs no login. */
static void
owner_say(struct drive_node *n, const char *line, const char *answer)
{
    struct drive owner;

    drive_init(&owner, n, SESSION_TRUSTED);
    drive_say(&owner, line, strlen(line), DRIVE_ALL);
    assert(owner.got.len == strlen(answer) && memcmp(owner.got.ptr, answer, owner.got.len) == 0);
    drive_fini(&owner);
}

/* An unauthenticated client neither reads nor changes JEWEL. */
static void
stranger_run(enum session_accepts accepts, const char *in, size_t len)
{
    struct drive_node n;
    struct drive d;

    drive_node_init_auth(&n, options, USERS);
    owner_say(&n, "set k 0 0 5\r\n" JEWEL "\r\n", "STORED\r\n");
    drive_init(&d, &n, accepts);
    drive_say(&d, in, len, DRIVE_ALL);
    assert(!d.session || session_is_unauthenticated(d.session));
    assert(!holds(d.got.ptr, d.got.len, JEWEL) || holds(in, len, JEWEL));
    drive_fini(&d);
    owner_say(&n, "get k\r\n", "VALUE k 0 5\r\n" JEWEL "\r\nEND\r\n");
    assert(drive_metric(&n, M_CURR_ITEMS) == 1);
    drive_node_fini(&n);
}

/* An authenticated client may request statistics. */
static bool
tells_of_turns(const char *in, size_t len)
{
    return split_input_text_tells(in, len) || split_input_redis_tells(in, len);
}

int
LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t len)
{
    struct split_input how = { options, SESSION_AUTO, tells_of_turns, USERS };

    if (len > 2) {
        const char *in = (const char *)bytes + 2;

        how.accepts = bytes[0] % 2 ? SESSION_RESP : SESSION_AUTO;
        if (!holds(in, len - 2, "tIgEr") && !holds(in, len - 2, "LiOn")) {
            stranger_run(how.accepts, in, len - 2);
        }
        split_input_check(&how, bytes, len);
    }
    return 0;
}
