#include "bench/compare/item_count.h"
#include "base/num.h"
#include "net/client/text_client.h"
#include "proto/login_request.h"

#define TIMEOUT USEC_PER_SEC
#define ITEMS   "STAT curr_items "

bool
item_count_items(const struct connector_options *way, const char *place, uint64_t *ret)
{
    struct connector w = { 0 };
    struct text_client a = { 0 };
    struct slice line;
    bool found = false;

    if (!connector_open(way, login_request_text, &w, NULL) &&
        !text_client_open(&a, &w, place, TIMEOUT, NULL) &&
        !text_client_send(&a, SLICE("stats\r\n"), NULL)) {
        while (!found && !text_client_line(&a, &line, NULL) && slice_starts(line, SLICE("STAT "))) {
            found = slice_starts(line, SLICE(ITEMS)) &&
                    num_parse_u64(slice_from(line, sizeof ITEMS - 1), ret);
        }
    }
    text_client_close(&a);
    connector_close(&w);
    return found;
}
