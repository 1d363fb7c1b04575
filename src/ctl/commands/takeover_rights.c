#include "ctl/commands/takeover_rights.h"
#include "ctl/cli/server_request.h"
#include "encoding/sanitize.h"

#define SAMPLE_KEYS 2000u /* finds an application with 0.5 % of the keys */

static err_t
key_check(struct text_client *gateway, const struct keylist_key *key, struct err_detail *d)
{
    char shown[81];
    struct slice line;
    err_t e = server_request_line(gateway, &line, d, "mg %.*s%s u MB", (int)key->len, key->text,
                                  keylist_key_flag(key));

    if (e || !slice_starts(line, SLICE("CLIENT_ERROR access denied"))) {
        return e;
    }
    (void)sanitize_ascii(slice_of(key->text, key->len), shown, sizeof shown);
    return err_set(d, ERR_DENIED,
                   "the gateway's team may not use the old server's key %s; add the team to "
                   "\"users\" of that key's pool, or use the gateway of the team default",
                   shown);
}

err_t
takeover_rights_check(struct copy_run *w, struct err_detail *d)
{
    struct keylist_key key;
    bool more = true;
    err_t e = keylist_ask(&w->list, &w->from, d);

    if (e == ERR_DENIED) {
        return ERR_OK; /* it lists no keys, which only a move without a copy accepts */
    }
    while (!e && more) {
        e = keylist_take(&w->list, &w->from, &more, d);
    }
    uint64_t stride = w->list.count / SAMPLE_KEYS + 1;

    for (uint64_t i = 0; !e && !(e = keylist_next(&w->list, &key, &more, d)) && more; i++) {
        e = i % stride == 0 ? key_check(w->target.link, &key, d) : ERR_OK;
    }
    return e;
}
