#include "bench/compare/item_count.h"
#include "base/num.h"
#include "net/ask.h"
#include "proto/hello.h"

#define TIMEOUT USEC_PER_SEC
#define ITEMS   "STAT curr_items "

static bool
begins(struct slice line, struct slice with)
{
    return line.len >= with.len && slice_eq(slice_of(line.ptr, with.len), with);
}

bool
item_count_items(const struct way_options *way, const char *place, uint64_t *ret)
{
    struct way w = { 0 };
    struct ask a = { 0 };
    struct slice line;
    bool found = false;

    if (!way_open(way, hello_text, &w, NULL) && !ask_open(&a, &w, place, TIMEOUT, NULL) &&
        !ask_send(&a, SLICE("stats\r\n"), NULL)) {
        while (!found && !ask_line(&a, &line, NULL) && begins(line, SLICE("STAT "))) {
            found = begins(line, SLICE(ITEMS)) &&
                    num_parse_u64(slice_from(line, sizeof ITEMS - 1), ret);
        }
    }
    ask_close(&a);
    way_close(&w);
    return found;
}
