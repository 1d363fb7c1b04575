#include "types/sync_fault.h"

static const struct {
    const char *word, *phrase;
} faults[SYNC_FAULTS] = {
    [SYNC_FAULT_UNKNOWN] = { "unknown", NULL },
    [SYNC_FAULT_NONE] = { "ok", NULL },
    [SYNC_FAULT_BUSY] = { "busy", NULL },
    [SYNC_FAULT_RELAYED] = { "relayed", "has only a relayed link to" },
    [SYNC_FAULT_WRITES] = { "writes", "has writes that are missing on" },
    [SYNC_FAULT_BREAKER] = { "breaker", "has an open circuit breaker for" },
    [SYNC_FAULT_SILENT] = { "silent", "gets no answer on its link to" },
    [SYNC_FAULT_DOWN] = { "down", "has no link to" },
};

const char *
sync_fault_word(enum sync_fault fault)
{
    return faults[fault].word;
}

enum sync_fault
sync_fault_parse(struct slice word)
{
    int fault = SYNC_FAULTS - 1;

    while (fault > SYNC_FAULT_UNKNOWN && !slice_is(word, faults[fault].word)) {
        fault--;
    }
    return (enum sync_fault)fault;
}

const char *
sync_fault_phrase(enum sync_fault fault)
{
    return faults[fault].phrase;
}
