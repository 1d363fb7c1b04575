#include "node/forward/admit.h"
#include "encoding/tokenize.h"
#include "node/core/upload.h"
#include "node/peer/link_gateway.h"

#define RING_NEW_TIME USEC_PER_SEC /* that a ring barrier normally takes at most */

bool
admit_waits_for_replies(struct client *client)
{
    if (client->worker->peers) {
        peers_finish(client->worker->peers);
    }
    if (!client_find_deferred(client, DEFERRED_FORWARD)) {
        return false;
    }
    blocked_begin(client, BLOCKED_REPLIES);
    return true;
}

/* Waits if a command on the same key may be outstanding, and one of the two writes. */
static bool
key_must_wait(struct client *client, const struct command *c)
{
    bool reads = c->op == OP_GET || c->op == OP_GETS;
    bool follows_write = client->keys_written >> c->hash % 32 & 1;
    bool follows_read = client->keys_read >> c->hash % 16 & 1;

    if ((follows_write || (follows_read && !reads)) && admit_waits_for_replies(client)) {
        return true;
    }
    if (!client_find_deferred(client, DEFERRED_FORWARD)) {
        client->keys_read = 0;
        client->keys_written = 0;
    }
    client->keys_read |= (uint16_t)((unsigned)reads << c->hash % 16);
    client->keys_written |= (uint32_t)!reads << c->hash % 32;
    return false;
}

bool
admit_waits_for_new_ring(struct client *client, const struct command *c)
{
    const struct worker *w = client->worker;
    unsigned ring = w->view->ring_number & CLIENT_RING_NUMBER;

    if (client->ring != (ring | CLIENT_RING_NEW) && admit_waits_for_replies(client)) {
        return true;
    }
    bool is_new = w->peers && w->now - w->peers->ring_since < RING_NEW_TIME;
    client->ring = (uint16_t)(ring | (is_new ? CLIENT_RING_NEW : 0));
    return is_new && route_has_key(c) && route_command(w, c) != ROUTE_HERE &&
           key_must_wait(client, c);
}

bool
admit_waits_for_totals(struct client *client)
{
    const struct worker *w = client->worker;

    if (!w->view || !w->view->is_gateway) {
        return false;
    }
    if (admit_waits_for_replies(client)) {
        return true;
    }
    if (link_gateway_awaits_totals(w->peers, client->active, w->now)) {
        peers_hold(w->peers, client);
        return true;
    }
    client->active = w->now; /* its next request needs a later round */
    return false;
}

bool
admit_waits_for_reports(struct client *client, const struct command *c)
{
    const struct worker *w = client->worker;
    struct slice args = c->args, list = token_next(&args);

    if (list.len == 0 || slice_is(list, "totals")) {
        return admit_waits_for_totals(client);
    }
    if (!w->view || !w->view->is_gateway ||
        (!slice_is(list, "cluster") && !slice_is(list, "metrics") && !slice_is(list, "findings")) ||
        !link_gateway_awaits_reports(w->peers, w->now)) {
        return false;
    }
    peers_hold(w->peers, client);
    return true;
}

static bool
waits_for_value(struct client *client, const struct command *c, enum admit_origin origin)
{
    /* A retry must not overtake an earlier one that waits, because they may have the same key. */
    return (origin == ADMIT_RETRY && client_find_deferred(client, DEFERRED_FLASH_VALUE) != NULL) ||
           flash_admit_waits_for_value(client, c, origin != ADMIT_RETRY);
}

static size_t
command_bytes(const struct client *client, const struct command *c, enum admit_origin origin)
{
    if (origin == ADMIT_UPLOAD_PART) {
        return store_extend_bytes(client->worker->node->store, &client->pending->cursor,
                                  client->in.rest.len);
    }
    return flash_admit_bytes(c);
}

bool
admit_waits_for_flash(struct client *client, const struct command *c, enum admit_origin origin)
{
    unsigned checks = origin;

    return route_has_key(c) &&
           (((checks & ADMIT_CHECK_MEMORY) && c->has_value &&
             flash_admit_waits_for_room(client, command_bytes(client, c, origin))) ||
            ((checks & ADMIT_CHECK_VALUE) && waits_for_value(client, c, origin)));
}
