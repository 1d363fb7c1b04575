/*
 * membership_rights.h - spreads what narrows the rights of logins (types/rights_news.h).
 *
 * Every push/pull carries it. Each member announces a digest of what it has, and calls a member
 * that announces another. That needs no majority, and no dead member holds it up.
 */
#pragma once
#include "membership/shared/membership_outbox.h"

struct membership_rights {
    struct rights_news heard; /* by the last push/pull that had other texts */
    uint32_t digest;          /* of those of the latest view */
    const char *operators;    /* as announced */
    bool may_differ;          /* from the digest of a member */
    unsigned called;          /* index in the view */
    usec_t call_at;
};

/* Takes the GOSSIP_RIGHTS of a state. */
void membership_rights_heard(struct membership *c, const struct rights_news *news);
/* Gets that message, which points to *room. Returns false if there is nothing to tell. */
bool membership_rights_message(const struct membership *c, struct rights_news *room,
                               struct gossip_message *ret);
/* Sets v->rights, and the guards of a witness. Call after membership_config_on_view(). */
void membership_rights_on_view(struct membership *c, struct view *v, usec_t now);
void membership_rights_step(struct membership *c, usec_t now);
