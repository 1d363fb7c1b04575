#include "ctl/cli/copies_text.h"

#include "base/json.h"
#include "encoding/stat_rows.h"
#include <stdio.h>

#define SHARE_DIGITS_MAX 15

enum copies_text_keys
copies_text_parse(struct slice partial_copies)
{
    if (slice_is(partial_copies, "no")) {
        return COPIES_TEXT_ALL;
    }
    return slice_is(partial_copies, "yes") ? COPIES_TEXT_HOT : COPIES_TEXT_UNKNOWN;
}

const char *
copies_text_keys(enum copies_text_keys keys, uint64_t replicas, uint64_t nodes,
                 char out[COPIES_TEXT_MAX])
{
    static const char *const words[] = {
        [COPIES_TEXT_ALL] = "each key on",
        [COPIES_TEXT_HOT] = "hot keys on",
        [COPIES_TEXT_UNKNOWN] = "keys on up to",
    };
    unsigned long long copies = replicas < nodes ? replicas : nodes;

    /* Only the hottest keys have more than two copies. */
    snprintf(out, COPIES_TEXT_MAX, "%s %s%llu", words[copies > 1 ? keys : COPIES_TEXT_ALL],
             keys == COPIES_TEXT_HOT && copies > 2 ? "2 to " : "", copies);
    return out;
}

const char *
copies_text_sentence(enum copies_text_keys keys, uint64_t replicas, uint64_t nodes,
                     char out[COPIES_TEXT_MAX])
{
    unsigned long long copies = replicas < nodes ? replicas : nodes;

    if (copies <= 1) {
        snprintf(out, COPIES_TEXT_MAX, "each key is stored on only one node");
    } else if (keys == COPIES_TEXT_ALL) {
        snprintf(out, COPIES_TEXT_MAX, "each key is stored on %llu nodes", copies);
    } else if (keys == COPIES_TEXT_HOT) {
        snprintf(out, COPIES_TEXT_MAX,
                 "often read keys are stored on %s%llu nodes; others may be on one, because memory "
                 "has been full",
                 copies > 2 ? "2 to " : "", copies);
    } else {
        snprintf(out, COPIES_TEXT_MAX,
                 "each key should be stored on %llu nodes, but some may be on fewer now", copies);
    }
    return out;
}

bool
copies_text_survival(struct slice surviving_hits, char out[COPIES_TEXT_MAX])
{
    double share = stat_rows_real(surviving_hits);
    unsigned percent;

    if (surviving_hits.len > SHARE_DIGITS_MAX || !json_valid_number(surviving_hits) || share < 0 ||
        share > 1) {
        return false;
    }
    percent = (unsigned)(share * 100 + 0.5);
    snprintf(out, COPIES_TEXT_MAX, "%u %% of hits survive the loss of",
             percent == 100 && share < 1 ? 99 : percent);
    return true;
}
