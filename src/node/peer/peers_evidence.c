/*
 * peers_evidence.c - reports what one worker's links have learned about the other nodes' health.
 */
#include "node/peer/peers.h"

#define NEWS_EVERY (500 * USEC_PER_MSEC)

/* True if input is to be reported.  Old input would hide a silence that another link has found. */
static bool
link_is_heard(const struct link *l, usec_t now)
{
    return l->news_good &&
           (l->was_silent || (now - l->told >= NEWS_EVERY && now - l->heard < LINK_SILENCE / 2));
}

bool
peers_next_evidence(struct peers *p, usec_t now, node_id *ret_id, enum member_evidence *ret_what)
{
    for (struct link *l = p->news_at ? p->news_at : p->first; l; l = l->next) {
        if (l->route.has_report) {
            l->route.has_report = false;
            *ret_id = l->node;
            *ret_what = l->route.report;
            p->news_at = l;
            return true;
        }
        if (!l->news_refused && !l->news_differs && !l->news_bad && !link_is_heard(l, now)) {
            continue;
        }
        *ret_id = l->node;
        *ret_what = l->news_refused   ? EVIDENCE_REFUSED
                    : l->news_differs ? EVIDENCE_DIFFERS
                    : l->news_bad     ? EVIDENCE_SILENT
                                      : EVIDENCE_HEARD;
        l->told = now;
        l->was_silent = *ret_what == EVIDENCE_SILENT;
        l->news_good = false;
        l->news_bad = false;
        l->news_refused = false;
        l->news_differs = false;
        p->news_at = l->next;
        return true;
    }
    p->news_at = NULL;
    return false;
}
