#include "membership/decisions/membership_rights.h"
#include "cluster/agreement.h"
#include "membership/decisions/membership_config.h"
#include "membership/gossip/membership_members.h"
#include "node/core/node.h"
#include "settings/login_names.h"

#define CALL_EVERY (USEC_PER_SEC / 2)

void
membership_rights_heard(struct membership *c, const struct rights_news *news)
{
    if (c->node != NULL) {
        node_rights_learn(c->node, rights_news_text(news, 0));
    }
    if (news->count > 0 && rights_news_digest(news) != c->self.rights) {
        c->rights->heard = *news;
        c->out.view_stale = true;
    }
}

static const char *
names_of(const struct membership *c)
{
    return c->node != NULL ? node_rights_table(c->node)->names : NULL;
}

bool
membership_rights_message(const struct membership *c, struct rights_news *room,
                          struct gossip_message *ret)
{
    *room = c->view->rights;
    room->names = names_of(c);
    *ret = (struct gossip_message){ .kind = GOSSIP_RIGHTS, .rights = room };
    return room->names != NULL || room->count > 0;
}

/* A witness requires logins if a node does. Dead nodes count if no live one tells. */
static unsigned
witness_guards(const struct view *v)
{
    unsigned of[2] = { 0 }, unknown = 0;

    for (const struct view_node *n = v->node; n < v->node + v->count; n++) {
        of[n->state < MEMBER_DEAD] |= n->info.weight > 0 ? n->info.guards : 0;
        unknown |= n->state < MEMBER_DEAD && n->info.weight > 0 ? ~n->info.guards & GUARD_KNOWN : 0;
    }
    return (of[1] != 0 ? of[1] : of[0] != 0 ? of[0] : GUARD_LOGIN) & ~unknown;
}

void
membership_rights_on_view(struct membership *c, struct view *v, usec_t now)
{
    const struct cluster_config *asked = &c->config->asked;
    struct rights_news own = { .count = c->rights->operators != NULL,
                               .asked[0] = { c->self.operators, c->rights->operators } };
    const struct rights_news *known[] = { &c->view->rights, &c->rights->heard, &own, NULL };

    if (asked->pools != NULL) {
        own.asked[own.count++] =
            (struct rights_news_text){ asked->values.of[CLUSTER_SET_POOLS], asked->pools };
    }
    if (c->node != NULL && c->settings->cluster.witness) {
        atomic_store(&c->node->cluster_guards, witness_guards(v));
    }
    v->rights = agreement_find_asked(v, known);
    v->rights.names = names_of(c);
    c->rights->digest = rights_news_digest(&v->rights);
    c->rights->may_differ = true;
    if (c->rights->digest != c->self.rights) {
        membership_wake_by(c, now + 1);
    }
}

/* Returns the next member that has other news, or NULL. */
static const struct view_node *
other_find(struct membership *c)
{
    const struct view *v = c->view;

    for (unsigned i = 1; i <= v->count; i++) {
        unsigned at = (c->rights->called + i) % v->count;
        const struct member_info *m = &v->node[at].info;

        /* An older member drops the digest when it relays it, so 0 tells nothing. */
        if (at != v->self && v->node[at].state == MEMBER_ALIVE && m->rights != 0 &&
            m->rights != c->self.rights) {
            c->rights->called = at;
            return &v->node[at];
        }
    }
    return NULL;
}

void
membership_rights_step(struct membership *c, usec_t now)
{
    struct membership_rights *s = c->rights;
    const char *operators = c->node != NULL ? node_rights_table(c->node)->operators : NULL;

    c->out.view_stale |= c->view->rights.names != names_of(c);
    if (s->digest != c->self.rights || operators != s->operators) {
        c->out.view_stale |= operators != s->operators;
        s->operators = operators;
        c->self.operators = cluster_config_pools_digest(login_names_text(operators));
        c->self.rights = s->digest;
        membership_announce(c, now);
    }
    if (s->may_differ && !c->out.view_stale && membership_is_due(c, s->call_at, now)) {
        const struct view_node *other = other_find(c);

        s->may_differ = other != NULL;
        if (other != NULL) {
            membership_call(c, &other->info.addr);
            s->call_at = now + CALL_EVERY + membership_exchange_pause(c);
            membership_wake_by(c, s->call_at);
        }
    }
}
